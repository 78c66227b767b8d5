package server

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/startree"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// A committed file is immutable, because its checksum is in the Raft log and in its deep-store key.
// When the table's encodings or indexes change, the server builds a local derived file with the
// same rows and serves that instead.

func (s *sealedService) derivedPath(tableID uint32, name string) string {
	return s.env.segmentPath(tableID, name) + derivedSuffix
}

// derivedSuffix is appended to a segment's path to name its reindexed file.
const derivedSuffix = ".derived"

// desiredLayout returns the definition that determines a file's layout: the segment's own schema
// version with the current index config.
func desiredLayout(t *clusterview.Table, m *segment.Metadata) (*schema.Table, error) {
	return t.At(m.SchemaVersion)
}

// needsReindex reports whether the file's layout differs from the table config. A match is cached
// per definition.
func (h *handle) needsReindex(t *clusterview.Table) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.file == nil || h.layoutChecked == t.Def {
		return false
	}
	m := h.file.Metadata()
	if def, err := desiredLayout(t, m); err == nil && def.Layout() != m.Layout {
		return true
	}
	h.layoutChecked = t.Def // also if the schema version is unknown, which rules out a rebuild
	return false
}

// reindex swaps in a file with the configured layout. Running queries keep the old file.
func (s *sealedService) reindex(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *handle) error {
	release, err := acquireSlot(ctx, s.reindexSlots)
	if err != nil {
		return err
	}
	defer release()
	start := time.Now()
	file, err := s.derive(ctx, t, seg, h)
	if err != nil {
		return stepFailed(stepReindex, err)
	}
	bytes, layout := file.SizeBytes(), file.Metadata().Layout
	if !h.replaceFile(file) {
		file.Release()
		return nil
	}
	s.env.metrics.steps.WithLabelValues(stepReindex).Observe(time.Since(start).Seconds())
	s.env.log.Info("segment reindexed", "table", t.Name, "segment", seg.Name,
		"layout", layout, "bytes", bytes, "took", time.Since(start))
	return nil
}

// derive returns a file with the configured layout: the committed file, an existing derived file,
// or a newly built one.
func (s *sealedService) derive(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *handle) (*immutable.Segment, error) {
	src, ok := h.acquire()
	if !ok {
		return nil, errors.New("the segment has no rows on this server")
	}
	defer src.Release()
	def, err := desiredLayout(t, src.Metadata())
	if err != nil {
		return nil, err
	}
	if file, err := s.openLocal(seg); err == nil {
		if file.Metadata().Layout == def.Layout() {
			s.removeDerived(seg.TableId, seg.Name)
			return file, nil
		}
		file.Release()
	}
	if file, err := s.openDerived(def, seg); err == nil {
		return file, nil
	}
	if _, err := build.Segment(ctx, s.env.FS, s.derivedPath(seg.TableId, seg.Name), src, build.Config{Table: def, StarTrees: startree.Compiler{}, Format: s.env.segmentFormat()}); err != nil {
		if errors.Is(err, segment.ErrCorrupt) {
			s.Quarantine(seg.Name, err)
		}
		return nil, err
	}
	return s.openDerived(def, seg)
}

// openDerived opens a segment's derived file if its rows and layout match.
func (s *sealedService) openDerived(def *schema.Table, seg *pb.Segment) (*immutable.Segment, error) {
	file, err := immutable.Open(s.env.FS, s.derivedPath(seg.TableId, seg.Name), immutable.Options{})
	if err != nil {
		return nil, err
	}
	m := file.Metadata()
	if m.Name == seg.Name && uint64(m.NumDocs) == seg.Rows && (seg.RowSum == 0 || m.RowSum == seg.RowSum) && m.Layout == def.Layout() {
		return file, nil
	}
	file.Release()
	return nil, errors.New("the reindexed file does not match the segment's rows or the table config")
}

// preferDerived releases file and returns the derived file if only the latter has the configured
// layout.
func (s *sealedService) preferDerived(t *clusterview.Table, seg *pb.Segment, file *immutable.Segment) *immutable.Segment {
	def, err := desiredLayout(t, file.Metadata())
	if err != nil || file.Metadata().Layout == def.Layout() {
		return file
	}
	derived, err := s.openDerived(def, seg)
	if err != nil {
		return file // the reconcile loop will reindex it
	}
	file.Release()
	return derived
}

func (s *sealedService) removeDerived(tableID uint32, name string) {
	path := s.derivedPath(tableID, name)
	if err := s.env.FS.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.env.log.Warn("could not remove reindexed file", "file", path, "err", err)
	}
}

// replaceFile replaces the open file with one that has the same rows. If the handle has no file any
// more, it returns false and the caller must release file.
func (h *handle) replaceFile(file *immutable.Segment) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.dropped || h.file == nil {
		return false
	}
	h.file.Release()
	h.file = file
	return true
}
