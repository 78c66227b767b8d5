package lifecycle

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/startree"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// A committed file is immutable, because its checksum is in the Raft log and in its deep-store key.
// When the table's encodings or indexes change, the server builds a local derived file with the
// same rows and serves that instead.

func (s *Service) derivedPath(tableID uint32, name string) string {
	return s.env.SegmentPath(tableID, name) + derivedSuffix
}

// derivedSuffix is appended to a segment's path to name its reindexed file.
const derivedSuffix = ".derived"

// reindex swaps in a file with the configured layout. Running queries keep the old file.
func (s *Service) reindex(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) error {
	release, err := instance.AcquireSlot(ctx, s.reindexSlots)
	if err != nil {
		return err
	}
	defer release()
	start := time.Now()
	file, err := s.derive(ctx, t, seg, h)
	if err != nil {
		return instance.StepFailed(metrics.StepReindex, err)
	}
	bytes, layout := file.SizeBytes(), file.Metadata().Layout
	if !h.ReplaceFile(file) {
		file.Release()
		return nil
	}
	s.env.Metrics.Steps.WithLabelValues(metrics.StepReindex).Observe(time.Since(start).Seconds())
	s.env.Log.Info("segment reindexed", "table", t.Name, "segment", seg.Name,
		"layout", layout, "bytes", bytes, "took", time.Since(start))
	return nil
}

// derive returns a file of the segment that has the encodings and indexes of the current table
// config. It uses the committed file or an existing reindexed copy if either matches, and otherwise
// builds a reindexed copy.
func (s *Service) derive(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) (*immutable.Segment, error) {
	src, ok := h.Acquire()
	if !ok {
		return nil, errors.New("cannot reindex the segment: it is not loaded on this server")
	}
	defer src.Release()
	def, err := segstore.DesiredLayout(t, src.Metadata())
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
	if err := s.writeFile(ctx, s.derivedPath(seg.TableId, seg.Name), src, build.Config{Table: def, StarTrees: startree.Compiler{}}); err != nil {
		if errors.Is(err, segment.ErrCorrupt) {
			s.quarantine(seg.Name, err)
		}
		return nil, err
	}
	return s.openDerived(def, seg)
}

// openDerived opens a segment's derived file if its rows and layout match.
func (s *Service) openDerived(def *schema.Table, seg *pb.Segment) (*immutable.Segment, error) {
	file, err := immutable.Open(s.env.FS, s.derivedPath(seg.TableId, seg.Name), immutable.Options{})
	if err != nil {
		return nil, err
	}
	m := file.Metadata()
	clusterview.CompleteMetadata(m, seg)
	if m.Name == seg.Name && uint64(m.NumDocs) == seg.Rows && (seg.RowSum == 0 || m.RowSum == seg.RowSum) && m.Layout == def.Layout() {
		return file, nil
	}
	file.Release()
	return nil, errors.New("the reindexed segment file failed validation: it has the wrong name, row count, checksum or index layout")
}

// preferDerived returns the file to serve. If file has an outdated index layout and an up-to-date
// reindexed copy exists, it releases file and returns that copy.
func (s *Service) preferDerived(t *clusterview.Table, seg *pb.Segment, file *immutable.Segment) *immutable.Segment {
	def, err := segstore.DesiredLayout(t, file.Metadata())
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

func (s *Service) removeDerived(tableID uint32, name string) {
	path := s.derivedPath(tableID, name)
	if err := s.env.FS.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.env.Log.Warn("could not remove reindexed file", "file", path, "err", err)
	}
}
