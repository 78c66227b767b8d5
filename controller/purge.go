package controller

import (
	"context"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// purge forgets deleted segments that their servers have dealt with. before is
// the state at the previous look, nil for none; it returns the present one.
func (c *Controller) purge(ctx context.Context, before *state.State) (*state.State, error) {
	st := c.State()
	if before == nil {
		return st, nil
	}
	observed := c.observed(ctx)
	names, left := purgeable(before, st, observed, c.healthOf(st, observed).Gone)
	for _, seg := range left {
		if c.cfg.DeepStore == nil {
			break // a controller that has one sees to it when it leads
		}
		if err := c.deleteObject(ctx, seg); err != nil {
			return before, err
		}
		names = append(names, seg.Name)
	}
	for len(names) > 0 {
		n := min(len(names), maxAssignments)
		if _, err := c.PurgeSegments(ctx, &pb.PurgeSegmentsRequest{Segments: names[:n]}); err != nil {
			return before, err
		}
		names = names[n:]
	}
	return st, nil
}

// purgeable returns the segments that were deleted by the earlier state and
// whose servers are all alive and have seen that state since. left are those of which
// a server is gone that may have been the one to delete the object in the deep store.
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

// deleteObject deletes the file of a deleted segment from the deep store, in the place
// of a server that is gone.
func (c *Controller) deleteObject(ctx context.Context, seg *pb.Segment) error {
	key, err := c.cfg.DeepStore.Key(seg.Uri)
	if err != nil {
		c.log.Warn("file of deleted segment is outside this cluster's deep store", "segment", seg.Name, "uri", seg.Uri, "err", err)
		return nil
	}
	return c.cfg.DeepStore.Delete(ctx, key)
}
