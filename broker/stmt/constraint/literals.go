package constraint

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/sql"
)

// LiteralRewriter finds the literals of a definition that another session could read differently, and
// replaces them by text with the value that they have in this session. Only the binder knows the type of
// a literal, so the caller binds the definition once with Observe as its plan.LiteralObserver.
type LiteralRewriter struct {
	env      *stmt.Env
	literals map[int]*literal // by location
}

// literal is a string constant. The binder can read one as several types, as in 'x' BETWEEN a AND b.
type literal struct {
	text, replacement string
	types             []schema.Type
}

// NewLiteralRewriter returns a rewriter for one SQL text.
func NewLiteralRewriter(env *stmt.Env) *LiteralRewriter {
	return &LiteralRewriter{env: env, literals: map[int]*literal{}}
}

// MayHaveLiterals reports whether SQL text can contain a string constant.
func MayHaveLiterals(text string) bool { return strings.ContainsAny(text, "'$") }

// Observe is a plan.LiteralObserver.
func (r *LiteralRewriter) Observe(ctx *fn.Context, text string, t schema.Type, location int) error {
	l := r.literals[location]
	if l == nil || l.text != text {
		l = &literal{text: text}
	}
	if slices.Contains(l.types, t) {
		return nil
	}
	l.types = append(l.types, t)
	for _, t := range l.types {
		candidate, err := r.absolute(ctx, text, t)
		if err != nil {
			return err
		}
		if !r.fitsAllTypes(ctx, l, candidate) || location < 0 && candidate != text {
			continue
		}
		l.replacement, r.literals[location] = candidate, l
		return nil
	}
	return sqlerr.New(sqlerr.FeatureNotSupported, "cannot store the literal %s here, because its value depends on the session", sqlquote.Literal(text)).
		WithHint("Give the literal a cast, or write it in ISO format with a UTC offset.")
}

// fitsAllTypes reports whether candidate has the value of l in every session, for each of l's types.
func (r *LiteralRewriter) fitsAllTypes(ctx *fn.Context, l *literal, candidate string) bool {
	return len(l.types) == 1 || !slices.ContainsFunc(l.types, func(t schema.Type) bool {
		absolute, err := r.absolute(ctx, candidate, t)
		return err != nil || absolute != candidate || !ddl.SameLiteral(ctx, l.text, candidate, t)
	})
}

// absolute is like ddl.AbsoluteLiteral, and also adds the schema to the name of a relation.
func (r *LiteralRewriter) absolute(ctx *fn.Context, text string, t schema.Type) (string, error) {
	if t.ID != schema.TypeRegclass || t.List {
		return ddl.AbsoluteLiteral(ctx, text, t)
	}
	parts, ok := pgtype.SplitName(text)
	if !ok || len(parts) != 1 {
		return text, nil
	}
	rel, err := r.env.Catalog().Find(ctx, r.env.Settings.SearchPath(), "", parts[0])
	switch {
	case err != nil || rel != nil && (rel.System || rel.Temporary):
		return text, err
	case rel != nil:
		return catalog.QualifiedName(rel.Raw), nil
	}
	for _, space := range r.env.Settings.SearchPath() {
		if r.env.Catalog().TableOfIndex(space, parts[0]) != 0 {
			return catalog.QualifiedName(schema.JoinSchema(space, parts[0])), nil
		}
	}
	return text, nil
}

// Edits returns the replacements.
func (r *LiteralRewriter) Edits() (edits []sql.Edit) {
	for location, l := range r.literals {
		if l.replacement != l.text {
			edits = append(edits, sql.Edit{Location: int32(location), Tokens: 1, Text: sqlquote.Literal(l.replacement)})
		}
	}
	return edits
}
