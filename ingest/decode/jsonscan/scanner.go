// Package jsonscan validates and tokenizes JSON in place for ingest/decode, which converts the
// tokens directly to column values.
package jsonscan

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/bits"
	"unicode/utf8"
)

// Scanner walks JSON text strictly by RFC 8259. Its methods take the text and
// a position and return the position after what they read, or -1 when the text
// is malformed; ErrPos and ErrMsg then describe the error. A scanner is used by one
// goroutine.
type Scanner struct {
	MaxDepth int
	// Typed allows a tag before a string or number. Package decode defines the tags.
	Typed  bool
	ErrPos int
	ErrMsg string
}

func (s *Scanner) fail(at int, msg string) int {
	s.ErrPos, s.ErrMsg = at, msg
	return -1
}

// Unexpected reports a syntax error at position i.
func (s *Scanner) Unexpected(b []byte, i int, want string) int {
	if i >= len(b) {
		return s.fail(len(b), "unexpected end of record, expected "+want)
	}
	return s.fail(i, fmt.Sprintf("unexpected character %q, expected %s", b[i], want))
}

// SkipSpace returns the first position from i on that is not white space.
func SkipSpace(b []byte, i int) int {
	for i < len(b) && (b[i] == ' ' || b[i] == '\n' || b[i] == '\t' || b[i] == '\r') {
		i++
	}
	return i
}

const (
	lowBits  = 0x0101010101010101
	highBits = 0x8080808080808080
)

// stringStops uses SWAR to set the high bit of each byte of w that is a quote, backslash or control
// character. Only the lowest set bit is reliable.
func stringStops(w uint64) uint64 {
	quote := w ^ (lowBits * '"')
	slash := w ^ (lowBits * '\\')
	return ((quote-lowBits)&^quote | (slash-lowBits)&^slash | (w-lowBits*' ')&^w) & highBits
}

// Text scans a string, starting after its opening quote. It returns the position of the closing
// quote and whether the string has escapes.
func (s *Scanner) Text(b []byte, i int) (end int, escaped bool) {
	start := i
	var seen uint64 // bitwise OR of all bytes; detects non-ASCII
	for i+8 <= len(b) {
		w := binary.LittleEndian.Uint64(b[i:])
		if m := stringStops(w); m != 0 {
			k := bits.TrailingZeros64(m) &^ 7
			seen |= w & (1<<k - 1)
			i += k >> 3
			return s.textEnd(b, start, i, seen)
		}
		seen |= w
		i += 8
	}
	for i < len(b) && b[i] != '"' && b[i] != '\\' && b[i] >= ' ' {
		seen |= uint64(b[i])
		i++
	}
	return s.textEnd(b, start, i, seen)
}

// textEnd continues a string scan at the first special byte, b[i].
func (s *Scanner) textEnd(b []byte, start, i int, seen uint64) (int, bool) {
	if i < len(b) && b[i] == '"' {
		if seen&highBits != 0 && !utf8.Valid(b[start:i]) {
			return s.badUTF8(b, start, i), false
		}
		return i, false
	}
	return s.escapedText(b, start, i), true
}

// badUTF8 fails at the first invalid byte of b[start:end].
func (s *Scanner) badUTF8(b []byte, start, end int) int {
	for start < end {
		r, n := utf8.DecodeRune(b[start:end])
		if r == utf8.RuneError && n <= 1 {
			break
		}
		start += n
	}
	return s.fail(start, "invalid UTF-8")
}

// escapedText is the slow path for strings that contain escapes or are malformed.
func (s *Scanner) escapedText(b []byte, start, i int) int {
	for i < len(b) {
		switch c := b[i]; {
		case c == '"':
			if !utf8.Valid(b[start:i]) {
				return s.badUTF8(b, start, i)
			}
			return i
		case c < ' ':
			return s.fail(i, fmt.Sprintf("control character %q in a string", c))
		case c == '\\':
			if i = s.escape(b, i); i < 0 {
				return -1
			}
		default:
			i++
		}
	}
	return s.fail(len(b), "unterminated string")
}

// escape validates the escape sequence at i. It consumes a surrogate pair as a unit.
func (s *Scanner) escape(b []byte, i int) int {
	if i+1 >= len(b) {
		return s.fail(len(b), "unterminated string")
	}
	switch b[i+1] {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return i + 2
	case 'u':
	default:
		return s.fail(i, fmt.Sprintf("invalid escape \\%c", b[i+1]))
	}
	r := hex4(b, i+2)
	switch {
	case r < 0:
		return s.fail(i, "invalid \\u escape")
	case r < 0xD800 || r > 0xDFFF:
		return i + 6
	case r >= 0xDC00:
		return s.fail(i, "unpaired surrogate")
	}
	if i+8 > len(b) || b[i+6] != '\\' || b[i+7] != 'u' {
		return s.fail(i, "unpaired surrogate")
	}
	if low := hex4(b, i+8); low < 0xDC00 || low > 0xDFFF {
		return s.fail(i, "unpaired surrogate")
	}
	return i + 12
}

