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

// serveReset takes a list of names.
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

// reset looks at copies of segments anew because an operator asks for it, and returns
// the names of those that are here. Work that rests after a failure is tried at once; a
// file is held against the committed one and fetched again when it is another; what
// consumes opens the table's stream again.
func (s *Server) reset(table uint32, names []string) []string {
	found := []string{}
	reopen := false
	for _, name := range names {
		seg := s.view.State().Segment(table, name)
		if seg == nil || !slices.Contains(seg.Replicas, s.cfg.Instance.Id) {
			continue
		}
		found = append(found, name)
		s.tasks.forget(name)
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			reopen = true
		} else if h := s.set.get(name); h != nil && h.hasFile() {
			s.task(name, func(ctx context.Context) error { return s.recheck(ctx, seg) })
		}
	}
	if rt := s.tables.runtime(table); rt != nil && reopen {
		rt.reopen()
	}
	s.poke()
	s.log.Info("resetting segment replicas on request", "segments", len(found))
	return found
}

// recheck reads the file of a segment and has it fetched again when it is not the
// committed one.
func (s *Server) recheck(ctx context.Context, seg *pb.Segment) error {
	release, err := slot(ctx, s.loadSlots)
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
