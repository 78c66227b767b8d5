package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/window"
)

// windowFrame is the frame of a window function with its compiled parts.
type windowFrame struct {
	node       *plan.WindowFrame
	key        *eval.Program
	order      []plan.SortKey
	start, end frameEnd
}

// frameEnd is a frame bound. name is used in error messages.
type frameEnd struct {
	name       string
	kind       window.Bound
	offset, at *eval.Program
}

func compileFrame(b operatorBuilder, n *plan.WindowFrame, order []plan.SortKey) (windowFrame, error) {
	f := windowFrame{node: n, order: order}
	var err error
	if f.key, err = b.Compile(n.Key); err != nil {
		return f, err
	}
	if f.start, err = compileFrameEnd(b, "starting", &n.Start); err != nil {
		return f, err
	}
	f.end, err = compileFrameEnd(b, "ending", &n.End)
	return f, err
}

func compileFrameEnd(b operatorBuilder, name string, n *plan.FrameBound) (frameEnd, error) {
	e := frameEnd{name: name, kind: n.Kind}
	var err error
	if e.offset, err = b.Compile(n.Offset); err != nil {
		return e, err
	}
	e.at, err = b.Compile(n.At)
	return e, err
}

// resolve evaluates the frame offsets and, for RANGE, the boundary values of each row.
func (f *windowFrame) resolve(rt *queryRuntime, in *column.Batch) (window.Frame, error) {
	out := window.Frame{Mode: f.node.Mode, Start: f.start.kind, End: f.end.kind, Exclude: f.node.Exclude}
	start, err := f.start.value(rt, in.N, f.key != nil)
	if err != nil {
		return out, err
	}
	end, err := f.end.value(rt, in.N, f.key != nil)
	if err != nil || f.key == nil || in.N == 0 {
		out.StartOffset, out.EndOffset = start.I, end.I
		return out, err
	}
	key, err := f.key.Eval(rt.Ctx, in, nil)
	if err != nil {
		return out, err
	}
	out.Range = &window.RangeKey{Key: key, Desc: f.order[0].Desc}
	if out.Range.Start, err = f.start.bounds(rt, in, out.Range, start, false); err != nil {
		return out, err
	}
	out.Range.End, err = f.end.bounds(rt, in, out.Range, end, true)
	return out, err
}

// value evaluates the offset and rejects NULL or negative values. As in PostgreSQL, a negative
// RANGE offset is accepted on empty input.
func (e *frameEnd) value(rt *queryRuntime, rows int, isRange bool) (column.Value, error) {
	if e.offset == nil {
		return column.Value{}, nil
	}
	vec, err := e.offset.Eval(rt.Ctx, &column.Batch{N: 1}, nil)
	if err != nil {
		return column.Value{}, err
	}
	v := vec.Value(0)
	switch {
	case v.Null:
		return v, sqlerr.New("22004", "frame %s offset must not be null", e.name)
	case !isNegative(v), isRange && rows == 0:
		return v, nil
	case isRange && v.Type.Kind() == schema.KindDecimal && v.Numeric().Infinity > 0:
		return v, sqlerr.Unsupported("an infinite numeric offset in a RANGE frame")
	case isRange:
		return v, sqlerr.New("22013", "invalid preceding or following size in window function")
	}
	return v, sqlerr.New("22013", "frame %s offset must not be negative", e.name)
}

// isNegative reports whether v is negative or NaN.
func isNegative(v column.Value) bool {
	switch v.Type.Kind() {
	case schema.KindFloat64:
		return !(v.F >= 0)
	case schema.KindDecimal:
		return v.D.IsSpecial() || column.CompareNumerics(v, column.DecimalValue(column.Decimal{})) < 0
	case schema.KindInterval:
		return window.Negative(v.Iv)
	}
	return v.I < 0
}

// bounds returns, for each row, the sort key value at this bound of its RANGE frame, which is the
// key plus or minus the offset. It returns nil for a bound without an offset.
func (e *frameEnd) bounds(rt *queryRuntime, in *column.Batch, key *window.RangeKey, offset column.Value, end bool) (*column.Vector, error) {
	switch {
	case e.offset == nil:
		return nil, nil
	case e.at == nil:
		return key.Shift(offset, e.kind == window.Preceding, end), nil
	}
	return e.at.Eval(rt.Ctx, in, nil)
}
