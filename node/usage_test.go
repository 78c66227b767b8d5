package node

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/pages"
)

// Usage is flushed to the controllers at shutdown and survives a restart.
func TestUsage(t *testing.T) {
	t.Parallel()
	n := start(t, testConfig(t))
	conn := connect(t, n)
	script(t, conn, "CREATE TABLE a (n int)", "CREATE TABLE b (n int)", "CREATE TABLE unused (n int)",
		"INSERT INTO a SELECT generate_series(1, 5000)", "INSERT INTO b VALUES (7)",
		"SELECT sum(n * n::bigint) FROM a WHERE n % 3 = 0", "SELECT * FROM a x, a y, b WHERE x.n = y.n AND y.n = b.n", "DROP TABLE b")
	conn.Close(t.Context())

	const sums = `SELECT string_agg(concat_ws(' ', table_name, tenant, queries, ingested), ', ' ORDER BY table_name) FROM (
		SELECT table_name, tenant, sum(queries) AS queries, sum(ingested_rows) AS ingested FROM system.usage GROUP BY 1, 2) AS sums`
	for range 2 { // restart twice, to check that replayed rows are not counted again
		n = restart(t, n)
		conn = connect(t, n)
		if got, want := one[string](t, conn, sums), "a DefaultTenant 2 5000, b DefaultTenant 1 1"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
		if !one[bool](t, conn, `SELECT sum(query_cpu_seconds) > 0 AND sum(values_read) >= 5000 AND sum(ingested_bytes) > 0 AND sum(ingest_cpu_seconds) > 0
			AND bool_and(period = 'hour' AND ends_at - starts_at = interval '1 hour' AND starts_at <= now()) FROM system.usage WHERE table_name = 'a'`) {
			t.Error(answer(conn, "SELECT * FROM system.usage"))
		}
		const byUser = "SELECT user_name, sum(queries), sum(query_cpu_seconds) > 0, sum(result_bytes) > 0, sum(ingested_rows) FROM system.usage GROUP BY 1 ORDER BY 1"
		if got, want := answer(conn, byUser), "admin|3|t|t|0\nNULL|0|f|f|5001"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
		conn.Close(t.Context())
	}
	conn = connect(t, n)
	page := readPage(t, "../docs/operations/usage-and-cost.md") + readPage(t, "../docs/operations/sizing.md")
	for _, b := range pages.Blocks(page) {
		if b.Kind != "sql" {
			continue
		}
		if got, err := answers(conn, b.Text); err != nil || b.HasWant && !b.Matches(got) {
			t.Errorf("%s%s%v", b.Text, got, err)
		}
	}
}

func TestUsageOfFailedQueries(t *testing.T) {
	t.Parallel()
	n := start(t, testConfig(t))
	conn := connect(t, n)
	script(t, conn, "CREATE TABLE a (n int)", "INSERT INTO a SELECT generate_series(1, 5000)")
	if got := answer(conn, "SELECT sum(1 / (n - 5000)) FROM a WHERE n % 2 = 0"); got != "ERROR 22012" {
		t.Fatal(got)
	}
	conn.Close(t.Context())
	n = restart(t, n)
	const used = "SELECT sum(queries), sum(query_cpu_seconds) > 0, sum(values_read) > 0 FROM system.usage WHERE user_name = 'admin'"
	if got := answer(connect(t, n), used); got != "1|t|t" {
		t.Error(got)
	}
}
