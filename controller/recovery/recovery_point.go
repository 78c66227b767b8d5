package recovery

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/archive"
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
	fault   error     // archive.ErrForked or archive.ErrDamaged, or nil
	damaged []string  // describes each missing or truncated object that the state refers to
}

// reset discards the values from an earlier leadership term.
func (r *recoveryPoint) reset(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.index, r.time, r.leading, r.problem, r.fault, r.damaged = 0, time.Time{}, now, "", nil, nil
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

// forkAdvice tells an operator how to resolve archive.ErrForked.
const forkAdvice = "nothing is archived until you stop all controllers and choose a history with `alluvium restore --from log` or `--from archive`"

// reportFault records what is wrong with the snapshots and journals, and logs when that changes.
func (r *recoveryPoint) reportFault(log *slog.Logger, fault error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(fault, archive.ErrForked) {
		fault = fmt.Errorf("%w; %s", fault, forkAdvice)
	}
	if fault != nil && r.fault == nil {
		log.Error("the deep store cannot restore this cluster", "err", fault)
	} else if fault == nil && r.fault != nil {
		log.Info("the archive is intact again")
	}
	r.fault = fault
}

// reportDamaged records the damaged objects that the state refers to, and logs when they change.
func (r *recoveryPoint) reportDamaged(log *slog.Logger, damaged []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(damaged) > 0 && !slices.Equal(damaged, r.damaged) {
		log.Error("objects in the deep store are damaged", "objects", len(damaged), "first", damaged[0])
	} else if len(damaged) == 0 && len(r.damaged) > 0 {
		log.Info("the objects in the deep store are intact again")
	}
	r.damaged = damaged
}

// faults describes everything that keeps the recovery point from being restored.
func (r *recoveryPoint) faults() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.fault == nil {
		return r.damaged
	}
	return append([]string{apierr.OneLine(r.fault)}, r.damaged...)
}

func (r *recoveryPoint) load() (index uint64, t time.Time, problem string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.index, r.time, r.problem
}

// ArchivedIndex returns the last log entry that a restore would include, or 0 if that is unknown.
func (arc *Archive) ArchivedIndex() uint64 {
	if arc.Forked() {
		return 0
	}
	archived, _, _ := arc.recovery.load()
	return archived
}

// IsArchived reports whether a restore would include the log entry at an index.
func (arc *Archive) IsArchived(index uint64) bool {
	archived, _, _ := arc.recovery.load()
	return index <= archived && !arc.Forked()
}

// IsArchivedUntil reports whether a restore would include every log entry up to a time.
func (arc *Archive) IsArchivedUntil(t time.Time) bool {
	_, archived, _ := arc.recovery.load()
	return archived.After(t) && !arc.Forked()
}

// Forked reports whether the leader has found another history of this cluster in the deep store.
// Files that the current state does not refer to may then belong to that history.
func (arc *Archive) Forked() bool {
	arc.recovery.mu.Lock()
	defer arc.recovery.mu.Unlock()
	return errors.Is(arc.recovery.fault, archive.ErrForked)
}

// recoveryPointCollector exports the recovery point and its faults on the leader.
type recoveryPointCollector struct{ arc *Archive }

var recoveryPointDesc = prometheus.NewDesc("alluvium_controller_recovery_point_timestamp_seconds",
	"Recovery point as a Unix timestamp, or 0 if unknown. Every commit before this time is in the deep store. Exported by the lead controller.", nil, nil)

var archiveFaultsDesc = prometheus.NewDesc("alluvium_controller_archive_faults",
	"Faults that would spoil a restore: missing or damaged deep store objects, or a forked history. Exported by the lead controller.", nil, nil)

// Describe implements prometheus.Collector.
func (recoveryPointCollector) Describe(out chan<- *prometheus.Desc) {
	out <- recoveryPointDesc
	out <- archiveFaultsDesc
}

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
	out <- prometheus.MustNewConstMetric(archiveFaultsDesc, prometheus.GaugeValue, float64(len(r.arc.recovery.faults())))
}

// Problem returns why the recovery point cannot be restored or has stalled, or "".
func (arc *Archive) Problem() string {
	const maxListed = 3
	_, _, stall := arc.recovery.load()
	problems := arc.recovery.faults()
	if more := len(problems) - maxListed; more > 0 {
		problems = append(problems[:maxListed:maxListed], fmt.Sprintf("and %d more", more))
	}
	if stall != "" && !arc.Forked() {
		problems = append(slices.Clip(problems), stall)
	}
	return strings.Join(problems, "; ")
}

// Collector returns the collector of the recovery point metrics.
func (arc *Archive) Collector() prometheus.Collector {
	return recoveryPointCollector{arc}
}
