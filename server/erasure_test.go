package server

import (
	"net/http"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A table that drops a segment every second always has files that are being deleted.
func TestErasureEndsWhileSegmentsAreDropped(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const segments = 100
		c := newCluster(t, 1, 1, "")
		c.startMinion()
		for i := range segments {
			c.add(0, i, 1)
			c.awaitDurable(i + 1)
		}
		sealed := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)
		c.propose(&pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: "alluvium.snapshot.retention", Value: "1m"}}})
		id, dirty := sealed[0].TableId, sealed[0]
		c.post("/v1/tables/events/purge", `{"where":"n = 0"}`, http.StatusOK)
		eventually(t, "the segment is replaced", func() bool { return !clusterstate.Visible(c.ctl.State().Segment(dirty.Name)) })
		wiping := false
		for _, seg := range sealed[1 : segments-1] {
			cmd := &pb.DeleteSegments{TableId: id, Segments: []string{seg.Name}, Reason: clusterstate.ReasonRetention, Retain: true}
			c.propose(&pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: cmd}})
			time.Sleep(time.Second)
			switch st := c.ctl.State(); {
			case st.Purging(id):
			case st.Segment(dirty.Name) != nil || st.FileRetained(dirty.Uri):
				t.Fatal("the purge has left a file with purged rows")
			case !wiping:
				wiping = true
				c.call("POST", "/v1/wipe", nil)
			case clusterstate.RunningWipeJob(st.Jobs()) == nil:
				return
			}
		}
		t.Errorf("a job is still running: purge %t, wipe %t", !wiping, wiping)
	})
}
