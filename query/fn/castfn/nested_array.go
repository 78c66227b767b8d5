package castfn

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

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
	ctx := &fn.Context{Memory: c.ctx.Account()}
	if c.ctx != nil {
		ctx.Context = c.ctx.Context
	}
	return c.each(func(i int) error {
		x, err := textio.ParseList(ctx, string(c.v.Bytes(i)), array)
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
			x, err = textio.NestedValue(c.ctx, x, c.to)
		}
		if err == nil {
			c.out.Append(x)
		}
		return err
	})
}
