package segmentapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/gc"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/segment"
)

// abandonWrites resumes a bucket (a partition that holds SQL writes) that stopped because its
// servers lost some writes. The loss is accepted, and the segment's other rows are retained.
func (h *Handlers) abandonWrites(ctx context.Context, tab *pb.Table, s *pb.Segment) (any, error) {
	p := h.Cluster.State().Partition(tab.Id, s.Partition)
	if p.GetStop().GetSegment() != s.Name {
		return nil, apierr.Conflict("cannot abandon consuming segment %s because its rows may still exist on a server that is not responding: "+
			"remove permanently failed servers from the cluster first", s.Name)
	}
	cmd := &pb.ResumePartitions{TableId: tab.Id, Partitions: []uint32{p.Id}, From: pinotconf.ResumeLast}
	if _, err := h.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_ResumePartitions{ResumePartitions: cmd}}); err != nil {
		return nil, err
	}
	return httpapi.Changed("Table "+tab.Name+" continues without the lost rows; see system.ingestion_gaps", nil), nil
}

// checkNotServed rejects abandoning a segment that a server still has, for example because its file
// was recovered after the error that named it. A remote segment stays ONLINE when its object is lost.
func (h *Handlers) checkNotServed(ctx context.Context, s *pb.Segment) error {
	observed := h.Liveness.ObserveSegments(ctx, slices.Values([]*pb.Segment{s}))
	for _, id := range s.Replicas {
		if report := observed[id].LiveReport(s.Name); report.GetState() == "ONLINE" && !report.Remote && report.Error == "" {
			return apierr.Conflict("cannot abandon segment %s because it is not lost: %s serves it", s.Name, id)
		}
	}
	return nil
}

// checkNotStored rejects abandoning a segment unless its object in the deep store is missing or damaged. That covers
// remote segments, and those whose servers are down. Only reading the whole object shows that it is intact.
func (h *Handlers) checkNotStored(ctx context.Context, s *pb.Segment) error {
	if s.Status != pb.SegmentStatus_SEGMENT_DURABLE {
		return nil
	}
	switch crc, err := h.objectChecksum(ctx, s.Uri); {
	case errors.Is(err, objstore.ErrNotFound), errors.Is(err, objstore.ErrKey):
	case errors.Is(err, segment.ErrCorrupt) && !errors.Is(err, crypt.ErrNotEncrypted):
	case err != nil:
		return apierr.Conflict("cannot abandon segment %s because it may not be lost: %v; if %s will never be readable again, delete it first", s.Name, err, s.Uri)
	case crc == s.Crc:
		return apierr.Conflict("cannot abandon segment %s because it is not lost: %s is intact", s.Name, s.Uri)
	}
	return nil
}

func (h *Handlers) objectChecksum(ctx context.Context, uri string) (uint32, error) {
	key, err := h.DeepStore.Key(uri)
	if err != nil {
		return 0, err
	}
	object, err := h.DeepStore.Get(ctx, key)
	if err != nil {
		return 0, err
	}
	defer object.Close()
	sum := crc32c.New()
	_, err = io.Copy(sum, object)
	return sum.Sum32(), err
}

func (h *Handlers) removeSegment(r *http.Request) (any, error) {
	tab, s, err := h.Resolve.Segment(r)
	if err != nil {
		return nil, err
	}
	del := &pb.DeleteSegments{TableId: tab.Id, Segments: []string{s.Name}, Reason: "deleted manually", Retain: true}
	if del.Lost, err = httpapi.BoolParam(r, "lost", false); err != nil {
		return nil, err
	}
	if del.Lost && schema.IsWritePartition(s.Partition) && s.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
		return h.abandonWrites(r.Context(), tab, s)
	}
	if del.Lost {
		if err := h.checkNotServed(r.Context(), s); err != nil {
			return nil, err
		}
		if err := h.checkNotStored(r.Context(), s); err != nil {
			return nil, err
		}
		del.Reason = "segment " + s.Name + " was lost and abandoned manually"
	} else if err := gc.CheckOldestFirst(h.Cluster.State(), tab, del.Segments); err != nil {
		return nil, err
	}
	warnings, err := h.applyDeletion(r.Context(), del)
	if err != nil {
		return nil, err
	}
	if del.Lost && clusterstate.Visible(s) {
		return httpapi.Changed(fmt.Sprintf("Segment %s deleted: table %s has lost all %d rows of the segment; see system.ingestion_gaps",
			s.Name, tab.Name, clusterstate.LiveRowCount(s)), nil), nil
	}
	return httpapi.Changed("Segment "+s.Name+" deleted", warnings), nil
}

