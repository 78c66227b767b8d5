package define

import (
	"context"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
)

// bindDefinition resolves and type-checks the stored expressions of a new or changed table, such as
// defaults and CHECK constraints, and checks the table's options. old is the table before the change, or nil.
//
// Sequence names and immutability are checked only in expressions that the statement adds. The
// other expressions were checked when they were added.
func bindDefinition(ctx context.Context, env *stmt.Env, t *ddl.Table, old *schema.Table) error {
	if known := env.KnowsStreamProperty; known != nil {
		if err := t.CheckStreamOptions(known); err != nil {
			return err
		}
	}
	next := &schema.Table{Name: t.Schema.Name, Schema: t.Schema, Config: &schema.TableConfig{}}
	var before []schema.Field
	if old != nil {
		next.Config, before = old.Config, old.Schema.Fields
	}
	qualifyFunctions(env, t, old)
	var added []int
	for i := range t.Schema.Fields {
		f := &t.Schema.Fields[i]
		if f.Computed == "" || slices.ContainsFunc(before, func(b schema.Field) bool { return b.ID == f.ID && b.Computed == f.Computed }) {
			continue
		}
		added = append(added, i)
		var err error
		if f.Computed, err = storedexpr.BindSequences(f.Computed, func(name string) (string, error) { return qualifySequence(ctx, env, t, name) }); err != nil {
			return err
		}
	}
	bound, err := constraint.CompileRules(ctx, env, next)
	if err != nil {
		return err
	}
	for _, i := range added {
		if x := bound.Generated[i]; x != nil && x.Mutable != "" {
			return ddl.MutableGeneration(x.Mutable)
		}
		f := &t.Schema.Fields[i]
		if f.Computed, err = constraint.RewriteLiterals(ctx, env, next, f.Computed); err != nil {
			return err
		}
	}
	// Old checks and indexes too, because a literal takes the type of a column, which may have changed.
	for i := range t.Schema.Checks {
		k := &t.Schema.Checks[i]
		if k.Expression, err = constraint.RewriteLiterals(ctx, env, next, k.Expression); err != nil {
			return err
		}
	}
	return rewriteIndexLiterals(ctx, env, next, t.Schema.UniqueIndexes)
}

// qualifyFunctions adds the schema to each call that only the session's search path resolves, because writers use
// catalog.ExpressionPath instead. It edits the expressions of t that old, which is nil for a new table, does not have.
func qualifyFunctions(env *stmt.Env, t *ddl.Table, old *schema.Table) {
	tablePath := catalog.ExpressionPath(&schema.Table{Name: t.Schema.Name})
	if !slices.ContainsFunc(env.Settings.SearchPath(), func(space string) bool { return !slices.Contains(tablePath, space) }) {
		return // without parsing any expression
	}
	existing := map[string]bool{"": true}
	if old != nil {
		for _, text := range expressionsOf(old.Schema) {
			existing[*text] = true
		}
	}
	schemaOnPath := func(path []string, name string) string {
		for _, space := range path {
			if len(env.Catalog().Functions(space, name)) > 0 {
				return space
			}
		}
		return ""
	}
	texts := expressionsOf(t.Schema)
	for i := range t.Fills { // the existing rows must get their values from the same functions
		texts = append(texts, &t.Fills[i].Field.Computed, &t.Fills[i].Using)
	}
	for _, text := range texts {
		if existing[*text] {
			continue
		}
		*text = storedexpr.QualifyFunctions(*text, func(name string) string {
			if schemaOnPath(tablePath, name) != "" {
				return ""
			}
			return schemaOnPath(env.Settings.SearchPath(), name)
		})
	}
}

// expressionsOf returns pointers to the stored expressions of s, some of which may be empty.
func expressionsOf(s *schema.Schema) (texts []*string) {
	for i := range s.Fields {
		texts = append(texts, &s.Fields[i].Computed)
	}
	for i := range s.Checks {
		texts = append(texts, &s.Checks[i].Expression)
	}
	for i, x := range s.UniqueIndexes {
		texts = append(texts, &s.UniqueIndexes[i].Where)
		for j := range x.Parts {
			texts = append(texts, &x.Parts[j])
		}
	}
	return texts
}

