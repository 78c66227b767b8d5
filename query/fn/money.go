package fn

import (
	"math"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

var errMoneyRange = sqlerr.New(sqlerr.NumericOutOfRange, "money out of range")

// parseMoney parses $1,234.56, -$5 and (5.25), rounding to hundredths.
func parseMoney(s string) (int64, error) {
	text := strings.TrimSpace(s)
	negative := false
	if inner, ok := strings.CutPrefix(text, "("); ok && strings.HasSuffix(inner, ")") {
		text, negative = strings.TrimSuffix(inner, ")"), true
	}
	text = strings.NewReplacer("$", "", ",", "", " ", "").Replace(text)
	if strings.ContainsAny(text, "eE") || text == "" {
		return 0, invalidInputError(moneyType, s)
	}
	n, err := column.ParseNumeric(text)
	if err != nil || n.IsSpecial() {
		return 0, invalidInputError(moneyType, s)
	}
	cents, ok := moneyOf(n)
	if !ok {
		return 0, sqlerr.New(sqlerr.NumericOutOfRange, "value %q is out of range for type money", s)
	}
	if negative {
		cents = -cents
	}
	return cents, nil
}

// moneyOf rounds a number to cents.
func moneyOf(n column.Numeric) (int64, bool) {
	if n.IsSpecial() {
		return 0, false
	}
	cents := n.Rescale(2).Coef
	return cents.Int64(), cents.IsInt64()
}

// formatMoney formats cents as -$1,234.56.
func formatMoney(dst []byte, x int64) []byte {
	u := uint64(x)
	if x < 0 {
		dst = append(dst, '-')
		u = -u
	}
	dst = append(dst, '$')
	whole := strconv.FormatUint(u/100, 10)
	for i, c := range []byte(whole) {
		if i > 0 && (len(whole)-i)%3 == 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, c)
	}
	return append(dst, '.', '0'+byte(u%100/10), '0'+byte(u%10))
}

// castMoneyToNumeric converts cents to a numeric with scale 2.
func castMoneyToNumeric(c *castArgs) error {
	return c.each(func(i int) error {
		v, err := CastValue(c.ctx, column.DecimalValue(column.DecimalFromInt64(c.v.Int64s[i], 2)), c.to)
		c.out.Append(v)
		return err
	})
}

// registerMoney registers the operators of money.
func registerMoney(r *registry) {
	r.row("+(money,money) money", func(c *call, i int) error { return putMoneySum(c, c.Int64(0, i), c.Int64(1, i)) })
	r.row("-(money,money) money", func(c *call, i int) error {
		if c.Int64(1, i) == math.MinInt64 {
			return errMoneyRange
		}
		return putMoneySum(c, c.Int64(0, i), -c.Int64(1, i))
	})
	round := func(c *call, f float64) error {
		if f = math.RoundToEven(f); f != f || f < math.MinInt64 || f >= math.MaxInt64 {
			return errMoneyRange
		}
		return c.PutInt64(int64(f))
	}
	r.row("*(money,float8) money", func(c *call, i int) error { return round(c, float64(c.Int64(0, i))*c.Float64(1, i)) })
	r.row("*(float8,money) money", func(c *call, i int) error { return round(c, float64(c.Int64(1, i))*c.Float64(0, i)) })
	r.row("/(money,float8) money", func(c *call, i int) error {
		if c.Float64(1, i) == 0 {
			return errDivZero
		}
		return round(c, float64(c.Int64(0, i))/c.Float64(1, i))
	})
	for _, t := range []string{"int2", "int4", "int8"} {
		r.row("/(money,"+t+") money", func(c *call, i int) error {
			by := c.args[1].Value(i).I
			if by == 0 {
				return errDivZero
			}
			return c.PutInt64(c.Int64(0, i) / by)
		})
	}
	r.row("/(money,money) float8", func(c *call, i int) error {
		if c.Int64(1, i) == 0 {
			return errDivZero
		}
		return c.PutFloat64(float64(c.Int64(0, i)) / float64(c.Int64(1, i)))
	})
}

var moneyType = schema.Type{ID: schema.TypeMoney}

func putMoneySum(c *call, a, b int64) error {
	if addOverflows(a, b) {
		return errMoneyRange
	}
	return c.PutInt64(a + b)
}
