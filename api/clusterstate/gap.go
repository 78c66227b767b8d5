package clusterstate

import (
	"github.com/alluviumdb/alluvium/api/pb"
)

// GapNewStream is the reason of the gap at which transactional ingestion switches a partition to another stream.
const GapNewStream = "the stream was recreated"

// FormerPosition returns the position at which a stream partition has left the given stream, or nil. p is
// that partition or, with transactional ingestion, the one that holds the table's stream positions. It may be nil.
func FormerPosition(p *pb.Partition, partition uint32, stream string) *pb.StreamPosition {
	for _, at := range p.GetFormerPositions() {
		if at.Partition == partition && at.Stream == stream {
			return at
		}
	}
	return nil
}

// GapReason describes why a range of stream records (a gap) was not ingested.
func GapReason(g *pb.Gap) string {
	if g.Reason == "" {
		return "records expired from the stream before they were consumed"
	}
	return g.Reason
}
