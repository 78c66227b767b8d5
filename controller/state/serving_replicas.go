package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// serveSegments records which segments an instance serves. It ignores segments that are no longer
// assigned to it.
func (t *tx) serveSegments(c *pb.ServeSegments) (proto.Message, error) {
	if c.InstanceId == "" {
		return nil, apierr.Invalid("cannot record served segments: the instance id is empty")
	}
	for _, name := range c.On {
		seg := t.Segment(name)
		if seg == nil || !slices.Contains(seg.Replicas, c.InstanceId) || slices.Contains(seg.Serving, c.InstanceId) {
			continue
		}
		seg = clone(seg)
		seg.Serving = append(seg.Serving, c.InstanceId)
		t.setSegment(seg)
	}
	for _, name := range c.Off {
		seg := t.Segment(name)
		if seg == nil || !slices.Contains(seg.Serving, c.InstanceId) {
			continue
		}
		seg = clone(seg)
		seg.Serving = slices.DeleteFunc(seg.Serving, func(id string) bool { return id == c.InstanceId })
		t.setSegment(seg)
	}
	return nil, nil
}

// pruneServing removes former replicas from seg.Serving.
func pruneServing(seg *pb.Segment) {
	seg.Serving = slices.DeleteFunc(slices.Clone(seg.Serving), func(id string) bool { return !slices.Contains(seg.Replicas, id) })
}
