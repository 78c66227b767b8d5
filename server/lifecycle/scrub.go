package lifecycle

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/crypt"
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

// scrubber detects missing or corrupt local files and deep-store objects, and repairs each from the
// other copy.
//
// Every pass checks the existence, size and version of all copies. It reads changed copies first,
// and then the least recently verified ones, at a limited rate. One goroutine owns all fields.
type scrubber struct {
	env      *instance.Env
	svc      *Service
	interval time.Duration
	rate     int64
	seen     map[string]*copyState // earlier findings for each copy, by location (local file or deep store) and segment
}

// copyState records the scrubber's findings for one copy of a segment.
type copyState struct {
	version string    // file modification time or object version at the last verification, or ""
	read    time.Time // time of the last verification
	damaged bool      // found damaged and not verified since
}

// scrubTarget is one copy of a segment to verify: a local file or a deep-store object.
type scrubTarget struct {
	t            *clusterview.Table
	seg          *pb.Segment
	location     string
	size         int64
	version      string
	missing      bool
	metadataOnly bool // check only existence and size, without reading the contents
	*copyState
}

// RunScrubLoop verifies and repairs segment copies until the server closes.
func (s *Service) RunScrubLoop() {
	sc := &scrubber{env: s.env, svc: s, interval: s.cfg.ScrubInterval, rate: s.cfg.ScrubBytes, seen: map[string]*copyState{}}
	for sc.interval > 0 && retry.Sleep(s.env.Ctx, sc.interval) {
		if st := s.env.View.State(); st.Synced {
			sc.pass(s.env.Ctx, st)
		}
	}
}

// pass checks copies in order of priority until its read budget is spent.
func (sc *scrubber) pass(ctx context.Context, st *clusterview.State) {
	copies := append(sc.files(st), sc.objects(ctx, st)...)
	known := make(map[string]*copyState, len(copies))
	for _, t := range copies {
		key := t.location + " " + t.seg.Name
		if t.copyState = sc.seen[key]; t.copyState == nil {
			t.copyState = &copyState{}
		}
		known[key] = t.copyState
	}
	// Keep the state of an object whose repair is running or has failed, even if another replica
	// checks it in this pass.
	for key, c := range sc.seen {
		if name, ok := strings.CutPrefix(key, placeObject+" "); ok && c.damaged && (sc.env.Tasks.Busy(name) || sc.env.Tasks.Failed(name)) {
			known[key] = c
		}
	}
	sc.seen = known
	slices.SortStableFunc(copies, func(x, y *scrubTarget) int {
		return cmp.Or(-cmp.Compare(x.urgency(), y.urgency()), x.read.Compare(y.read))
	})
	budget := int64(sc.interval.Seconds() * float64(sc.rate))
	for _, t := range copies {
		if budget <= 0 && t.urgency() == 0 || ctx.Err() != nil {
			return
		}
		if t.metadataError() == nil && !t.metadataOnly {
			budget -= t.size
		}
		sc.check(ctx, t)
	}
}

// metadataError returns the damage that is evident without reading the copy.
func (t *scrubTarget) metadataError() error {
	switch {
	case t.missing:
		return errors.New("the segment file is missing")
	case uint64(t.size) != t.seg.Bytes:
		return fmt.Errorf("the segment file has %d bytes, expected %d", t.size, t.seg.Bytes)
	}
	return nil
}

// urgency is above 0 for copies that are damaged or changed since they were read.
func (t *scrubTarget) urgency() int {
	if t.metadataError() != nil || t.copyState.version != "" && t.copyState.version != t.version {
		return 1
	}
	return 0
}

// files lists the local segment files to scrub.
func (sc *scrubber) files(st *clusterview.State) (out []*scrubTarget) {
	for _, t := range st.Tables {
		for _, seg := range t.Segments {
			h := sc.svc.segments.Get(seg.Name)
			if seg.Status < pb.SegmentStatus_SEGMENT_COMMITTED || h == nil || !h.HasFile() || seg.Bytes == 0 {
				continue
			}
			info, err := sc.env.FS.Stat(sc.env.SegmentPath(seg.TableId, seg.Name))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				continue // this error does not prove that the file is damaged
			}
			out = append(out, &scrubTarget{t: t, seg: seg, location: placeFile, size: info.Size, missing: err != nil,
				version: strconv.FormatInt(info.ModTime.UnixNano(), 36)})
		}
	}
	return out
}

