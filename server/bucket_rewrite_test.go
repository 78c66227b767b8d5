package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A change of buckets copies all segments of an upsert table, and fails if one of them expires.
func TestRetentionDoesNotFailRewrite(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1)
		c := f.first
		f.exec("CREATE TABLE fed (id int PRIMARY KEY, at timestamptz NOT NULL) WITH (mode = upsert, time_column = at, retention = '20 minutes', " +
			"stream.writable = true, stream = kafka, stream.brokers = 'none:1', stream.topic = 'fed', stream.start = smallest)")
		c.startMinion()
		const segments = 4
		for i := range segments { // a segment expires every minute
			f.exec(fmt.Sprintf("INSERT INTO fed VALUES (%d, now() - interval '%d minutes')", i, 19-i))
			(&crashing{cluster: c}).seal("fed")
			eventually(t, "the segment is durable", func() bool {
				durable := 0
				for seg := range c.ctl.State().TableSegments(c.ctl.State().TableByName("fed").Id) {
					if seg.Status == pb.SegmentStatus_SEGMENT_DURABLE && seg.Rows > 0 {
						durable++
					}
				}
				return durable == i+1
			})
		}
		time.AfterFunc(150*time.Second, c.deep.slow.hold(t))
		f.exec("ALTER TABLE fed SET (buckets = 2)")
		time.Sleep(3 * time.Minute)
		awaitResult(t, f.conn, "SELECT count(*) FROM fed", "0\n")
	})
}

// A table that can be rewritten stores a DELETE as a new row, which the next round copies. It adds no delete
// bitmap, which would fail the rewrite.
func TestDeletesDoNotFailRewrite(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1)
		c := f.first
		f.exec("CREATE TABLE fed (id int PRIMARY KEY, gone boolean) WITH (mode = upsert, deleted_by = gone, " +
			"stream.writable = true, stream = kafka, stream.brokers = 'none:1', stream.topic = 'fed', stream.start = smallest)")
		const rows = 1000
		f.exec(fmt.Sprintf("INSERT INTO fed (id) SELECT generate_series(1, %d)", rows))
		c.startMinion()
		time.Sleep(time.Second)
		other, altered := connectTo(t, c.ctl, f.replicatedWrites), make(chan error, 1)
		go func() {
			_, err := other.Exec(t.Context(), "ALTER TABLE fed SET (buckets = 2)")
			altered <- err
		}()
		deleted := 0
		for ; len(altered) == 0 && deleted < rows; deleted++ {
			f.exec(fmt.Sprint("DELETE FROM fed WHERE id = ", deleted+1))
			time.Sleep(50 * time.Millisecond)
		}
		if err := <-altered; err != nil || deleted == rows || c.ctl.State().TableByName("fed").GetLastBucket() != 1 {
			t.Fatalf("the rewrite has ended after %d deletes: %v", deleted, err)
		}
		awaitResult(t, f.conn, "SELECT count(*) FROM fed", fmt.Sprintln(rows-deleted))
	})
}
