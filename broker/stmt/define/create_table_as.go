package define

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/dml"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// createAs executes CREATE TABLE … AS.
func createAs(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	c := p.Parsed.Node.GetCreateTableAsStmt()
	if c.Objtype == pg.ObjectType_OBJECT_MATVIEW {
		return createMaterialized(ctx, env, ex, p, c)
	}
	if c.Query.GetSelectStmt() == nil {
		return "", sqlerr.Unsupported("CREATE TABLE AS EXECUTE")
	}
	return createFromQuery(ctx, env, ex, c.Into, c.IfNotExists, p.Parsed.Inner(c.Query, "as"))
}

// selectInto executes SELECT … INTO.
func selectInto(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	sel := p.Parsed.Node.GetSelectStmt()
	own := &pg.SelectStmt{}
	syntax.CopySelect(own, sel)
	own.IntoClause = nil
	parsed := *p.Parsed
	parsed.Node = sql.SelectNode(own)
	return createFromQuery(ctx, env, ex, sel.IntoClause, false, &parsed)
}

// createFromQuery atomically creates a table and fills it from a query.
func createFromQuery(ctx context.Context, env *stmt.Env, ex *stmt.Execution, into *pg.IntoClause, ifNot bool, query *sql.Statement) (string, error) {
	q, err := env.Plan(ctx, query, nil, env.Settings.Parsed().KeepSubqueries)
	if err != nil {
		return "", err
	}
	if len(q.ParamTypes) > 0 {
		return "", sqlerr.New(sqlerr.UndefinedParameter, "there is no parameter $1")
	}
	source := &stmt.Prepared{Parsed: query, Query: q, Columns: q.Columns, CatalogVersion: env.Txn.CatalogVersion()}
	cols, err := namedColumns(q.Columns, syntax.StringValues(into.ColNames))
	if err != nil {
		return "", err
	}
	fill := func(t *ddl.Table) error {
		for i, c := range cols {
			typ := q.DeclaredTypes[i]
			if typ.ID == schema.TypeUnknown {
				typ = schema.Text
			}
			if err := t.AddField(c.Name, typ); err != nil {
				return err
			}
		}
		return t.Set(into.Options)
	}
	if syntax.IsTemporary(into.Rel) {
		if taken, err := tempNameTaken(env, ex, into.Rel, ifNot); taken || err != nil {
			return "CREATE TABLE AS", err
		}
		t := ddl.New(into.Rel.Relname)
		limitTemporary(ctx, env, ex, t)
		if err := fill(t); err != nil {
			return "", err
		}
		if into.OnCommit == pg.OnCommitAction_ONCOMMIT_DROP && !env.Txn.IsOpen() {
			return "SELECT 0", nil
		}
		if err := makeTemporary(env, t, into.OnCommit); err != nil {
			return "", err
		}
		return dml.FillTable(env, ex, env.Txn.Temps.Find(into.Rel.Relname).Table, source, into.SkipData)
	}
	at, taken, err := object.ResolveUnusedName(ctx, env, ex, into.Rel, ifNot)
	if taken || err != nil {
		return "CREATE TABLE AS", err
	}
	t := ddl.New(at.Raw)
	limitTable(ctx, env, ex, t)
	if err := fill(t); err != nil {
		return "", err
	}
	tag := ""
	err = env.Txn.Atomically(ctx, func() error {
		rel, err := addPendingTable(ctx, env, ex, t, at, nil)
		if err != nil {
			return err
		}
		tag, err = dml.FillTable(env, ex, rel.Table, source, into.SkipData)
		return err
	})
	return tag, err
}
