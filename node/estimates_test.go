package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

// TestUnsealedTablesHaveEstimates checks that the planner knows the size of consuming segments, before and
// after the first seal.
func TestUnsealedTablesHaveEstimates(t *testing.T) {
	t.Parallel()
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "sales"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	c := newBatchCluster(t)
	c.do("POST", "/tables", fmt.Appendf(nil, salesStream, kafka.ListenAddrs()[0]), nil)
	produceDays(t, kafka.ListenAddrs()[0], 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12)
	c.eventually(`SELECT count(*) FROM "sales_REALTIME"`, 1200)
	conn := c.connect()
	f := func(query string, rows int) {
		t.Helper()
		if plan := one[string](t, conn, "EXPLAIN "+query); !strings.Contains(plan, fmt.Sprintf("rows=%d ", rows)) {
			t.Errorf("%s: the plan does not expect %d rows:\n%s", query, rows, plan)
		}
	}
	f(`SELECT n FROM "sales_REALTIME"`, 1200)
	c.do("POST", "/tables/sales/forceCommit", nil, nil)
	c.eventually("SELECT coalesce(sum(rows), 0)::bigint FROM system.segments WHERE uri IS NOT NULL", 1200)
	produceDays(t, kafka.ListenAddrs()[0], 13)
	c.eventually(`SELECT count(*) FROM "sales_REALTIME"`, 1300)
	f(`SELECT n FROM "sales_REALTIME"`, 1300)

	run(t, conn, "CREATE TABLE written AS SELECT generate_series(1, 3000) AS n")
	f("SELECT n FROM written", 3000)
	run(t, conn, "TRUNCATE written", "INSERT INTO written VALUES (0)")
	f("SELECT n FROM written", 1000)
	run(t, conn, "ALTER TABLE written ADD seals int", "INSERT INTO written SELECT generate_series(1, 49999)")
	f("SELECT n FROM written", 50_000)
	f("SELECT n FROM written GROUP BY n", 5000) // the one sealed row says nothing about the others

	run(t, conn, "CREATE TABLE labels AS SELECT n, n::text AS label FROM generate_series(1, 2000) n")
	f("SELECT label, count(*) FROM written w LEFT JOIN labels l ON w.n = l.n GROUP BY label", 2000)
}
