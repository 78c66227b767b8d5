package api

import "github.com/alluviumdb/alluvium/api/pb"

// GapReason says in words why records of a gap were never read.
func GapReason(g *pb.Gap) string {
	if g.Reason == "" {
		return "records expired from the stream before they were consumed"
	}
	return g.Reason
}
