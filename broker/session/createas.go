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
func (s *Session) createAs(ctx context.Context, r *Result, p *Prepared) (string, error) {
	c := p.stmt.Node.GetCreateTableAsStmt()
	if c.Objtype == pg.ObjectType_OBJECT_MATVIEW {
		return s.createMaterialized(ctx, r, p, c)
	}
	if c.Query.GetSelectStmt() == nil {
		return "", sqlerr.Unsupported("CREATE TABLE AS EXECUTE")
	}
	return s.tableFrom(ctx, r, c.Into, c.IfNotExists, p.stmt.Inner(c.Query, "as"))
}

// selectInto carries out SELECT … INTO.
func (s *Session) selectInto(ctx context.Context, r *Result, p *Prepared) (string, error) {
	sel := p.stmt.Node.GetSelectStmt()
	own := &pg.SelectStmt{}
	copySelect(own, sel)
	own.IntoClause = nil
	stmt := *p.stmt
	stmt.Node = &pg.Node{Node: &pg.Node_SelectStmt{SelectStmt: own}}
	return s.tableFrom(ctx, r, sel.IntoClause, false, &stmt)
}

// tableFrom makes a table with the columns and rows of a query: both, or neither.
func (s *Session) tableFrom(ctx context.Context, r *Result, into *pg.IntoClause, ifNot bool, query *sql.Statement) (string, error) {
	q, err := s.plan(ctx, query, nil, s.settings.known().keepSubqueries)
	if err != nil {
		return "", err
	}
	if len(q.ParamTypes) > 0 {
		return "", sqlerr.New(sqlerr.UndefinedParameter, "there is no parameter $1")
	}
	source := &Prepared{stmt: query, query: q, Columns: q.Columns, catalog: s.version()}
	cols, err := namedColumns(q.Columns, texts(into.ColNames))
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
		if taken, err := s.tempTaken(r, into.Rel, ifNot); taken || err != nil {
			return "CREATE TABLE AS", err
		}
		t := ddl.New(into.Rel.Relname)
		if err := fill(t); err != nil {
			return "", err
		}
		if into.OnCommit == pg.OnCommitAction_ONCOMMIT_DROP && !s.tx.open {
			return "SELECT 0", nil
		}
		if err := s.makeTemporary(t, into.OnCommit); err != nil {
			return "", err
		}
		n, err := s.load(r, s.temps.find(into.Rel.Relname).table, source, into.SkipData)
		if err != nil && !s.tx.open {
			s.temps.drop(into.Rel.Relname)
		}
		return n, err
	}
	at, taken, err := s.freePlace(ctx, r, into.Rel, ifNot)
	if taken || err != nil {
		return "CREATE TABLE AS", err
	}
	t := ddl.New(at.raw)
	if err := fill(t); err != nil {
		return "", err
	}
	tag := ""
	err = s.asOne(ctx, func() error {
		if err := s.makeTable(ctx, r, t, at); err != nil {
			return err
		}
		k, err := s.catalog().Find(ctx, nil, at.space, at.name)
		if err != nil || k == nil || k.Table == nil {
			return sqlerr.New(sqlerr.InternalError, "could not find table %q after creating it: %v", at.name, err)
		}
		tag, err = s.load(r, k.Table, source, into.SkipData)
		return err
	})
	return tag, err
}

// load writes the rows of a query to a new table, and returns the tag that tells how many.
func (s *Session) load(r *Result, t *schema.Table, source *Prepared, none bool) (string, error) {
	if none {
		return "CREATE TABLE AS", nil
	}
	ins := &insertion{table: t, query: source, from: make([]int, len(t.Schema.Fields))}
	for i := range ins.from {
		ins.from[i] = i
	}
	k := s.newIntake(r.ctx, t)
	defer k.drop()
	k.keys = s.newKeysOf(r, t, nil)
	if err := ins.takeQuery(s, r, k, nil); err != nil {
		return "", err
	}
	if err := k.settle(r, nil); err != nil {
		return "", err
	}
	return "SELECT " + strconv.FormatInt(k.n, 10), k.finish()
}

// asOne has what a statement does published in one step: with the open block, or at the end
// of the statement.
func (s *Session) asOne(ctx context.Context, f func() error) error {
	if s.gathers() {
		return f()
	}
	s.tx.implicit = true
	err := f()
	if err == nil {
		err = s.stageLoose(ctx)
	}
	if err == nil {
		err = s.holdRows()
	}
	if err == nil {
		err = s.publish(ctx, &s.tx.writes)
	}
	s.tx.writes.cut(0, s.eng.cfg.Writer)
	s.tx.loose, s.tx.held, s.tx.implicit = nil, nil, false
	return err
}

// ownTree returns a statement whose tree is that of its own text: the trees of texts that are
// alike have parameters in the places of constants.
func (s *Session) ownTree(stmt *Statement) (*Statement, error) {
	if stmt.Pattern == "" {
		return stmt, nil
	}
	list, err := s.parse(stmt.Text, false)
	if err != nil {
		return nil, err
	}
	return &list[0], nil
}
