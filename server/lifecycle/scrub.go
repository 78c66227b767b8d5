package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
)

// Locations of a segment's copies, for metrics and logs.
const (
	placeFile   = "file"
	placeObject = "object"
)

// scrubCursorFile persists Scrubber.cursor in the data directory.
const scrubCursorFile = "scrub-cursor"

var errMissing = errors.New("the segment file is missing")

// Scrubber detects missing or corrupt local files and deep-store objects, and repairs each from the
// other copy.
//
// Every pass checks the existence, size and modification time of the local files. The leader does the
// same for the objects, so that only one process lists the deep store, and reports its findings through
// Suspect. A copy that appears unchanged is read once per age, at a time that a hash of the segment's
// name determines. That spreads the reads evenly and needs no record of when each copy was read.
type Scrubber struct {
	env *instance.Env
	svc *Service
	age time.Duration

	mu       sync.Mutex
	reported map[string]uint32 // table IDs by segment name, from Suspect
	wake     chan struct{}

	// The fields below are owned by Run. Times are in Unix nanoseconds.
	cursor   int64            // the scheduled reads up to this time are done
	modified map[string]int64 // modification time of each local file in the last pass, by segment name
	// unresolved holds the copies to check in every pass: those that were found damaged (true), and
	// those that could not be read or whose segment was not loaded yet (false).
	unresolved map[copyID]bool
}

// copyID identifies one copy of a segment.
type copyID struct {
	location, name string
	table          uint32
}

// scrubTarget is one copy of a segment to verify: a local file or a deep-store object.
type scrubTarget struct {
	t        *clusterview.Table
	seg      *pb.Segment
	location string
	// unmetered omits the read from the table's usage. Each usage report is a log entry, which the leader of
	// an otherwise idle cluster would archive with a PUT.
	unmetered bool
}

// scheduledRead is a copy that is to be read at a time in Unix nanoseconds.
type scheduledRead struct {
	copyID
	due int64
}

// NewScrubber returns a Scrubber that reads each unchanged copy once per age.
func NewScrubber(s *Service, age time.Duration) *Scrubber {
	return &Scrubber{env: s.env, svc: s, age: age, reported: map[string]uint32{}, wake: make(chan struct{}, 1), unresolved: map[copyID]bool{}}
}

// Suspect schedules a check of the objects of the given segments, which map to their table IDs. It is
// safe for concurrent use and does not block.
func (sc *Scrubber) Suspect(segments map[string]uint32) {
	if len(segments) == 0 {
		return
	}
	sc.mu.Lock()
	defer sc.mu.Unlock()
	maps.Copy(sc.reported, segments)
	select {
	case sc.wake <- struct{}{}:
	default:
	}
}

// Run verifies and repairs segment copies until the server closes.
func (sc *Scrubber) Run() {
	if sc.svc.cfg.ScrubInterval <= 0 {
		return
	}
	ctx, path := objstore.WithPurpose(sc.env.Ctx, objstore.PurposeScrub), filepath.Join(sc.env.DataDir, scrubCursorFile)
	saved, _ := vfs.ReadFile(sc.env.FS, path) // without a readable cursor, the schedule starts now
	var err error
	if sc.cursor, err = strconv.ParseInt(string(saved), 10, 64); err != nil {
		sc.cursor = time.Now().UnixNano()
	}
	tick := time.NewTicker(sc.svc.cfg.ScrubInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-sc.wake:
			sc.checkReported(ctx)
		case <-tick.C:
			if st := sc.env.View.State(); st.Synced && sc.pass(ctx, st) {
				if err := vfs.WriteFile(sc.env.FS, path, strconv.AppendInt(nil, sc.cursor, 10)); err != nil {
					sc.env.Log.Warn("could not save the progress of the scrubber", "err", err)
				}
			}
		}
	}
}

