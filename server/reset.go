package server

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
)

// serveReset resets the segments named in a JSON array.
func (s *Server) serveReset(w http.ResponseWriter, r *http.Request) {
	const most = 64 << 20
	var names []string
	table, err := strconv.ParseUint(r.PathValue("table"), 10, 32)
	if err == nil {
		err = json.NewDecoder(http.MaxBytesReader(w, r.Body, most)).Decode(&names)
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
		seg := s.env.view.State().Segment(table, name)
		if seg == nil || !slices.Contains(seg.Replicas, s.env.Instance.Id) {
			continue
		}
		found = append(found, name)
		s.env.tasks.clear(name)
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			reopen = true
		} else if h := s.segments.get(name); h != nil && h.hasFile() {
			s.env.startTask(name, func(ctx context.Context) error { return s.sealed.recheck(ctx, seg) })
		}
	}
	if reopen {
		s.consumers.reopenStream(table)
	}
	s.env.requestReconcile()
	s.env.log.Info("resetting segment replicas on request", "segments", len(found))
	return found
}

// recheck verifies a segment's file and quarantines the segment if the file is corrupt or missing.
func (s *sealedService) recheck(ctx context.Context, seg *pb.Segment) error {
	release, err := acquireSlot(ctx, s.loadSlots)
	if err != nil {
		return err
	}
	defer release()
	err = s.checkFile(seg)
	if errors.Is(err, segment.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		s.Quarantine(seg.Name, err)
		return nil
	}
	return err
}
