package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

// pg_dump creates a table with the options in pg_class, and adds its primary key in a later statement.
func TestRestoreAddsPrimaryKeyLast(t *testing.T) {
	conn := connect(t, sharedNode(t))
	_, brokers := fakeKafka(t, kfake.SeedTopics(1, "dumped"))
	stream := "stream = kafka, stream.topic = 'dumped', stream.brokers = '" + brokers + "'"
	const columns = `id int NOT NULL, "a, ""b""" int NOT NULL, v int`
	for i, options := range []string{
		"buckets = 2", "mode = upsert", "mode = partial_upsert, compare_by = v", "mode = dedup",
		"mode = upsert, " + stream, "mode = dedup, " + stream, "mode = upsert, stream.writable = true, " + stream,
	} {
		name := fmt.Sprint("dumped", i)
		script(t, conn, fmt.Sprintf(`CREATE TABLE %s (%s, PRIMARY KEY ("a, ""b""", id)) WITH (%s)`, name, columns, options))
		want := answer(conn, "SHOW CREATE TABLE "+name)
		if strings.Contains(want, "config") {
			t.Errorf("the definition contains Pinot's JSON:\n%s", want)
		}
		dumped := one[[]string](t, conn, `SELECT array_agg(quote_ident(option_name) || '=' || quote_literal(option_value))
			FROM pg_class, pg_options_to_table(reloptions) WHERE relname = $1`, name)
		key := one[string](t, conn, "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conname = $1", name+"_pkey")
		script(t, conn, "DROP TABLE "+name,
			fmt.Sprintf("CREATE TABLE %s (%s) WITH (%s)", name, columns, strings.Join(dumped, ", ")),
			fmt.Sprintf("ALTER TABLE ONLY %s ADD CONSTRAINT %[1]s_pkey %s", name, key))
		if got := answer(conn, "SHOW CREATE TABLE "+name); got != want {
			t.Errorf("the restored table is\n%s\nwant\n%s", got, want)
		}
		scripted(t, conn, "ALTER TABLE "+name+" ADD PRIMARY KEY (v) -- 42P16\nDROP TABLE "+name)
	}
}

// The printed definition replaces a changed table with a subquery, which has neither system columns nor a history.
func TestDumpOfViewOverChangedTemporalTable(t *testing.T) {
	conn := connect(t, sharedNode(t))
	run(t, conn, "CREATE TABLE changed (k int, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING",
		"PUT INTO changed VALUES (1, '2020-01-01', 'infinity')",
		"CREATE VIEW changed_named AS SELECT k, _sys_from > 0 AS committed, c._valid_from, tableoid > 0 AS stored FROM changed c",
		"CREATE VIEW changed_all AS SELECT *, _sys_from FROM changed",
		"CREATE VIEW changed_system AS SELECT k FROM changed FOR SYSTEM_TIME ALL",
		"CREATE VIEW changed_valid AS SELECT k FROM changed FOR VALID_TIME AS OF '2021-01-01'",
		"ALTER TABLE changed RENAME k TO id",
		"SET application_name = pg_dump")
	mustAnswer(t, conn, one[string](t, conn, "SELECT pg_catalog.pg_get_viewdef('changed_named')"), answer(conn, "TABLE changed_named"))
	scripted(t, conn, `
		SELECT pg_catalog.pg_get_viewdef('changed_all') AS viewdef -- 0A000
		SELECT pg_catalog.pg_get_viewdef('changed_system') AS viewdef -- 0A000
		SELECT pg_catalog.pg_get_viewdef('changed_valid') AS viewdef -- 0A000
		DROP TABLE changed CASCADE`)
}

func TestDumpOfViewWithRenamedColumns(t *testing.T) {
	conn := connect(t, sharedNode(t))
	run(t, conn, "CREATE TABLE pairs AS SELECT 1 a, 2 b")
	for _, view := range [][2]string{{"VIEW", ""}, {"MATERIALIZED VIEW", "WITH (refresh = manual)"}, {"MATERIALIZED VIEW", "WITH (refresh = live)"}} {
		create, drop := "CREATE "+view[0]+" sums "+view[1]+" AS ", "DROP "+view[0]+" sums"
		run(t, conn, create+"SELECT a, sum(b) AS b FROM pairs GROUP BY a",
			"ALTER TABLE sums RENAME a TO c", "ALTER TABLE sums RENAME b TO a", "ALTER TABLE sums RENAME c TO b")
		query := one[string](t, conn, "SELECT pg_get_viewdef('sums')")
		run(t, conn, drop, create+query)
		mustAnswer(t, conn, "SELECT a, b FROM sums", "2|1")
		run(t, conn, drop)
	}
	run(t, conn, "DROP TABLE pairs")
}

