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
	rows    func(ctx context.Context, env *Env, table *pg.RangeVar) ([][]string, error)
}{
	"SHOW TABLES":       {[]string{"table_schema", "table_name", "table_type"}, showTables},
	"SHOW CREATE TABLE": {[]string{"create_statement"}, showCreateTable},
	"DESCRIBE":          {[]string{"column_name", "data_type", "is_nullable", "column_default", "comment"}, describeTable},
}

// inspection is a prepared statement from inspections.
type inspection struct{ *sql.Command }

func (x inspection) columns() (out []plan.OutCol) {
	for _, name := range inspections[x.Name].columns {
		out = append(out, plan.OutCol{Name: name, Type: schema.Text})
	}
	return out
}

// Execute implements writing. Empty strings are returned as NULL.
func (x inspection) Execute(ctx context.Context, env *Env, r *Execution, p *Prepared, _ []column.Value) error {
	env.beginWithRunner(ctx, r, p.Text(), false)
	r.tag = "SHOW"
	rows, err := inspections[x.Name].rows(r.ctx, env, x.Table)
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

// checkInspect returns an error unless the session has USAGE on the relation's schema and some
// privilege on the relation or on one of its columns.
func (az *Checker) checkInspect(oid uint32) error {
	o, protected := az.catalog().Protected(oid)
	if !protected { // a system relation or a temporary table
		return nil
	}
	rights := az.rights()
	if space := rights.Model().Schema(o.Schema); !rights.On(space, 0).Has(access.Usage) {
		return denied(space)
	}
	if rights.On(o, 0)|rights.OnAnyColumn(o) == 0 {
		return denied(o)
	}
	return nil
}

// inspectedOID resolves the relation that DESCRIBE or SHOW CREATE TABLE names and checks privileges.
func inspectedOID(ctx context.Context, env *Env, table *pg.RangeVar) (uint32, error) {
	quoted := table.Relname != strings.ToLower(table.Relname)
	rel, err := env.catalog().In(env.settings.searchPath()).Relation(ctx, table.Schemaname, table.Relname, quoted)
	if err != nil {
		return 0, err
	}
	if rel == nil {
		return 0, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", table.Relname).At(int(table.Location))
	}
	return rel.OID, env.authz.checkInspect(rel.OID)
}

func showTables(_ context.Context, env *Env, _ *pg.RangeVar) (rows [][]string, _ error) {
	tables := env.catalog().TableSummaries()
	slices.SortFunc(tables, func(a, b catalog.TableSummary) int {
		return cmp.Or(cmp.Compare(a.Schema, b.Schema), cmp.Compare(a.Name, b.Name))
	})
	for _, t := range tables {
		if env.authz.checkInspect(t.OID) == nil {
			rows = append(rows, []string{t.Schema, t.Name, t.Kind})
		}
	}
	return rows, nil
}

func showCreateTable(ctx context.Context, env *Env, table *pg.RangeVar) ([][]string, error) {
	oid, err := inspectedOID(ctx, env, table)
	if err != nil {
		return nil, err
	}
	text, err := env.catalog().CreateTableSQL(oid)
	return [][]string{{text}}, err
}

func describeTable(ctx context.Context, env *Env, table *pg.RangeVar) (rows [][]string, _ error) {
	oid, err := inspectedOID(ctx, env, table)
	if err != nil {
		return nil, err
	}
	for _, c := range env.catalog().ColumnSummaries(oid) {
		nullable := "YES"
		if c.NotNull {
			nullable = "NO"
		}
		rows = append(rows, []string{c.Name, c.Type, nullable, c.Default, c.Comment})
	}
	return rows, nil
}

// prepareInspection prepares c if it is a statement of this package, and reports whether it is.
func prepareInspection(p *Prepared, c *sql.Command) bool {
	x := inspection{c}
	if x.columns() == nil {
		return false
	}
	p.statement, p.Columns = x, x.columns()
	return true
}
