package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// stepKeyCheck names the task queue of reencrypt.
const stepKeyCheck = "key check"

func (s *Service) keyOf(t *clusterview.Table) string {
	return cmp.Or(t.Def.Config.Encryption.Key, s.cfg.Keys.ClusterKey())
}

// needsKeyCheck reports whether a segment's files have yet to be checked against the table's
// current key.
func (s *Service) needsKeyCheck(t *clusterview.Table, h *segstore.Handle) bool {
	if s.cfg.Keys == nil || instance.TableLocked(t) {
		return false
	}
	checked := h.EncryptedBy.Load()
	return checked == nil || *checked != s.keyOf(t)
}

// reencrypt rewrites a segment's files with the table's key, unless they already use it.
func (s *Service) reencrypt(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) error {
	release, err := instance.AcquireSlot(ctx, s.warmSlots)
	if err != nil {
		return err
	}
	defer release()
	path, key := s.env.SegmentPath(seg.TableId, seg.Name), s.keyOf(t)
	derived, _ := crypt.Outdated(s.env.FS, s.cfg.Keys, s.derivedPath(seg.TableId, seg.Name)) // ignore the error, because most segments have no reindexed file
	if derived {
		s.removeDerived(seg.TableId, seg.Name)
	}
	old, err := crypt.Outdated(s.env.FS, s.cfg.Keys, path)
	if old {
		err = s.rewriteFile(path, seg)
	}
	if errors.Is(err, vfs.ErrLocked) && seg.Status == pb.SegmentStatus_SEGMENT_DURABLE {
		// The local file's encryption key is unavailable. Download the deep-store copy, which may
		// use a newer key.
		err = s.download(ctx, t, seg)
	}
	if err == nil && (old || derived) {
		err = s.reopen(t, seg, h)
	}
	switch {
	case errors.Is(err, segment.ErrCorrupt):
		s.quarantine(seg.Name, err)
	case err != nil && !errors.Is(err, fs.ErrNotExist): // the scrubber restores a missing file
		return instance.StepFailed(metrics.StepLoad, err)
	}
	h.EncryptedBy.Store(&key)
	return nil
}

// rewriteFile replaces a segment file with a fresh copy of the same plaintext.
func (s *Service) rewriteFile(path string, seg *pb.Segment) error {
	f, err := s.env.FS.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	return s.store(path, io.NewSectionReader(f, 0, size), seg)
}

// reopen serves a segment from a new mapping of its file. The last query that uses the old mapping
// releases it.
func (s *Service) reopen(t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) error {
	file, err := s.openFile(t, seg)
	if err != nil {
		return err
	}
	if !h.ReplaceFile(file) {
		file.Release()
	}
	s.env.Unsettled.Mark(h.SegmentID()) // the new file may have another layout
	return nil
}
