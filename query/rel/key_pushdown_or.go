package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/plan"
)

// disjunctKeys derives pushdown keys from an OR in a join without equality keys. For a.x = b.y OR
// a.x = ANY (b.list), a.x must be in the union of all b.y and b.list.
type disjunctKeys struct {
	col    int // the left column that every branch of the OR compares
	values []*eval.Program
	lists  []bool // lists[i] is true if values[i] returns a list
}

// disjunctKeys searches the condition of a join without equality keys for an OR whose branches all
// equate the same left column with values from the right side. It returns nil if there is none.
func (b *builder) disjunctKeys(n *plan.Join) (*disjunctKeys, error) {
	if len(n.LeftKeys) > 0 || n.Residual == nil {
		return nil, nil
	}
	for _, c := range conditions(n.Residual) {
		or, ok := c.(*plan.Or)
		if !ok {
			continue
		}
		if dk, err := b.alternatives(or, len(n.Left.Columns()), len(n.Right.Columns())); dk != nil || err != nil {
			return dk, err
		}
	}
	return nil, nil
}

func conditions(e plan.Expr) []plan.Expr {
	if and, ok := e.(*plan.And); ok {
		return and.Args
	}
	return []plan.Expr{e}
}

func (b *builder) alternatives(or *plan.Or, left, right int) (*disjunctKeys, error) {
	out := &disjunctKeys{col: -1}
	for _, alternative := range or.Args {
		found := false
		for _, c := range conditions(alternative) {
			col, value, list := equalAcross(c, left, right)
			if col < 0 || out.col >= 0 && col != out.col {
				continue
			}
			p, err := b.Compile(value)
			if err != nil {
				return nil, err
			}
			out.col, out.values, out.lists, found = col, append(out.values, p), append(out.lists, list), true
			break
		}
		if !found {
			return nil, nil
		}
	}
	return out, nil
}

// equalAcross matches col = value or col = ANY (value), where col is a left column and value reads
// only right columns. Otherwise col is -1.
func equalAcross(c plan.Expr, left, right int) (col int, value plan.Expr, list bool) {
	call, ok := c.(*plan.Call)
	if !ok || len(call.Args) != 2 || call.Fn.Name != "=" && call.Fn.Name != plan.AnyPrefix+"=" {
		return -1, nil, false
	}
	list = call.Fn.Name != "="
	of := func(a, value plan.Expr) bool {
		i, ok := columnOf(a)
		read := columnsRead(value, left+right)
		return ok && i < left && (len(read) == 0 || read[0] >= left)
	}
	switch a, b := call.Args[0], call.Args[1]; {
	case of(a, b):
		col, _ = columnOf(a)
		return col, b, list
	case !list && of(b, a):
		col, _ = columnOf(b)
		return col, a, false
	}
	return -1, nil, false
}

// evaluate evaluates the pushdown keys over the build side of j. It returns nil if there are more than
// maxKeys, or on an error, which is left for the join to report.
func (dk *disjunctKeys) evaluate(j *joiner) *column.Vector {
	n := j.side.rows.N
	b := &column.Batch{N: n}
	for _, t := range j.leftTypes {
		b.Cols = append(b.Cols, column.NewConst(column.NullValue(t), n))
	}
	b.Cols = append(b.Cols, j.side.rows.Cols[:len(j.rightTypes)]...)
	keys := column.New(j.leftTypes[dk.col], n)
	for k, p := range dk.values {
		v, err := p.Eval(j.rt.Ctx, b, nil)
		if err != nil {
			return nil
		}
		for i := range n {
			switch {
			case v.IsNull(i):
			case dk.lists[k]:
				for list, x := v.Value(i).List, 0; x < list.N && keys.N <= maxKeys; x++ {
					keys.AppendFrom(list, x)
				}
			default:
				keys.AppendFrom(v, i)
			}
		}
		if keys.N > maxKeys {
			return nil
		}
	}
	return keys
}
