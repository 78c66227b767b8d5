package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path/filepath"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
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

// buildAndPublish builds the file of an ended segment, swaps it in for the in-memory rows, and
// commits it.
func (s *Service) buildAndPublish(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) error {
	if err := s.build(ctx, t, seg, h); err != nil {
		if errors.Is(err, errBuildInterrupted) {
			return nil
		}
		if ctx.Err() == nil {
			h.SetState(segstore.StateError, err)
		}
		return instance.StepFailed(metrics.StepBuild, err)
	}
	return s.publish(ctx, t, seg, h, nil)
}

func (s *Service) build(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) error {
	return s.runBuild(ctx, s.seals, t, seg, func(ctx context.Context, trees build.StarTreeCompiler) error {
		return s.buildFile(ctx, t, seg, h, trees)
	})
}

func (s *Service) buildFile(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *segstore.Handle, trees build.StarTreeCompiler) error {
	start := time.Now()
	src, ok := h.Acquire()
	if !ok {
		return errors.New("cannot build the segment file: the segment is not loaded on this server")
	}
	defer src.Release()
	path := s.env.SegmentPath(seg.TableId, seg.Name)
	if err := s.env.FS.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	table, err := t.At(seg.SchemaVersion)
	if err != nil {
		return err
	}
	if s.defersIndexes(seg) {
		table = withoutCostlyIndexes(table)
	}
	// All replicas must build identical bytes, so the timestamps come from the Raft entries.
	meta := *src.Metadata()
	meta.CreatedMicros, meta.SealedMicros, meta.EndOffset = seg.CreatedMicros, seg.EndedMicros, string(seg.EndOffset)
	meta.Table, meta.TableID, meta.Consuming = t.Def.Name, t.Def.ID, false
	throttle := s.newBuildThrottle()
	cfg := build.Config{Table: table, Meta: &meta, StarTrees: trees, Yield: throttle.yield}
	for _, p := range seg.QueriedPaths {
		cfg.QueriedPaths = append(cfg.QueriedPaths, segment.QueriedPath{Column: p.ColumnId, Keys: p.Keys})
	}
	if err := s.writeSealed(ctx, path, src, cfg); err != nil {
		return err
	}
	file, err := immutable.Open(s.env.FS, path, immutable.Options{Decrypted: s.decrypted.DecryptedMemory})
	if err != nil {
		return err
	}
	bytes := file.SizeBytes()
	if !h.SetFile(file) {
		file.Release()
		return nil
	}
	if h.Journal != nil {
		if err := h.Journal.Remove(); err != nil {
			s.env.Log.Warn("could not remove journal of built segment", "segment", seg.Name, "err", err) // the periodic Sweep removes it later
		}
		h.Journal = nil
	}
	took := time.Since(start)
	s.env.Metrics.Steps.WithLabelValues(metrics.StepBuild).Observe(took.Seconds())
	s.env.Meter.Add(t.Def, &pb.UsageCounts{IngestSeconds: (took - throttle.waited).Seconds()})
	s.env.Log.Info("segment built", "table", t.Name, "segment", seg.Name, "rows", seg.Rows, "bytes", bytes, "took", took)
	return nil
}

const (
	// maxSealMemoryWait is how long a seal with costly indexes waits for the memory of other builds.
	maxSealMemoryWait = 30 * time.Second
	// sealWaitPause is how long seals do not wait after one has waited in vain. A waiting seal occupies its
	// owner's only slot, so the waits of many partitions would add up.
	sealWaitPause = 2 * time.Minute
)

// writeSealed builds the first file of a segment. Ingestion depends on that, so if other builds keep the memory,
// it leaves the costly indexes to a later reindex.
func (s *Service) writeSealed(ctx context.Context, path string, src segment.Segment, cfg build.Config) error {
	footprint, err := build.Measure(ctx, build.MergeInput{Segment: src}, build.Config{Table: cfg.Table, Memory: s.env.Memory})
	if err != nil {
		return err
	}
	plain := withoutCostlyIndexes(cfg.Table)
	if plain == cfg.Table {
		return s.writeFile(ctx, path, src, resource.Build{Bytes: footprint.Bytes(), Urgent: true}, cfg)
	}
	wait := maxSealMemoryWait
	if last := s.vainSealWait.Load(); last != nil && time.Since(*last) < sealWaitPause {
		wait = 0
	}
	err = s.writeFile(ctx, path, src, resource.Build{Bytes: footprint.Bytes(), Deadline: time.Now().Add(wait)}, cfg)
	if !errors.Is(err, resource.ErrBuildDeadline) {
		return err
	}
	if wait > 0 {
		s.vainSealWait.Store(new(time.Now()))
	}
	s.env.Log.Warn("segment gets its costly indexes later", "table", cfg.Table.Name, "segment", cfg.Meta.Name, "reason", err)
	cfg.Table = plain
	return s.writeSealed(ctx, path, src, cfg)
}

