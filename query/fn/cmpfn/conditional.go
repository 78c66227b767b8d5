package cmpfn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// registerConditional registers the functions that choose among their arguments.
func registerConditional(r *fn.Registry) {
	r.Poly("coalesce(anyelement...) null", commonOf, func(c *fn.Call, i int) error {
		for _, a := range c.Args {
			if !a.IsNull(i) {
				c.Out.AppendFrom(a, i)
				return nil
			}
		}
		return c.PutNull()
	})
	nullif := r.Poly("nullif(anyelement,anyelement) null", fn.FirstArgType, func(c *fn.Call, i int) error {
		a, b := c.Args[0], c.Args[1]
		if !a.IsNull(i) && !b.IsNull(i) && pgtype.CompareValues(a.Value(i), b.Value(i)) == 0 {
			return c.PutNull()
		}
		c.Out.AppendFrom(a, i)
		return nil
	})
	vectorizeChoice(nullif, 0)
	vectorizeChoice(r.Poly("greatest(anyelement...) null", commonOf, extreme(1)), 1)
	vectorizeChoice(r.Poly("least(anyelement...) null", commonOf, extreme(-1)), -1)
	r.Row("num_nulls(any...) int4 null", func(c *fn.Call, i int) error { return c.PutInt32(countNulls(c, i)) })
	r.Row("num_nonnulls(any...) int4 null", func(c *fn.Call, i int) error {
		return c.PutInt32(int32(len(c.Args)) - countNulls(c, i))
	})
}

// commonOf returns the common type of the arguments.
func commonOf(args []schema.Type) schema.Type {
	if t, ok := pgtype.CommonType(args); ok {
		return t
	}
	return schema.Text
}

// extreme returns the implementation of GREATEST (sign 1) or LEAST (sign -1). Both ignore NULLs.
func extreme(sign int) fn.RowFunc {
	return func(c *fn.Call, i int) error {
		var best *column.Vector
		for _, a := range c.Args {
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
		c.Out.AppendFrom(best, i)
		return nil
	}
}

func countNulls(c *fn.Call, i int) int32 {
	n := int32(0)
	for _, a := range c.Args {
		if a.IsNull(i) {
			n++
		}
	}
	return n
}
