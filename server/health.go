package server

import (
	"fmt"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
)

// maxCountedMissing bounds the work of a health check while a server loads many segments.
const maxCountedMissing = 1000

// missingSegments counts the assigned segments that are not ready for queries, except those that wait
// for an unreachable stream. Above maxCountedMissing, it returns the number of unsettled segments.
func (s *Server) missingSegments(list instance.Worklist) int {
	n := 0
	for t, seg := range s.assigned(list) {
		if !seg.Staged && s.isMissing(t, seg) && !s.awaitsStream(seg) {
			if n++; n > maxCountedMissing {
				return len(list.Segments)
			}
		}
	}
	return n
}

// awaitsStream reports whether this server needs an unreachable stream to recover a segment. It is
// then ready without the segment, so that one stream cannot block a rolling update of all tables.
func (s *Server) awaitsStream(seg *pb.Segment) bool {
	noFile := seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING || seg.Status != pb.SegmentStatus_SEGMENT_DURABLE && !s.env.ServedByPeer(seg)
	return noFile && s.consumers.StreamUnreachable(seg.TableId, seg.Partition)
}

// isSuspended reports whether a segment cannot be served because its table's encryption key is unavailable, or because
// its primary key index has run out of disk space. Such a segment must block neither readiness nor the end of startup.
func (s *Server) isSuspended(t *clusterview.Table, seg *pb.Segment) bool {
	return instance.TableLocked(t) || s.keys.Paused(seg)
}

func (s *Server) isMissing(t *clusterview.Table, seg *pb.Segment) bool {
	h := s.segments.Get(seg.Name)
	switch {
	case s.isSuspended(t, seg):
		return false
	case seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING:
		return h == nil || !h.IsSealed() || !h.Indexed(seg)
	case h != nil:
		return h.Behind.Load() || h.Refilling.Load() || !h.Indexed(seg)
	}
	// The consuming segment is not open yet. Count it as missing only if its consumer is about to
	// start, which is not the case after a failure or while the server is draining.
	return t.Def != nil && !s.env.Draining.Load() && !s.env.Tasks.Failed(seg.Name)
}

// Health returns the status of each component. The server is ready once it has registered, has the
// cluster state, can serve its assigned segments and can write to its disk. A stream or deep-store
// outage alone does not make it unready.
func (s *Server) Health() (components map[string]string, ready bool) {
	list := s.env.Unsettled.List()
	st, missing := list.State, s.missingSegments(list)
	registered := st.Instances[s.env.Instance.Id] != nil
	return s.components(st, missing), st.Synced && registered && missing == 0 && s.env.Disk.Err() == nil
}

// maxWatchOutage is how long the cluster state watch may be interrupted before the health says so. It
// allows for an election.
const maxWatchOutage = 5 * time.Second

// components describes the state of the server's components by name.
func (s *Server) components(st *clusterview.State, missing int) map[string]string {
	h := s.env.Health.Snapshot()
	h["segments"] = "ok"
	if missing > maxCountedMissing {
		h["segments"] = fmt.Sprintf("up to %d not yet ready for queries", missing)
	} else if missing > 0 {
		h["segments"] = fmt.Sprintf("%d not yet ready for queries", missing)
	}
	for name, err := range s.failures() {
		h["segments"] = fmt.Sprintf("%s: %v", name, err)
		// Upload and scrub failures threaten durability, so also report them under the table's
		// name.
		if step, held := instance.StepOf(err), s.segments.Get(name); held != nil && (step == metrics.StepUpload || step == metrics.StepScrub) {
			if t := st.Tables[held.TableID]; t != nil {
				h["copies "+t.Name] = h["segments"]
			}
		}
	}
	s.cfg.Keys.Health(h)
	if err := s.env.Disk.Err(); err != nil {
		h[clusterstate.HealthDisk] = err.Error()
	}
	if outage := s.env.View.Stale(); outage > maxWatchOutage {
		h["watch"] = "the cluster state has not been updated for " + outage.Round(time.Second).String()
	}
	if r := s.env.View.MismatchReason(); r != "" {
		h["cluster"] = r
	}
	for _, t := range st.Tables {
		if t.Err != nil {
			h["table "+t.Name] = t.Err.Error()
		}
	}
	return h
}

// failures returns the last error of each failing segment task, by task name.
func (s *Server) failures() map[string]error {
	st := s.env.View.State()
	var tables []*clusterview.Table
	for _, t := range st.Tables {
		tables = append(tables, t)
	}
	return s.env.Tasks.Failures(func(name string) bool {
		return slices.ContainsFunc(tables, func(t *clusterview.Table) bool { return t.Segment(name) != nil })
	})
}
