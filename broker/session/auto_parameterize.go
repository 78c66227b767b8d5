package session

import (
	"context"
	"errors"
	"hash/maphash"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// parameterized returns the statement of a text that was seen before with other constants in
// its conditions, as dashboards and Pinot's clients send them: parsing and planning are
// then those of the first one. It returns nil for a text that must be parsed by itself.
func (s *Session) parameterized(key textKey) []sql.Statement {
	text := key.text
	if len(text) > maxParsedText || s.eng.latest.seen(text) {
		return nil
	}
	p, ok := sql.PatternOf(text)
	if !ok {
		return nil
	}
	key.text = p.Text
	known := s.eng.texts.get(key)
	if known == nil {
		known = []sql.Statement{} // what has no common tree isn't tried again
		if st, ok := sql.ParsePattern(text, key.pinot, &p); ok {
			st.Shape = syntax.ShapeOf(text)
			known = append(known, st)
		}
		s.eng.texts.put(key, known)
	}
	if len(known) == 0 {
		return nil
	}
	return []sql.Statement{known[0].With(text, &p)}
}

// recentTexts are the hashes of some of the latest texts. One that comes again soon is
// worth a plan of its own, which needs no constants put in.
type recentTexts [64]atomic.Uint64

var textSeed = maphash.MakeSeed()

// seen notes a text and reports whether it was among the latest.
func (l *recentTexts) seen(text string) bool {
	h := maphash.String(textSeed, text) | 1
	return l[h>>58].Swap(h) == h
}

// planParameterized fills p from the plan that all statements of a pattern share. Where there
// is none the text is parsed by itself: errors then speak of it, and constants whose
// meaning depends on more than their type are read as they are written.
func (s *Session) planParameterized(ctx context.Context, p *stmt.Prepared, parsed *sql.Statement) error {
	if len(p.DeclaredTypes) == 0 && s.planPattern(ctx, p, parsed) == nil {
		return nil
	}
	pinot := s.settings.Dialect() == fn.Pinot
	stmts, err := s.parse(parsed.Text, pinot)
	if err != nil {
		return err
	}
	p.Parsed, p.Constants = &stmts[0], nil
	if err := s.planCached(ctx, p, p.Parsed, s.planKey(p.Parsed, p.DeclaredTypes)); err != nil {
		return err
	}
	if len(p.DeclaredTypes) == 0 {
		s.eng.texts.put(textKey{parsed.Pattern, pinot}, []sql.Statement{})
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
	p.ParamTypes = nil // the client gave no parameters
	var err error
	p.Constants, err = s.constants(ctx, parsed.Constants, types)
	return err
}

// errCustomPlan tells that a constant has no fixed value as a parameter.
var errCustomPlan = errors.New("session: the constant requires a custom plan")

// constants returns constants as values of the parameters that stand for them.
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
		v, err := fn.ParseText(fctx, []byte(c.Text), t)
		if err != nil {
			return nil, err
		}
		v.Type = t
		out[i] = v
	}
	return out, nil
}

// parsesStably reports whether a text is read as a value of a type at any time and in any
// zone alike, as long as the settings stay that are part of a plan's key.
func parsesStably(text string, t schema.Type) bool {
	switch {
	case t.List:
		return false
	case t.IsText():
		return true
	case t.ID == schema.TypeDate, t.ID == schema.TypeTimestamp: // 'today' is another day tomorrow
		return text != "" && text[0] >= '0' && text[0] <= '9'
	}
	return false
}
