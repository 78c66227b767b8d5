package textfn

import (
	"encoding/binary"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/query/fn"
)

// appendFlippedCase appends src to dst, converting ASCII letters to lower case if first is 'A', or
// to upper case if first is 'a'. It returns false if src is not ASCII.
func appendFlippedCase(dst, src []byte, first byte) ([]byte, bool) {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	// These constants test eight bytes at once. Adding atLeast sets the high bit of each byte >=
	// first, and adding beyond sets it for each byte after the 26th letter.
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

// convertCase returns the implementation of lower() if first is 'A', or of upper() if first is 'a'.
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
