package mathfn

import (
	"math/big"
	"sort"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// registerDivisors registers gcd and lcm of numerics, and width_bucket with an array of thresholds.
func registerDivisors(r *fn.Registry) {
	// common returns the absolute coefficients of both arguments at a common scale.
	common := func(c *fn.Call, i int) (x, y *big.Int, scale int, ok bool) {
		a, b := c.Numeric(0, i), c.Numeric(1, i)
		if a.IsSpecial() || b.IsSpecial() {
			return nil, nil, 0, false
		}
		scale = max(a.Scale, b.Scale)
		return new(big.Int).Abs(a.Rescale(scale).Coef), new(big.Int).Abs(b.Rescale(scale).Coef), scale, true
	}
	r.Row("gcd(numeric,numeric) numeric", func(c *fn.Call, i int) error {
		x, y, scale, ok := common(c, i)
		if !ok {
			return c.PutNumeric(column.Numeric{}, nil)
		}
		return c.PutNumeric(column.Numeric{Coef: new(big.Int).GCD(nil, nil, x, y), Scale: scale}, nil)
	})
	r.Row("lcm(numeric,numeric) numeric", func(c *fn.Call, i int) error {
		x, y, scale, ok := common(c, i)
		if !ok {
			return c.PutNumeric(column.Numeric{}, nil)
		}
		if x.Sign() != 0 && y.Sign() != 0 {
			x.Mul(x.Div(x, new(big.Int).GCD(nil, nil, x, y)), y)
		} else {
			x.SetInt64(0)
		}
		return c.PutNumeric(column.Numeric{Coef: x, Scale: scale}, nil)
	})
	r.Row("width_bucket(anyelement,anyarray) int4", func(c *fn.Call, i int) error {
		bounds := c.List(1, i)
		if bounds.HasNulls() {
			return sqlerr.New("22004", "thresholds array must not contain NULLs")
		}
		n := sort.Search(bounds.N, func(k int) bool { return kernel.CompareRows(bounds, k, c.Args[0], i) > 0 })
		return c.PutInt32(int32(n))
	})
}
