package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"syscall"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/segstore"
)

func crcOf(r io.Reader) (uint32, error) {
	h := crc32c.New()
	_, err := io.Copy(h, r)
	return h.Sum32(), err
}

// load opens a committed segment. It tries the local file, the deep store, other servers, and
// finally a replay of the stream.
func (s *Service) load(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	release, err := instance.AcquireSlot(ctx, s.loadSlots)
	if err != nil {
		return err
	}
	if s.overflows(t, seg) && s.serveRemote(ctx, t, seg) == nil {
		release()
		return nil
	}
	file, err := s.openOrFetch(ctx, t, seg)
	release()
	if isLost(err) && canRebuild(t, seg) {
		if _, known := s.lost.LoadOrStore(seg.Name, true); !known {
			return nil // the next attempt waits in another queue; see loadStep
		}
		s.env.Log.Warn("no intact copy of segment found locally, in the deep store or on peers; re-ingesting it from the stream",
			"segment", seg.Name, "err", err)
		if err = s.rebuild(ctx, t, seg); err == nil {
			s.lost.Delete(seg.Name)
		}
		return err
	}
	s.lost.Delete(seg.Name)
	if err != nil {
		return instance.StepFailed(metrics.StepLoad, err)
	}
	h := s.newHandle(t, seg, segstore.StateLoading)
	h.SetFile(s.preferDerived(t, seg, file))
	h.Cold.Store(true)
	s.segments.Add(h)
	if seg.EndReason == clusterstate.SplitEndReason {
		s.env.RemoveJournal(seg.TableId, seg.Name) // left by a failed replay; Sweep retries on failure
	}
	if seg.Staged {
		s.env.RequestHeartbeat() // a batch load cannot commit until a heartbeat reports the segment
	}
	s.warm(ctx, seg, h)
	return nil
}

// loadStep returns the step in whose queue a segment's load waits. Rebuilds are slow and run one at a
// time, so those of one table must not hold up the loads of all others.
func (s *Service) loadStep(seg *pb.Segment, usual string) string {
	if _, lost := s.lost.Load(seg.Name); lost {
		return metrics.StepRebuild
	}
	return usual
}

func (s *Service) openOrFetch(ctx context.Context, t *clusterview.Table, seg *pb.Segment) (*immutable.Segment, error) {
	start := time.Now()
	file, err := s.openVerified(seg)
	if err != nil {
		switch {
		case errors.Is(err, segment.ErrCorrupt):
			s.quarantineFile(seg, err)
		case errors.Is(err, vfs.ErrLocked) && seg.Status == pb.SegmentStatus_SEGMENT_DURABLE:
			// The file's encryption key is unavailable, but the deep-store copy may use a newer
			// one. Keep the file until the download replaces it.
		case !errors.Is(err, fs.ErrNotExist):
			return nil, err // possibly transient: keep the file and retry later
		}
		if err := s.download(ctx, t, seg); err != nil {
			return nil, err
		}
		if file, err = s.openLocal(seg); err != nil {
			return nil, err
		}
	}
	s.suspects.Delete(seg.Name)
	s.env.Metrics.Steps.WithLabelValues(metrics.StepLoad).Observe(time.Since(start).Seconds())
	return file, nil
}

// openVerified is like openLocal, but first verifies the file's checksum if the segment was
// quarantined. The file may well be intact, because the corruption may have been in its reindexed
// copy.
func (s *Service) openVerified(seg *pb.Segment) (*immutable.Segment, error) {
	if _, suspect := s.suspects.Load(seg.Name); suspect {
		if err := s.CheckFile(seg); err != nil {
			return nil, err
		}
	}
	return s.openLocal(seg)
}

