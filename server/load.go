package server

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"syscall"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/journal"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func crcOf(r io.Reader) (uint32, error) {
	h := crc32.New(castagnoli)
	_, err := io.Copy(h, r)
	return h.Sum32(), err
}

// load opens a committed segment. It tries the local file, the deep store, other servers, and
// finally a replay of the stream.
func (s *sealedService) load(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	release, err := acquireSlot(ctx, s.loadSlots)
	if err != nil {
		return err
	}
	if s.overflowsDisk(t, seg) && s.serveRemote(ctx, t, seg) == nil {
		release()
		return nil
	}
	file, err := s.openOrFetch(ctx, t, seg)
	release()
	streamed := t.Def.Config.Stream != nil && seg.Partition != api.LoadPartition
	// A shared file contains another segment's name, so a rebuild cannot reproduce it. The staged
	// output of a task is not rebuilt either: serving it would let the controller replace intact
	// segments by one that has no good copy in the deep store. The task is retried instead.
	rebuildable := (streamed || seg.Partition == api.WritePartition) && seg.FileOf == "" && (!seg.Staged || seg.Rereads != "")
	if rebuildable && isLost(err) {
		s.env.log.Warn("no intact copy of segment found locally, in the deep store or on peers; re-ingesting it from the stream", "segment", seg.Name, "err", err)
		return s.rebuild(ctx, t, seg)
	}
	if err != nil {
		return stepFailed(stepLoad, err)
	}
	h := s.newHandle(t, seg, stateLoading)
	h.setFile(s.preferDerived(t, seg, file))
	h.cold.Store(true)
	s.segments.add(h)
	if seg.Staged {
		s.env.requestHeartbeat() // the batch load cannot commit until this is reported
	}
	s.warm(ctx, seg, h)
	return nil
}

func (s *sealedService) openOrFetch(ctx context.Context, t *clusterview.Table, seg *pb.Segment) (*immutable.Segment, error) {
	start := time.Now()
	file, err := s.openVerified(seg)
	if err != nil {
		switch {
		case errors.Is(err, segment.ErrCorrupt):
			s.quarantineFile(seg, err)
		case errors.Is(err, vfs.ErrLocked) && seg.Status == pb.SegmentStatus_SEGMENT_DURABLE:
			// The object may have a later key than the file, which stays until a good copy is here.
		case !errors.Is(err, fs.ErrNotExist):
			return nil, err // the file may be good, and is tried again
		}
		if err := s.download(ctx, t, seg); err != nil {
			return nil, err
		}
		if file, err = s.openLocal(seg); err != nil {
			return nil, err
		}
	}
	s.suspects.Delete(seg.Name)
	s.env.metrics.steps.WithLabelValues(stepLoad).Observe(time.Since(start).Seconds())
	return file, nil
}

// openVerified is like openLocal, but first verifies the checksum of a quarantined segment, since
// only its derived file may have been corrupt.
func (s *sealedService) openVerified(seg *pb.Segment) (*immutable.Segment, error) {
	if _, suspect := s.suspects.Load(seg.Name); suspect {
		if err := s.checkFile(seg); err != nil {
			return nil, err
		}
	}
	return s.openLocal(seg)
}

// checkFile reads a committed segment's local file. It returns segment.ErrCorrupt on a size or
// checksum mismatch, or on EIO.
func (s *sealedService) checkFile(seg *pb.Segment) error {
	crc, size, err := s.checksum(s.env.segmentPath(seg.TableId, seg.Name))
	switch {
	case errors.Is(err, syscall.EIO):
		return segment.Corruptf("%v", err)
	case err != nil:
		return err
	case seg.Bytes != 0 && size != seg.Bytes:
		return segment.Corruptf("file has %d bytes, expected %d", size, seg.Bytes)
	case crc != seg.Crc:
		return segment.Corruptf("file has checksum %08x, expected %08x", crc, seg.Crc)
	}
	return nil
}

