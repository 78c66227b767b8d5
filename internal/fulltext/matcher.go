package fulltext

import "strings"

// Matcher evaluates a query against strings. It reuses buffers and is not safe for concurrent use.
type Matcher struct {
	query *Query
	stop  func() error
	words []string
	seen  map[string]bool
}

// NewMatcher returns a matcher of the query. Once stop returns an error, it must keep doing so.
func NewMatcher(q *Query, stop func() error) *Matcher {
	return &Matcher{query: q, stop: stop, seen: map[string]bool{}}
}

// Match reports whether the text matches. It ends early with the error of stop.
func (m *Matcher) Match(text []byte) (bool, error) {
	m.words = m.words[:0]
	clear(m.seen)
	EachWord(text, func(w []byte) bool {
		s := string(w)
		m.words = append(m.words, s)
		m.seen[s] = true
		return true
	})
	return m.match(m.query), m.stop()
}

func (m *Matcher) match(q *Query) bool {
	switch {
	case q.All:
		return true
	case q.Word != "":
		return m.seen[q.Word]
	case len(q.Phrase) > 0:
		return m.phrase(q.Phrase)
	case q.Pattern != nil:
		return m.pattern(q.Pattern)
	}
	return q.Combine(m.match)
}

func (m *Matcher) pattern(p *Pattern) bool {
	for w := range m.seen {
		if m.stop() != nil {
			break
		}
		if strings.HasPrefix(w, p.Prefix) && p.Match([]byte(w), m.stop) {
			return true
		}
	}
	return false
}

func (m *Matcher) phrase(words []string) bool {
next:
	for i := 0; i+len(words) <= len(m.words); i++ {
		for k, w := range words {
			if m.words[i+k] != w {
				if i%256 == 0 && m.stop() != nil {
					return false
				}
				continue next
			}
		}
		return true
	}
	return false
}
