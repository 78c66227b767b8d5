package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// This file joins rows with the results of a set-returning function of their columns, as in FROM t,
// jsonb_array_elements(t.a). Unlike a general lateral join, it does not rerun a plan for each row:
// it evaluates the arguments and repeats the left columns one batch at a time.

// unnestJoin is a lateral join with a set-returning function: an inner join, or a left join without a condition.
type unnestJoin struct {
	Scan *plan.FunctionScan
	// Filter is the condition of a filter node directly above Scan, rewritten over the join's
	// output columns, or nil. The caller must apply it, followed by the join's residual predicate.
	Filter plan.Expr
	left   plan.Node
	outer  bool        // a left row without results is extended with NULLs
	args   []plan.Expr // the function's arguments, over the left input's columns
}

// matchUnnest recognizes a lateral join that unnestOperator can execute. It returns nil if n needs the
// general lateral join operator.
func matchUnnest(n *plan.Join) *unnestJoin {
	outer := n.Kind == plan.JoinLeft && n.Residual == nil
	if n.Kind != plan.JoinInner && n.Kind != plan.JoinCross && !outer || len(n.LeftKeys) > 0 {
		return nil
	}
	j, right, ok := &unnestJoin{left: n.Left, outer: outer}, n.Right, true
	// overJoin rewrites an expression of the right side to read the join's output columns. It
	// clears ok if that is not possible.
	overJoin := func(e plan.Expr) plan.Expr {
		switch e := e.(type) {
		case *plan.ColRef:
			return &plan.ColRef{Index: len(n.Left.Columns()) + e.Index, Typ: e.Typ}
		case *plan.OuterRef:
			ok = ok && e.Depth == 1
			return &plan.ColRef{Index: e.Index, Typ: e.Typ}
		case *plan.Subquery:
			ok = false
		}
		ok = ok && !plan.IsVolatileCall(e)
		return e
	}
	if f, filtered := right.(*plan.Filter); filtered && !outer {
		j.Filter, right = plan.Rewrite(f.Cond, overJoin), f.Input
	}
	if j.Scan, _ = right.(*plan.FunctionScan); j.Scan == nil || !j.Scan.Call.Fn.Set || plan.IsVolatileCall(j.Scan.Call) {
		return nil
	}
	for _, arg := range j.Scan.Call.Args {
		j.args = append(j.args, plan.Rewrite(arg, overJoin))
	}
	if !ok {
		return nil
	}
	return j
}

// Build returns an operator that yields the left columns followed by those of the function.
func (j *unnestJoin) Build(b operatorBuilder) (_ operator, err error) {
	op := &unnestOperator{rt: b.Runtime(), scan: j.Scan, outer: j.outer, width: len(j.left.Columns()), values: make([]column.Value, len(j.args))}
	if op.left, err = b.Build(j.left); err != nil {
		return nil, err
	}
	op.right, op.repeated = op.rt.newOutput(typesOf(j.Scan.Out)).Cols, op.rt.newOutput(typesOf(j.left.Columns())).Cols
	op.unread = make([]bool, op.width)
	op.args, err = b.CompileAll(j.args)
	return op, err
}

type unnestOperator struct {
	rt   *queryRuntime
	scan *plan.FunctionScan
	left operator
	// leftBuffers pays for the repeated columns of the left input.
	leftBuffers resource.Buffers
	outer       bool // see unnestJoin
	width       int  // number of left columns
	args        []*eval.Program

	batch   column.Batch     // the current left rows
	next    int              // the first row of batch for which the function has not been called
	vectors []*column.Vector // evaluated arguments for batch; nil if evaluation failed
	values  []column.Value
	// skipNulls is set once a single-argument function has returned no rows for NULL. Later NULL
	// arguments then skip the call.
	skipNulls bool

	set     column.Batch // rows that the function returned for the most recent left row
	emitted int          // number of rows of set already emitted
	held    int64        // bytes reserved for set

	pos      []uint32         // the left row of each output row
	elements []uint32         // scratch space of expandArrays
	right    []*column.Vector // output columns that hold the function's results
	repeated []*column.Vector // output columns that hold the left row
	unread   []bool           // the left columns that are returned as NULL, because nothing reads them
	out      column.Batch
}

