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

// Whether a segment is served from a file or from the deep store follows from the table's
// config and the clock. The log knows nothing of it, and brokers need not: both forms have the
// same rows, and one takes the place of the other in one step. Queries go on with the one that
// they hold.

// tierStep returns the work that keeps a segment as its tier says, nil when there is none. h is
// nil, or has a file or a remote form.
func (s *Server) tierStep(t *clusterview.Table, seg *pb.Segment, h *holder) func(context.Context) error {
	now := s.cfg.Now().UnixMicro()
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
		deleter(s.view.State(), seg) != s.cfg.Instance.Id {
		return nil
	}
	return s.tierMove(t, seg, func(ctx context.Context) error { return s.setClass(ctx, seg, h, tier.StorageClass) })
}

// tierMove returns work that makes a move when its turn has come. All segments of a table may
// wait for theirs, for hours. So nothing is done once the table was changed or the segment has
// left: reconcile then decides anew, and a tier that was taken back moves no more.
func (s *Server) tierMove(t *clusterview.Table, seg *pb.Segment, move func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		release, err := slot(ctx, s.tierSlots)
		if err != nil {
			return failed(stepTier, err)
		}
		defer release()
		st := s.view.State()
		if now := st.Segment(seg.TableId, seg.Name); now == nil || !s.placedHere(now) || st.Tables[seg.TableId].Def != t.Def {
			return nil
		}
		return failed(stepTier, move(ctx))
	}
}

// loadRemote brings a segment of a remote tier into service. A file that is still here serves
// first: it goes as that of a running server does.
func (s *Server) loadRemote(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	if _, err := s.cfg.FS.Stat(s.path(seg.TableId, seg.Name)); !errors.Is(err, fs.ErrNotExist) {
		return s.load(ctx, t, seg)
	}
	if err := s.serveRemote(ctx, t, seg); !isLost(err) {
		return err
	}
	return s.load(ctx, t, seg) // another server may have a file, or the stream the rows
}

// isLost tells the error of an object that is gone or damaged.
func isLost(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, segment.ErrCorrupt)
}

// serveRemote brings a segment into service that has no file here.
func (s *Server) serveRemote(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	release, err := slot(ctx, s.footerSlots)
	if err != nil {
		return err
	}
	r, err := s.openRemote(ctx, seg)
	release()
	if err != nil {
		return failed(stepLoad, err)
	}
	h := s.newHolder(t, seg, stateLoading)
	h.swapRemote(r)
	s.set.add(h)
	if seg.Staged {
		s.reportSoon() // the commit of its load waits for it
	}
	return nil
}

// toRemote gives up the file of a segment. Its object is then the only copy, so it is read to
// its end first, and written anew if it is not the committed one.
func (s *Server) toRemote(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *holder) error {
	start, object := time.Now(), &scrubbed{t: t, seg: seg, place: placeObject}
	err := s.readCopy(ctx, object, math.MaxInt64)
	if isLost(err) {
		s.log.Warn("uploading segment again before removing its local file", "segment", seg.Name, "err", err)
		err = s.repairObject(ctx, object, err)
	}
	s.deepStoreAnswered(ctx, err)
	if err != nil {
		return fmt.Errorf("keeping the local file because the deep store has no intact copy: %w", err)
	}
	r, err := s.openRemote(ctx, seg)
	if err != nil || !h.swapRemote(r) {
		return err
	}
	s.metrics.steps.WithLabelValues(stepTier).Observe(time.Since(start).Seconds())
	s.log.Info("serving segment from the deep store", "table", t.Name, "segment", seg.Name, "took", time.Since(start))
	return s.removeFile(seg.TableId, seg.Name)
}

// toLocal fetches the file of a segment that was read from the deep store.
func (s *Server) toLocal(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *holder) error {
	if err := s.roomFor(seg); err != nil {
		return err
	}
	file, err := s.openOrFetch(ctx, t, seg)
	if err != nil {
		return err
	}
	r := h.remoteForm()
	if !h.swap(file) {
		file.Release()
		return nil
	}
	s.cache.Forget(r.Object())
	s.log.Info("serving segment from local file", "table", t.Name, "segment", seg.Name)
	return nil
}

