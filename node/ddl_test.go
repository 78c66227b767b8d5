package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// answer returns a statement's rows with | between the values, or its SQLSTATE.
func answer(conn *pgx.Conn, sql string) string {
	results, err := conn.PgConn().Exec(context.Background(), sql).ReadAll()
	var refused *pgconn.PgError
	if errors.As(err, &refused) {
		return "ERROR " + refused.Code
	}
	if err != nil {
		return "ERROR " + err.Error()
	}
	var out []string
	for _, r := range results {
		for _, row := range r.Rows {
			cells := make([]string, len(row))
			for i, v := range row {
				cells[i] = string(v)
				if v == nil {
					cells[i] = "NULL"
				}
			}
			out = append(out, strings.Join(cells, "|"))
		}
		if len(r.FieldDescriptions) == 0 {
			out = append(out, r.CommandTag.String())
		}
	}
	return strings.Join(out, "\n")
}

// TestDefinitions runs the scripts in testdata/ddl. Lines that start with "> " are expected
// results.
func TestDefinitions(t *testing.T) {
	testutil.SlowUnlessRace(t)
	t.Parallel()
	n := startSecuredNode(t, nil)
	files, err := filepath.Glob("testdata/ddl/*.sql")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".sql"), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			conn := connect(t, n)
			runScript(t, conn, string(text))
		})
	}
}

func runScript(t *testing.T, conn *pgx.Conn, text string) {
	t.Helper()
	var sql, want []string
	at := 0
	flush := func() {
		if len(sql) == 0 {
			return
		}
		if got := answer(conn, strings.Join(sql, "\n")); got != strings.Join(want, "\n") {
			t.Errorf("line %d: %s\ngot  %s\nwant %s", at, strings.Join(sql, "\n"), got, strings.Join(want, "\n"))
		}
		sql, want = nil, nil
	}
	for i, line := range strings.Split(text, "\n") {
		answer, is := strings.CutPrefix(line, "> ")
		switch {
		case is:
			want = append(want, answer)
		case strings.TrimSpace(line) == "" || strings.HasPrefix(line, "--"):
			flush()
		default:
			if len(want) > 0 {
				flush()
			}
			if len(sql) == 0 {
				at = i + 1
			}
			sql = append(sql, line)
		}
	}
	flush()
}

func TestDropOwnedRemovesStarTree(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	conn := connect(t, startSecuredNode(t, nil))
	run(t, conn, "CREATE TABLE t (a int)", "CREATE ROLE ann", "GRANT SELECT ON t TO ann",
		"CREATE MATERIALIZED VIEW m WITH (refresh = live) AS SELECT a, count(*) FROM t GROUP BY a",
		"ALTER MATERIALIZED VIEW m OWNER TO ann", "DROP OWNED BY ann")
	if got := answer(conn, "SHOW CREATE TABLE t"); strings.Contains(got, "starTree") {
		t.Errorf("the table still has the view's index: %s", got)
	}
}

func TestDropWarnsAboutRemainingStarTree(t *testing.T) {
	cfg := connect(t, sharedNode(t)).Config()
	var notices string
	cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { notices += n.Message }
	conn, err := pgx.ConnectConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	run(t, conn, "CREATE TABLE us_dates (a int, d date)", "CREATE VIEW us_rows AS TABLE us_dates",
		"CREATE MATERIALIZED VIEW us_counts AS SELECT a, count(*) FROM us_rows GROUP BY a",
		"CREATE OR REPLACE VIEW us_rows AS TABLE us_dates LIMIT 1", "DROP MATERIALIZED VIEW us_counts")
	if !strings.Contains(notices, "was not removed") {
		t.Errorf("notices: %q", notices)
	}
}

func TestConcurrentDropIfExists(t *testing.T) {
	n := sharedNode(t)
	conns := []*pgx.Conn{connect(t, n), connect(t, n), connect(t, n)}
	const create = "CREATE TABLE contested (id serial); CREATE VIEW contested_view AS TABLE contested"
	const drop = "DROP TABLE IF EXISTS contested CASCADE"
	run(t, conns[0], create, "BEGIN", "DROP VIEW IF EXISTS contested_view")
	run(t, conns[1], "DROP VIEW contested_view")
	run(t, conns[0], drop, "COMMIT")
	for range 10 {
		run(t, conns[0], create)
		var results []func() string
		for _, conn := range conns {
			results = append(results, answerLater(conn, drop))
		}
		for _, result := range results {
			if got := result(); got != "DROP TABLE" {
				t.Fatal(got)
			}
		}
	}
}
