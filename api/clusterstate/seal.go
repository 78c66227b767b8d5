package clusterstate

import (
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// NextSegments returns, for each bucket of a table, the segment that receives the rows written
// after the point-in-time snapshot that seal describes.
func NextSegments(seal *pb.Seal) []*pb.Segment {
	if seal.Next == nil {
		return seal.FurtherNext
	}
	return append([]*pb.Segment{seal.Next}, seal.FurtherNext...)
}

// SealedPartitions returns the initial write partitions for a copy of the table that seal
// describes. They continue at the source table's positions, but do not inherit its inline blocks or
// key hashes.
func SealedPartitions(seal *pb.Seal) (out []*pb.Partition) {
	if seal.Written == nil {
		return nil
	}
	for _, p := range append([]*pb.Partition{seal.Written}, seal.FurtherWritten...) {
		out = append(out, &pb.Partition{
			Id: p.Id, Name: p.Name, StartOffset: p.StartOffset, StartOffsetText: p.StartOffsetText, Opened: p.Opened, Stream: p.Stream,
			Written: p.Written, HeldFrom: p.Written, Fed: p.Fed,
		})
		b := schema.BucketOfPartition(p.Id)
		out[0].KeysFrom += NextSeq(b, p) - b.FirstSeq()
	}
	return out
}
