package eval

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// scaledNode is a numeric node that can return int64 values with a common scale instead of one
// Decimal per row. Most numerics come from NUMERIC(p,s) columns, whose sums, differences and
// products also have a fixed scale, and integer arithmetic is about ten times faster. Callers opt
// in by calling scaled and must accept both forms; eval always returns Decimals.
type scaledNode interface {
	node
	// scaled is like eval, but may return numerics as scaled integers (schema.ScaledNumeric). The
	// result is valid until the next call of either method.
	scaled(fr *frame) (*column.Vector, error)
}

// scaled evaluates x, as scaled integers if x supports them.
func scaled(x node, fr *frame) (*column.Vector, error) {
	if s, ok := x.(scaledNode); ok {
		return s.scaled(fr)
	}
	return x.eval(fr)
}

// decimals converts a vector of scaled integers to Decimals in buf. It returns any other vector
// unchanged.
func decimals(ctx *fn.Context, v, buf *column.Vector) (*column.Vector, error) {
	if !v.Type.IsScaled() {
		return v, nil
	}
	return buf, castfn.Cast(ctx, v, schema.Numeric, nil, buf)
}

// scaledConst converts a numeric constant to a scaled integer. If that is impossible, it returns
// the constant unchanged.
func scaledConst(v *column.Vector) *column.Vector {
	x := v.Value(0)
	if x.Null || v.Kind() != schema.KindDecimal || x.D.Scale > column.MaxDecimalScale || !x.D.Coef.IsInt64() {
		return v
	}
	return column.NewConst(column.IntValue(schema.ScaledNumeric(x.D.Scale), int64(x.D.Coef.Lo)), v.N)
}

// scaledCast casts integers and NUMERIC(p,s) to numeric without converting them to Decimals.
type scaledCast struct {
	cast
	// whole and wide are reusable output vectors. whole is used for an int64 argument and aliases
	// its memory. wide holds the values of an int32 argument, widened to int64.
	whole column.Vector
	wide  column.Vector
}

func (x *scaledCast) scaled(fr *frame) (*column.Vector, error) {
	v, err := scaled(x.arg, fr)
	if err != nil {
		return nil, err
	}
	if fr.none() || v.Const && v.IsNull(0) {
		return nullConst(x.typ, fr.n), nil
	}
	t := schema.ScaledNumeric(0)
	if v.Type.IsScaled() {
		t.Scale = v.Type.Scale
	}
	if v.Kind() != schema.KindInt32 {
		x.whole = *v
		x.whole.Type = t
		return &x.whole, nil
	}
	x.wide.Reset(t)
	x.wide.Resize(len(v.Int32s))
	kernel.WidenInt32(x.wide.Int64s, v.Int32s)
	x.wide.N, x.wide.Const = v.N, v.Const
	x.wide.Nulls = append(x.wide.Nulls[:0], v.Nulls...)
	return &x.wide, nil
}

// scaledCall calls a function that has a scaled-integer variant, such as arithmetic or comparison.
type scaledCall struct {
	call
	wide  []column.Vector // buffers for converting scaled arguments to Decimals
	plain column.Vector
}

func (x *scaledCall) eval(fr *frame) (*column.Vector, error) {
	v, err := x.scaled(fr)
	if err != nil {
		return nil, err
	}
	return decimals(fr.ctx, v, &x.plain)
}

func (x *scaledCall) scaled(fr *frame) (*column.Vector, error) {
	if fr.none() {
		return nullConst(x.typ, fr.n), nil
	}
	whole := true
	for i, a := range x.args {
		v, err := scaled(a, fr)
		if err != nil {
			return nil, err
		}
		if v.Const && v.IsNull(0) {
			return nullConst(x.typ, fr.n), nil
		}
		x.vecs[i] = v
		whole = whole && v.Kind() != schema.KindDecimal
	}
	if whole && !x.constant() && x.fn.Scaled(x.vecs, fr.n, &x.out) {
		strictNulls(x.vecs, &x.out, fr.n)
		return &x.out, nil
	}
	for i, v := range x.vecs {
		var err error
		if x.vecs[i], err = decimals(fr.ctx, v, &x.wide[i]); err != nil {
			return nil, err
		}
	}
	return x.result(fr)
}
