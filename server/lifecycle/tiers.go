package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// A segment's tier follows from the table config and the clock, and is not recorded in the Raft
// log. Brokers need not know it: the local and remote forms have the same rows and are swapped
// atomically.

// tierStep returns the task that moves a segment to its configured storage tier, or nil if none is
// needed. h must have a local file or be remote.
func (s *Service) tierStep(t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) func(context.Context) error {
	now := time.Now().UnixMicro()
	remote := clusterstate.IsRemote(t.Def, seg, now)
	switch {
	case remote && h.HasFile():
		return s.tierMove(t, seg, func(ctx context.Context) error { return s.toRemote(ctx, t, seg, h) })
	case !remote && h.RemoteObject() != nil:
		return s.tierMove(t, seg, func(ctx context.Context) error { return s.toLocal(ctx, t, seg, h) })
	}
	tier := clusterstate.TierOf(t.Def, seg, now)
	if tier == nil || tier.StorageClass == "" || seg.Status != pb.SegmentStatus_SEGMENT_DURABLE || h.StorageClass() == tier.StorageClass ||
		objectKeeper(s.env.View.State(), seg) != s.env.Instance.Id {
		return nil
	}
	return s.tierMove(t, seg, func(ctx context.Context) error { return s.setClass(ctx, seg, h, tier.StorageClass) })
}

// objectKeeper returns the server that is responsible for the storage class of a segment's object:
// the segment's first replica that is still registered, or else the server with the lowest ID.
func objectKeeper(st *clusterview.State, seg *pb.Segment) string {
	for _, id := range seg.Replicas {
		if st.Instances[id] != nil {
			return id
		}
	}
	best := ""
	for id, inst := range st.Instances {
		if inst.Role == pb.Role_ROLE_SERVER && (best == "" || id < best) {
			best = id
		}
	}
	return best
}

// tierMove wraps move in a task that waits for a slot. The wait can take hours, so the task does
// nothing if the table has changed or the segment was reassigned meanwhile.
func (s *Service) tierMove(t *clusterview.Table, seg *pb.Segment, move func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		release, err := instance.AcquireSlot(ctx, s.TierSlots)
		if err != nil {
			return instance.StepFailed(metrics.StepTier, err)
		}
		defer release()
		st := s.env.View.State()
		if now := st.Segment(seg.TableId, seg.Name); now == nil || !s.env.Assigned(now) || st.Tables[seg.TableId].Def != t.Def {
			return nil
		}
		return instance.StepFailed(metrics.StepTier, move(ctx))
	}
}

// loadRemote opens a segment of a remote tier. If a local file remains, it is loaded instead and
// later moved like any other.
func (s *Service) loadRemote(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	if _, err := s.env.FS.Stat(s.env.SegmentPath(seg.TableId, seg.Name)); !errors.Is(err, fs.ErrNotExist) {
		return s.load(ctx, t, seg)
	}
	if s.env.Starting.Load() && s.env.Serves(seg) && !t.Def.Model().Versioned() {
		return s.resumeRemote(t, seg)
	}
	if err := s.serveRemote(ctx, t, seg); !isLost(err) {
		return err
	}
	return s.load(ctx, t, seg) // fall back to other servers and the stream
}

// resumeRemote adds a closed handle for a remote segment that this server checked and served before it
// restarted. It does not read the footer, because a request for each segment would delay the start by
// minutes. The first query that needs the segment checks the footer.
func (s *Service) resumeRemote(t *clusterview.Table, seg *pb.Segment) error {
	object, err := s.remoteObject(seg)
	if err != nil {
		return instance.StepFailed(metrics.StepLoad, err)
	}
	h := s.newHandle(t, seg, segstore.StateOnline)
	h.SetUnopened(t.Def, seg, object)
	s.segments.Add(h)
	return nil
}

// isLost reports whether err means that an object is missing or corrupt.
func isLost(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, segment.ErrCorrupt)
}

// serveRemote opens a segment directly from the deep store.
func (s *Service) serveRemote(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	release, err := instance.AcquireSlot(ctx, s.footerSlots)
	if err != nil {
		return err
	}
	r, err := s.OpenRemote(ctx, seg)
	release()
	if err != nil {
		return instance.StepFailed(metrics.StepLoad, err)
	}
	h := s.newHandle(t, seg, segstore.StateLoading)
	h.SetRemote(r)
	h.Close() // until a query needs it
	s.segments.Add(h)
	if seg.Staged {
		s.env.RequestHeartbeat() // a batch load cannot commit until a heartbeat reports the segment
	}
	return nil
}

