package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// rollupFixture is a node with the table calls, whose rows expire after 30 days.
type rollupFixture struct {
	*testing.T
	node  *Node
	admin *pgx.Conn
}

func newRollupFixture(t *testing.T) *rollupFixture {
	t.Parallel()
	n := startSecuredNode(t, nil)
	f := &rollupFixture{t, n, login(t, n, "admin")}
	run(t, f.admin, "CREATE USER ann PASSWORD '"+testPassword+"'", "SET read_consistency = linearizable",
		"CREATE TABLE calls (at timestamptz, customer text, units int, doc jsonb) WITH (time_column = at, retention = '30 days', buckets = 1)")
	return f
}

func (f *rollupFixture) want(conn *pgx.Conn, sql, want string) {
	f.Helper()
	if err := checkAnswer(conn, sql, want); err != nil {
		f.Error(err)
	}
}

func (f *rollupFixture) post(path string) {
	f.Helper()
	if status, body := callAs(f, f.node, "controller-addr", "admin", "POST "+path, ""); status != http.StatusOK {
		f.Fatalf("%s: %d %s", path, status, body)
	}
}

// seal seals a table's consuming segments, and waits until the table has a durable one.
func (f *rollupFixture) seal(table string) {
	f.Helper()
	f.post("/tables/" + table + "/forceCommit")
	awaitAnswer(f.T, f.admin, "SELECT bool_or(state = 'DURABLE') FROM system.segments WHERE table_name LIKE '"+table+"%'", "t")
}

// expireUntil seals the table and runs retention until a query returns true.
func (f *rollupFixture) expireUntil(sql string) {
	f.Helper()
	if answer(f.admin, "SELECT count(*) FROM system.segments WHERE state = 'CONSUMING' AND table_name ~ '^calls'") != "0" {
		f.post("/tables/calls/forceCommit")
	}
	testutil.Eventually(f, func() error {
		f.post("/periodictask/run?taskname=RetentionManager")
		return checkAnswer(f.admin, sql, "t")
	})
}

func (f *rollupFixture) expireAll() {
	f.Helper()
	f.expireUntil("SELECT count(*) = 0 FROM calls")
}

func TestRollupOnExpressions(t *testing.T) {
	f := newRollupFixture(t)
	const query = `SELECT time_bucket('7 hours', at, 'Asia/Kathmandu', '2020-01-01 01:00Z') AS bucket, doc->>'kind' AS kind,
		sum((doc->>'n')::int), approx_count_distinct(units), avg(CASE WHEN units > 5 THEN units END),
		bool_and(units IN (1, 2)), count(DISTINCT units) FROM calls GROUP BY 1, 2`
	run(t, f.admin, "SET result_cache = off", "CREATE MATERIALIZED VIEW kinds WITH (retention = '1 year') AS "+query,
		`INSERT INTO calls SELECT now() - i * interval '5 s', 'north', i % 50, jsonb_build_object('kind', nullif(i % 3, 0), 'n', i)
		FROM generate_series(1, 20000) i`)
	f.post("/tables/calls/forceCommit")
	for _, sql := range []string{query, "SELECT * FROM kinds", "SELECT count(*) FROM calls WHERE doc->>'kind' = '1' GROUP BY upper(doc->>'kind')"} {
		awaitText(t, "star-tree 0", func() string { return answer(f.admin, "EXPLAIN (ANALYZE, VERBOSE) "+sql) })
	}
	for _, change := range []string{"SELECT", "UPDATE calls SET doc = '{}' WHERE units = 7", "DELETE FROM calls WHERE units = 8"} {
		run(t, f.admin, change, "SET star_tree = off")
		scanned := answer(f.admin, query+" ORDER BY 1, 2")
		run(t, f.admin, "RESET star_tree")
		f.want(f.admin, "SELECT * FROM kinds ORDER BY 1, 2", scanned)
	}
	if text := answer(f.admin, "SHOW CREATE TABLE calls"); !strings.HasPrefix(text, "CREATE") || strings.Contains(text, "config") {
		t.Errorf("the table's definition includes that of the view: %s", text)
	}
	run(t, f.admin, "ALTER TABLE calls RENAME doc TO body", "ALTER TABLE calls RENAME units TO n", "DROP MATERIALIZED VIEW kinds")
	if _, config := callAs(t, f.node, "controller-addr", "admin", "GET /tables/calls", ""); strings.Contains(config, "time_bucket") {
		t.Errorf("the star-tree outlives its view: %s", config)
	}
}

