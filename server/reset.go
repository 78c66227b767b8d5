package server

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/api/pb"
)

// stepRecheck names the task queue of the file checks that reset starts.
const stepRecheck = "recheck"

// serveReset resets the segments named in a JSON array.
func (s *Server) serveReset(w http.ResponseWriter, r *http.Request) {
	const maxBodyBytes = 64 << 20
	var names []string
	table, err := strconv.ParseUint(r.PathValue("table"), 10, 32)
	if err == nil {
		err = json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBodyBytes)).Decode(&names)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	writeJSON(w, s.reset(uint32(table), names))
}

// reset rechecks segments at an operator's request and returns those that are assigned here. Failed
// tasks are retried immediately, files are verified, and consumers reconnect.
func (s *Server) reset(table uint32, names []string) []string {
	found := []string{}
	reopen := false
	for _, name := range names {
		seg := s.env.View.State().Segment(table, name)
		if seg == nil || !slices.Contains(seg.Replicas, s.env.Instance.Id) {
			continue
		}
		found = append(found, name)
		s.env.Tasks.Clear(name)
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			reopen = true
		} else if h := s.segments.Get(name); h != nil && h.HasFile() {
			s.env.QueueTask(stepRecheck, name, func(ctx context.Context) error { return s.sealed.Recheck(ctx, seg) })
		}
	}
	if reopen {
		s.consumers.ReopenStream(table)
	}
	s.env.RequestReconcile()
	s.env.Log.Info("resetting segment replicas on request", "segments", len(found))
	return found
}
