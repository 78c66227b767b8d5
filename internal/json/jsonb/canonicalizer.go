package jsonb

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"unicode/utf8"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/resource"
)

// AppendCanonical appends the canonical form of a JSON document. Of the rules of Check, only MaxGrowth applies.
// On error it returns dst unchanged.
func AppendCanonical(dst, s []byte) ([]byte, error) { return (&Parser{Unchecked: true}).Append(dst, s) }

// Parser converts new input to jsonb and enforces the rules of Check. All documents that one Parser
// reads share MaxGrowth. The zero value is ready to use.
type Parser struct {
	// Memory pays for sorting the members of large objects. It may be nil.
	Memory *resource.Account
	// Unchecked accepts documents that fail Check, unless they exceed MaxGrowth.
	Unchecked bool
	// MaxSlowBytes, if positive, limits the length of a document that AppendPrefix cannot convert.
	MaxSlowBytes int

	growth   int
	shortage error // set if the last AppendPrefix has exhausted Memory
}

// Expanded reports whether any document parsed so far grew because a number with an exponent was
// written out in full, such as 1e6 as 1000000.
func (p *Parser) Expanded() bool { return p.growth > 0 }

// Append appends the canonical form of a JSON document. On error it returns dst unchanged.
func (p *Parser) Append(dst, s []byte) ([]byte, error) {
	if out, end := p.AppendPrefix(dst, s, maxFastDepth); end >= 0 && skipSpace(s, end) == len(s) {
		return out, nil
	}
	if p.shortage != nil {
		return dst, p.shortage
	}
	if !json.Valid(s) {
		return dst, errTrailing
	}
	if !p.Unchecked {
		var err error
		if p.growth, err = check(s, p.growth); err != nil {
			return dst, err
		}
	}
	if p.MaxSlowBytes > 0 && len(s) > p.MaxSlowBytes {
		return dst, fmt.Errorf("a jsonb value of more than %d bytes cannot have more than %d levels, or numbers that expand by more than %d MiB",
			p.MaxSlowBytes, maxFastDepth, MaxGrowth>>20)
	}
	const treeFactor = 32
	tree := treeFactor * int64(len(s))
	if err := p.Memory.Reserve(tree); err != nil {
		return dst, err
	}
	defer p.Memory.Release(tree)
	v, err := Decode(s)
	if err != nil {
		return dst, err
	}
	return Append(dst, v), nil
}

// AppendPrefix is the fast path of Append for the value at the start of s. It returns the position
// after the value. It returns dst and -1 if the value is invalid or is nested too deeply, which is
// always the case beyond maxDepth levels, or if p.Memory is exhausted.
func (p *Parser) AppendPrefix(dst, s []byte, maxDepth int) (out []byte, end int) {
	c := canonicalizers.Get().(*canonicalizer)
	c.src, c.out, c.members, c.keys, c.growth = s, dst, c.members[:0], c.keys[:0], p.growth
	c.memory, c.reserved, c.lenient = p.Memory, 0, p.Unchecked
	end = c.value(skipSpace(s, 0), min(maxDepth, maxFastDepth))
	p.shortage, c.shortage = c.shortage, nil
	if c.reserved > 0 {
		c.memory.Release(c.reserved)
		c.members = nil // the next document would reuse them without paying
	}
	small := len(c.out)-len(dst) <= maxPooledDocument && cap(c.unsorted) <= maxPooledDocument
	if end >= 0 {
		dst, p.growth = c.out, c.growth
	}
	if c.src, c.out, c.memory = nil, nil, nil; small {
		canonicalizers.Put(c)
	}
	return dst, end
}

const (
	maxPooledDocument = 1 << 20
	// maxFastDepth is the deepest nesting that the single-pass canonicalizer handles. The limit
	// bounds its cost, because sorting keys can move a byte once per enclosing object. It is high
	// enough for any JSON record of a stream.
	maxFastDepth = 256
	// manyMembers is the number of members from which their memory matters.
	manyMembers = 1024
)