// qualifySequence resolves the name of a sequence and returns it with its schema, so that the
// expression means the same sequence under every search path.
func qualifySequence(ctx context.Context, env *stmt.Env, t *ddl.Table, name string) (string, error) {
	parts, ok := pgtype.SplitName(name)
	if !ok || len(parts) == 0 {
		return "", sqlerr.New(ddl.InvalidTableName, "invalid name syntax")
	}
	v := syntax.RangeVarOf(parts)
	rel, err := object.FindRelation(ctx, env, v)
	switch {
	case err != nil:
		return "", err
	case rel != nil && rel.Object.GetKind() != catalog.KindSequence:
		return "", sqlerr.New(sqlerr.WrongObjectType, "%q is not a sequence", v.Relname)
	case rel != nil:
		return catalog.QualifiedName(rel.Raw), nil
	}
	for _, n := range t.SerialColumns {
		// The name may refer to a sequence that this statement is about to create for a serial
		// column.
		if catalog.BaseName(n.Sequence) == v.Relname && (v.Schemaname == "" || schema.JoinSchema(v.Schemaname, v.Relname) == n.Sequence) {
			return catalog.QualifiedName(n.Sequence), nil
		}
	}
	return "", sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", name)
}

// bindUniqueIndexes type-checks the expressions of a table's new unique indexes. It rejects
// expressions that depend on the time or on session settings, because such an index could not keep
// rows unique.
func bindUniqueIndexes(ctx context.Context, env *stmt.Env, t *ddl.Table, old *schema.Table) error {
	qualifyFunctions(env, t, old)
	for _, index := range t.Unverified().UniqueIndexes {
		for _, text := range index.Expressions() {
			x, err := constraint.CompileRowExpr(ctx, env, old, text, "a unique index")
			switch {
			case err != nil:
				return err
			case x.Mutable != "":
				return ddl.MutableIndex(x.Mutable)
			case norm.DependsOnSession(x.Expr):
				return ddl.MutableIndex(text)
			}
		}
		if _, err := constraint.CompileIndexKey(ctx, env, old, &index); err != nil {
			return err
		}
	}
	return rewriteIndexLiterals(ctx, env, old, t.Schema.UniqueIndexes)
}

// rewriteIndexLiterals applies constraint.RewriteLiterals to the unique indexes of t.
func rewriteIndexLiterals(ctx context.Context, env *stmt.Env, t *schema.Table, indexes []schema.UniqueIndex) (err error) {
	for i := range indexes {
		x := &indexes[i]
		if x.Parts, x.Where, err = rewriteIndexExpressions(ctx, env, t, x.Parts, x.Where); err != nil {
			return err
		}
	}
	return nil
}

// rewriteIndexExpressions applies constraint.RewriteLiterals to the keys and the predicate of an index.
func rewriteIndexExpressions(ctx context.Context, env *stmt.Env, t *schema.Table, parts []string, where string) (_ []string, _ string, err error) {
	parts = slices.Clone(parts) // the old definition shares them
	for i, part := range parts {
		if parts[i], err = constraint.RewriteLiterals(ctx, env, t, part); err != nil {
			return nil, "", err
		}
	}
	where, err = constraint.RewriteLiterals(ctx, env, t, where)
	return parts, where, err
}

// checkUnreferenced rejects dropping a sequence that a stored expression, such as a column default,
// still uses, unless the expression's table is dropped too. It returns the remaining expressions that
// may call a dropped function.
func (dp *dropPlan) checkUnreferenced() (callers []caller, _ error) {
	dropped := slices.DeleteFunc(slices.Clone(dp.env.Catalog().Objects()), func(o *pb.SQLObject) bool { return !dp.drops(o) })
	for _, use := range dp.env.Catalog().ExpressionUses(dropped...) {
		switch {
		case slices.Contains(dp.tables, use.Table.Name):
		case use.Object.Kind == catalog.KindFunction:
			callers = append(callers, caller{use, referencedError("drop", use)})
		default:
			return nil, referencedError("drop", use)
		}
	}
	return callers, nil
}

// caller is a stored expression that calls some overload of a function that a statement creates or drops.
type caller struct {
	catalog.ExpressionUse
	rejection error // the statement's error if it changes which functions the expression calls
}

