package session

import (
	"cmp"
	"context"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// inspections are the statements that show definitions, by name. All of their columns are text.
var inspections = map[string]struct {
	columns []string
	rows    func(s *Session, ctx context.Context, table *pg.RangeVar) ([][]string, error)
}{
	"SHOW TABLES":       {[]string{"table_schema", "table_name", "table_type"}, (*Session).showTables},
	"SHOW CREATE TABLE": {[]string{"create_statement"}, (*Session).showCreateTable},
	"DESCRIBE":          {[]string{"column_name", "data_type", "is_nullable", "column_default", "comment"}, (*Session).describeTable},
}

// inspection is a prepared statement from inspections.
type inspection struct{ *sql.Command }

func (x inspection) columns() (out []plan.OutCol) {
	for _, name := range inspections[x.Name].columns {
		out = append(out, plan.OutCol{Name: name, Type: schema.Text})
	}
	return out
}

// write implements writing. Empty strings are returned as NULL.
func (x inspection) write(ctx context.Context, s *Session, r *Result, p *Prepared, _ []column.Value) error {
	s.arm(ctx, r, p.Text(), false)
	r.tag = "SHOW"
	rows, err := inspections[x.Name].rows(s, r.ctx, x.Table)
	if err != nil || len(rows) == 0 {
		return err
	}
	out := &column.Batch{N: len(rows)}
	for i := range p.Columns {
		v := column.New(schema.Text, len(rows))
		for _, row := range rows {
			v.Append(column.Value{Type: schema.Text, B: []byte(row[i]), Null: row[i] == ""})
		}
		out.Cols = append(out.Cols, v)
	}
	r.batches = []*column.Batch{out}
	return nil
}

// mayInspect returns an error unless the session has USAGE on the relation's schema and some
// privilege on the relation or on one of its columns.
func (s *Session) mayInspect(oid uint32) error {
	o, protected := s.catalog().Protected(oid)
	if !protected { // a system relation or a temporary table
		return nil
	}
	rights := s.rights()
	if space := rights.Model().Schema(o.Schema); !rights.On(space, 0).Has(access.Usage) {
		return denied(space)
	}
	if rights.On(o, 0)|rights.OnAnyColumn(o) == 0 {
		return denied(o)
	}
	return nil
}

// inspectedOID resolves the relation that DESCRIBE or SHOW CREATE TABLE names and checks privileges.
func (s *Session) inspectedOID(ctx context.Context, table *pg.RangeVar) (uint32, error) {
	quoted := table.Relname != strings.ToLower(table.Relname)
	rel, err := s.catalog().In(s.searchPath()).Relation(ctx, table.Schemaname, table.Relname, quoted)
	if err != nil {
		return 0, err
	}
	if rel == nil {
		return 0, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", table.Relname).At(int(table.Location))
	}
	return rel.OID, s.mayInspect(rel.OID)
}

func (s *Session) showTables(context.Context, *pg.RangeVar) (rows [][]string, _ error) {
	tables := s.catalog().TableSummaries()
	slices.SortFunc(tables, func(a, b catalog.TableSummary) int {
		return cmp.Or(cmp.Compare(a.Schema, b.Schema), cmp.Compare(a.Name, b.Name))
	})
	for _, t := range tables {
		if s.mayInspect(t.OID) == nil {
			rows = append(rows, []string{t.Schema, t.Name, t.Kind})
		}
	}
	return rows, nil
}

func (s *Session) showCreateTable(ctx context.Context, table *pg.RangeVar) ([][]string, error) {
	oid, err := s.inspectedOID(ctx, table)
	if err != nil {
		return nil, err
	}
	text, err := s.catalog().CreateTableSQL(oid)
	return [][]string{{text}}, err
}

func (s *Session) describeTable(ctx context.Context, table *pg.RangeVar) (rows [][]string, _ error) {
	oid, err := s.inspectedOID(ctx, table)
	if err != nil {
		return nil, err
	}
	for _, c := range s.catalog().ColumnSummaries(oid) {
		nullable := "YES"
		if c.NotNull {
			nullable = "NO"
		}
		rows = append(rows, []string{c.Name, c.Type, nullable, c.Default, c.Comment})
	}
	return rows, nil
}
