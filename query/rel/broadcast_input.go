package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	jointable "github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
)

// broadcastInput computes the build side of a join that servers execute inside a leaf.
type broadcastInput struct {
	q     *query
	input operator
	rows  batchAccumulator
	join  *plan.LeafJoin
	table *jointable.Table // the join hash table; nil until build is called
	held  int64            // bytes reserved for the hash table; rows has its own reservation
	begun bool             // true while the input operator is open
	// invariant is true if the input returns the same rows every time, so that the hash table can
	// be reused when the scan is re-executed, as in a correlated subquery.
	invariant bool
	// from is the leaf that produces the rows, if servers send them directly to each other.
	// Otherwise it is nil.
	from *leaf
}

// side creates the build side of join j in the leaf n. If n has several joins, their expensive
// build sides are computed concurrently.
func (b *builder) side(n *plan.Leaf, j *plan.LeafJoin) (*broadcastInput, error) {
	if b.sendsSide(n, j) {
		from, err := b.leaf(j.Build.(*plan.Leaf), nil)
		return &broadcastInput{q: b.q, from: from}, err
	}
	build := b.Build
	if len(n.Joins) > 1 && !b.near(j.Build) {
		build = b.prefetch
	}
	op, err := build(j.Build)
	bi := &broadcastInput{q: b.q, input: op, rows: newBatchAccumulator(b.Runtime(), typesOf(j.Build.Columns())), join: j}
	if b.sub != nil && b.sub.repeats {
		w := walker{}
		w.node(j.Build, 1)
		bi.invariant = w.invariant()
	}
	return bi, err
}

// sendsSide reports whether servers send the build side of j directly to each other, bypassing the
// broker. Inside a subquery they never do, so that the broker can cache the build side across runs.
func (b *builder) sendsSide(n *plan.Leaf, j *plan.LeafJoin) bool {
	build, ok := j.Build.(*plan.Leaf)
	return ok && b.sub == nil && !build.Aggregate && build.Limit < 0 && build.First == nil && b.q.env.Leaves.ExchangesBuildSide(b.q.Ctx, n, j)
}

// near reports whether n is a table scan without joins that runs in this process and is too cheap
// to justify a prefetch goroutine.
func (b *builder) near(n plan.Node) bool {
	leaf, ok := n.(*plan.Leaf)
	return ok && len(leaf.Joins) == 0 && b.q.env.Leaves.Near(leaf)
}

// begin starts computing the build side by opening its input, unless the hash table from an earlier
// execution is still cached.
func (bi *broadcastInput) begin() error {
	if bi.from != nil {
		return bi.from.beginSides()
	}
	if bi.table != nil || bi.begun {
		return nil
	}
	bi.begun = true
	return bi.input.Open()
}

func (bi *broadcastInput) end() {
	if bi.begun {
		bi.input.Close()
		bi.begun = false
	}
}

// build returns the table, building it on first use.
func (bi *broadcastInput) build() (*jointable.Table, error) {
	if bi.table != nil {
		return bi.table, nil
	}
	if err := bi.begin(); err != nil {
		return nil, err
	}
	defer bi.end()
	if err := drain(bi.q.queryRuntime, bi.input, bi.add); err != nil {
		return nil, err
	}
	rows, err := bi.rows.Batch()
	if err != nil {
		return nil, err
	}
	for i, v := range rows.Cols {
		// Expand constant vectors to one value per row, which is the form that servers require.
		rows.Cols[i] = v.Flatten()
	}
	if bi.q.env.Leaves.BuildsHashTables() {
		bi.table = jointable.Bare(rows, bi.join.BuildKeys)
		return bi.table, nil
	}
	if err := bi.q.Mem.Check(jointable.MaxBuildBytes(rows.N)); err != nil {
		return nil, err
	}
	bi.table = jointable.Build(rows, bi.join.BuildKeys)
	bi.held = bi.table.Bytes()
	return bi.table, bi.q.Mem.Reserve(bi.held)
}

func (bi *broadcastInput) add(b *column.Batch, owned bool) error {
	if limit := bi.join.SwapRows; limit > 0 && float64(bi.rows.Rows+b.N) > limit && bi.q.env.OnLargeBuild != nil {
		if err := bi.q.env.OnLargeBuild(bi.join); err != nil {
			return err
		}
	}
	return bi.rows.Add(b, owned)
}

// free releases the hash table after a run of the leaf, unless later runs can reuse it.
func (bi *broadcastInput) free() {
	if bi.from != nil {
		bi.from.Close()
		return
	}
	bi.end()
	if bi.invariant && bi.table != nil {
		return
	}
	bi.q.Mem.Release(bi.held)
	bi.table, bi.held = nil, 0
	bi.rows.Free()
}
