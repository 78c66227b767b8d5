package scan

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// Expr is a leaf expression with its segment-independent properties.
type Expr struct {
	Expr     plan.Expr
	Cols     []int // referenced columns, in ascending order
	measured []int // the array columns among Cols whose elements are not needed
	// col is the index of the referenced column if the expression is just a column reference, and
	// -1 if it computes a value.
	col       int
	Volatile  bool
	isSortKey bool // set by Task.AddExpr
	side      atomic.Pointer[ExprPlan]

	splitOnce sync.Once
	split     *splitExpr // Expr with its single-column subexpressions extracted, or nil
}

// NewExpr wraps e and records which columns it reads and whether it is volatile.
func NewExpr(e plan.Expr) *Expr {
	if ref, ok := e.(*plan.ColRef); ok {
		return &Expr{Expr: e, col: ref.Index, Cols: []int{ref.Index}}
	}
	// Filters call NewExpr for each condition in each segment, so it walks e only once.
	x, readsList := &Expr{Expr: e, col: -1}, false
	walk(e, func(node plan.Expr) {
		if ref, ok := node.(*plan.ColRef); ok {
			x.Cols, readsList = addColumn(x.Cols, ref.Index), readsList || ref.Typ.List
		}
		x.Volatile = x.Volatile || plan.IsVolatileCall(node)
	})
	if readsList {
		x.measured = measuredLists(e)
	}
	return x
}

// IsColumn reports whether the expression is a bare column reference.
func (x *Expr) IsColumn() bool { return x.col >= 0 }

// Mode is the strategy for evaluating an expression in a segment.
type Mode uint8

// The modes of an expression.
const (
	ModeEval   Mode = iota // the expression is evaluated for each row
	ModeColumn             // a bare column reference
	ModeDict               // reads one dictionary column; evaluated once per dictionary value
	ModeConst              // the same for all rows of the segment
)

// ExprPlan describes how an expression is evaluated in one segment. All workers share it.
type ExprPlan struct {
	Mode Mode
	Col  int // input column for ModeColumn and ModeDict
	// x is the expression rewritten for this segment, or nil.
	x *Expr
	// split is set in ModeEval if some single-column subexpressions can be evaluated once per
	// dictionary value (see splitExpr), and parts holds their plans. split is stored per segment
	// because the rewritten expression x can differ between segments.
	split *splitExpr
	parts []*ExprPlan
	// rewritten is true if x reads JSON sub-columns. The original columns may then not be open.
	rewritten bool

	once, scaled sync.Once
	// vals holds the result per dictionary ID followed by the result for NULL, or the single result
	// for ModeConst. failed is set if evaluation raised an error; readers then evaluate per row,
	// because the failing value may be filtered out.
	vals   *column.Vector
	shown  *segment.Values // vals in the form of dictionary values, returned by dictValues
	failed bool
	strict bool // the result is NULL for NULL, and for no other value
	// scaledVals is vals with its numerics converted to scaled int64, or vals itself if they cannot
	// be converted.
	scaledVals *column.Vector
}

// choose selects the evaluation Mode of x in a segment, given the estimated number of rows to
// evaluate.
func (ep *ExprPlan) choose(seg *Segment, x *Expr, rows float64) {
	if ep.chooseTruncated(seg, x, rows) {
		return
	}
	ep.Mode, ep.Col, ep.split, ep.parts = ModeEval, 0, nil, nil
	switch {
	case x.Volatile:
	case x.col >= 0:
		ep.Mode, ep.Col = ModeColumn, x.col
	case seg.Task.Leaf.HasPolicy && len(x.Cols) > 0:
		// A dictionary includes the values of hidden rows. Their results would show in the query's memory and in the
		// order of its groups.
	case seg.AllConst(x.Cols):
		ep.Mode = ModeConst
	case len(x.Cols) == 1 && seg.Cols[x.Cols[0]].IsDict() && x.prefersDict(seg.Cols[x.Cols[0]].Values, rows):
		ep.Mode, ep.Col = ModeDict, x.Cols[0]
	case len(x.Cols) > 1 && !seg.records:
		ep.split, ep.parts = x.planParts(seg, rows)
	}
}

// isIntegerOperator reports whether e is one addition, subtraction or multiplication of integer columns and
// constants. Its SIMD loop is faster than a lookup by dictionary ID, and all expressions share the decoded column.
func isIntegerOperator(e plan.Expr) bool {
	call, ok := e.(*plan.Call)
	if !ok || !call.Typ.IsInteger() || call.Fn.Name != "+" && call.Fn.Name != "-" && call.Fn.Name != "*" {
		return false
	}
	for _, arg := range call.Args {
		_, isColumn := arg.(*plan.ColRef)
		if _, isConst := arg.(*plan.Const); !isColumn && !isConst || arg.Type() != call.Typ {
			return false
		}
	}
	return true
}

// prefersDict reports whether evaluating x once per dictionary value is cheaper than evaluating it
// for the given number of rows.
func (x *Expr) prefersDict(values *segment.Values, rows float64) bool {
	// Per-row evaluation must gather values from the packed dictionary, at several cache misses per
	// row, which favors per-value evaluation. Variable-length results gain less, because they must
	// be gathered too.
	if values.Packed() && !kernel.IsVariable(x.Expr.Type()) {
		rows *= 3
	}
	return float64(values.N) <= max(rows, 1024)
}

// AllConst reports whether each of the given columns is constant across the segment's rows.
func (seg *Segment) AllConst(cols []int) bool {
	for _, c := range cols {
		if seg.Cols[c].Const == nil {
			return false
		}
	}
	return true
}

