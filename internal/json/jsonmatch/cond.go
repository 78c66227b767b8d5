package jsonmatch

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/saferegexp"
)

// Op is the kind of a condition.
type Op uint8

// The kinds of conditions.
const (
	OpTest Op = iota // Path leads to a scalar that passes Test
	OpAnd
	OpOr
	OpNot // true if Args[0] is false whichever array elements its paths select
)

// Cond is a condition over a JSON document. It is read-only once parsed and
// safe for concurrent use.
type Cond struct {
	Op   Op
	Args []*Cond // operands of OpAnd, OpOr and OpNot
	Path Path    // set for OpTest
	Test Test    // set for OpTest

	atom int // index of this test within the condition
}

// Test is a predicate on a scalar's text: a string without quotes, or a literal as written.
type Test interface {
	// Match reports whether text passes. The result is meaningless if stop returns an error.
	Match(text []byte, stop func() error) bool
}

type (
	// Exists matches every scalar, and so tests only that the path has a value.
	Exists struct{}
	// Equals matches the strings in Values. Not negates it.
	Equals struct {
		Values map[string]bool
		Not    bool
	}
	// Range matches values between two bounds. Not negates it. Numeric bounds match only numbers;
	// strings compare bytewise.
	Range struct {
		Lo, Hi         *Bound // nil is unbounded
		LoOpen, HiOpen bool
		Not            bool
	}
	// Matches matches strings that contain Pattern. Not negates it.
	Matches struct {
		Pattern *saferegexp.Regexp
		Not     bool
	}
)

// Bound is one end of a range.
type Bound struct {
	Text     string
	IsNumber bool
	num      number
}

// Match implements Test.
func (Exists) Match([]byte, func() error) bool { return true }

// Match implements Test.
func (e *Equals) Match(text []byte, _ func() error) bool { return e.Values[string(text)] != e.Not }

// Match implements Test.
func (m *Matches) Match(text []byte, stop func() error) bool {
	return m.Pattern.Match(text, stop) != m.Not
}

// Match implements Test.
func (r *Range) Match(text []byte, stop func() error) bool {
	const longBytes = 4 << 10 // parsing a number takes time in proportion to its length
	if len(text) > longBytes && stop() != nil {
		return false
	}
	lo, ok := compareBound(text, r.Lo, 1)
	if !ok {
		return false
	}
	hi, ok := compareBound(text, r.Hi, -1)
	if !ok {
		return false
	}
	in := (lo > 0 || lo == 0 && !r.LoOpen) && (hi < 0 || hi == 0 && !r.HiOpen)
	return in != r.Not
}

// compareBound compares text with b. If b is nil, it returns the argument absent as the result. ok
// is false if the bound is a number but text is not.
func compareBound(text []byte, b *Bound, absent int) (c int, ok bool) {
	switch {
	case b == nil:
		return absent, true
	case !b.IsNumber:
		return bytes.Compare(text, []byte(b.Text)), true
	}
	n, ok := parseNumber(string(text))
	return n.compare(b.num), ok
}

// number is an exact int64 or else a float64.
type number struct {
	i     int64
	f     float64
	whole bool
}

func parseNumber(s string) (number, bool) {
	if i, err := strconv.ParseInt(s, 10, 64); err == nil {
		return number{i: i, f: float64(i), whole: true}, true
	}
	f, err := strconv.ParseFloat(s, 64)
	if err != nil || f != f || strings.ContainsAny(s, "xXpP_nN") {
		return number{}, false // not a JSON number
	}
	return number{f: f}, true
}

func (n number) compare(m number) int {
	switch {
	case n.whole && m.whole && n.i < m.i || !(n.whole && m.whole) && n.f < m.f:
		return -1
	case n.whole && m.whole && n.i > m.i || !(n.whole && m.whole) && n.f > m.f:
		return 1
	}
	return 0
}

// Tests calls f for every test in the condition.
func (c *Cond) Tests(f func(*Cond)) {
	if c.Op == OpTest {
		f(c)
	}
	for _, a := range c.Args {
		a.Tests(f)
	}
}

// Joins reports whether, for every AND in c, the arrays that its operands refer to are nested in
// one another, like $.a[*] and $.a[*].b[*]. Flattening that single chain of arrays is then enough
// to evaluate c.
func (c *Cond) Joins() bool {
	_, ok := c.arrays()
	return ok
}

// arrays returns the encoded paths (Path.Key) of the JSON arrays whose elements c tests. ok is
// false if an AND combines two arrays of which neither is nested in the other.
func (c *Cond) arrays() (keys []string, ok bool) {
	switch c.Op {
	case OpTest:
		if n := c.Path.lastArray(); n > 0 {
			keys = append(keys, c.Path[:n].Key())
		}
		return keys, true
	case OpNot:
		// NOT is evaluated once for the whole document rather than per array element, so its
		// operand's arrays do not count.
		_, ok := c.Args[0].arrays()
		return nil, ok
	}
	for _, a := range c.Args {
		k, ok := a.arrays()
		if !ok || c.Op == OpAnd && !nested(keys, k) {
			return nil, false
		}
		keys = append(keys, k...)
	}
	return keys, true
}

// nested reports whether, for every pair of encoded array paths from a and b, one is a prefix of
// the other, like $.a[*] and $.a[*].b[*].
func nested(a, b []string) bool {
	for _, x := range a {
		for _, y := range b {
			if !strings.HasPrefix(x, y) && !strings.HasPrefix(y, x) {
				return false
			}
		}
	}
	return true
}
