package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
	"github.com/alluviumdb/alluvium/server/segstore"
)

const waveSegments = segstore.ConcurrentOpens + 8

// newWithWaves returns a cluster whose table t has more segments than the first wave of a limit. Segment i has
// the ids 2i and 2i + 1. The ranges of spread overlap, tied is the same everywhere, and sparse has one NULL.
func newWithWaves(t *testing.T) (*cluster, *pgx.Conn) {
	c := &crashing{cluster: newController(t, 1)}
	c.start()
	servers := scatter.NewDialer(testSecret, api.WithDialer(memnet.Dial))
	t.Cleanup(func() { servers.Close() })
	conn := connectTo(t, c.ctl, servers)
	mustRows(t, conn, "CREATE TABLE t (id bigint, spread int, tied int, sparse int) WITH (buckets = 1)")
	for i := range waveSegments {
		mustRows(t, conn, fmt.Sprintf("INSERT INTO t SELECT i, i * (i %% 2 * 2 - 1), 7, nullif(i, 3) FROM generate_series(%d, %d) i", 2*i, 2*i+1))
		mustRows(t, conn, "SELECT count(*) FROM t") // waits until the server has the rows
		c.seal("t")
		awaitRows(t, conn, "SELECT count(*) FROM system.segments WHERE state = 'DURABLE'", "one more", func(rows string) bool { return rows == fmt.Sprintln(i+1) })
	}
	return c.cluster, conn
}

func mustRows(t *testing.T, conn *pgx.Conn, sql string) string {
	t.Helper()
	rows, err := rowsText(conn, sql)
	if err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	return strings.Join(strings.Fields(rows), " ")
}

func TestLimitOpensOnlyTheSegmentsThatItNeeds(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c, conn := newWithWaves(t)
		const few, all = segstore.ConcurrentOpens + 1, waveSegments
		for _, step := range []struct {
			sql, want string
			mostOpen  int
		}{
			{"SELECT tied FROM t LIMIT 2", "7 7", few},
			{"SELECT EXISTS (SELECT FROM t WHERE id % 2 = 0)", "true", few},
			{"SELECT count(*) FROM (SELECT id FROM t LIMIT 70) s", "70", all},
			{"SELECT id FROM t ORDER BY id LIMIT 3", "0 1 2", few},
			{"SELECT spread FROM t ORDER BY id DESC LIMIT 3", "79 -78 77", few},
			{"SELECT id FROM t ORDER BY id LIMIT 2 OFFSET 63", "63 64", all},
			{"SELECT id FROM t WHERE id % 39 = 0 ORDER BY id DESC LIMIT 3", "78 39 0", all},
			// The first wave has enough rows, but the best ones are in the segments with the worst bounds.
			{"SELECT spread FROM t WHERE id % 2 = 1 ORDER BY spread LIMIT 2", "1 3", all},
			{"SELECT tied FROM t ORDER BY tied LIMIT 1", "7", few},
			{"SELECT id FROM t ORDER BY tied, id LIMIT 1", "0", all},
			{"SELECT id FROM t ORDER BY tied, id % 2, id DESC LIMIT 1 OFFSET 39", "0", all},
			{"SELECT id FROM t ORDER BY sparse DESC LIMIT 2", "3 79", few},
			{"SELECT id FROM t ORDER BY sparse DESC NULLS LAST LIMIT 2", "79 78", few},
			{"SELECT id FROM t WHERE id % 75 = 3 ORDER BY sparse LIMIT 1", "78", all},
			{"BEGIN", "", 0},
			{"INSERT INTO t (id) VALUES (-1), (100)", "", 0},
			{"DELETE FROM t WHERE id BETWEEN 0 AND 69", "", all},
			{"SELECT id FROM t ORDER BY id LIMIT 2", "-1 70", all},
			{"COMMIT", "", all},
			{"SELECT id FROM t ORDER BY id LIMIT 2", "-1 70", all},
			{"SELECT id FROM t ORDER BY id DESC LIMIT 2", "100 79", few},
		} {
			eventually(t, "all segments are closed", func() bool {
				for _, h := range c.srv.segments.Opened() {
					h.Close()
				}
				return len(c.srv.segments.Opened()) == 0
			})
			if got, open := mustRows(t, conn, step.sql), len(c.srv.segments.Opened()); got != step.want || open > step.mostOpen {
				t.Errorf("%s: got %q from %d open segments, want %q from at most %d", step.sql, got, open, step.want, step.mostOpen)
			}
		}
	})
}
