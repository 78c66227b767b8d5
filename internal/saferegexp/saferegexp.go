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
	// maxUncheckedSteps bounds the work of a match that cannot be stopped.
	maxUncheckedSteps = 1 << 20
)

// Compiler compiles the patterns of one query. The zero value is ready to use.
type Compiler struct{ instructions int }

// Compile compiles a pattern. It fails if the patterns of the Compiler become too large in total.
func (c *Compiler) Compile(pattern string) (*Regexp, error) {
	if len(pattern) > maxBytes {
		return nil, fmt.Errorf("the pattern is longer than %d bytes", maxBytes)
	}
	if FoldsTooMuch(pattern) {
		return nil, errors.New("the pattern has too many wide character ranges to ignore case")
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil, err
	}
	size := ProgramSize(tree)
	if c.instructions += size; c.instructions > MaxInstructions {
		return nil, fmt.Errorf("the patterns compile to more than %d instructions", MaxInstructions)
	}
	re, err := regexp.Compile(pattern)
	return &Regexp{re, size}, err
}

// ignoresCase matches the flag i, and wideRange matches the end of a range that may be far beyond ASCII.
var ignoresCase, wideRange = regexp.MustCompile(`\(\?[a-zA-Z]*i`), regexp.MustCompile(`-(\\?[^\x00-\x{1ff}]|\\[xuU]\{?[[:xdigit:]]{4})`)

// FoldsTooMuch reports whether parsing a pattern could take seconds. To ignore case, the parser visits every
// character of a range, and it cannot be interrupted.
func FoldsTooMuch(pattern string) bool {
	const maxRanges = 64
	return strings.Count(pattern, "-") > maxRanges && ignoresCase.MatchString(pattern) && len(wideRange.FindAllStringIndex(pattern, maxRanges+1)) > maxRanges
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