// openLocal opens a committed segment's local file and checks its size and footer. Each column is
// verified on first use.
func (s *sealedService) openLocal(seg *pb.Segment) (*immutable.Segment, error) {
	path := s.env.segmentPath(seg.TableId, seg.Name)
	info, err := s.env.FS.Stat(path)
	if err != nil {
		return nil, err
	}
	if seg.Bytes != 0 && uint64(info.Size) != seg.Bytes {
		return nil, segment.Corruptf("file has %d bytes, expected %d", info.Size, seg.Bytes)
	}
	file, err := immutable.Open(s.env.FS, path, immutable.Options{})
	if err != nil {
		return nil, err
	}
	if err := checkIdentity(file.Metadata(), seg); err != nil {
		file.Release()
		return nil, err
	}
	return file, nil
}

// checkIdentity verifies that a footer belongs to seg. For a shared file, it first renames m to
// seg.
func checkIdentity(m *segment.Metadata, seg *pb.Segment) error {
	clusterview.NameShared(m, seg)
	if m.Name != seg.Name || uint64(m.NumDocs) != seg.Rows {
		return segment.Corruptf("file does not match the expected segment: it holds segment %s with %d rows", m.Name, m.NumDocs)
	}
	return nil
}

// quarantineFile renames a corrupt file so that operators can inspect it.
func (s *sealedService) quarantineFile(seg *pb.Segment, cause error) {
	s.env.metrics.quarantined.Inc()
	s.removeDerived(seg.TableId, seg.Name)
	path := s.env.segmentPath(seg.TableId, seg.Name)
	s.env.log.Error("corrupt segment file quarantined", "segment", seg.Name, "file", path+".corrupt", "err", cause)
	if err := s.env.FS.Rename(path, path+".corrupt"); err != nil {
		s.env.log.Error("could not rename corrupt file", "file", path, "err", err)
	}
}

// Quarantine takes a segment that appears corrupt out of service. The reconcile loop then reloads
// it, from another source if the committed file is damaged.
func (s *sealedService) Quarantine(name string, cause error) {
	h := s.segments.get(name)
	if h == nil || h.remoteForm() != nil {
		return
	}
	if !h.hasFile() {
		s.restartUnbuilt(name, cause)
		return
	}
	seg := s.env.view.State().Segment(h.tableID, name)
	if seg == nil {
		return
	}
	s.env.log.Warn("segment taken offline: file appears to be corrupt", "segment", name, "err", cause)
	s.suspects.Store(name, cause)
	s.segments.remove(name)
	s.removeDerived(seg.TableId, name)
	s.env.requestReconcile()
}

// download fetches the committed file from the deep store or, failing that, from another server.
func (s *sealedService) download(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	err := s.fetchObject(ctx, t, seg)
	s.env.recordDeepStoreResult(ctx, err)
	if err == nil || ctx.Err() != nil {
		return err
	}
	peer := s.fetchPeer(ctx, seg)
	if peer == nil {
		return nil
	}
	return fmt.Errorf("could not fetch the segment from the deep store (%w) or from another server (%w)", err, peer)
}

// fetchObject downloads a segment from the deep store and verifies its checksum.
func (s *sealedService) fetchObject(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	key := objectKey(t.Name, seg.Name, seg.Crc)
	if seg.Uri != "" {
		k, err := s.env.DeepStore.Key(seg.Uri)
		if err != nil {
			return err
		}
		key = k
	}
	r, err := s.getObject(ctx, seg, key)
	if err != nil {
		return err
	}
	defer r.Close()
	path := s.env.segmentPath(seg.TableId, seg.Name)
	if err := s.env.FS.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	return s.store(path, r, seg)
}

