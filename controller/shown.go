package controller

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// noteShown records how many rows the previous replicas exposed to queries. The new replicas
// re-ingest the segment, and use the watermark to keep reads monotonic. It is omitted if a voter
// does not support it.
func (mgr *placementService) noteShown(cmd *pb.Command, moves []*pb.Assignment) {
	reports := mgr.Liveness.leases.all()
	for _, a := range moves {
		a.ShownRows = shownRows(reports, a)
	}
	level, _ := mgr.Cluster.votersVersion(mgr.Cluster.State())
	if state.SetVersion(cmd, level) {
		return
	}
	for _, a := range moves {
		a.ShownRows = 0
	}
}

// shownRows returns the highest row count that a departing replica exposed.
func shownRows(reports map[string]observation, a *pb.Assignment) (rows uint64) {
	for _, id := range a.Expected {
		for _, r := range reports[id].beat.GetConsumers() {
			if r.Segment == a.Segment && !slices.Contains(a.Replicas, id) {
				rows = max(rows, r.ShownRows)
			}
		}
	}
	return rows
}
