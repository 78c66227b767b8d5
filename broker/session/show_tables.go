package session

import (
	"cmp"
	"context"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/define"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// inspections holds the statements that display catalog definitions, such as SHOW TABLES, keyed by
// statement name. All of their result columns have type text.
var inspections = map[string]struct {
	columns []string
	rows    func(ctx context.Context, env *stmt.Env, table *pg.RangeVar) ([][]string, error)
}{
	"SHOW TABLES":       {[]string{"table_schema", "table_name", "table_type"}, showTables},
	"SHOW CREATE TABLE": {[]string{"create_statement"}, showCreateTable},
	"DESCRIBE":          {[]string{"column_name", "data_type", "is_nullable", "column_default", "comment"}, describeTable},
}

// inspection is a prepared SHOW TABLES, SHOW CREATE TABLE or DESCRIBE statement.
type inspection struct{ *sql.Command }

func (insp inspection) columns() (out []plan.OutCol) {
	for _, name := range inspections[insp.Name].columns {
		out = append(out, plan.OutCol{Name: name, Type: schema.Text})
	}
	return out
}

// Execute implements stmt.Statement. Empty strings are returned as NULL.
func (insp inspection) Execute(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, _ []column.Value) error {
	env.BeginWithRunner(ctx, ex, p.Text(), false)
	ex.Tag = "SHOW"
	var rows [][]string
	err := plan.Interruptible(ex.FnCtx, func() (err error) {
		rows, err = inspections[insp.Name].rows(ex.Ctx, env, insp.Table)
		return err
	})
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
	ex.Batches = []*column.Batch{out}
	return nil
}

// inspectedOID resolves the relation that DESCRIBE or SHOW CREATE TABLE names and checks privileges.
func inspectedOID(ctx context.Context, env *stmt.Env, table *pg.RangeVar) (uint32, error) {
	quoted := table.Relname != strings.ToLower(table.Relname)
	rel, err := env.Catalog().In(env.Settings.SearchPath()).Relation(ctx, table.Schemaname, table.Relname, quoted)
	if err != nil {
		return 0, err
	}
	if rel == nil {
		return 0, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", table.Relname).At(int(table.Location))
	}
	return rel.OID, env.Authz.CheckInspect(rel.OID)
}

func showTables(_ context.Context, env *stmt.Env, _ *pg.RangeVar) (rows [][]string, _ error) {
	tables := env.Catalog().TableSummaries()
	slices.SortFunc(tables, func(a, b catalog.TableSummary) int {
		return cmp.Or(cmp.Compare(a.Schema, b.Schema), cmp.Compare(a.Name, b.Name))
	})
	for _, t := range tables {
		if env.Authz.CheckInspect(t.OID) == nil {
			rows = append(rows, []string{t.Schema, t.Name, t.Kind})
		}
	}
	return rows, nil
}

func showCreateTable(ctx context.Context, env *stmt.Env, table *pg.RangeVar) ([][]string, error) {
	oid, err := inspectedOID(ctx, env, table)
	if err != nil {
		return nil, err
	}
	text, err := env.Catalog().CreateTableSQL(oid, define.RollupTrees(ctx, env, catalog.ObjectID(oid)))
	return [][]string{{text}}, err
}

func describeTable(ctx context.Context, env *stmt.Env, table *pg.RangeVar) (rows [][]string, _ error) {
	oid, err := inspectedOID(ctx, env, table)
	if err != nil {
		return nil, err
	}
	for _, c := range env.Catalog().ColumnSummaries(oid) {
		nullable := "YES"
		if c.NotNull {
			nullable = "NO"
		}
		rows = append(rows, []string{c.Name, c.Type, nullable, c.Default, c.Comment})
	}
	return rows, nil
}

// prepareShowTables prepares c if it is SHOW TABLES, SHOW CREATE TABLE or DESCRIBE. It returns
// false for any other command.
func prepareShowTables(p *stmt.Prepared, c *sql.Command) bool {
	insp := inspection{c}
	if insp.columns() == nil {
		return false
	}
	p.Statement, p.Kind, p.Columns = insp, stmt.KindRead, insp.columns()
	return true
}
