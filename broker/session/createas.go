package session

import (
	"context"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// createAs carries out CREATE TABLE … AS.
func createAs(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
	c := p.Parsed.Node.GetCreateTableAsStmt()
	if c.Objtype == pg.ObjectType_OBJECT_MATVIEW {
		return createMaterialized(ctx, env, r, p, c)
	}
	if c.Query.GetSelectStmt() == nil {
		return "", sqlerr.Unsupported("CREATE TABLE AS EXECUTE")
	}
	return createFromQuery(ctx, env, r, c.Into, c.IfNotExists, p.Parsed.Inner(c.Query, "as"))
}

// selectInto carries out SELECT … INTO.
func selectInto(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
	sel := p.Parsed.Node.GetSelectStmt()
	own := &pg.SelectStmt{}
	copySelect(own, sel)
	own.IntoClause = nil
	parsed := *p.Parsed
	parsed.Node = &pg.Node{Node: &pg.Node_SelectStmt{SelectStmt: own}}
	return createFromQuery(ctx, env, r, sel.IntoClause, false, &parsed)
}

// createFromQuery makes a table with the columns and rows of a query: both, or neither.
func createFromQuery(ctx context.Context, env *Env, r *Execution, into *pg.IntoClause, ifNot bool, query *sql.Statement) (string, error) {
	q, err := env.plan(ctx, query, nil, env.settings.parsed().keepSubqueries)
	if err != nil {
		return "", err
	}
	if len(q.ParamTypes) > 0 {
		return "", sqlerr.New(sqlerr.UndefinedParameter, "there is no parameter $1")
	}
	source := &Prepared{Parsed: query, query: q, Columns: q.Columns, catalogVersion: env.txn.catalogVersion()}
	cols, err := namedColumns(q.Columns, stringValues(into.ColNames))
	if err != nil {
		return "", err
	}
	fill := func(t *ddl.Table) error {
		for i, c := range cols {
			typ := q.Columns[i].Type
			if typ.ID == schema.TypeUnknown {
				typ = schema.Text
			}
			if err := t.AddField(c.Name, typ); err != nil {
				return err
			}
		}
		return t.Set(into.Options)
	}
	if isTemporary(into.Rel) {
		if taken, err := tempNameTaken(env, r, into.Rel, ifNot); taken || err != nil {
			return "CREATE TABLE AS", err
		}
		t := ddl.New(into.Rel.Relname)
		if err := fill(t); err != nil {
			return "", err
		}
		if into.OnCommit == pg.OnCommitAction_ONCOMMIT_DROP && !env.txn.isOpen() {
			return "SELECT 0", nil
		}
		if err := makeTemporary(env, t, into.OnCommit); err != nil {
			return "", err
		}
		n, err := fillTable(env, r, env.txn.temps.find(into.Rel.Relname).table, source, into.SkipData)
		if err != nil && !env.txn.isOpen() {
			env.txn.temps.drop(into.Rel.Relname)
		}
		return n, err
	}
	at, taken, err := resolveUnusedName(ctx, env, r, into.Rel, ifNot)
	if taken || err != nil {
		return "CREATE TABLE AS", err
	}
	t := ddl.New(at.raw)
	if err := fill(t); err != nil {
		return "", err
	}
	tag := ""
	err = env.txn.atomically(ctx, func() error {
		if err := addTable(ctx, env, r, t, at); err != nil {
			return err
		}
		k, err := env.catalog().Find(ctx, nil, at.schema, at.base)
		if err != nil || k == nil || k.Table == nil {
			return sqlerr.New(sqlerr.InternalError, "could not find table %q after creating it: %v", at.base, err)
		}
		tag, err = fillTable(env, r, k.Table, source, into.SkipData)
		return err
	})
	return tag, err
}

// fillTable writes the rows of a query to a new table, and returns the tag that tells how many.
func fillTable(env *Env, r *Execution, t *schema.Table, source *Prepared, none bool) (string, error) {
	if none {
		return "CREATE TABLE AS", nil
	}
	ins := &insertPlan{table: t, query: source, from: make([]int, len(t.Schema.Fields))}
	for i := range ins.from {
		ins.from[i] = i
	}
	k := newTableWriter(r.ctx, env, t)
	defer k.close()
	k.keys = newKeyChecker(env, r, t, nil)
	if err := ins.writeQuery(env, r, k, nil); err != nil {
		return "", err
	}
	if err := k.checkKeys(r, nil); err != nil {
		return "", err
	}
	return "SELECT " + strconv.FormatInt(k.n, 10), k.finish()
}

// atomically has what a statement does published in one step: with the open block, or at the end
// of the statement.
func (tx *Txn) atomically(ctx context.Context, f func() error) error {
	if tx.defersCommit() {
		return f()
	}
	tx.inAtomic = true
	err := f()
	if err == nil {
		err = tx.commitWrites(ctx)
	}
	tx.writes.rollbackTo(0, tx.Writer)
	tx.buffers, tx.readSet, tx.inAtomic = nil, nil, false
	return err
}

// reparse returns a statement whose tree is that of its own text: the trees of texts that are
// alike have parameters in the places of constants.
func (s *Session) reparse(parsed *sql.Statement) (*sql.Statement, error) {
	if parsed.Pattern == "" {
		return parsed, nil
	}
	list, err := s.parse(parsed.Text, false)
	if err != nil {
		return nil, err
	}
	return &list[0], nil
}
