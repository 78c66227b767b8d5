package textfn

import (
	"encoding/binary"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/query/fn"
)

// appendFlippedCase appends src to dst, changing the case of the 26 letters that start at first:
// 'A' converts to lower case and 'a' to upper case. It returns false if src is not ASCII.
func appendFlippedCase(dst, src []byte, first byte) ([]byte, bool) {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	// Adding these sets the high bit of each byte that is at least first, or beyond the last letter.
	atLeast, beyond := ones*uint64(0x80-first), ones*uint64(0x80-26-first)
	for ; len(src) >= 8; src = src[8:] {
		w := binary.LittleEndian.Uint64(src)
		if w&highBits != 0 {
			return nil, false
		}
		letters := (w + atLeast) &^ (w + beyond) & highBits
		dst = binary.LittleEndian.AppendUint64(dst, w^letters>>2)
	}
	for _, c := range src {
		if c >= utf8.RuneSelf {
			return nil, false
		}
		if c-first < 26 {
			c ^= 'a' - 'A'
		}
		dst = append(dst, c)
	}
	return dst, true
}

// convertCase returns lower or upper. See appendFlippedCase for first.
func convertCase(first byte, convert func(rune) rune) fn.RowFunc {
	return func(c *fn.Call, i int) error {
		data, ok := appendFlippedCase(c.Out.Data, c.Bytes(0, i), first)
		if !ok {
			return PutMapped(c, c.Bytes(0, i), convert)
		}
		c.Out.Data = data
		return c.EndRow()
	}
}