// checkReported checks the objects that were passed to Suspect. The leader repeats its report until an
// object is repaired, but a failed repair is retried only once per pass.
func (sc *Scrubber) checkReported(ctx context.Context) {
	sc.mu.Lock()
	reported := sc.reported
	sc.reported = map[string]uint32{}
	sc.mu.Unlock()
	for name, table := range reported {
		id := copyID{placeObject, name, table}
		if _, known := sc.unresolved[id]; !known && !sc.awaitsLoad(id) {
			sc.check(ctx, id)
		}
	}
}

// awaitsLoad reports whether the server has not yet tried to load a segment. A segment has one task at a time, so a
// repair of its object must not come first. If that repair failed, its backoff would keep an intact local file out
// of service, and the server would become ready without it. The server does not load the segments of a locked table.
func (sc *Scrubber) awaitsLoad(id copyID) bool {
	t := sc.env.View.State().Tables[id.table]
	return t != nil && !instance.TableLocked(t) && sc.svc.segments.Get(id.name) == nil && !sc.env.Tasks.Failed(id.name)
}

// pass checks the changed and unresolved copies, and then reads those that are due, for about one
// interval. It reports whether any were due.
func (sc *Scrubber) pass(ctx context.Context, st *clusterview.State) bool {
	// An idle server makes no other request that would update its health.
	sc.env.RecordDeepStoreResult(ctx, blockstore.CheckMarked(ctx, sc.env.DeepStore, st.ClusterID))
	now := time.Now()
	urgent, due := sc.survey(st, now.UnixNano())
	maps.Copy(urgent, sc.unresolved)
	for id := range urgent {
		sc.check(ctx, id)
	}
	slices.SortFunc(due, func(x, y scheduledRead) int { return cmp.Compare(x.due, y.due) })
	for i, t := range due {
		sc.check(ctx, t.copyID)
		if ctx.Err() != nil {
			return true
		}
		if i+1 < len(due) && due[i+1].due > t.due {
			if sc.cursor = t.due; time.Since(now) >= sc.svc.cfg.ScrubInterval {
				return true
			}
		}
	}
	sc.cursor = now.UnixNano()
	return len(due) > 0
}

// survey returns the local files that have changed or disappeared since the last pass, and the copies
// whose scheduled read is due.
func (sc *Scrubber) survey(st *clusterview.State, now int64) (changed map[copyID]bool, due []scheduledRead) {
	changed = map[copyID]bool{}
	modified, age := make(map[string]int64, len(sc.modified)), int64(sc.age)
	for _, t := range st.Tables {
		for _, seg := range t.Segments {
			offset := int64(xxhash.Sum64String(seg.Name) % uint64(age))
			round := (sc.cursor-offset)/age + 1
			at := round*age + offset
			// Replicas take turns, so that one with an intact file eventually checks each object.
			if n := int64(len(seg.Replicas)); at <= now && n > 0 && seg.Replicas[round%n] == sc.env.Instance.Id && !sc.svc.skipsChecksum(t, seg) {
				due = append(due, scheduledRead{copyID{placeObject, seg.Name, seg.TableId}, at})
			}
			if !sc.hasCopy(placeFile, seg) {
				continue
			}
			file := copyID{placeFile, seg.Name, seg.TableId}
			if at <= now {
				due = append(due, scheduledRead{file, at})
			}
			info, err := sc.env.FS.Stat(sc.env.SegmentPath(seg.TableId, seg.Name))
			modified[seg.Name] = info.ModTime.UnixNano()
			if was, known := sc.modified[seg.Name]; err != nil || uint64(info.Size) != seg.Bytes || known && was != modified[seg.Name] {
				changed[file] = true
			}
		}
	}
	sc.modified = modified
	return changed, due
}

// hasCopy reports whether seg, which may be nil, should have a copy at a location that this server
// looks after.
func (sc *Scrubber) hasCopy(location string, seg *pb.Segment) bool {
	switch {
	case seg.GetBytes() == 0 || !sc.env.Assigned(seg):
		return false
	case location == placeObject:
		return seg.Status == pb.SegmentStatus_SEGMENT_DURABLE
	}
	h := sc.svc.segments.Get(seg.Name)
	return seg.Status >= pb.SegmentStatus_SEGMENT_COMMITTED && h != nil && h.HasFile()
}

