package physical

import (
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// TrialPlanner implements rewrite.Estimator. It gives the rewrite rules row and cost estimates by
// building throwaway physical plans.
type TrialPlanner struct {
	Ctx        *fn.Context
	Statistics plan.StatisticsOf
	Rules      optrule.Config
	// Sizes receives the row counts of the tables whose statistics were consulted.
	Sizes costmodel.TableSizes
}

// estimate returns the rows of q and its cost in nanoseconds. Both are 0 if planning fails; the
// error is reported when the whole statement is planned.
func (t *TrialPlanner) estimate(q *logical.Query) (rows, nanos float64) {
	defer func(before int64) { t.Ctx.Memory.Release(t.Ctx.Memory.Used() - before) }(t.Ctx.Memory.Used())
	rules := t.Rules
	// These rules modify q in place, which an estimate must not do.
	rules.Disabled |= optrule.ShareSums | optrule.DistinctToGroup
	p := newPlanner(t.Ctx, q, t.Statistics, rules)
	p.est.Sizes = t.Sizes
	n, err := p.query(q, nil)
	if err != nil {
		return 0, 0
	}
	for _, l := range plan.UnionLeaves(n, t.Rules) {
		nanos += p.work(l)
	}
	if nanos == 0 {
		nanos = p.work(n)
	}
	return p.est.Cardinality(n).Rows, nanos
}

// CheaperToRepeat implements rewrite.Estimator. It reports whether running q once per reader is
// cheaper than materializing it, in which case the broker would process every row once per reader.
func (t *TrialPlanner) CheaperToRepeat(q *logical.Query, readers int) bool {
	rows, nanos := t.estimate(q)
	return float64(readers)*rows*rowNanos-float64(readers-1)*nanos > minSavedNanos
}

// Rows implements rewrite.Estimator.
func (t *TrialPlanner) Rows(q *logical.Query) float64 {
	rows, _ := t.estimate(q)
	return rows
}