func TestRollupOutlivesRows(t *testing.T) {
	f := newRollupFixture(t)
	const totals = "SELECT n, mean, sizes, sketch FROM daily"
	old := answer(f.admin, "SELECT quote_literal(now() - interval '40 days')")
	insert := func(units string) {
		run(t, f.admin, "INSERT INTO calls SELECT "+old+"::timestamptz, 'north', unnest(ARRAY["+units+"])")
	}
	run(t, f.admin, `CREATE MATERIALIZED VIEW daily WITH (retention = '2 years') AS SELECT date_trunc('day', at, 'Europe/Berlin') AS day, customer,
		count(*) AS n, avg(units)::int AS mean, count(DISTINCT units) AS sizes, approx_count_distinct(100 / units) AS sketch FROM calls GROUP BY 1, 2`)
	insert("10, 20, 99")
	run(t, f.admin, "DELETE FROM calls WHERE units = 99")
	writer, reader := login(t, f.node, "admin"), login(t, f.node, "admin")
	run(t, writer, "BEGIN", "UPDATE calls SET units = 11 WHERE units = 10")
	run(t, reader, "BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT count(*) FROM calls")
	f.expireAll()
	f.want(writer, "COMMIT", "ERROR 40001") // or the row would count twice
	f.want(reader, totals, "2|15|2|2")
	f.want(f.admin, totals, "2|15|2|2")

	insert("20, 50")
	f.want(f.admin, totals, "4|25|3|3")
	f.want(f.admin, "SELECT customer, count(*) FROM calls GROUP BY 1", "north|2")

	// A row that the view cannot aggregate stops the expiry until it is deleted.
	insert("0")
	f.expireUntil("SELECT error ~ 'division by zero' FROM system.materialized_views")
	f.want(f.admin, "DELETE FROM calls WHERE units = 0", "DELETE 1")
	f.expireAll()
	run(t, f.admin, "TRUNCATE calls", "REFRESH MATERIALIZED VIEW daily", "ALTER MATERIALIZED VIEW daily RENAME customer TO client")
	f.want(f.admin, totals+" WHERE client = 'north'", "4|25|3|3")
	f.want(f.admin, "ALTER TABLE calls ALTER units TYPE bigint", "ERROR 22023")
}

func TestTimeKeyOfRollup(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "ALTER TABLE calls ADD shipped date")
	create := func(key string) string {
		return "CREATE MATERIALIZED VIEW totals WITH (retention = '60 days') AS SELECT " + key + " AS day, sum(units) FROM calls GROUP BY 1"
	}
	f.want(f.admin, create("shipped"), "ERROR 0A000")
	f.want(f.admin, create("date_trunc('month', at, 'UTC')"), "ERROR 22023")
	f.want(f.admin, create("time_bucket('5 weeks', at)"), "ERROR 22023")

	// The planner cannot tell that this key is NULL, so the freeze must report it.
	run(t, f.admin, create("coalesce(shipped, shipped + 1)"), "INSERT INTO calls VALUES (now() - interval '40 days')")
	f.want(f.admin, "ALTER MATERIALIZED VIEW totals SET (retention = '7 days')", "ERROR 22023")
	f.expireUntil("SELECT error ~ 'not-null' FROM system.materialized_views")
}

func TestFrozenGroupsObeyPolicies(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, `CREATE MATERIALIZED VIEW daily WITH (retention = '2 years') AS
		SELECT time_bucket('1 day', at) AS day, customer, doc->>'org' AS org, sum(units) FROM calls GROUP BY 1, 2, 3`,
		`INSERT INTO calls VALUES (now() - interval '40 days', 'north', 1, '{"org": 1}'), (now() - interval '40 days', 'next', 2, '{"org": 1}'),
		(now() - interval '40 days', 'south', 4, '{"org": "secret"}')`,
		"CREATE TABLE members AS SELECT 'ann' AS who, 'next' AS customer", "GRANT SELECT ON daily, members TO ann",
		"ALTER TABLE calls ENABLE ROW LEVEL SECURITY")
	f.expireAll()
	ann := login(t, f.node, "ann")
	const sql = "SELECT sum(sum) FROM daily WHERE org::int > 0" // fails if it sees the hidden group
	f.want(ann, sql, "NULL")
	run(t, f.admin, "CREATE POLICY own ON calls USING (true)")
	for policy, want := range map[string]string{
		"customer = 'north'": "1",
		"doc->>'org' = '1'":  "3",
		"EXISTS (SELECT FROM members m WHERE m.customer = calls.customer AND who = current_user)": "2",
		"units < 3":          "ERROR 42501",
		"doc->>'team' = '1'": "ERROR 42501",
		"EXISTS (SELECT FROM members WHERE units = 1)": "ERROR 42501",
	} {
		run(t, f.admin, "ALTER POLICY own ON calls USING ("+policy+")")
		f.want(ann, sql+" -- "+policy, want)
	}
	run(t, f.admin, "ALTER POLICY own ON calls USING (customer <> 'south')", "CREATE MASK initial ON calls (customer) TO ann AS TRUNCATE 1")
	f.want(ann, "SELECT customer, sum FROM daily", "n|3")
	f.want(ann, "SELECT count(*) FROM daily WHERE customer = 'north'", "0")
	run(t, f.admin, "CREATE MASK hidden ON calls (units) TO ann AS NULL")
	f.want(ann, "SELECT sum FROM daily", "ERROR 42501")
}

