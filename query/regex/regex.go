// Package regex finds texts by PostgreSQL's regular expressions. They differ from
// Go's in what a match is: among the matches that begin first the longest one counts,
// or the shortest where the expression prefers that, and what a part of it matches
// follows from the greediness of the parts before it.
//
// An expression is parsed into a tree (parse.go) whose texts are in Go's syntax. Go's
// automata tell whether and where it matches; the parts of a match are found by
// cutting it at places that the parts on both sides can reach (dissect.go).
package regex

import (
	"regexp"
	"regexp/syntax"
	"sync"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Regexp is a compiled expression. It is safe for concurrent use.
type Regexp struct {
	test    *regexp.Regexp // whether it matches
	longest *regexp.Regexp // where, for expressions that prefer the longest match
	// resumed matches any character and then, as group 1, the expression. See run.firstFrom.
	resumed func() (*regexp.Regexp, error)
	root    *node
	groups  int
	cost    int    // the approximate number of steps for each character, at worst
	flags   string // Go's, as a prefix of the text of each part
	linear  *linear
	// lazy tells that the shortest match counts, anchored that the text around a
	// place decides what matches there.
	lazy, anchored bool
	// words tells that it looks for the ends of words, which Go knows for ASCII only.
	words bool
}

// maxBytes bounds the text of a pattern.
const maxBytes = 32 << 10

// maxThreadSlots bounds the group positions, of 16 bytes each, that one search can hold.
const maxThreadSlots = 1 << 21

// programSize estimates the instructions of an expression in Go's syntax, or returns 0 if the
// expression is invalid.
func programSize(text string) int {
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return 0
	}
	return treeSize(tree)
}

func treeSize(x *syntax.Regexp) int {
	size := 1
	if x.Op == syntax.OpLiteral {
		size = len(x.Rune)
	}
	for _, sub := range x.Sub {
		size += treeSize(sub)
	}
	if x.Op == syntax.OpRepeat {
		size *= max(x.Min, x.Max, 1)
	}
	return size
}

// slow reports whether the search of n bytes can take so long that it must be stoppable.
func (re *Regexp) slow(n int) bool { return n >= largeText || n*re.cost >= maxUncheckedSteps }

// Compile reads an advanced regular expression (ARE); flags are those of the regexp
// functions: i, c, n, m, s, p, w, x, q. Back references, lookaround and collating
// elements are refused by name.
func Compile(pattern, flags string) (*Regexp, error) {
	if len(pattern) > maxBytes {
		return nil, sqlerr.New(sqlerr.InvalidRegexp, "invalid regular expression: longer than %d bytes", maxBytes)
	}
	re, err := parse(pattern, flags)
	if err != nil {
		return nil, err
	}
	text := re.flags + re.root.text(true)
	// Go's automaton has up to one thread per instruction, and each thread records every group.
	size := programSize(text)
	re.cost = size * (1 + re.groups/16)
	if size*(re.groups+1) > maxThreadSlots {
		return nil, sqlerr.New(sqlerr.InvalidRegexp, "invalid regular expression: regular expression is too complex")
	}
	if re.test, err = regexp.Compile(text); err != nil {
		return nil, sqlerr.New(sqlerr.InvalidRegexp, "invalid regular expression: %s", message(err))
	}
	longest := *re.test
	re.longest = &longest
	re.longest.Longest()
	re.resumed = sync.OnceValues(func() (*regexp.Regexp, error) { return regexp.Compile("(?s:.)(" + text + ")") })
	re.lazy = re.root.preference() == lazy
	re.anchored = re.root.looksAround()
	re.words = re.root.looksForWords()
	re.linear = newLinear(text)
	return re, nil
}

// Go returns the expression as Go has it, which matches the same texts.
func (re *Regexp) Go() *regexp.Regexp { return re.test }

// Groups is the number of groups in parentheses.
func (re *Regexp) Groups() int { return re.groups }

// MatchUntil reports whether a part of src matches. A long search calls stop, which may be nil,
// periodically and ends with its error.
func (re *Regexp) MatchUntil(src []byte, stop func() error) (bool, error) {
	r := run{re: re, src: src, stop: stop}
	switch {
	case re.words:
		start, _ := r.search(0)
		return start >= 0, r.err
	case stop != nil && re.slow(len(src)):
		start, _ := r.span(0)
		return start >= 0, r.err
	}
	ok := r.goOn(len(src)*re.cost) && re.test.Match(src)
	return ok, r.err
}

// Find looks for the first match at or after position from. It fills m, which has two
// places for the match and two for each group, with where they begin and end, -1 for
// groups without a part. A long search asks stop now and then and ends with its error;
// it may be nil.
func (re *Regexp) Find(src []byte, from int, m []int, stop func() error) (bool, error) {
	for i := range m {
		m[i] = -1
	}
	if re.linear != nil && from == 0 && utf8.Valid(src) {
		return re.linear.find(src, m), nil
	}
	r := run{re: re, src: src, m: m, stop: stop}
	start, end := r.span(from)
	if start < 0 || r.err != nil {
		return false, r.err
	}
	m[0], m[1] = start, end
	if re.groups > 0 {
		r.part(re.root, start, end)
	}
	return r.err == nil, r.err
}

// All calls f with each match from position from on, one after the other, until f
// returns false; m is valid during the call. After an empty match the search goes on
// one character further.
func (re *Regexp) All(src []byte, from int, stop func() error, f func(m []int) (more bool, err error)) error {
	m := make([]int, 2*(re.groups+1))
	for from <= len(src) {
		ok, err := re.Find(src, from, m, stop)
		if !ok || err != nil {
			return err
		}
		if ok, err = f(m); !ok || err != nil {
			return err
		}
		from = m[1]
		if m[0] == m[1] {
			_, n := utf8.DecodeRune(src[from:])
			from += max(n, 1)
		}
	}
	return nil
}
