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

// path returns where the file of a segment lies.
func (s *Server) path(tableID uint32, name string) string {
	return filepath.Join(s.segmentDir(), strconv.Itoa(int(tableID)), name+".seg")
}

// objectKey is the content-addressed name of a segment in the deep store.
func objectKey(table, name string, crc uint32) string {
	return fmt.Sprintf("segments/%s/%s-%08x.seg", table, name, crc)
}

// buildAndPublish turns an ended segment into a file, puts it in place of the
// memory form, and commits it.
func (s *Server) buildAndPublish(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *holder) error {
	release, err := slot(ctx, s.buildSlots)
	if err != nil {
		return err
	}
	err = s.build(ctx, t, seg, h)
	release()
	if err != nil {
		if ctx.Err() == nil {
			h.setState(stateError, err)
		}
		return failed(stepBuild, err)
	}
	return s.publish(ctx, t, seg, h)
}

func (s *Server) build(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *holder) error {
	start := time.Now()
	src, ok := h.acquire()
	if !ok {
		return errors.New("the segment has no rows on this server")
	}
	defer src.Release()
	path := s.path(seg.TableId, seg.Name)
	if err := s.cfg.FS.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	table, err := t.At(seg.SchemaVersion)
	if err != nil {
		return err
	}
	// Sizes of footers must not depend on when or where a replica was built:
	// the times stamped are those of the Raft entries.
	meta := *src.Metadata()
	meta.CreatedMicros, meta.SealedMicros, meta.EndOffset = seg.CreatedMicros, seg.EndedMicros, string(seg.EndOffset)
	meta.Table, meta.TableID, meta.Consuming = t.Def.Name, t.Def.ID, false
	polite := s.newDeference()
	cfg := build.Config{Table: table, Meta: &meta, StarTrees: startree.Compiler{}, Format: s.segmentFormat(), Yield: polite.yield}
	if _, err := build.Segment(ctx, s.cfg.FS, path, src, cfg); err != nil {
		return err
	}
	file, err := immutable.Open(s.cfg.FS, path, immutable.Options{})
	if err != nil {
		return err
	}
	if !h.swap(file) {
		file.Release()
		return nil
	}
	if h.journal != nil {
		if err := h.journal.Remove(); err != nil {
			s.log.Warn("could not remove journal of built segment", "segment", seg.Name, "err", err) // sweep does
		}
	}
	took := time.Since(start)
	s.metrics.steps.WithLabelValues(stepBuild).Observe(took.Seconds())
	s.cfg.Meter.Add(t.Def, &pb.UsageCounts{IngestSeconds: (took - polite.waited).Seconds()})
	s.log.Info("segment built", "table", t.Name, "segment", seg.Name, "rows", seg.Rows, "bytes", file.SizeBytes(), "took", took)
	return nil
}

// segmentFormat is the form in which segments are built. Replicas that see another one
// while a cluster is upgraded take the file of the first.
func (s *Server) segmentFormat() uint32 {
	return api.SegmentFormat(maps.Values(s.view.State().Instances))
}

// publish commits a built file: its checksum and statistics become the truth
// for all replicas. One that finds the same bytes committed already is done; one that
// has others says so and takes the committed file.
func (s *Server) publish(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *holder) error {
	start := time.Now()
	crc, size, err := s.checksum(s.path(seg.TableId, seg.Name))
	if err != nil {
		return failed(stepCommit, err)
	}
	if now := s.view.State().Segment(seg.TableId, seg.Name); now != nil && now.Status >= pb.SegmentStatus_SEGMENT_COMMITTED && now.Crc == crc && now.Bytes == size {
		h.verified.Store(true)
		return nil
	}
	info := h.snapshot()
	if info.Meta == nil {
		return nil
	}
	req := &pb.PublishSegmentRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: s.cfg.Instance.Id, Segment: seg.Name, Crc: crc, Bytes: size,
		RowSum: info.Meta.RowSum, HasTime: info.Meta.HasTime, MinTime: info.Meta.MinTime, MaxTime: info.Meta.MaxTime,
		ColumnStats: segment.EncodeStats(info.Meta, s.partitions(t.Def, h)), TimeMicros: s.cfg.Now().UnixMicro(),
	}
	if seg.Rereads != "" {
		req.Rows, req.Records, req.Rejected = uint64(info.Meta.NumDocs), info.Meta.Records, info.Meta.Rejected
	}
	if _, err := s.cfg.Controller.PublishSegment(ctx, req); err != nil {
		return failed(stepCommit, s.refused(seg, err))
	}
	h.verified.Store(true)
	s.metrics.steps.WithLabelValues(stepCommit).Observe(time.Since(start).Seconds())
	s.log.Info("segment committed", "table", t.Name, "segment", seg.Name, "crc", fmt.Sprintf("%08x", crc), "bytes", size)
	return failed(stepCommit, s.awaitStatus(ctx, seg, pb.SegmentStatus_SEGMENT_COMMITTED))
}

