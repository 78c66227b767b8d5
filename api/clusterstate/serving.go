package clusterstate

import (
	"github.com/alluviumdb/alluvium/api/pb"
)

// Serving returns the instances to query for seg: the replicas that currently serve it or, if there
// are none, all replicas to which it is assigned.
func Serving(seg *pb.Segment) []string {
	if len(seg.Serving) > 0 {
		return seg.Serving
	}
	return seg.Replicas
}
