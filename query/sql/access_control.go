package sql

import (
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// MaskClause is what follows the name in
//
//	CREATE MASK name ON table (column) [TO role, …] [EXCEPT role, …] AS NULL | HASH | TRUNCATE n | (expression)
//	DROP MASK [IF EXISTS] name ON table
type MaskClause struct {
	Name, Column  string
	Roles, Except []string
	// Kind is "null", "hash", "truncate" or "expression". Length is set for "truncate", and SQL for
	// "expression".
	Kind      string
	Length    int
	SQL       string
	MissingOk bool
}

func readDropMask(s *source, toks []token, i int, c *Command) (int, error) {
	c.Mask = &MaskClause{}
	if s.is(toks, i, "if") && s.is(toks, i+1, "exists") {
		c.Mask.MissingOk, i = true, i+2
	}
	return s.maskName(toks, i, c)
}

// maskName parses the "name ON table" part of CREATE MASK or DROP MASK, and returns the next token
// index.
func (s *source) maskName(toks []token, i int, c *Command) (int, error) {
	names, next := s.dotted(toks, i)
	if len(names) != 1 || !s.is(toks, next, "on") {
		return i, sqlerr.New(sqlerr.SyntaxError, "%s must be followed by <name> ON <table>", c.Name).At(s.offsetOf(toks, i))
	}
	c.Mask.Name = names[0]
	return s.tableName(toks, next+1, c)
}

func readCreateMask(s *source, toks []token, i int, c *Command) (int, error) {
	m := &MaskClause{}
	c.Mask = m
	i, err := s.maskName(toks, i, c)
	if err != nil {
		return i, err
	}
	names, next := s.dotted(toks, i+1)
	if len(names) != 1 || closing(toks, i) != next {
		return i, sqlerr.New(sqlerr.SyntaxError, "CREATE MASK requires one column in parentheses after the table name").At(s.offsetOf(toks, i))
	}
	m.Column, i = names[0], next+1
	m.Roles, i = s.namesAfter(toks, i, "to")
	m.Except, i = s.namesAfter(toks, i, "except")
	if s.is(toks, i, "as") {
		if end := s.maskKind(toks, i+1, m); end > 0 {
			return end, nil
		}
	}
	return i, sqlerr.New(sqlerr.SyntaxError, "CREATE MASK must end with AS NULL, AS HASH, AS TRUNCATE n or AS (expression)").At(s.offsetOf(toks, i))
}

// maskKind parses the mask after AS and returns the next token index, or 0 if the mask is invalid.
func (s *source) maskKind(toks []token, i int, m *MaskClause) int {
	switch end := closing(toks, i); {
	case s.is(toks, i, "null"):
		m.Kind = "null"
	case s.is(toks, i, "hash"):
		m.Kind = "hash"
	case s.is(toks, i, "truncate") && i+1 < len(toks):
		n, err := strconv.ParseUint(s.text[toks[i+1].start:toks[i+1].end], 10, 20)
		if err != nil {
			return 0
		}
		m.Kind, m.Length, i = "truncate", int(n), i+1
	case end > i+1:
		m.Kind, m.SQL, i = "expression", s.text[toks[i+1].start:toks[end-1].end], end
	default:
		return 0
	}
	return i + 1
}

// namesAfter parses an optional keyword followed by a comma-separated list of names.
func (s *source) namesAfter(toks []token, i int, word string) (out []string, next int) {
	for more := s.is(toks, i, word); more; more = i < len(toks) && toks[i].kind == ',' {
		names, next := s.dotted(toks, i+1)
		if len(names) != 1 {
			break
		}
		out, i = append(out, names[0]), next
	}
	return out, i
}

// closing returns the index of the token that closes the parenthesis at toks[i]. It returns 0 if
// toks[i] is not an opening parenthesis or is never closed.
func closing(toks []token, i int) int {
	if i >= len(toks) || toks[i].kind != '(' {
		return 0
	}
	for depth := 0; i < len(toks); i++ {
		switch toks[i].kind {
		case '(':
			depth++
		case ')':
			if depth--; depth == 0 {
				return i
			}
		}
	}
	return 0
}

// Balanced reports whether the parentheses in text are balanced, so that text cannot break out of
// parentheses that are put around it. For example, it is false for "a) OR (b".
func Balanced(text string) bool {
	toks := tokens("(" + text + "\n)")
	return closing(toks, 0) == len(toks)-1
}

// TrimEnd returns text without the spaces, comments and semicolons at its end, so that more text can follow.
func TrimEnd(text string) string {
	for _, t := range slices.Backward(tokens(text)) {
		if text[t.start:t.end] != ";" {
			return text[:t.end]
		}
	}
	return ""
}

// Clause returns the parenthesized text after a top-level keyword, such as USING in CREATE POLICY,
// or "" if there is none.
func (s *Statement) Clause(word string) string {
	text := s.Text[s.Offset:s.End]
	toks := tokens(text)
	for i := 0; i < len(toks); i++ {
		if end := closing(toks, i); end > 0 {
			if i > 0 && end > i+1 && isWord(text, toks[i-1], word) {
				return text[toks[i+1].start:toks[end-1].end]
			}
			i = end
		}
	}
	return ""
}

// onTenant rewrites ON TENANT in GRANT and REVOKE to ON SCHEMA and records it for
// Statement.OnTenants.
func onTenant(s *source, toks []token, i int) (int, error) {
	first := i
	for first > 0 && toks[first-1].kind != ';' {
		first--
	}
	if !s.is(toks, first, "grant") && !s.is(toks, first, "revoke") || !s.is(toks, i-1, "on") ||
		s.is(toks, i+1, "to") || s.is(toks, i+1, "from") || i+1 < len(toks) && (toks[i+1].kind == ',' || toks[i+1].kind == '.') {
		// A table or schema named "tenant".
		return 0, nil
	}
	s.extend(toks[first].start, extension{Kind: extTenants, Start: toks[first].start, End: toks[first].start})
	copy(s.parse[toks[i].start:], "schema")
	return 1, nil
}

// OnTenants reports whether the schema names of a GRANT or REVOKE refer to tenants.
func (s *Statement) OnTenants() bool {
	_, ok := s.within(extTenants)
	return ok
}

// markSecret marks all statements as secret if any contains a password, because they share one
// Text.
func markSecret(list []Statement) []Statement {
	secret := slices.ContainsFunc(list, func(s Statement) bool {
		return slices.ContainsFunc(slices.Concat(s.Node.GetCreateRoleStmt().GetOptions(), s.Node.GetAlterRoleStmt().GetOptions()),
			func(n *pg.Node) bool { return n.GetDefElem().GetDefname() == "password" })
	})
	for i := range list {
		list[i].Secret = secret
	}
	return list
}
