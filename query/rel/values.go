package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/plan"
)

// values is the operator for a VALUES list.
type values struct {
	rt    *queryRuntime
	rows  [][]*eval.Program
	types []schema.Type
	done  bool
}

func (b *builder) values(n *plan.Values) (operator, error) {
	v := &values{rt: b.Runtime(), types: typesOf(n.Out)}
	for _, r := range n.Rows {
		progs, err := b.CompileAll(r)
		if err != nil {
			return nil, err
		}
		v.rows = append(v.rows, progs)
	}
	return v, nil
}

func (v *values) Open() error {
	v.done = false
	return nil
}

func (v *values) Close() {}

func (v *values) Next() (*column.Batch, error) {
	if v.done {
		return nil, nil
	}
	v.done = true
	out := v.rt.newOutput(v.types)
	out.N = len(v.rows)
	one := &column.Batch{N: 1}
	for _, r := range v.rows {
		for i, p := range r {
			x, err := p.Eval(v.rt.Ctx, one, nil)
			if err != nil {
				return nil, err
			}
			out.Cols[i].AppendFrom(x, 0)
		}
	}
	return out, nil
}
