package castfn

import (
	"math"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// numericConversion selects the converter between two numeric types by their storage kinds.
func numericConversion(from, to schema.Type) converter {
	switch to.Kind() {
	case schema.KindInt32:
		return toInt32Conversion(from, to)
	case schema.KindInt64:
		if to.ID == schema.TypeNumeric {
			return fitRows
		}
		return toInt64Conversion(from)
	case schema.KindFloat64:
		return toFloat64Conversion(from)
	case schema.KindFloat32:
		return castToFloat32
	}
	return castToDecimal
}

func toInt32Conversion(from, to schema.Type) converter {
	lo, hi := int64(math.MinInt32), int64(math.MaxInt32)
	if to.ID == schema.TypeInt16 {
		lo, hi = math.MinInt16, math.MaxInt16
	}
	return func(c *castArgs) error {
		if from.Kind() == schema.KindInt32 && (from.ID == schema.TypeInt16 || to.ID == schema.TypeInt32) {
			c.out.Int32s = append(c.out.Int32s, c.v.Int32s[:c.v.N]...)
			c.out.N = c.v.N
			return nil
		}
		return c.each(func(i int) error {
			x, err := integerAt(c.v, i, to)
			if err == nil && (x < lo || x > hi) {
				err = pgtype.IntRangeError(to)
			}
			c.out.Int32s = append(c.out.Int32s, int32(x))
			c.out.N++
			return err
		})
	}
}

func toInt64Conversion(from schema.Type) converter {
	if from.Kind() == schema.KindInt32 {
		return func(c *castArgs) error {
			c.out.Resize(c.v.N)
			kernel.WidenInt32(c.out.Int64s, c.v.Int32s[:c.v.N])
			return nil
		}
	}
	return func(c *castArgs) error {
		if from.ID == schema.TypeInt64 {
			c.out.Int64s = append(c.out.Int64s, c.v.Int64s[:c.v.N]...)
			c.out.N = c.v.N
			return nil
		}
		return c.each(func(i int) error {
			x, err := integerAt(c.v, i, c.to)
			c.out.Int64s = append(c.out.Int64s, x)
			c.out.N++
			return err
		})
	}
}

// integerAt rounds row i to an integer: floats half to even, numerics half away from zero.
func integerAt(v *column.Vector, i int, to schema.Type) (int64, error) {
	switch v.Kind() {
	case schema.KindInt32:
		return int64(v.Int32s[i]), nil
	case schema.KindInt64:
		if v.Type.ID != schema.TypeNumeric {
			return v.Int64s[i], nil
		}
	case schema.KindFloat32:
		return roundFloat(float64(v.Float32s[i]), to)
	case schema.KindFloat64:
		return roundFloat(v.Float64s[i], to)
	}
	if v.Kind() == schema.KindDecimal && v.Decimals[i].IsWide() {
		return pgtype.NumericToInt(v.Numeric(i), to)
	}
	return pgtype.DecimalToInt(decimalAt(v, i), to)
}

func roundFloat(f float64, to schema.Type) (int64, error) {
	f = math.RoundToEven(f)
	if !(f >= -9223372036854775808 && f < 9223372036854775808) {
		return 0, pgtype.IntRangeError(to)
	}
	return int64(f), nil
}

func toFloat64Conversion(from schema.Type) converter {
	return func(c *castArgs) error {
		c.out.Resize(c.v.N)
		dst := c.out.Float64s
		switch {
		case from.Kind() == schema.KindInt32:
			convertSlice(dst, c.v.Int32s)
		case from.Kind() == schema.KindInt64 && from.ID != schema.TypeNumeric:
			convertSlice(dst, c.v.Int64s)
		case from.Kind() == schema.KindFloat32:
			convertSlice(dst, c.v.Float32s)
		case from.Kind() == schema.KindFloat64:
			copy(dst, c.v.Float64s)
		case from.Kind() == schema.KindInt64:
			scaledToFloats(dst, c.v.Int64s, c.v.Type.Scale)
		case c.v.Wide():
			c.out.Reset(c.to)
			return wideToFloats(c)
		default:
			for i := range dst {
				dst[i] = decimalToFloat(c.v.Decimals[i])
			}
		}
		return nil
	}
}

func convertSlice[D float32 | float64, S int32 | int64 | float32 | float64](dst []D, src []S) {
	src = src[:len(dst)]
	for i := range dst {
		dst[i] = D(src[i])
	}
}

// scaledToFloats is decimalToFloat for numerics that are stored as scaled integers.
func scaledToFloats(dst []float64, src []int64, scale uint8) {
	for i, x := range src[:len(dst)] {
		if x > -1<<53 && x < 1<<53 && int(scale) < len(pgtype.PowersOfTen) {
			dst[i] = float64(x) / pgtype.PowersOfTen[scale]
		} else {
			dst[i] = column.DecimalFromInt64(x, scale).NearestFloat64()
		}
	}
}

// wideToFloats converts numerics that may have more than 38 digits, and so may overflow a float.
func wideToFloats(c *castArgs) error {
	return c.each(func(i int) error {
		f := c.v.Numeric(i).Float64()
		if n := c.v.Numeric(i); n.IsSpecial() {
			c.out.Append(column.FloatValue(c.to, f))
			return nil
		}
		if math.IsInf(f, 0) || c.to.ID == schema.TypeFloat32 && math.IsInf(float64(float32(f)), 0) {
			return sqlerr.New(sqlerr.NumericOutOfRange, "%q is out of range for type %s", c.v.Numeric(i).String(), pgtype.Unmodified(c.to))
		}
		c.out.Append(column.FloatValue(c.to, f))
		return nil
	})
}

func castToFloat32(c *castArgs) error {
	if c.v.Wide() {
		return wideToFloats(c)
	}
	return c.each(func(i int) error {
		f := FloatAt(c.v, i)
		x := float32(f)
		if math.IsInf(float64(x), 0) && !math.IsInf(f, 0) {
			return sqlerr.New(sqlerr.NumericOutOfRange, "value out of range: overflow")
		}
		c.out.Float32s = append(c.out.Float32s, x)
		c.out.N++
		return nil
	})
}

// FloatAt reads row i of a number vector as a float64.
func FloatAt(v *column.Vector, i int) float64 {
	switch v.Kind() {
	case schema.KindInt32:
		return float64(v.Int32s[i])
	case schema.KindFloat32:
		return float64(v.Float32s[i])
	case schema.KindFloat64:
		return v.Float64s[i]
	case schema.KindInt64:
		if v.Type.ID != schema.TypeNumeric {
			return float64(v.Int64s[i])
		}
	}
	return decimalToFloat(decimalAt(v, i))
}

// decimalToFloat returns the nearest float64.
func decimalToFloat(d column.Decimal) float64 {
	if x := int64(d.Coef.Lo); d.Coef.IsInt64() && x > -1<<53 && x < 1<<53 && int(d.Scale) < len(pgtype.PowersOfTen) {
		return float64(x) / pgtype.PowersOfTen[d.Scale]
	}
	return d.NearestFloat64()
}

// decimalAt reads row i of an integer or numeric vector as a Decimal.
func decimalAt(v *column.Vector, i int) column.Decimal {
	switch v.Kind() {
	case schema.KindInt32:
		return column.DecimalFromInt64(int64(v.Int32s[i]), 0)
	case schema.KindInt64:
		if v.Type.ID == schema.TypeNumeric {
			return column.DecimalFromInt64(v.Int64s[i], v.Type.Scale)
		}
		return column.DecimalFromInt64(v.Int64s[i], 0)
	}
	return v.Decimals[i]
}

// fitRow rounds row i of any number vector to NUMERIC(p,s), as FitDecimal does.
func fitRow(v *column.Vector, i int, to schema.Type) (column.Value, error) {
	switch v.Kind() {
	case schema.KindFloat32:
		return fitFloat(float64(v.Float32s[i]), 6, to)
	case schema.KindFloat64:
		return fitFloat(v.Float64s[i], 15, to)
	case schema.KindDecimal:
		if v.Decimals[i].IsWide() {
			return pgtype.FitNumeric(v.Numeric(i), to)
		}
	}
	return pgtype.FitDecimal(decimalAt(v, i), to)
}

// fitFloat converts a float to a numeric, keeping only the significant digits that the float type
// guarantees.
func fitFloat(f float64, digits int, to schema.Type) (column.Value, error) {
	return textio.ParseNumeric(strconv.FormatFloat(f, 'g', digits, 64), to)
}

func castToDecimal(c *castArgs) error {
	if c.to.Precision == 0 && c.v.Kind() <= schema.KindInt64 {
		c.out.Resize(c.v.N)
		switch {
		case c.v.Kind() == schema.KindInt32:
			widenToDecimals(c.out.Decimals, c.v.Int32s, 0)
		case c.v.Type.ID == schema.TypeNumeric:
			widenToDecimals(c.out.Decimals, c.v.Int64s, c.v.Type.Scale)
		default:
			widenToDecimals(c.out.Decimals, c.v.Int64s, 0)
		}
		return nil
	}
	if c.to.Precision == 0 && c.v.Kind() == schema.KindDecimal && !c.v.Wide() {
		c.out.Resize(c.v.N)
		copy(c.out.Decimals, c.v.Decimals)
		return nil
	}
	if padDecimals(c) {
		return nil
	}
	return fitRows(c)
}

// padDecimals casts scaled integers or bigints to a NUMERIC(p,s) by appending zeros. It returns false
// unless that is exact and within the precision for all rows.
func padDecimals(c *castArgs) bool {
	if !c.v.Type.IsScaled() && c.v.Type != schema.Int64 {
		return false
	}
	precision, scale := c.to.Digits()
	up := scale - int(c.v.Type.Scale)
	if up < 0 || up >= len(column.PowersOfTen) || scale > column.MaxDecimalScale {
		return false
	}
	values := c.v.Int64s[:c.v.N]
	if (column.Int128{Lo: kernel.Magnitude(values)}).DigitCount()+up > precision {
		return false
	}
	c.out.Resize(c.v.N)
	kernel.MulToDecimals(c.out.Decimals, values, column.PowersOfTen[up], uint8(scale))
	return true
}

// fitRows converts any numbers to the numeric type c.to.
func fitRows(c *castArgs) error {
	if c.to.Precision > 0 && (c.v.Type.IsInteger() || c.v.Type.ID == schema.TypeNumeric) && roundRows(c) {
		return nil
	}
	c.out.Reset(c.to)
	return c.each(func(i int) error {
		x, err := fitRow(c.v, i, c.to)
		if err != nil {
			return err
		}
		c.out.Append(x)
		return nil
	})
}

// roundRows is the fast path of fitRows. It returns false if pgtype.RoundToType does so for a selected row.
func roundRows(c *castArgs) bool {
	c.out.Resize(c.v.N)
	scaled := c.to.IsScaled()
	for i := range c.v.N {
		var d column.Decimal
		if c.live(i) {
			var ok bool
			if d, ok = pgtype.RoundToType(decimalAt(c.v, i), c.to); !ok {
				return false
			}
		}
		if scaled {
			c.out.Int64s[i] = int64(d.Coef.Lo)
		} else {
			c.out.Decimals[i] = d
		}
	}
	return true
}

func widenToDecimals[T int32 | int64](dst []column.Decimal, src []T, scale uint8) {
	for i, x := range src[:len(dst)] {
		dst[i].Coef, dst[i].Scale = column.Int128From(int64(x)), scale
	}
}

// castMoneyToNumeric converts cents to a numeric with scale 2.
func castMoneyToNumeric(c *castArgs) error {
	return c.each(func(i int) error {
		v, err := CastValue(c.ctx, column.DecimalValue(column.DecimalFromInt64(c.v.Int64s[i], 2)), c.to)
		c.out.Append(v)
		return err
	})
}
