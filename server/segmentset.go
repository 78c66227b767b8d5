package server

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/journal"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/segment/upsert"
)

// The states of a segment as this server reports them.
const (
	stateConsuming = "CONSUMING"
	stateBuilding  = "BUILDING"
	stateOnline    = "ONLINE"
	stateLoading   = "LOADING"
	stateError     = "ERROR"
)

// holder is one segment on this server in whichever form it has: consuming
// (live), ended with its rows fixed (view), a file, or an object of the deep store
// (remote). Its rows are the same in the last three forms, so a query may meet any.
type holder struct {
	name      string
	table     string
	tableID   uint32
	partition uint32
	memory    *memory
	// behind tells that queries have seen more rows than are here; see floor.
	behind atomic.Bool
	// cold tells that the copy was loaded and not yet warmed: it can be asked, and
	// the cluster is not yet told so.
	cold atomic.Bool
	// refilling is true while a new replica of a write partition lacks committed rows (refill.go).
	refilling atomic.Bool
	// saved and saveFailed report the outcome of the latest write of the journal. A new replica
	// starts with neither.
	saved, saveFailed atomic.Bool
	// left tells that another server was found to have the segment, which is no
	// longer placed here.
	left atomic.Bool
	// keys tells which rows stand, nil where all do.
	keys *keySet
	// superseded counts the rows that keys hides from queries. supersededCount is the result that it
	// was taken from; only countSupersededRows uses it.
	superseded      atomic.Uint64
	supersededCount upsert.SupersededCount
	// journal has the rows of a segment that is not yet built, nil for others.
	journal *journal.Journal
	// opened is when the segment was taken up here. shown tells that reconcile has
	// met it in a state: a newer one without it means that it was deleted.
	opened time.Time
	shown  bool
	// verified tells that the file was found to have the committed checksum.
	verified atomic.Bool
	// encrypted is what is known of a file that is.
	encrypted encryptedFile

	mu     sync.Mutex // guards the fields below
	live   *mutable.Segment
	view   segment.Segment
	file   *immutable.Segment
	remote *immutable.Remote
	class  string // that its object was found to have
	bytes  int64  // counted in memory
	state  string
	err    error
	gone   bool
	next   string  // the segment that follows an ended one, "" if unknown
	masks  []*mask // of file, none while all its rows are alive
	// laidOut is the definition that the file was last found to agree with.
	laidOut *schema.Table
	// otherLayout tells that the remote form was found to differ from it.
	otherLayout bool
}

func (s *Server) newHolder(t *clusterview.Table, seg *pb.Segment, state string) *holder {
	return &holder{
		name: seg.Name, table: t.Name, tableID: seg.TableId, partition: seg.Partition, memory: &s.memory, state: state,
		opened: s.cfg.Now(), shown: state != stateConsuming, keys: s.pinKeys(t.Def, seg.Partition),
	}
}

// account counts the memory that the segment's rows hold.
func (h *holder) account(bytes int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.setBytes(bytes)
}

func (h *holder) setBytes(bytes int64) {
	if h.gone || h.file != nil {
		bytes = 0
	}
	h.memory.held.Add(bytes - h.bytes)
	if h.view != nil {
		h.memory.pending.Add(bytes - h.bytes)
	}
	h.bytes = bytes
}

// acquire returns the segment's rows as they are now, retained for the caller.
func (h *holder) acquire() (segment.Segment, bool) {
	seg, _, ok := h.take()
	return seg, ok
}

// take is acquire that tells whether more rows may come.
func (h *holder) take() (seg segment.Segment, live, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.gone:
		return nil, false, false
	case h.file != nil:
		return h.file, false, h.file.Retain()
	case h.remote != nil:
		return h.remote, false, true
	case h.view != nil:
		return h.view, false, h.view.Retain()
	case h.live != nil:
		return h.live.Snapshot(), true, true
	}
	return nil, false, false
}

// consumingRows returns the number of rows so far; ok is false when no more come.
func (h *holder) consumingRows() (rows uint32, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.live == nil {
		return 0, false
	}
	return h.live.Rows(), true
}

// seal fixes the rows of a consuming segment to view. next names the segment that
// continues the partition, on any server, or is "" if that is unknown.
func (h *holder) seal(view segment.Segment, next string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.view, h.live, h.state, h.next = view, nil, stateBuilding, next
	h.memory.pending.Add(h.bytes)
}

// swap puts a file in place of the memory or the remote form, in one step. false means that
// the segment was dropped meanwhile and the file is the caller's to release.
func (h *holder) swap(file *immutable.Segment) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.gone {
		return false
	}
	h.setBytes(0)
	if h.view != nil {
		h.view.Release()
	}
	h.file, h.view, h.live, h.state, h.err, h.masks = file, nil, nil, stateOnline, nil, nil
	h.remote, h.laidOut = nil, nil
	return true
}

func (h *holder) setState(state string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state, h.err = state, err
}

// drop releases what the holder has; queries that hold it go on.
func (h *holder) drop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.gone {
		return
	}
	h.setBytes(0)
	h.gone = true
	h.keys.unpin()
	if h.view != nil {
		h.view.Release()
	}
	if h.file != nil {
		h.file.Release()
	}
	h.live, h.view, h.file, h.remote = nil, nil, nil, nil
}