// applyDeletion deletes segments, and waits until rows with their keys are accepted again.
func (h *Handlers) applyDeletion(ctx context.Context, del *pb.DeleteSegments) (warnings []string, _ error) {
	res, err := h.Cluster.Propose(ctx, &pb.Command{Key: proposer.NewKey(), Body: &pb.Command_DeleteSegments{DeleteSegments: del}})
	if err != nil || del.Lost || h.GC.ForgetDeletedKeys(ctx, del.TableId, res.Index) {
		return nil, err
	}
	return []string{"not all servers have forgotten the deleted keys yet: before you send rows with those keys, " +
		"wait until system.segments no longer lists the segments, or the rows can be ignored as duplicate or late"}, nil
}

// deleteByTime deletes the sealed segments that are entirely within a time range. It requires a
// start or end time, to avoid emptying the table by accident.
func (h *Handlers) deleteByTime(r *http.Request) (any, error) {
	q := r.URL.Query()
	if q.Get("startTimestamp") == "" && q.Get("endTimestamp") == "" {
		return nil, apierr.Invalid("at least one of the parameters startTimestamp and endTimestamp is required")
	}
	if v, err := httpapi.BoolParam(r, "excludeOverlapping", true); err != nil || !v {
		return nil, apierr.Invalid("excludeOverlapping must be true: otherwise rows outside the range would be deleted")
	}
	tab, list, err := h.segmentsInRange(r, true)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, s := range list {
		if lookup.HasFile(s) {
			names = append(names, s.Name)
		}
	}
	return h.dropSegments(r, tab, names)
}

func (h *Handlers) deleteSegments(r *http.Request, tab *pb.Table) (any, error) {
	b, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var names []string
	if err := json.Unmarshal(b, &names); err != nil {
		return nil, apierr.Invalid("request body must be a list of names: %s", jsontext.Explain(err))
	}
	for i, name := range names {
		s := loads.FindSegment(h.Cluster.State(), tab, name)
		if s == nil {
			return nil, apierr.NotFound("table %q has no segment %q; nothing was deleted", tab.Name, name)
		}
		names[i] = s.Name
	}
	return h.dropSegments(r, tab, names)
}

func (h *Handlers) deleteAllSegments(r *http.Request, tab *pb.Table) (any, error) {
	var names []string
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		if clusterstate.Visible(s) && lookup.HasFile(s) {
			names = append(names, s.Name)
		}
	}
	return h.dropSegments(r, tab, names)
}

// dropSegments deletes segments atomically.
func (h *Handlers) dropSegments(r *http.Request, tab *pb.Table, names []string) (any, error) {
	if err := gc.CheckOldestFirst(h.Cluster.State(), tab, names); err != nil {
		return nil, err
	}
	del := &pb.DeleteSegments{TableId: tab.Id, Segments: names, Reason: "deleted manually", Retain: true}
	warnings, err := h.applyDeletion(r.Context(), del)
	if err != nil {
		return nil, err
	}
	h.Log.Info("segments deleted manually", "table", tab.Name, "segments", len(names))
	return httpapi.Changed(fmt.Sprintf("Deleted %d segments of %s", len(names), lookup.TypedName(tab)), warnings), nil
}
