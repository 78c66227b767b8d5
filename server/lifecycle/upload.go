package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/peer"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// EnsureOtherCopy makes sure that a segment that is neither assigned here nor durable has a copy
// elsewhere. It probes the other replicas, because the cluster state may be stale, and falls back
// to an upload.
func (s *Service) EnsureOtherCopy(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) error {
	var servers []*pb.Instance
	for _, id := range seg.Serving {
		in := s.env.View.State().Instances[id]
		if in != nil && in.GrpcAddr == "" { // the replica has no address to probe, so trust the cluster state
			h.HandedOver.Store(true)
			return nil
		}
		if in != nil {
			servers = append(servers, in)
		}
	}
	rows, _ := h.ConsumingRows()
	r := &pb.CopySegmentRequest{TableId: seg.TableId, Segment: seg.Name, Probe: true}
	ask := func() error {
		return s.peers.CopyFromAny(ctx, r, servers, func(r *peer.CopyReader) error { return r.RequireRows(rows) })
	}
	err := ask()
	if errors.Is(err, peer.ErrFewerRows) && retry.Sleep(ctx, peer.ReplicaLag) {
		err = ask()
	}
	if err == nil {
		h.HandedOver.Store(true)
		return nil
	}
	if seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED && h.HasFile() {
		return s.Upload(ctx, t, seg)
	}
	return instance.StepFailed(metrics.StepLeave, err)
}

// objectKey is the content-addressed name of a segment in the deep store.
func objectKey(table, name string, crc uint32) string {
	return fmt.Sprintf("segments/%s/%s-%08x.seg", table, name, crc)
}

// uploadTurn is how long each replica has to upload a segment before the next one tries too.
const uploadTurn = 15 * time.Second

// shouldUpload reports whether it is this server's turn to upload a committed segment. The order is
// derived from Segment.Replicas. Segment.Serving is unsuitable because it changes during a commit,
// so two servers could each believe that they are first.
func (s *Service) shouldUpload(seg *pb.Segment) bool {
	ids := seg.Replicas
	at, n := slices.Index(ids, s.env.Instance.Id), max(len(ids), 1)
	if at < 0 {
		at = n // this server is not a replica, so it uploads only after every replica has had its turn
	} else {
		at = (at + int(crc32.ChecksumIEEE([]byte(seg.Name))%uint32(n))) % n
	}
	return at == 0 || s.env.Draining.Load() || time.Since(time.UnixMicro(seg.CommittedMicros)) > time.Duration(at)*s.UploadTurn
}

// Upload copies a committed file to the deep store and records its URI in the cluster state.
func (s *Service) Upload(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	release, err := instance.AcquireSlot(ctx, s.uploadSlots)
	if err != nil {
		return err
	}
	defer release()
	if now := s.env.View.State().Segment(seg.TableId, seg.Name); now != nil && now.Status == pb.SegmentStatus_SEGMENT_DURABLE {
		if s.env.Tasks.Failed(seg.Name) { // another replica has already uploaded it
			s.env.RecordDeepStoreResult(ctx, nil)
		}
		return nil // the task was scheduled from an older state
	}
	start := time.Now()
	if err := s.verify(seg); err != nil {
		return instance.StepFailed(metrics.StepUpload, err)
	}
	key := objectKey(t.Name, seg.Name, seg.Crc)
	storage, err := s.put(ctx, key, seg, t.Def.Config.Encryption)
	s.env.RecordDeepStoreResult(ctx, err)
	if err != nil {
		return instance.StepFailed(metrics.StepUpload, err)
	}
	s.env.Meter.Add(t.Def, &pb.UsageCounts{StoreWrites: 1, StoreWrittenBytes: seg.Bytes})
	if gone, err := s.markDurable(ctx, key, seg, storage); gone || err != nil {
		return err
	}
	s.env.Metrics.Steps.WithLabelValues(metrics.StepUpload).Observe(time.Since(start).Seconds())
	s.env.Log.Info("segment durable", "table", t.Name, "segment", seg.Name, "key", key, "took", time.Since(start))
	return instance.StepFailed(metrics.StepUpload, s.env.AwaitStatus(ctx, seg, pb.SegmentStatus_SEGMENT_DURABLE))
}

// markDurable records the deep-store URI of a segment. If the segment has been deleted and nothing
// else needs its file, or if the file has been replaced, markDurable deletes the orphaned object
// instead.
func (s *Service) markDurable(ctx context.Context, key string, seg *pb.Segment, storage objstore.Storage) (gone bool, err error) {
	res, err := s.env.Controller.DurableSegment(ctx, &pb.DurableSegmentRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: s.env.Instance.Id, Segment: seg.Name, Uri: s.env.DeepStore.URI(key), Crc: &seg.Crc,
		Encryption: storage.SSE, KmsKey: storage.KMSKey, EncryptedBy: storage.EncryptedBy,
	})
	if errors.Is(err, api.ErrNotFound) {
		return true, instance.StepFailed(metrics.StepDelete, s.env.DeepStore.Delete(ctx, key))
	}
	return err == nil && res.GetSegment() == nil, instance.StepFailed(metrics.StepUpload, err)
}

// verify checks the local file against the committed checksum. It caches success, because uploads
// are retried often during a deep-store outage.
func (s *Service) verify(seg *pb.Segment) error {
	h := s.segments.Get(seg.Name)
	if h == nil {
		return errors.New("the segment is no longer hosted on this server")
	}
	if h.Verified.Load() && h.CRC.Load() == seg.Crc {
		return nil
	}
	crc, _, err := s.checksum(s.env.SegmentPath(seg.TableId, seg.Name))
	switch {
	case err != nil:
		return err
	case crc != seg.Crc:
		err := segment.Corruptf("file of segment %s has checksum %08x, expected %08x", seg.Name, crc, seg.Crc)
		s.quarantine(seg.Name, err)
		return err
	}
	h.MarkVerified(crc)
	return nil
}

// put copies the local file of a segment to the deep store, and returns how it is encrypted there.
func (s *Service) put(ctx context.Context, key string, seg *pb.Segment, e schema.Encryption) (objstore.Storage, error) {
	f, err := s.env.FS.Open(s.env.SegmentPath(seg.TableId, seg.Name))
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
