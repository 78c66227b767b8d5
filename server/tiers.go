package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// A segment's tier follows from the table config and the clock, and is not recorded in the Raft
// log. Brokers need not know it: the local and remote forms have the same rows and are swapped
// atomically.

// tierStep returns the task that moves a segment to its tier, or nil. h is nil, local or remote.
func (s *sealedService) tierStep(t *clusterview.Table, seg *pb.Segment, h *handle) func(context.Context) error {
	now := s.env.Now().UnixMicro()
	remote := api.IsRemote(t.Def, seg, now)
	switch {
	case h == nil && remote:
		return func(ctx context.Context) error { return s.loadRemote(ctx, t, seg) }
	case h == nil:
		return nil
	case remote && h.hasFile():
		return s.tierMove(t, seg, func(ctx context.Context) error { return s.toRemote(ctx, t, seg, h) })
	case !remote && h.remoteForm() != nil:
		return s.tierMove(t, seg, func(ctx context.Context) error { return s.toLocal(ctx, t, seg, h) })
	}
	tier := api.TierOf(t.Def, seg, now)
	if tier == nil || tier.StorageClass == "" || seg.Status != pb.SegmentStatus_SEGMENT_DURABLE || h.storageClass() == tier.StorageClass ||
		deleter(s.env.view.State(), seg) != s.env.Instance.Id {
		return nil
	}
	return s.tierMove(t, seg, func(ctx context.Context) error { return s.setClass(ctx, seg, h, tier.StorageClass) })
}

// tierMove wraps move in a task that waits for a slot. The wait can take hours, so the task does
// nothing if the table has changed or the segment was reassigned meanwhile.
func (s *sealedService) tierMove(t *clusterview.Table, seg *pb.Segment, move func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		release, err := acquireSlot(ctx, s.tierSlots)
		if err != nil {
			return stepFailed(stepTier, err)
		}
		defer release()
		st := s.env.view.State()
		if now := st.Segment(seg.TableId, seg.Name); now == nil || !s.env.assigned(now) || st.Tables[seg.TableId].Def != t.Def {
			return nil
		}
		return stepFailed(stepTier, move(ctx))
	}
}

// loadRemote opens a segment of a remote tier. If a local file remains, it is loaded instead and
// later moved like any other.
func (s *sealedService) loadRemote(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	if _, err := s.env.FS.Stat(s.env.segmentPath(seg.TableId, seg.Name)); !errors.Is(err, fs.ErrNotExist) {
		return s.load(ctx, t, seg)
	}
	if err := s.serveRemote(ctx, t, seg); !isLost(err) {
		return err
	}
	return s.load(ctx, t, seg) // fall back to other servers and the stream
}

// isLost reports whether err means that an object is missing or corrupt.
func isLost(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, segment.ErrCorrupt)
}

// serveRemote opens a segment directly from the deep store.
func (s *sealedService) serveRemote(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	release, err := acquireSlot(ctx, s.footerSlots)
	if err != nil {
		return err
	}
	r, err := s.openRemote(ctx, seg)
	release()
	if err != nil {
		return stepFailed(stepLoad, err)
	}
	h := s.newHandle(t, seg, stateLoading)
	h.setRemote(r)
	s.segments.add(h)
	if seg.Staged {
		s.env.requestHeartbeat() // the batch load cannot commit until this is reported
	}
	return nil
}

// toRemote deletes a segment's local file. The object becomes the only copy, so it is first
// verified in full and repaired if necessary.
func (s *sealedService) toRemote(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *handle) error {
	start, object := time.Now(), &scrubTarget{t: t, seg: seg, place: placeObject}
	err := s.readCopy(ctx, object, math.MaxInt64)
	if isLost(err) {
		s.env.log.Warn("uploading segment again before removing its local file", "segment", seg.Name, "err", err)
		err = s.repairObject(ctx, seg)
	}
	s.env.recordDeepStoreResult(ctx, err)
	if err != nil {
		return fmt.Errorf("keeping the local file because the deep store has no intact copy: %w", err)
	}
	r, err := s.openRemote(ctx, seg)
	if err != nil || !h.setRemote(r) {
		return err
	}
	s.env.metrics.steps.WithLabelValues(stepTier).Observe(time.Since(start).Seconds())
	s.env.log.Info("serving segment from the deep store", "table", t.Name, "segment", seg.Name, "took", time.Since(start))
	return s.removeFile(seg.TableId, seg.Name)
}