// CheckFile reads a committed segment's local file. It returns segment.ErrCorrupt on a size or
// checksum mismatch, or on EIO.
func (s *Service) CheckFile(seg *pb.Segment) error {
	crc, size, err := s.checksum(s.env.SegmentPath(seg.TableId, seg.Name))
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
func (s *Service) openLocal(seg *pb.Segment) (*immutable.Segment, error) {
	path := s.env.SegmentPath(seg.TableId, seg.Name)
	info, err := s.env.FS.Stat(path)
	if err != nil {
		return nil, err
	}
	if seg.Bytes != 0 && uint64(info.Size) != seg.Bytes {
		return nil, segment.Corruptf("file has %d bytes, expected %d", info.Size, seg.Bytes)
	}
	file, err := immutable.Open(s.env.FS, path, immutable.Options{Decrypted: s.decrypted.DecryptedMemory})
	if err != nil {
		return nil, err
	}
	if err := checkIdentity(file.Metadata(), seg); err != nil {
		file.Release()
		return nil, err
	}
	return file, nil
}

// openFile opens the file to serve for a loaded segment: its reindexed copy or its committed file.
func (s *Service) openFile(t *clusterview.Table, seg *pb.Segment) (*immutable.Segment, error) {
	file, err := s.openLocal(seg)
	if err != nil {
		return nil, err
	}
	return s.preferDerived(t, seg, file), nil
}

// OpenClosed implements segstore.Opener. If the file is missing or corrupt, the segment is quarantined.
func (s *Service) OpenClosed(ctx context.Context, h *segstore.Handle, mapped bool) (opened segment.Segment, err error) {
	t := s.env.View.State().Tables[h.TableID]
	seg := t.Segment(h.Name)
	if seg == nil || t.Def == nil || isReplaced(h, seg) {
		return nil, segstore.ErrNoRows
	}
	if object := h.RemoteObject(); object != nil {
		if opened, err = s.openObject(ctx, seg, object); err != nil {
			return nil, &blockcache.SourceError{Object: object, Err: fmt.Errorf("segment %s: %w", seg.Name, err)}
		}
		return opened, nil
	}
	if mapped {
		opened, err = s.openFile(t, seg)
	} else {
		opened, err = s.openObject(ctx, seg, s.fileObject(seg))
	}
	if err != nil {
		return nil, s.quarantineIfLost(seg, sqlerr.New(sqlerr.IOError, "could not open segment %s: %w", seg.Name, err))
	}
	return opened, nil
}

// fileObject returns a block cache object that reads a segment's local file. Each read opens and closes
// the file, so the object needs no memory mapping and keeps no file descriptor open.
func (s *Service) fileObject(seg *pb.Segment) *blockcache.Object {
	path := s.env.SegmentPath(seg.TableId, seg.Name)
	read := func(_ context.Context, off int64, p []byte) error {
		f, err := s.env.FS.Open(path)
		if err == nil {
			defer f.Close()
			_, err = io.ReadFull(io.NewSectionReader(f, off, int64(len(p))), p)
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return segment.Corruptf("the file is truncated")
		}
		if err != nil { // the SQLSTATE makes the broker reroute, in case the segment was just deleted
			return sqlerr.New(sqlerr.IOError, "could not read segment file: %w", err)
		}
		return nil
	}
	return &blockcache.Object{Name: seg.Name, Read: read, Local: true, Counters: new(blockcache.Counters)}
}

// checkIdentity verifies that the footer metadata m belongs to seg, after completing m from the
// cluster state.
func checkIdentity(m *segment.Metadata, seg *pb.Segment) error {
	clusterview.CompleteMetadata(m, seg)
	if m.Name != seg.Name || uint64(m.NumDocs) != seg.Rows {
		return segment.Corruptf("file does not match the expected segment: it holds segment %s with %d rows", m.Name, m.NumDocs)
	}
	if seg.RowSum != 0 && m.RowSum != seg.RowSum {
		return segment.Corruptf("file of segment %s has a different row checksum than the one recorded at commit", seg.Name)
	}
	return nil
}

// recoverEnded recovers a segment that has an end offset but was never committed. It uses the
// segment's built file if there is one, and otherwise replays the journal and the stream.
func (s *Service) recoverEnded(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	file, err := s.openBuilt(seg)
	if err != nil {
		return s.rebuild(ctx, t, seg)
	}
	h := s.newHandle(t, seg, segstore.StateLoading)
	h.SetFile(file)
	s.segments.Add(h)
	return s.publish(ctx, t, seg, h, nil)
}

// openBuilt opens a file that was built before a crash, checking all of it.
func (s *Service) openBuilt(seg *pb.Segment) (*immutable.Segment, error) {
	file, err := immutable.Open(s.env.FS, s.env.SegmentPath(seg.TableId, seg.Name), immutable.Options{VerifyAll: true, Decrypted: s.decrypted.DecryptedMemory})
	if err != nil {
		return nil, err
	}
	m := file.Metadata()
	if m.Name != seg.Name || m.EndOffset != string(seg.EndOffset) || uint64(m.NumDocs) != seg.Rows || m.SealedMicros != seg.EndedMicros {
		file.Release()
		return nil, fmt.Errorf("the file of segment %s does not match the cluster metadata: its name, end offset, row count or seal time differs", seg.Name)
	}
	return file, nil
}
