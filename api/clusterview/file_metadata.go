package clusterview

import (
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
)

// CompleteMetadata updates the metadata of a newly opened segment file with what only the cluster
// state knows. If seg reuses the file of another segment (seg.FileOf), the file contains that
// segment's name and table ID, and CompleteMetadata replaces them with seg's.
func CompleteMetadata(m *segment.Metadata, seg *pb.Segment) {
	m.FirstRowNumber = seg.FirstRowNumber
	if seg.FileOf != "" && m.Name == seg.FileOf {
		m.Name, m.TableID = seg.Name, seg.TableId
	}
}
