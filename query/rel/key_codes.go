package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// keyCodes lets an operator that reads an exchange work on dictionary codes instead of strings, in the
// columns that it only compares. It decodes those columns in the operator's output. The first batch
// shows which columns are actually encoded. A nil *keyCodes does nothing.
type keyCodes struct {
	columns []int
	from    Source
	out     column.Batch
	decoded []column.Vector // decoded strings of the output batch, one vector for each of columns
	decoder CodeDecoder
}

// requestCodes asks input, the input operator of n, for the codes of plan.ComparedStrings(n). It returns
// nil if there is no such column or input cannot provide codes.
func requestCodes(input operator, n plan.Node) *keyCodes {
	if o, ok := input.(*instrumentedOperator); ok {
		input = o.operator
	}
	r, ok := input.(*receive)
	if !ok || r.shared {
		return nil
	}
	cols := plan.ComparedStrings(n)
	if len(cols) == 0 {
		return nil
	}
	r.from.KeepCodes(cols)
	return &keyCodes{columns: cols, from: r.from, decoded: make([]column.Vector, len(cols))}
}

// retype returns a copy of types in which the encoded columns are int32, or nil if that changes nothing.
func (c *keyCodes) retype(types []schema.Type) (changed []schema.Type) {
	if c == nil {
		return nil
	}
	for _, k := range c.columns {
		if c.from.Dictionary(k) == nil || types[k] == schema.Int32 {
			continue
		}
		if changed == nil {
			changed = slices.Clone(types)
		}
		changed[k] = schema.Int32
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
	for n, k := range c.columns {
		switch v, dictionary := b.Cols[k], c.from.Dictionary(k); {
		case dictionary == nil:
		case b.N == 0 || v.Const && v.IsNull(0):
			c.out.Cols[k] = column.NewConst(column.NullValue(dictionary.Type), b.N)
		default:
			c.decoded[n].ChargeTo(memory)
			c.decoder.Decode(dictionary, v.Flatten(), &c.decoded[n])
			c.out.Cols[k] = &c.decoded[n]
		}
	}
	return &c.out
}

// CodeDecoder translates dictionary codes to their values. It reuses a buffer, and the zero value is ready to use.
type CodeDecoder struct{ rows []uint32 }

// Decode overwrites dst with the values of codes, an int32 vector that is not constant. NULLs stay NULL.
func (d *CodeDecoder) Decode(dictionary, codes, dst *column.Vector) {
	d.rows = slices.Grow(d.rows[:0], codes.N)[:codes.N]
	gather := kernel.Gather
	for i, code := range codes.Int32s[:codes.N] {
		if d.rows[i] = uint32(code); codes.Nulls.Get(i) {
			d.rows[i], gather = kernel.NoRow, kernel.GatherOuter
		}
	}
	gather(dictionary, d.rows, dst)
}

// recompile adapts w to new input types, after key columns have switched from strings to
// dictionary codes. w must not hold any rows.
func (w *windows) recompile(types []schema.Type) error {
	n, input := *w.node, *w.node.Input.(*plan.Redistribute)
	n.Input, n.Calls, n.Out, input.Out = &input, slices.Clone(n.Calls), slices.Clone(n.Out), slices.Clone(input.Out)
	for k, t := range types {
		n.Out[k].Type, input.Out[k].Type = t, t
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
