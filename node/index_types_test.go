package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// indexedColumns has a column of every type. Wherever the type allows it, the first two values
// compare equal but print differently.
var indexedColumns = []struct {
	typ    string
	values []string
}{
	{"numeric", []string{"2.5", "2.50", "NaN", "-1"}},
	{"float8", []string{"0", "-0", "NaN", "-Infinity", "1.5"}},
	{"real", []string{"-0", "0", "NaN", "1.5"}},
	{"interval", []string{"1 day", "24 hours", "-1 s"}},
	{"char(3)", []string{"a", "a ", "ab", ""}},
	{"float8", []string{"-0", "-1", "1"}},
	{"numeric(10,2)", []string{"2.5", "2.50", "-1"}},
	{"numeric(30,4)", []string{"2.5", "2.50", "-1"}},
	{"boolean", []string{"true", "false"}},
	{"smallint", []string{"1", "-32768", "7"}},
	{"int", []string{"1", "-2147483648", "7"}},
	{"bigint", []string{"1", "9223372036854775807", "-7"}},
	{"date", []string{"2024-01-01", "infinity", "1900-01-01"}},
	{"time", []string{"10:00", "24:00", "00:00"}},
	{"timetz", []string{"10:00+01", "09:00+00", "23:00-05"}},
	{"timestamp(3)", []string{"2024-01-01", "-infinity", "2030-01-01"}},
	{"timestamptz", []string{"2024-01-01 01:00+01", "2024-01-01 00:00+00", "infinity"}},
	{"text", []string{"a", "a ", "A", ""}},
	{"varchar(5)", []string{"a", "a ", "é"}},
	{"bytea", []string{`\x00`, `\x`, `\xff00`}},
	{"uuid", []string{"80000000-0000-0000-0000-000000000000", "00000000-0000-0000-0000-000000000001"}},
	{"json", []string{`{"a":1}`, `{"a": 1.0}`, `[]`}},
	{"jsonb", []string{`{"a":1}`, `{"a":1.0}`, `[]`, `10`, `9`}},
	{"money", []string{"1", "-1.50"}},
	{"inet", []string{"10.0.0.1/8", "10.0.0.1", "9.0.0.1", "::1"}},
	{"cidr", []string{"10.0.0.0/8", "10.0.0.0/16", "9.0.0.0/8"}},
	{"macaddr", []string{"08:00:2b:01:02:03", "ff:00:2b:01:02:03"}},
	{"varbit", []string{"10", "1", "011"}},
	{"numeric[]", []string{"{2.5}", "{2.50}", "{NULL,1}", "{}"}},
	{"float8[]", []string{"{0}", "{-0}", "{NaN,NULL}"}},
	{"interval[]", []string{"{1 day}", "{24 hours}", "{}"}},
	{"char(2)[]", []string{"{a}", "{ab,NULL}"}},
	{"text[]", []string{"{a}", "{a,a}", "{NULL}", "{}"}},
	{"int[]", []string{"{1}", "{2,1}", "{}"}},
	{"boolean[]", []string{"{t}", "{f,NULL}"}},
	{"int[][]", []string{"{{1},{2}}", "{{10,2}}"}},
}

