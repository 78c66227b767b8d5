package regex

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// charSet is a set of characters, as sorted ranges that neither overlap nor touch. Go's own classes
// are limited to ASCII and cannot be complemented inside brackets, so the parser computes each set
// and lists its ranges.
type charSet []charRange

// charRange includes both of its ends.
type charRange struct{ lo, hi rune }

// union returns the characters that are in any of the sets, whose ranges may be in any order.
func union(sets ...charSet) charSet {
	all := slices.Concat(sets...)
	slices.SortFunc(all, func(a, b charRange) int { return cmp.Compare(a.lo, b.lo) })
	out := all[:0]
	for _, r := range all {
		if last := len(out) - 1; last >= 0 && r.lo <= out[last].hi+1 {
			out[last].hi = max(out[last].hi, r.hi)
		} else {
			out = append(out, r)
		}
	}
	return slices.Clone(out)
}

func fromTables(tables ...*unicode.RangeTable) charSet {
	var s charSet
	add := func(lo, hi, stride rune) {
		if stride == 1 {
			s = append(s, charRange{lo, hi})
			return
		}
		for c := lo; c <= hi; c += stride {
			s = append(s, charRange{c, c})
		}
	}
	for _, t := range tables {
		for _, r := range t.R16 {
			add(rune(r.Lo), rune(r.Hi), rune(r.Stride))
		}
		for _, r := range t.R32 {
			add(rune(r.Lo), rune(r.Hi), rune(r.Stride))
		}
	}
	return union(s)
}

func (s charSet) complement() (out charSet) {
	next := rune(0)
	for _, r := range s {
		if r.lo > next {
			out = append(out, charRange{next, r.lo - 1})
		}
		next = r.hi + 1
	}
	if next <= unicode.MaxRune {
		out = append(out, charRange{next, unicode.MaxRune})
	}
	return out
}

func (s charSet) without(other charSet) charSet { return union(s.complement(), other).complement() }

// withBothCases adds the upper-case and lower-case form of each character.
func (s charSet) withBothCases() charSet {
	var others charSet
	for _, r := range s {
		for _, cased := range unicode.CaseRanges {
			for c := max(r.lo, rune(cased.Lo)); c <= min(r.hi, rune(cased.Hi)); c++ {
				upper, lower := unicode.ToUpper(c), unicode.ToLower(c)
				others = append(others, charRange{upper, upper}, charRange{lower, lower})
			}
		}
	}
	return union(s, others)
}

// goText formats s in Go's syntax. The result ignores the flag i.
func (s charSet) goText() string {
	if len(s) == 0 {
		return `[^\x00-\x{10ffff}]`
	}
	var b strings.Builder
	write := func(c rune) {
		if c >= utf8.RuneSelf && utf8.ValidRune(c) {
			b.WriteRune(c)
		} else {
			fmt.Fprintf(&b, `\x{%x}`, c)
		}
	}
	b.WriteString("(?-i:[")
	for _, r := range s {
		if write(r.lo); r.hi > r.lo {
			b.WriteByte('-')
			write(r.hi)
		}
	}
	b.WriteString("])")
	return b.String()
}

// classes returns the named classes as PostgreSQL defines them in a UTF-8 locale of the GNU C
// library. There, only 0 to 9 are digits, other decimal digits count as letters, and a no-break
// space is not a space.
var classes = sync.OnceValue(func() map[string]charSet {
	digit := charSet{{'0', '9'}}
	alnum := fromTables(alphanumeric...)
	space := fromTables(unicode.White_Space).without(charSet{{0x85, 0x85}, {0xa0, 0xa0}, {0x2007, 0x2007}, {0x202f, 0x202f}})
	printable := fromTables(unicode.L, unicode.M, unicode.N, unicode.P, unicode.S, unicode.Zs, unicode.Cf, unicode.Co)
	titleCaseDigraphs := charSet{{'ǅ', 'ǅ'}, {'ǈ', 'ǈ'}, {'ǋ', 'ǋ'}, {'ǲ', 'ǲ'}}
	return map[string]charSet{
		"alnum":  alnum,
		"alpha":  alnum.without(digit),
		"ascii":  {{0, unicode.MaxASCII}},
		"blank":  {{'\t', '\t'}, {' ', ' '}},
		"cntrl":  fromTables(unicode.Cc),
		"digit":  digit,
		"graph":  printable.without(space),
		"lower":  union(fromTables(unicode.Ll, unicode.Other_Lowercase), titleCaseDigraphs),
		"print":  printable,
		"punct":  printable.without(space).without(alnum),
		"space":  space,
		"upper":  fromTables(unicode.Lu, unicode.Lt, unicode.Other_Uppercase),
		"word":   union(alnum, charSet{{'_', '_'}}),
		"xdigit": {{'0', '9'}, {'A', 'F'}, {'a', 'f'}},
	}
})

var alphanumeric = []*unicode.RangeTable{unicode.L, unicode.Nd, unicode.Nl, unicode.Other_Alphabetic}

// isWord reports whether r is in the class "word".
func isWord(r rune) bool {
	if r < utf8.RuneSelf {
		return r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r)
	}
	return unicode.In(r, alphanumeric...)
}