func TestScheduledRefresh(t *testing.T) {
	f := newRollupFixture(t)
	// A view without data is due at once.
	run(t, f.admin, "INSERT INTO calls VALUES (now(), 'north', 5)",
		"CREATE MATERIALIZED VIEW pairs WITH (refresh = '1 hour') AS SELECT a.units + b.units FROM calls a JOIN calls b USING (customer) WITH NO DATA",
		"CREATE MATERIALIZED VIEW broken WITH (refresh = '1 hour') AS SELECT customer::int FROM calls WITH NO DATA", "GRANT SELECT ON broken TO ann")
	const status = "SELECT view_name, refreshed_at IS NOT NULL, failed_at IS NOT NULL, error ~ 'north' FROM system.materialized_views ORDER BY 1"
	awaitAnswer(t, f.admin, status, "broken|f|t|t\npairs|t|f|NULL")
	f.want(f.admin, "SELECT * FROM pairs", "10")
	f.want(login(t, f.node, "ann"), status, "broken|f|t|NULL")
	run(t, f.admin, "DELETE FROM calls", "REFRESH MATERIALIZED VIEW broken")
	f.want(f.admin, status, "broken|t|f|NULL\npairs|t|f|NULL")
}

func TestIndexesOfStoredView(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "INSERT INTO calls VALUES (now(), 'north', 5), (now(), 'south', 5)",
		"GRANT SELECT ON calls TO ann", "GRANT CREATE ON SCHEMA public TO ann")
	ann := login(t, f.node, "ann")
	run(t, ann, "CREATE MATERIALIZED VIEW draft AS SELECT customer, units FROM calls WITH NO DATA",
		"CREATE UNIQUE INDEX one ON draft (customer)", "REFRESH MATERIALIZED VIEW draft", "ALTER MATERIALIZED VIEW draft RENAME TO copied",
		"CREATE UNIQUE INDEX folded ON copied (lower(customer))", "ALTER MATERIALIZED VIEW copied SET (inverted = 'units')",
		"REFRESH MATERIALIZED VIEW CONCURRENTLY copied")
	f.want(ann, "SELECT indexname FROM pg_indexes WHERE tablename = 'copied' ORDER BY 1", "folded\none")
	f.want(ann, "CREATE UNIQUE INDEX ON copied (units)", "ERROR 23505")
	f.want(ann, "ALTER MATERIALIZED VIEW copied ADD extra int", "ERROR 42809")
	for _, c := range [][2]string{{"folded", "North"}, {"one", "north"}} {
		run(t, f.admin, "INSERT INTO calls VALUES (now(), '"+c[1]+"')")
		f.want(ann, "REFRESH MATERIALIZED VIEW copied", "ERROR 23505")
		run(t, ann, "DROP INDEX "+c[0], "REFRESH MATERIALIZED VIEW copied")
	}
	f.want(ann, "SELECT count(*) FROM copied", "4")
	run(t, ann, "DROP MATERIALIZED VIEW copied", "CREATE TABLE copied (a int)")
}

func TestExtendRetentionOfRollup(t *testing.T) {
	f := newRollupFixture(t)
	const insert = "INSERT INTO calls VALUES (now() - interval '40 days', 'kept', 1), (now() - interval '80 days', 'cut', 1)"
	run(t, f.admin, `CREATE MATERIALIZED VIEW daily WITH (retention = '60 days') AS
		SELECT time_bucket('1 day', at) AS day, time_bucket('1 hour', at) AS hour, customer, sum(units) FROM calls GROUP BY 1, 2, 3`, insert)
	f.expireAll()
	f.want(f.admin, "ALTER TABLE calls SET (retention = '60 days')", "ERROR 22023")
	f.want(f.admin, "ALTER MATERIALIZED VIEW daily SET (time_column = 'hour')", "ERROR 0A000")
	run(t, f.admin, "ALTER MATERIALIZED VIEW daily SET (retention = '1 year')", "ALTER MATERIALIZED VIEW daily SET (retention = '2 years')",
		"ALTER MATERIALIZED VIEW daily RENAME day TO start", "ALTER MATERIALIZED VIEW daily RENAME TO totals",
		"ALTER TABLE calls SET (retention = '60 days')", insert)
	f.want(f.admin, "SELECT customer, sum(sum) FROM totals GROUP BY 1", "kept|2")

	if _, body := callAs(t, f.node, "controller-addr", "admin", "POST /v1/tables/calls/backup", ""); !strings.Contains(body, "omits the groups") {
		t.Errorf("the backup has no warning: %s", body)
	}
	dumpView := "SELECT pg_catalog.pg_get_viewdef('" + answer(f.admin, "SELECT 'totals'::regclass::oid") + "'::pg_catalog.oid) AS viewdef"
	run(t, f.admin, "SET application_name = pg_dump", dumpView, "WITH RECURSIVE w AS ( SELECT d1.objid FROM pg_depend d1) TABLE w")
	f.want(f.admin, dumpView, "ERROR 0A000")
}

