package sql

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// holdName parses the name of a legal hold, which is an identifier or a string literal.
func (s *source) holdName(toks []token, i int, c *Command) (int, error) {
	if i < len(toks) && toks[i].kind == tokString {
		return s.tagName(toks, i, c)
	}
	names, next := s.dotted(toks, i)
	if len(names) != 1 {
		return i, sqlerr.New(sqlerr.SyntaxError, "%s requires a hold name", c.Name).At(s.offsetOf(toks, i))
	}
	c.Tag = names[0]
	return next, nil
}

func readDropHold(s *source, toks []token, i int, c *Command) (int, error) {
	return s.holdName(toks, i, c)
}

// readCreateHold parses the arguments of the statement that creates a legal hold:
//
//	CREATE HOLD name ON table [WHERE condition] [VALID_TIME FROM a TO b]
//		[FROM VERSION m TO n] REASON 'text'
func readCreateHold(s *source, toks []token, i int, c *Command) (int, error) {
	i, err := s.holdName(toks, i, c)
	if err != nil {
		return i, err
	}
	if !s.is(toks, i, "on") {
		return i, sqlerr.New(sqlerr.SyntaxError, "CREATE HOLD must be followed by <name> ON <table>").At(s.offsetOf(toks, i))
	}
	if i, err = s.tableName(toks, i+1, c); err != nil {
		return i, err
	}
	i, err = s.condition(toks, i, c, func(k int) bool {
		return s.is(toks, k, "valid_time") && s.is(toks, k+1, "from") || s.is(toks, k, "from") && s.is(toks, k+1, "version") || s.is(toks, k, "reason")
	})
	if err == nil && s.is(toks, i, "valid_time") && s.is(toks, i+1, "from") {
		if i, err = s.timePoint(toks, i+2, &c.Valid); err == nil && s.is(toks, i, "to") {
			i, err = s.timePoint(toks, i+1, &c.Until)
		}
	}
	if err == nil && s.is(toks, i, "from") && s.is(toks, i+1, "version") {
		if c.From, i, err = s.count(toks, i+2); err == nil && s.is(toks, i, "to") {
			if i++; s.is(toks, i, "version") {
				i++
			}
			c.To, i, err = s.count(toks, i)
		}
	}
	if err != nil {
		return i, err
	}
	if !s.is(toks, i, "reason") || i+1 >= len(toks) || toks[i+1].kind != tokString {
		return i, sqlerr.New(sqlerr.SyntaxError, "CREATE HOLD must end with REASON 'text'").At(s.offsetOf(toks, i))
	}
	c.Message = s.literal(toks[i+1])
	return i + 2, nil
}

// condition parses an optional WHERE clause into c.Where. The clause extends to the first token for
// which end returns true, or to the end of the statement.
func (s *source) condition(toks []token, i int, c *Command, end func(int) bool) (int, error) {
	if !s.is(toks, i, "where") {
		return i, nil
	}
	first := i + 1
	for i = first; !s.ends(toks, i) && !end(i); i++ {
		if toks[i].kind == '(' {
			i = max(s.closed(toks, i)-1, i)
		}
	}
	if i == first {
		return i, sqlerr.New(sqlerr.SyntaxError, "expected a condition after WHERE").At(s.offsetOf(toks, i))
	}
	c.Where = strings.TrimSpace(s.text[toks[first].start:toks[i-1].end])
	return i, nil
}
