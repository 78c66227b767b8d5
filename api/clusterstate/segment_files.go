package clusterstate

import "github.com/alluviumdb/alluvium/api/pb"

// DiffersByStarTrees reports whether a replica's file has the rows of the committed file of seg, but only one
// of the two has star-trees. That is no fault: each replica omits the trees if it lacks the time or memory.
func DiffersByStarTrees(seg *pb.Segment, file *pb.PublishSegmentRequest) bool {
	return seg.RowSum == file.RowSum && seg.HasStarTrees != file.HasStarTrees
}