// diskReserve is the most that files which the deep store can stand in for leave free on the disk, which is a tenth
// of it: consuming segments, seals and spills have no other place.
const diskReserve = 4 << 30

// roomFor returns an error if the file of a segment would take of that reserve.
func (s *Server) roomFor(seg *pb.Segment) error {
	used, total := s.cfg.DiskBytes(s.cfg.DataDir)
	if reserve := min(total/10, diskReserve); total > 0 && used+seg.Bytes+reserve > total {
		return fmt.Errorf("not enough disk space to store the segment and keep %d MiB free, so the segment is read from the deep store: add servers or disk space, or give the table an S3 tier", reserve>>20)
	}
	return nil
}

// crowdedOut tells a segment that is not here and is read from the deep store for now, although no tier says so,
// because its file has no room. Where rows decide about others there must be files.
func (s *Server) crowdedOut(t *clusterview.Table, seg *pb.Segment) bool {
	if seg.Status != pb.SegmentStatus_SEGMENT_DURABLE || t.Def.Config.Together() || t.Def.Temporal() != nil || s.roomFor(seg) == nil {
		return false
	}
	_, err := s.cfg.FS.Stat(s.path(seg.TableId, seg.Name))
	return errors.Is(err, fs.ErrNotExist)
}

// setClass gives the object of a segment a storage class, unless it has it.
func (s *Server) setClass(ctx context.Context, seg *pb.Segment, h *holder, class string) error {
	key, err := s.cfg.DeepStore.Key(seg.Uri)
	if err != nil {
		return err
	}
	if err := s.cfg.DeepStore.Rewrite(ctx, key, objstore.InClass(class)); err != nil {
		return fmt.Errorf("storage class %s: %w", class, err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.class = class
	return nil
}

// readsCost tells that the object of a segment is not read merely to compare its checksum: the
// store charges for that, or there is no file to mend it from and queries check what they read.
func (s *Server) readsCost(t *clusterview.Table, seg *pb.Segment) bool {
	if t.Def == nil {
		return false
	}
	tier := api.TierOf(t.Def, seg, s.cfg.Now().UnixMicro())
	return tier != nil && (tier.Remote || tier.StorageClass != "" && tier.StorageClass != objstore.Standard)
}

// reportedLayout returns the layout of a remote segment as the controllers are told it: they
// wait for no other where it will not come.
func (s *Server) reportedLayout(info holderInfo) string {
	t := s.view.State().Tables[info.TableID]
	if t == nil || t.Def == nil {
		return info.Meta.Layout
	}
	if h := s.set.get(info.Name); h != nil && h.differs(t, info.Meta) {
		return api.LayoutKept
	}
	return info.Meta.Layout
}

// swapRemote puts the remote form in the place of a file, or of nothing, in one step. false means
// that the segment was dropped meanwhile.
func (h *holder) swapRemote(r *immutable.Remote) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.gone {
		return false
	}
	if h.file != nil {
		h.file.Release()
	}
	h.remote, h.file, h.state, h.err, h.masks, h.laidOut = r, nil, stateOnline, nil, nil, nil
	return true
}

// remoteForm returns nil unless the segment is read from the deep store.
func (h *holder) remoteForm() *immutable.Remote {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.remote
}

func (h *holder) storageClass() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.class
}

// differs tells whether a remote segment is not laid out as the config of its table asks for. A
// definition is compared once.
func (h *holder) differs(t *clusterview.Table, m *segment.Metadata) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.remote != nil && h.laidOut != t.Def {
		def, err := wanted(t, m)
		h.laidOut, h.otherLayout = t.Def, err == nil && def.Layout() != m.Layout
	}
	return h.otherLayout
}