// values returns the result per dictionary ID, or nil if evaluation failed.
func (ep *ExprPlan) values(ctx *fn.Context, seg *Segment, x *Expr) *column.Vector {
	if ep.x != nil {
		x = ep.x
	}
	ep.once.Do(func() {
		var err error
		if ep.Mode == ModeConst {
			ep.vals, err = seg.EvalConst(ctx, x.Expr)
		} else {
			ep.vals, err = seg.evalDictReserved(ctx, x.Expr, ep.Col)
		}
		if ep.failed = err != nil; !ep.failed {
			ep.shown = segment.ValuesOf(ep.vals)
			ep.strict = kernel.FirstSet(ep.vals.Nulls, 0) == ep.vals.N-1
		}
	})
	if ep.failed {
		return nil
	}
	return ep.vals
}

// gather writes each row's result to dst. vals holds the precomputed results, indexed by col's dictionary IDs.
func (ep *ExprPlan) gather(vals *column.Vector, col *ColumnReader, c *Chunk, dst *column.Vector) {
	if !ep.strict || col.c.IsBuildSide() {
		kernel.Gather(vals, col.readNullIDs(c), dst)
		return
	}
	// Copying the column's NULLs is much faster than looking them up.
	kernel.GatherValues(vals, col.readNullIDs(c), dst)
	dst.Nulls = append(dst.Nulls[:0], col.ReadNulls(c)...)
}

// numbers is like values but may return numerics as scaled integers.
func (ep *ExprPlan) numbers(ctx *fn.Context, seg *Segment, x *Expr) *column.Vector {
	vals := ep.values(ctx, seg, x)
	if vals == nil {
		return nil
	}
	ep.scaled.Do(func() { ep.scaledVals = kernel.Scaled(vals) })
	return ep.scaledVals
}

// EvalConst evaluates an expression on columns that are constant in the segment.
func (seg *Segment) EvalConst(ctx *fn.Context, e plan.Expr) (*column.Vector, error) {
	in := column.Batch{N: 1, Cols: make([]*column.Vector, len(seg.Cols))}
	for i, c := range seg.Cols {
		in.Cols[i] = c.Const
	}
	p, err := eval.Compile(e, nil)
	if err != nil {
		return nil, err
	}
	v, err := p.Eval(ctx, &in, nil)
	if err != nil {
		return nil, err
	}
	return column.NewConst(v.Value(0), 1), nil
}

// evalDictReserved is like EvalDict but charges the result to the leaf's memory.
func (seg *Segment) evalDictReserved(ctx *fn.Context, e plan.Expr, col int) (*column.Vector, error) {
	held := column.RowWidth(e.Type()) * int64(seg.Cols[col].Values.N)
	if err := seg.Task.Mem.Reserve(held); err != nil {
		return nil, err
	}
	v, err := seg.EvalDict(ctx, e, col, 0, func(dst, rows *column.Vector) error {
		if !kernel.IsVariable(dst.Type) {
			return nil
		}
		now := dst.MemoryBytes() + rows.MemoryBytes()
		if now < held {
			return nil
		}
		now += now / 4 // reserve 25% extra, because appending to dst may grow its capacity
		if err := seg.Task.Mem.Reserve(now - held); err != nil {
			return err
		}
		held = now
		return nil
	})
	if err != nil {
		_ = seg.Task.Mem.Reserve(-held)
	}
	return v, err
}

// EvalDict evaluates e for the values of dictionary column col starting at ID first, and then for
// NULL. grow, if not nil, is called before each append and may fail it.
func (seg *Segment) EvalDict(ctx *fn.Context, e plan.Expr, col, first int, grow func(dst, rows *column.Vector) error) (*column.Vector, error) {
	p, err := eval.Compile(e, nil)
	if err != nil {
		return nil, err
	}
	vals := seg.Cols[col].Values
	in := column.Batch{Cols: make([]*column.Vector, len(seg.Cols))}
	out := column.New(e.Type(), vals.N-first+1)
	defer out.Detach() // global dictionaries, which are cached, copy from the result
	step := func(_ int, v *column.Vector) error {
		if err := ctx.Canceled(); err != nil {
			return err
		}
		in.N, in.Cols[col] = v.N, v
		res, err := p.Eval(ctx, &in, nil)
		if err != nil {
			return err
		}
		if grow != nil {
			if err := grow(out, res); err != nil {
				return err
			}
		}
		kernel.Concat(out, res)
		return nil
	}
	for from := first; from < vals.N; from += ChunkRows {
		if err := vals.Each(from, min(from+ChunkRows, vals.N), step); err != nil {
			return nil, err
		}
	}
	return out, step(vals.N, column.NewConst(column.NullValue(seg.Cols[col].Type), 1).Flatten())
}

// ColumnsOf lists the columns that e refers to, ascending.
func ColumnsOf(e plan.Expr) (cols []int) {
	walk(e, func(x plan.Expr) {
		if c, ok := x.(*plan.ColRef); ok {
			cols = addColumn(cols, c.Index)
		}
	})
	return cols
}

// addColumn adds col to the ascending set cols.
func addColumn(cols []int, col int) []int {
	if at, found := slices.BinarySearch(cols, col); !found {
		return slices.Insert(cols, at, col)
	}
	return cols
}

// walk calls f for e and all of its subexpressions. It does not enter subqueries, which never occur
// in leaves.
func walk(e plan.Expr, f func(plan.Expr)) {
	plan.Walk(e, func(x plan.Expr) bool { f(x); return true })
}
