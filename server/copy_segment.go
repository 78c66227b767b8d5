package server

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment/journal"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/lifecycle"
	"github.com/alluviumdb/alluvium/server/peer"
)

// sendCopy sends this server's copy of a segment, either its file or its journal, to another
// server.
func (s *Server) sendCopy(ctx context.Context, r *pb.CopySegmentRequest, send func(*pb.CopySegmentChunk) error) error {
	if r.CheckStream && s.consumers.CannotFeed(r.TableId) {
		return api.Errorf(http.StatusServiceUnavailable, "this server cannot ingest the table because it cannot read the table's stream")
	}
	st := s.env.View.State()
	seg := st.Segment(r.TableId, r.Segment)
	if seg == nil && !st.Synced { // "not found" would tell the caller that this server has no rows of the segment
		return api.Errorf(http.StatusServiceUnavailable, "this server has not received the cluster state yet")
	}
	if seg == nil {
		return api.Errorf(http.StatusNotFound, "segment %s is not known to this server", r.Segment)
	}
	if r.Probe {
		return s.respondToProbe(seg, send)
	}
	release, err := instance.AcquireSlot(ctx, s.peerSlots)
	if err != nil {
		return err
	}
	defer release()
	if !r.Rows {
		return s.peers.SendFile(s.env.SegmentPath(seg.TableId, seg.Name), "file", send)
	}
	if c := s.consumers.Consumer(seg.Name); c != nil {
		if err := c.FlushJournal(); err != nil {
			return err
		}
	}
	dir := s.env.JournalDir(seg.TableId, seg.Name)
	names, err := s.env.FS.List(dir)
	if err != nil {
		return api.Errorf(http.StatusNotFound, "could not list the journal files of segment %s on this server: %v", seg.Name, err)
	}
	// Send the newest file first, because the running consumer may soon rotate and delete it.
	slices.SortFunc(names, func(a, b string) int { return strings.Compare(b, a) })
	for _, name := range names {
		if !journal.IsFile(name) {
			continue
		}
		if err := s.peers.SendFile(filepath.Join(dir, name), name, send); err != nil {
			return err
		}
	}
	return nil
}

// respondToProbe confirms to another server that this server can serve a segment. It sends the
// table's hot (recently queried) columns and, for a consuming segment, the row count.
func (s *Server) respondToProbe(seg *pb.Segment, send func(*pb.CopySegmentChunk) error) error {
	h := s.segments.Get(seg.Name)
	if can, _ := s.canServe(seg); !can || h == nil {
		return api.Errorf(http.StatusNotFound, "segment %s is not served by this server", seg.Name)
	}
	raw, err := json.Marshal(s.sealed.Hot.Of(seg.TableId))
	if err == nil {
		err = send(&pb.CopySegmentChunk{File: lifecycle.HotFile, Data: raw})
	}
	if rows, ok := h.ConsumingRows(); ok && err == nil {
		err = send(&pb.CopySegmentChunk{File: peer.RowsFile, Data: fmt.Append(nil, rows)})
	}
	return err
}
