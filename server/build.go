package server

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/startree"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// segmentPath returns the path of a segment's local file.
func (e *serverEnv) segmentPath(tableID uint32, name string) string {
	return filepath.Join(e.segmentDir(), strconv.Itoa(int(tableID)), name+".seg")
}

// objectKey is the content-addressed name of a segment in the deep store.
func objectKey(table, name string, crc uint32) string {
	return fmt.Sprintf("segments/%s/%s-%08x.seg", table, name, crc)
}

// buildAndPublish builds the file of an ended segment, swaps it in for the in-memory rows, and
// commits it.
func (s *sealedService) buildAndPublish(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *handle) error {
	release, err := acquireSlot(ctx, s.buildSlots)
	if err != nil {
		return err
	}
	err = s.build(ctx, t, seg, h)
	release()
	if err != nil {
		if ctx.Err() == nil {
			h.setState(stateError, err)
		}
		return stepFailed(stepBuild, err)
	}
	return s.publish(ctx, t, seg, h)
}

func (s *sealedService) build(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *handle) error {
	start := time.Now()
	src, ok := h.acquire()
	if !ok {
		return errors.New("the segment has no rows on this server")
	}
	defer src.Release()
	path := s.env.segmentPath(seg.TableId, seg.Name)
	if err := s.env.FS.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	table, err := t.At(seg.SchemaVersion)
	if err != nil {
		return err
	}
	// All replicas must build identical bytes, so the timestamps come from the Raft entries.
	meta := *src.Metadata()
	meta.CreatedMicros, meta.SealedMicros, meta.EndOffset = seg.CreatedMicros, seg.EndedMicros, string(seg.EndOffset)
	meta.Table, meta.TableID, meta.Consuming = t.Def.Name, t.Def.ID, false
	polite := s.newBuildThrottle()
	cfg := build.Config{Table: table, Meta: &meta, StarTrees: startree.Compiler{}, Format: s.env.segmentFormat(), Yield: polite.yield}
	if _, err := build.Segment(ctx, s.env.FS, path, src, cfg); err != nil {
		return err
	}
	file, err := immutable.Open(s.env.FS, path, immutable.Options{})
	if err != nil {
		return err
	}
	if !h.setFile(file) {
		file.Release()
		return nil
	}
	if h.journal != nil {
		if err := h.journal.Remove(); err != nil {
			s.env.log.Warn("could not remove journal of built segment", "segment", seg.Name, "err", err) // the sweep retries
		}
	}
	took := time.Since(start)
	s.env.metrics.steps.WithLabelValues(stepBuild).Observe(took.Seconds())
	s.env.Meter.Add(t.Def, &pb.UsageCounts{IngestSeconds: (took - polite.waited).Seconds()})
	s.env.log.Info("segment built", "table", t.Name, "segment", seg.Name, "rows", seg.Rows, "bytes", file.SizeBytes(), "took", took)
	return nil
}

// segmentFormat returns the format version for new segment files. Replicas can disagree during a
// rolling upgrade; they then adopt the file that was committed first.
func (e *serverEnv) segmentFormat() uint32 {
	return api.SegmentFormat(maps.Values(e.view.State().Instances))
}

// publish commits the checksum and statistics of a built file for all replicas. It does nothing if
// identical bytes are already committed. If different bytes are, the controller records a conflict
// and this replica fetches the committed file.
func (s *sealedService) publish(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *handle) error {
	start := time.Now()
	crc, size, err := s.checksum(s.env.segmentPath(seg.TableId, seg.Name))
	if err != nil {
		return stepFailed(stepCommit, err)
	}
	if now := s.env.view.State().Segment(seg.TableId, seg.Name); now != nil && now.Status >= pb.SegmentStatus_SEGMENT_COMMITTED && now.Crc == crc && now.Bytes == size {
		h.verified.Store(true)
		return nil
	}
	info := h.info()
	if info.Meta == nil {
		return nil
	}
	req := &pb.PublishSegmentRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: s.env.Instance.Id, Segment: seg.Name, Crc: crc, Bytes: size,
		RowSum: info.Meta.RowSum, HasTime: info.Meta.HasTime, MinTime: info.Meta.MinTime, MaxTime: info.Meta.MaxTime,
		ColumnStats: segment.EncodeStats(info.Meta, s.partitions(t.Def, h)), TimeMicros: s.env.Now().UnixMicro(),
	}
	if seg.Rereads != "" {
		req.Rows, req.Records, req.Rejected = uint64(info.Meta.NumDocs), info.Meta.Records, info.Meta.Rejected
	}
	if _, err := s.env.Controller.PublishSegment(ctx, req); err != nil {
		return stepFailed(stepCommit, s.handlePublishError(seg, err))
	}
	h.verified.Store(true)
	s.env.metrics.steps.WithLabelValues(stepCommit).Observe(time.Since(start).Seconds())
	s.env.log.Info("segment committed", "table", t.Name, "segment", seg.Name, "crc", fmt.Sprintf("%08x", crc), "bytes", size)
	return stepFailed(stepCommit, s.env.awaitStatus(ctx, seg, pb.SegmentStatus_SEGMENT_COMMITTED))
}

