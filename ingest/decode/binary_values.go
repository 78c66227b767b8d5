package decode

import (
	"errors"
	"math/big"

	"github.com/alluviumdb/alluvium/internal/column"
)

// maxTextBytes limits the JSON form of a binary value. Field names and default values can make it
// far larger than the record.
const maxTextBytes = 128 << 20

var errLongText = errors.New("the value would exceed the limit of 128 MB when converted to JSON")

var errLongList = errors.New("an array would exceed the size limit of 128 MB")

// NanosToMicros converts nanoseconds to microseconds. It rounds half up, to match how timestamps
// with nine fractional digits are parsed from text.
func NanosToMicros(x int64) int64 {
	q, r := x/1000, x%1000
	if r < 0 {
		q, r = q-1, r+1000
	}
	if r >= 500 {
		q++
	}
	return q
}

var errDecimal = errors.New("the decimal has more than 38 digits")

// BigEndianDecimal decodes a big-endian two's complement decimal, as used by Avro and Parquet.
func BigEndianDecimal(b []byte, scale uint8) (column.Decimal, error) {
	switch {
	case len(b) > 64:
		return column.Decimal{}, errDecimal
	case len(b) > 0 && len(b) <= 8: // the usual case, which needs no allocation
		x := int64(int8(b[0]))
		for _, digit := range b[1:] {
			x = x<<8 | int64(digit)
		}
		return column.DecimalFromInt64(x, scale), nil
	}
	coef, err := column.Int128FromBig(bigEndianInt(b))
	if err != nil {
		return column.Decimal{}, errDecimal
	}
	return column.Decimal{Coef: coef, Scale: scale}, nil
}

// bigEndianInt decodes an integer in big-endian two's complement.
func bigEndianInt(b []byte) *big.Int {
	x := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0]&0x80 != 0 {
		x.Sub(x, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	return x
}