var canonicalizers = sync.Pool{New: func() any { return new(canonicalizer) }}

// canonicalizer converts a document in one pass, without building a tree. Its methods take the
// position of a token in src and return the position after it; depth is the nesting that is still
// allowed. They return -1 for invalid JSON or UTF-8, deep nesting and input that fails Check.
type canonicalizer struct {
	src, out []byte
	members  []memberSpan // a stack with the members of all open objects
	keys     []byte       // the decoded form of keys that are escaped or not ASCII
	unsorted []byte
	growth   int
	memory   *resource.Account
	reserved int64 // bytes reserved for members
	shortage error // from a reservation that has failed
	lenient  bool  // of the rules of Check, only MaxGrowth applies
}

// memberSpan locates `"key": value` in the output. The decoded key has keyLen bytes and starts at
// src[keyAt], or at keys[^keyAt] if keyAt is negative.
type memberSpan struct{ start, end, keyAt, keyLen int }

const spanBytes = int(unsafe.Sizeof(memberSpan{}))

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
	switch c.peek(i) {
	case '"':
		return c.string(i)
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

// digits skips a run of digits and returns the position after it, or -1 if there is no digit at
// start.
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
	if exponent || len(text) > column.MaxNumericScale {
		var err error
		if c.growth, err = checkNumber(bytes.TrimPrefix(text, []byte("-")), c.growth); err != nil && (!c.lenient || c.growth > MaxGrowth) {
			return -1
		}
	}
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
		// Test eight bytes at once (SWAR). A borrow in the subtractions can cause false positives,
		// but only in bytes after a true match, so the lowest flagged byte is correct.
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

func (c *canonicalizer) string(start int) int {
	for i := start + 1; i >= 0; start = i {
		end, ascii := SkipUnescaped(c.src, i)
		switch next := c.peek(end); {
		case !ascii && !utf8.Valid(c.src[i:end]):
			return -1
		case next == '"':
			c.out = append(c.out, c.src[start:end+1]...)
			return end + 1
		case next != '\\':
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
	r, end := codePoint(c.src, i)
	if r <= 0 && (!c.lenient || codeUnit(c.src, i) < 0) {
		return -1
	}
	if r < 0 { // an unpaired surrogate
		r, end = utf8.RuneError, i+len(`\uXXXX`)
	}
	var buf [8]byte
	quoted := AppendString(buf[:0], string(r))
	c.out = append(c.out, quoted[1:len(quoted)-1]...)
	return end
}

func (c *canonicalizer) array(i, depth int) int {
	if depth <= 0 {
		return -1
	}
	c.out = append(c.out, '[')
	i = skipSpace(c.src, i+1)
	for first := true; c.peek(i) != ']'; first = false {
		if !first {
			i = c.separator(i, ',')
		}
		if i = c.value(i, depth-1); i < 0 {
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
	if depth <= 0 {
		return -1
	}
	c.out = append(c.out, '{')
	base, start, sorted, compactAt := len(c.members), len(c.out), true, manyMembers
	for i = skipSpace(c.src, i+1); c.peek(i) != '}'; i = skipSpace(c.src, i) {
		first := len(c.members) == base
		if !first {
			i = c.separator(i, ',')
		}
		m := memberSpan{start: len(c.out)}
		if c.peek(i) != '"' {
			return -1
		}
		if i = c.key(i, &m); i < 0 {
			return -1
		}
		if i = c.value(c.separator(skipSpace(c.src, i), ':'), depth-1); i < 0 {
			return -1
		}
		m.end = len(c.out)
		sorted = sorted && (first || c.compare(c.members[len(c.members)-1], m) < 0)
		if len(c.members) == cap(c.members) && !c.growMembers() {
			return -1
		}
		if c.members = append(c.members, m); !sorted && len(c.members)-base >= compactAt {
			compactAt = c.compactMembers(base)
		}
	}
	if !sorted {
		c.rewriteMembers(start, c.sortMembers(c.members[base:]))
	}
	c.members, c.out = c.members[:base], append(c.out, '}')
	return i + 1
}

// growMembers doubles the capacity of c.members. It returns false if c.memory is exhausted.
func (c *canonicalizer) growMembers() bool {
	n := max(2*len(c.members), 16)
	if bytes := int64(n * spanBytes); n > manyMembers {
		if c.memory == nil {
			resource.CheckUncharged(uint64(bytes))
		}
		if c.shortage = c.memory.Reserve(bytes); c.shortage != nil {
			return false
		}
		c.reserved += bytes
	}
	c.members = append(make([]memberSpan, 0, n), c.members...)
	return true
}

// compactMembers forgets the overwritten members of the open object that starts at c.members[base], because a
// span is six times as large as the shortest member. It returns the number of members at which to compact again,
// which is high enough that sorting the same keys repeatedly does not take quadratic time.
func (c *canonicalizer) compactMembers(base int) int {
	unique, keyBytes := c.sortMembers(c.members[base:]), 0
	for _, m := range unique {
		keyBytes += m.keyLen
	}
	c.members = c.members[:base+len(unique)]
	return 2*len(unique) + max(keyBytes/spanBytes, manyMembers)
}

// key copies the object key at src[i] to the output, and records in m where to find the unescaped
// key for sorting.
func (c *canonicalizer) key(i int, m *memberSpan) int {
	if end, ascii := SkipUnescaped(c.src, i+1); ascii && c.peek(end) == '"' {
		m.keyAt, m.keyLen = i+1, end-i-1
		c.out = append(c.out, c.src[i:end+1]...)
		return end + 1
	}
	if i = c.string(i); i >= 0 {
		key := jsontext.Unquote(c.out[m.start:])
		m.keyAt, m.keyLen = ^len(c.keys), len(key)
		c.keys = append(c.keys, key...)
	}
	return i
}

func (c *canonicalizer) compare(a, b memberSpan) int {
	if a.keyLen != b.keyLen {
		return a.keyLen - b.keyLen
	}
	return bytes.Compare(c.keyOf(a), c.keyOf(b))
}

func (c *canonicalizer) keyOf(m memberSpan) []byte {
	if m.keyAt < 0 {
		return c.keys[^m.keyAt:][:m.keyLen]
	}
	return c.src[m.keyAt:][:m.keyLen]
}

// sortSpans sorts object members stably by key. It uses insertion sort with an inline length
// comparison where it can, because most objects are small and their keys differ in length.
func (c *canonicalizer) sortSpans(members []memberSpan) {
	const maxInsertionSort = 24
	if len(members) > maxInsertionSort {
		slices.SortFunc(members, func(a, b memberSpan) int { return cmp.Or(c.compare(a, b), a.start-b.start) })
		return
	}
	for i, m := range members {
		for ; i > 0 && (members[i-1].keyLen > m.keyLen || members[i-1].keyLen == m.keyLen && c.compare(members[i-1], m) > 0); i-- {
			members[i] = members[i-1]
		}
		members[i] = m
	}
}

// sortMembers sorts members by key in place. Of duplicate keys, it keeps the last.
func (c *canonicalizer) sortMembers(members []memberSpan) []memberSpan {
	c.sortSpans(members)
	unique := members[:0]
	for i, m := range members {
		if i+1 == len(members) || m.keyLen != members[i+1].keyLen || c.compare(m, members[i+1]) != 0 {
			unique = append(unique, m)
		}
	}
	return unique
}

// rewriteMembers replaces the output from start on with the given members of it.
func (c *canonicalizer) rewriteMembers(start int, members []memberSpan) {
	c.unsorted = append(c.unsorted[:0], c.out[start:]...)
	out := c.out[:start]
	for i, m := range members {
		if i > 0 {
			out = append(out, ',', ' ')
		}
		out = append(out, c.unsorted[m.start-start:m.end-start]...)
	}
	c.out = out
}
