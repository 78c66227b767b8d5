package clusterstate

import (
	"github.com/alluviumdb/alluvium/api/pb"
)

// Serving returns the instances to query for seg: the serving replicas, or the assigned ones if
// none serves.
func Serving(seg *pb.Segment) []string {
	if len(seg.Serving) > 0 {
		return seg.Serving
	}
	return seg.Replicas
}
