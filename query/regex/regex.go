// Package regex implements PostgreSQL's regular expressions on top of Go's regexp package. The
// match semantics differ from Go's: PostgreSQL picks the leftmost-longest match, or the shortest if
// the expression is non-greedy, and assigns submatches by the greediness of each subexpression from
// left to right.
//
// A pattern is parsed into a tree (parse.go) and translated to Go's syntax, and Go's engine locates
// the overall match. Submatches are found by recursively splitting that match at offsets that both
// a forward and a reverse NFA accept (dissect.go). Once an expression has been used often, DFAs
// replace both for ASCII input (dfa.go).
package regex

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"sync"
	"sync/atomic"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/saferegexp"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/internal/substring"
)

// Regexp is a compiled expression. It is safe for concurrent use.
type Regexp struct {
	test    *regexp.Regexp // the pattern compiled by package regexp, with leftmost-first (Perl) semantics
	longest *regexp.Regexp // Go's engine with leftmost-longest semantics
	// resumed returns a variant of the expression that first consumes one arbitrary character and
	// captures the original match as group 1. run.firstFrom uses it to resume a search in the
	// middle of a string.
	resumed func() (*regexp.Regexp, error)
	root    *node
	groups  int
	cost    int    // approximate worst-case steps per input character
	flags   string // Go flags, prepended to each subexpression
	linear  *linear

	goSyntax     string
	onePassBytes int // see saferegexp.Compiler.CompileParsed
	foldedRanges int // see saferegexp.FoldedRanges

	// lazy is true if the shortest match wins. anchored is true if the pattern has zero-width
	// assertions.
	lazy, anchored bool
	// words is true if the pattern has word boundaries, which Go supports only for ASCII.
	words bool
	// whole returns the forward automaton of root.
	whole func() *automaton
	// unanchored returns a DFA that finds a match starting at any offset, or nil if the DFA would
	// be too large.
	unanchored func() *dfa
	// required returns a literal that every match must contain. The literal may be empty.
	required func() []byte
	// searches counts the searches until it reaches hotSearches, when DFAs are enabled. transitions
	// is the total size of the DFAs, which maxTransitions limits.
	searches, transitions atomic.Int32
	automatonBytes        atomic.Int64 // see maxAutomatonBytes

	// OnGrowth, if not nil, is called after a search has increased Bytes. It must be set before the Regexp is shared.
	OnGrowth func()
}

// maxBytes is the maximum length of a pattern.
const maxBytes = 32 << 10

// maxThreadSlots limits the capture group positions, 16 bytes each, that all NFA threads of one
// search can hold.
const maxThreadSlots = 1 << 21

func tooComplex() error {
	return sqlerr.New(sqlerr.InvalidRegexp, "invalid regular expression: regular expression is too complex")
}

// requiredLiteral returns the longest case-sensitive ASCII string of at least two bytes at the top
// level of an expression in Go's syntax, or nil. Searching for it is much faster than running a DFA.
func requiredLiteral(text string) (longest []byte) {
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil || tree.Op != syntax.OpConcat {
		return nil
	}
	for _, x := range tree.Sub {
		if x.Op == syntax.OpLiteral && x.Flags&syntax.FoldCase == 0 && len(x.Rune) > max(len(longest), 1) && slices.Max(x.Rune) < utf8.RuneSelf {
			longest = []byte(string(x.Rune))
		}
	}
	return longest
}

// slow reports whether the search of n bytes can take so long that it must be stoppable.
func (re *Regexp) slow(n int) bool { return n >= largeText || n*re.cost >= maxUncheckedSteps }

// Compile parses an advanced regular expression (ARE) with the flags of PostgreSQL's regexp
// functions: i, c, n, m, s, p, w, x and q. It rejects back references, lookaround and collating
// elements as unsupported.
func Compile(pattern, flags string) (*Regexp, error) {
	if max(len(pattern), len(flags)) > maxBytes {
		return nil, sqlerr.New(sqlerr.InvalidRegexp, "invalid regular expression: longer than %d bytes", maxBytes)
	}
	re, err := parse(pattern, flags)
	if err != nil {
		return nil, err
	}
	if re.foldedRanges = saferegexp.FoldedRanges(re.flags + pattern); re.foldedRanges > saferegexp.MaxFoldedRanges {
		return nil, tooComplex()
	}
	text := re.flags + re.root.text(true)
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, invalid(message(err))
	}
	// Estimate the worst-case time and memory of a search. Package regexp runs up to one NFA thread
	// per instruction, and each thread stores the positions of all capture groups.
	size := saferegexp.ProgramSize(tree)
	re.goSyntax, re.cost = text, size*(1+re.groups/16)
	if size > saferegexp.MaxInstructions || size*(re.groups+1) > maxThreadSlots {
		return nil, tooComplex()
	}
	if re.test, re.onePassBytes, err = new(saferegexp.Compiler).CompileParsed(text, tree); err != nil {
		return nil, invalid(message(err))
	}
	longest := *re.test
	re.longest = &longest
	re.longest.Longest()
	re.resumed = sync.OnceValues(func() (*regexp.Regexp, error) { return regexp.Compile("(?s:.)(" + text + ")") })
	re.lazy = re.root.preference() == lazy
	re.anchored = re.root.hasAnchor()
	re.words = re.root.hasWordBoundary()
	re.linear = newLinear(text)
	re.required = sync.OnceValue(func() []byte { return requiredLiteral(text) })
	re.whole = sync.OnceValue(func() *automaton { return newAutomaton(re.flags+re.root.text(false), false) })
	re.unanchored = sync.OnceValue(func() *dfa {
		a := re.whole()
		if a.prog.StartCond()&syntax.EmptyBeginText == 0 {
			a = newAutomaton(re.flags+"(?s:.)*(?:"+re.root.text(false)+")", false)
		}
		return a.determinize(re)
	})
	return re, nil
}

