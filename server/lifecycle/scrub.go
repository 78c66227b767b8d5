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

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/security/crypt"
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
	b := &scrubber{env: s.env, svc: s, interval: s.cfg.ScrubInterval, rate: s.cfg.ScrubBytes, seen: map[string]*copyState{}}
	for b.interval > 0 && retry.Sleep(s.env.Ctx, b.interval) {
		if st := s.env.View.State(); st.Synced {
			b.pass(s.env.Ctx, st)
		}
	}
}

// pass checks copies in order of priority until its read budget is spent.
func (b *scrubber) pass(ctx context.Context, st *clusterview.State) {
	copies := append(b.files(st), b.objects(ctx, st)...)
	known := make(map[string]*copyState, len(copies))
	for _, c := range copies {
		key := c.location + " " + c.seg.Name
		if c.copyState = b.seen[key]; c.copyState == nil {
			c.copyState = &copyState{}
		}
		known[key] = c.copyState
	}
	// Keep the state of an object whose repair is running or has failed, even if another replica
	// checks it in this pass.
	for key, c := range b.seen {
		if name, ok := strings.CutPrefix(key, placeObject+" "); ok && c.damaged && (b.env.Tasks.Busy(name) || b.env.Tasks.Failed(name)) {
			known[key] = c
		}
	}
	b.seen = known
	slices.SortStableFunc(copies, func(x, y *scrubTarget) int {
		return cmp.Or(-cmp.Compare(x.urgency(), y.urgency()), x.read.Compare(y.read))
	})
	budget := int64(b.interval.Seconds() * float64(b.rate))
	for _, c := range copies {
		if budget <= 0 && c.urgency() == 0 || ctx.Err() != nil {
			return
		}
		if c.metadataError() == nil && !c.metadataOnly {
			budget -= c.size
		}
		b.check(ctx, c)
	}
}

// metadataError returns the damage that is evident without reading the copy.
func (c *scrubTarget) metadataError() error {
	switch {
	case c.missing:
		return errors.New("the segment file is missing")
	case uint64(c.size) != c.seg.Bytes:
		return fmt.Errorf("the segment file has %d bytes, expected %d", c.size, c.seg.Bytes)
	}
	return nil
}

// urgency is above 0 for copies that are damaged or changed since they were read.
func (c *scrubTarget) urgency() int {
	if c.metadataError() != nil || c.copyState.version != "" && c.copyState.version != c.version {
		return 1
	}
	return 0
}

