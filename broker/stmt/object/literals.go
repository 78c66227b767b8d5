package define

import (
	"context"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/sql"
)

// INVARIANT: a literal in a view or in a stored expression has the value that it had for the session
// that wrote it, as in PostgreSQL. Only the binder knows the type of a literal, so the definition is
// bound once to find the literals that another session could read differently.

// literalRewriter collects the replacements for such literals in one SQL text.
type literalRewriter struct {
	env   *stmt.Env
	edits map[int]sql.Edit // by location
}

func newLiteralRewriter(env *stmt.Env) *literalRewriter {
	return &literalRewriter{env: env, edits: map[int]sql.Edit{}}
}

// observe is a plan.LiteralObserver.
func (r *literalRewriter) observe(ctx *fn.Context, text string, t schema.Type, location int) error {
	absolute, err := r.absolute(ctx, text, t)
	if err != nil || absolute == text {
		return err
	}
	edit := sql.Edit{Location: int32(location), Tokens: 1, Text: sqlquote.Literal(absolute)}
	// The binder can read one literal as several types, as in 'x' BETWEEN a AND b.
	if earlier, seen := r.edits[location]; location < 0 || seen && earlier != edit {
		return sqlerr.New(sqlerr.FeatureNotSupported, "cannot store the literal %s here, because its value depends on the session", sqlquote.Literal(text)).
			WithHint("Write it as %s, or give it a cast.", edit.Text)
	}
	r.edits[location] = edit
	return nil
}

// absolute is like ddl.AbsoluteLiteral, and also adds the schema to the name of a relation.
func (r *literalRewriter) absolute(ctx *fn.Context, text string, t schema.Type) (string, error) {
	if t.ID != schema.TypeRegclass || t.List {
		return ddl.AbsoluteLiteral(ctx, text, t)
	}
	parts, ok := pgtype.SplitName(text)
	if !ok || len(parts) != 1 {
		return text, nil
	}
	rel, err := r.env.Catalog().Find(ctx, r.env.Settings.SearchPath(), "", parts[0])
	if err != nil || rel == nil || rel.System || rel.Temporary {
		return text, err
	}
	return catalog.QualifiedName(rel.Raw), nil
}

func (r *literalRewriter) list() []sql.Edit { return slices.Collect(maps.Values(r.edits)) }

// rewriteLiterals replaces the session-dependent literals in *text, a stored expression of t.
func rewriteLiterals(ctx context.Context, env *stmt.Env, t *schema.Table, text *string) error {
	r := newLiteralRewriter(env)
	if err := constraint.ObserveLiterals(ctx, env, t, *text, r.observe); err != nil || len(r.edits) == 0 {
		return err
	}
	e, err := sql.ParseExpression(*text, false)
	if err != nil {
		return err
	}
	*text = e.Apply(r.list())
	return nil
}

// rewriteIndexLiterals calls rewriteLiterals for the expressions of the new ones among the indexes of t.
func rewriteIndexLiterals(ctx context.Context, env *stmt.Env, t *schema.Table, indexes []schema.UniqueIndex) error {
	for i := range indexes {
		x := &indexes[i]
		if x.ID != 0 {
			continue
		}
		for k := range x.Parts {
			if err := rewriteLiterals(ctx, env, t, &x.Parts[k]); err != nil {
				return err
			}
		}
		if x.Where != "" {
			if err := rewriteLiterals(ctx, env, t, &x.Where); err != nil {
				return err
			}
		}
	}
	return nil
}