// getObject opens a segment's deep-store object and meters a full read.
func (s *sealedService) getObject(ctx context.Context, seg *pb.Segment, key string) (io.ReadCloser, error) {
	r, err := s.env.DeepStore.Get(ctx, key)
	if t := s.env.view.State().Tables[seg.TableId]; t != nil && err == nil {
		s.env.Meter.Add(t.Def, &pb.UsageCounts{StoreReads: 1, StoreReadBytes: seg.Bytes})
	}
	return r, err
}

func (s *sealedService) store(path string, r io.Reader, seg *pb.Segment) error {
	tmp := path + ".fetch"
	f, err := s.env.FS.Create(tmp)
	if err != nil {
		return err
	}
	h := crc32.New(castagnoli)
	_, err = io.Copy(io.MultiWriter(f, h), r)
	if err == nil && h.Sum32() != seg.Crc {
		err = segment.Corruptf("the copy has checksum %08x, expected %08x", h.Sum32(), seg.Crc)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		s.env.FS.Remove(tmp)
		return err
	}
	if err := s.env.FS.Rename(tmp, path); err != nil {
		return err
	}
	return s.env.FS.SyncDir(filepath.Dir(path))
}

// recoverEnded recovers a segment that ended but was never committed, from its built file or by
// replay.
func (s *sealedService) recoverEnded(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	file, err := s.openBuilt(seg)
	if err != nil {
		return s.rebuild(ctx, t, seg)
	}
	h := s.newHandle(t, seg, stateLoading)
	h.setFile(file)
	s.segments.add(h)
	return s.publish(ctx, t, seg, h)
}

// openBuilt opens a file that was built before a crash, checking all of it.
func (s *sealedService) openBuilt(seg *pb.Segment) (*immutable.Segment, error) {
	file, err := immutable.Open(s.env.FS, s.env.segmentPath(seg.TableId, seg.Name), immutable.Options{VerifyAll: true})
	if err != nil {
		return nil, err
	}
	m := file.Metadata()
	if m.Name != seg.Name || m.EndOffset != string(seg.EndOffset) || uint64(m.NumDocs) != seg.Rows || m.SealedMicros != seg.EndedMicros {
		file.Release()
		return nil, fmt.Errorf("file does not match the committed name, end offset, row count or seal time of segment %s", seg.Name)
	}
	return file, nil
}

// rebuild replays a segment's offset range and builds its file. The rows become queryable when the
// replay ends. Only one replay runs at a time, because each holds a whole segment in memory.
func (s *sealedService) rebuild(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	replay := s.consumers.Replayer(t)
	if replay == nil {
		return stepFailed(stepRebuild, fmt.Errorf("table %q has no stream to read segment %s from", t.Name, seg.Name))
	}
	release, err := acquireSlot(ctx, s.rebuildSlots)
	if err != nil {
		return err
	}
	start := time.Now()
	live, j, err := replay(ctx, seg)
	release()
	if err != nil {
		return stepFailed(stepRebuild, err)
	}
	h := s.newHandle(t, seg, stateBuilding)
	h.journal = j
	h.account(live.Bytes())
	h.seal(live.Snapshot(), "")
	s.segments.add(h)
	s.env.metrics.steps.WithLabelValues(stepRebuild).Observe(time.Since(start).Seconds())
	s.env.log.Info("segment re-ingested from stream", "segment", seg.Name, "rows", live.Rows(), "took", time.Since(start))
	return s.buildAndPublish(ctx, t, seg, h)
}

// Replayer returns a function that restores the rows of an ended segment of t, along with its
// closed journal. It returns nil if this server does not consume t.
func (s *tableSet) Replayer(t *clusterview.Table) func(context.Context, *pb.Segment) (*mutable.Segment, *journal.Journal, error) {
	rt := s.runtime(t.Def.ID)
	if rt == nil {
		return nil
	}
	return func(ctx context.Context, seg *pb.Segment) (*mutable.Segment, *journal.Journal, error) {
		return s.replay(ctx, rt, t, seg)
	}
}

