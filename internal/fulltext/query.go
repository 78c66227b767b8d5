package fulltext

import "github.com/alluviumdb/alluvium/internal/saferegexp"

// Occur specifies whether a clause of a boolean query is optional, required or excluded, as in
// Lucene.
type Occur uint8

// Values of Occur.
const (
	Should  Occur = iota // at least one must match unless there is a Must clause
	Must                 // all of these must match
	MustNot              // none of these may match
)

// Query is a parsed query. It is read-only and safe for concurrent use. Exactly
// one of its forms is set.
type Query struct {
	All     bool     // matches every text
	Word    string   // one word
	Phrase  []string // two or more consecutive words
	Pattern *Pattern // a wildcard or regular expression
	Clauses []Clause // a boolean query; an empty list matches nothing
}

// Clause is a part of a boolean query.
type Clause struct {
	Occur Occur
	Query *Query
}

// Pattern matches words that start with Prefix and, if it is set, match Regexp.
type Pattern struct {
	Prefix string
	Regexp *saferegexp.Regexp
}

// Match reports whether a word matches. The caller has checked Prefix. The result is
// meaningless if stop returns an error.
func (p *Pattern) Match(word []byte, stop func() error) bool {
	return p.Regexp == nil || p.Regexp.Match(word, stop)
}

// HasPhrase reports whether the order of words matters to the query.
func (q *Query) HasPhrase() bool {
	for _, c := range q.Clauses {
		if c.Query.HasPhrase() {
			return true
		}
	}
	return len(q.Phrase) > 0
}

// Combine evaluates a boolean query, calling match for its clauses.
func (q *Query) Combine(match func(*Query) bool) bool {
	must, should, hit := false, false, false
	for _, c := range q.Clauses {
		switch c.Occur {
		case MustNot:
			if match(c.Query) {
				return false
			}
		case Must:
			must = true
			if !match(c.Query) {
				return false
			}
		default:
			should = true
			hit = hit || match(c.Query)
		}
	}
	return must || should && hit
}
