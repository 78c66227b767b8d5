package jsonb

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"math/bits"
	"slices"
	"strconv"
	"sync"
	"unicode/utf16"
	"unicode/utf8"
)

// AppendCanonical appends the canonical form of a JSON document. On error it returns dst unchanged.
func AppendCanonical(dst, s []byte) ([]byte, error) {
	c := canonicalizers.Get().(*canonicalizer)
	c.src, c.out, c.members = s, dst, c.members[:0]
	end := c.value(skipSpace(s, 0), 0)
	out := c.out
	c.src, c.out = nil, nil
	if len(s) <= maxPooledDocument {
		canonicalizers.Put(c)
	}
	if end >= 0 && skipSpace(s, end) == len(s) {
		return out, nil
	}
	v, err := Decode(s)
	if err != nil {
		return dst, err
	}
	return Append(dst, v), nil
}

const (
	maxPooledDocument = 1 << 20
	// maxFastDepth bounds how often the canonicalizer moves a byte, which is once per enclosing object.
	maxFastDepth = 32
)

var canonicalizers = sync.Pool{New: func() any { return new(canonicalizer) }}

// canonicalizer converts a document in one pass, without building a tree. Its methods take the
// position of a token in src and return the position after it. They return -1 for invalid JSON and
// for rare input that is left to Decode: escaped keys, invalid Unicode and deep nesting.
type canonicalizer struct {
	src, out []byte
	members  []memberSpan // a stack with the members of all open objects
	unsorted []byte
}

// memberSpan locates `"key": value` in the output.
type memberSpan struct{ start, keyLen, end int }

func skipSpace(s []byte, i int) int {
	for i < len(s) && s[i] <= ' ' && (s[i] == ' ' || s[i] == '\n' || s[i] == '\t' || s[i] == '\r') {
		i++
	}
	return i
}

// peek returns the byte at i, or 0 at the end of the input.
func (c *canonicalizer) peek(i int) byte {
	if uint(i) < uint(len(c.src)) {
		return c.src[i]
	}
	return 0
}

func (c *canonicalizer) value(i, depth int) int {
	if depth > maxFastDepth {
		return -1
	}
	switch c.peek(i) {
	case '"':
		return c.string(i, true)
	case '{':
		return c.object(i, depth)
	case '[':
		return c.array(i, depth)
	case 't':
		return c.literal(i, "true")
	case 'f':
		return c.literal(i, "false")
	case 'n':
		return c.literal(i, "null")
	}
	return c.number(i)
}

func (c *canonicalizer) literal(i int, word string) int {
	if !bytes.HasPrefix(c.src[i:], []byte(word)) {
		return -1
	}
	c.out = append(c.out, word...)
	return i + len(word)
}

// digits skips one or more digits.
func (c *canonicalizer) digits(start int) int {
	i := start
	for c.peek(i)-'0' <= 9 {
		i++
	}
	if i == start {
		return -1
	}
	return i
}

func (c *canonicalizer) number(start int) int {
	i := start
	if c.peek(i) == '-' {
		i++
	}
	if c.peek(i) == '0' {
		i++
	} else {
		i = c.digits(i)
	}
	if c.peek(i) == '.' {
		i = c.digits(i + 1)
	}
	exponent := c.peek(i)|0x20 == 'e'
	if exponent {
		if i++; c.peek(i) == '+' || c.peek(i) == '-' {
			i++
		}
		i = c.digits(i)
	}
	if i < 0 {
		return -1
	}
	text := c.src[start:i]
	if negativeZero := text[0] == '-' && len(bytes.TrimLeft(text, "-0.")) == 0; exponent || negativeZero {
		c.out = append(c.out, number(json.Number(text))...)
	} else {
		c.out = append(c.out, text...)
	}
	return i
}

// SkipUnescaped returns the position of the first quote, backslash or control character of s at or
// after i, or len(s). ascii reports whether all skipped bytes are ASCII.
func SkipUnescaped(s []byte, i int) (end int, ascii bool) {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	var seen uint64
	for ; i+8 <= len(s); i += 8 {
		w := binary.LittleEndian.Uint64(s[i:])
		// A borrow can flag bytes only after a true match, so the lowest flag is exact.
		if m := (((w ^ ones*'"') - ones) | ((w ^ ones*'\\') - ones) | (w - ones*' ')) &^ w & highs; m != 0 {
			return i + bits.TrailingZeros64(m)/8, (seen|w&(m^(m-1)))&highs == 0
		}
		seen |= w
	}
	for ; i < len(s) && s[i] >= ' ' && s[i] != '"' && s[i] != '\\'; i++ {
		seen |= uint64(s[i])
	}
	return i, seen&highs == 0
}

