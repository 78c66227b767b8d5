package clusterstate

import (
	"bytes"
	"fmt"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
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

// CheckUnread returns an error if offset is before former, a result of FormerPosition.
func CheckUnread(former *pb.StreamPosition, offset []byte) error {
	if bytes.Compare(offset, former.GetOffset()) < 0 {
		return fmt.Errorf("the table has read this stream before, up to offset %s, and would duplicate those records", former.OffsetText)
	}
	return nil
}

// IsSeek reports whether r only moves a partition to an offset. Any other request resumes a stopped partition, and
// accepts the loss of the rows that it waits for. Such a request can still have the offset of an earlier seek.
func IsSeek(r *pb.PartitionResume) bool {
	return len(r.GetSkipTo()) > 0 && r.From != pinotconf.ResumeLast
}

// GapReason describes why a range of stream records (a gap) was not ingested.
func GapReason(g *pb.Gap) string {
	if g.Reason == "" {
		return "records expired from the stream before they were consumed"
	}
	return g.Reason
}
