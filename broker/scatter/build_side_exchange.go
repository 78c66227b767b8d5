package scatter

import (
	"slices"

	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
)

// minExchangeBuildRows is the number of scanned rows from which servers send a join's build side
// directly to each other. Relaying that many rows through the broker would be a bottleneck.
const minExchangeBuildRows = 50_000

// BuildsHashTables implements rel.Leaves. An in-process server shares the broker's hash tables.
func (r *runner) BuildsHashTables() bool {
	_, local := r.s.servers.(Local)
	return !local
}

// ExchangesBuildSide implements rel.Leaves.
func (r *runner) ExchangesBuildSide(ctx *fn.Context, leaf *plan.Leaf, j *plan.LeafJoin) bool {
	build := j.Build.(*plan.Leaf)
	if !r.BuildsHashTables() && r.Exchanging([]uint32{leaf.Table.ID, build.Table.ID}) < 2 {
		return false // relaying the rows costs nothing within a process
	}
	if r.opt.NoExchange || r.opt.AllowPartial || j.FewRows || r.buildRows(ctx, build) < minExchangeBuildRows {
		return false
	}
	tables := plan.TablesBelow(&plan.Join{Left: leaf, Right: build})
	for _, id := range tables {
		if own := r.opt.Writes.Of(id); own.Truncated || len(own.Blocks)+len(own.Deletes) > 0 {
			return false
		}
	}
	return true
}

// buildRows estimates how many rows a build side scans. For a bucketed table it adds the rows of
// consuming segments, which r.Rows omits. They can be a large share, because each bucket has a
// consuming segment.
func (r *runner) buildRows(ctx *fn.Context, build *plan.Leaf) int64 {
	rows := r.Rows(ctx, build)
	if t := r.pinned().Tables[build.Table.ID]; build.Filter == nil && routing.BucketKeyOf(t) != nil {
		for b := range t.Buckets() {
			if seg := b.Segment(); seg != nil {
				rows += int64(b.NextSeq() - seg.FirstSeq)
			}
		}
	}
	return rows
}

// OnBuildSideStats implements rel.Leaves.
func (r *runner) OnBuildSideStats(done func(n plan.Node, s rel.Stats)) { r.done = done }

// runJoined runs a leaf whose build sides come from other servers.
func (r *runner) runJoined(ctx *fn.Context, leaf *plan.Leaf, pushdown *plan.GroupPushdown, emit func(*column.Batch, bool) error) error {
	rs := r.newResumer(ctx, leaf, emit)
	defer rs.close()
	return r.runExchange(ctx, withBuildSides(nil, leaf), rs, func(run *gatherRun) error {
		run.done = r.done
		if err := run.leaf(ctx, plan.Resolved{}, leaf, pushdown, nil); err != nil || len(run.servers) > 0 {
			return err
		}
		return (&leafRun{leaf: leaf, emit: rs.put}).empty()
	})
}

func exchangesBuildSides(l *plan.Leaf) bool {
	return slices.ContainsFunc(l.Joins, func(j plan.LeafJoin) bool { return j.From != nil })
}

// withBuildSides appends l and, recursively, the leaves that produce its build sides.
func withBuildSides(list []*plan.Leaf, l *plan.Leaf) []*plan.Leaf {
	list = append(list, l)
	for i := range l.Joins {
		if from, ok := l.Joins[i].From.(*plan.Leaf); ok {
			list = withBuildSides(list, from)
		}
	}
	for _, sender := range l.Senders.Leaves {
		list = withBuildSides(list, sender)
	}
	return list
}