// refused gives up a file whose bytes are not those that another replica
// committed, once these can be had: from the deep store or from that replica.
func (s *Server) refused(seg *pb.Segment, err error) error {
	now := s.view.State().Segment(seg.TableId, seg.Name)
	if errors.Is(err, api.ErrConflict) && now != nil && (now.Status == pb.SegmentStatus_SEGMENT_DURABLE || s.others(now)) {
		s.Quarantine(seg.Name, err)
	}
	return err
}

// checksum returns the CRC32C and size of a file.
func (s *Server) checksum(path string) (uint32, uint64, error) {
	f, err := s.cfg.FS.Open(path)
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

// uploadTurn is how long the others wait for the replica whose turn it is to upload a
// segment, then for the next one.
const uploadTurn = 15 * time.Second

// uploads tells whether it is this server's turn to upload a committed segment: one
// does, the others only when it does not. The turns go by who should have a copy: who
// serves one changes while the segment is committed, and two would see their turn.
func (s *Server) uploads(seg *pb.Segment) bool {
	ids := seg.Replicas
	at, n := slices.Index(ids, s.cfg.Instance.Id), max(len(ids), 1)
	if at < 0 {
		at = n // the others first
	} else {
		at = (at + int(crc32.ChecksumIEEE([]byte(seg.Name))%uint32(n))) % n
	}
	return at == 0 || s.draining.Load() || s.since(seg.CommittedMicros) > time.Duration(at)*s.uploadTurn
}

// upload copies a committed file to the deep store and records where.
func (s *Server) upload(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	release, err := slot(ctx, s.uploadSlots)
	if err != nil {
		return err
	}
	defer release()
	if now := s.view.State().Segment(seg.TableId, seg.Name); now != nil && now.Status == pb.SegmentStatus_SEGMENT_DURABLE {
		if s.tasks.failed(seg.Name) { // another replica was faster
			s.deepStoreAnswered(ctx, nil)
		}
		return nil // whoever asked for this looked at an older state
	}
	start := time.Now()
	if err := s.verify(seg); err != nil {
		return failed(stepUpload, err)
	}
	key := objectKey(t.Name, seg.Name, seg.Crc)
	kept, err := s.put(ctx, key, seg, t.Def.Config.Encryption)
	s.deepStoreAnswered(ctx, err)
	if err != nil {
		return failed(stepUpload, err)
	}
	s.cfg.Meter.Add(t.Def, &pb.UsageCounts{StoreWrites: 1, StoreWrittenBytes: seg.Bytes})
	if gone, err := s.tellDurable(ctx, key, seg, kept); gone || err != nil {
		return err
	}
	s.metrics.steps.WithLabelValues(stepUpload).Observe(time.Since(start).Seconds())
	s.log.Info("segment durable", "table", t.Name, "segment", seg.Name, "key", key, "took", time.Since(start))
	return failed(stepUpload, s.awaitStatus(ctx, seg, pb.SegmentStatus_SEGMENT_DURABLE))
}

// tellDurable records where the file of a segment lies. If the segment was deleted meanwhile, and no
// clone or backup has its file, nobody knows of the object, and it is deleted.
func (s *Server) tellDurable(ctx context.Context, key string, seg *pb.Segment, kept objstore.Storage) (gone bool, err error) {
	res, err := s.cfg.Controller.DurableSegment(ctx, &pb.DurableSegmentRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: s.cfg.Instance.Id, Segment: seg.Name, Uri: s.cfg.DeepStore.URI(key),
		Encryption: kept.SSE, KmsKey: kept.KMSKey, EncryptedBy: kept.EncryptedBy,
	})
	if errors.Is(err, api.ErrNotFound) {
		return true, failed(stepDelete, s.cfg.DeepStore.Delete(ctx, key))
	}
	return err == nil && res.GetSegment() == nil, failed(stepUpload, err)
}

// verify checks that the local file is the committed one, once for each file
// that is held: a deep store that is away is tried often.
func (s *Server) verify(seg *pb.Segment) error {
	h := s.set.get(seg.Name)
	if h == nil {
		return errors.New("the segment is no longer hosted on this server")
	}
	if h.verified.Load() {
		return nil
	}
	crc, _, err := s.checksum(s.path(seg.TableId, seg.Name))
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

// deepStoreAnswered shows in the health whether the deep store works.
func (s *Server) deepStoreAnswered(ctx context.Context, err error) {
	switch {
	case err == nil || errors.Is(err, objstore.ErrNotFound):
		s.health.set("deep store", "ok")
	case ctx.Err() == nil:
		s.health.set("deep store", err.Error())
	}
}

// put copies the local file of a segment to the deep store, and returns how it is encrypted there.
func (s *Server) put(ctx context.Context, key string, seg *pb.Segment, e schema.Encryption) (objstore.Storage, error) {
	f, err := s.cfg.FS.Open(s.path(seg.TableId, seg.Name))
	if err != nil {
		return objstore.Storage{}, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return objstore.Storage{}, err
	}
	return objstore.PutEncrypted(ctx, s.cfg.DeepStore, key, io.NewSectionReader(f, 0, size), size, e.SSE, e.KMSKey, objstore.EncryptedBy(e.Key))
}
