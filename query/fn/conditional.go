package fn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// registerConditional registers the functions that choose among their arguments.
func registerConditional(r *registry) {
	r.poly("coalesce(anyelement...) null", commonOf, func(c *call, i int) error {
		for _, a := range c.args {
			if !a.IsNull(i) {
				c.out.AppendFrom(a, i)
				return nil
			}
		}
		return c.PutNull()
	})
	r.poly("nullif(anyelement,anyelement) null", FirstArgType, func(c *call, i int) error {
		a, b := c.args[0], c.args[1]
		if !a.IsNull(i) && !b.IsNull(i) && CompareValues(a.Value(i), b.Value(i)) == 0 {
			return c.PutNull()
		}
		c.out.AppendFrom(a, i)
		return nil
	})
	r.poly("greatest(anyelement...) null", commonOf, extreme(1))
	r.poly("least(anyelement...) null", commonOf, extreme(-1))
	r.row("num_nulls(any...) int4 null", func(c *call, i int) error { return c.PutInt32(countNulls(c, i)) })
	r.row("num_nonnulls(any...) int4 null", func(c *call, i int) error {
		return c.PutInt32(int32(len(c.args)) - countNulls(c, i))
	})
}

// commonOf returns the common type of the arguments.
func commonOf(args []schema.Type) schema.Type {
	if t, ok := CommonType(args); ok {
		return t
	}
	return schema.Text
}

// extreme returns greatest (sign 1) or least (sign -1). Both ignore NULLs.
func extreme(sign int) rowFunc {
	return func(c *call, i int) error {
		var best *column.Vector
		for _, a := range c.args {
			if a.IsNull(i) {
				continue
			}
			if best == nil || sign*kernel.CompareRows(a, i, best, i) > 0 {
				best = a
			}
		}
		if best == nil {
			return c.PutNull()
		}
		c.out.AppendFrom(best, i)
		return nil
	}
}

func countNulls(c *call, i int) int32 {
	n := int32(0)
	for _, a := range c.args {
		if a.IsNull(i) {
			n++
		}
	}
	return n
}
