package lifecycle

import (
	"context"
	"errors"
	"io/fs"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/instance"
)

// Recheck verifies a segment's file and quarantines the segment if the file is corrupt or missing.
func (s *Service) Recheck(ctx context.Context, seg *pb.Segment) error {
	release, err := instance.AcquireSlot(ctx, s.loadSlots)
	if err != nil {
		return err
	}
	defer release()
	err = s.CheckFile(seg)
	if errors.Is(err, segment.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		s.quarantine(seg.Name, err)
		return nil
	}
	return err
}

// restartUnbuilt drops an unbuilt segment whose journal is unreadable. The reconcile loop then
// restores it from the intact part of the journal and from the stream.
func (s *Service) restartUnbuilt(name string, cause error) {
	s.env.Log.Error("could not read the journal of a segment that is not built yet; restarting its recovery", "segment", name, "err", cause)
	s.env.StartTask("reload "+name, func(context.Context) error {
		s.segments.Remove(name)
		s.consumers.StopConsumer(name)
		return nil
	})
}

// quarantineFile renames a corrupt file so that operators can inspect it.
func (s *Service) quarantineFile(seg *pb.Segment, cause error) {
	s.env.Metrics.Quarantined.Inc()
	s.removeDerived(seg.TableId, seg.Name)
	path := s.env.SegmentPath(seg.TableId, seg.Name)
	s.env.Log.Error("corrupt segment file quarantined", "segment", seg.Name, "file", path+".corrupt", "err", cause)
	if err := s.env.FS.Rename(path, path+".corrupt"); err != nil {
		s.env.Log.Error("could not rename corrupt file", "file", path, "err", err)
	}
}

// quarantine takes a segment that appears corrupt out of service. The reconcile loop then reloads
// it, from another source if the committed file is damaged.
func (s *Service) quarantine(name string, cause error) {
	h := s.segments.Get(name)
	if h == nil || h.RemoteObject() != nil {
		return
	}
	if !h.HasFile() {
		s.restartUnbuilt(name, cause)
		return
	}
	seg := s.env.View.State().Segment(h.TableID, name)
	if seg == nil {
		return
	}
	s.env.Log.Warn("segment taken offline: file appears to be corrupt", "segment", name, "err", cause)
	s.suspects.Store(name, cause)
	s.segments.Remove(name)
	s.removeDerived(seg.TableId, name)
	s.env.RequestReconcile()
}

// quarantineIfLost quarantines a segment if err shows that its file is corrupt or missing. It returns err.
func (s *Service) quarantineIfLost(seg *pb.Segment, err error) error {
	if errors.Is(err, segment.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		s.quarantine(seg.Name, err)
	}
	return err
}

// QuarantineCorrupt quarantines the segments in segs that are corrupt. cause is the error from
// reading them. Pass the segments as they were acquired: masked and remote segments are ignored.
func (s *Service) QuarantineCorrupt(segs []segment.Segment, cause error) {
	for _, seg := range segs {
		if isCorrupt(seg, cause) {
			s.quarantine(seg.Metadata().Name, cause)
		}
	}
}

// isCorrupt reports whether seg caused a memory fault or fails verification.
func isCorrupt(seg segment.Segment, cause error) bool {
	var fault *segment.FaultError
	switch seg := seg.(type) {
	case *immutable.Segment:
		if errors.As(cause, &fault) {
			return seg.Holds(fault.Addr)
		}
		if seg.Sparse() { // Check would decrypt all files of the fragment into memory
			return errors.Is(seg.CheckSums(), segment.ErrCorrupt)
		}
		return errors.Is(segment.Guard(seg.Check), segment.ErrCorrupt)
	case *immutable.View:
		return seg.File() != nil && isCorrupt(seg.File(), cause)
	case *mutable.View:
		return errors.As(cause, &fault) && seg.Holds(fault.Addr)
	}
	return false
}
