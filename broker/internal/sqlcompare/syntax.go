package sqlcompare

import "strings"

// Syntax is a generated piece of SQL. It is a tree in which each node lists simpler nodes that
// Shrink can replace it with. Unlike Reduce, which deletes tokens, such a replacement never makes
// the result depend on the order in which rows are read.
type Syntax struct {
	parts []any // the node's content in order: SQL text (string) and child nodes (*Syntax)
	// postgres is rendered instead of parts for PostgreSQL if the node uses syntax that PostgreSQL
	// lacks. Both lists must share their child nodes, so that shrinking a child changes both.
	postgres []any
	simpler  []*Syntax
}

// seq concatenates strings and nodes.
func seq(parts ...any) *Syntax { return &Syntax{parts: parts} }

// optional is like seq, but Shrink may remove the resulting node.
func optional(parts ...any) *Syntax { return seq(parts...).or(seq()) }

// commaList separates nodes by commas.
func commaList(items []*Syntax) *Syntax {
	list := seq()
	for i, item := range items {
		if i > 0 {
			list.parts = append(list.parts, ", ")
		}
		list.parts = append(list.parts, item)
	}
	return list
}

// or registers nodes with which Shrink may replace s, and returns s. Each node must be smaller than
// s.
func (s *Syntax) or(simpler ...*Syntax) *Syntax {
	s.simpler = append(s.simpler, simpler...)
	return s
}

// String returns the SQL text in Alluvium's dialect.
func (s *Syntax) String() string { return s.render(false) }

// Postgres returns an equivalent SQL text for PostgreSQL.
func (s *Syntax) Postgres() string { return s.render(true) }

func (s *Syntax) render(postgres bool) string {
	var b strings.Builder
	var write func(s *Syntax)
	write = func(s *Syntax) {
		parts := s.parts
		if postgres && s.postgres != nil {
			parts = s.postgres
		}
		for _, part := range parts {
			if child, ok := part.(*Syntax); ok {
				write(child)
			} else {
				b.WriteString(part.(string))
			}
		}
	}
	write(s)
	return b.String()
}

// Shrink simplifies the tree in place for as long as fails returns true. A replacement may leave a
// dangling name, so fails must return false for an invalid statement.
func (s *Syntax) Shrink(fails func() bool) {
	for s.shrinkOnce(fails) {
	}
}

func (s *Syntax) shrinkOnce(fails func() bool) (shrunk bool) {
	before := *s
	for _, replacement := range before.simpler {
		if *s = *replacement; fails() {
			s.shrinkOnce(fails)
			return true
		}
	}
	*s = before
	for _, part := range s.parts {
		if child, ok := part.(*Syntax); ok && child.shrinkOnce(fails) {
			shrunk = true
		}
	}
	return shrunk
}