// skipUnreadColumns tells an unnestOperator, possibly below filters and projections, that only exprs read the output of
// op. Otherwise it would copy the whole array for each element. Other operators are ignored, so the planner
// puts a projection between them and the join.
func skipUnreadColumns(op operator, exprs []plan.Expr) {
	switch op := op.(type) {
	case *instrumentedOperator:
		skipUnreadColumns(op.operator, exprs)
	case *filter:
		skipUnreadColumns(op.input, append(slices.Clip(exprs), op.expr))
	case *project:
		var evaluated []plan.Expr
		for i, unread := range unreadColumns(len(op.exprs), exprs) {
			// A computed expression is evaluated even if nothing reads it, and could fail on a NULL.
			if _, isColumn := op.exprs[i].(*plan.ColRef); !unread || !isColumn {
				evaluated = append(evaluated, op.exprs[i])
			}
		}
		if len(evaluated) < len(op.exprs) {
			skipUnreadColumns(op.input, evaluated)
		}
	case *unnestOperator:
		op.unread = unreadColumns(op.width, exprs)
	}
}

// unreadColumns reports for each of the first n columns whether none of exprs reads it.
func unreadColumns(n int, exprs []plan.Expr) []bool {
	unread := slices.Repeat([]bool{true}, n)
	for _, e := range exprs {
		plan.Walk(e, func(x plan.Expr) bool {
			switch x := x.(type) {
			case *plan.ColRef:
				if x.Index < n {
					unread[x.Index] = false
				}
			case *plan.Subquery: // a subquery can read any column
				clear(unread)
			}
			return true
		})
	}
	return unread
}

// Open implements operator.
func (op *unnestOperator) Open() error {
	op.dropSet()
	op.batch, op.next = column.Batch{}, 0
	return op.left.Open()
}

// Close implements operator.
func (op *unnestOperator) Close() {
	op.dropSet()
	op.left.Close()
}

func (op *unnestOperator) dropSet() {
	op.rt.Mem.Release(op.held)
	op.set, op.emitted, op.held = column.Batch{}, 0, 0
}

// Next implements operator.
func (op *unnestOperator) Next() (*column.Batch, error) {
	for i, v := range op.right {
		v.Reset(op.scan.Out[i].Type)
	}
	for op.pos = op.pos[:0]; len(op.pos) < batchRows; {
		switch {
		case op.emitted < op.set.N:
			op.emitRow()
		case op.next < op.batch.N:
			if err := op.expand(); err != nil {
				return nil, err
			}
		case len(op.pos) > 0:
			return op.output()
		default:
			if err := op.rt.Check(); err != nil {
				return nil, err
			}
			b, err := op.left.Next()
			if err != nil || b == nil {
				return nil, err
			}
			op.batch, op.next = column.Batch{N: b.N, Cols: b.Cols[:op.width]}, 0
			if op.vectors, err = evalAll(op.rt.Ctx, op.args, &op.batch); err != nil {
				// Fall back to evaluating the arguments row by row, because a LIMIT may end the
				// query before it reaches the failing row.
				op.vectors = nil
			}
		}
	}
	return op.output()
}

// expand is the fast path that appends the function's results for the next left rows directly to
// the output batch, as long as they are certain to fit. It falls back to op.call if not even one
// row is certain to fit, or if the function has no AppendSet.
func (op *unnestOperator) expand() error {
	if op.scan.Call.Fn.ExpandsArray && op.vectors != nil && !op.vectors[0].Const && !op.vectors[0].Type.Elem().List {
		return op.expandArrays(op.vectors[0])
	}
	appendSet := op.scan.Call.Fn.AppendSet
	if appendSet == nil || op.vectors == nil {
		return op.call()
	}
	arg, values, first := op.vectors[0], op.right[0], op.next
	for ; op.next < op.batch.N && len(op.pos) < batchRows; op.next++ {
		if arg.IsNull(op.next) {
			op.emitUnmatched(op.next)
			continue
		}
		text := arg.Bytes(op.next)
		if values.N+len(text) > batchRows {
			break
		}
		if err := appendSet(values, text); err != nil {
			return err
		}
		if values.N == len(op.pos) {
			op.emitUnmatched(op.next)
		}
		for i := range values.N - len(op.pos) {
			if op.pos = append(op.pos, uint32(op.next)); op.scan.Ordinality {
				op.right[1].Append(column.IntValue(schema.Int64, int64(i+1)))
			}
		}
	}
	if op.next == first {
		return op.call()
	}
	return op.rt.Check()
}