// files lists the local segment files to scrub.
func (b *scrubber) files(st *clusterview.State) (out []*scrubTarget) {
	for _, t := range st.Tables {
		for _, seg := range t.Segments {
			h := b.svc.segments.Get(seg.Name)
			if seg.Status < pb.SegmentStatus_SEGMENT_COMMITTED || h == nil || !h.HasFile() || seg.Bytes == 0 {
				continue
			}
			info, err := b.env.FS.Stat(b.env.SegmentPath(seg.TableId, seg.Name))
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
func (b *scrubber) objects(ctx context.Context, st *clusterview.State) (out []*scrubTarget) {
	turn := int(time.Now().UnixNano() / int64(b.interval))
	wanted := map[string]*scrubTarget{}
	for _, t := range st.Tables {
		for _, seg := range t.Segments {
			if seg.Status != pb.SegmentStatus_SEGMENT_DURABLE || len(seg.Replicas) == 0 || seg.Replicas[turn%len(seg.Replicas)] != b.env.Instance.Id {
				continue
			}
			if key, err := b.env.DeepStore.Key(seg.Uri); err == nil && seg.Bytes > 0 {
				wanted[key] = &scrubTarget{t: t, seg: seg, location: placeObject, missing: true, metadataOnly: b.svc.skipsChecksum(t, seg)}
			}
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	note := func(o objstore.Info) error {
		if c := wanted[o.Key]; c != nil {
			c.missing, c.size, c.version = false, o.Bytes, o.Version
			if b.svc.cfg.Keys != nil && o.Bytes == crypt.StoredBytes(int64(c.seg.Bytes)) { // listings can report the encrypted size
				c.size = int64(c.seg.Bytes)
			}
		}
		return nil
	}
	err := errors.Join(b.env.DeepStore.List(ctx, "segments/", note), b.env.DeepStore.List(ctx, "loads/", note))
	b.env.RecordDeepStoreResult(ctx, err)
	if err != nil {
		return nil
	}
	for _, c := range wanted {
		out = append(out, c)
	}
	return out
}

// check verifies a copy, and starts a repair if the copy is damaged.
func (b *scrubber) check(ctx context.Context, c *scrubTarget) {
	damage := c.metadataError()
	if damage == nil {
		var err error
		if !c.metadataOnly {
			err = b.svc.readCopy(ctx, c, b.rate)
		}
		switch {
		case err == nil:
			c.copyState.version, c.copyState.read = c.version, time.Now()
			// The copy is intact again. Clear the damaged flag, unless the segment's task is still
			// running or has failed.
			if c.copyState.damaged {
				b.env.Tasks.ClearStep(c.seg.Name, metrics.StepScrub)
				c.copyState.damaged = b.env.Tasks.Busy(c.seg.Name) || b.env.Tasks.Failed(c.seg.Name)
			}
			return
		case !errors.Is(err, segment.ErrCorrupt):
			return // transient error; the next pass retries
		}
		damage = err
	}
	s := b.svc
	if now := s.env.View.State().Segment(c.seg.TableId, c.seg.Name); now == nil || !s.env.Assigned(now) || ctx.Err() != nil {
		return // deleted or moved meanwhile
	}
	if h := s.segments.Get(c.seg.Name); c.location == placeFile && h != nil && h.RemoteForm() != nil {
		return // moved to a remote tier meanwhile
	}
	s.env.Metrics.ScrubDamaged.WithLabelValues(c.location).Inc()
	s.env.Log.Error("segment copy is damaged; restoring it from another copy", "segment", c.seg.Name, "copy", c.location, "err", damage)
	c.copyState.version, c.copyState.damaged = "", true
	s.env.StartTask(c.seg.Name, func(ctx context.Context) error {
		var err error
		if c.location == placeFile {
			err = s.repairFile(ctx, c, damage)
		} else {
			err = s.RepairObject(ctx, c.seg)
		}
		if err != nil {
			return instance.StepFailed(metrics.StepScrub, fmt.Errorf("the %s is damaged (%w) and could not be restored: %w", c.location, damage, err))
		}
		s.env.Metrics.ScrubRepaired.WithLabelValues(c.location).Inc()
		s.env.Log.Info("damaged segment copy restored", "segment", c.seg.Name, "copy", c.location)
		return nil
	})
}

// readCopy reads a copy at a bounded rate and compares its checksum.
func (s *Service) readCopy(ctx context.Context, c *scrubTarget, rate int64) error {
	r, err := s.openCopy(ctx, c)
	if err != nil {
		return err
	}
	defer r.Close()
	h := crc32c.New()
	n, err := io.Copy(h, &throttledReader{ctx: ctx, r: r, rate: rate})
	s.env.Metrics.ScrubBytes.WithLabelValues(c.location).Add(float64(n))
	if err != nil {
		return err
	}
	if h.Sum32() != c.seg.Crc {
		return segment.Corruptf("checksum is %08x, expected %08x", h.Sum32(), c.seg.Crc)
	}
	return nil
}

func (s *Service) openCopy(ctx context.Context, c *scrubTarget) (io.ReadCloser, error) {
	if c.location == placeObject {
		key, err := s.env.DeepStore.Key(c.seg.Uri)
		if err != nil {
			return nil, err
		}
		return s.getObject(ctx, c.seg, key)
	}
	f, err := s.env.FS.Open(s.env.SegmentPath(c.seg.TableId, c.seg.Name))
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(f, 0, c.size), f}, nil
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
func (p *throttledReader) Read(b []byte) (int, error) {
	if p.debt >= minThrottleSleep {
		if !retry.Sleep(p.ctx, p.debt) {
			return 0, p.ctx.Err()
		}
		p.debt = 0
	}
	n, err := p.r.Read(b)
	p.debt += time.Duration(float64(n) / float64(p.rate) * float64(time.Second))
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
func (s *Service) repairFile(ctx context.Context, c *scrubTarget, cause error) error {
	if !c.missing {
		s.quarantine(c.seg.Name, cause)
		return s.load(ctx, c.t, c.seg)
	}
	err := s.restoreMapped(c.seg)
	if err != nil {
		err = s.download(ctx, c.t, c.seg)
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
