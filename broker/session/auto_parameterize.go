package session

import (
	"context"
	"errors"
	"hash/maphash"
	"strings"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/sql"
)

// parameterized replaces the constants in a query with parameters. Dashboards and Pinot clients
// send queries that differ only in the constants of their predicates, and all such queries then
// share one syntax tree and one plan. It returns nil if the query must be parsed as written.
func (s *Session) parameterized(key textKey) []sql.Statement {
	text := key.text
	if len(text) > maxParsedText || s.eng.latest.seen(text) {
		return nil
	}
	p, ok := sql.PatternOf(text)
	if !ok {
		return nil
	}
	key.text, key.pattern = p.Text, true
	known := s.eng.texts.Get(key)
	if known == nil {
		known = []sql.Statement{} // an empty list caches the fact that the query cannot be parameterized
		if st, ok := sql.ParsePattern(text, key.pinot, &p); ok {
			st.Shape = syntax.ShapeOf(text)
			known = append(known, st)
		}
		putText(s.eng.texts, key, known)
	}
	if len(known) == 0 {
		return nil
	}
	return []sql.Statement{known[0].With(text, &p)}
}

// recentTexts is a direct-mapped set of the hashes of recent query strings. A query that repeats
// exactly is not auto-parameterized. It gets its own plan, which saves binding the constants on
// every execution.
type recentTexts [64]atomic.Uint64

var textSeed = maphash.MakeSeed()

// seen adds a query string to the set and reports whether it was already present.
func (t *recentTexts) seen(text string) bool {
	h := maphash.String(textSeed, text) | 1
	return t[h>>58].Swap(h) == h
}

// planParameterized fills p from the plan that is shared by all statements that differ from p only
// in their constants. If that fails, it parses the original SQL, so that errors have the right
// positions and context-dependent constants keep their meaning.
func (s *Session) planParameterized(ctx context.Context, p *stmt.Prepared, parsed *sql.Statement) error {
	if len(p.DeclaredTypes) == 0 && s.planPattern(ctx, p, parsed) == nil {
		return nil
	}
	stmts, err := s.parse(parsed.Text, parsed.Pinot)
	if err != nil {
		return err
	}
	p.Parsed, p.Constants = &stmts[0], nil
	if err := s.planCached(ctx, p, p.Parsed, s.planKey(p.Parsed, p.DeclaredTypes)); err != nil {
		return err
	}
	if len(p.DeclaredTypes) == 0 {
		putText(s.eng.texts, textKey{text: parsed.Pattern, pinot: parsed.Pinot, pattern: true}, []sql.Statement{})
	}
	return nil
}

func (s *Session) planPattern(ctx context.Context, p *stmt.Prepared, parsed *sql.Statement) error {
	key := s.planKey(parsed, nil)
	key.text = parsed.Pattern
	if err := s.planCached(ctx, p, parsed, key); err != nil {
		return err
	}
	types := p.ParamTypes
	// The parameters replace constants, so the client must not be asked to supply them.
	p.ParamTypes = nil
	var err error
	p.Constants, err = s.constants(ctx, parsed.Constants, types)
	return err
}

// errCustomPlan is returned if a constant cannot be replaced by a parameter.
var errCustomPlan = errors.New("cannot replace the constant with a parameter: the plan depends on its value")

// constants converts extracted constants to parameter values.
func (s *Session) constants(ctx context.Context, list []sql.Constant, types []schema.Type) ([]column.Value, error) {
	if len(types) != len(list) {
		return nil, errCustomPlan
	}
	var fctx *fn.Context
	out := make([]column.Value, len(list))
	for i := range list {
		c, t := &list[i], types[i]
		if c.Kind != sql.TextConstant {
			out[i] = column.IntValue(t, c.Int)
			continue
		}
		if !parsesStably(c.Text, t) {
			return nil, errCustomPlan
		}
		if fctx == nil {
			fctx = s.FnContext(ctx)
		}
		v, err := textio.ParseText(fctx, []byte(c.Text), t)
		if err != nil {
			return nil, err
		}
		v.Type = t
		out[i] = v
	}
	return out, nil
}

// parsesStably reports whether parsing a string as type t depends only on settings that are part of
// the plan cache key. Only such a string can be replaced by a parameter.
func parsesStably(text string, t schema.Type) bool {
	switch {
	case t.List:
		return false
	case t.IsText():
		return true
	case t.ID == schema.TypeDate, t.ID == schema.TypeTimestamp:
		// Exclude relative values such as 'today', and plain numbers, which Pinot's dialect reads as milliseconds.
		return strings.Contains(text, "-") && text[0] >= '0' && text[0] <= '9'
	}
	return false
}
