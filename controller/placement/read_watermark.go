package placement

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
)

// setReadWatermarks records in each move how many rows of a consuming segment the old replicas have
// exposed to queries. A new replica re-ingests the segment from the stream, and uses this watermark
// to avoid serving fewer rows than clients have already seen.
func (mgr *Manager) setReadWatermarks(moves []*pb.Assignment) {
	reports := mgr.Liveness.Leases.All()
	for _, a := range moves {
		a.ReadWatermark = readWatermark(reports, a)
	}
}

// readWatermark returns the highest number of rows that any replica being removed has made visible
// to queries.
func readWatermark(reports map[string]members.Observation, a *pb.Assignment) (rows uint64) {
	for _, id := range a.Expected {
		for _, r := range reports[id].Heartbeat.GetConsumers() {
			if r.Segment == a.Segment && !slices.Contains(a.Replicas, id) {
				rows = max(rows, r.ReadWatermark)
			}
		}
	}
	return rows
}
