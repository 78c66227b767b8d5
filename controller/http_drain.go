package controller

import (
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// drainPreview is what a server holds, and what depends on it.
type drainPreview struct {
	Segments int    `json:"segments"`
	Bytes    uint64 `json:"bytes"` // sealed segments only
	// Alone counts the segments without another live replica. Losing the server would make queries
	// on the tables in AloneIn fail.
	Alone   int      `json:"alone"`
	AloneIn []string `json:"aloneIn"`
	// FromStream and Written count the Alone segments that are not in the deep store. The former
	// can be re-ingested while the stream retains them. The latter hold SQL writes, which can be
	// lost with the disk.
	FromStream int `json:"fromStream"`
	Written    int `json:"written"`
	// Obstacles lists the reasons why a drain would be rejected.
	Obstacles []string `json:"obstacles"`
}

func (h *placementapiService) previewDrain(r *http.Request) (any, error) {
	in, err := h.server(r)
	if err != nil {
		return nil, err
	}
	st, observed := h.Cluster.State(), h.Liveness.observed(r.Context())
	out := drainPreview{AloneIn: []string{}, Obstacles: append([]string{}, h.homeless(r.Context(), in.Id)...)}
	elsewhere := func(id string) bool { return id != in.Id && observed[id].alive }
	for seg := range st.SegmentsOf(in.Id) {
		out.Segments, out.Bytes = out.Segments+1, out.Bytes+seg.Bytes
		if !api.Visible(seg) || slices.ContainsFunc(seg.Replicas, elsewhere) {
			continue
		}
		out.Alone++
		out.AloneIn = append(out.AloneIn, st.Table(seg.TableId).GetName())
		switch {
		case seg.Status == pb.SegmentStatus_SEGMENT_DURABLE:
		case seg.Partition == api.WritePartition:
			out.Written++
		default:
			out.FromStream++
		}
	}
	slices.Sort(out.AloneIn)
	out.AloneIn = slices.Compact(out.AloneIn)
	return out, nil
}
