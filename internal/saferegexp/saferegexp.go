// Package saferegexp runs regular expressions in Go's syntax that come from users. It bounds their
// compiled size, and lets the caller stop a long match, which package regexp does not.
package saferegexp

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

const (
	// maxBytes is the maximum length of a pattern.
	maxBytes = 32 << 10
	// MaxInstructions limits the total size of the patterns of one Compiler.
	MaxInstructions = 100_000
	// MaxFoldedRanges limits the sum of FoldedRanges over the patterns of one query.
	MaxFoldedRanges = 64
	// maxUnicodeClasses limits the classes such as \pL in the patterns of one Compiler. Each takes up to 6 kB.
	maxUnicodeClasses = 512
	// maxOnePassBytes limits the estimated size of the one-pass programs of one Compiler.
	maxOnePassBytes = 1 << 20
	// maxUncheckedSteps bounds the work of a match that cannot be stopped.
	maxUncheckedSteps = 1 << 20
)

// Compiler compiles the patterns of one query. The zero value is ready to use.
type Compiler struct{ instructions, foldedRanges, unicodeClasses, onePassBytes int }

// Compile compiles a pattern. It fails if the patterns of the Compiler become too large in total.
func (c *Compiler) Compile(pattern string) (*Regexp, error) {
	if len(pattern) > maxBytes {
		return nil, fmt.Errorf("the pattern is longer than %d bytes", maxBytes)
	}
	if c.foldedRanges += FoldedRanges(pattern); c.foldedRanges > MaxFoldedRanges {
		return nil, errors.New("the patterns have too many wide character ranges to ignore case")
	}
	if c.unicodeClasses += strings.Count(pattern, `\p`) + strings.Count(pattern, `\P`); c.unicodeClasses > maxUnicodeClasses {
		return nil, fmt.Errorf("the patterns have more than %d Unicode classes", maxUnicodeClasses)
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil, err
	}
	size := ProgramSize(tree)
	if c.instructions += size; c.instructions > MaxInstructions {
		return nil, fmt.Errorf("the patterns compile to more than %d instructions", MaxInstructions)
	}
	re, _, err := c.CompileParsed(pattern, tree)
	return &Regexp{re, size}, err
}

// CompileParsed compiles a pattern whose size the caller has checked, given its syntax tree. It also returns an
// estimate of the bytes that the result takes for a one-pass program.
//
// Package regexp builds such a program for a pattern that starts with ^, and can copy all character classes into
// every instruction. If that takes too much memory, CompileParsed prevents it with a leading empty group.
func (c *Compiler) CompileParsed(pattern string, tree *syntax.Regexp) (_ *regexp.Regexp, onePassBytes int, _ error) {
	const bytesPerRune = 8
	if runes, anchored := countRunes(tree); anchored {
		onePassBytes = bytesPerRune * runes * ProgramSize(tree)
	}
	if c.onePassBytes+onePassBytes > maxOnePassBytes {
		pattern, onePassBytes = "(?:)"+pattern, 0
	}
	c.onePassBytes += onePassBytes
	re, err := regexp.Compile(pattern)
	return re, onePassBytes, err
}

// countRunes counts the runes that the literals and classes of x store, and reports whether x contains ^.
func countRunes(x *syntax.Regexp) (runes int, anchored bool) {
	runes, anchored = len(x.Rune), x.Op == syntax.OpBeginText
	for _, sub := range x.Sub {
		subRunes, subAnchored := countRunes(sub)
		runes, anchored = runes+subRunes, anchored || subAnchored
	}
	return runes, anchored
}

// ignoresCase matches the flag i, and wideRange matches the end of a range that may be far beyond ASCII.
var ignoresCase, wideRange = regexp.MustCompile(`\(\?[a-zA-Z]*i`), regexp.MustCompile(`-(\\?[^\x00-\x{1ff}]|\\[xuU]\{?[[:xdigit:]]{4})`)

// FoldedRanges counts the wide ranges of a pattern that ignores case, up to MaxFoldedRanges + 1. The parser visits
// every character of such a range, which takes milliseconds and cannot be interrupted.
func FoldedRanges(pattern string) int {
	if !strings.Contains(pattern, "-") || !ignoresCase.MatchString(pattern) {
		return 0
	}
	return len(wideRange.FindAllStringIndex(pattern, MaxFoldedRanges+1))
}

// ProgramSize estimates the number of instructions that a parsed pattern compiles to.
func ProgramSize(x *syntax.Regexp) int {
	size := 1
	if x.Op == syntax.OpLiteral {
		size = len(x.Rune)
	}
	for _, sub := range x.Sub {
		size += ProgramSize(sub)
	}
	if x.Op == syntax.OpRepeat {
		size *= max(x.Min, x.Max, 1)
	}
	return size
}

// Regexp is a compiled pattern. It is safe for concurrent use.
type Regexp struct {
	re   *regexp.Regexp
	size int // instructions, and hence the most steps per input character
}

// LiteralPrefix returns a string with which every match begins.
func (r *Regexp) LiteralPrefix() string {
	prefix, _ := r.re.LiteralPrefix()
	return prefix
}

// Match reports whether text contains a match. A long search ends as soon as stop returns an error.
// The result is then meaningless, so the caller must call stop again before it uses the result.
func (r *Regexp) Match(text []byte, stop func() error) bool {
	if len(text)*r.size <= maxUncheckedSteps {
		return r.re.Match(text)
	}
	return r.re.MatchReader(&reader{text, stop})
}

// reader is an io.RuneReader that ends early if stop returns an error.
type reader struct {
	rest []byte
	stop func() error
}

func (r *reader) ReadRune() (rune, int, error) {
	if len(r.rest) == 0 || r.stop() != nil {
		return 0, 0, io.EOF
	}
	c, n := utf8.DecodeRune(r.rest)
	r.rest = r.rest[n:]
	return c, n, nil
}
