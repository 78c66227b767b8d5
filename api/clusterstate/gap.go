package clusterstate

import (
	"github.com/alluviumdb/alluvium/api/pb"
)

// GapReason describes why a range of stream records (a gap) was not ingested.
func GapReason(g *pb.Gap) string {
	if g.Reason == "" {
		return "records expired from the stream before they were consumed"
	}
	return g.Reason
}
