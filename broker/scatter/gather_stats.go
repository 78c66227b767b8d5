package scatter

import (
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/stats"
)

// mergeOperatorStats adds one server's statistics to a stage. Rows and memory are summed; time is
// the maximum.
func (r *gatherRun) mergeOperatorStats(s *stage, ops []stats.Operator) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.stats == nil {
		s.stats = make([]stats.Operator, len(plan.Operators(s.root)))
	}
	for i := range min(len(ops), len(s.stats)) {
		o, t := &ops[i], &s.stats[i]
		t.Rows, t.Batches, t.PeakBytes, t.Time = t.Rows+o.Rows, t.Batches+o.Batches, t.PeakBytes+o.PeakBytes, max(t.Time, o.Time)
	}
}

// reportStats reports the statistics of the successful attempt.
func (r *gatherRun) reportStats() {
	rows := map[*plan.Leaf]int64{}
	for _, s := range r.scans {
		t := &s.run.tally
		if s.run.sharedOnly != nil {
			t.stats = *t.withoutSegmentCounts()
		}
		r.r.addLeafStats(s.of, s.run.leaf, t)
		r.r.recordSnapshot(s.of, s.run)
		if s.to != nil {
			rows[s.of.Planned()] += s.rows
		}
	}
	if r.done == nil {
		return
	}
	for leaf, n := range rows {
		r.done(leaf, rel.Stats{Rows: n})
	}
	for _, s := range r.stages {
		for i, n := range plan.Operators(s.root) {
			if i < len(s.stats) {
				o := &s.stats[i]
				r.done(n, rel.Stats{Rows: o.Rows, Batches: o.Batches, Time: o.Time, PeakBytes: o.PeakBytes})
			}
		}
	}
}
