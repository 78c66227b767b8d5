package pgtype

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"strconv"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// FitText applies the length limit of t to b. It truncates to varchar(n), to the 63 bytes of name
// or to the one byte of "char", and pads char(n) and bit(n). The result may alias b.
func FitText(b []byte, t schema.Type) ([]byte, error) {
	switch t.ID {
	case schema.TypeVarchar:
		if t.Length > 0 {
			return b[:RunePrefix(b, int(t.Length))], nil
		}
	case schema.TypeChar:
		if t.Length > 0 {
			return PadChar(b, int(t.Length)), nil
		}
	case schema.TypeName:
		return b[:min(len(b), wholeRunes(b, 63))], nil
	case schema.TypeInternalChar:
		if len(b) == 4 && b[0] == '\\' {
			if n, err := strconv.ParseUint(string(b[1:]), 8, 8); err == nil {
				b = bytes.TrimRight([]byte{byte(n)}, "\x00")
			}
		}
		if len(b) > 0 && b[0] > 0x7f {
			return nil, sqlerr.Unsupported(`a non-ASCII value of type "char"`)
		}
		return b[:min(len(b), 1)], nil
	case schema.TypeBit, schema.TypeVarbit:
		return FitBits(b, t), nil
	}
	return b, nil
}

// RunePrefix returns the length in bytes of the first n characters.
func RunePrefix(b []byte, n int) int {
	if len(b) <= n {
		return len(b)
	}
	for i, c := range b {
		if c&0xC0 != 0x80 {
			if n == 0 {
				return i
			}
			n--
		}
	}
	return len(b)
}

// wholeRunes returns the longest length up to limit that does not cut a character.
func wholeRunes(b []byte, limit int) int {
	if len(b) <= limit {
		return len(b)
	}
	for limit > 0 && b[limit]&0xC0 == 0x80 {
		limit--
	}
	return limit
}

// PadChar truncates or blank-pads b to n characters, without modifying b.
func PadChar(b []byte, n int) []byte {
	have := RuneCount(b)
	if have >= n {
		return b[:RunePrefix(b, n)]
	}
	out := append(make([]byte, 0, len(b)+n-have), b...)
	for range n - have {
		out = append(out, ' ')
	}
	return out
}

// RuneCount returns the number of UTF-8 characters in b. It counts the bytes that are not
// continuation bytes, eight at a time.
func RuneCount(b []byte) int {
	n := 0
	for ; len(b) >= 8; b = b[8:] {
		w := binary.LittleEndian.Uint64(b)
		n += 8 - bits.OnesCount64(w>>7&^(w>>6)&0x0101010101010101)
	}
	for _, c := range b {
		if c&0xC0 != 0x80 {
			n++
		}
	}
	return n
}

// TrimBlanks removes the insignificant trailing blanks of character(n).
func TrimBlanks(b []byte) []byte { return bytes.TrimRight(b, " ") }

// FitBits truncates b to the length of bit(n) or varbit(n), and zero-pads it for bit(n).
func FitBits(b []byte, t schema.Type) []byte {
	n := int(t.Length)
	if n == 0 {
		return b
	}
	b = b[:min(len(b), n)]
	if t.ID == schema.TypeBit && len(b) < n {
		b = append(b[:len(b):len(b)], bytes.Repeat([]byte{'0'}, n-len(b))...)
	}
	return b
}

// CheckLength rejects a string that is too long for a column of type t or, for bit(n), too short. As in
// PostgreSQL, the trailing spaces of varchar(n) and char(n) do not count.
func CheckLength(b []byte, t schema.Type) *sqlerr.Error {
	switch n := int32(len(b)); {
	case t.Length == 0 || n == t.Length || t.ID != schema.TypeBit && n < t.Length:
		return nil
	case !t.IsBits():
		if RuneCount(TrimBlanks(b)) > int(t.Length) {
			return sqlerr.New(sqlerr.StringTooLong, "value too long for type %s", t)
		}
		return nil
	case t.ID == schema.TypeVarbit:
		return sqlerr.New(sqlerr.StringTooLong, "bit string too long for type %s", t)
	default:
		return sqlerr.New("22026", "bit string length %d does not match type %s", n, t)
	}
}

// invalidByteSequence is the SQLSTATE character_not_in_repertoire.
const invalidByteSequence = "22021"

// CheckText rejects invalid UTF-8 and NUL bytes.
func CheckText(b []byte) error {
	if !utf8.Valid(b) {
		return sqlerr.New(invalidByteSequence, "invalid byte sequence for encoding \"UTF8\"")
	}
	if bytes.IndexByte(b, 0) >= 0 {
		return sqlerr.New(invalidByteSequence, "invalid byte sequence for encoding \"UTF8\": 0x00")
	}
	return nil
}
