package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment"
)

// The servers have pools of different sizes, so they divide the batches differently.
func TestMergedArraysAreBounded(t *testing.T) {
	testutil.Slow(t)
	for _, writable := range []bool{false, true} {
		t.Run(fmt.Sprint("writable=", writable), func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) { testMergedArraysAreBounded(t, writable) })
		})
	}
}

func testMergedArraysAreBounded(t *testing.T, writable bool) {
	pools := []int64{48 << 20, 96 << 20, 1 << 30}
	f := startFeedCluster(t, 1, func(s *Server) { s.env.Memory, pools = resource.NewPool(pools[0]), pools[1:] })
	f.exec(fmt.Sprintf(`CREATE TABLE fed (id int PRIMARY KEY, n int, a text[], u text[]) WITH (replication = 3, mode = partial_upsert,
		config = '{"upsertConfig":{"partialUpsertStrategies":{"n":"INCREMENT","a":"APPEND","u":"UNION"}}}', stream = kafka,
		stream.brokers = 'none:1', stream.topic = 'fed', stream.start = smallest, stream.flush_rows = 7, stream.writable = %t)`, writable))
	var records []string
	for i := range 6 {
		element := strings.Repeat(fmt.Sprint(i), segment.MaxMergedArrayBytes/4) // three fit in an array, and four do not
		records = append(records, fmt.Sprintf(`{"id":1,"n":1,"a":[%q],"u":[%q]}`, element, element), "malformed")
	}
	f.first.stream.Add(0, append(records, `{"id":1,"n":1,"a":["short"],"u":["short"]}`)...)
	awaitResult(t, f.conn, "SELECT n, cardinality(a), cardinality(u) FROM fed", "7 4 4\n")
	awaitResult(t, f.conn, `SELECT count(DISTINCT offset_text) FILTER (WHERE reason LIKE '%APPEND would grow the array in column "a"%'), count(*)
		FROM system.ingestion_errors`, "3 9\n")

	time.Sleep(10 * time.Second)
	durable := f.first.segments(pb.SegmentStatus_SEGMENT_DURABLE)
	if len(durable) == 0 {
		t.Fatal("no segment is durable")
	}
	for _, seg := range durable {
		for _, c := range f.servers {
			if err := c.srv.sealed.CheckFile(seg); err != nil || len(seg.Conflicts) > 0 {
				t.Errorf("%s on %s: %v, conflicts %v", seg.Name, c.id, err, seg.Conflicts)
			}
		}
	}
}
