package server

import (
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
)

// If the output segment of a background task, such as a merge, is missing from the deep store, the
// server must report an error. If it instead rebuilt the segment from the stream and served it, the
// controller would delete the task's intact input segments.
func TestLostTaskOutputIsNotRebuilt(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 250)
	c.awaitDurable(1)
	output := proto.CloneOf(c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0])
	output.Name, output.Staged, output.Serving = "merged", true, nil
	output.Uri = c.deep.URI("loads/events/7/merged-00000000.seg")

	_, load := c.srv.sealed.NextStep(c.srv.View().State().Tables[output.TableId], output, nil)
	err := load(t.Context())
	if !errors.Is(err, objstore.ErrNotFound) || instance.StepOf(err) != metrics.StepLoad {
		t.Errorf("load returned %v, want the deep store's error", err)
	}
	if h := c.srv.segments.Get(output.Name); h != nil {
		t.Errorf("the segment is %s", h.Info().State)
	}
}
