package define

import (
	"context"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// readSelect parses the SQL of a view or function definition, which must be a single query.
func readSelect(env *stmt.Env, text string) (*sql.Statement, error) {
	list, err := env.ParseInner(text)
	if err != nil {
		return nil, err
	}
	if len(list) != 1 || list[0].Node.GetSelectStmt() == nil {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "the body of a view or function must be a single SELECT")
	}
	return &list[0], nil
}

// createView executes CREATE VIEW.
func createView(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "CREATE VIEW"
	v := p.Parsed.Node.GetViewStmt()
	if v.WithCheckOption > pg.ViewCheckOption_NO_CHECK_OPTION {
		return tag, sqlerr.Unsupported("WITH CHECK OPTION")
	}
	// Detect CREATE RECURSIVE VIEW. The parser rewrites it to a WITH clause, which has no location
	// in the SQL text.
	if ctes := v.Query.GetSelectStmt().GetWithClause().GetCtes(); len(ctes) > 0 && ctes[0].GetCommonTableExpr().GetLocation() < 0 {
		return tag, sqlerr.Unsupported("CREATE RECURSIVE VIEW").WithHint("Use WITH RECURSIVE in the query of the view.")
	}
	inner := p.Parsed.Inner(v.Query, "as")
	defined, err := defineView(ctx, env, inner.Text[inner.Offset:inner.End], syntax.StringValues(v.Aliases), plan.ViewSettings{}, false)
	if err != nil {
		return tag, err
	}
	if err := viewOptions(&defined.def, v.Options); err != nil {
		return tag, err
	}
	def, refs := defined.def, object.Uses(defined.def.Refs)
	at, err := resolveViewName(env, ex, v.View, defined.reads.TempRelation != "")
	if err != nil {
		return tag, err
	}
	old, err := env.Catalog().Find(ctx, nil, at.Schema, at.Base)
	switch {
	case err != nil:
		return tag, err
	case old == nil && isNameTaken(env, at.Schema, at.Base):
		return tag, ddl.DuplicateRelationError(at.Base)
	case old == nil:
		return tag, object.Create(ctx, env, ex, catalog.KindView, at, def, refs, sqlerr.DuplicateTable)
	case !v.Replace:
		return tag, ddl.DuplicateRelationError(at.Base).At(int(v.View.Location))
	case old.Object == nil || old.Object.Kind != catalog.KindView:
		return tag, sqlerr.New(sqlerr.WrongObjectType, "%q is not a view", at.Base)
	}
	if closesCycle(env, old.ID, refs) {
		return tag, sqlerr.New(ddl.InvalidDefinition, "infinite recursion detected in view %q", at.Base)
	}
	if err := checkViewColumns(old.Columns, def.Columns); err != nil {
		return tag, err
	}
	next := ddl.CopyObject(old.Object, old.Object.Name)
	next.Uses, next.Owner = refs, env.Authz.User
	return tag, object.Put(ctx, env, ex, next, def, sqlerr.SerializationFailure)
}

// closesCycle reports whether an object would depend on itself if it used the given objects.
func closesCycle(env *stmt.Env, id uint32, uses []uint32) bool {
	return slices.Contains(uses, id) ||
		slices.ContainsFunc(env.Catalog().Dependents(id), func(o *pb.SQLObject) bool { return slices.Contains(uses, o.Id) })
}

// viewDefinition is the analyzed query of a new view.
type viewDefinition struct {
	def    catalog.Definition
	parsed *sql.Statement
	query  *compiler.Query
	reads  *object.Recorder
}

// viewSource prepares the query that fills a materialized view. The query runs with the privileges
// of the view's owner. view is the view's OID, or 0 for a new view, in which case the session's
// privileges apply. none is true for WITH NO DATA, in which case the query must not run.
func viewSource(
	ctx context.Context, env *stmt.Env, parsed *sql.Statement, names plan.Catalog, pinned plan.ViewSettings, view uint32, none bool,
) (*stmt.Prepared, error) {
	opt := plan.Options{Catalog: names, Dialect: fn.Postgres, View: pinned, DefinitionOnly: none}
	// Skip the privilege checks if an administrator specifies WITH NO DATA, as the restore of a dump does. The query
	// may read another user's view, and pg_dump restores that user's privileges only afterwards.
	if !none || !env.Authz.Privileges().Superuser() {
		opt.Guard = env.Authz.ViewGuard(ctx, parsed, view)
	}
	q, err := env.Compile(ctx, parsed, opt)
	if err != nil {
		return nil, err
	}
	return &stmt.Prepared{Parsed: parsed, Query: q, Columns: q.Columns, CatalogVersion: env.Txn.CatalogVersion()}, nil
}

// defineView parses and analyzes the query of a view, and records its dependencies. pinned is set
// only for a materialized view, and populate only for one WITH DATA.
func defineView(ctx context.Context, env *stmt.Env, text string, names []string, pinned plan.ViewSettings, populate bool) (*viewDefinition, error) {
	text = strings.TrimSpace(text)
	parsed, err := readSelect(env, text)
	if err != nil {
		return nil, err
	}
	edits, err := literalEdits(ctx, env, parsed)
	if err == nil && len(edits) > 0 {
		text = parsed.Apply(edits)
		parsed, err = readSelect(env, text)
	}
	if err != nil {
		return nil, err
	}
	rec := object.NewRecorder(env)
	q, err := env.Compile(ctx, parsed, plan.Options{Catalog: rec, View: pinned, DefinitionOnly: !populate})
	switch {
	case err != nil:
		return nil, err
	case len(q.ParamTypes) > 0:
		return nil, sqlerr.New(sqlerr.UndefinedParameter, "there is no parameter $1")
	}
	if err := parsed.CheckQualifiers("", ""); err != nil {
		return nil, err
	}
	out := &viewDefinition{parsed: parsed, query: q, reads: rec, def: catalog.Definition{SQL: text, Refs: rec.Refs, Named: len(names) > 0, ViewSettings: pinned}}
	out.def.Columns, err = namedColumns(q.Columns, names)
	return out, err
}

