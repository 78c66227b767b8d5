package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

const writtenSchema = `{"schemaName":"notes","enableColumnBasedNullHandling":true,
 "dimensionFieldSpecs":[{"name":"id","dataType":"LONG","notNull":true},{"name":"who","dataType":"STRING","maxLength":5},
  {"name":"kind","dataType":"STRING","notNull":true,"defaultNullValue":"plain"}],
 "metricFieldSpecs":[{"name":"n","dataType":"INT"}],
 "dateTimeFieldSpecs":[{"name":"at","dataType":"TIMESTAMP","format":"TIMESTAMP","granularity":"1:MILLISECONDS"}]}`

// makeTable creates a table with the columns of writtenSchema and no stream.
func makeTable(t *testing.T, n *Node, name string) {
	t.Helper()
	table := fmt.Sprintf(`{"tableName":%q,"tableType":"OFFLINE","segmentsConfig":{"replication":"1"},"tableIndexConfig":{},"tenants":{},"metadata":{}}`, name)
	post(t, n, "/schemas", strings.Replace(writtenSchema, "notes", name, 1))
	post(t, n, "/tables", table)
}

func post(t *testing.T, n *Node, path, body string) {
	t.Helper()
	res, err := httpClient.Post("http://"+n.Addr("controller-addr")+path, "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		t.Fatalf("POST %s: %s", path, res.Status)
	}
}

func TestWrites(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	cfg := testConfig(t)
	cfg.CopyDir = filepath.Join(cfg.DataDir, "files")
	n := start(t, cfg)
	startDemo(t, n, 100)
	makeTable(t, n, "notes")
	conn := connect(t, n)
	ctx := context.Background()
	f := func(sql, wantState string, args ...any) {
		t.Helper()
		if _, err := conn.Exec(ctx, sql, args...); sqlState(err) != wantState {
			t.Errorf("%s: %v, want SQLSTATE %q", sql, err, wantState)
		}
	}
	count := func(want int64) {
		t.Helper()
		if got := one[int64](t, conn, "SELECT count(*) FROM notes"); got != want {
			t.Errorf("%d rows, want %d", got, want)
		}
	}
	f("INSERT INTO notes (id, who, n) VALUES (1, 'ann', 7), ($1, $2, $3 + 1)", "", 2, "bob", 3)
	if got := one[string](t, conn, "SELECT string_agg(id || who || kind || n, ',' ORDER BY id) FROM notes"); got != "1annplain7,2bobplain4" {
		t.Errorf("rows %s", got)
	}
	f("INSERT INTO notes (who) VALUES ('x')", "23502")
	f("INSERT INTO notes (id, who) VALUES (3, 'too long')", "22001")
	f("INSERT INTO notes (id, n) VALUES (3, 3000000000)", "22003")
	f("INSERT INTO notes (id, n) VALUES (3, 'x')", "22P02")
	f("INSERT INTO notes (id, n) SELECT 3, 'x' || id FROM notes", "42804")
	f("INSERT INTO notes (id, none) VALUES (3, 4)", "42703")
	f("INSERT INTO notes (id, id) VALUES (3, 4)", "42701")
	f("INSERT INTO notes (id) VALUES (3, 4)", "42601")
	f("INSERT INTO nobody VALUES (3)", "42P01")
	f("CREATE TABLE numbers (x numeric)", "")
	f("INSERT INTO numbers VALUES (1), (1e50)", "0A000") // 1e50 has 51 digits, too many to store
	f("INSERT INTO numbers VALUES (2)", "")
	if got := one[int64](t, conn, "SELECT sum(x)::bigint FROM numbers"); got != 2 {
		t.Errorf("the numbers are %d", got)
	}
	f("INSERT INTO web_transactions (userID) VALUES ('x')", "42809")
	f("BEGIN READ ONLY", "")
	f("INSERT INTO notes (id) VALUES (3)", "25006")
	f("ROLLBACK", "")
	count(2)

	f("BEGIN", "")
	f("INSERT INTO notes (id) VALUES (3)", "")
	count(3)
	if got := one[int64](t, connect(t, n), "SELECT count(*) FROM notes"); got != 2 {
		t.Errorf("another session sees %d rows", got)
	}
	f("SAVEPOINT a", "")
	f("INSERT INTO notes (id) SELECT id + 10 FROM notes", "")
	count(6)
	f("ROLLBACK TO a", "")
	count(3)
	f("TRUNCATE notes", "")
	f("INSERT INTO notes (id) VALUES (4) RETURNING id * 2", "")
	count(1)
	f("ROLLBACK", "")
	count(2)
	f("BEGIN", "")
	f("INSERT INTO notes (id) VALUES (3)", "")
	f("INSERT INTO notes (id) VALUES (NULL)", "23502")
	f("COMMIT", "")
	count(2)

	t.Run("COPY", func(t *testing.T) { checkCopy(t, conn) })
	t.Run("COPY files", func(t *testing.T) { checkCopyFiles(t, conn, "file://"+cfg.CopyDir) })
	old := checkSnapshots(t, n, 1)
	manyInserts(t, n)
	before := one[int64](t, conn, "SELECT count(*) FROM notes")
	n = restart(t, n)
	startDemo(t, n, 100)
	conn = connect(t, n)
	if after := one[int64](t, conn, "SELECT count(*) FROM notes"); after != before {
		t.Errorf("%d rows after a restart, %d before", after, before)
	}
	old.n, old.conn = n, conn
	old.check("a restart")
}

