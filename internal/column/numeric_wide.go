package column

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"math/big"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Numerics that do not fit a Decimal are rare, so they are stored out of line. Such a "wide" value
// has Scale DecimalWide, and its Coef holds an offset and length into Vector.Data. In a Value the
// digits are in B. A number that fits a Decimal is never wide.
//
// Code that reads Decimals directly must check Wide first, except on stored columns: segments
// reject wide values.

const (
	// DecimalWide is the Scale of a number stored out of line.
	DecimalWide = 254
	// MaxDecimalScale is the largest scale of a Decimal.
	MaxDecimalScale = DecimalWide - 1
)

// IsWide reports whether d's digits are stored out of line.
func (d Decimal) IsWide() bool { return d.Scale == DecimalWide }

// Wide reports whether v may have numerics of more than 38 digits.
func (v *Vector) Wide() bool { return len(v.Data) > 0 && v.Kind() == schema.KindDecimal }

// wideHeader is the header size of a number that is stored out of line. The encoding is the scale
// (2 bytes, little-endian), a sign byte (1 for negative), and then the coefficient's magnitude in
// big-endian order.
const wideHeader = 3

func appendWide(dst []byte, n Numeric) []byte {
	dst = binary.LittleEndian.AppendUint16(dst, uint16(n.Scale))
	sign := byte(0)
	if n.Coef.Sign() < 0 {
		sign = 1
	}
	return append(append(dst, sign), n.Coef.Bytes()...)
}

// readWide is the inverse of appendWide. Short input, possible at NULL positions, reads as zero.
func readWide(b []byte) Numeric {
	if len(b) < wideHeader {
		return Numeric{Coef: new(big.Int)}
	}
	c := new(big.Int).SetBytes(b[wideHeader:])
	if b[2] != 0 {
		c.Neg(c)
	}
	return Numeric{Coef: c, Scale: int(binary.LittleEndian.Uint16(b))}
}

// NumericValue returns n as a value of type t, which must have KindDecimal.
func NumericValue(t schema.Type, n Numeric) Value {
	if d, ok := n.Decimal(); ok {
		return Value{Type: t, D: d}
	}
	return Value{Type: t, D: Decimal{Scale: DecimalWide}, B: appendWide(nil, n)}
}

// Numeric converts an integer or decimal value to an arbitrary-precision number.
func (x Value) Numeric() Numeric {
	switch {
	case x.Type.Kind() != schema.KindDecimal && x.Type.ID == schema.TypeNumeric:
		return Numeric{Coef: big.NewInt(x.I), Scale: int(x.Type.Scale)}
	case x.Type.Kind() != schema.KindDecimal:
		return Numeric{Coef: big.NewInt(x.I)}
	case x.D.IsWide():
		return readWide(x.B)
	}
	return NumericOf(x.D)
}

// CompareNumerics orders two values of KindDecimal that are not NULL.
func CompareNumerics(a, b Value) int {
	switch {
	case !a.D.IsWide() && !b.D.IsWide():
		return a.D.Cmp(b.D)
	case a.D.IsSpecial():
		return a.D.Cmp(Decimal{})
	case b.D.IsSpecial():
		return Decimal{}.Cmp(b.D)
	}
	// Compare signs and approximate magnitudes first, because decoding and rescaling very long
	// numbers allocates tens of kilobytes.
	signA, logA := a.magnitude()
	signB, logB := b.magnitude()
	switch {
	case signA != signB || signA == 0:
		return cmp.Compare(signA, signB)
	case math.Abs(logA-logB) > 2:
		return signA * cmp.Compare(logA, logB)
	case a.D.IsWide() && b.D.IsWide() && len(a.B) == len(b.B) && bytes.HasPrefix(a.B, b.B[:wideHeader]):
		return signA * bytes.Compare(a.B, b.B)
	}
	return a.Numeric().Cmp(b.Numeric())
}

// magnitude returns the sign of a finite numeric and, with an error of at most 1, the binary
// logarithm of its absolute value.
func (x Value) magnitude() (sign int, log2 float64) {
	const bitsPerDigit = math.Ln10 / math.Ln2
	if !x.D.IsWide() {
		return x.D.Coef.Cmp(Int128{}), math.Log2(math.Abs(x.D.Coef.Float64())) - bitsPerDigit*float64(x.D.Scale)
	}
	if len(x.B) <= wideHeader {
		return 0, 0
	}
	if sign = 1; x.B[2] != 0 {
		sign = -1
	}
	coef, scale := x.B[wideHeader:], binary.LittleEndian.Uint16(x.B)
	return sign, float64(8*len(coef)-bits.LeadingZeros8(coef[0])) - bitsPerDigit*float64(scale)
}

