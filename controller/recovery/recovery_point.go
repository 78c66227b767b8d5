package recovery

import (
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/controller/apierr"
)

// recoveryPointObjective is how old the recovery point may get before a failure to archive is
// reported. Shorter failures are normal, for example while a server restarts.
const recoveryPointObjective = 10 * time.Second

// recoveryPoint tracks, on the leader, the latest state that a restore from the deep store would
// recover. It is safe for concurrent use.
type recoveryPoint struct {
	mu      sync.Mutex
	index   uint64    // log index of the latest archived state
	time    time.Time // every earlier commit is in the deep store; zero if unknown
	leading time.Time // when this controller became the leader
	problem string    // why the recovery point is not advancing, "" if it is
}

// reset discards the values from an earlier leadership term.
func (r *recoveryPoint) reset(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.index, r.time, r.leading, r.problem = 0, time.Time{}, now, ""
}

// advance records an archived state. The recovery point never moves backwards.
func (r *recoveryPoint) advance(index uint64, t time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.index = max(r.index, index)
	if t.After(r.time) {
		r.time = t
	}
}

// report records the outcome of a round of archiving, and logs when a stall begins or ends.
func (r *recoveryPoint) report(log *slog.Logger, now time.Time, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		if r.problem != "" {
			log.Info("recovery point is advancing again")
		}
		r.problem = ""
		return
	}
	if now.Sub(r.time) <= recoveryPointObjective || now.Sub(r.leading) <= recoveryPointObjective {
		return
	}
	at := "an unknown time"
	if !r.time.IsZero() {
		at = r.time.UTC().Format(time.RFC3339)
	}
	if r.problem == "" {
		log.Warn("recovery point is not advancing, so a restore would lose later commits", "recovery_point", at, "err", err)
	}
	r.problem = fmt.Sprintf("recovery point has stalled at %s: %s", at, apierr.OneLine(err))
}

func (r *recoveryPoint) load() (index uint64, t time.Time, problem string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.index, r.time, r.problem
}

// IsArchived reports whether a restore would include the log entry at an index. It is true without
// a deep store, where there is nothing to wait for.
func (arc *Archive) IsArchived(index uint64) bool {
	archived, _, _ := arc.recovery.load()
	return arc.DeepStore == nil || index <= archived
}

// recoveryPointCollector exports the recovery point on the leader.
type recoveryPointCollector struct{ arc *Archive }

var recoveryPointDesc = prometheus.NewDesc("alluvium_controller_recovery_point_timestamp_seconds",
	"Recovery point as a Unix timestamp, or 0 if unknown. Every commit before this time is in the deep store. Exported by the lead controller.", nil, nil)

// Describe implements prometheus.Collector.
func (recoveryPointCollector) Describe(out chan<- *prometheus.Desc) { out <- recoveryPointDesc }

// Collect implements prometheus.Collector.
func (r recoveryPointCollector) Collect(out chan<- prometheus.Metric) {
	if !r.arc.Cluster.IsLeader() {
		return
	}
	seconds := 0.0
	if _, t, _ := r.arc.recovery.load(); !t.IsZero() {
		seconds = float64(t.UnixMilli()) / 1000
	}
	out <- prometheus.MustNewConstMetric(recoveryPointDesc, prometheus.GaugeValue, seconds)
}

// Problem returns why the recovery point has stalled, or "".
func (arc *Archive) Problem() string {
	_, _, problem := arc.recovery.load()
	return problem
}

// Collector returns the collector of the recovery point metric.
func (arc *Archive) Collector() prometheus.Collector {
	return recoveryPointCollector{arc}
}
