package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// codeSource is an operator that may be able to return string columns as dictionary codes.
type codeSource interface {
	// RequestCodes asks for the given columns as dictionary codes. The request applies to all later
	// executions of the operator.
	RequestCodes(*plan.KeyCodes)
}

// keyCodes lets an operator work on dictionary codes instead of strings, for scanned columns that
// the operator only compares. It decodes those columns in the operator's output. The first batch of
// an execution shows which columns are actually encoded. A nil *keyCodes does nothing.
type keyCodes struct {
	request plan.KeyCodes
	input   []plan.OutCol
	out     column.Batch
	decoded []column.Vector // decoded strings of the output batch, one vector for each of request.Columns
	rows    []uint32
}

// requestCodes asks op, the operator for the plan node input, to return the string columns among
// keys as dictionary codes. It returns nil if there is no such column or op cannot provide codes.
func requestCodes(op operator, input plan.Node, keys []plan.Expr) *keyCodes {
	source, isSource := op.(codeSource)
	if leaf, ok := input.(*plan.Leaf); !ok || !isSource || leaf.Aggregate || leaf.Temporal != nil {
		return nil
	}
	var cols []int
	for _, e := range keys {
		if ref, ok := e.(*plan.ColRef); ok && kernel.IsBytewise(ref.Typ) && !slices.Contains(cols, ref.Index) {
			cols = append(cols, ref.Index)
		}
	}
	if cols == nil {
		return nil
	}
	c := &keyCodes{request: plan.KeyCodes{Columns: cols}, input: input.Columns(), decoded: make([]column.Vector, len(cols))}
	source.RequestCodes(&c.request)
	return c
}

// comparedColumns returns the columns that are used only for comparison. These are the keys that
// are plain columns, except for columns that a computed key or an expression in others also reads.
func comparedColumns(keys, others []plan.Expr) (cols []plan.Expr) {
	for _, e := range keys {
		if _, ok := e.(*plan.ColRef); ok {
			cols = append(cols, e)
		} else {
			others = append(others, e)
		}
	}
	for _, e := range others {
		plan.Walk(e, func(x plan.Expr) bool {
			switch x := x.(type) {
			case *plan.ColRef:
				cols = slices.DeleteFunc(cols, func(k plan.Expr) bool { return k.(*plan.ColRef).Index == x.Index })
			case *plan.Subquery: // a subquery can read any column
				cols = nil
			}
			return true
		})
	}
	return cols
}

// retype returns a copy of types that matches b: each requested string column is int32 if b holds
// dictionary codes for it, and has its original type otherwise. It returns nil if types already
// matches.
func (c *keyCodes) retype(types []schema.Type, b *column.Batch) (changed []schema.Type) {
	if c == nil || b.N == 0 {
		return nil
	}
	for _, k := range c.request.Columns {
		t := c.input[k].Type
		if b.Cols[k].Kind() == schema.KindInt32 {
			t = schema.Int32
		}
		if t == types[k] {
			continue
		}
		if changed == nil {
			changed = slices.Clone(types)
		}
		changed[k] = t
	}
	return changed
}

// decode replaces the codes in an output batch, which may be nil, by strings. A column that the
// operator has replaced by NULL stays NULL. The result is valid until the next call.
func (c *keyCodes) decode(b *column.Batch, memory *resource.Account) *column.Batch {
	if c == nil || b == nil {
		return b
	}
	c.out = column.Batch{N: b.N, Cols: append(c.out.Cols[:0], b.Cols...)}
	for n, k := range c.request.Columns {
		switch v := b.Cols[k]; {
		case v.Kind() != schema.KindInt32:
		case b.N == 0 || v.Const && v.IsNull(0):
			c.out.Cols[k] = column.NewConst(column.NullValue(c.input[k].Type), b.N)
		default:
			c.decoded[n].ChargeTo(memory)
			c.gather(c.request.Dicts[n], v.Flatten(), &c.decoded[n])
			c.decoded[n].Type, c.out.Cols[k] = c.input[k].Type, &c.decoded[n]
		}
	}
	return &c.out
}

func (c *keyCodes) gather(dict plan.KeyDict, codes, dst *column.Vector) {
	c.rows = slices.Grow(c.rows[:0], codes.N)[:codes.N]
	gather := kernel.Gather
	for i, code := range codes.Int32s[:codes.N] {
		switch {
		case codes.Nulls.Get(i):
			c.rows[i], gather = kernel.NoRow, kernel.GatherOuter
		case dict.Rows != nil:
			c.rows[i] = dict.Rows[code]
		default:
			c.rows[i] = uint32(code)
		}
	}
	gather(dict.Values, c.rows, dst)
}

// windowKeys returns the columns that n reads only as PARTITION BY or ORDER BY keys.
func windowKeys(n *plan.Window) []plan.Expr {
	var keys, others []plan.Expr
	for _, c := range n.Calls {
		keys = slices.Concat(keys, c.PartitionBy, sortExprs(c.OrderBy))
		c.PartitionBy, c.OrderBy = nil, nil
		c.EachExpr(func(e plan.Expr) { others = append(others, e) })
	}
	return comparedColumns(keys, others)
}

func sortExprs(keys []plan.SortKey) []plan.Expr {
	exprs := make([]plan.Expr, len(keys))
	for i, k := range keys {
		exprs[i] = k.Expr
	}
	return exprs
}

// recompile adapts w to new input types, after key columns have switched between strings and
// dictionary codes. w must not hold any rows.
func (w *windows) recompile(types []schema.Type) error {
	n, leaf := *w.node, *w.node.Input.(*plan.Leaf)
	n.Input, n.Calls, n.Out, leaf.Out = &leaf, slices.Clone(n.Calls), slices.Clone(n.Out), slices.Clone(leaf.Out)
	for k, t := range types {
		n.Out[k].Type, leaf.Out[k].Type = t, t
	}
	for i := range n.Calls {
		n.Calls[i], _ = n.Calls[i].Rewritten(func(e plan.Expr) plan.Expr {
			if ref, ok := e.(*plan.ColRef); ok && types[ref.Index] != w.types[ref.Index] {
				return &plan.ColRef{Index: ref.Index, Typ: types[ref.Index]}
			}
			return e
		})
	}
	f, err := newWindows(workerBuilder{w.rt}, &n)
	if err == nil {
		w.node, w.types, w.sorts, w.rows, w.spill.keys = f.node, f.types, f.sorts, f.rows, f.spill.keys
	}
	return err
}