// Every index kind is either rejected for a column type or invisible in query results, in consuming
// and in sealed segments.
func TestIndexesKeepValues(t *testing.T) {
	testutil.Slow(t)
	n := sharedNode(t)
	conn := connect(t, n)
	var columns, values []string
	for i, c := range indexedColumns {
		columns = append(columns, fmt.Sprintf("c%d %s", i, c.typ))
		cases := ""
		for k, v := range c.values {
			cases += fmt.Sprintf(" WHEN %d THEN '%s'::%s", k, v, c.typ)
		}
		values = append(values, fmt.Sprintf("CASE g %% %d%s END", len(c.values)+1, cases))
	}
	create := func(table string) {
		mustAnswer(t, conn, "CREATE TABLE "+table+" (id int, "+strings.Join(columns, ", ")+")", "CREATE TABLE")
	}
	fill := func(table string) {
		mustAnswer(t, conn, "INSERT INTO "+table+" SELECT g, "+strings.Join(values, ", ")+" FROM generate_series(0, 59) g", "INSERT 0 60")
	}
	create("ix_plain")
	fill("ix_plain")
	want := make([][]string, len(indexedColumns))
	for i := range indexedColumns {
		for _, query := range indexQueries(i, "ix_plain") {
			want[i] = append(want[i], answer(conn, query))
		}
	}

	indexed := map[string][]int{} // The columns of each table that have an index.
	for _, kind := range []string{"inverted", "range", "bloom", "json_index", "text_index", "no_dictionary"} {
		table, list := "ix_"+kind, ""
		create(table)
		for i := range indexedColumns {
			switch got := answer(conn, fmt.Sprintf("ALTER TABLE %s SET (%s = '%sc%d')", table, kind, list, i)); got {
			case "ALTER TABLE":
				list, indexed[table] = fmt.Sprintf("%sc%d,", list, i), append(indexed[table], i)
			case "ERROR 22023":
			default:
				t.Errorf("%s on %s: %s", kind, indexedColumns[i].typ, got)
			}
		}
		if len(indexed[table]) == 0 {
			t.Errorf("no column accepts %s", kind)
		}
	}
	for i := range 5 {
		table := fmt.Sprint("ix_sorted", i)
		create(table)
		mustAnswer(t, conn, fmt.Sprintf("ALTER TABLE %s SET (sorted_by = c%d)", table, i), "ALTER TABLE")
		indexed[table] = []int{i}
	}
	create("ix_tree")
	for _, i := range []int{0, 1, 2, 4, 5} {
		mustAnswer(t, conn,
			fmt.Sprintf("CREATE MATERIALIZED VIEW ix_tree%d WITH (refresh = live) AS SELECT c%d, count(*) FROM ix_tree GROUP BY 1",
				i, i), "CREATE MATERIALIZED VIEW")
		indexed["ix_tree"] = append(indexed["ix_tree"], i)
	}
	for table := range indexed {
		fill(table)
	}
	for i := range indexedColumns {
		indexed["ix_plain"] = append(indexed["ix_plain"], i)
	}

	compare := func(stage string) {
		for table, list := range indexed {
			for _, i := range list {
				for k, query := range indexQueries(i, table) {
					if got := answer(conn, query); got != want[i][k] {
						t.Errorf("%s, %s: %s\ngot  %q\nwant %q", stage, indexedColumns[i].typ, query, got, want[i][k])
					}
				}
			}
		}
	}
	compare("consuming")
	for table := range indexed {
		requestAsAdmin(t, n, http.MethodPost, "/tables/"+table+"/forceCommit")
	}
	for table := range indexed {
		awaitAnswer(t, conn, "SELECT sum(rows) FROM system.segments WHERE table_name LIKE '"+table+"%' AND state = 'DURABLE'", "60")
	}
	compare("sealed")
}

// indexQueries returns queries that read column i through each access path.
func indexQueries(i int, table string) []string {
	c := indexedColumns[i]
	queries := []string{
		fmt.Sprintf("SELECT c%d FROM %s WHERE id < 6 ORDER BY id", i, table),
		fmt.Sprintf("SELECT count(*) FROM %s GROUP BY c%d ORDER BY c%d", table, i, i),
	}
	conditions := []string{"c%d = %s", "c%d < %s", "c%d >= %s"}
	if strings.HasSuffix(c.typ, "[]") {
		conditions = []string{"c%d = %s", "c%d && %s"}
	}
	for _, v := range c.values[:2] {
		for _, condition := range conditions {
			queries = append(queries, "SELECT sum(id) FROM "+table+" WHERE "+fmt.Sprintf(condition, i, "'"+v+"'"))
		}
	}
	return queries
}

// mustAnswer runs sql and fails the test unless the result, formatted by the answer helper, equals
// want.
func mustAnswer(t *testing.T, conn *pgx.Conn, sql, want string) {
	t.Helper()
	if err := checkAnswer(conn, sql, want); err != nil {
		t.Fatal(err)
	}
}

// requestAsAdmin sends a request without a body to the controller of a node that requires passwords.
func requestAsAdmin(t *testing.T, n *Node, method, path string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.Addr("controller-addr")+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.SetBasicAuth("admin", testPassword)
	res, err := httpClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %s", method, path, res.Status)
	}
}

// A comparison drops the length or scale of an array column, which must not hide the column's index.
func TestArraysWithModifiersUseTheirIndex(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	conn := login(t, n, "admin")
	script(t, conn, "CREATE TABLE t (n numeric(6,2)[], c char(3)[]) WITH (inverted = 'n, c')",
		"INSERT INTO t SELECT ARRAY[i % 100 / 4.0], ARRAY[(i % 100)::text] FROM generate_series(1, 3000) i")
	requestAsAdmin(t, n, http.MethodPost, "/tables/t/forceCommit")
	awaitAnswer(t, conn, "SELECT sum(rows) FROM system.segments WHERE state = 'DURABLE'", "3000")
	f := func(predicate, want string, indexed bool) {
		t.Helper()
		query := "SELECT count(*) FROM t WHERE " + predicate
		mustAnswer(t, conn, query, want)
		if plan := answer(conn, "EXPLAIN ANALYZE "+query); strings.Contains(plan, "by expression") == indexed {
			t.Errorf("%s has the plan\n%s", predicate, plan)
		}
	}
	f("n @> '{1.250}'", "30", true)
	f("c && '{12,13}'", "60", true)
	f("n && '{1.251}'", "0", false)
	f(`c @> '{"12 x"}'`, "0", false)
	script(t, conn, "SET dialect = pinot")
	f("n IN ('1.25', '2')", "60", true)
	f("c BETWEEN '12' AND '13'", "60", true)
}
