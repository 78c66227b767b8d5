package placement

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/scale"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// ScaleAdvisor recommends replica counts for autoscalers.
// Set its exported fields before use; options are documented in controller.Config.
type ScaleAdvisor struct {
	Cluster  *proposer.Proposer
	Liveness *members.Tracker

	Lease time.Duration
	Now   func() time.Time

	scaling scaling
}

// scalingPeriod is the interval between scaling recommendations.
const scalingPeriod = 15 * time.Second

// scaling holds the latest autoscaling recommendation and its history. It is not replicated, so a
// new leader recommends no scale-down until it has observed the load for a while.
type scaling struct {
	mu      sync.Mutex // guards the fields below
	history *scale.History
	advice  ScaleAdvice
	tables  map[uint32]tableDemand // cached autoscaling inputs from table configs, by table ID
}

// tableDemand caches the scaling inputs of a table's config, which is expensive to parse.
type tableDemand struct {
	config                     []byte
	brokerTenant, serverTenant string
	def                        *schema.Table // only its type and config are set
}

// tableDemands returns the autoscaling inputs of each table with a valid config. It reuses the
// cached values of unchanged tables.
func tableDemands(st *state.State, previous map[uint32]tableDemand) map[uint32]tableDemand {
	demands := make(map[uint32]tableDemand, len(previous))
	for tab := range st.Tables() {
		if d, ok := previous[tab.Id]; ok && bytes.Equal(d.config, tab.ConfigJson) {
			demands[tab.Id] = d
		} else if cfg, _, typ, _, err := pinotconf.ParsePinotTable(tab.ConfigJson); err == nil {
			demands[tab.Id] = tableDemand{tab.ConfigJson, cfg.BrokerTenant, cfg.ServerTenant, &schema.Table{Type: typ, Config: cfg}}
		}
	}
	return demands
}

// ScaleAdvice is the response to GET /v1/scale.
type ScaleAdvice struct {
	AsOf   time.Time      `json:"asOf"`
	Groups []scale.Advice `json:"groups"`
}

// Scale returns the latest autoscaling recommendation. A follower forwards the call to the leader.
func (adv *ScaleAdvisor) Scale(ctx context.Context) (*pb.ScaleResponse, error) {
	if !adv.Cluster.IsLeader() {
		leader, err := adv.Cluster.LeaderClient()
		if err != nil {
			return nil, api.Errorf(http.StatusServiceUnavailable, "%v", err)
		}
		res, err := leader.Scale(proposer.Forwarded(ctx), &pb.ScaleRequest{ProtocolVersion: api.ProtocolVersion})
		return res, api.FromStatus(err)
	}
	s := &adv.scaling
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.advice.AsOf.IsZero() {
		return nil, api.Errorf(http.StatusServiceUnavailable, "scaling advice is not available yet because the leader was just elected: try again shortly")
	}
	raw, err := json.Marshal(s.advice)
	return &pb.ScaleResponse{Advice: raw}, err
}

// Run updates the recommendation until ctx is done. It runs on the leader.
func (adv *ScaleAdvisor) Run(ctx context.Context) {
	adv.scaling.mu.Lock()
	adv.scaling.history, adv.scaling.advice = &scale.History{}, ScaleAdvice{}
	adv.scaling.mu.Unlock()
	// Wait for one lease period before the first recommendation. Until every instance has sent a
	// heartbeat to this leader, the cluster looks smaller than it is.
	for wait := adv.Lease; adv.Cluster.Sleep(ctx, wait); wait = scalingPeriod {
		adv.Recommend(adv.Cluster.State(), adv.Liveness.Leases.All())
	}
}

// Recommend updates the recommendation from one set of observations. Run must have started.
func (adv *ScaleAdvisor) Recommend(st *state.State, observed map[string]members.Observation) {
	now, settings := adv.Now(), map[string]string{}
	for k, v := range st.Settings() {
		settings[k] = v
	}
	schedules := scale.Schedules(settings)
	s := &adv.scaling
	s.mu.Lock()
	defer s.mu.Unlock()
	advice := ScaleAdvice{AsOf: now.UTC()}
	s.tables = tableDemands(st, s.tables)
	for _, g := range scaleGroups(st, s.tables, observed) {
		policy := scale.PolicyOf(settings, g.Role, g.Tenant)
		g.Growth = s.history.Growth(g, now)
		a := scale.Advise(g, policy, schedules, now)
		s.history.Hold(g, &a, policy, now)
		advice.Groups = append(advice.Groups, a)
	}
	s.advice = advice
}

