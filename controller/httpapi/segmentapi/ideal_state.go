package segmentapi

import (
	"iter"
	"net/http"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// helixState returns a segment's desired state under the name used by Apache Helix, Pinot's cluster
// manager.
func helixState(s *pb.Segment) string {
	if s.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
		return "CONSUMING"
	}
	return "ONLINE"
}

// segmentStates holds the state of each segment on each instance.
type segmentStates map[string]map[string]string

// statesByType holds segment states in Pinot's response format, with one entry per table type.
type statesByType struct {
	Offline  *segmentStates `json:"OFFLINE"`
	Realtime *segmentStates `json:"REALTIME"`
}

func byType(tab *pb.Table, v segmentStates) statesByType {
	if tab.Type == string(schema.Realtime) {
		return statesByType{Realtime: &v}
	}
	return statesByType{Offline: &v}
}

func (h *Handlers) idealState(r *http.Request, tab *pb.Table) (any, error) {
	page, err := segmentPage(r, h.Cluster.State().TableSegments(tab.Id), nil, maxListed)
	if err != nil {
		return nil, err
	}
	return byType(tab, idealStates(page)), nil
}

// idealStates returns the desired placement of segments.
func idealStates(segs iter.Seq[*pb.Segment]) segmentStates {
	view := segmentStates{}
	for s := range segs {
		view[s.Name] = map[string]string{}
		for _, in := range s.Replicas {
			view[s.Name][in] = helixState(s)
		}
	}
	return view
}

// observedState returns Pinot's name for the replica state that a server reported.
func observedState(s string) string {
	switch s {
	case "CONSUMING", "ONLINE", "ERROR":
		return s
	case "BUILDING":
		return "ONLINE" // the segment stays queryable while its file is built
	}
	return "OFFLINE"
}

func (h *Handlers) externalView(r *http.Request, tab *pb.Table) (any, error) {
	page, err := segmentPage(r, h.Cluster.State().TableSegments(tab.Id), nil, maxListed)
	if err != nil {
		return nil, err
	}
	return byType(tab, h.externalStates(r, page)), nil
}

// externalStates returns the placement that servers report.
func (h *Handlers) externalStates(r *http.Request, segs iter.Seq[*pb.Segment]) segmentStates {
	observed := h.Liveness.ObserveSegments(r.Context(), segs)
	view := segmentStates{}
	for s := range segs {
		for _, rep := range members.ReportsOn(observed, s) {
			if view[s.Name] == nil {
				view[s.Name] = map[string]string{}
			}
			view[s.Name][rep.Instance] = observedState(rep.Report.State)
		}
	}
	return view
}
