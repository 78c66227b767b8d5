package fn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// ErrDimensions returns the error for an array whose number of dimensions differs from its
// column's.
func ErrDimensions() error {
	return sqlerr.Unsupported("an array whose number of dimensions differs from that of the column").
		WithHint("To store two-dimensional arrays, change the column type, for example with ALTER TABLE … ALTER COLUMN … TYPE integer[][].")
}

// parseNested parses an array literal for a multidimensional array column.
func parseNested(ctx *Context, s []byte, t schema.Type) (column.Value, error) {
	array, ok := t.Array()
	if !ok {
		return column.Value{}, sqlerr.Unsupported("an array of unknown type")
	}
	read := LiteralType(s, array.Base().AsList())
	v, err := parseList(ctx, string(s), read)
	if err != nil {
		return v, err
	}
	return nestedValue(v, t)
}

// nestedValue encodes an array for a multidimensional array column, which stores its text in the
// default styles. An empty array fits any number of dimensions.
func nestedValue(v column.Value, t schema.Type) (column.Value, error) {
	array, _ := t.Array()
	if n := len(Lengths(v.List)); n > 0 && n != int(array.More)+1 {
		return v, ErrDimensions()
	}
	if err := CheckShape(v.List); err != nil {
		return v, err
	}
	one := column.New(v.Type, 1)
	one.Append(v)
	return column.BytesValue(t, FormatText(nil, nil, one, 0)), nil
}

// nestedConversion converts to or from the storage type of multidimensional array columns.
func nestedConversion(from, to schema.Type) converter {
	switch {
	case from.ID == schema.TypeNested && to.Kind() == schema.KindList:
		return castFromNested
	case from.Kind() == schema.KindList:
		return castToNested
	case to.ID == schema.TypeNested:
		return castFromText
	}
	return castToText
}

func castFromNested(c *castArgs) error {
	array, _ := c.v.Type.Array()
	ctx := &Context{}
	return c.each(func(i int) error {
		x, err := parseList(ctx, string(c.v.Bytes(i)), array)
		if err == nil && array != c.to {
			x, err = CastValue(c.ctx, x, c.to)
		}
		if err == nil {
			c.out.Append(x)
		}
		return err
	})
}

func castToNested(c *castArgs) error {
	array, _ := c.to.Array()
	elems := array.Base().AsList()
	elems.More = c.v.Type.More
	return c.each(func(i int) error {
		x, err := CastValue(c.ctx, c.v.Value(i), elems)
		if err == nil {
			x, err = nestedValue(x, c.to)
		}
		if err == nil {
			c.out.Append(x)
		}
		return err
	})
}
