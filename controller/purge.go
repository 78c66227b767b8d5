package controller

import (
	"context"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// purge removes the records of deleted segments that their servers have processed. before is the
// result of the previous call, or nil.
func (c *gcService) purge(ctx context.Context, before *state.State) (*state.State, error) {
	st := c.Cluster.State()
	if before == nil {
		return st, nil
	}
	observed := c.Liveness.observed(ctx)
	names, left := purgeable(before, st, observed, c.Placement.healthOf(st, observed).Gone)
	for _, seg := range left {
		if c.DeepStore == nil {
			break // left to a leader that has one
		}
		if err := c.deleteObject(ctx, seg); err != nil {
			return before, err
		}
		names = append(names, seg.Name)
	}
	for len(names) > 0 {
		n := min(len(names), maxSegmentsPerCommand)
		if _, err := c.Cluster.propose(ctx, &pb.Command{Body: &pb.Command_PurgeSegments{PurgeSegments: &pb.PurgeSegmentsRequest{Segments: names[:n]}}}); err != nil {
			return before, err
		}
		names = names[n:]
	}
	return st, nil
}

// purgeable returns the segments that were deleted in before and whose remaining servers have all
// applied that state. Segments in left have lost a server, so their deep store object may still
// exist.
func purgeable(before, now *state.State, observed map[string]observation, gone func(id string) bool) (names []string, left []*pb.Segment) {
	stillThere := map[string]bool{}
	for seg := range now.Deleted() {
		stillThere[seg.Name] = true
	}
	for seg := range before.Deleted() {
		seen, alone := stillThere[seg.Name], len(seg.Replicas) == 0
		for _, id := range seg.Replicas {
			if now.Instance(id) == nil || gone(id) {
				alone = true
				continue
			}
			o := observed[id]
			seen = seen && o.alive && o.beat.GetAppliedIndex() >= before.Index
		}
		switch {
		case !seen:
		case alone:
			left = append(left, seg)
		default:
			names = append(names, seg.Name)
		}
	}
	return names, left
}

// deleteObject deletes a segment's file from the deep store on behalf of a lost server.
func (c *gcService) deleteObject(ctx context.Context, seg *pb.Segment) error {
	key, err := c.DeepStore.Key(seg.Uri)
	if err != nil {
		c.Log.Warn("file of deleted segment is outside this cluster's deep store", "segment", seg.Name, "uri", seg.Uri, "err", err)
		return nil
	}
	return c.DeepStore.Delete(ctx, key)
}

// maxSegmentsPerCommand keeps deletion commands small.
const maxSegmentsPerCommand = 1000
