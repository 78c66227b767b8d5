package testengine

import (
	"fmt"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/exec"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// runner executes one query's plan leaves (the table scans that servers normally run) in the test
// process.
type runner struct {
	c   *Cluster
	opt leaf.Options

	mu    sync.Mutex // guards stats
	stats leaf.Stats
}

func (c *Cluster) newRunner(o leaf.Options) leaf.Runner {
	return failingRunner{&runner{c: c, opt: o}, &c.shortages}
}

// Stats implements leaf.Runner.
func (r *runner) Stats() leaf.Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stats
}

// Stale implements leaf.Runner.
func (*runner) Stale() []string { return nil }

// Rows implements leaf.Runner.
func (r *runner) Rows(_ *fn.Context, leaf *plan.Leaf) (rows int64) {
	segs, _ := r.c.snapshot(leaf.Table.ID)
	for _, seg := range segs {
		rows += int64(seg.NumDocs())
	}
	return rows
}

// SetRepeatedTables implements leaf.Runner. It does nothing, because the runner takes no snapshots.
func (r *runner) SetRepeatedTables([]uint32) {}

// PinStreams implements leaf.Runner. It does nothing, because the runner has no streams.
func (r *runner) PinStreams(*fn.Context, plan.Node) error { return nil }

// LastActive implements leaf.Runner. It returns the zero time, because the runner has no servers.
func (r *runner) LastActive() time.Time { return time.Time{} }

// Reading implements leaf.Runner.
func (r *runner) Reading() *snapshot.Tracker { return nil }

// ExportSnapshot implements leaf.Runner.
func (r *runner) ExportSnapshot(*fn.Context, func(uint32) bool) (*snapshot.Snapshot, error) {
	return nil, sqlerr.Unsupported("exporting a snapshot from the test engine")
}

// RunLeaf implements rel.Leaves.
func (r *runner) RunLeaf(ctx *fn.Context, leaf *plan.Leaf, emit func(*column.Batch) error) error {
	if exchangesBuildSides(leaf) {
		return r.runSpread(ctx, leaf, nil, func(b *column.Batch, _ bool) error { return emit(b) })
	}
	parts, err := r.splitHybrid(leaf)
	for i := 0; i < len(parts) && err == nil; i++ {
		err = r.run(ctx, parts[i], nil, emit)
	}
	return err
}

// RunGroups implements rel.Leaves.
func (r *runner) RunGroups(ctx *fn.Context, leaf *plan.Leaf, pushdown *plan.GroupPushdown, emit func(*column.Batch, bool) error) error {
	if exchangesBuildSides(leaf) || r.spread() && len(leaf.GroupBy) > 0 {
		return r.runSpread(ctx, leaf, pushdown, emit)
	}
	parts, err := r.splitHybrid(leaf)
	if len(parts) > 1 {
		return r.RunLeaf(ctx, leaf, func(b *column.Batch) error { return emit(b, false) })
	}
	if err != nil {
		return err
	}
	return r.run(ctx, parts[0], pushdown, func(b *column.Batch) error { return emit(b, true) })
}

// splitHybrid splits a scan of a hybrid table at the time boundary, into scans of its OFFLINE and
// REALTIME tables. It returns any other scan unchanged.
func (r *runner) splitHybrid(leaf *plan.Leaf) ([]*plan.Leaf, error) {
	if leaf.Offline == nil {
		return []*plan.Leaf{leaf}, nil
	}
	r.c.mu.Lock()
	defer r.c.mu.Unlock()
	return leaf.SplitHybrid(r.c.boundaries[leaf.Table.Name])
}

// Explain implements leaf.Runner.
func (r *runner) Explain(leaf *plan.Leaf) []string {
	if parts, err := r.splitHybrid(leaf); leaf.Offline != nil && err == nil {
		return plan.DescribeHybrid(parts)
	}
	return nil
}

func (r *runner) run(ctx *fn.Context, leaf *plan.Leaf, pushdown *plan.GroupPushdown, emit func(*column.Batch) error) error {
	if leaf.Table.Name == Stuck {
		<-ctx.Done()
		return ctx.Err()
	}
	if len(leaf.Joins) > 0 && r.c.smallMessages.Load() {
		return sqlerr.New(sqlerr.ConfigLimitExceeded, "%w", plan.ErrSideTooLarge)
	}
	segs, missing := r.c.snapshot(leaf.Table.ID)
	if len(missing) > 0 && !r.opt.AllowPartial {
		return sqlerr.New(sqlerr.IOError, "%d segments are not available: %s", len(missing), missing[0])
	}
	for _, seg := range segs {
		if !seg.Retain() {
			return sqlerr.New(sqlerr.IOError, "segment %s is gone", seg.Metadata().Name)
		}
		defer seg.Release()
	}
	st, err := r.c.exec.RunLeaf(ctx, leaf, segs, r.options(pushdown), emit)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stats.ServersQueried, r.stats.ServersResponded = 1, 1
	r.stats.Missing = missing
	if why := r.c.stopped.Load(); why != nil {
		r.stats.Stopped = []string{*why}
	}
	r.traceLeaf(leaf, &st)
	r.stats.Leaf.Merge(&st)
	return err
}

// traceLeaf records each segment's filter methods for EXPLAIN ANALYZE.
func (r *runner) traceLeaf(leaf *plan.Leaf, st *stats.Leaf) {
	for i := range st.Segments {
		s := &st.Segments[i]
		if r.stats.Leaves == nil {
			r.stats.Leaves = map[*plan.Leaf][]string{}
		}
		line := fmt.Sprintf("%s: %s", s.Name, s.Method)
		for _, f := range s.Filter {
			line += fmt.Sprintf(", %s by %s", f.Predicate, f.Method)
		}
		r.stats.Leaves[leaf.Planned()] = append(r.stats.Leaves[leaf.Planned()], line)
	}
}

func (r *runner) options(pushdown *plan.GroupPushdown) exec.Options {
	return exec.Options{Pushdown: pushdown, MemoryLimit: r.opt.MemoryLimit, Trace: r.opt.Trace, Settings: r.opt.Settings}
}