func checkCopy(t *testing.T, conn *pgx.Conn) {
	ctx := context.Background()
	f := func(options, data, want string) {
		t.Helper()
		_, err := conn.Exec(ctx, "TRUNCATE notes")
		if err == nil {
			_, err = conn.PgConn().CopyFrom(ctx, strings.NewReader(data), "COPY notes (id, who, n, at) FROM STDIN "+options)
		}
		var e *pgconn.PgError
		got := ""
		if errors.As(err, &e) {
			got = e.Code + " " + e.Where
		} else if err != nil {
			got = err.Error()
		} else {
			got = one[string](t, conn, "SELECT coalesce(string_agg(concat_ws('|', id, who, n, at), ' ' ORDER BY id), 'none') FROM notes")
		}
		if got != want {
			t.Errorf("%s %q: %s, want %s", options, data, got, want)
		}
		if e != nil {
			if left := one[int64](t, conn, "SELECT count(*) FROM notes"); left != 0 {
				t.Errorf("%s %q: a rejected COPY left %d rows", options, data, left)
			}
		}
	}
	f("", "1\tann\t5\t2026-01-02 03:04:05\n2\t\\N\t-6\t1969-12-31 23:59:59.5\n", "1|ann|5|2026-01-02 03:04:05 2|-6|1969-12-31 23:59:59.5")
	f("", "1\ta\\tb\\\\\t5\t\\N\r\n2\t\\x41\\102\t\\N\t\\N", "1|a\tb\\|5 2|AB")
	f("", "1\ta\t5\t\\N\n\\.\nrest", "1|a|5")
	f("", "", "none")
	f("(FORMAT csv, HEADER)", "id,who,n,at\n1,\"a\"\"\nb\",,2024-02-29 00:00:00\n2,\"\",3,\n", "1|a\"\nb|2024-02-29 00:00:00 2||3")
	f("(FORMAT csv, DELIMITER ';', NULL 'no', FORCE_NULL (who))", "1;\"no\";no;no", "1")
	f("", "1\ta\t5\t\\N\n2\tb\tx\t\\N\n", `22P02 COPY notes, line 2, column n: "x"`)
	f("", "1\ta\t5\t\\N\n2\tb\n", "22P04 COPY notes, line 2")
	f("", "1\ta\t5\t\\N\t7\n", "22P04 COPY notes, line 1")
	f("", "1\ta\t5\t\\N\n2\ttoo long\t5\t\\N\n", "22001 COPY notes, line 2")
	f("", "1\ta\t5\t\\N\n\\N\tb\t5\t\\N\n", "23502 COPY notes, line 2")
	f("(FORMAT csv)", "1,\"a,5,\n", "22P04 COPY notes, line 1")
	f("(FORMAT csv, HEADER MATCH)", "id,who,m,at\n", "22P04 COPY notes, line 1")
	f("(FORMAT binary)", "PGCOPX", "22P04 COPY notes, line 0")

	if _, err := conn.Exec(ctx, "TRUNCATE notes"); err != nil {
		t.Fatal(err)
	}
	rows := make([][]any, 3000)
	for i := range rows {
		rows[i] = []any{int64(i), fmt.Sprint("w", i%10), int32(i)}
	}
	if n, err := conn.CopyFrom(ctx, pgx.Identifier{"notes"}, []string{"id", "who", "n"}, pgx.CopyFromRows(rows)); err != nil || n != 3000 {
		t.Errorf("binary copy: %d rows, %v", n, err)
	}
	if got := one[int64](t, conn, "SELECT sum(id + n)::bigint FROM notes WHERE who = 'w3'"); got != 2*(3+2993)*300/2 {
		t.Errorf("the sum of copied rows is %d", got)
	}
}

