package clusterstate

import (
	"github.com/alluviumdb/alluvium/api/pb"
)

// GapReason describes why the records of a gap were not ingested.
func GapReason(g *pb.Gap) string {
	if g.Reason == "" {
		return "records expired from the stream before they were consumed"
	}
	return g.Reason
}