// toRemote switches a segment to being read from the deep store and deletes its local file. The
// deep-store object becomes the only copy, so it is first verified in full and repaired if
// necessary.
func (s *Service) toRemote(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) error {
	start, object := time.Now(), &scrubTarget{t: t, seg: seg, location: placeObject}
	err := s.readCopy(ctx, object, math.MaxInt64)
	if isLost(err) {
		s.env.Log.Warn("uploading segment again before removing its local file", "segment", seg.Name, "err", err)
		err = s.RepairObject(ctx, seg)
	}
	s.env.RecordDeepStoreResult(ctx, err)
	if err != nil {
		return fmt.Errorf("cannot remove the local segment file because the deep store has no intact copy: %w", err)
	}
	r, err := s.OpenRemote(ctx, seg)
	if err != nil || !h.SetRemote(r) {
		return err
	}
	h.Close()
	s.env.Metrics.Steps.WithLabelValues(metrics.StepTier).Observe(time.Since(start).Seconds())
	s.env.Log.Info("serving segment from the deep store", "table", t.Name, "segment", seg.Name, "took", time.Since(start))
	return s.RemoveFile(seg.TableId, seg.Name)
}

// toLocal fetches the file of a segment that was read from the deep store.
func (s *Service) toLocal(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) error {
	if err := s.checkDiskSpace(seg); err != nil {
		return err
	}
	file, err := s.openOrFetch(ctx, t, seg)
	if err != nil {
		return err
	}
	object := h.RemoteObject()
	if !h.SetFile(file) {
		file.Release()
		return nil
	}
	s.cache.Evict(object)
	s.env.Log.Info("serving segment from local file", "table", t.Name, "segment", seg.Name)
	return nil
}

// diskReserve is the disk space that downloads leave free for journals, builds and spills. On a
// small disk, a tenth of the capacity is reserved instead.
const diskReserve = 4 << 30

// checkDiskSpace returns an error if a segment's file would use the reserved space.
func (s *Service) checkDiskSpace(seg *pb.Segment) error {
	used, total := s.cfg.DiskBytes(s.env.DataDir)
	if reserve := min(total/10, diskReserve); total > 0 && used+seg.Bytes+reserve > total {
		return fmt.Errorf("not enough disk space to store the segment locally (%d MiB must stay free); "+
			"queries read it from the deep store until you add disk space or servers, or configure an S3 tier", reserve>>20)
	}
	return nil
}

// overflows reports whether a segment should be read from the deep store because its file does not fit
// on the local disk. This fallback is not available to upsert, dedup or temporal tables.
func (s *Service) overflows(t *clusterview.Table, seg *pb.Segment) bool {
	if seg.Status != pb.SegmentStatus_SEGMENT_DURABLE || t.Def.Model().Versioned() || s.checkDiskSpace(seg) == nil {
		return false
	}
	_, err := s.env.FS.Stat(s.env.SegmentPath(seg.TableId, seg.Name))
	return errors.Is(err, fs.ErrNotExist)
}

// setClass changes the storage class of a segment's object.
func (s *Service) setClass(ctx context.Context, seg *pb.Segment, h *segstore.Handle, class string) error {
	key, err := s.env.DeepStore.Key(seg.Uri)
	if err != nil {
		return err
	}
	if err := s.env.DeepStore.Rewrite(ctx, key, objstore.InClass(class)); err != nil {
		return fmt.Errorf("could not move the segment to storage class %s: %w", class, err)
	}
	h.SetStorageClass(class)
	return nil
}

// skipsChecksum reports whether the scrubber should not read an object: either its storage class
// charges for reads, or there is no local file to repair it from.
func (s *Service) skipsChecksum(t *clusterview.Table, seg *pb.Segment) bool {
	if t.Def == nil {
		return false
	}
	tier := clusterstate.TierOf(t.Def, seg, time.Now().UnixMicro())
	return tier != nil && (tier.Remote || tier.StorageClass != "" && tier.StorageClass != objstore.Standard)
}

// ReportedLayout returns the layout (encodings and indexes) to report in heartbeats for a segment
// that is read from the deep store. Such segments are not reindexed, so an outdated layout is
// reported as clusterstate.LayoutUnchanged, which keeps a table reload from waiting for the
// segment. So is the unknown layout of a segment that has not been opened yet, and one that would take
// too long to compare.
func (s *Service) ReportedLayout(t *clusterview.Table, stored segstore.Summary) string {
	if t != nil && t.Def != nil && s.layouts.mayBeOutdated(t, stored) {
		return clusterstate.LayoutUnchanged
	}
	return stored.Layout
}
