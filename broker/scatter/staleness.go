package scatter

import (
	"fmt"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// maxSilentStaleness is how far a result may be behind a stream without a warning.
const maxSilentStaleness = 2 * time.Second

// Stale implements leaf.Runner.
func (r *runner) Stale() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clip(r.stale)
}

// checkStateStaleness warns or fails if the broker could not confirm that the pinned state is current.
func (r *runner) checkStateStaleness() error {
	staleness := r.reading.Staleness()
	if staleness == 0 {
		return nil
	}
	message := fmt.Sprintf("the controllers are unreachable, so the result may lack the commits of the last %v", roundUp(staleness))
	if err := r.checkMaxStaleness(staleness, message); err != nil {
		return err
	}
	r.warnStale(0, message)
	return nil
}

// checkStreamStaleness warns or fails if the query reads a table that is too far behind its stream.
func (r *runner) checkStreamStaleness(t *schema.Table, staleness time.Duration) error {
	if staleness <= maxSilentStaleness && !r.exceedsMaxStaleness(staleness) {
		return nil
	}
	message := fmt.Sprintf("table %q may be up to %v behind its stream", t.Name, roundUp(staleness))
	if err := r.checkMaxStaleness(staleness, message); err != nil {
		return err
	}
	// A paused or stopped table already has a notice that gives the reason.
	if known := r.pinned().Tables[t.ID]; known == nil || known.Stopped == "" {
		r.warnStale(t.ID, message)
	}
	return nil
}

func (r *runner) exceedsMaxStaleness(staleness time.Duration) bool {
	return r.opt.MaxStaleness > 0 && staleness > r.opt.MaxStaleness
}

func (r *runner) checkMaxStaleness(staleness time.Duration, message string) error {
	if !r.exceedsMaxStaleness(staleness) {
		return nil
	}
	return sqlerr.New(sqlerr.ObjectNotInState, "max_staleness is %v, but %s", r.opt.MaxStaleness, message).
		WithHint("Retry the statement later, or raise max_staleness.")
}

// warnStale records the first warning about a table. Table 0 stands for the cluster state.
func (r *runner) warnStale(table uint32, message string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.staleTables, table) {
		r.staleTables, r.stale = append(r.staleTables, table), append(r.stale, message)
	}
}

// roundUp rounds a staleness for a message, such that it remains an upper bound.
func roundUp(d time.Duration) time.Duration {
	const step = 100 * time.Millisecond
	return (d + step - 1).Truncate(step)
}

// checkFeeders checks the staleness of a table whose stream is committed by feeders. Its replicas
// always have the committed rows, so only the feeders can fall behind. Reads of the past are exempt.
func (l *leafRun) checkFeeders() error {
	opt, leaf := &l.r.opt, l.leaf
	past := leaf.AsOf != "" || opt.Snapshot != "" || opt.Present != 0 ||
		leaf.Temporal != nil && (leaf.Temporal.Clauses.System != nil || opt.SystemTime != nil)
	if past || leaf.Table.Source() != schema.SourceStreamAndSQL {
		return nil
	}
	return l.r.checkStreamStaleness(leaf.Table, l.r.s.progress.feederStaleness(leaf.Table.ID))
}

// recordStart records the positions at which a server's scan ends, once its rows are certain to be
// used, and checks their staleness. A snapshot has positions of its own.
func (l *leafRun) recordStart(positions []plan.ReadPosition) error {
	if l.src.at != nil {
		return nil
	}
	var staleness time.Duration
	for _, p := range positions {
		l.recordReadPosition(p.Partition, p.Seq)
		staleness = max(staleness, p.Staleness)
	}
	return l.r.checkStreamStaleness(l.leaf.Table, staleness)
}
