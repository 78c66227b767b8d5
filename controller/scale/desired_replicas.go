// Package scale computes autoscaling recommendations per role and tenant from observed load,
// policies and schedules. It does no I/O. Cloud or Kubernetes hooks act on the recommendations.
package scale

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/plural"
)

// Roles that can be autoscaled. Controllers are Raft voters and are scaled manually.
const (
	Broker = "BROKER"
	Server = "SERVER"
	Minion = "MINION"
)

// Values of Reason.Signal.
const (
	signalCPU         = "cpu"
	signalQueue       = "queue"
	signalLag         = "lag"
	signalDisk        = "disk"
	signalReplication = "replication"
	signalSchedule    = "schedule"
	signalMinimum     = "minimum"
	signalMaximum     = "maximum"
	signalHold        = "hold"
	signalCurrent     = "current"
)

const (
	// tolerance is the relative deviation from the CPU target that is ignored, to avoid flapping.
	tolerance = 0.1
	// step is the fraction by which an instance group is scaled up when queries queue or ingestion
	// lags.
	step = 0.25
	// diskLimit is the target maximum disk utilization. The remaining space is needed for building
	// and downloading segments.
	diskLimit = 0.85
	// maxOtherShare caps the fraction of a disk that is treated as unavailable because files other
	// than segments occupy it. Without a cap, a disk filled by another process would appear to have
	// no capacity, and the recommended number of servers would be unbounded. The disk usage alarm
	// reports such a disk instead.
	maxOtherShare = 0.5
)

// Instance holds the metrics of a live instance.
type Instance struct {
	// CPU is the utilization of the instance's cores over the last minute, from 0 to 1. Queue is
	// the number of queued queries per core. Both are negative if unknown.
	CPU, Queue float64
	// DiskUsed and DiskTotal are bytes; a total of 0 means unknown.
	DiskUsed, DiskTotal uint64
	// DiskOther is the number of bytes in DiskUsed that are not segment files: the operating
	// system, caches and the files of other processes. Adding servers does not reduce it.
	DiskOther uint64
}

// Group is the instances of one role that serve one tenant.
type Group struct {
	Role, Tenant string
	Instances    []Instance // alive, and not being drained
	// Lag is the ingestion lag: the age of the oldest stream record that has not been consumed.
	Lag time.Duration
	// Consuming counts the replicas of consuming partitions, which bounds ingestion parallelism.
	Consuming int
	// Replication is the highest replication factor of the tenant's tables.
	Replication int
	// Growth is the growth of the group's disk usage in bytes per second.
	Growth float64
}

// Reason is the replica count that one autoscaling signal, such as CPU utilization, calls for.
type Reason struct {
	Signal   string `json:"signal"`
	Replicas int    `json:"replicas"`
	Text     string `json:"text"`
}

// Advice is the recommended number of replicas for an instance group.
type Advice struct {
	Role    string `json:"role"`
	Tenant  string `json:"tenant"`
	Current int    `json:"current"`
	Desired int    `json:"desired"`
	// Reasons lists the contributing signals, starting with the decisive one.
	Reasons []Reason `json:"reasons"`
}

// Advise returns the recommended size of a group under a policy and the matching schedules.
func Advise(g Group, p Policy, schedules []Schedule, now time.Time) Advice {
	a := Advice{Role: g.Role, Tenant: g.Tenant, Current: len(g.Instances), Reasons: []Reason{}}
	a.addCPUSignal(g, p)
	a.addQueueSignal(g, p)
	if g.Role == Server {
		a.addLagSignal(g, p)
		a.addDiskSignal(g, p)
		a.addReason(signalReplication, max(g.Replication, 1), "tables require %s on different servers", plural.Count(max(g.Replication, 1), "replica"))
	}
	if g.Role == Broker {
		a.addReason(signalMinimum, 1, "at least one broker is required to serve queries")
	}
	for _, s := range schedules {
		if s.appliesTo(g) && s.Active(now) {
			a.addReason(signalSchedule, s.Replicas, "required by schedule %s until %s", s.Name, s.until(now).Format(time.RFC3339))
		}
	}
	a.addReason(signalMinimum, p.Min, "policy minimum")
	a.decide(p)
	return a
}

