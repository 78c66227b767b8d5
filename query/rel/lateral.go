package rel

import (
	"bytes"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// lateral runs the right side once for each row of the left side.
type lateral struct {
	rt                  *queryRuntime
	kind                plan.JoinKind
	left                operator
	right               *subplan
	leftKeys, rightKeys []*eval.Program
	residual            *eval.Program
	leftTypes, types    []schema.Type

	batch *column.Batch
	keys  []*column.Vector
	row   int
	out   batchScan
}

func (b *builder) lateral(n *plan.Join) (operator, error) {
	if j := matchUnnest(n); j != nil {
		return b.unnest(n, j)
	}
	if rows := matchValues(n); rows != nil {
		return b.lateralValues(n, rows)
	}
	switch n.Kind {
	case plan.JoinInner, plan.JoinCross, plan.JoinLeft, plan.JoinSemi, plan.JoinAnti:
	default:
		return nil, sqlerr.Unsupported("LATERAL on the nullable side of a join")
	}
	l := &lateral{rt: b.Runtime(), kind: n.Kind, leftTypes: typesOf(n.Left.Columns())}
	l.types = append(l.leftTypes[:len(l.leftTypes):len(l.leftTypes)], typesOf(n.Right.Columns())...)
	var err error
	if l.left, err = b.Build(n.Left); err != nil {
		return nil, err
	}
	l.right = &subplan{q: b.q, parent: b.sub, repeats: true}
	if err = l.right.build(n.Right); err != nil {
		return nil, err
	}
	if l.leftKeys, err = b.CompileAll(n.LeftKeys); err != nil {
		return nil, err
	}
	if l.rightKeys, err = b.CompileAll(n.RightKeys); err != nil {
		return nil, err
	}
	l.residual, err = b.Compile(n.Residual)
	return l, err
}

func (b *builder) unnest(n *plan.Join, j *unnestJoin) (operator, error) {
	op, err := j.Build(b)
	op = b.instrument(j.Scan, op)
	if err == nil && j.Filter != nil {
		op, err = b.filterOver(op, j.Filter)
		op = b.instrument(n.Right, op)
	}
	if err == nil && n.Residual != nil {
		return b.filterOver(op, n.Residual)
	}
	return op, err
}

func (l *lateral) Open() error {
	l.batch, l.out = nil, batchScan{}
	return l.left.Open()
}

func (l *lateral) Close() {
	l.left.Close()
	l.right.op.Close()
	l.out = batchScan{}
}

func (l *lateral) Next() (*column.Batch, error) { return l.out.NextOr(l.expandRows) }

func (l *lateral) expandRows() (*column.Batch, error) {
	out := l.rt.newOutput(l.outTypes())
	for !isFull(out) {
		if l.batch == nil || l.row >= l.batch.N {
			if l.batch != nil && out.N > 0 {
				// Return pending output before advancing to the next left batch.
				l.batch = nil
				return out, nil
			}
			more, err := l.advance()
			if err != nil {
				return nil, err
			}
			if !more {
				break
			}
			continue
		}
		if err := l.expand(out); err != nil {
			return nil, err
		}
		l.row++
	}
	if out.N == 0 {
		return nil, nil
	}
	return out, nil
}

func (l *lateral) outTypes() []schema.Type {
	if l.kind == plan.JoinSemi || l.kind == plan.JoinAnti {
		return l.leftTypes
	}
	return l.types
}

func (l *lateral) advance() (bool, error) {
	b, err := l.left.Next()
	if err != nil || b == nil {
		l.batch = nil
		return false, err
	}
	l.batch, l.row = b, 0
	l.keys, err = evalAll(l.rt.Ctx, l.leftKeys, b)
	return true, err
}

// expand appends the join output for the current left row.
func (l *lateral) expand(out *column.Batch) error {
	matched := false
	semi := l.kind == plan.JoinSemi || l.kind == plan.JoinAnti
	err := l.right.run(l.batch, l.row, func(b *column.Batch) (bool, error) {
		rows, err := l.matches(b)
		if err != nil || len(rows) == 0 {
			return true, err
		}
		matched = true
		if semi {
			return false, nil
		}
		l.append(out, b, rows)
		return true, nil
	})
	if err != nil {
		return err
	}
	switch {
	case l.kind == plan.JoinSemi && matched, l.kind == plan.JoinAnti && !matched:
		l.appendLeft(out, 1)
		out.N++
	case l.kind == plan.JoinLeft && !matched:
		l.appendLeft(out, 1)
		for _, v := range out.Cols[len(l.leftTypes):] {
			v.AppendNull()
		}
		out.N++
	}
	return nil
}

// matches returns the rows of a right batch that satisfy the condition.
func (l *lateral) matches(b *column.Batch) ([]uint32, error) {
	var rows []uint32
	keys, err := evalAll(l.rt.Ctx, l.rightKeys, b)
	if err != nil {
		return nil, err
	}
	var want, have []byte
	if len(keys) > 0 {
		if kernel.AnyNull(l.keys, l.row) {
			return nil, nil
		}
		want = AppendRowKey(nil, l.keys, l.row)
	}
	for i := range b.N {
		if len(keys) > 0 {
			have = AppendRowKey(have[:0], keys, i)
			if kernel.AnyNull(keys, i) || !bytes.Equal(want, have) {
				continue
			}
		}
		rows = append(rows, uint32(i))
	}
	if l.residual == nil || len(rows) == 0 {
		return rows, nil
	}
	return l.filter(b, rows)
}

// filter evaluates the residual predicate on the current left row paired with each of rows.
func (l *lateral) filter(b *column.Batch, rows []uint32) ([]uint32, error) {
	pair := &column.Batch{N: b.N}
	for _, v := range l.batch.Cols[:len(l.leftTypes)] {
		pair.Cols = append(pair.Cols, l.rt.Ctx.NewConst(v.Value(l.row), b.N))
	}
	pair.Cols = append(pair.Cols, b.Cols...)
	sel := column.NewBitmap(b.N)
	for _, r := range rows {
		sel.Set(int(r))
	}
	dst := column.NewBitmap(b.N)
	if err := l.residual.Filter(l.rt.Ctx, pair, sel, dst); err != nil {
		return nil, err
	}
	return dst.Positions(0, rows[:0]), nil
}

func (l *lateral) append(out, b *column.Batch, rows []uint32) {
	l.appendLeft(out, len(rows))
	for i, v := range b.Cols {
		dst := out.Cols[len(l.leftTypes)+i]
		for _, r := range rows {
			dst.AppendFrom(v, int(r))
		}
	}
	out.N += len(rows)
}

func (l *lateral) appendLeft(out *column.Batch, n int) {
	for i := range l.leftTypes {
		x := l.batch.Cols[i].Value(l.row)
		for range n {
			out.Cols[i].Append(x)
		}
	}
}