// toLocal fetches the file of a segment that was read from the deep store.
func (s *sealedService) toLocal(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *handle) error {
	if err := s.checkDiskSpace(seg); err != nil {
		return err
	}
	file, err := s.openOrFetch(ctx, t, seg)
	if err != nil {
		return err
	}
	r := h.remoteForm()
	if !h.setFile(file) {
		file.Release()
		return nil
	}
	s.cache.Forget(r.Object())
	s.env.log.Info("serving segment from local file", "table", t.Name, "segment", seg.Name)
	return nil
}

// diskReserve caps the disk space, otherwise a tenth, that downloads leave free for journals,
// builds and spills.
const diskReserve = 4 << 30

// checkDiskSpace returns an error if a segment's file would use the reserved space.
func (s *sealedService) checkDiskSpace(seg *pb.Segment) error {
	used, total := s.cfg.DiskBytes(s.env.DataDir)
	if reserve := min(total/10, diskReserve); total > 0 && used+seg.Bytes+reserve > total {
		return fmt.Errorf("not enough disk space to store the segment and keep %d MiB free, so the segment is read from the deep store: add servers or disk space, or give the table an S3 tier", reserve>>20)
	}
	return nil
}

// overflowsDisk reports whether a segment should be served remotely because its file does not fit.
// Upsert, dedup and temporal tables always need local files.
func (s *sealedService) overflowsDisk(t *clusterview.Table, seg *pb.Segment) bool {
	if seg.Status != pb.SegmentStatus_SEGMENT_DURABLE || t.Def.Config.Together() || t.Def.Temporal() != nil || s.checkDiskSpace(seg) == nil {
		return false
	}
	_, err := s.env.FS.Stat(s.env.segmentPath(seg.TableId, seg.Name))
	return errors.Is(err, fs.ErrNotExist)
}

// setClass changes the storage class of a segment's object.
func (s *sealedService) setClass(ctx context.Context, seg *pb.Segment, h *handle, class string) error {
	key, err := s.env.DeepStore.Key(seg.Uri)
	if err != nil {
		return err
	}
	if err := s.env.DeepStore.Rewrite(ctx, key, objstore.InClass(class)); err != nil {
		return fmt.Errorf("storage class %s: %w", class, err)
	}
	h.setStorageClass(class)
	return nil
}

// skipsChecksum reports whether the scrubber should not read an object: either its storage class
// charges for reads, or there is no local file to repair it from.
func (s *sealedService) skipsChecksum(t *clusterview.Table, seg *pb.Segment) bool {
	if t.Def == nil {
		return false
	}
	tier := api.TierOf(t.Def, seg, s.env.Now().UnixMicro())
	return tier != nil && (tier.Remote || tier.StorageClass != "" && tier.StorageClass != objstore.Standard)
}

// reportedLayout returns a remote segment's layout for heartbeats. Remote segments are not
// reindexed, so an outdated layout is reported as api.LayoutKept, and reloads do not wait for it.
func (s *sealedService) reportedLayout(info handleInfo) string {
	t := s.env.view.State().Tables[info.TableID]
	if t == nil || t.Def == nil {
		return info.Meta.Layout
	}
	if h := s.segments.get(info.Name); h != nil && h.remoteLayoutDiffers(t, info.Meta) {
		return api.LayoutKept
	}
	return info.Meta.Layout
}

// setRemote atomically switches the segment to its remote form. It returns false if the segment was
// dropped.
func (h *handle) setRemote(r *immutable.Remote) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.dropped {
		return false
	}
	if h.file != nil {
		h.file.Release()
	}
	h.remote, h.file, h.state, h.err, h.masks, h.layoutChecked = r, nil, stateOnline, nil, nil, nil
	return true
}

// remoteForm returns nil unless the segment is read from the deep store.
func (h *handle) remoteForm() *immutable.Remote {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.remote
}

func (h *handle) storageClass() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.class
}

// remoteLayoutDiffers reports whether a remote segment's layout differs from the table config. The
// result is cached per definition.
func (h *handle) remoteLayoutDiffers(t *clusterview.Table, m *segment.Metadata) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.remote != nil && h.layoutChecked != t.Def {
		def, err := desiredLayout(t, m)
		h.layoutChecked, h.otherLayout = t.Def, err == nil && def.Layout() != m.Layout
	}
	return h.otherLayout
}
