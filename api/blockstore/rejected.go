package blockstore

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
)

// Rejected describes input records that produced no rows. A writer appends it to a block as JSON (see
// pb.WriteBlock.RejectedBytes), and the segment that receives the block logs the records.
type Rejected struct {
	Count int
	List  []segment.RowError // the first of the records
}

// LogRejected returns the command that logs rejected records which no block carries. It takes the first
// ones, up to the size of an inline block.
func LogRejected(tableID uint32, list []segment.RowError) *pb.Command {
	logged, size := &pb.RejectedRecords{TableId: tableID}, 0
	for _, e := range list {
		if size += len(e.Offset) + len(e.Reason) + len(e.Sample); size > clusterstate.MaxInlineBlockBytes {
			break
		}
		logged.Records = append(logged.Records, &pb.RejectedRecord{
			Partition: e.Partition, Offset: e.Offset, TimeMicros: e.Time, Reason: []byte(e.Reason), Sample: []byte(e.Sample),
		})
	}
	return &pb.Command{Body: &pb.Command_LogRejected{LogRejected: logged}}
}