func (c *canonicalizer) string(start int, allowEscapes bool) int {
	for i := start + 1; i >= 0; start = i {
		end, ascii := SkipUnescaped(c.src, i)
		switch next := c.peek(end); {
		case !ascii && !utf8.Valid(c.src[i:end]):
			return -1
		case next == '"':
			c.out = append(c.out, c.src[start:end+1]...)
			return end + 1
		case next != '\\' || !allowEscapes:
			return -1
		}
		c.out = append(c.out, c.src[start:end]...)
		i = c.escape(end)
	}
	return -1
}

func (c *canonicalizer) escape(i int) int {
	switch b := c.peek(i + 1); b {
	case '"', '\\', 'b', 'f', 'n', 'r', 't':
		c.out = append(c.out, '\\', b)
		return i + 2
	case '/':
		c.out = append(c.out, b)
		return i + 2
	}
	r := c.codeUnit(i)
	if utf16.IsSurrogate(r) {
		i += 6
		r = utf16.DecodeRune(r, c.codeUnit(i))
	}
	if r == utf8.RuneError {
		return -1
	}
	var buf [8]byte
	quoted := AppendString(buf[:0], string(r))
	c.out = append(c.out, quoted[1:len(quoted)-1]...)
	return i + 6
}

// codeUnit decodes the \uXXXX at i. It returns utf8.RuneError if there is none.
func (c *canonicalizer) codeUnit(i int) rune {
	if i+6 <= len(c.src) && c.src[i] == '\\' && c.src[i+1] == 'u' {
		if x, err := strconv.ParseUint(string(c.src[i+2:i+6]), 16, 16); err == nil {
			return rune(x)
		}
	}
	return utf8.RuneError
}

func (c *canonicalizer) array(i, depth int) int {
	c.out = append(c.out, '[')
	i = skipSpace(c.src, i+1)
	for first := true; c.peek(i) != ']'; first = false {
		if !first {
			i = c.separator(i, ',')
		}
		if i = c.value(i, depth+1); i < 0 {
			return -1
		}
		i = skipSpace(c.src, i)
	}
	c.out = append(c.out, ']')
	return i + 1
}

// separator copies a comma or colon and skips the whitespace after it.
func (c *canonicalizer) separator(i int, b byte) int {
	if c.peek(i) != b {
		return -1
	}
	c.out = append(c.out, b, ' ')
	return skipSpace(c.src, i+1)
}

func (c *canonicalizer) object(i, depth int) int {
	c.out = append(c.out, '{')
	base, sorted := len(c.members), true
	for i = skipSpace(c.src, i+1); c.peek(i) != '}'; i = skipSpace(c.src, i) {
		first := len(c.members) == base
		if !first {
			i = c.separator(i, ',')
		}
		m := memberSpan{start: len(c.out)}
		if c.peek(i) != '"' {
			return -1
		}
		if i = c.string(i, false); i < 0 {
			return -1
		}
		m.keyLen = len(c.out) - m.start
		if i = c.value(c.separator(skipSpace(c.src, i), ':'), depth+1); i < 0 {
			return -1
		}
		m.end = len(c.out)
		sorted = sorted && (first || c.compare(c.members[len(c.members)-1], m) < 0)
		c.members = append(c.members, m)
	}
	if !sorted {
		c.sortMembers(c.members[base:])
	}
	c.members, c.out = c.members[:base], append(c.out, '}')
	return i + 1
}

func (c *canonicalizer) compare(a, b memberSpan) int {
	if a.keyLen != b.keyLen {
		return a.keyLen - b.keyLen
	}
	return bytes.Compare(c.out[a.start:a.start+a.keyLen], c.out[b.start:b.start+b.keyLen])
}

// sortMembers rewrites the members at the end of the output in key order, with the last duplicate.
func (c *canonicalizer) sortMembers(members []memberSpan) {
	start := members[0].start
	slices.SortStableFunc(members, c.compare)
	unique := members[:0]
	for i, m := range members {
		if i+1 == len(members) || c.compare(m, members[i+1]) != 0 {
			unique = append(unique, m)
		}
	}
	c.unsorted = append(c.unsorted[:0], c.out[start:]...)
	out := c.out[:start]
	for i, m := range unique {
		if i > 0 {
			out = append(out, ',', ' ')
		}
		out = append(out, c.unsorted[m.start-start:m.end-start]...)
	}
	c.out = out
}