// Numeric returns row i of an integer or decimal vector.
func (v *Vector) Numeric(i int) Numeric {
	if v.Const {
		i = 0
	}
	switch v.Kind() {
	case schema.KindInt32:
		return Numeric{Coef: big.NewInt(int64(v.Int32s[i]))}
	case schema.KindInt64:
		n := Numeric{Coef: big.NewInt(v.Int64s[i])}
		if v.Type.ID == schema.TypeNumeric {
			n.Scale = int(v.Type.Scale)
		}
		return n
	}
	if d := v.Decimals[i]; !d.IsWide() {
		return NumericOf(d)
	}
	return readWide(v.digits(i))
}

// digits returns the encoded digits of the number in row i, which must be stored out of line in
// v.Data.
func (v *Vector) digits(i int) []byte {
	at := v.Decimals[i].Coef
	from, to := at.Hi, at.Hi+int64(at.Lo)
	if from < 0 || to < from || to > int64(len(v.Data)) {
		return nil // a NULL row may hold a stale offset and length
	}
	return v.Data[from:to:to]
}

// DigitBytes returns the bytes of Data that the wide numbers in v use. A slice also keeps those of other rows.
func (v *Vector) DigitBytes() (n int) {
	if len(v.Data) == 0 {
		return 0
	}
	for i, d := range v.Decimals {
		if d.IsWide() {
			n += len(v.digits(i))
		}
	}
	return n
}

// WideDigits returns an upper bound on the number of decimal digits of the wide number in row i,
// or 0 if the number is not wide. A number such as 1e-16000 has far more digits than bytes.
func (v *Vector) WideDigits(i int) int {
	b := v.Value(i).B
	if len(b) < wideHeader {
		return 0
	}
	return max(int(binary.LittleEndian.Uint16(b))+1, (len(b)-wideHeader)*5/2+1)
}

// AppendNumeric appends n to a vector of KindDecimal.
func (v *Vector) AppendNumeric(n Numeric) { v.Append(NumericValue(v.Type, n)) }

// appendDecimal appends d. If d is stored out of line, its encoded digits are appended to v.Data.
func (v *Vector) appendDecimal(d Decimal, digits []byte) {
	if d.IsWide() {
		d.Coef = Int128{Hi: int64(len(v.Data)), Lo: uint64(len(digits))}
		v.Data = append(v.Data, digits...)
	}
	v.Decimals = append(v.Decimals, d)
}

// AdoptWide completes a raw copy of decimals from src into v.Decimals[row:]. Numbers too long for a
// Decimal still refer to digits in src.Data, so AdoptWide copies the digits to v.Data and updates
// the offsets. Each row gets its own copy, as for strings. If rows shared their digits, the size of
// a vector would not bound the memory and time of code that copies or encodes it row by row.
func (v *Vector) AdoptWide(src *Vector, row int) {
	if !src.Wide() {
		return
	}
	rows := Vector{Data: src.Data, Decimals: v.Decimals[row:]}
	v.Inherit(src)
	v.Grow(0, rows.DigitBytes())
	for i, d := range rows.Decimals {
		if d.IsWide() {
			b := rows.digits(i)
			rows.Decimals[i].Coef = Int128{Hi: int64(len(v.Data)), Lo: uint64(len(b))}
			v.Data = append(v.Data, b...)
		}
	}
}

// CheckWide reports whether every number that is too long for a Decimal has validly encoded digits
// in v.Data. Decoders call it on untrusted input.
func (v *Vector) CheckWide() bool {
	for i, d := range v.Decimals {
		if !d.IsWide() || v.Nulls.Get(i) {
			continue
		}
		if !validWide(v.digits(i)) {
			return false
		}
	}
	return true
}

func validWide(b []byte) bool {
	if len(b) < wideHeader || b[2] > 1 || binary.LittleEndian.Uint16(b) > MaxNumericScale {
		return false
	}
	if len(b) > wideHeader+(MaxWholeDigits+MaxNumericScale)/2 {
		return false
	}
	_, narrow := readWide(b).Decimal()
	return !narrow
}
