package placement

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
)

// setReadWatermarks records how many rows the previous replicas exposed to queries. The new replicas
// re-ingest the segment, and use the watermark to keep reads monotonic.
func (mgr *Manager) setReadWatermarks(moves []*pb.Assignment) {
	reports := mgr.Liveness.Leases.All()
	for _, a := range moves {
		a.ShownRows = readWatermark(reports, a)
	}
}

// readWatermark returns the highest number of rows that any replica being removed has made visible
// to queries.
func readWatermark(reports map[string]members.Observation, a *pb.Assignment) (rows uint64) {
	for _, id := range a.Expected {
		for _, r := range reports[id].Heartbeat.GetConsumers() {
			if r.Segment == a.Segment && !slices.Contains(a.Replicas, id) {
				rows = max(rows, r.ShownRows)
			}
		}
	}
	return rows
}
