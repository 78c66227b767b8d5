package sql

import (
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
)

// Generated SQL can contain very long integer lists such as IN (1, 2, 3, …). A tree node costs
// about a hundred times as much as an integer, so the parser sees only the first element, and the
// list is stored outside the tree, in an extIntegers extension.

// minIntegers is the minimum length at which a list of constants is stored outside the syntax tree.
const minIntegers = 64

// integerList locates an IN list of integers at text[start:end]. The first integer is
// text[start:first].
type integerList struct{ start, first, end int }

// listFinder recognises IN (number, number, …) in a stream of tokens.
type listFinder struct {
	state listState
	list  integerList
	n     int
	found []integerList
}

type listState uint8

const (
	listNone   listState = iota
	listIn               // after IN
	listOpen             // after the opening parenthesis
	listNumber           // after a number
	listComma            // after a comma
)

func (f *listFinder) next(text string, t token, word string) {
	switch {
	case t.kind == tokWord:
		f.state = listNone
		if word == "in" {
			f.state = listIn
		}
	case f.state == listNone:
	case f.state == listIn && t.kind == '(':
		f.state = listOpen
	case f.state == listOpen && isPlainInteger(text, t):
		f.state, f.n, f.list = listNumber, 1, integerList{start: t.start, first: t.end}
	case f.state == listNumber && t.kind == ',':
		f.state = listComma
	case f.state == listComma && isPlainInteger(text, t):
		f.state = listNumber
		f.n++
		f.list.end = t.end
	case f.state == listNumber && t.kind == ')' && f.n >= minIntegers:
		f.found = append(f.found, f.list)
		f.state = listNone
	default:
		f.state = listNone
	}
}

// isPlainInteger reports whether t consists of at most 18 digits, and therefore fits in a bigint.
func isPlainInteger(text string, t token) bool {
	if t.kind != tokNumber || t.end-t.start > 18 {
		return false
	}
	for i := t.start; i < t.end; i++ {
		if text[i] < '0' || text[i] > '9' {
			return false
		}
	}
	return true
}

// blankConstants removes long IN lists and long chains of comparisons from the parser's input, and
// records their constants in s.exts.
func (s *source) blankConstants(sum *summary) {
	if s.parse == nil {
		s.parse = []byte(s.text)
	}
	for _, l := range sum.lists {
		s.extend(l.start, extension{Kind: extIntegers, Start: l.first, End: l.end, Text: s.text[l.start:l.end]})
	}
	for _, r := range sum.runs {
		s.blankRun(r)
	}
}

// IntegersOf returns the values of a long IN list that the parser collapsed into its first element,
// or nil. loc is the location to report for the values.
func (s *Statement) IntegersOf(list []*pg.Node) (out []int64, loc int) {
	if len(list) != 1 {
		return nil, -1
	}
	e, ok := s.extensionOf(list[0], extIntegers)
	if !ok {
		return nil, -1
	}
	out = make([]int64, 0, strings.Count(e.Text, ",")+1)
	sc := scanner{text: e.Text}
	for t := sc.next(); t.kind != tokEnd; t = sc.next() {
		if t.kind == tokNumber {
			x, _ := strconv.ParseInt(e.Text[t.start:t.end], 10, 64) // cannot fail: isPlainInteger accepted the token
			out = append(out, x)
		}
	}
	return out, e.Start
}