// Compiler compiles the expressions of one value, such as a jsonpath, and limits their total cost. The zero value is
// ready to use.
type Compiler struct{ bytes, foldedRanges int }

// Compile is like the function Compile.
func (c *Compiler) Compile(pattern, flags string) (*Regexp, error) {
	const maxTotalBytes = 16 << 20
	re, err := Compile(pattern, flags)
	if err != nil {
		return nil, err
	}
	c.bytes += re.Bytes()
	c.foldedRanges += re.foldedRanges
	if c.bytes > maxTotalBytes || c.foldedRanges > saferegexp.MaxFoldedRanges {
		return nil, tooComplex()
	}
	return re, nil
}

// GoSyntax returns the expression translated for Go's regexp package.
func (re *Regexp) GoSyntax() string { return re.goSyntax }

// Bytes estimates the memory of re. It grows as searches build automata.
func (re *Regexp) Bytes() int {
	const bytesPerStep = 256
	return bytesPerStep*re.cost + 8*len(re.goSyntax) + re.onePassBytes + int(re.automatonBytes.Load()) + 4*int(re.transitions.Load())
}

func (re *Regexp) reportGrowth() {
	if re.OnGrowth != nil {
		re.OnGrowth()
	}
}

// Groups returns the number of capture groups.
func (re *Regexp) Groups() int { return re.groups }

// MatchUntil reports whether a part of src matches. A long search calls stop, which may be nil,
// periodically and ends with its error.
func (re *Regexp) MatchUntil(src []byte, stop func() error) (bool, error) {
	if re.useDFA(len(src)) {
		// This fast path uses its own run value, which stays on the stack. The run of the general
		// search below is heap-allocated.
		if r := (run{stop: stop}); !r.tick(len(src)) || !substring.Contains(src, re.required()) {
			return false, r.err
		}
		if found, ok := re.unanchored().matchPrefix(src); ok {
			return found, nil
		}
	}
	r := run{re: re, src: src, stop: stop}
	switch {
	case re.words:
		start, _ := r.search(0)
		return start >= 0, r.err
	case stop != nil && re.slow(len(src)):
		start, _ := r.span(0)
		return start >= 0, r.err
	}
	ok := r.tick(len(src)*re.cost) && re.test.Match(src)
	return ok, r.err
}

// Find searches for the first match at or after byte offset from. It stores the start and end
// offsets of the match and of each group in m, using -1 for unmatched groups. A long search
// periodically calls stop, which may be nil, and returns its error.
func (re *Regexp) Find(src []byte, from int, m []int, stop func() error) (bool, error) {
	for i := range m {
		m[i] = -1
	}
	if re.linear != nil && from == 0 && utf8.Valid(src) {
		return re.linear.find(src, m), nil
	}
	useDFA := re.useDFA(len(src))
	if useDFA && re.groups == 0 {
		// This fast path uses its own run value, which stays on the stack. The run of the general
		// search below is heap-allocated.
		r := run{re: re, src: src, stop: stop}
		var ok bool
		if m[0], m[1], ok = re.whole().determinize(re).span(&r, from); ok {
			return m[0] >= 0 && r.err == nil, r.err
		}
		useDFA = false
	}
	r := run{re: re, src: src, m: m, stop: stop, useDFA: useDFA}
	start, end := r.span(from)
	if start < 0 || r.err != nil {
		return false, r.err
	}
	m[0], m[1] = start, end
	if re.groups > 0 {
		r.dissect(re.root, start, end)
	}
	return r.err == nil, r.err
}

// All calls f for each match at or after byte offset from, until f returns false. m is valid only
// during the call. After an empty match, the search advances by one character.
func (re *Regexp) All(src []byte, from int, stop func() error, f func(m []int) (more bool, err error)) error {
	m := make([]int, 2*(re.groups+1))
	// Each search counts its own steps, and may end before it has called stop.
	const stepsPerMatch = stepsPerCancelCheck / 64
	all := run{stop: stop}
	for from <= len(src) {
		if !all.tick(stepsPerMatch) {
			return all.err
		}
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
