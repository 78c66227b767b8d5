package clusterview

import (
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
)

// NameShared sets the name and table ID in the metadata of a newly opened file if seg shares the
// file with the segment for which it was written.
func NameShared(m *segment.Metadata, seg *pb.Segment) {
	if seg.FileOf != "" && m.Name == seg.FileOf {
		m.Name, m.TableID = seg.Name, seg.TableId
	}
}
