package clusterstate

import (
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// LayoutUnchanged is reported in place of a segment's index layout if the segment is read directly
// from the deep store and keeps its old indexes, although the table config now specifies different
// ones.
const LayoutUnchanged = "unchanged"

// InTier reports whether seg matches a tier by age or name at now (Unix microseconds).
func InTier(def *schema.Table, t *schema.TierConfig, seg *pb.Segment, now int64) bool {
	if t.Age == 0 {
		return slices.Contains(t.Segments, seg.Name)
	}
	newest := seg.EndedMicros
	if _, at, ok := SegmentTimes(def, seg); ok {
		newest = at
	}
	return newest > 0 && newest < now-int64(t.Age/time.Microsecond)
}

// TierOf returns the tier of a segment at a time in µs, nil for none.
func TierOf(def *schema.Table, seg *pb.Segment, now int64) *schema.TierConfig {
	if seg.Status != pb.SegmentStatus_SEGMENT_COMMITTED && seg.Status != pb.SegmentStatus_SEGMENT_DURABLE {
		return nil
	}
	tiers := def.Config.Placement.Tiers
	for i := range tiers {
		if InTier(def, &tiers[i], seg, now) {
			return &tiers[i]
		}
	}
	return nil
}

// IsRemote reports whether seg is served from the deep store, without a local file, at now (Unix
// microseconds).
func IsRemote(def *schema.Table, seg *pb.Segment, now int64) bool {
	t := TierOf(def, seg, now)
	return t != nil && t.Remote && seg.Status == pb.SegmentStatus_SEGMENT_DURABLE
}