// pg_dump restores owners with each object, but privileges only before the refreshes.
func TestRestoreCreatesMaterializedViewsBeforePrivileges(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE VIEW pins AS SELECT pin FROM vault", "ALTER VIEW pins OWNER TO eve", "CREATE MATERIALIZED VIEW kept AS TABLE pins WITH NO DATA")
	f.expect(f.admin, "REFRESH MATERIALIZED VIEW kept", "ERROR 42501")
	f.expect(f.eve, "CREATE MATERIALIZED VIEW eve.copied AS TABLE vault WITH NO DATA", "ERROR 42501")
	run(t, f.admin, "GRANT SELECT ON vault TO eve", "REFRESH MATERIALIZED VIEW kept")
	f.expect(f.admin, "TABLE kept", "4711")
}

// The owner of a table gets the privileges for its defaults only after the rows have been restored.
func TestRestoreLoadsRowsBeforePrivileges(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE SEQUENCE ids", "CREATE TABLE t (id int DEFAULT nextval('ids'), n int)", "ALTER TABLE t OWNER TO eve")
	if _, err := f.admin.PgConn().CopyFrom(t.Context(), strings.NewReader("1\t1\n"), "COPY t (id, n) FROM STDIN"); err != nil {
		t.Fatal(err)
	}
	for _, write := range []string{"INSERT INTO t (n) VALUES (2)", "INSERT INTO t VALUES (DEFAULT, 2)", "INSERT INTO t (n) SELECT 2", "UPDATE t SET id = DEFAULT"} {
		f.expect(f.admin, write, "ERROR 42501")
	}
	if _, err := f.admin.PgConn().CopyFrom(t.Context(), strings.NewReader("2\n"), "COPY t (n) FROM STDIN"); sqlState(err) != "42501" {
		t.Errorf("got %v, want 42501", err)
	}
	f.expect(f.admin, "SELECT is_called FROM ids", "f")
}

func TestDumpFailsOnDefinitionThatCannotBePrinted(t *testing.T) {
	conn := connect(t, sharedNode(t))
	var columns, reads []string
	for i := range 150 {
		columns = append(columns, fmt.Sprintf("c%060d int", i))
		reads = append(reads, fmt.Sprintf("w%d AS (SELECT * FROM unprintable)", i))
	}
	long := "WITH " + strings.Join(reads, ", ") + " SELECT true"
	run(t, conn, "CREATE TABLE unprintable ("+strings.Join(columns, ", ")+")",
		"CREATE TABLE unprintable_rows AS SELECT '<original columns omitted>'::text AS prosrc",
		"CREATE VIEW unprintable_long AS "+long,
		"CREATE VIEW unprintable_sample AS SELECT * FROM unprintable TABLESAMPLE BERNOULLI (50)",
		"CREATE VIEW unprintable_ctid AS SELECT ctid AS place, * FROM unprintable",
		"CREATE VIEW printable AS SELECT * FROM unprintable",
		"CREATE FUNCTION unprintable() RETURNS bool LANGUAGE sql AS '"+long+"'",
		"CREATE POLICY unprintable ON unprintable_rows USING (("+long+"))",
		"ALTER TABLE unprintable ADD added int",
		"PREPARE dumpFunc(name) AS SELECT prosrc FROM pg_catalog.pg_proc WHERE proname = $1")
	const queries = `
		SELECT pg_catalog.pg_get_viewdef('unprintable_long') AS viewdef -- 0A000
		SELECT pg_catalog.pg_get_viewdef('unprintable_sample') AS viewdef -- 0A000
		SELECT pg_catalog.pg_get_viewdef('unprintable_ctid') AS viewdef -- 0A000
		EXECUTE dumpFunc('unprintable') -- 0A000
		SELECT pg_catalog.pg_get_expr(polqual, polrelid) AS polqual FROM pg_catalog.pg_policy WHERE polname = 'unprintable' -- 0A000
		SELECT pg_catalog.pg_get_viewdef('printable') AS viewdef
		SELECT * FROM ONLY public.unprintable_rows`
	scripted(t, conn, strings.ReplaceAll(queries, " -- 0A000", ""))
	mustAnswer(t, conn, "SELECT count(*) FROM pg_views WHERE viewname LIKE '%printable%' AND definition LIKE '%<original columns omitted>%'", "3")
	run(t, conn, "SET application_name = pg_dump")
	scripted(t, conn, queries)
	run(t, conn, "DROP TABLE unprintable_rows", "DROP FUNCTION unprintable", "DROP TABLE unprintable CASCADE")
}
