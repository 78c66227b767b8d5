package lookup

import (
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// SegmentStatus returns CONSUMING, ENDED, COMMITTED or DURABLE for a visible segment, and otherwise
// STAGED or RETIRED.
func SegmentStatus(s *pb.Segment) string {
	switch {
	case s.Staged:
		return "STAGED"
	case !clusterstate.Visible(s):
		return "RETIRED"
	}
	const prefix = "SEGMENT_"
	return s.Status.String()[len(prefix):]
}

// HasFile reports whether a segment has a committed file.
func HasFile(s *pb.Segment) bool {
	return s.Status == pb.SegmentStatus_SEGMENT_COMMITTED || s.Status == pb.SegmentStatus_SEGMENT_DURABLE
}

// LayoutsOf returns a memoized function that maps a schema version to the hash of the index config
// (schema.Table.Layout) with which segments of that version should be built.
func LayoutsOf(tab *pb.Table) func(version uint32) string {
	known := map[uint32]string{}
	return func(version uint32) string {
		layout, ok := known[version]
		if !ok {
			// If the definition cannot be decoded, no server can build it either, so the layout
			// stays empty.
			if def, err := clusterstate.DecodeTableAt(tab, version); err == nil {
				layout = def.Layout()
			}
			known[version] = layout
		}
		return layout
	}
}

// IsFuture reports whether at, in the time column's unit, is more than a day after now.
func IsFuture(def *schema.Table, at int64, now time.Time) bool {
	_, micros, ok := clusterstate.SegmentTimes(def, &pb.Segment{HasTime: true, MinTime: at, MaxTime: at})
	return ok && micros > now.Add(24*time.Hour).UnixMicro()
}
