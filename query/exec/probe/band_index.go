package probe

import (
	"cmp"
	"math"
	"math/bits"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/plan"
)

const (
	// bandPairsPerProbe is the mean number of candidate pairs per probe row from which a band index is worthwhile.
	// The mean number of build rows per key would hide a single frequent key.
	bandPairsPerProbe = 4
	// bandPairsPerRow delays building the band index until a worker has evaluated this many
	// candidate pairs per build row. Building the index costs about as much as those evaluations.
	bandPairsPerRow = 4
	// bandRowBytes is the size of a bandIndex per build row. bandScratchBytes is the temporary
	// memory per build row that is needed to build the index.
	bandRowBytes, bandScratchBytes = 28, 24 + order.BytesPerRow
)

// band describes the inequalities of a band join, as in "a.k = b.k AND a.t BETWEEN b.t AND b.t +
// 60". They restrict which build rows with the same key can match. A bandIndex finds a superset of
// those rows by binary search, and the residual predicate is still evaluated on each of them.
type band struct {
	// lower and upper bound a build-side expression from below and above: every matching pair of
	// rows satisfies lower.build >= lower.probe and upper.build <= upper.probe. One of the two may
	// be nil.
	lower, upper *bandBound

	once  sync.Once
	index *bandIndex // built on first use; stays nil if that fails
}

// bandBound holds the operands of an inequality.
type bandBound struct {
	build plan.Expr // evaluated on the build rows
	probe int       // probe-side operand, as an index into Task.Exprs
}

// bandIndex finds the candidate build rows of a band join by binary search. It groups the build
// rows by join key, and sorts each group by band.upper.build, or by band.lower.build if there is no
// upper bound.
type bandIndex struct {
	rows []uint32
	// spans[r] is the range [from, to) of rows that holds the join key whose first build row is r.
	spans [][2]uint32
	// upper[i] is the value of band.upper.build for rows[i]. reach[i] is the maximum of
	// band.lower.build over the rows of the same join key up to rows[i]. Both ascend within a join
	// key, so a binary search finds each end of the candidate range.
	upper, reach []int64
}

// newBand extracts the usable inequalities from the residual predicate of join i. It returns nil if
// there are none, or if each key has one build row.
func newBand(t *scan.Task, i int) *band {
	j, b := &t.Leaf.Joins[i], &band{}
	if j.Table.Unique() {
		return nil
	}
	for _, cond := range plan.Conjuncts(j.Residual) {
		c, ok := plan.AsInequality(cond)
		if !ok {
			continue
		}
		for side := range 2 {
			build, probe, bound := c.Args[side], c.Args[1-side], &b.lower
			if (c.Fn.Name[0] == '<') == (side == 0) {
				bound = &b.upper
			}
			if *bound == nil && readsOnly(t.Leaf, build, i, true) && readsOnly(t.Leaf, probe, i, false) {
				*bound = &bandBound{build: overBuildRows(t.Leaf, build), probe: t.AddExpr(probe)}
			}
		}
	}
	if b.lower == nil && b.upper == nil {
		return nil
	}
	return b
}

// readsOnly reports whether e reads at least one column, and only columns of the build side of join
// i or, if build is false, of its probe side.
func readsOnly(l *plan.Leaf, e plan.Expr, i int, build bool) bool {
	reads := func(build bool) bool {
		return plan.Contains(e, func(x plan.Expr) bool {
			c, ok := x.(*plan.ColRef)
			return ok && (int(l.Cols[c.Index].Join) == i+1) == build
		})
	}
	return reads(build) && !reads(!build)
}

// overBuildRows rewrites e so that it can be evaluated on the build side: column references index
// the build rows instead of the leaf's columns.
func overBuildRows(l *plan.Leaf, e plan.Expr) plan.Expr {
	return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		if c, ok := x.(*plan.ColRef); ok {
			return &plan.ColRef{Index: int(l.Cols[c.Index].BuildCol), Name: c.Name, Typ: c.Typ}
		}
		return x
	})
}

// appendIntegers appends integers that order like the first n values of v, with null in place of NULL. Different values
// may get the same integer.
func appendIntegers(dst []int64, v *column.Vector, n int, null int64) []int64 {
	at := len(dst)
	switch v = v.Flatten(); v.Kind() {
	case schema.KindInt64:
		dst = append(dst, v.Int64s[:n]...)
	case schema.KindInt32:
		dst = append(dst, make([]int64, n)...)
		kernel.WidenInt32(dst[at:], v.Int32s[:n])
	default:
		words, _ := kernel.OrderWords(nil, v, nil)
		for _, w := range words[:n] {
			dst = append(dst, int64(w^1<<63))
		}
	}
	for i := kernel.FirstSet(v.Nulls, 0); i >= 0 && i < n; i = kernel.FirstSet(v.Nulls, i+1) {
		dst[at+i] = null
	}
	return dst
}

// buildValues evaluates the bound for all build rows. It returns nil for a nil bound.
func (b *bandBound) buildValues(ctx *fn.Context, rows *column.Batch, null int64) ([]int64, error) {
	if b == nil {
		return nil, nil
	}
	prog, err := eval.Compile(b.build, nil)
	if err != nil {
		return nil, err
	}
	out := make([]int64, 0, rows.N)
	for from := 0; from < rows.N; from += scan.ChunkRows {
		resource.Yield()
		part := rows.Slice(from, min(from+scan.ChunkRows, rows.N))
		v, err := prog.Eval(ctx, part, nil)
		if err = cmp.Or(err, ctx.Canceled()); err != nil {
			return nil, err
		}
		out = appendIntegers(out, v, part.N, null)
	}
	return out, nil
}