// check verifies a copy, and starts a repair if the copy is damaged.
func (sc *Scrubber) check(ctx context.Context, id copyID) {
	s, st := sc.svc, sc.env.View.State()
	t := &scrubTarget{t: st.Tables[id.table], seg: st.Segment(id.table, id.name), location: id.location, unmetered: true}
	if ctx.Err() != nil || !sc.hasCopy(id.location, t.seg) {
		delete(sc.unresolved, id)
		return
	}
	damage, wasDamaged := sc.verify(ctx, t), sc.unresolved[id]
	if errors.Is(damage, fs.ErrNotExist) || errors.Is(damage, objstore.ErrNotFound) {
		damage = errMissing
	} else if !errors.Is(damage, segment.ErrCorrupt) {
		switch {
		case objstore.IsTransient(damage), wasDamaged && (damage != nil || s.env.Tasks.Busy(id.name)):
			sc.unresolved[id] = wasDamaged
		case wasDamaged:
			s.env.Tasks.ClearStep(id.name, metrics.StepScrub)
			fallthrough
		default:
			delete(sc.unresolved, id)
		}
		return
	}
	if now := s.env.View.State().Segment(id.table, id.name); !sc.hasCopy(id.location, now) || now.Crc != t.seg.Crc {
		return // deleted, moved or replaced meanwhile
	}
	if sc.awaitsLoad(id) {
		sc.unresolved[id] = wasDamaged
		return
	}
	s.env.Metrics.ScrubDamaged.WithLabelValues(t.location).Inc()
	s.env.Log.Error("segment copy is damaged; restoring it from another copy", "segment", t.seg.Name, "copy", t.location, "err", damage)
	sc.unresolved[id] = true
	s.env.QueueTask(metrics.StepScrub, t.seg.Name, func(ctx context.Context) error {
		var err error
		if t.location == placeFile {
			err = s.repairFile(ctx, t, damage)
		} else {
			err = s.RepairObject(ctx, t.seg)
		}
		if err != nil {
			return instance.StepFailed(metrics.StepScrub, fmt.Errorf("the %s is damaged (%w) and could not be restored: %w", t.location, damage, err))
		}
		s.env.Metrics.ScrubRepaired.WithLabelValues(t.location).Inc()
		s.env.Log.Info("damaged segment copy restored", "segment", t.seg.Name, "copy", t.location)
		return nil
	})
}

// verify compares the checksum of a copy, or only the size of an object that is not to be read.
func (sc *Scrubber) verify(ctx context.Context, t *scrubTarget) error {
	if t.location == placeFile || !sc.svc.skipsChecksum(t.t, t.seg) {
		return sc.svc.readCopy(ctx, t, sc.svc.cfg.ScrubBytes)
	}
	key, err := sc.env.DeepStore.Key(t.seg.Uri)
	if err != nil {
		return err
	}
	info, err := sc.env.DeepStore.Head(ctx, key)
	if err == nil && uint64(info.Bytes) != t.seg.Bytes {
		return segment.Corruptf("the segment file has %d bytes, expected %d", info.Bytes, t.seg.Bytes)
	}
	return err
}

// readCopy reads a copy at a bounded rate and compares its checksum.
func (s *Service) readCopy(ctx context.Context, t *scrubTarget, rate int64) error {
	r, err := s.openCopy(ctx, t)
	if err != nil {
		return err
	}
	defer r.Close()
	h := crc32c.New()
	n, err := io.Copy(h, &throttledReader{ctx: ctx, r: r, rate: rate})
	s.env.Metrics.ScrubBytes.WithLabelValues(t.location).Add(float64(n))
	if err != nil {
		return err
	}
	if h.Sum32() != t.seg.Crc {
		return segment.Corruptf("checksum is %08x, expected %08x", h.Sum32(), t.seg.Crc)
	}
	return nil
}