// hex4 parses four hexadecimal digits at position i. It returns -1 if they are missing or invalid.
func hex4(b []byte, i int) rune {
	if i+4 > len(b) {
		return -1
	}
	var code [2]byte
	if _, err := hex.Decode(code[:], b[i:i+4]); err != nil {
		return -1
	}
	return rune(binary.BigEndian.Uint16(code[:]))
}

// Unescape appends the contents of a JSON string to dst, with its escape sequences decoded.
// Scanner.Text must have validated raw.
func Unescape(dst, raw []byte) []byte {
	for i := 0; i < len(raw); {
		if raw[i] != '\\' {
			j := i + 1
			for j < len(raw) && raw[j] != '\\' {
				j++
			}
			dst = append(dst, raw[i:j]...)
			i = j
			continue
		}
		if raw[i+1] != 'u' {
			dst = append(dst, unescapeByte(raw[i+1]))
			i += 2
			continue
		}
		r := hex4(raw, i+2)
		i += 6
		if r >= 0xD800 && r < 0xDC00 {
			r = (r-0xD800)<<10 | (hex4(raw, i+2) - 0xDC00) + 0x10000
			i += 6
		}
		dst = utf8.AppendRune(dst, r)
	}
	return dst
}

func unescapeByte(c byte) byte {
	switch c {
	case 'b':
		return '\b'
	case 'f':
		return '\f'
	case 'n':
		return '\n'
	case 'r':
		return '\r'
	case 't':
		return '\t'
	}
	return c
}

// IsTag reports whether c is a control character other than white space.
func IsTag(c byte) bool { return c < ' ' && c != '\n' && c != '\t' && c != '\r' }

// IsDigit reports whether c is an ASCII digit.
func IsDigit(c byte) bool { return c-'0' <= 9 }

// digits returns the first position at or after i that is not a digit.
func digits(b []byte, i int) int {
	for i < len(b) && IsDigit(b[i]) {
		i++
	}
	return i
}

// Number reads a number by the strict grammar: no plus sign, no leading zero,
// digits on both sides of the point.
func (s *Scanner) Number(b []byte, i int) int {
	if i < len(b) && b[i] == '-' {
		i++
	}
	switch {
	case i < len(b) && b[i] == '0':
		i++
		if i < len(b) && IsDigit(b[i]) {
			return s.fail(i, "number with a leading zero")
		}
	default:
		j := digits(b, i)
		if j == i {
			return s.Unexpected(b, i, "a digit")
		}
		i = j
	}
	if i < len(b) && b[i] == '.' {
		j := digits(b, i+1)
		if j == i+1 {
			return s.Unexpected(b, j, "a digit")
		}
		i = j
	}
	if i < len(b) && b[i]|0x20 == 'e' {
		return s.exponent(b, i+1)
	}
	return i
}

func (s *Scanner) exponent(b []byte, i int) int {
	if i < len(b) && (b[i] == '+' || b[i] == '-') {
		i++
	}
	j := digits(b, i)
	if j == i {
		return s.Unexpected(b, j, "a digit")
	}
	return j
}

// Literal reads the word at i: true, false or null.
func (s *Scanner) Literal(b []byte, i int, word string) int {
	if len(b)-i < len(word) || string(b[i:i+len(word)]) != word {
		return s.Unexpected(b, i, "a value")
	}
	return i + len(word)
}

// Skip validates and discards one value.
func (s *Scanner) Skip(b []byte, i, depth int) int {
	if i >= len(b) {
		return s.Unexpected(b, i, "a value")
	}
	switch c := b[i]; c {
	case '"':
		end, _ := s.Text(b, i+1)
		if end < 0 {
			return -1
		}
		return end + 1
	case '{':
		return s.object(b, i+1, depth+1, nil)
	case '[':
		return s.Elements(b, i+1, depth+1, nil)
	case 't':
		return s.Literal(b, i, "true")
	case 'f':
		return s.Literal(b, i, "false")
	case 'n':
		return s.Literal(b, i, "null")
	default:
		if s.Typed && IsTag(c) && i+1 < len(b) {
			if i++; b[i] == '"' {
				return s.Skip(b, i, depth)
			}
		} else if c != '-' && !IsDigit(c) {
			return s.Unexpected(b, i, "a value")
		}
		return s.Number(b, i)
	}
}

