package sqlcompare

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

type engine interface {
	query(sql string) *Result
}

// localEngine runs Alluvium on in-memory tables.
type localEngine struct {
	s *session.Session
	c *testengine.Cluster
}

func openLocal(t testing.TB) localEngine {
	t.Helper()
	return openWith(t, session.Config{})
}

func openWith(t testing.TB, cfg session.Config) localEngine {
	t.Helper()
	c := testengine.New(t)
	for _, table := range Tables() {
		putTable(t, c, table, len(table.Rows)/2)
	}
	s, err := c.Engine(cfg).Open(session.Options{User: "admin", Database: testengine.Database})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return localEngine{s, c}
}

// putTable creates a table with a sealed segment that ends at each of the given rows, and the remaining
// rows in a consuming one.
func putTable(t testing.TB, c *testengine.Cluster, table Table, ends ...int) {
	t.Helper()
	var fields []schema.Field
	for i, col := range table.Cols {
		fields = append(fields, schema.Field{ID: uint32(i + 1), Name: col.Name, Type: col.Type})
	}
	rows := make([][]string, len(table.Rows))
	for i, r := range table.Rows {
		rows[i] = slices.Clone(r)
		for k, v := range r {
			if v == Null {
				rows[i][k] = testengine.Null
			}
		}
	}
	var parts [][][]string
	from := 0
	for _, end := range ends {
		parts, from = append(parts, rows[from:end]), end
	}
	c.PutParts(t, table.Name, schema.TableConfig{}, fields, append(parts, rows[from:])...)
}

func (e localEngine) query(sql string) *Result {
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	res, err := e.run(ctx, sql)
	if err != nil {
		return &Result{Error: sqlerr.Code(err), Text: err.Error()}
	}
	return res
}

func (e localEngine) run(ctx context.Context, sql string) (*Result, error) {
	stmts, err := e.s.Parse(sql)
	if err != nil {
		return nil, err
	}
	res := &Result{}
	for i := range stmts {
		p, err := e.s.Prepare(ctx, &stmts[i], nil)
		if err != nil {
			return nil, err
		}
		r, err := e.s.Execute(ctx, p, nil, session.ExecuteOptions{})
		if err != nil {
			return nil, err
		}
		if res, err = readRows(r); err != nil {
			return nil, err
		}
	}
	return res, nil
}

func readRows(r *session.Result) (*Result, error) {
	defer r.Close()
	res := &Result{}
	for _, c := range r.Columns() {
		res.Floats = append(res.Floats, c.Type == schema.Float64 || c.Type == schema.Float32)
	}
	for {
		b, err := r.Next()
		if err != nil || b == nil {
			return res, err
		}
		for i := range b.N {
			res.Rows = append(res.Rows, textRow(r.FnContext(), b, i))
		}
	}
}

func textRow(ctx *fn.Context, b *column.Batch, i int) []string {
	row := make([]string, len(b.Cols))
	for k, v := range b.Cols {
		row[k] = Null
		if !v.IsNull(i) {
			row[k] = string(textio.FormatText(nil, ctx, v, i))
		}
	}
	return row
}

// postgres is a live PostgreSQL.
type postgres struct{ conn *pgconn.PgConn }

func openPostgres(t testing.TB, dsn string) postgres {
	t.Helper()
	conn, err := pgconn.Connect(context.Background(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(context.Background()) })
	p := postgres{conn}
	setup := "SET timezone = 'UTC'; SET statement_timeout = '10s'; SET client_min_messages = error;"
	for _, table := range Tables() {
		setup += table.DDL()
	}
	if res := p.query(setup); res.Error != "" {
		t.Fatalf("tables in PostgreSQL: %s %s", res.Error, res.Text)
	}
	return p
}

func (p postgres) query(sql string) *Result {
	res := &Result{}
	results, err := p.conn.Exec(context.Background(), sql).ReadAll()
	var pe *pgconn.PgError
	if errors.As(err, &pe) {
		return &Result{Error: pe.Code, Text: pe.Message}
	}
	if err != nil {
		return &Result{Error: "XX000", Text: err.Error()}
	}
	for _, r := range results {
		res = &Result{}
		for _, f := range r.FieldDescriptions {
			res.Floats = append(res.Floats, f.DataTypeOID == 700 || f.DataTypeOID == 701)
		}
		for _, row := range r.Rows {
			out := make([]string, len(row))
			for i, v := range row {
				out[i] = Null
				if v != nil {
					out[i] = string(v)
				}
			}
			res.Rows = append(res.Rows, out)
		}
	}
	return res
}
