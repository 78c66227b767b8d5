package regex

import (
	"bytes"
	"regexp/syntax"
)

// linear is a fast matcher for start-anchored patterns whose repetitions never backtrack, such as
// ^https?://(?:www\.)?([^/]+)/.*$. It supports literals, optional literals, groups, and repeated
// classes that are disjoint from the next literal. A class must contain all non-ASCII characters or
// none, so that matching can work on bytes.
type linear struct {
	steps []linearStep
}

// linearStep is one part of a pattern.
type linearStep struct {
	kind    linearKind
	literal []byte     // the text to match, for linearLiteral and linearOptional
	class   *[256]bool // linearRun: the bytes that match
	least   int        // linearRun: minimum length, 0 or 1
	except  int        // linearRun: the only byte outside the class, or -1
	slot    int        // linearMark: the capture slot
}

type linearKind uint8

const (
	linearLiteral  linearKind = iota
	linearOptional            // literal or nothing, preferring the literal
	linearRun                 // greedy repetition of a class
	linearMark                // begin or end of a group
	linearEnd                 // the end of the text
)

// maxOptional bounds the optional literals of a pattern: each may double the
// work.
const maxOptional = 4

// newLinear returns a linear matcher for a pattern in Go's syntax, or nil if the matcher does not
// support the pattern.
func newLinear(pattern string) *linear {
	re, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil
	}
	l := &linear{}
	re = re.Simplify()
	if re.Op != syntax.OpConcat || len(re.Sub) == 0 || re.Sub[0].Op != syntax.OpBeginText {
		return nil
	}
	for _, sub := range re.Sub[1:] {
		if !l.add(sub) {
			return nil
		}
	}
	if !l.neverBacktracks() {
		return nil
	}
	return l
}

// add appends the steps for re, or returns false if re is unsupported.
func (l *linear) add(re *syntax.Regexp) bool {
	switch re.Op {
	case syntax.OpLiteral:
		return l.addLiteral(re, linearLiteral)
	case syntax.OpQuest:
		return re.Flags&syntax.NonGreedy == 0 && re.Sub[0].Op == syntax.OpLiteral && l.addLiteral(re.Sub[0], linearOptional)
	case syntax.OpPlus, syntax.OpStar:
		class := byteClass(re.Sub[0])
		if class == nil || re.Flags&syntax.NonGreedy != 0 {
			return false
		}
		least := 0
		if re.Op == syntax.OpPlus {
			least = 1
		}
		l.steps = append(l.steps, linearStep{kind: linearRun, class: class, least: least, except: soleExcludedByte(class)})
		return true
	case syntax.OpCapture:
		l.steps = append(l.steps, linearStep{kind: linearMark, slot: 2 * re.Cap})
		ok := l.add(re.Sub[0])
		l.steps = append(l.steps, linearStep{kind: linearMark, slot: 2*re.Cap + 1})
		return ok
	case syntax.OpConcat:
		for _, sub := range re.Sub {
			if !l.add(sub) {
				return false
			}
		}
		return true
	case syntax.OpEndText:
		l.steps = append(l.steps, linearStep{kind: linearEnd})
		return true
	}
	return false
}

// soleExcludedByte returns the only byte outside class, or -1 if there is not exactly one.
func soleExcludedByte(class *[256]bool) int {
	other := -1
	for b, in := range class {
		switch {
		case in:
		case other >= 0:
			return -1
		default:
			other = b
		}
	}
	return other
}

func (l *linear) addLiteral(re *syntax.Regexp, kind linearKind) bool {
	l.steps = append(l.steps, linearStep{kind: kind, literal: []byte(string(re.Rune))})
	return re.Flags&syntax.FoldCase == 0
}

// byteClass converts a character class to a byte set. It returns nil if membership cannot be
// decided from a single byte.
func byteClass(re *syntax.Regexp) *[256]bool {
	ranges := re.Rune
	switch re.Op {
	case syntax.OpAnyChar:
		ranges = []rune{0, 0x10FFFF}
	case syntax.OpAnyCharNotNL:
		ranges = []rune{0, '\n' - 1, '\n' + 1, 0x10FFFF}
	case syntax.OpCharClass:
	case syntax.OpLiteral:
		if len(ranges) != 1 || re.Flags&syntax.FoldCase != 0 {
			return nil
		}
		ranges = []rune{ranges[0], ranges[0]}
	default:
		return nil
	}
	class := new([256]bool)
	wide := 0 // number of non-ASCII characters in the class
	for i := 0; i < len(ranges); i += 2 {
		for r := ranges[i]; r <= ranges[i+1] && r < 0x80; r++ {
			class[r] = true
		}
		if ranges[i+1] >= 0x80 {
			wide += int(ranges[i+1]-max(ranges[i], 0x80)) + 1
		}
	}
	switch wide {
	case 0:
	case 0x10FFFF - 0x80 + 1:
		for b := 0x80; b < 0x100; b++ {
			class[b] = true
		}
	default:
		return nil
	}
	return class
}

// neverBacktracks reports whether no repetition needs backtracking: each must be followed by the end or by a
// literal that starts outside its class. Optional literals also require an end anchor.
func (l *linear) neverBacktracks() bool {
	optional := 0
	for i := range l.steps {
		switch s := &l.steps[i]; s.kind {
		case linearOptional:
			optional++
		case linearRun:
			if !l.stops(s, i+1) {
				return false
			}
		}
	}
	last := len(l.steps) - 1
	return optional <= maxOptional && (optional == 0 || l.steps[last].kind == linearEnd)
}

func (l *linear) stops(run *linearStep, next int) bool {
	for ; next < len(l.steps); next++ {
		switch s := &l.steps[next]; s.kind {
		case linearMark:
			continue
		case linearEnd:
			return true
		case linearLiteral:
			return !run.class[s.literal[0]]
		default:
			return false
		}
	}
	return true
}

// find fills m as regexp.FindSubmatchIndex does; false means no match.
func (l *linear) find(src []byte, m []int) bool {
	for i := range m {
		m[i] = -1
	}
	end, ok := l.match(src, 0, 0, m)
	m[0], m[1] = 0, end
	return ok
}

// match runs l.steps[step:] against src[at:]. It returns the end offset of the match and whether
// there is one.
func (l *linear) match(src []byte, at, step int, m []int) (int, bool) {
	for ; step < len(l.steps); step++ {
		s := &l.steps[step]
		switch s.kind {
		case linearLiteral:
			if !bytes.HasPrefix(src[at:], s.literal) {
				return 0, false
			}
			at += len(s.literal)
		case linearOptional:
			if bytes.HasPrefix(src[at:], s.literal) {
				if end, ok := l.match(src, at+len(s.literal), step+1, m); ok {
					return end, true
				}
			}
		case linearRun:
			from := at
			if s.except >= 0 {
				if n := bytes.IndexByte(src[at:], byte(s.except)); n >= 0 {
					at += n
				} else {
					at = len(src)
				}
			}
			for at < len(src) && s.class[src[at]] {
				at++
			}
			if at-from < s.least {
				return 0, false
			}
		case linearMark:
			m[s.slot] = at
		case linearEnd:
			if at != len(src) {
				return 0, false
			}
		}
	}
	return at, true
}
