package clusterstate

import "github.com/alluviumdb/alluvium/api/pb"

// DiffersByOptionalParts reports whether a replica's file has the rows of the committed file of seg, but other
// star-trees, indexes or encodings of strings. That is no fault: each replica omits what it lacks the time or memory for.
func DiffersByOptionalParts(seg *pb.Segment, file *pb.PublishSegmentRequest) bool {
	return seg.RowSum == file.RowSum && seg.OptionalParts != file.OptionalParts
}