func (s *Service) openCopy(ctx context.Context, t *scrubTarget) (io.ReadCloser, error) {
	if t.location == placeObject {
		key, err := s.env.DeepStore.Key(t.seg.Uri)
		if err != nil {
			return nil, err
		}
		if t.unmetered {
			return s.env.DeepStore.Get(ctx, key)
		}
		return s.getObject(ctx, t.seg, key)
	}
	f, err := s.env.FS.Open(s.env.SegmentPath(t.seg.TableId, t.seg.Name))
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	if err != nil {
		f.Close()
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(f, 0, size), f}, nil
}

// throttledReader reads at most rate bytes per second.
type throttledReader struct {
	ctx  context.Context
	r    io.Reader
	rate int64
	debt time.Duration // sleep time owed for the bytes read
}

// minThrottleSleep is the shortest sleep of a throttledReader.
const minThrottleSleep = 20 * time.Millisecond

// Read implements io.Reader.
func (r *throttledReader) Read(b []byte) (int, error) {
	if r.debt >= minThrottleSleep {
		if !retry.Sleep(r.ctx, r.debt) {
			return 0, r.ctx.Err()
		}
		r.debt = 0
	}
	n, err := r.r.Read(b)
	r.debt += time.Duration(float64(n) / float64(r.rate) * float64(time.Second))
	return n, err
}

// RepairObject uploads a segment's object again. If the local file is damaged too, it first fetches
// the file from another server.
func (s *Service) RepairObject(ctx context.Context, seg *pb.Segment) error {
	if err := s.CheckFile(seg); err != nil {
		if peer := s.fetchPeer(ctx, seg); peer != nil {
			return fmt.Errorf("could not use the local file (%w) or fetch a copy from another server (%w)", err, peer)
		}
	}
	key, err := s.env.DeepStore.Key(seg.Uri)
	if err != nil {
		return err
	}
	storage, err := s.put(ctx, key, seg, schema.Encryption{SSE: seg.Encryption, KMSKey: seg.KmsKey, Key: seg.EncryptedBy})
	// If the segment was deleted during the upload, call markDurable, which then deletes the
	// uploaded object. Do not delete an object that belongs to another segment (FileOf), which may
	// still need it. The task that deletes orphaned objects handles that case.
	if err == nil && seg.FileOf == "" && s.env.View.State().Segment(seg.TableId, seg.Name) == nil {
		_, err = s.markDurable(ctx, key, seg, storage)
	}
	return err
}

// repairFile restores the local file. A deleted file stays in service and is rewritten from its
// mapping or downloaded. A corrupt file is quarantined and reloaded.
func (s *Service) repairFile(ctx context.Context, t *scrubTarget, cause error) error {
	if !errors.Is(cause, errMissing) {
		s.quarantine(t.seg.Name, cause)
		return s.load(ctx, t.t, t.seg)
	}
	err := s.restoreMapped(t.seg)
	if err != nil {
		err = s.download(ctx, t.t, t.seg)
	}
	return err
}

// restoreMapped rewrites a segment's file from its memory mapping, which survives an unlink.
func (s *Service) restoreMapped(seg *pb.Segment) error {
	h := s.segments.Get(seg.Name)
	if h == nil {
		return errors.New("the segment is no longer hosted on this server")
	}
	held, ok := h.Acquire()
	if !ok {
		return errors.New("the segment is not loaded on this server")
	}
	defer held.Release()
	mapped, ok := held.(*immutable.Segment)
	if !ok {
		return errors.New("the segment has no file on this server")
	}
	path := s.env.SegmentPath(seg.TableId, seg.Name)
	if err := s.env.FS.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	return s.store(path, io.NewSectionReader(mapped, 0, int64(mapped.SizeBytes())), seg)
}
