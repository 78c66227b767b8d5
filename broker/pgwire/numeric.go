package pgwire

import (
	"encoding/binary"
	"math/big"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// The values of the sign field in PostgreSQL's binary numeric format (numeric_send).
const (
	numericPos    = 0x0000
	numericNeg    = 0x4000
	numericNaN    = 0xC000
	numericPosInf = 0xD000
	numericNegInf = 0xF000
)

// appendBinaryNumeric appends a numeric in PostgreSQL's binary format: the number of base-10000
// digits, the weight of the first digit, the sign, the display scale, and the digits.
func appendBinaryNumeric(dst []byte, d column.Numeric) []byte {
	be := binary.BigEndian
	switch {
	case d.Infinity > 0:
		return append(dst, 0, 0, 0, 0, numericPosInf>>8, 0, 0, 32)
	case d.Infinity < 0:
		return append(dst, 0, 0, 0, 0, numericNegInf>>8, 0, 0, 32)
	case d.IsSpecial():
		return append(dst, 0, 0, 0, 0, numericNaN>>8, 0, 0, 0)
	}
	digits, weight := base10000(d)
	sign := uint16(numericPos)
	if d.Coef.Sign() < 0 {
		sign = numericNeg
	}
	dst = be.AppendUint16(dst, uint16(len(digits)/4))
	dst = be.AppendUint16(dst, uint16(weight))
	dst = be.AppendUint16(dst, sign)
	dst = be.AppendUint16(dst, uint16(d.Scale))
	for ; len(digits) > 0; digits = digits[4:] {
		x := 0
		for _, c := range digits[:4] {
			x = 10*x + int(c-'0')
		}
		dst = be.AppendUint16(dst, uint16(x))
	}
	return dst
}

// base10000 converts d to base 10000. digits has four decimal characters per base-10000 digit, most
// significant first, without leading or trailing zero digits. weight is the exponent of the first
// digit. For example, 12345.6 yields "000123456000" with weight 1.
func base10000(d column.Numeric) (digits string, weight int) {
	if d.Coef.Sign() == 0 {
		return "", 0
	}
	digits = strings.TrimPrefix(d.Coef.String(), "-")
	digits += strings.Repeat("0", (4-d.Scale%4)%4)
	digits = strings.Repeat("0", (4-len(digits)%4)%4) + digits
	weight = len(digits)/4 - 1 - (d.Scale+3)/4
	for strings.HasSuffix(digits, "0000") {
		digits = digits[:len(digits)-4]
	}
	return digits, weight
}

func decodeBinaryNumeric(b []byte, t schema.Type) (column.Value, error) {
	be := binary.BigEndian
	if len(b) < 8 {
		return column.Value{}, badBinary(t)
	}
	n, weight := int(be.Uint16(b)), int(int16(be.Uint16(b[2:])))
	sign, scale := be.Uint16(b[4:]), int(be.Uint16(b[6:]))
	switch sign {
	case numericPos, numericNeg:
	case numericNaN:
		return column.DecimalValue(column.NaN), nil
	case numericPosInf:
		return column.NumericValue(schema.Numeric, column.Numeric{Infinity: 1}), nil
	case numericNegInf:
		return column.NumericValue(schema.Numeric, column.Numeric{Infinity: -1}), nil
	default:
		return column.Value{}, badBinary(t)
	}
	if len(b) != 8+2*n || scale > column.MaxNumericScale {
		return column.Value{}, badBinary(t)
	}
	c, err := fromBase10000(b[8:], t)
	if err != nil {
		return column.Value{}, err
	}
	if c.Sign() != 0 {
		c = shifted(c, 4*(weight-n+1)+scale)
	}
	if sign == numericNeg {
		c.Neg(c)
	}
	d, err := column.Numeric{Coef: c, Scale: scale}.Checked()
	if err != nil {
		return column.Value{}, sqlerr.New(sqlerr.NumericOutOfRange, "%w", err)
	}
	return column.NumericValue(schema.Numeric, d), nil
}

// fromBase10000 converts base-10000 digits, most significant first, to an integer.
func fromBase10000(b []byte, t schema.Type) (*big.Int, error) {
	digits := make([]byte, 1, 2*len(b)+1)
	digits[0] = '0'
	for ; len(b) >= 2; b = b[2:] {
		x := binary.BigEndian.Uint16(b)
		if x > 9999 {
			return nil, badBinary(t)
		}
		digits = append(digits, byte('0'+x/1000), byte('0'+x/100%10), byte('0'+x/10%10), byte('0'+x%10))
	}
	c, _ := new(big.Int).SetString(string(digits), 10) // digits always parse
	return c, nil
}

// shifted returns c × 10^exp, truncated to an integer if exp is negative.
func shifted(c *big.Int, exp int) *big.Int {
	if exp >= 0 {
		return c.Mul(c, column.Pow10(exp))
	}
	return c.Quo(c, column.Pow10(-exp))
}
