package mathfn

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

var errMoneyRange = sqlerr.New(sqlerr.NumericOutOfRange, "money out of range")

// RegisterMoney registers the money operators. It is separate from Register because its overloads
// of + and - must be registered after those of other function families.
func RegisterMoney(r *fn.Registry) {
	r.Row("+(money,money) money", func(c *fn.Call, i int) error { return putMoneySum(c, c.Int64(0, i), c.Int64(1, i)) })
	r.Row("-(money,money) money", func(c *fn.Call, i int) error {
		if c.Int64(1, i) == math.MinInt64 {
			return errMoneyRange
		}
		return putMoneySum(c, c.Int64(0, i), -c.Int64(1, i))
	})
	round := func(c *fn.Call, f float64) error {
		if f = math.RoundToEven(f); f != f || f < math.MinInt64 || f >= math.MaxInt64 {
			return errMoneyRange
		}
		return c.PutInt64(int64(f))
	}
	r.Row("*(money,float8) money", func(c *fn.Call, i int) error { return round(c, float64(c.Int64(0, i))*c.Float64(1, i)) })
	r.Row("*(float8,money) money", func(c *fn.Call, i int) error { return round(c, float64(c.Int64(1, i))*c.Float64(0, i)) })
	r.Row("/(money,float8) money", func(c *fn.Call, i int) error {
		if c.Float64(1, i) == 0 {
			return pgtype.ErrDivZero
		}
		return round(c, float64(c.Int64(0, i))/c.Float64(1, i))
	})
	for _, t := range []string{"int2", "int4", "int8"} {
		r.Row("/(money,"+t+") money", func(c *fn.Call, i int) error {
			by := c.Args[1].Value(i).I
			if by == 0 {
				return pgtype.ErrDivZero
			}
			return c.PutInt64(c.Int64(0, i) / by)
		})
	}
	r.Row("/(money,money) float8", func(c *fn.Call, i int) error {
		if c.Int64(1, i) == 0 {
			return pgtype.ErrDivZero
		}
		return c.PutFloat64(float64(c.Int64(0, i)) / float64(c.Int64(1, i)))
	})
}

func putMoneySum(c *fn.Call, a, b int64) error {
	if pgtype.AddOverflows(a, b) {
		return errMoneyRange
	}
	return c.PutInt64(a + b)
}
