package pgtype

import (
	"math"
	"math/big"
	"math/bits"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// IntRangeError returns the error 22003 for overflow of the integer type t.
func IntRangeError(t schema.Type) error {
	return sqlerr.New(sqlerr.NumericOutOfRange, "%s out of range", Unmodified(t))
}

// NumericToInt rounds n to an int64. The type to is only used in the error for a value out of
// range.
func NumericToInt(n column.Numeric, to schema.Type) (int64, error) {
	if n.IsSpecial() {
		d, _ := n.Decimal()
		return DecimalToInt(d, to)
	}
	whole := n.Scaled(0)
	if !whole.IsInt64() {
		return 0, IntRangeError(to)
	}
	return whole.Int64(), nil
}

// DecimalToInt is like NumericToInt, but takes a Decimal. d must hold its value inline, that is,
// d.IsWide() must be false.
func DecimalToInt(d column.Decimal, to schema.Type) (int64, error) {
	if d.IsSpecial() {
		what := "infinity"
		if d == column.NaN {
			what = "NaN"
		}
		return 0, sqlerr.New(sqlerr.FeatureNotSupported, "cannot convert %s to %s", what, Unmodified(to))
	}
	d, err := d.Rescale(0)
	if err != nil || !d.Coef.IsInt64() {
		return 0, IntRangeError(to)
	}
	return int64(d.Coef.Lo), nil
}

// PowersOfTen holds the powers of ten that a float64 represents exactly.
var PowersOfTen = [...]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11,
	1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22}

// FitDecimal rounds a number to NUMERIC(p,s) and checks that it fits; the
// value has the storage kind of t.
func FitDecimal(d column.Decimal, t schema.Type) (column.Value, error) {
	if t.Precision == 0 {
		return column.Value{Type: t, D: d}, nil
	}
	r, ok := RoundToType(d, t)
	switch {
	case !ok:
		return FitNumeric(column.NumericOf(d), t)
	case t.IsScaled():
		return column.Value{Type: t, I: int64(r.Coef.Lo)}, nil
	}
	return column.Value{Type: t, D: r}, nil
}

// RoundToType rounds d to the scale of t, a NUMERIC(p,s), in fixed-width arithmetic. It returns false if
// the result does not fit t or needs arbitrary precision. FitNumeric then gives the result or the error.
func RoundToType(d column.Decimal, t schema.Type) (column.Decimal, bool) {
	precision, scale := t.Digits()
	r, ok := d.Round(scale, column.RoundHalfAway)
	return r, ok && r.Coef.DigitCount() <= precision
}

// FitNumeric rounds an arbitrary-precision number to the scale of t, and returns an error if the
// result exceeds the precision of t.
func FitNumeric(n column.Numeric, t schema.Type) (column.Value, error) {
	switch {
	case n.Infinity != 0 && t.Precision > 0:
		precision, scale := t.Digits()
		return column.Value{}, sqlerr.New(sqlerr.NumericOutOfRange, "numeric field overflow").
			WithDetail("A field with precision %d, scale %d cannot hold an infinite value.", precision, scale)
	case n.IsSpecial() && t.Kind() == schema.KindInt64:
		return column.Value{}, sqlerr.New(sqlerr.FeatureNotSupported, "type %s cannot represent NaN", t)
	case t.Precision == 0 || n.IsSpecial():
		return column.NumericValue(t, n), nil
	}
	precision, scale := t.Digits()
	n = n.Rescale(scale)
	switch {
	case n.Coef.CmpAbs(column.Pow10(precision)) >= 0:
		return column.Value{}, errFieldOverflow(t)
	case scale < 0: // rounded to the left of the decimal point
		return column.NumericValue(t, n.Rescale(0)), nil
	case t.Kind() == schema.KindInt64:
		return column.Value{Type: t, I: n.Coef.Int64()}, nil
	}
	return column.NumericValue(t, n), nil
}

func errFieldOverflow(t schema.Type) error {
	precision, scale := t.Digits()
	return sqlerr.New(sqlerr.NumericOutOfRange, "numeric field overflow").WithDetail(
		"A field with precision %d, scale %d must round to an absolute value less than %s.",
		precision, scale, powerText(precision-scale))
}

func powerText(n int) string {
	if n == 0 {
		return "1"
	}
	return "10^" + strconv.Itoa(n)
}

// NegNumeric returns -n.
func NegNumeric(n column.Numeric) column.Numeric {
	if n.IsSpecial() {
		return column.Numeric{Infinity: -n.Infinity}
	}
	return column.Numeric{Coef: new(big.Int).Neg(n.Coef), Scale: n.Scale}
}

// MulOverflows reports whether x*y overflows int64.
func MulOverflows(x, y int64) bool {
	hi, lo := bits.Mul64(AbsUint64(x), AbsUint64(y))
	neg := (x < 0) != (y < 0)
	return hi != 0 || lo > math.MaxInt64 && !(neg && lo == 1<<63)
}

// AbsUint64 returns |x|, also for math.MinInt64.
func AbsUint64(x int64) uint64 {
	if x < 0 {
		return -uint64(x)
	}
	return uint64(x)
}

// AddOverflows reports whether x+y overflows int64.
func AddOverflows(x, y int64) bool {
	s := x + y
	return (x^s)&(y^s) < 0
}

// SubOverflows reports whether x-y overflows int64.
func SubOverflows(x, y int64) bool {
	s := x - y
	return (x^y)&(x^s) < 0
}

// ErrDivZero is the division by zero error (SQLSTATE 22012).
var ErrDivZero = sqlerr.New(sqlerr.DivisionByZero, "division by zero")

// ErrNumericRange is returned for a value with more digits than numeric can store.
var ErrNumericRange = sqlerr.New(sqlerr.NumericOutOfRange, "value overflows numeric format")

// RoundWide rounds the fraction of a numeric to the number of significant digits that a table can
// store. A number whose whole part is too long stays wide.
func RoundWide(x column.Value) column.Value {
	if x.Null || !x.D.IsWide() {
		return x
	}
	n := x.Numeric()
	for range 2 { // rounding up can add a digit
		if excess := column.DigitCount(n.Coef) - schema.MaxPrecision; excess > 0 && excess <= n.Scale {
			n = n.Rescale(n.Scale - excess)
		}
	}
	return column.NumericValue(x.Type, n)
}