// object reads an object after its opening brace, and passes its members to f as Members does, unless f is nil.
func (s *Scanner) object(b []byte, i, depth int, f func(key, value []byte) bool) int {
	if depth > s.MaxDepth {
		return s.TooDeep(i)
	}
	if i = SkipSpace(b, i); i < len(b) && b[i] == '}' {
		return i + 1
	}
	for {
		if i >= len(b) || b[i] != '"' {
			return s.Unexpected(b, i, "a key")
		}
		end, escaped := s.Text(b, i+1)
		if end < 0 {
			return -1
		}
		key, value := b[i+1:end], s.Colon(b, end+1)
		if value < 0 {
			return -1
		}
		if escaped && f != nil {
			key = Unescape(nil, key)
		}
		if i = s.Skip(b, value, depth); i < 0 || f != nil && !f(key, b[value:i]) {
			return -1
		}
		var last bool
		if i, last = s.Comma(b, i, '}'); i < 0 || last {
			return i
		}
	}
}

// Elements reads an array after its opening bracket. depth counts the array itself. read receives the position
// of each element, which is within b, and returns the position after it or -1. If read is nil, the elements
// are skipped.
func (s *Scanner) Elements(b []byte, i, depth int, read func(i int) int) int {
	if depth > s.MaxDepth {
		return s.TooDeep(i)
	}
	if i = SkipSpace(b, i); i < len(b) && b[i] == ']' {
		return i + 1
	}
	for {
		if read == nil || i == len(b) {
			i = s.Skip(b, i, depth)
		} else {
			i = read(i)
		}
		if i < 0 {
			return -1
		}
		var last bool
		if i, last = s.Comma(b, i, ']'); i < 0 || last {
			return i
		}
	}
}

// TooDeep records that the value at i exceeds MaxDepth, and returns -1.
func (s *Scanner) TooDeep(i int) int {
	return s.fail(i-1, fmt.Sprintf("nesting deeper than %d levels is not supported", s.MaxDepth))
}

// Colon reads the colon after a key and the space around it.
func (s *Scanner) Colon(b []byte, i int) int {
	if i < len(b) && b[i] != ':' {
		i = SkipSpace(b, i)
	}
	if i >= len(b) || b[i] != ':' {
		return s.Unexpected(b, i, "':'")
	}
	return SkipSpace(b, i+1)
}

// Comma reads what follows a member: a comma (and the space after it), or the
// closing bracket, for which last is true.
func (s *Scanner) Comma(b []byte, i int, closing byte) (next int, last bool) {
	i = SkipSpace(b, i)
	switch {
	case i < len(b) && b[i] == ',':
		return SkipSpace(b, i+1), false
	case i < len(b) && b[i] == closing:
		return i + 1, true
	}
	return s.Unexpected(b, i, fmt.Sprintf("',' or '%c'", closing)), false
}

// Compact appends a valid JSON value without the white space between its
// tokens; strings and numbers keep their spelling.
func Compact(dst, raw []byte) []byte {
	for i := 0; i < len(raw); {
		switch raw[i] {
		case ' ', '\n', '\t', '\r':
			i++
		case '"':
			j := stringEnd(raw, i+1)
			dst = append(dst, raw[i:j]...)
			i = j
		default:
			dst = append(dst, raw[i])
			i++
		}
	}
	return dst
}

// stringEnd returns the position after the closing quote of a valid string.
func stringEnd(raw []byte, i int) int {
	for raw[i] != '"' {
		if raw[i] == '\\' {
			i++
		}
		i++
	}
	return i + 1
}

// Members calls f with the unescaped key and the text of each member of the object at b[i], until f
// returns false. It returns the position after the object, or -1 if the object is malformed or f
// stopped the iteration.
func (s *Scanner) Members(b []byte, i int, f func(key, value []byte) bool) int {
	if i >= len(b) || b[i] != '{' {
		return s.Unexpected(b, i, "an object")
	}
	return s.object(b, i+1, 1, f)
}

// EachElement calls f with the text of each element of a valid array. It stops when f returns a
// non-empty rejection reason.
func (s *Scanner) EachElement(array []byte, f func(value []byte) string) string {
	for i := SkipSpace(array, 1); array[i] != ']'; {
		end := s.Skip(array, i, 1)
		if reason := f(array[i:end]); reason != "" {
			return reason
		}
		if i = SkipSpace(array, end); array[i] == ',' {
			i = SkipSpace(array, i+1)
		}
	}
	return ""
}
