// Package jsonnum represents JSON numbers losslessly as a float64 and a scale (the number of digits
// after the decimal point). Segment files store this pair instead of the number's text.
package jsonnum

import (
	"bytes"
	"math"
	"slices"
	"strconv"
)

const (
	// MaxScale is the greatest scale that Parse accepts. 1e22 is the last exact power of ten
	// in a float64.
	MaxScale = 22
	// Coefficients below shortLimit have at most 15 digits, which survive float64 arithmetic.
	shortLimit = 1e15
)

// Parse returns the nearest float64 of a decimal number and its count of fraction digits.
//
// ok is true only if the number has at most 18 significant digits and no exponent, and equals the
// shortest decimal form of f. Coefficient then restores it, and any two such numbers compare exactly
// as their floats do. Negative zero is rejected, because numeric and float8 disagree on its sign.
func Parse(text []byte) (f float64, scale int, ok bool) {
	coef, scale, ok := parseDecimal(text)
	if !ok || scale > MaxScale || coef == 0 && text[0] == '-' {
		return 0, 0, false
	}
	if -shortLimit < coef && coef < shortLimit {
		return float64(coef) / math.Pow10(scale), scale, true
	}
	f, err := strconv.ParseFloat(string(text), 64)
	return f, scale, err == nil && Coefficient(f, scale) == coef
}

// Coefficient returns the number that Parse accepted, multiplied by 10^scale.
func Coefficient(f float64, scale int) int64 {
	if x := f * math.Pow10(scale); math.Abs(x) < shortLimit {
		return int64(math.RoundToEven(x))
	}
	var buf [32]byte
	coef, digits, _ := parseDecimal(strconv.AppendFloat(buf[:0], f, 'f', -1, 64))
	for range scale - digits {
		coef *= 10
	}
	return coef
}

// Append appends the text that Parse accepted. It clamps scale, which may come from a corrupt file.
func Append(dst []byte, f float64, scale int64) []byte {
	n := int(min(uint64(scale), MaxScale))
	if f < 0 {
		dst = append(dst, '-')
	}
	start := len(dst)
	if dst = strconv.AppendInt(dst, Coefficient(math.Abs(f), n), 10); n == 0 {
		return dst
	}
	for len(dst)-start <= n {
		dst = slices.Insert(dst, start, '0')
	}
	return slices.Insert(dst, len(dst)-n, '.')
}

// parseDecimal parses a JSON number with at most 18 significant digits and no exponent.
func parseDecimal(text []byte) (coef int64, scale int, ok bool) {
	digits, negative := bytes.CutPrefix(text, []byte("-"))
	for i, b := range digits {
		switch {
		case b == '.' && scale == 0 && i > 0 && i < len(digits)-1:
			scale = len(digits) - i - 1
		case b-'0' > 9 || coef >= 1e17 || i == 1 && coef == 0:
			return 0, 0, false
		default:
			coef, ok = coef*10+int64(b-'0'), true
		}
	}
	if negative {
		coef = -coef
	}
	return coef, scale, ok
}