// objects lists the deep-store objects for this server to check. Replicas take turns, so that one
// with an intact file eventually checks each object.
func (sc *scrubber) objects(ctx context.Context, st *clusterview.State) (out []*scrubTarget) {
	turn := int(time.Now().UnixNano() / int64(sc.interval))
	wanted := map[string]*scrubTarget{}
	for _, t := range st.Tables {
		for _, seg := range t.Segments {
			if seg.Status != pb.SegmentStatus_SEGMENT_DURABLE || len(seg.Replicas) == 0 || seg.Replicas[turn%len(seg.Replicas)] != sc.env.Instance.Id {
				continue
			}
			if key, err := sc.env.DeepStore.Key(seg.Uri); err == nil && seg.Bytes > 0 {
				wanted[key] = &scrubTarget{t: t, seg: seg, location: placeObject, missing: true, metadataOnly: sc.svc.skipsChecksum(t, seg)}
			}
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	note := func(o objstore.Info) error {
		if t := wanted[o.Key]; t != nil {
			t.missing, t.size, t.version = false, o.Bytes, o.Version
			if sc.svc.cfg.Keys != nil && o.Bytes == crypt.StoredBytes(int64(t.seg.Bytes)) { // listings can report the encrypted size
				t.size = int64(t.seg.Bytes)
			}
		}
		return nil
	}
	err := errors.Join(sc.env.DeepStore.List(ctx, "segments/", note), sc.env.DeepStore.List(ctx, "loads/", note))
	sc.env.RecordDeepStoreResult(ctx, err)
	if err != nil {
		return nil
	}
	for _, t := range wanted {
		out = append(out, t)
	}
	return out
}

// check verifies a copy, and starts a repair if the copy is damaged.
func (sc *scrubber) check(ctx context.Context, t *scrubTarget) {
	damage := t.metadataError()
	if damage == nil {
		var err error
		if !t.metadataOnly {
			err = sc.svc.readCopy(ctx, t, sc.rate)
		}
		switch {
		case err == nil:
			t.copyState.version, t.copyState.read = t.version, time.Now()
			// The copy is intact again. Clear the damaged flag, unless the segment's task is still
			// running or has failed.
			if t.copyState.damaged {
				sc.env.Tasks.ClearStep(t.seg.Name, metrics.StepScrub)
				t.copyState.damaged = sc.env.Tasks.Busy(t.seg.Name) || sc.env.Tasks.Failed(t.seg.Name)
			}
			return
		case !errors.Is(err, segment.ErrCorrupt):
			return // transient error; the next pass retries
		}
		damage = err
	}
	s := sc.svc
	if now := s.env.View.State().Segment(t.seg.TableId, t.seg.Name); now == nil || !s.env.Assigned(now) || ctx.Err() != nil {
		return // deleted or moved meanwhile
	}
	if h := s.segments.Get(t.seg.Name); t.location == placeFile && h != nil && h.RemoteObject() != nil {
		return // moved to a remote tier meanwhile
	}
	s.env.Metrics.ScrubDamaged.WithLabelValues(t.location).Inc()
	s.env.Log.Error("segment copy is damaged; restoring it from another copy", "segment", t.seg.Name, "copy", t.location, "err", damage)
	t.copyState.version, t.copyState.damaged = "", true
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
		return s.getObject(ctx, t.seg, key)
	}
	f, err := s.env.FS.Open(s.env.SegmentPath(t.seg.TableId, t.seg.Name))
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(f, 0, t.size), f}, nil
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
	if !t.missing {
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
	return s.store(path, bytes.NewReader(mapped.Raw()), seg)
}