// checkCopyFiles round-trips the table through COPY TO and COPY FROM below the URI in, for each
// format, with and without PARTITION_BY.
func checkCopyFiles(t *testing.T, conn *pgx.Conn, in string) {
	ctx := context.Background()
	store, err := objstore.Open(ctx, in, objstore.Options{S3Endpoint: os.Getenv("ALLUVIUM_TEST_S3")})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	f := func(sql, wantTag, wantState string) {
		t.Helper()
		if tag, err := conn.Exec(ctx, sql); tag.String() != wantTag || sqlState(err) != wantState {
			t.Errorf("%s: %q, %v; want %q, the state %q", sql, tag, err, wantTag, wantState)
		}
	}
	rows := func() string {
		return one[string](t, conn, "SELECT coalesce(string_agg(concat_ws('|', id, who, kind, n, at), ' ' ORDER BY id), 'none') FROM notes")
	}
	f("TRUNCATE notes", "TRUNCATE TABLE", "")
	f(`INSERT INTO notes (id, who, n, at) VALUES (1, 'a=/b', 5, '2026-01-02 03:04:05.25'), (2, NULL, NULL, NULL), (3, 'é,"', -7, NULL), (4, 'x', 5, NULL)`,
		"INSERT 0 4", "")
	want := rows()
	for i, options := range []string{
		"FORMAT csv, HEADER", "FORMAT text", "FORMAT parquet", "FORMAT csv, PARTITION_BY (who)", "FORMAT parquet, PARTITION_BY (n, who)",
	} {
		place := fmt.Sprintf("%s/%d/all", in, i)
		f(fmt.Sprintf("COPY notes TO '%s' (%s)", place, options), "COPY 4", "")
		if _, err := store.Head(ctx, fmt.Sprint(i, "/all/_SUCCESS")); err != nil {
			t.Error(err)
		}
		f(fmt.Sprintf("COPY notes TO '%s/' (%s)", place, options), "", "58P02")
		f("TRUNCATE notes", "TRUNCATE TABLE", "")
		options, _, _ = strings.Cut(options, ", PARTITION_BY")
		f(fmt.Sprintf("COPY notes FROM '%s' (%s)", place, options), "COPY 4", "")
		if got := rows(); got != want {
			t.Errorf("%s: %s, want %s", options, got, want)
		}
	}
	f("COPY (SELECT id, 'more' AS who FROM notes WHERE id > 2) TO '"+in+"/q' (FORMAT csv)", "COPY 2", "")
	f("COPY notes (id, who) FROM '"+in+"/q/part-00000.csv' (FORMAT csv)", "COPY 2", "")
	f("COPY notes (id, n) FROM '"+in+"/q' (FORMAT csv)", "", "22P02")
	f("COPY (SELECT 1 / (id - 3) FROM notes) TO '"+in+"/none'", "", "22012")
	f("COPY notes FROM '"+in+"/none'", "", "58P01")
	f("COPY notes TO 'file:///etc/alluvium'", "", "42501")
	if strings.HasPrefix(in, "file:") {
		f("COPY notes TO '"+in+"/../other'", "", "42501")
	}
	f("COPY notes TO '/etc/alluvium'", "", "42501")
	f("COPY notes TO STDOUT (FORMAT parquet)", "", "0A000")
	f("COPY notes TO '"+in+"/p' (PARTITION_BY (nobody))", "", "42703")
	if got := one[int64](t, conn, "SELECT count(*) FROM notes"); got != 6 {
		t.Errorf("%d rows, want 6", got)
	}
}

// manyInserts inserts from several clients concurrently, and checks that each client reads its own
// writes.
func manyInserts(t *testing.T, n *Node) {
	t.Helper()
	var wg sync.WaitGroup
	for i := range 8 {
		conn := connect(t, n)
		wg.Go(func() {
			for k := range 50 {
				if _, err := conn.Exec(context.Background(), "INSERT INTO notes (id, n) VALUES ($1, $2)", -1-i, k); err != nil {
					t.Error(err)
					return
				}
				if k%10 != 0 {
					continue
				}
				var seen int
				err := conn.QueryRow(context.Background(), "SELECT count(*) FROM notes WHERE id = $1", -1-i).Scan(&seen)
				if err != nil || seen != k+1 {
					t.Errorf("client %d sees %d rows after %d, %v", i, seen, k+1, err)
				}
			}
		})
	}
	wg.Wait()
}

func TestStoredResultRejectsWrites(t *testing.T) {
	n := sharedNode(t)
	conn := connect(t, n)
	script(t, conn, "CREATE TABLE paged (id int)")
	const body = `{"sql": "WITH i AS (INSERT INTO paged VALUES (1) RETURNING id) SELECT * FROM i", "queryOptions": "dialect=postgres;getCursor=true"}`
	_, got := ask(t, n, "controller-addr", "POST /sql", func(r *http.Request) {
		r.SetBasicAuth("admin", testPassword)
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
	})
	if !strings.Contains(got, "only the results of read-only queries can be stored") {
		t.Errorf("got %s, want an error", got)
	}
	expectAnswer(t, conn, "SELECT count(*) FROM paged", "0")
}

func TestCopyToDeepStoreIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	conn := connect(t, startSecuredNode(t, func(c *Config) { c.CopyDir, c.DeepStore = dir, "file://"+dir+"/store/deep" }))
	for path, want := range map[string]string{
		"/store/deep/segments/out": "ERROR 22023", "/other/../store//deep/": "ERROR 22023", "/store": "ERROR 22023", "/store/deeper-%s": "COPY 1",
	} {
		for _, format := range []string{"csv", "iceberg"} {
			sql := "COPY (SELECT 1 AS n) TO 'file://" + dir + strings.Replace(path, "%s", format, 1) + "' (FORMAT " + format + ")"
			if err := checkAnswer(conn, sql, want); err != nil {
				t.Error(err)
			}
		}
	}
}