// findCallers returns the stored expressions whose calls a new function with this name could take over.
func findCallers(env *stmt.Env, name string) (callers []caller) {
	c := env.Catalog()
	namesakes := slices.DeleteFunc(slices.Clone(c.Objects()), func(o *pb.SQLObject) bool {
		base, _, _ := strings.Cut(catalog.BaseName(o.Name), "(")
		return o.Kind != catalog.KindFunction || !strings.EqualFold(base, name)
	})
	for _, use := range c.ExpressionUses(namesakes...) {
		err := sqlerr.New(ddl.DependentObjects, "cannot create function %s because it would change which function %s calls", name, use.Description)
		callers = append(callers, caller{use, err.WithHint("Use another name, or remove the expression with ALTER TABLE first.")})
	}
	return callers
}

// preserveCalls runs change, which creates or drops functions, and fails unless all callers still call
// the same overloads. Expressions are stored as text, so another overload could silently take over.
func preserveCalls(ctx context.Context, env *stmt.Env, callers []caller, change func() error) error {
	if len(callers) == 0 {
		return change()
	}
	before := make([][]uint32, len(callers))
	for i, c := range callers {
		var err error
		if before[i], err = c.resolveCalls(ctx, env); err != nil {
			return err
		}
	}
	return env.Txn.Atomically(ctx, func() error {
		if err := change(); err != nil {
			return err
		}
		for i, c := range callers {
			after, err := c.resolveCalls(ctx, env)
			if err != nil {
				return err
			}
			if before[i] != nil && !slices.Equal(before[i], after) {
				return c.rejection
			}
		}
		return nil
	})
}

// resolveCalls returns the OIDs of the functions that c calls, or nil if one of them does not exist.
func (c *caller) resolveCalls(ctx context.Context, env *stmt.Env) ([]uint32, error) {
	switch q, err := constraint.AnalyzeExpression(ctx, env, c.Table, c.Text); {
	case err == nil:
		return q.Calls, nil
	case sqlerr.Code(err) == sqlerr.UndefinedFunction:
		return nil, nil
	default:
		return nil, err
	}
}

// drops reports whether o is a function or sequence that the statement drops. Dropping a table also
// drops the sequences that the table owns.
func (dp *dropPlan) drops(o *pb.SQLObject) bool {
	switch o.Kind {
	case catalog.KindFunction:
		return dp.seen[o.Id]
	case catalog.KindSequence:
		return dp.seen[o.Id] || len(o.Uses) > 0 && dp.seen[o.Uses[0]]
	}
	return false
}

// renameInExpressions returns the commands that make the stored expressions which use a sequence,
// such as column defaults, refer to it by its new name raw.
func renameInExpressions(env *stmt.Env, ex *stmt.Execution, seq *pb.SQLObject, raw string) (cmds []*pb.Command, err error) {
	oid, done := catalog.OID(seq.Id), map[string]bool{}
	rename := func(name string) (string, error) {
		if named, _ := env.Catalog().LookupRegclass(nil, name); named == oid {
			return catalog.QualifiedName(raw), nil
		}
		return name, nil
	}
	for _, use := range env.Catalog().ExpressionUses(seq) {
		if done[use.Table.Name] {
			continue
		}
		done[use.Table.Name] = true
		rel := env.Catalog().ByTableID(env.Catalog().TableID(use.Table.Name))
		if rel == nil || rel.Temporary {
			return nil, referencedError("change", use)
		}
		cmd, err := object.EditCommand(env, ex, rel, func(t *ddl.Table) error { return t.RenameSequences(rename) })
		if err != nil {
			return nil, err
		}
		if cmd != nil {
			cmds = append(cmds, cmd)
		}
	}
	return cmds, nil
}

func referencedError(verb string, use catalog.ExpressionUse) error {
	o := use.Object
	return sqlerr.New(ddl.DependentObjects, "cannot %s %s %s because other objects depend on it", verb, o.Kind, o.Name).
		WithDetail("%s depends on %s %s", use.Description, o.Kind, o.Name).WithHint("Remove the dependent expression with ALTER TABLE first.")
}
