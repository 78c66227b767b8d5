package pgtype

import (
	_ "embed" // for go:embed
	"strings"
)

// keywordList has a line per keyword of PostgreSQL 15's grammar: the word, its
// class (U unreserved, C column name, T type or function name, R reserved) and
// whether it may be a bare label (t or f).
//
//go:embed data/keywords.txt
var keywordList string

// Keyword is a keyword of PostgreSQL's grammar. See keywordList for the fields.
type Keyword struct {
	Word  string
	Class byte
	Bare  bool
}

// Keywords lists PostgreSQL's keywords. It is read-only.
var Keywords = readKeywords()

func readKeywords() []Keyword {
	var out []Keyword
	for line := range strings.Lines(keywordList) {
		f := strings.Fields(line)
		out = append(out, Keyword{Word: f[0], Class: f[1][0], Bare: f[2] == "t"})
	}
	return out
}

// reservedWords are the keywords that quote_ident puts in quotes.
var reservedWords = func() map[string]bool {
	m := map[string]bool{}
	for _, k := range Keywords {
		if k.Class != 'U' {
			m[k.Word] = true
		}
	}
	return m
}()