// snapshot describes the holder for reports.
func (h *holder) snapshot() holderInfo {
	h.mu.Lock()
	defer h.mu.Unlock()
	info := holderInfo{Name: h.name, Table: h.table, TableID: h.tableID, Partition: h.partition, State: h.state, Err: h.err}
	switch {
	case h.file != nil:
		info.Meta, info.Bytes, info.Sealed = h.file.Metadata(), h.file.SizeBytes(), true
	case h.remote != nil:
		info.Meta, info.Bytes, info.Remote = h.remote.Metadata(), h.remote.SizeBytes(), true
	case h.view != nil:
		info.Meta = h.view.Metadata()
	case h.live != nil:
		info.Meta, info.Bytes = h.live.Metadata(), uint64(h.live.Bytes())
	}
	return info
}

// holderInfo is a holder as seen from outside. Meta is nil while it has no rows.
type holderInfo struct {
	Name, Table, State string
	TableID, Partition uint32
	Err                error
	Meta               *segment.Metadata
	Bytes              uint64
	// Sealed tells that it is a file, Remote that it is read from the deep store.
	Sealed, Remote bool
}

// hasFile tells whether the sealed file is open.
func (h *holder) hasFile() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.file != nil
}

// isSealed tells whether the rows are fixed.
func (h *holder) isSealed() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.file != nil || h.remote != nil || h.view != nil
}

// segmentSet holds the segments of this server by name.
type segmentSet struct {
	mu      sync.RWMutex
	m       map[string]*holder
	changed chan struct{} // closed and replaced when a segment can be asked that could not before
	// impatient counts queries that wait for rows: changed tells them too.
	impatient atomic.Int32
}

func newSegmentSet() *segmentSet {
	return &segmentSet{m: map[string]*holder{}, changed: make(chan struct{})}
}

func (s *segmentSet) get(name string) *holder {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.m[name]
}

func (s *segmentSet) add(h *holder) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.m[h.name] = h
	s.signal()
}

// announce wakes those who wait for segments: one can be asked now.
func (s *segmentSet) announce() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.signal()
}

// grew tells that a segment has more rows.
func (s *segmentSet) grew() {
	if s.impatient.Load() > 0 {
		s.announce()
	}
}

// growth returns a channel that is closed when the set has grown since.
func (s *segmentSet) growth() <-chan struct{} {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.changed
}

func (s *segmentSet) signal() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// remove takes a holder out and drops it.
func (s *segmentSet) remove(name string) {
	s.mu.Lock()
	h := s.m[name]
	delete(s.m, name)
	s.mu.Unlock()
	if h != nil {
		h.drop()
	}
}

// all returns the holders by name.
func (s *segmentSet) all() []*holder {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := make([]*holder, 0, len(s.m))
	for _, h := range s.m {
		out = append(out, h)
	}
	slices.SortFunc(out, func(a, b *holder) int { return strings.Compare(a.name, b.name) })
	return out
}

func (s *segmentSet) close() {
	for _, h := range s.all() {
		s.remove(h.name)
	}
}

// MissingError names segments that a fragment asked for and that are not on
// this server.
type MissingError struct {
	Segments []string
	behind   string // why one of them cannot be asked although it is here, "" if all lack
}

// MissingSegments returns the names, for brokers that route again.
func (e *MissingError) MissingSegments() []string { return e.Segments }

// Behind names a partition that is not yet where queries have seen it, "" if
// there is none.
func (e *MissingError) Behind() string { return e.behind }

func (e *MissingError) Error() string {
	if e.behind != "" {
		return e.behind
	}
	n := len(e.Segments)
	shown := e.Segments[:min(n, 5)]
	text := "segments not on this server: " + strings.Join(shown, ", ")
	if n > len(shown) {
		text += fmt.Sprintf(" and %d more", n-len(shown))
	}
	return text
}

// acquire retains the named segments, or none and tells which are missing. Those that
// are not among open must have all their rows here. The channel is closed when the
// set has grown since.
func (s *segmentSet) acquire(names, open []string) (segs []segment.Segment, grown <-chan struct{}, err error) {
	s.mu.RLock()
	holders := make([]*holder, len(names))
	for i, n := range names {
		holders[i] = s.m[n]
	}
	grown = s.changed
	s.mu.RUnlock()
	segs = make([]segment.Segment, 0, len(names))
	var missing []string
	behind := ""
	for i, h := range holders {
		if h == nil {
			missing = append(missing, names[i])
			continue
		}
		if h.behind.Load() {
			missing, behind = append(missing, names[i]), h.behindText()
			continue
		}
		seg, live, ok := h.take()
		if live && !slices.Contains(open, names[i]) {
			seg.Release()
			ok = false
		}
		if !ok {
			missing = append(missing, names[i])
			continue
		}
		segs = append(segs, seg)
	}
	if missing != nil {
		releaseAll(segs)
		return nil, grown, &MissingError{missing, behind}
	}
	return segs, grown, nil
}

func releaseAll(segs []segment.Segment) {
	for _, s := range segs {
		s.Release()
	}
}