// writeFile builds a file from src with memory from the process's pool.
func (s *Service) writeFile(ctx context.Context, path string, src segment.Segment, memory resource.Build, cfg build.Config) error {
	return s.env.Memory.RunBuild(ctx, memory, func(grow func(int64) error) error {
		cfg.TreeBudgets, cfg.Memory, cfg.Grow = &s.treeTime, s.env.Memory, grow
		res, err := build.Segment(ctx, s.env.FS, path, src, cfg)
		if err == nil && res.WhyNoStarTrees != nil {
			s.env.Log.Warn("segment built without its star-trees and live views; queries scan its rows instead",
				"table", cfg.Table.Name, "segment", res.Metadata.Name, "reason", res.WhyNoStarTrees)
		}
		return err
	})
}

// publish commits the checksum and statistics of a built file for all replicas. It does nothing if
// identical bytes are already committed. If different bytes are, the controller records a conflict
// and this replica fetches the committed file, unless lostCRC names that file as the one to replace.
func (s *Service) publish(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *segstore.Handle, lostCRC *uint32) error {
	start := time.Now()
	crc, size, err := s.checksum(s.env.SegmentPath(seg.TableId, seg.Name))
	if err != nil {
		return instance.StepFailed(metrics.StepCommit, err)
	}
	if now := s.env.View.State().Segment(seg.TableId, seg.Name); now != nil &&
		now.Status >= pb.SegmentStatus_SEGMENT_COMMITTED && now.Crc == crc && now.Bytes == size {
		h.MarkVerified(crc)
		return nil
	}
	file, ok := h.Acquire()
	if !ok {
		return nil // the segment has been dropped
	}
	defer file.Release()
	meta := file.Metadata()
	req := &pb.PublishSegmentRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: s.env.Instance.Id, Segment: seg.Name, Crc: crc, Bytes: size,
		RowSum: meta.RowSum, HasTime: meta.HasTime, MinTime: meta.MinTime, MaxTime: meta.MaxTime,
		ColumnStats: segment.EncodeStats(meta, s.partitions(t.Def, file)), TimeMicros: time.Now().UnixMicro(), LostCrc: lostCRC,
	}
	if built, ok := file.(*immutable.Segment); ok {
		req.OptionalParts = optionalParts(built)
	}
	if seg.Rereads != "" {
		req.Rows, req.Records, req.Rejected = uint64(meta.NumDocs), meta.Records, meta.Rejected
	}
	if _, err := s.env.Controller.PublishSegment(ctx, req); err != nil {
		return instance.StepFailed(metrics.StepCommit, s.handlePublishError(seg, req, err))
	}
	h.MarkVerified(crc)
	s.env.Metrics.Steps.WithLabelValues(metrics.StepCommit).Observe(time.Since(start).Seconds())
	s.env.Log.Info("segment committed", "table", t.Name, "segment", seg.Name, "crc", fmt.Sprintf("%08x", crc), "bytes", size)
	return instance.StepFailed(metrics.StepCommit, s.env.AwaitFile(ctx, seg, crc))
}

// optionalParts returns a checksum of the choices that a build makes by the time and memory that it has
// (build.Config.Memory, defersIndexes). Replicas that have made the same choices must have built the same bytes.
func optionalParts(file *immutable.Segment) uint32 {
	sum := crc32.NewIEEE()
	fmt.Fprintln(sum, len(file.StarTrees()), file.Metadata().Layout)
	for _, c := range file.Metadata().Columns {
		if c.Type.Elem().Kind() == schema.KindBytes {
			fmt.Fprintln(sum, c.ID, c.Encoding, c.Indexes)
		}
	}
	return sum.Sum32()
}

// handlePublishError quarantines a file that differs from the committed one, provided that the deep
// store or another replica can supply the committed file. It returns err, unless the file is intact and
// only has to make way for the committed one.
func (s *Service) handlePublishError(seg *pb.Segment, req *pb.PublishSegmentRequest, err error) error {
	now := s.env.View.State().Segment(seg.TableId, seg.Name)
	if errors.Is(err, api.ErrConflict) && now != nil && (now.Status == pb.SegmentStatus_SEGMENT_DURABLE || s.env.ServedByPeer(now)) {
		if clusterstate.DiffersByOptionalParts(now, req) {
			defer s.env.RequestReconcile()
			s.segments.Remove(seg.Name)
			return s.env.FS.Remove(s.env.SegmentPath(seg.TableId, seg.Name))
		}
		s.quarantine(seg.Name, err)
	}
	return err
}

// checksum returns the CRC32C and size of a file.
func (s *Service) checksum(path string) (uint32, uint64, error) {
	f, err := s.env.FS.Open(path)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return 0, 0, err
	}
	crc, err := crcOf(io.NewSectionReader(f, 0, size))
	return crc, uint64(size), err
}

// partitions returns the partitions that a built segment's values belong to, which brokers use for
// pruning. A failure only makes pruning less effective.
func (s *Service) partitions(t *schema.Table, seg segment.Segment) map[uint32]*segment.Partitions {
	if t == nil {
		return nil
	}
	out, err := segment.PartitionsOf(seg, t)
	if err != nil {
		s.env.Log.Warn("could not determine segment partitions", "segment", seg.Metadata().Name, "err", err)
	}
	return out
}