// expandArrays is expand for unnest of one-dimensional arrays, whose elements it copies in one step.
func (op *unnestOperator) expandArrays(arrays *column.Vector) error {
	first := op.next
	for op.elements = op.elements[:0]; op.next < op.batch.N && len(op.pos) < batchRows; op.next++ {
		from, to := arrays.Offsets[op.next], arrays.Offsets[op.next+1]
		if from == to || arrays.IsNull(op.next) {
			if op.outer {
				op.flushElements(arrays)
				op.emitUnmatched(op.next)
			}
			continue
		}
		if len(op.pos)+int(to-from) > batchRows {
			break
		}
		for e := from; e < to; e++ {
			op.elements, op.pos = append(op.elements, e), append(op.pos, uint32(op.next))
			if op.scan.Ordinality {
				op.right[1].Append(column.IntValue(schema.Int64, int64(e-from+1)))
			}
		}
	}
	if op.next == first {
		return op.call()
	}
	op.flushElements(arrays)
	return op.rt.Check()
}

// flushElements copies the elements that expandArrays has selected to the output.
func (op *unnestOperator) flushElements(arrays *column.Vector) {
	if len(op.elements) > 0 {
		kernel.AppendRows(op.right[0], arrays.Elems, op.elements)
		op.elements = op.elements[:0]
	}
}

// call evaluates the set-returning function for the next left row and stores the resulting rows in
// op.set.
func (op *unnestOperator) call() (err error) {
	op.dropSet()
	vectors, row := op.vectors, op.next
	if op.next++; vectors == nil {
		if vectors, err = evalAll(op.rt.Ctx, op.args, op.batch.Slice(row, row+1)); err != nil {
			return err
		}
		row = 0
	}
	isNull := len(vectors) == 1 && vectors[0].IsNull(row)
	if isNull && op.skipNulls {
		op.emitUnmatched(op.next - 1)
		return nil
	}
	if err := op.rt.Check(); err != nil {
		return err
	}
	for i, v := range vectors {
		op.values[i] = v.Value(row)
	}
	set, err := op.scan.Call.Fn.EvalSet(op.rt.Ctx, op.values)
	if err != nil {
		return err
	}
	if set.N == 0 {
		op.emitUnmatched(op.next - 1)
	}
	op.skipNulls = op.skipNulls || isNull && set.N == 0
	op.set, op.held = *set, batchBytes(set)
	return op.rt.Mem.Reserve(op.held)
}

// emitUnmatched adds the output of a left join for a left row without results. It does nothing in an inner join.
func (op *unnestOperator) emitUnmatched(row int) {
	if !op.outer {
		return
	}
	for _, v := range op.right {
		v.AppendNull()
	}
	op.pos = append(op.pos, uint32(row))
}

func (op *unnestOperator) emitRow() {
	for i, v := range op.set.Cols {
		op.right[i].AppendFrom(v, op.emitted)
	}
	if op.emitted++; op.scan.Ordinality {
		op.right[len(op.right)-1].Append(column.IntValue(schema.Int64, int64(op.emitted)))
	}
	op.pos = append(op.pos, uint32(op.next-1))
}

func (op *unnestOperator) output() (*column.Batch, error) {
	var bytes int64
	for i, v := range op.batch.Cols {
		if !op.unread[i] {
			bytes += column.BufferBytes(v.Type, len(op.pos))
		}
	}
	if err := op.leftBuffers.Cover(op.rt.Ctx.Memory, bytes); err != nil {
		return nil, err
	}
	for i, v := range op.batch.Cols {
		if op.unread[i] {
			op.repeated[i] = column.NewConst(column.NullValue(v.Type), len(op.pos))
		} else {
			kernel.Gather(v, op.pos, op.repeated[i])
		}
	}
	op.out = column.Batch{N: len(op.pos), Cols: append(append(op.out.Cols[:0], op.repeated...), op.right...)}
	return &op.out, nil
}
