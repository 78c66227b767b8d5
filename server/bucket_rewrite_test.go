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
