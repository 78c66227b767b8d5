package clusterview

import (
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
)

// RelabelSharedFile fixes up the metadata of a newly opened segment file. If seg reuses the file of
// another segment (seg.FileOf), the file contains that segment's name and table ID, and RelabelSharedFile
// replaces them with seg's.
func RelabelSharedFile(m *segment.Metadata, seg *pb.Segment) {
	if seg.FileOf != "" && m.Name == seg.FileOf {
		m.Name, m.TableID = seg.Name, seg.TableId
	}
}