// replay restores exactly the rows of an ended segment, first from its journal and then from the
// stream.
func (s *tableSet) replay(ctx context.Context, rt *tableRuntime, t *clusterview.Table, seg *pb.Segment) (*mutable.Segment, *journal.Journal, error) {
	table, cfg, dec, err := segmentConfig(t, seg)
	if err != nil {
		return nil, nil, err
	}
	j, live, rows, err := s.openJournal(seg, cfg)
	if err != nil {
		return nil, nil, err
	}
	defer j.Close()
	c := &consumer{env: s.env, svc: s, rt: rt, table: table, seg: seg, live: live, dec: dec, mark: seg.StartMark, merger: newMerger(table)}
	c.resume(rows)
	if c.merger != nil {
		c.keys = s.keys.forPartition(t.Def, seg.Partition)
		if c.replayIndex, err = c.keys.indexBefore(ctx, seg.FirstSeq); err != nil {
			return nil, nil, err
		}
		defer c.replayIndex.Close()
	}
	if err := c.readToEnd(ctx); err != nil {
		return nil, nil, err
	}
	if seg.Rereads == "" && uint64(live.Rows()) != seg.Rows {
		err := fmt.Errorf("the stream produced %d rows for segment %s, expected %d", live.Rows(), seg.Name, seg.Rows)
		return nil, nil, errors.Join(err, j.Remove()) // the retry then uses only the stream
	}
	live.Seal()
	return live, j, nil
}

// readToEnd reads from the current offset to the segment's end offset.
func (c *consumer) readToEnd(ctx context.Context) error {
	end := ingest.Offset(c.seg.EndOffset)
	if c.next >= end {
		return nil
	}
	if err := c.checkReplayable(); err != nil {
		return err
	}
	src, err := c.rt.open(ctx)
	if err != nil {
		return err
	}
	defer c.rt.release(src)
	c.src = src
	if c.reader, err = src.Open(ctx, c.seg.Partition, c.position()); err != nil {
		return c.replayError(err)
	}
	defer c.closeReader()
	for c.next < end {
		b, err := c.fetchForReplay(ctx)
		if errors.Is(err, ingest.ErrEndOfPartition) {
			return nil // the end offset is past the last record of a closed partition
		}
		if err != nil {
			return c.replayError(err)
		}
		if _, err := c.appendPrefix(truncateBatch(b, end)); err != nil {
			return err
		}
	}
	return nil
}

// replayFetchTimeout limits one fetch of a replay, whose records are known to have existed.
const replayFetchTimeout = 30 * time.Second

// fetchForReplay fetches the next batch within replayFetchTimeout.
func (c *consumer) fetchForReplay(ctx context.Context) (*ingest.RawBatch, error) {
	fctx, cancel := context.WithTimeout(ctx, replayFetchTimeout)
	defer cancel()
	b, err := c.nextBatch(fctx)
	if err != nil && fctx.Err() != nil && ctx.Err() == nil {
		return nil, fmt.Errorf("timed out after %v waiting for the stream record at offset %s; the segment ends at offset %s",
			replayFetchTimeout, c.src.FormatOffset(c.next), c.seg.EndOffsetText)
	}
	return b, err
}

// truncateBatch returns the records of b before end. It adds the dropped records to the lag, so
// that the position is not mistaken for the end of the stream.
func truncateBatch(b *ingest.RawBatch, end ingest.Offset) *ingest.RawBatch {
	if b.Next <= end {
		return b
	}
	cut := *b
	n := len(b.Records)
	for n > 0 && b.Offset(n-1) >= end {
		n--
	}
	cut.Records, cut.Next = b.Records[:n], end
	if left := len(b.Records) - n; left > 0 {
		if b.Lag >= 0 {
			cut.Lag += int64(left)
		}
		if b.LagMillis == 0 {
			cut.LagMillis = 1
		}
	}
	return &cut
}