func TestDefaultPrivilegesInCommitWithWrites(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO ann", "ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC",
		"BEGIN", "INSERT INTO calls VALUES (now())", "CREATE MATERIALIZED VIEW copied AS SELECT at FROM calls",
		"CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1'", "COMMIT")
	ann := login(t, f.node, "ann")
	f.want(ann, "SELECT count(*) FROM copied", "1")
	f.want(ann, "SELECT one()", "ERROR 42501")
}

func TestRollupWithoutGroupBy(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "SET result_cache = off", "CREATE MATERIALIZED VIEW total AS SELECT count(*), sum(units % 7) FROM calls")
	f.want(f.admin, "TABLE total", "0|NULL")
	run(t, f.admin, "INSERT INTO calls SELECT now(), 'north', i FROM generate_series(1, 70000) i")
	f.post("/tables/calls/forceCommit")
	awaitText(t, "star-tree 0", func() string { return answer(f.admin, "EXPLAIN (ANALYZE, VERBOSE) TABLE total") })
	f.want(f.admin, "TABLE total", "70000|210000")
	run(t, f.admin, "DELETE FROM calls WHERE units = 6")
	f.want(f.admin, "TABLE total", "69999|209994")
	f.want(f.admin, "CREATE MATERIALIZED VIEW kept WITH (retention = '1 year') AS SELECT sum(units) FROM calls", "ERROR 0A000")
}

// A materialized view uses its creator's settings, not those of the session that refreshes or reads it.
func TestViewsIgnoreSessionSettings(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "SET TimeZone = 'Asia/Tokyo'", "CREATE POLICY p ON calls USING (customer = 'north')", "ALTER TABLE calls ENABLE ROW LEVEL SECURITY",
		"INSERT INTO calls SELECT '2126-01-31 20:00Z', 'north', 7 FROM generate_series(1, 5000)")
	run(t, f.admin, "SET DateStyle = 'ISO, DMY'")
	other, ann := login(t, f.node, "admin"), login(t, f.node, "ann")
	run(t, other, "SET TimeZone = 'America/Los_Angeles'", "SET DateStyle = German", "SET result_cache = off")
	run(t, ann, "SET dialect = pinot")
	const live, stored, frozen = "refresh = live", "refresh = manual", "retention = '1 year'"
	for i, c := range []struct{ options, query string }{
		{live, "SELECT at::date::text AS v FROM calls GROUP BY at::date"},
		{live, "SELECT to_char(date_trunc('month', at), 'YYYY-MM') AS v FROM calls GROUP BY 1"},
		{live, "SELECT concat(date(at), max(at), sum(units + 9007199254740993)) AS v FROM calls GROUP BY date(at)"},
		{frozen, "SELECT date_trunc('day', at), customer, concat(max(at), sum(units)) AS v FROM calls GROUP BY 1, 2"},
		{stored, "SELECT max(at::text || extract(hour FROM at + interval '1 month')) AS v FROM calls WHERE at > date '2126-02-01'"},
		{stored, "SELECT concat(date '01/02/2026', max((units || '/02/2026')::date)) AS v FROM calls"},
		{stored, "SELECT json_agg(at)::text AS v FROM (SELECT DISTINCT at FROM calls) c"},
	} {
		name, want := fmt.Sprint("v", i), answer(f.admin, "SELECT v FROM ("+c.query+") q")
		run(t, f.admin, "CREATE MATERIALIZED VIEW "+name+" WITH ("+c.options+") AS "+c.query, "GRANT SELECT ON "+name+" TO ann")
		run(t, other, "REFRESH MATERIALIZED VIEW "+name)
		for _, reader := range []*pgx.Conn{f.admin, other, ann} {
			f.want(reader, "SELECT v FROM "+name, want)
		}
	}
	f.post("/tables/calls/forceCommit")
	for i := range 4 {
		awaitText(t, "star-tree ", func() string { return answer(other, fmt.Sprint("EXPLAIN (ANALYZE, VERBOSE) TABLE v", i)) })
	}
}
