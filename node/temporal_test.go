package node

import (
	"flag"
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment/temporal/temporaltest"
)

// temporalProgrammes is the number of random histories that TestTemporalModel writes and queries.
var temporalProgrammes = flag.Int("temporal-programmes", 6, "random histories of temporal tables that are compared with the model over SQL")

// TestTemporalModel compares as-of queries with a model after random writes, rollbacks, seals and rewrites.
func TestTemporalModel(t *testing.T) {
	t.Parallel()
	n := start(t, testConfig(t))
	conn := connect(t, n)
	for seed := range uint64(testutil.Scale(2, *temporalProgrammes)) {
		tab := temporaltest.NewTable(t, conn, fmt.Sprint("h", seed), seed, nil, temporaltest.Buckets([...]int{3, 1, 1, 2, 7}[seed%5]))
		for i := range 3 + int(seed*7%4) {
			tab.Step(t)
			if i == 2 && seed%4 == 1 {
				if _, err := conn.Exec(t.Context(), "ALTER TABLE "+tab.Name+" SET (buckets = 4)"); err != nil {
					t.Fatal(err)
				}
			}
			tab.Check(t, uint64(len(tab.Commits)))
			if i%3 == 1 && one[int64](t, conn, "SELECT count(*) FROM "+tab.Name) > 0 {
				post(t, n, "/tables/"+tab.Name+"/forceCommit", "")
			}
		}
		tab.CheckAll(t)
	}
}

// TestTemporalMerged merges the segments of random histories and compares as-of queries with the
// model, also after further commits and rollbacks.
func TestTemporalMerged(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := newBatchCluster(t)
	c.do("POST", "/cluster/configs", []byte(`{"alluvium.tasks":"off","alluvium.merge.age":"0s"}`), nil)
	conn := c.connect()
	for seed := range uint64(*temporalProgrammes / 6) {
		tab := temporaltest.NewTable(t, conn, fmt.Sprint("merged", seed), seed, nil)
		sealed := " FROM system.segments WHERE state = 'DURABLE' AND table_name LIKE '" + tab.Name + "%'"
		for one[int64](t, conn, "SELECT count(*)"+sealed) < 10 {
			tab.Step(t)
			c.do("POST", "/tables/"+tab.Name+"/forceCommit", nil, nil)
			testutil.Eventually(t, func() error {
				err := checkAnswer(conn, "SELECT (SELECT count(*) FROM "+tab.Name+" FOR SYSTEM_TIME EVENTS) - (SELECT coalesce(sum(rows), 0)"+sealed+")", "0")
				if err != nil {
					c.try("POST", "/tables/"+tab.Name+"/forceCommit", nil) // seals only the rows consumed so far, so repeat it
				}
				return err
			})
		}
		if n := c.task("/v1/tasks", `{"type":"MergeRollupTask","table":"`+tab.Name+`"}`); n != 1 {
			t.Errorf("%d merges", n)
		}
		for range 3 {
			tab.Step(t)
		}
		tab.CheckAll(t)
	}
}
