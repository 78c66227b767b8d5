package session

import (
	"context"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// recorder is a catalog that keeps what it was asked for and what that meant: a definition
// then goes on to mean it, whatever is renamed.
type recorder struct {
	plan.Catalog
	known        func(oid uint32) *catalog.Known
	refs         []catalog.Ref
	tempRelation string // a relation that only this session has, "" for none
}

// checkPermanent refuses definitions that others could not read.
func (c *recorder) checkPermanent() error {
	if c.tempRelation == "" {
		return nil
	}
	return sqlerr.Unsupported("a permanent view, function or policy that references temporary relation " + c.tempRelation)
}

// Relation implements plan.Catalog.
func (c *recorder) Relation(ctx context.Context, schemaName, name string, quoted bool) (*plan.Relation, error) {
	rel, err := c.Catalog.Relation(ctx, schemaName, name, quoted)
	if rel == nil || err != nil {
		return rel, err
	}
	ref := catalog.Ref{Schema: schemaName, Name: name}
	if k := c.known(rel.OID); k != nil {
		if k.ID >= firstTempID {
			c.tempRelation = name
		}
		ref.ID = k.ID
		if k.Table != nil {
			if _, own := schema.SplitSchema(k.Table.Name); !strings.EqualFold(own, name) {
				_, ref.Half = schema.SplitTableName(strings.ToUpper(name))
			}
			for i := range k.Table.Schema.Fields {
				f := &k.Table.Schema.Fields[i]
				ref.Columns = append(ref.Columns, catalog.RefColumn{ID: f.ID, Name: f.Name})
			}
		}
	}
	if !slices.ContainsFunc(c.refs, func(r catalog.Ref) bool { return r.Schema == schemaName && r.Name == name }) {
		c.refs = append(c.refs, ref)
	}
	return rel, nil
}

// Functions implements plan.Catalog.
func (c *recorder) Functions(schemaName, name string) []*plan.Function {
	list := c.Catalog.Functions(schemaName, name)
	for _, f := range list {
		ref := catalog.Ref{Schema: schemaName, Name: name, ID: catalog.ObjectID(f.OID)}
		if !slices.ContainsFunc(c.refs, func(r catalog.Ref) bool { return r.ID == ref.ID }) {
			c.refs = append(c.refs, ref)
		}
	}
	return list
}

// uses are the ids of what a definition cannot be without.
func uses(refs []catalog.Ref) (out []uint32) {
	for _, r := range refs {
		if r.ID != 0 && !slices.Contains(out, r.ID) {
			out = append(out, r.ID)
		}
	}
	return out
}

func newRecorder(env *Env) *recorder {
	c := env.catalog()
	return &recorder{Catalog: c.In(env.settings.searchPath()), known: func(oid uint32) *catalog.Known { return c.ByID(catalog.ObjectID(oid)) }}
}

// analyzeQuery plans a query to learn its columns, in a catalog.
func (env *Env) analyzeQuery(ctx context.Context, parsed *sql.Statement, c plan.Catalog) (*plan.Query, error) {
	return env.compile(ctx, parsed, plan.Options{Catalog: c, Dialect: fn.Postgres})
}

// readSelect parses the text of a definition, which is one query.
func readSelect(text string) (*sql.Statement, error) {
	list, err := sql.Parse(text, false)
	if err != nil {
		return nil, err
	}
	if len(list) != 1 || list[0].Node.GetSelectStmt() == nil {
		return nil, sqlerr.Unsupported("a view or function body that is not a single SELECT")
	}
	return &list[0], nil
}

// createView carries out CREATE VIEW.
func createView(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
	const tag = "CREATE VIEW"
	v := p.Parsed.Node.GetViewStmt()
	if v.WithCheckOption > pg.ViewCheckOption_NO_CHECK_OPTION {
		return tag, sqlerr.Unsupported("WITH CHECK OPTION")
	}
	// The grammar wraps the query of a recursive view in a WITH clause that the text does not have.
	if ctes := v.Query.GetSelectStmt().GetWithClause().GetCtes(); len(ctes) > 0 && ctes[0].GetCommonTableExpr().GetLocation() < 0 {
		return tag, sqlerr.Unsupported("CREATE RECURSIVE VIEW").WithHint("Use WITH RECURSIVE in the query of the view.")
	}
	inner := p.Parsed.Inner(v.Query, "as")
	defined, err := defineView(ctx, env, inner.Text[inner.Offset:inner.End], stringValues(v.Aliases))
	if err != nil {
		return tag, err
	}
	if err := viewOptions(&defined.def, v.Options); err != nil {
		return tag, err
	}
	def, refs := defined.def, uses(defined.def.Refs)
	at, err := resolveViewName(env, r, v.View, defined.reads.tempRelation != "")
	if err != nil {
		return tag, err
	}
	old, err := env.catalog().Find(ctx, nil, at.schema, at.base)
	switch {
	case err != nil:
		return tag, err
	case old == nil:
		return tag, putObject(ctx, env, r, catalog.KindView, at, def, refs, sqlerr.DuplicateTable)
	case !v.Replace:
		return tag, sqlerr.New(sqlerr.DuplicateTable, "relation %q already exists", at.base).At(int(v.View.Location))
	case old.Object == nil || old.Object.Kind != catalog.KindView:
		return tag, sqlerr.New(sqlerr.WrongObjectType, "%q is not a view", at.base)
	}
	if slices.Contains(refs, old.ID) || slices.ContainsFunc(env.catalog().Dependents(old.ID), func(o *pb.SQLObject) bool { return slices.Contains(refs, o.Id) }) {
		return tag, sqlerr.New(invalidDefinition, "infinite recursion detected in view %q", at.base)
	}
	if err := checkViewColumns(env.catalog().Columns(old), def.Columns); err != nil {
		return tag, err
	}
	next := copyObject(old.Object, old.Object.Name)
	next.Uses, next.Owner = refs, env.authz.User
	return tag, replaceObject(ctx, env, r, next, def, sqlerr.SerializationFailure)
}

// viewDefinition is a view that is to be made.
type viewDefinition struct {
	def    catalog.Definition
	parsed *sql.Statement
	query  *plan.Query
	reads  *recorder
}

// viewSource is the query of a view as a statement that can run, with the privileges of the view's owner, or for 0 the session's.
func viewSource(ctx context.Context, env *Env, parsed *sql.Statement, names plan.Catalog, view uint32) (*Prepared, error) {
	q, err := env.compile(ctx, parsed, plan.Options{Catalog: names, Dialect: fn.Postgres, Guard: env.authz.viewGuard(ctx, parsed, view)})
	if err != nil {
		return nil, err
	}
	return &Prepared{Parsed: parsed, query: q, Columns: q.Columns, catalogVersion: env.txn.catalogVersion()}, nil
}

// defineView reads the query of a view.
func defineView(ctx context.Context, env *Env, text string, names []string) (*viewDefinition, error) {
	text = strings.TrimSpace(text)
	parsed, err := readSelect(text)
	if err != nil {
		return nil, err
	}
	rec := newRecorder(env)
	q, err := env.analyzeQuery(ctx, parsed, rec)
	switch {
	case err != nil:
		return nil, err
	case len(q.ParamTypes) > 0:
		return nil, sqlerr.New(sqlerr.UndefinedParameter, "there is no parameter $1")
	}
	out := &viewDefinition{parsed: parsed, query: q, reads: rec, def: catalog.Definition{SQL: text, Refs: rec.refs, Named: len(names) > 0}}
	out.def.Columns, err = namedColumns(q.Columns, names)
	return out, err
}

// namedColumns gives the columns of a query the names of a list, as far as that goes.
func namedColumns(cols []plan.OutCol, names []string) ([]catalog.Column, error) {
	if len(names) > len(cols) {
		return nil, sqlerr.New(sqlerr.SyntaxError, "CREATE VIEW specifies more column names than columns")
	}
	out := make([]catalog.Column, len(cols))
	for i, c := range cols {
		name := c.Name
		if i < len(names) {
			name = names[i]
		}
		if slices.ContainsFunc(out[:i], func(o catalog.Column) bool { return o.Name == name }) {
			return nil, sqlerr.New(sqlerr.DuplicateColumn, "column %q specified more than once", name)
		}
		typ := c.Type
		if typ.ID == schema.TypeUnknown {
			typ = schema.Text
		}
		out[i] = catalog.Column{Name: name, Type: typ.String()}
	}
	return out, nil
}

// checkViewColumns refuses another definition of a view that would change what others see of it.
func checkViewColumns(old *schema.Table, next []catalog.Column) error {
	if len(next) < len(old.Schema.Fields) {
		return sqlerr.New(invalidDefinition, "cannot drop columns from view")
	}
	for i := range old.Schema.Fields {
		f := &old.Schema.Fields[i]
		if f.Name != next[i].Name {
			return sqlerr.New(invalidDefinition, "cannot change name of view column %q to %q", f.Name, next[i].Name)
		}
		if f.Type.String() != next[i].Type {
			return sqlerr.New(invalidDefinition, "cannot change data type of view column %q from %s to %s", f.Name, f.Type, next[i].Type)
		}
	}
	return nil
}

// stillValid tells whether a view or function still means something in a changed catalog, with the
// columns that it had.
func stillValid(ctx context.Context, env *Env, c Reader, o *pb.SQLObject) bool {
	if o.Kind == catalog.KindFunction {
		f := c.FunctionByID(o.Id)
		return f != nil && validateFunction(ctx, env, f) == nil
	}
	d, err := c.Defined(o.Id)
	if d == nil || err != nil {
		return false
	}
	q, err := env.analyzeQuery(ctx, d.Stmt, d.Catalog)
	return err == nil && len(q.Columns) == len(d.Columns)
}