// literalEdits returns the edits that make the literals of a query mean the same in every session.
func literalEdits(ctx context.Context, env *stmt.Env, parsed *sql.Statement) ([]sql.Edit, error) {
	if !constraint.MayHaveLiterals(parsed.Text) {
		return nil, nil
	}
	literals := constraint.NewLiteralRewriter(env)
	_, err := env.Compile(ctx, parsed, plan.Options{Catalog: object.NewRecorder(env), Literals: literals.Observe, DefinitionOnly: true})
	return literals.Edits(), err
}

// namedColumns returns the columns of a query, with the first ones renamed to names.
func namedColumns(cols []plan.OutCol, names []string) ([]catalog.Column, error) {
	if len(names) > len(cols) {
		return nil, sqlerr.New(sqlerr.SyntaxError, "CREATE VIEW specifies more column names than columns")
	}
	out, seen := make([]catalog.Column, len(cols)), map[string]bool{}
	for i, c := range cols {
		name := c.Name
		if i < len(names) {
			name = names[i]
		}
		if seen[name] {
			return nil, sqlerr.New(sqlerr.DuplicateColumn, "column %q specified more than once", name)
		}
		seen[name] = true
		typ := c.Type
		if typ.ID == schema.TypeUnknown {
			typ = schema.Text
		}
		out[i] = catalog.Column{Name: name, Type: typ.String()}
	}
	return out, nil
}

// checkViewColumns enforces that CREATE OR REPLACE VIEW only appends columns.
func checkViewColumns(old *schema.Table, next []catalog.Column) error {
	if len(next) < len(old.Schema.Fields) {
		return sqlerr.New(ddl.InvalidDefinition, "cannot drop columns from view")
	}
	for i := range old.Schema.Fields {
		f := &old.Schema.Fields[i]
		if f.Name != next[i].Name {
			return sqlerr.New(ddl.InvalidDefinition, "cannot change name of view column %q to %q", f.Name, next[i].Name)
		}
		if f.Type.String() != next[i].Type {
			return sqlerr.New(ddl.InvalidDefinition, "cannot change data type of view column %q from %s to %s", f.Name, f.Type, next[i].Type)
		}
	}
	return nil
}

// stillValid reports whether a view or function can still be planned, with the same number of columns.
// If planning fails, it also returns the error.
func stillValid(ctx context.Context, env *stmt.Env, o *pb.SQLObject) (bool, error) {
	c := env.Catalog()
	if o.Kind == catalog.KindFunction {
		f := c.FunctionByID(o.Id)
		if f == nil {
			return false, nil
		}
		err := validateFunction(ctx, env, f)
		return err == nil, err
	}
	d, err := c.ViewDefinition(o.Id)
	if d == nil || err != nil {
		return false, err
	}
	q, err := env.AnalyzeQuery(ctx, d.Stmt, d.Catalog)
	return err == nil && len(q.Columns) == len(d.Columns), err
}

// viewOptions parses the WITH options of CREATE VIEW. They affect security, so unknown ones are
// rejected instead of ignored.
func viewOptions(def *catalog.Definition, list []*pg.Node) error {
	options := map[string]*bool{"security_barrier": &def.Barrier, "security_invoker": &def.Invoker}
	for _, n := range list {
		d := n.GetDefElem()
		on, isBool := settings.ParseBool(ddl.OptionText(d.Arg))
		switch {
		case d.Defname == "check_option":
			return sqlerr.Unsupported("WITH CHECK OPTION")
		case options[d.Defname] == nil:
			return sqlerr.New(sqlerr.InvalidParameter, "unrecognized parameter %q", d.Defname)
		case !isBool:
			return sqlerr.New(sqlerr.InvalidParameter, "invalid value for boolean option %q: %s", d.Defname, ddl.OptionText(d.Arg))
		}
		*options[d.Defname] = on
	}
	return nil
}

// resolveViewName resolves the name of a new view. A view that reads a temporary relation
// (readsOwn) is itself temporary.
func resolveViewName(env *stmt.Env, ex *stmt.Execution, v *pg.RangeVar, readsOwn bool) (object.Name, error) {
	if !syntax.IsTemporary(v) && !readsOwn {
		return object.ResolveNewName(env, v.Schemaname, v.Relname, int(v.Location))
	}
	if v.Schemaname != "" && v.Schemaname != catalog.TempSchema {
		return object.Name{}, sqlerr.New(ddl.InvalidDefinition, "cannot create temporary relation in non-temporary schema").At(int(v.Location))
	}
	if !syntax.IsTemporary(v) {
		ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, `view "`+v.Relname+`" will be a temporary view`)
	}
	return object.Name{Raw: schema.JoinSchema(catalog.TempSchema, v.Relname), Base: v.Relname, Schema: catalog.TempSchema}, nil
}