// buildIndex builds the band index. It returns nil if memory is short, the query is canceled or a
// bound expression fails. It discards such an error, because the failing build row may match no
// probe row. If the row does match, the residual predicate raises the error.
func (b *band) buildIndex(t *scan.Task, table *join.Table) (index *bandIndex) {
	rows := table.Rows()
	size := int64(rows.N) * (bandRowBytes + bandScratchBytes)
	if t.Mem.UnderPressure() || t.Mem.Limit > 0 && size > t.Mem.Limit/4 || t.Mem.Reserve(size) != nil {
		return nil
	}
	defer func() {
		if index != nil {
			size -= int64(rows.N) * bandRowBytes
		}
		_ = t.Mem.Reserve(-size) // releasing never fails
	}()
	lower, lowerErr := b.lower.buildValues(t.Ctx, rows, math.MinInt64)
	upper, upperErr := b.upper.buildValues(t.Ctx, rows, math.MaxInt64)
	if lowerErr != nil || upperErr != nil {
		return nil
	}
	var keys []*column.Vector
	for _, k := range table.Keys() {
		keys = append(keys, rows.Cols[k])
	}
	groups := make([]uint32, rows.N)
	table.First(keys, groups)
	return newBandIndex(t.Ctx, groups, lower, upper)
}

// newBandIndex builds a bandIndex. Its inputs hold, for each build row, the first row with the same
// key and the values of the bound expressions. It returns nil if the query is canceled.
func newBandIndex(ctx *fn.Context, groups []uint32, lower, upper []int64) *bandIndex {
	n := len(groups)
	by := &column.Vector{Type: schema.Int64, N: n, Int64s: upper}
	if upper == nil {
		by.Int64s = lower
	}
	o, err := order.SortWithinGroups(groups, by, ctx.Canceled)
	if err != nil {
		return nil
	}
	x := &bandIndex{rows: make([]uint32, n), spans: make([][2]uint32, n), upper: make([]int64, len(upper)), reach: make([]int64, len(lower))}
	var reach int64
	for i := range uint32(n) {
		row := o.Row(i)
		if groups[row] == join.None {
			continue
		}
		span := &x.spans[groups[row]]
		if span[1] == 0 {
			span[0], reach = i, math.MinInt64
		}
		x.rows[i], span[1] = row, i+1
		if upper != nil {
			x.upper[i] = upper[row]
		}
		if lower != nil {
			reach = max(reach, lower[row])
			x.reach[i] = reach
		}
	}
	return x
}

// candidates returns the build rows that may match probe row i. first is the first build row with
// the same join key. lower and upper hold the probe-side operands of the inequalities, indexed by
// probe row.
func (x *bandIndex) candidates(first uint32, lower, upper []int64, i int) []uint32 {
	from, to := int(x.spans[first][0]), int(x.spans[first][1])
	if len(x.reach) > 0 {
		from += countBelow(x.reach[from:to], lower[i])
	}
	if len(x.upper) == 0 {
		return x.rows[from:to]
	}
	if from == to || x.upper[from] > upper[i] {
		return nil
	}
	if upper[i] < math.MaxInt64 {
		to = from + countBelow(x.upper[from:to], upper[i]+1)
	}
	return x.rows[from:to]
}

// countBelow returns the number of sorted values that are less than x. Unlike slices.BinarySearch,
// it has no unpredictable branches.
func countBelow(sorted []int64, x int64) int {
	const sign = 1 << 63
	at := 0
	for n := len(sorted); n > 0; n >>= 1 {
		step := (n + 1) >> 1
		_, less := bits.Sub64(uint64(sorted[at+step-1])^sign, uint64(x)^sign, 0)
		at += step & -int(less)
	}
	return at
}

// bandPays reports whether the worker has evaluated enough pairs to justify building the band index.
func (st *stage) bandPays() bool {
	x := &st.pairs
	x.usesBand = x.usesBand || x.evaluated >= max(bandPairsPerRow*st.Table.Rows().N, bandPairsPerProbe*x.probed)
	return x.usesBand
}

// prepareBand evaluates the probe-side operands of the join's inequalities for c and returns the
// band index, which it builds on first use. It returns nil if the index cannot be used, in which
// case the caller must evaluate all key matches.
func (run *Run) prepareBand(st *stage, c *scan.Chunk) *bandIndex {
	b, x := st.band, &st.pairs
	b.once.Do(func() { b.index = b.buildIndex(run.joins.task, st.Table) })
	if b.index == nil {
		return nil
	}
	run.r.Next(c)
	evaluate := func(bound *bandBound, dst *[]int64, null int64) bool {
		if bound == nil {
			return true
		}
		v, err := run.r.Vector(bound.probe, c)
		if err != nil {
			// Discard the error. The residual predicate raises it if the failing row has a match.
			return false
		}
		*dst = appendIntegers((*dst)[:0], v, c.N, null)
		return true
	}
	if !evaluate(b.lower, &x.lower, math.MaxInt64) || !evaluate(b.upper, &x.upper, math.MinInt64) {
		return nil
	}
	return b.index
}

// joinBand joins the probe rows from index start onward. It evaluates the residual predicate only
// on the candidate pairs that the band index returns.
func (run *Run) joinBand(st *stage, c *scan.Chunk, index *bandIndex, start int) error {
	x := &st.pairs
	for i := start; i < c.N; i++ {
		if st.first[i] == join.None {
			continue
		}
		for _, r := range index.candidates(st.first[i], x.lower, x.upper, i) {
			if x.n == scan.ChunkRows {
				if err := run.evalResidual(st, c); err != nil {
					return err
				}
			}
			x.pos[x.n], x.with[x.n] = uint32(i), r
			x.n++
		}
	}
	return run.finishChunk(st, c)
}
