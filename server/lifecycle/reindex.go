package lifecycle

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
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

// layoutCache remembers the layouts that tables ask for, because deriving one decodes a definition. It
// is safe for concurrent use.
type layoutCache struct {
	decoding sync.Mutex // lets one task decode at a time; the reconcile loop never takes it

	mu      sync.Mutex // guards entries
	entries map[layoutKey]layoutEntry
}

type layoutKey struct{ table, schemaVersion uint32 }

type layoutEntry struct {
	def    *schema.Table // the current definition when the entry was made
	layout string
	known  bool
}

// desired returns the layout (encodings and indexes) that a segment file of t should have. The layout
// combines the columns of the file's schema version with the table's current index config. known is
// false if t has no such schema version.
func (c *layoutCache) desired(t *clusterview.Table, schemaVersion uint32) (layout string, known bool) {
	e, ok := c.cached(t, schemaVersion)
	if !ok && schemaVersion != t.Def.Schema.Version {
		c.decoding.Lock()
		defer c.decoding.Unlock()
		e, ok = c.cached(t, schemaVersion)
	}
	if ok {
		return e.layout, e.known
	}
	e = layoutEntry{def: t.Def}
	if def, err := t.At(schemaVersion); err == nil {
		e.layout, e.known = def.Layout(), true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[layoutKey]layoutEntry{}
	}
	c.entries[layoutKey{t.Def.ID, schemaVersion}] = e
	return e.layout, e.known
}

func (c *layoutCache) cached(t *clusterview.Table, schemaVersion uint32) (layoutEntry, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[layoutKey{t.Def.ID, schemaVersion}]
	return e, e.def == t.Def
}

// mayBeOutdated is isOutdated for the reconcile loop and the heartbeat, which must not wait. It returns true if the
// answer requires decoding an old definition, because a table can have hundreds of schema versions.
func (c *layoutCache) mayBeOutdated(t *clusterview.Table, stored segstore.Summary) bool {
	if stored.SchemaVersion == t.Def.Schema.Version {
		return c.isOutdated(t, stored)
	}
	e, ok := c.cached(t, stored.SchemaVersion)
	return !ok || e.known && e.layout != stored.Layout
}

// isOutdated reports whether a file has another layout than t asks for. A file with an unknown schema
// version cannot be reindexed, and is not outdated.
func (c *layoutCache) isOutdated(t *clusterview.Table, stored segstore.Summary) bool {
	layout, known := c.desired(t, stored.SchemaVersion)
	return known && layout != stored.Layout
}

// sweep discards the entries of definitions that are no longer current.
func (c *layoutCache) sweep(st *clusterview.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.entries, func(key layoutKey, e layoutEntry) bool {
		t := st.Tables[key.table]
		return t == nil || t.Def != e.def
	})
}

// maxReindexMemoryWait is how long a reindex waits to start beside other builds. It then frees its slot, which its
// owner's slow seals may need, and the next reconcile pass queues it again.
const maxReindexMemoryWait = maxBackgroundTime / 2

// reindex swaps in a file with the configured layout. Running queries keep the old file.
func (s *Service) reindex(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) error {
	if !s.layouts.isOutdated(t, h.Info().Summary) || s.RefusedReindex(t, h) != nil { // see mayBeOutdated
		return nil
	}
	err := s.runBuild(ctx, s.reindexes, t, seg, func(ctx context.Context, trees build.StarTreeCompiler) error {
		return s.reindexFile(ctx, t, seg, h, trees)
	})
	if errors.Is(err, errBuildInterrupted) || errors.Is(err, resource.ErrBuildDeadline) {
		return nil
	}
	if errors.Is(err, build.ErrTooLarge) {
		// A retry would read the whole segment in vain. A failed task would also make the server look unhealthy,
		// which any table's owner could then cause.
		layout, _ := s.layouts.desired(t, h.Info().SchemaVersion)
		h.Refused.Store(&segstore.RefusedLayout{Layout: layout, Err: err})
		s.env.Metrics.StepErrors.WithLabelValues(metrics.StepReindex).Inc()
		s.env.Log.Warn("segment keeps its old encodings and indexes", "table", t.Name, "segment", seg.Name, "err", err)
		return nil
	}
	return err
}

// RefusedReindex returns an error if a segment is known to be too large for the layout that t asks for. It does not wait.
// t may be nil.
func (s *Service) RefusedReindex(t *clusterview.Table, h *segstore.Handle) error {
	refused := h.Refused.Load()
	if refused == nil || t == nil || t.Def == nil {
		return nil
	}
	if e, ok := s.layouts.cached(t, h.Info().SchemaVersion); !ok || e.layout != refused.Layout {
		return nil
	}
	return refused.Err
}

func (s *Service) reindexFile(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *segstore.Handle, trees build.StarTreeCompiler) error {
	start := time.Now()
	file, err := s.derive(ctx, t, seg, h, trees)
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
func (s *Service) derive(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *segstore.Handle, trees build.StarTreeCompiler) (*immutable.Segment, error) {
	def, err := t.At(h.Info().SchemaVersion)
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
	if file, err := s.openDerived(def.Layout(), seg); err == nil {
		return file, nil
	}
	src, ok := h.Acquire()
	if !ok { // the segment is closed
		if src, err = s.openFile(t, seg); err != nil {
			return nil, s.quarantineIfLost(seg, err)
		}
	}
	defer src.Release()
	footprint, err := build.Measure(ctx, build.MergeInput{Segment: src}, build.Config{Table: def, Memory: s.env.Memory})
	if err == nil {
		err = footprint.Check(s.env.Memory)
	}
	if err == nil {
		memory := resource.Build{Bytes: footprint.Bytes(), Deadline: time.Now().Add(maxReindexMemoryWait), AwaitsRestart: true, TakesTurns: true}
		err = s.writeFile(ctx, s.derivedPath(seg.TableId, seg.Name), src, memory, build.Config{Table: def, StarTrees: trees})
	}
	if err != nil {
		if errors.Is(err, segment.ErrCorrupt) {
			s.quarantine(seg.Name, err)
		}
		return nil, err
	}
	return s.openDerived(def.Layout(), seg)
}

// openDerived opens a segment's derived file if its rows and layout match.
func (s *Service) openDerived(layout string, seg *pb.Segment) (*immutable.Segment, error) {
	file, err := immutable.Open(s.env.FS, s.derivedPath(seg.TableId, seg.Name), immutable.Options{Decrypted: s.decrypted.DecryptedMemory})
	if err != nil {
		return nil, err
	}
	m := file.Metadata()
	clusterview.CompleteMetadata(m, seg)
	if m.Name == seg.Name && uint64(m.NumDocs) == seg.Rows && (seg.RowSum == 0 || m.RowSum == seg.RowSum) && m.Layout == layout {
		return file, nil
	}
	file.Release()
	return nil, errors.New("the reindexed segment file failed validation: it has the wrong name, row count, checksum or index layout")
}

// preferDerived returns the file to serve. If file has an outdated index layout and an up-to-date
// reindexed copy exists, it releases file and returns that copy.
func (s *Service) preferDerived(t *clusterview.Table, seg *pb.Segment, file *immutable.Segment) *immutable.Segment {
	layout, known := s.layouts.desired(t, file.Metadata().SchemaVersion)
	if !known || file.Metadata().Layout == layout {
		return file
	}
	derived, err := s.openDerived(layout, seg)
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
