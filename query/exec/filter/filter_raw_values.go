package filter

import (
	"fmt"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/stats"
)

// rangeNode scans a fixed-width raw column for a range, using the encoding's fast path if there is
// one.
type rangeNode struct {
	pred  *predRange
	share float64
}

func (x *rangeNode) skips(b scan.Block) bool { return false }

func (x *rangeNode) apply(run *Run, b scan.Block, sel column.Bitmap) error {
	c := run.r.Segment.Cols[x.pred.col]
	any, within := x.zone(c, b)
	if !any {
		clear(sel)
		return nil
	}
	nulls := nullsOf(c, b, run)
	kernel.AndNot(sel, nulls)
	if within {
		return nil
	}
	hit := run.bitmap()
	defer run.put(hit)
	for lo, hi := nextMiniblocks(sel, 0); lo < hi; lo, hi = nextMiniblocks(sel, hi) {
		from, n := miniblockRows(b, lo, hi)
		run.read += int64(n)
		part := hit[lo:hi]
		ok, err := c.Source.MatchRange(b.From+uint32(from), n, x.pred.r, part)
		if err == nil && !ok {
			err = x.scan(run, b.From+uint32(from), n, part)
		}
		if err != nil {
			return fmt.Errorf("segment %s, column %s: %w", run.r.Segment.Meta.Name, c.Meta.Name, err)
		}
		kernel.And(sel[lo:hi], part)
	}
	return nil
}

// zone uses the zone map to report whether any values of b may match, and whether all do.
func (x *rangeNode) zone(c *scan.Column, b scan.Block) (any, within bool) {
	z := c.Source.Zones()
	r := &x.pred.r
	switch {
	case z == nil:
		return true, false
	case b.Index < len(z.MinInt) && b.Index < len(z.MaxInt):
		lo, hi := z.MinInt[b.Index], z.MaxInt[b.Index]
		if lo > hi { // the block has no non-NULL values
			return false, false
		}
		return lo <= r.HiInt && r.LoInt <= hi, r.LoInt <= lo && hi <= r.HiInt
	case b.Index < len(z.MinFloat) && b.Index < len(z.MaxFloat):
		lo, hi := z.MinFloat[b.Index], z.MaxFloat[b.Index]
		le := func(p, q float64) bool { return kernel.CompareFloats(p, q) <= 0 }
		if !le(lo, hi) {
			return false, false
		}
		return le(lo, r.HiFloat) && le(r.LoFloat, hi), le(r.LoFloat, lo) && le(hi, r.HiFloat)
	}
	return true, false
}

// scan reads the values of documents [first, first+n) and tests them against the range.
func (x *rangeNode) scan(run *Run, first uint32, n int, hit column.Bitmap) error {
	col := &run.r.Cols[x.pred.col]
	for from := 0; from < n; from += scan.ChunkRows {
		run.chunk = scan.Chunk{From: first + uint32(from), N: min(scan.ChunkRows, n-from)}
		run.r.Next(&run.chunk)
		v, err := col.Read(run.r.Ctx, &run.chunk)
		if err != nil {
			return err
		}
		part := hit[from>>6 : from>>6+column.Words(run.chunk.N)]
		v = v.Flatten()
		r := &x.pred.r
		switch v.Kind() {
		case schema.KindInt32:
			kernel.MatchInt32(v.Int32s[:v.N], clamp32(r.LoInt), clamp32(r.HiInt), part)
		case schema.KindInt64:
			kernel.MatchInt64(v.Int64s[:v.N], r.LoInt, r.HiInt, part)
		case schema.KindFloat32:
			kernel.MatchFloat32(v.Float32s[:v.N], float32(r.LoFloat), float32(r.HiFloat), part)
		default:
			kernel.MatchFloat64(v.Float64s[:v.N], r.LoFloat, r.HiFloat, part)
		}
	}
	return nil
}

func clamp32(x int64) int32 { return int32(max(min(x, 1<<31-1), -1<<31)) }

func (x *rangeNode) trace(flt *Filter, dst []stats.Filter) []stats.Filter {
	return append(dst, stats.Filter{Predicate: describe(x.pred.src, x.pred.neg), Method: "range scan", Selectivity: x.share})
}

// nullNode evaluates IS [NOT] NULL on a column without a dictionary, using its NULL bitmap.
type nullNode struct{ pred *predNull }

func (x *nullNode) skips(b scan.Block) bool { return false }

func (x *nullNode) apply(run *Run, b scan.Block, sel column.Bitmap) error {
	nulls := nullsOf(run.r.Segment.Cols[x.pred.col], b, run)
	switch {
	case x.pred.negated:
		kernel.AndNot(sel, nulls)
	case nulls == nil:
		clear(sel)
	default:
		kernel.And(sel, nulls)
	}
	return nil
}

func (x *nullNode) trace(flt *Filter, dst []stats.Filter) []stats.Filter {
	return append(dst, stats.Filter{Predicate: describe(x.pred.src, x.pred.neg), Method: "null bitmap", Selectivity: flt.selectivity(x.pred)})
}

// exprNode evaluates a general expression on the selected rows.
type exprNode struct {
	pred  *predExpr
	index int
}

// exprFilterRun is the per-worker state of an exprNode.
type exprFilterRun struct {
	node *exprNode
	prog *eval.Program
	hit  column.Bitmap
	size chunkSize
	memo idMemo // used by guardedExprNode
}

func (b *filterBuilder) buildExpr(p *predExpr) *exprNode {
	b.exprs++
	return &exprNode{pred: p, index: b.exprs - 1}
}

func (x *exprNode) skips(b scan.Block) bool { return false }

func (x *exprNode) apply(run *Run, b scan.Block, sel column.Bitmap) error {
	e, err := x.open(run)
	if err != nil {
		return err
	}
	test := func(run *Run) (column.Bitmap, error) { return x.filter(run, e) }
	// For a dense selection, a sequential read is faster than a gather.
	if 2*sel.Count() > b.N {
		return run.filterDense(b.From, b.N, sel, &e.size, test)
	}
	return run.filterSparse(b, sel, &e.size, test)
}

// open returns this worker's compiled copy of the expression, and compiles it on first use. Workers
// cannot share a copy, because an eval.Program is not safe for concurrent use.
func (x *exprNode) open(run *Run) (*exprFilterRun, error) {
	for len(run.exprs) <= x.index {
		run.exprs = append(run.exprs, exprFilterRun{hit: column.NewBitmap(scan.ChunkRows)})
	}
	e := &run.exprs[x.index]
	if e.node == x {
		return e, nil
	}
	p, err := eval.Compile(x.pred.x.Expr, nil)
	if err != nil {
		return nil, err
	}
	e.node, e.prog, e.size = x, p, firstChunkSize
	return e, nil
}

// filter evaluates the expression on the rows in run.chunk and returns a bitmap of the matches.
func (x *exprNode) filter(run *Run, e *exprFilterRun) (column.Bitmap, error) {
	c := &run.chunk
	in, err := run.r.InputOf(x.pred.x, c)
	if err != nil {
		return nil, err
	}
	run.read += int64(c.N * len(x.pred.x.Cols))
	hit := e.hit[:column.Words(c.N)]
	return hit, e.prog.Filter(run.r.Ctx, in, run.part, hit)
}

func (x *exprNode) trace(flt *Filter, dst []stats.Filter) []stats.Filter {
	return append(dst, stats.Filter{Predicate: describe(x.pred.src, x.pred.neg), Method: "expression", Selectivity: flt.selectivity(x.pred)})
}
