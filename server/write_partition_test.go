package server

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A rewriting ALTER TABLE ends a segment and commits the first block of the next one in one log
// entry. The consumer of the ended segment must not count that block as a rejected record.
func TestSchemaChangeRejectsNoBlock(t *testing.T) {
	testutil.VirtualTime(t, testSchemaChangeRejectsNoBlock)
}

func testSchemaChangeRejectsNoBlock(t *testing.T) {
	c := newController(t, 1)
	c.start()
	c.createSQLTable("one")
	conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
	if _, err := conn.Exec(t.Context(), "INSERT INTO one VALUES (1, 1), (2, 2)"); err != nil {
		t.Fatal(err)
	}
	for i := range 8 {
		// Repeat the schema change, because the bug depends on a race between the consumer and the
		// reconcile loop.
		if _, err := conn.Exec(t.Context(), fmt.Sprintf("ALTER TABLE one ADD c%d int DEFAULT 3", i)); err != nil {
			t.Fatal(err)
		}
		var sum int
		if err := conn.QueryRow(t.Context(), fmt.Sprintf("SELECT sum(c%d) FROM one", i)).Scan(&sum); err != nil || sum != 6 {
			t.Fatalf("sum of column c%d: got %d, %v; want 6", i, sum, err)
		}
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(c.srv.env.Metrics.Rejected)
	if rejected, err := registry.Gather(); err != nil || len(rejected) > 0 {
		t.Errorf("rejected records: got %v, %v; want none", rejected, err)
	}
}

func TestForcedCommitIncludesAcknowledgedWrites(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1)
		c.start()
		c.createSQLTable("one")
		conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
		const rows = 20
		// Delay state updates, so that the server sees the rows and the force-commit request at the
		// same time.
		release := c.link.lag.hold(t)
		for range rows {
			if _, err := conn.Exec(t.Context(), "INSERT INTO one VALUES (1, 1)"); err != nil {
				t.Fatal(err)
			}
		}
		c.call("POST", "/tables/one/forceCommit", nil)
		release()
		testutil.Eventually(t, func() error {
			first := c.srv.View().State().TableByName("one").Sorted()
			if len(first) == 0 || first[0].Rows != rows {
				return fmt.Errorf("got the segments %v, want %d rows in the first", first, rows)
			}
			return nil
		})
	})
}