// handlePublishError quarantines a file that differs from the committed one, provided that the deep
// store or another replica can supply the committed file. It returns err.
func (s *sealedService) handlePublishError(seg *pb.Segment, err error) error {
	now := s.env.view.State().Segment(seg.TableId, seg.Name)
	if errors.Is(err, api.ErrConflict) && now != nil && (now.Status == pb.SegmentStatus_SEGMENT_DURABLE || s.env.othersServe(now)) {
		s.Quarantine(seg.Name, err)
	}
	return err
}

// checksum returns the CRC32C and size of a file.
func (s *sealedService) checksum(path string) (uint32, uint64, error) {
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

// uploadTurn is how long each replica has to upload a segment before the next one tries too.
const uploadTurn = 15 * time.Second

// shouldUpload reports whether it is this server's turn to upload a committed segment. Turns follow
// Segment.Replicas: Segment.Serving changes during a commit, so two servers could both come first.
func (s *sealedService) shouldUpload(seg *pb.Segment) bool {
	ids := seg.Replicas
	at, n := slices.Index(ids, s.env.Instance.Id), max(len(ids), 1)
	if at < 0 {
		at = n // assigned replicas go first
	} else {
		at = (at + int(crc32.ChecksumIEEE([]byte(seg.Name))%uint32(n))) % n
	}
	return at == 0 || s.env.draining.Load() || s.env.since(seg.CommittedMicros) > time.Duration(at)*s.uploadTurn
}

// upload copies a committed file to the deep store and records where.
func (s *sealedService) upload(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	release, err := acquireSlot(ctx, s.uploadSlots)
	if err != nil {
		return err
	}
	defer release()
	if now := s.env.view.State().Segment(seg.TableId, seg.Name); now != nil && now.Status == pb.SegmentStatus_SEGMENT_DURABLE {
		if s.env.tasks.failed(seg.Name) { // another replica was faster
			s.env.recordDeepStoreResult(ctx, nil)
		}
		return nil // the task was scheduled from an older state
	}
	start := time.Now()
	if err := s.verify(seg); err != nil {
		return stepFailed(stepUpload, err)
	}
	key := objectKey(t.Name, seg.Name, seg.Crc)
	kept, err := s.put(ctx, key, seg, t.Def.Config.Encryption)
	s.env.recordDeepStoreResult(ctx, err)
	if err != nil {
		return stepFailed(stepUpload, err)
	}
	s.env.Meter.Add(t.Def, &pb.UsageCounts{StoreWrites: 1, StoreWrittenBytes: seg.Bytes})
	if gone, err := s.markDurable(ctx, key, seg, kept); gone || err != nil {
		return err
	}
	s.env.metrics.steps.WithLabelValues(stepUpload).Observe(time.Since(start).Seconds())
	s.env.log.Info("segment durable", "table", t.Name, "segment", seg.Name, "key", key, "took", time.Since(start))
	return stepFailed(stepUpload, s.env.awaitStatus(ctx, seg, pb.SegmentStatus_SEGMENT_DURABLE))
}

// markDurable records the deep-store URI of a segment. If the segment has been deleted and no clone
// or backup references its file, markDurable deletes the orphaned object instead.
func (s *sealedService) markDurable(ctx context.Context, key string, seg *pb.Segment, kept objstore.Storage) (gone bool, err error) {
	res, err := s.env.Controller.DurableSegment(ctx, &pb.DurableSegmentRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: s.env.Instance.Id, Segment: seg.Name, Uri: s.env.DeepStore.URI(key),
		Encryption: kept.SSE, KmsKey: kept.KMSKey, EncryptedBy: kept.EncryptedBy,
	})
	if errors.Is(err, api.ErrNotFound) {
		return true, stepFailed(stepDelete, s.env.DeepStore.Delete(ctx, key))
	}
	return err == nil && res.GetSegment() == nil, stepFailed(stepUpload, err)
}

// verify checks the local file against the committed checksum. It caches success, because uploads
// are retried often during a deep-store outage.
func (s *sealedService) verify(seg *pb.Segment) error {
	h := s.segments.get(seg.Name)
	if h == nil {
		return errors.New("the segment is no longer hosted on this server")
	}
	if h.verified.Load() {
		return nil
	}
	crc, _, err := s.checksum(s.env.segmentPath(seg.TableId, seg.Name))
	switch {
	case err != nil:
		return err
	case crc != seg.Crc:
		err := segment.Corruptf("file of segment %s has checksum %08x, expected %08x", seg.Name, crc, seg.Crc)
		s.Quarantine(seg.Name, err)
		return err
	}
	h.verified.Store(true)
	return nil
}

// recordDeepStoreResult updates the deep store's health from the result of a request.
func (e *serverEnv) recordDeepStoreResult(ctx context.Context, err error) {
	switch {
	case err == nil || errors.Is(err, objstore.ErrNotFound):
		e.health.set("deep store", "ok")
	case ctx.Err() == nil:
		e.health.set("deep store", err.Error())
	}
}

// put copies the local file of a segment to the deep store, and returns how it is encrypted there.
func (s *sealedService) put(ctx context.Context, key string, seg *pb.Segment, e schema.Encryption) (objstore.Storage, error) {
	f, err := s.env.FS.Open(s.env.segmentPath(seg.TableId, seg.Name))
	if err != nil {
		return objstore.Storage{}, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return objstore.Storage{}, err
	}
	return objstore.PutEncrypted(ctx, s.env.DeepStore, key, io.NewSectionReader(f, 0, size), size, e.SSE, e.KMSKey, objstore.EncryptedBy(e.Key))
}
