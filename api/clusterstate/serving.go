package clusterstate

import (
	"github.com/alluviumdb/alluvium/api/pb"
)

// Serving returns the instances to query for seg: the replicas that currently serve it or, if there
// are none, all replicas to which it is assigned. seg may be nil.
func Serving(seg *pb.Segment) []string {
	if len(seg.GetServing()) > 0 {
		return seg.Serving
	}
	return seg.GetReplicas()
}
