package pinotseg

import (
	"encoding/binary"
	"math/big"
	"strconv"
)

// maxDecimalBytes limits the size of a BIG_DECIMAL, because formatting one takes superlinear time.
const maxDecimalBytes = 1 << 12

// AppendDecimal appends a BIG_DECIMAL as a JSON number. The encoding is a 2-byte scale followed by
// the unscaled two's complement value. It returns false if value is malformed or too long.
func AppendDecimal(dst, value []byte) ([]byte, bool) {
	if len(value) < 3 || len(value) > maxDecimalBytes {
		return dst, false
	}
	scale, digits := int16(binary.BigEndian.Uint16(value)), value[2:]
	x := new(big.Int).SetBytes(digits)
	if digits[0]&0x80 != 0 {
		x.Sub(x, new(big.Int).Lsh(big.NewInt(1), uint(8*len(digits))))
	}
	if dst = x.Append(dst, 10); scale != 0 {
		dst = strconv.AppendInt(append(dst, 'e'), -int64(scale), 10)
	}
	return dst, true
}

// Members calls f with each key and JSON value of a MAP, and returns false if value is malformed.
// The encoding is a count followed by alternating length-prefixed keys and values.
func Members(value []byte, f func(key, value []byte)) bool {
	if len(value) < 4 {
		return false
	}
	n, rest := word(value, 0), value[4:]
	for range n {
		var pair [2][]byte
		for i := range pair {
			if len(rest) < 4 || word(rest, 0) > int64(len(rest)-4) {
				return false
			}
			pair[i], rest = rest[4:4+word(rest, 0)], rest[4+word(rest, 0):]
		}
		f(pair[0], pair[1])
	}
	return true
}
