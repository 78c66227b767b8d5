package constraint

import (
	"cmp"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// UnboundedType returns a column type without its length limit. Values are cast to this type before
// their length is checked, because a cast to varchar(n) or bit(n) would truncate them silently.
func UnboundedType(t schema.Type) schema.Type {
	switch t.ID {
	case schema.TypeVarchar, schema.TypeChar, schema.TypeSymbol:
		return schema.Type{ID: schema.TypeText, List: t.List}
	case schema.TypeBit, schema.TypeVarbit:
		t.Length = 0
	}
	return t
}

// ParamType returns the type of a parameter that is assigned to a column of type t.
func ParamType(t schema.Type) schema.Type {
	if array, ok := t.Array(); ok {
		return array
	}
	t = UnboundedType(t)
	return schema.Type{ID: t.ID, List: t.List}
}

// CheckAssignable fails unless there is an assignment cast from a type to the column.
func CheckAssignable(f *schema.Field, from schema.Type, loc int) error {
	if from.List && f.Type.List && from.More != f.Type.More {
		return pgtype.ErrDimensions()
	}
	if to := UnboundedType(f.Type); from == to || from.ID == schema.TypeUnknown || pgtype.CanAssign(from, to) {
		return nil
	}
	return sqlerr.New(sqlerr.DatatypeMismatch, "column %q is of type %s but expression is of type %s", f.Name, f.Type, from).
		WithHint("You will need to rewrite or cast the expression.").At(loc)
}

// Coerce applies the assignment cast to a column's type, and enforces its length, precision and NOT
// NULL. It may modify v.
func Coerce(ctx *fn.Context, t *schema.Table, f *schema.Field, v *column.Vector) (*column.Vector, error) {
	if to := UnboundedType(f.Type); v.Type != to {
		out := &column.Vector{}
		out.ChargeTo(ctx.Account())
		if err := castfn.Cast(ctx, v, to, nil, out); err != nil {
			return nil, InColumn(err, f)
		}
		if err := cmp.Or(out.Settle(), ctx.Canceled()); err != nil {
			return nil, err
		}
		v = out.Detached()
	}
	if f.NotNull || t.Config != nil && t.Config.TimeColumn == f.Name {
		if v.HasNulls() && v.N > 0 {
			return nil, NotNullError(t, f)
		}
	}
	if f.RoundsTimes() {
		v = pgtime.RoundTimes(v, f.TimeDigits())
	}
	v, err := roundWideNumerics(ctx, v)
	if err != nil {
		return nil, err
	}
	if f.Type.ID == schema.TypeChar {
		if err := ctx.CheckMemory(paddingBytes(t, v)); err != nil {
			return nil, err
		}
	}
	if v.Type == f.Type {
		return v, fitLength(f, v)
	}
	own := *v
	own.Type = f.Type
	return &own, fitLength(f, &own)
}

// paddingBytes estimates the memory that pads all char(n) columns of t, if each has as many values as v.
func paddingBytes(t *schema.Table, v *column.Vector) (n int64) {
	for v.Kind() == schema.KindList {
		v = v.Elems
	}
	for i := range t.Schema.Fields {
		if typ := t.Schema.Fields[i].Type; typ.ID == schema.TypeChar {
			n += int64(typ.Length) * int64(len(v.Offsets)-1)
		}
	}
	return 2 * n // the old and the new array coexist while a column grows
}

// roundWideNumerics applies pgtype.RoundWide to each numeric. The write rejects those that stay wide.
func roundWideNumerics(ctx *fn.Context, v *column.Vector) (_ *column.Vector, err error) {
	if v.Kind() == schema.KindList && v.Elems.Wide() {
		own := *v
		own.Elems, err = roundWideNumerics(ctx, v.Elems)
		return &own, err
	}
	if !v.Wide() {
		return v, nil
	}
	if v.Const {
		return column.NewConst(pgtype.RoundWide(v.Value(0)), v.N), nil
	}
	out := column.New(v.Type, v.N)
	for i := range v.N {
		if err := ctx.Canceled(); err != nil { // a number can take milliseconds
			return nil, err
		}
		out.Append(pgtype.RoundWide(v.Value(i)))
	}
	return out, nil
}

// InColumn adds the column's name to an error that has no detail.
func InColumn(err error, f *schema.Field) error {
	e, ok := err.(*sqlerr.Error) //nolint:errorlint // annotating a wrapped error would drop its wrapper
	if !ok || e.Detail != "" {
		return err
	}
	own := *e
	return own.WithDetail("Column %s.", f.Name)
}

// fitLength enforces the length limit of a column. As in PostgreSQL, excess trailing spaces are
// removed without an error.
func fitLength(f *schema.Field, v *column.Vector) error {
	t := f.Type.Elem()
	if t.ID != schema.TypeVarchar && t.ID != schema.TypeChar && !t.IsBits() {
		t = schema.Type{ID: schema.TypeVarchar, Length: int32(min(f.MaxLength, math.MaxInt32))}
	}
	if v.Kind() == schema.KindList {
		v = v.Elems
	}
	if t.Length == 0 || v.Kind() != schema.KindBytes {
		return nil
	}
	limit, exact := int(t.Length), true
	for i := range len(v.Offsets) - 1 {
		b := v.Data[v.Offsets[i]:v.Offsets[i+1]]
		if len(b) <= limit && t.ID == schema.TypeVarchar || v.IsNull(i) {
			continue
		}
		if err := pgtype.CheckLength(b, t); err != nil {
			return err.WithDetail("Column %s.", f.Name)
		}
		if n := utf8.RuneCount(b); n > limit || n < limit && t.ID == schema.TypeChar {
			exact = false
		}
	}
	if !exact {
		resize(f, v, limit)
	}
	return nil
}

// resize trims excess trailing spaces, and pads the values of a char(n) column.
func resize(f *schema.Field, v *column.Vector, limit int) {
	data, offsets := make([]byte, 0, len(v.Data)), make([]uint32, 1, len(v.Offsets))
	for i := range len(v.Offsets) - 1 {
		b := v.Data[v.Offsets[i]:v.Offsets[i+1]]
		n := utf8.RuneCount(b)
		for ; n > limit; n-- {
			b = b[:len(b)-1]
		}
		data = append(data, b...)
		if f.Type.ID == schema.TypeChar && !v.IsNull(i) {
			data = append(data, strings.Repeat(" ", limit-n)...)
		}
		offsets = append(offsets, uint32(len(data)))
	}
	v.Data, v.Offsets = data, offsets
}

// DefaultValue returns the constant default of a column, or NULL if it has none.
func DefaultValue(ctx *fn.Context, f *schema.Field) (column.Value, error) {
	to := UnboundedType(f.Type)
	if !f.HasDefault {
		return column.NullValue(to), nil
	}
	v, err := textio.ParseText(ctx, []byte(f.Default), to.Elem())
	if err != nil {
		return v, InColumn(err, f)
	}
	if to.List { // the default of a multi-value column is a single element
		elems := column.New(to.Elem(), 1)
		elems.Append(v)
		v = column.Value{Type: to, List: elems}
	}
	return v, nil
}

// NotNullError returns the error for a NULL in a NOT NULL column.
func NotNullError(t *schema.Table, f *schema.Field) error {
	return sqlerr.New(sqlerr.NotNullViolation, "null value in column %q of relation %q violates not-null constraint",
		f.Name, catalog.BaseName(t.Name)).
		On(ErrorFields(t, f.Name, ""))
}

// ErrorFields returns the schema, table, column and constraint fields of an error response.
func ErrorFields(t *schema.Table, column, constraint string) sqlerr.About {
	space, name := schema.SplitSchema(t.Name)
	return sqlerr.About{Schema: cmp.Or(space, schema.PublicSchema), Table: name, Column: column, Constraint: constraint}
}

// GeneratedInsertError returns the error for inserting a value into a generated column.
func GeneratedInsertError(f *schema.Field) error {
	return sqlerr.New(sqlerr.GeneratedAlways, "cannot insert a non-DEFAULT value into column %q", f.Name).WithDetail("Column %q is a generated column.", f.Name)
}

// GeneratedUpdateError returns the error for updating a generated column.
func GeneratedUpdateError(f *schema.Field) error {
	return sqlerr.New(sqlerr.GeneratedAlways, "column %q can only be updated to DEFAULT", f.Name).WithDetail("Column %q is a generated column.", f.Name)
}
