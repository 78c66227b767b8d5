package clusterstate

import "github.com/alluviumdb/alluvium/api/pb"

// NextSegments returns the segments, one per hash bucket, that receive the rows written to a table
// after seal. A pb.Seal marks the point in time at which a table is captured for a backup or copy.
func NextSegments(seal *pb.Seal) []*pb.Segment {
	if seal.Next == nil {
		return seal.OtherNext
	}
	return append([]*pb.Segment{seal.Next}, seal.OtherNext...)
}

// SealedPartitions returns the partitions that receive SQL writes in a new copy of a table, one per
// hash bucket. seal marks the point in time at which the source table was captured. The copy
// continues the source's row sequence numbers. It inherits neither the row blocks stored inline in
// the cluster state nor the key hashes used to detect write conflicts.
func SealedPartitions(seal *pb.Seal) (out []*pb.Partition) {
	if seal.Written == nil {
		return nil
	}
	for _, p := range append([]*pb.Partition{seal.Written}, seal.OtherWritten...) {
		out = append(out, &pb.Partition{
			Id: p.Id, Name: p.Name, StartOffset: p.StartOffset, StartOffsetText: p.StartOffsetText, Opened: p.Opened, Done: p.Done, Stream: p.Stream,
			Written: p.Written, InlineFrom: p.Written, StreamPositions: p.StreamPositions, FormerPositions: p.FormerPositions, ChangeMarks: p.ChangeMarks,
		})
	}
	return out
}