// groupIndex collects autoscaling groups, indexed by instance role and tenant.
type groupIndex struct {
	at     map[[2]string]int
	groups []scale.Group
}

func (x *groupIndex) of(role, tenant string) *scale.Group {
	if tenant == "" {
		tenant = schema.DefaultTenant
	}
	k := [2]string{role, tenant}
	i, ok := x.at[k]
	if !ok {
		i = len(x.groups)
		x.at[k] = i
		x.groups = append(x.groups, scale.Group{Role: role, Tenant: tenant})
	}
	return &x.groups[i]
}

// scaleGroups aggregates observations by role and tenant. It includes tenants that have tables but
// no instances yet.
func scaleGroups(st *state.State, tables map[uint32]tableDemand, observed map[string]members.Observation) []scale.Group {
	x := &groupIndex{at: map[[2]string]int{}}
	for tab := range st.Tables() {
		d, ok := tables[tab.Id]
		if !ok {
			continue
		}
		x.of(scale.Broker, d.brokerTenant)
		g := x.of(scale.Server, d.serverTenant)
		g.Replication = max(g.Replication, clusterstate.Replication(d.def, st.Setting(clusterstate.SettingReplication), st.Instances()))
	}
	for in := range st.Instances() {
		role := lookup.RoleName(in.Role)
		if in.Role == pb.Role_ROLE_CONTROLLER {
			continue
		}
		o := observed[in.Id]
		for _, tenant := range assign.Tenants(in) {
			if g := x.of(role, tenant); o.Alive && !o.Heartbeat.GetDraining() {
				g.Instances = append(g.Instances, usageOf(o.Heartbeat))
			}
		}
		if !o.Alive {
			continue // its last heartbeat is out of date, and other servers take over its partitions
		}
		for _, consumer := range o.Heartbeat.GetConsumers() {
			g := x.of(scale.Server, tables[consumer.TableId].serverTenant)
			// If a table ingests its stream through transactional commits, only the servers that
			// hold its buckets (write partitions) read the stream. Its parallelism is therefore the
			// number of buckets, not of stream partitions.
			if schema.IsWritePartition(consumer.Partition) || len(st.Partition(consumer.TableId, schema.WritePartition).GetStreamPositions()) == 0 {
				g.Consuming++
			}
			// More servers do not reduce the lag of a partition that is paused or stopped.
			if consumer.State == "CONSUMING" || consumer.State == "CATCHING_UP" {
				g.Lag = max(g.Lag, time.Duration(consumer.LagMillis)*time.Millisecond)
			}
		}
	}
	return x.groups
}

func usageOf(heartbeat *pb.HeartbeatRequest) scale.Instance {
	u := heartbeat.GetUsage()
	if u == nil {
		return scale.Instance{CPU: -1, Queue: -1}
	}
	in := scale.Instance{CPU: u.Cpu, Queue: u.Queue, DiskUsed: u.DiskUsed, DiskTotal: u.DiskTotal}
	in.DiskOther = u.DiskUsed - min(u.SegmentBytes, u.DiskUsed)
	return in
}

// replicasCollector exports the recommended instance counts as Prometheus metrics, on the leader
// only.
type replicasCollector struct{ adv *ScaleAdvisor }

var desiredDesc = prometheus.NewDesc("alluvium_controller_desired_replicas",
	"Number of instances that the lead controller recommends for each component type (role) and tenant.", []string{"role", "tenant"}, nil)

// Describe implements prometheus.Collector.
func (replicasCollector) Describe(out chan<- *prometheus.Desc) { out <- desiredDesc }

// Collect implements prometheus.Collector.
func (c replicasCollector) Collect(out chan<- prometheus.Metric) {
	if !c.adv.Cluster.IsLeader() {
		return
	}
	s := &c.adv.scaling
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.advice.Groups {
		out <- prometheus.MustNewConstMetric(desiredDesc, prometheus.GaugeValue, float64(a.Desired), strings.ToLower(a.Role), a.Tenant)
	}
}

// Collector returns the collector of the recommended replica counts.
func (adv *ScaleAdvisor) Collector() prometheus.Collector { return replicasCollector{adv} }
