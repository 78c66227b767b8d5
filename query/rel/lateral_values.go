package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// lateralValues turns columns into rows, as in FROM t, LATERAL (VALUES ('x', t.x), ('y', t.y)). Unlike a general
// lateral join, it evaluates each expression for many left rows at once.
type lateralValues struct {
	rt    *queryRuntime
	left  operator
	rows  [][]*eval.Program // over the left columns
	types []schema.Type     // of the output
	width int               // number of left columns

	batch             *column.Batch
	next              int // the first row of batch that has not been returned
	leftPos, rightPos []uint32
	stacked, out      *column.Batch
	buffers           resource.Buffers
}

// matchValues returns the rows of the right side of n as expressions over its left side, or nil if lateralValues cannot run n.
func matchValues(n *plan.Join) (rows [][]plan.Expr) {
	ok := len(n.LeftKeys) == 0 && (n.Kind == plan.JoinInner || n.Kind == plan.JoinCross || n.Kind == plan.JoinLeft && n.Residual == nil)
	overLeft := func(e plan.Expr) plan.Expr {
		if ref, isOuter := e.(*plan.OuterRef); isOuter && ref.Depth == 1 {
			return &plan.ColRef{Index: ref.Index, Typ: ref.Typ}
		}
		switch e.(type) {
		case *plan.OuterRef, *plan.Subquery:
			ok = false
		}
		ok = ok && !plan.IsVolatileCall(e) && !plan.IsSetCall(e)
		return e
	}
	for _, row := range listedRows(n.Right) {
		row, _ = plan.RewriteList(row, func(e plan.Expr) plan.Expr { return plan.Rewrite(e, overLeft) })
		if rows = append(rows, row); !ok || slices.ContainsFunc(row, mayOutgrowRow) || !slices.Equal(plan.ExprTypes(row), typesOf(n.Right.Columns())) {
			return nil
		}
	}
	return rows
}

// mayOutgrowRow reports whether e can be much larger than the row that it reads, whose size determines that of a batch.
func mayOutgrowRow(e plan.Expr) bool {
	const maxLabelBytes = 256
	switch e := e.(type) {
	case *plan.ColRef:
		return false
	case *plan.Const:
		return fn.ValueBytes(e.Value) > maxLabelBytes
	case *plan.Cast:
		if plan.IsText(e.Typ) {
			return mayOutgrowRow(e.Arg)
		}
	}
	return e.Type().Kind() == schema.KindBytes || e.Type().Kind() == schema.KindList
}

// listedRows returns the rows of VALUES, of a SELECT without FROM, or of a UNION ALL of these. It returns nil for other plans.
func listedRows(n plan.Node) [][]plan.Expr {
	switch n := n.(type) {
	case *plan.Values:
		return n.Rows
	case *plan.Project:
		if in, ok := n.Input.(*plan.Values); ok && len(in.Rows) == 1 && len(in.Out) == 0 {
			return [][]plan.Expr{n.Exprs}
		}
	case *plan.SetOp:
		if left, right := listedRows(n.Left), listedRows(n.Right); n.Kind == plan.SetUnion && n.All && left != nil && right != nil {
			return slices.Concat(left, right)
		}
	}
	return nil
}

func (b *builder) lateralValues(n *plan.Join, rows [][]plan.Expr) (_ operator, err error) {
	l := &lateralValues{rt: b.Runtime(), width: len(n.Left.Columns()), types: typesOf(slices.Concat(n.Left.Columns(), n.Right.Columns()))}
	l.stacked, l.out = l.rt.newOutput(l.types[l.width:]), l.rt.newOutput(l.types)
	if l.left, err = b.Build(n.Left); err != nil {
		return nil, err
	}
	for _, row := range rows {
		programs, err := b.CompileAll(row)
		if err != nil {
			return nil, err
		}
		l.rows = append(l.rows, programs)
	}
	op := b.instrument(n.Right, l)
	if n.Residual != nil {
		return b.filterOver(op, n.Residual)
	}
	return op, nil
}

func (l *lateralValues) Open() error {
	l.batch = nil
	return l.left.Open()
}

func (l *lateralValues) Close() { l.left.Close() }

func (l *lateralValues) Next() (_ *column.Batch, err error) {
	for l.batch == nil || l.next == l.batch.N {
		if l.batch, err = l.left.Next(); l.batch == nil || err != nil {
			return nil, err
		}
		l.next = 0
	}
	end := min(l.next+max(batchRows/len(l.rows), 1), l.batch.N)
	scan := batchScan{Batch: l.batch.Slice(l.next, end), MaxBytes: int64(fn.WideBytes/len(l.rows)) + 1}
	in := scan.Next()
	l.next, l.out.N = l.next+in.N, in.N*len(l.rows)
	if err := l.rt.coverOutput(&l.buffers, l.out.N, l.types, l.types[l.width:]); err != nil {
		return nil, err
	}
	if err := l.stack(in); err != nil {
		return nil, err
	}
	l.leftPos, l.rightPos = l.leftPos[:0], l.rightPos[:0]
	for i := range in.N {
		for r := range l.rows {
			l.leftPos, l.rightPos = append(l.leftPos, uint32(i)), append(l.rightPos, uint32(r*in.N+i))
		}
	}
	for c, v := range in.Cols[:l.width] {
		kernel.Gather(v, l.leftPos, l.out.Cols[c])
	}
	for c, v := range l.stacked.Cols {
		kernel.Gather(v, l.rightPos, l.out.Cols[l.width+c])
	}
	return l.out, nil
}

// stack fills l.stacked with the first listed row for all rows of in, followed by the second, and so on.
func (l *lateralValues) stack(in *column.Batch) error {
	for _, v := range l.stacked.Cols {
		v.Reset(v.Type)
	}
	for _, row := range l.rows {
		if err := l.rt.Check(); err != nil {
			return err
		}
		values, err := evalAll(l.rt.Ctx, row, in)
		if err != nil {
			return err
		}
		for c, v := range values {
			kernel.Concat(l.stacked.Cols[c], v)
		}
	}
	return nil
}