func (a *Advice) addReason(signal string, replicas int, format string, args ...any) {
	if replicas > 0 {
		a.Reasons = append(a.Reasons, Reason{signal, replicas, fmt.Sprintf(format, args...)})
	}
}

// addCPUSignal requests enough replicas to reach the target utilization.
func (a *Advice) addCPUSignal(g Group, p Policy) {
	sum, ok := total(g.Instances, func(i Instance) float64 { return i.CPU })
	if !ok {
		a.addReason(signalCurrent, a.Current, "CPU utilization is unknown")
		return
	}
	mean := sum / float64(a.Current)
	need := int(math.Ceil(sum/p.CPU - 1e-9))
	if math.Abs(mean/p.CPU-1) <= tolerance {
		need = a.Current
	}
	a.addReason(signalCPU, max(need, 1), "CPU utilization is %.0f%% (target %.0f%%)", 100*mean, 100*p.CPU)
}

// total sums a metric. ok is false if there are no instances or one lacks the metric.
func total(instances []Instance, figure func(Instance) float64) (sum float64, ok bool) {
	for _, i := range instances {
		v := figure(i)
		if v < 0 {
			return 0, false
		}
		sum += v
	}
	return sum, len(instances) > 0
}

// addQueueSignal requests more replicas while too many queries are queued.
func (a *Advice) addQueueSignal(g Group, p Policy) {
	sum, ok := total(g.Instances, func(i Instance) float64 { return i.Queue })
	if mean := sum / float64(a.Current); ok && mean > p.Queue {
		a.addReason(signalQueue, a.more(), "%.1f queries are queued per core (limit %.1f)", mean, p.Queue)
	}
}

// addLagSignal requests more servers on ingestion lag, unless low CPU utilization shows that the
// stream is the bottleneck.
func (a *Advice) addLagSignal(g Group, p Policy) {
	busy, ok := total(g.Instances, func(i Instance) float64 { return i.CPU })
	if g.Lag <= p.Lag || ok && busy/float64(a.Current) < p.CPU/2 {
		return
	}
	if n := min(a.more(), g.Consuming); n > a.Current {
		a.addReason(signalLag, n, "ingestion lag is %s (limit %s)", g.Lag.Round(time.Second), p.Lag)
	}
}

func (a *Advice) more() int { return a.Current + max(1, int(math.Round(step*float64(a.Current)))) }

// addDiskSignal requests enough servers to store the existing segments plus the growth projected
// over Policy.Disk.
func (a *Advice) addDiskSignal(g Group, p Policy) {
	var stored, capacity float64
	for _, i := range g.Instances {
		if i.DiskTotal == 0 {
			a.addReason(signalCurrent, a.Current, "disk usage is unknown")
			return
		}
		size := float64(i.DiskTotal)
		stored += i.segmentBytes()
		capacity += diskLimit*size - min(float64(i.DiskOther), maxOtherShare*size)
	}
	if capacity == 0 {
		return
	}
	projected := stored + max(g.Growth, 0)*p.Disk.Seconds()
	a.addReason(signalDisk, int(math.Ceil(projected/capacity*float64(a.Current)-1e-9)),
		"segments use %.0f%% of the available disk space and are projected to use %.0f%% in %g hours",
		100*stored/capacity, 100*projected/capacity, p.Disk.Hours())
}

func (i Instance) segmentBytes() float64 { return float64(i.DiskUsed - i.DiskOther) }

// decide recommends the highest replica count that any signal requested, capped at the policy's
// maximum.
func (a *Advice) decide(p Policy) {
	slices.SortStableFunc(a.Reasons, func(x, y Reason) int { return y.Replicas - x.Replicas })
	if len(a.Reasons) == 0 {
		a.Desired = a.Current
		return
	}
	a.Desired = a.Reasons[0].Replicas
	if p.Max > 0 && a.Desired > p.Max {
		a.Desired = p.Max
		a.first(Reason{signalMaximum, p.Max, "policy maximum"})
	}
}

func (a *Advice) first(r Reason) { a.Reasons = slices.Insert(a.Reasons, 0, r) }
