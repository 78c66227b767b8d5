package textio

import (
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// parseMoney parses an amount such as $1,234.56, -$5 or (5.25) and returns it in cents, rounded.
// Parentheses denote a negative amount.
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

var moneyType = schema.Type{ID: schema.TypeMoney}
