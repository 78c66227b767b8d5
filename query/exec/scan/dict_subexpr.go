package scan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/plan"
)

// splitExpr is a multi-column expression from which the subexpressions on a single string column
// have been extracted, such as the condition of CASE WHEN side = 'buy' THEN size END. They are
// evaluated once per dictionary value, so the strings are never decoded. Likewise, numeric arithmetic
// on one column of a small build side, as in v > mean * 1.5, is evaluated once per build row.
type splitExpr struct {
	parts []*Expr
	// rest is the expression that remains after parts are extracted. It reads the original columns
	// listed in cols, and refers to the result of parts[i] as column firstPart + i.
	rest      plan.Expr
	cols      []int
	firstPart int
}

// maxSplitNodes bounds the size of a split expression, because splitting takes quadratic time and
// each part needs a buffer.
const maxSplitNodes = 256

// newSplitExpr extracts the single-column subexpressions of x, and returns nil if there are none. x
// must not be volatile. isSmallSide reports whether a column belongs to a small build side.
func newSplitExpr(x *Expr, isSmallSide func(col int) bool) *splitExpr {
	nodes := 0
	if walk(x.Expr, func(plan.Expr) { nodes++ }); nodes > maxSplitNodes {
		return nil
	}
	s := &splitExpr{firstPart: slices.Max(x.Cols) + 1}
	s.rest = plan.Rewrite(x.Expr, func(e plan.Expr) plan.Expr {
		if !isExtractable(e) && !isBuildSideNumeric(e, isSmallSide) {
			return e
		}
		s.parts = append(s.parts, NewExpr(e))
		return &plan.ColRef{Index: s.firstPart + len(s.parts) - 1, Typ: e.Type()}
	})
	if s.parts == nil {
		return nil
	}
	s.cols = slices.DeleteFunc(ColumnsOf(s.rest), func(i int) bool { return i >= s.firstPart })
	return s
}

// isExtractable reports whether e computes a fixed-width value from one string column alone.
func isExtractable(e plan.Expr) bool {
	switch e.Type().Kind() {
	case schema.KindBool, schema.KindInt32, schema.KindInt64, schema.KindFloat64:
		return onlyColumn(e, schema.KindBytes) >= 0
	}
	return false
}

// onlyColumn returns the column of the given kind that is the only input of e, or -1.
func onlyColumn(e plan.Expr, kind schema.Kind) int {
	col := -1
	readsOther := plan.Contains(e, func(x plan.Expr) bool {
		switch x := x.(type) {
		case *plan.Variable:
			return true
		case *plan.ColRef:
			if col < 0 {
				col = x.Index
			}
			return x.Index != col || x.Typ.Kind() != kind
		}
		return false
	})
	if readsOther {
		return -1
	}
	return col
}

// isBuildSideNumeric reports whether e computes a numeric from one build-side column alone. The
// column must not be a scaled integer, whose arithmetic is faster than a lookup.
func isBuildSideNumeric(e plan.Expr, isSmallSide func(col int) bool) bool {
	if _, ok := e.(*plan.Call); !ok || e.Type().Kind() != schema.KindDecimal {
		return false
	}
	col := onlyColumn(e, schema.KindDecimal)
	return col >= 0 && isSmallSide(col)
}

// maxPartValues returns the size of the largest dictionary on which a subexpression is precomputed.
// That work must be small relative to the scan, for two reasons. Under a CASE or a LIMIT, few rows
// may need the result. Also, one worker evaluates the whole dictionary while the others wait.
func maxPartValues(leaf *plan.Leaf, rows float64) float64 {
	const smallDictionary, minRowsPerValue = 1024, 16
	small := min(rows, smallDictionary)
	if !leaf.Aggregate && leaf.Limit >= 0 {
		rows = min(rows, float64(leaf.Limit))
	}
	return max(small, rows/minRowsPerValue)
}

// planParts extracts the single-column subexpressions of x and plans to evaluate them per
// dictionary value. It returns nil unless each of them reads a dictionary of at most maxPartValues
// values.
func (x *Expr) planParts(seg *Segment, rows float64) (_ *splitExpr, plans []*ExprPlan) {
	x.splitOnce.Do(func() {
		x.split = newSplitExpr(x, func(i int) bool {
			return seg.Cols[i].IsBuildSide() && float64(seg.Cols[i].Values.N) <= maxPartValues(seg.Task.Leaf, rows)
		})
	})
	if x.split == nil {
		return nil, nil
	}
	for _, part := range x.split.parts {
		if c := seg.Cols[part.Cols[0]]; c.Const != nil || !c.IsDict() || float64(c.Values.N) > maxPartValues(seg.Task.Leaf, rows) {
			return nil, nil
		}
		plans = append(plans, part.sidePlan(seg, &ExprPlan{Mode: ModeDict, Col: part.Cols[0]}))
	}
	return x.split, plans
}

// splitReader holds one worker's program and buffers for a splitExpr.
type splitReader struct {
	expr *splitExpr
	prog *eval.Program
	in   column.Batch
	bufs []column.Vector
}

// partsReady evaluates the extracted subexpressions of x on their dictionaries, once per segment.
// It returns false if there are none or one fails. The error is not reported, because the failing
// value may be filtered out or guarded by a CASE.
func (r *Reader) partsReady(x *exprReader) bool {
	for i, p := range x.ep.parts {
		if p.values(r.Ctx, r.Segment, x.ep.split.parts[i]) == nil {
			return false
		}
	}
	return x.ep.parts != nil
}

// prepareSplit returns the compiled remainder of a splitExpr and its input batch for c. The batch
// includes the results of the extracted subexpressions, looked up by dictionary ID. partsReady must
// have returned true.
func (r *Reader) prepareSplit(x *exprReader, c *Chunk) (*eval.Program, *column.Batch, error) {
	s := x.ep.split
	if x.split == nil || x.split.expr != s {
		prog, err := eval.Compile(s.rest, nil)
		if err != nil {
			return nil, nil, err
		}
		x.split = &splitReader{expr: s, prog: prog, bufs: make([]column.Vector, len(s.parts))}
		x.split.in.Cols = make([]*column.Vector, s.firstPart+len(s.parts))
	}
	in := &x.split.in
	in.N = c.N
	for _, i := range s.cols {
		var err error
		if in.Cols[i], err = r.Cols[i].Read(r.Ctx, c); err != nil {
			return nil, nil, err
		}
	}
	for i, p := range x.ep.parts {
		x.split.bufs[i].ChargeTo(r.Ctx.Account())
		p.gather(p.vals, &r.Cols[p.Col], c, &x.split.bufs[i])
		in.Cols[s.firstPart+i] = &x.split.bufs[i]
	}
	return x.split.prog, in, nil
}
