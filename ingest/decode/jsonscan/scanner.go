// Package jsonscan validates and tokenizes JSON in place for ingest/decode, which converts the
// tokens directly to column values.
package jsonscan

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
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

// Text scans a string, starting after its opening quote. It returns the position of the closing
// quote and whether the string has escapes.
func (s *Scanner) Text(b []byte, i int) (end int, escaped bool) {
	for i >= 0 {
		end, ascii := jsonb.SkipUnescaped(b, i)
		switch {
		case end == len(b):
			return s.fail(end, "unterminated string"), false
		case !ascii && !utf8.Valid(b[i:end]):
			return s.badUTF8(b, i, end), false
		case b[end] == '"':
			return end, escaped
		case b[end] != '\\':
			return s.fail(end, fmt.Sprintf("control character %q in a string", b[end])), false
		}
		i, escaped = s.escape(b, end), true
	}
	return -1, false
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

// escapes maps the byte after a backslash to the character that the two stand for, or to 0.
var escapes = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// escape validates the escape sequence at i. It consumes a surrogate pair as a unit.
func (s *Scanner) escape(b []byte, i int) int {
	if i+1 >= len(b) {
		return s.fail(len(b), "unterminated string")
	}
	switch {
	case escapes[b[i+1]] != 0:
		return i + 2
	case b[i+1] != 'u':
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
	for i := bytes.IndexByte(raw, '\\'); i >= 0; i = bytes.IndexByte(raw, '\\') {
		r, end := rune(escapes[raw[i+1]]), i+2
		if raw[i+1] == 'u' {
			r, end = hex4(raw, end), end+4
		}
		if utf16.IsSurrogate(r) {
			r, end = utf16.DecodeRune(r, hex4(raw, end+2)), end+6
		}
		dst, raw = utf8.AppendRune(append(dst, raw[:i]...), r), raw[end:]
	}
	return append(dst, raw...)
}

// IsTag reports whether c is a control character other than white space.
func IsTag(c byte) bool { return c < ' ' && c != '\n' && c != '\t' && c != '\r' }

// IsDigit reports whether c is an ASCII digit.
func IsDigit(c byte) bool { return c-'0' <= 9 }

// digits reads one or more digits.
func (s *Scanner) digits(b []byte, i int) int {
	if i >= len(b) || !IsDigit(b[i]) {
		return s.Unexpected(b, i, "a digit")
	}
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
	if i+1 < len(b) && b[i] == '0' && IsDigit(b[i+1]) {
		return s.fail(i+1, "number with a leading zero")
	}
	if i = s.digits(b, i); i >= 0 && i < len(b) && b[i] == '.' {
		i = s.digits(b, i+1)
	}
	if i >= 0 && i < len(b) && b[i]|0x20 == 'e' {
		if i++; i < len(b) && (b[i] == '+' || b[i] == '-') {
			i++
		}
		return s.digits(b, i)
	}
	return i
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

// Valid reports whether b is exactly one value, apart from white space.
func (s *Scanner) Valid(b []byte) bool {
	end := s.Skip(b, jsontext.SkipSpace(b, 0), 0)
	return end >= 0 && jsontext.SkipSpace(b, end) == len(b)
}

// object reads an object after its opening brace, and passes its members to f as Members does, unless f is nil.
func (s *Scanner) object(b []byte, i, depth int, f func(key, value []byte) bool) int {
	if depth > s.MaxDepth {
		return s.TooDeep(i)
	}
	if i = jsontext.SkipSpace(b, i); i < len(b) && b[i] == '}' {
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
	if i = jsontext.SkipSpace(b, i); i < len(b) && b[i] == ']' {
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
		i = jsontext.SkipSpace(b, i)
	}
	if i >= len(b) || b[i] != ':' {
		return s.Unexpected(b, i, "':'")
	}
	return jsontext.SkipSpace(b, i+1)
}

// Comma reads what follows a member: a comma (and the space after it), or the
// closing bracket, for which last is true.
func (s *Scanner) Comma(b []byte, i int, closing byte) (next int, last bool) {
	i = jsontext.SkipSpace(b, i)
	switch {
	case i < len(b) && b[i] == ',':
		return jsontext.SkipSpace(b, i+1), false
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
			j := jsontext.SkipValue(raw, i)
			dst = append(dst, raw[i:j]...)
			i = j
		default:
			dst = append(dst, raw[i])
			i++
		}
	}
	return dst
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
func (s *Scanner) EachElement(array []byte, f func(value []byte) string) (reason string) {
	s.Elements(array, 1, 1, func(i int) int {
		end := s.Skip(array, i, 1)
		if reason = f(array[i:end]); reason != "" {
			return -1
		}
		return end
	})
	return reason
}
