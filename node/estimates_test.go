package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

// TestUnsealedTablesHaveEstimates checks that the planner knows the size of a table before its first seal.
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
	if _, err := conn.Exec(t.Context(), "CREATE TABLE written AS SELECT generate_series(1, 3000) AS n"); err != nil {
		t.Fatal(err)
	}
	for table, want := range map[string]string{`"sales_REALTIME"`: "rows=1200 ", "written": "rows=3000 "} {
		if plan := one[string](t, conn, "EXPLAIN SELECT n FROM "+table); !strings.Contains(plan, want) {
			t.Errorf("%s: the plan lacks %q:\n%s", table, want, plan)
		}
	}
}
