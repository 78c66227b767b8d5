package server

import (
	"cmp"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// maxReportsPerHeartbeat bounds the leader's work for one heartbeat. A new leader gets all reports of all
// servers at once, and a server whose heartbeat times out must start over.
const maxReportsPerHeartbeat = 2000

// segmentReports holds the report of each segment, so that a heartbeat computes and sends only those
// that may have changed. It is safe for concurrent use.
type segmentReports struct {
	// updating is held while reports are computed, so that an older report never replaces a newer one.
	updating sync.Mutex

	mu      sync.Mutex
	current map[string]*pb.SegmentReport // a report is never modified
	stale   map[string]bool              // reports to compute again, besides those of unsettled segments
	unsent  map[string]bool              // reports that were changed or removed, and have not been sent since
	number  uint64                       // of the last heartbeat
	// acknowledged is true if the leader has applied the last heartbeat, so that the next can be a delta.
	acknowledged bool
	truncated    bool // some reports did not fit in the last heartbeat
}

// invalidate makes the next heartbeat compute the reports of segments that are not unsettled.
func (r *segmentReports) invalidate(ids ...instance.SegmentID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		addName(&r.stale, id.Name)
	}
}

// addName adds to a set that may be nil. The sets are dropped after each heartbeat, because they are
// sometimes large.
func addName(set *map[string]bool, name string) {
	if *set == nil {
		*set = map[string]bool{}
	}
	(*set)[name] = true
}

func (r *segmentReports) takeStale() (names map[string]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	names, r.stale = r.stale, nil
	return names
}

// set records a segment's report, or its absence if report is nil.
func (r *segmentReports) set(name string, report *pb.SegmentReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if report.GetError() != "" {
		addName(&r.stale, name) // nothing announces the end of a failure
	}
	switch {
	case proto.Equal(r.current[name], report):
		return
	case report == nil:
		delete(r.current, name)
	case r.current == nil:
		r.current = map[string]*pb.SegmentReport{name: report}
	default:
		r.current[name] = report
	}
	addName(&r.unsent, name)
}

// encode adds to a heartbeat the reports that the leader does not have yet, or as many as fit.
func (r *segmentReports) encode(beat *pb.HeartbeatRequest) *pb.HeartbeatRequest {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.number++
	unsent := r.unsent
	// Until the response arrives, it is unknown whether the leader applied this heartbeat. If the
	// call fails, the next heartbeat must start over: a delta could be applied to the wrong base.
	beat.Number, beat.Delta = r.number, r.acknowledged
	r.unsent, r.acknowledged, r.truncated = nil, false, false
	if !beat.Delta {
		unsent = make(map[string]bool, len(r.current))
		for name := range r.current {
			unsent[name] = true
		}
	}
	for name := range unsent {
		if len(beat.Segments)+len(beat.RemovedSegments) == maxReportsPerHeartbeat {
			r.unsent, r.truncated = unsent, true
			break
		}
		delete(unsent, name)
		if report := r.current[name]; report != nil {
			beat.Segments = append(beat.Segments, report)
		} else {
			beat.RemovedSegments = append(beat.RemovedSegments, name)
		}
	}
	return beat
}

// acknowledge makes the last heartbeat the base of the next delta if the leader applied it.
func (r *segmentReports) acknowledge(heard uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.acknowledged = heard == r.number
}

// hasBacklog reports whether the leader applied the last heartbeat, and some reports did not fit in it.
func (r *segmentReports) hasBacklog() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.acknowledged && r.truncated
}

// updateReports computes the reports that may have changed. It returns the number of local files that
// are not in the deep store yet.
func (s *Server) updateReports() (pendingUploads int) {
	s.reports.updating.Lock()
	defer s.reports.updating.Unlock()
	// A segment is invalidated before it settles, so in this order it is in at least one of the two.
	list, failures := s.env.Unsettled.List(), s.failures()
	names := s.reports.takeStale()
	for _, item := range list.Segments {
		addName(&names, item.Name)
	}
	for name := range failures {
		addName(&names, name)
	}
	st := s.env.View.State()
	for name := range names {
		h := s.segments.Get(name)
		s.reports.set(name, s.segmentReport(st, name, h, failures[name]))
		if h != nil && h.HasFile() && st.Segment(h.TableID, name).GetStatus() == pb.SegmentStatus_SEGMENT_COMMITTED {
			pendingUploads++
		}
	}
	return pendingUploads
}

// segmentReport describes a segment by its handle and the failure of its task. Either may be nil, and
// the result is nil if both are.
func (s *Server) segmentReport(st *clusterview.State, name string, h *segstore.Handle, failure error) *pb.SegmentReport {
	if h == nil {
		if failure == nil {
			return nil
		}
		return &pb.SegmentReport{Name: name, State: segstore.StateError, Error: validText(failure.Error())}
	}
	info := h.Info()
	r := &pb.SegmentReport{Name: name, State: h.ReportedState(info.State), Rows: uint64(info.Rows), Bytes: info.Bytes}
	r.SupersededRows = h.SupersededRows(r.Rows)
	failure = cmp.Or(failure, s.sealed.RefusedReindex(st.Tables[h.TableID], h))
	switch {
	case info.Err != nil:
		r.Error = validText(info.Err.Error())
	case failure != nil:
		r.Error = validText(failure.Error())
	case r.State != info.State && r.State == segstore.StateError:
		r.Error = "could not write the rows to disk; this replica holds them only in memory"
	}
	switch {
	case info.Local:
		r.Layout = info.Layout
	case info.Remote:
		r.Remote = true
		r.Layout = s.sealed.ReportedLayout(st.Tables[h.TableID], info.Summary)
	}
	return r
}
