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

// Segment states, as reported in heartbeats.
const (
	stateConsuming = "CONSUMING"
	stateBuilding  = "BUILDING"
	stateOnline    = "ONLINE"
	stateLoading   = "LOADING"
	stateError     = "ERROR"
)

// handle is one segment on this server, like Pinot's SegmentDataManager. The segment is consuming,
// sealed in memory, a local file, or a remote object. It is safe for concurrent use.
//
// INVARIANT: the last three forms have the same rows, and each change of form is atomic, so a query
// may read whichever form it acquires.
type handle struct {
	name      string
	table     string
	tableID   uint32
	partition uint32
	memory    *memory
	// behind is true while queries may have seen more rows than this replica has. The segment then
	// counts as missing.
	behind atomic.Bool
	// cold is true until the replica has warmed up or caught up. It can be queried, but is not yet
	// reported as serving.
	cold atomic.Bool
	// refilling is true while a new replica of a write partition lacks committed rows.
	refilling atomic.Bool
	// saved and saveFailed report the outcome of the latest write of the journal. A new replica
	// starts with neither.
	saved, saveFailed atomic.Bool
	// handedOver is true once another server has confirmed its copy of this unassigned segment.
	handedOver atomic.Bool
	// keys is the partition's primary-key index, or nil. It is set before the handle is shared.
	keys keyIndex
	// superseded counts the rows that keys hides from queries. supersededCount is the result that it
	// was taken from; only countSupersededRows uses it.
	superseded      atomic.Uint64
	supersededCount upsert.SupersededCount
	// journal is set if the segment was consumed or replayed on this server.
	journal *journal.Journal
	// opened is when the handle was created. SeenInState is true once the cluster state has listed
	// the segment, so that its later absence means deletion. The reconcile loop owns it.
	opened      time.Time
	seenInState bool
	// verified is true once the file has matched the committed checksum.
	verified  atomic.Bool
	encrypted encryptedFile

	mu      sync.Mutex // guards the fields below
	live    *mutable.Segment
	view    segment.Segment
	file    *immutable.Segment
	remote  *immutable.Remote
	class   string // known storage class of the object
	bytes   int64  // charged to memory
	state   string
	err     error
	dropped bool
	next    string  // name of the local successor, or ""
	masks   []*mask // cached delete masks
	// layoutChecked is the definition that the layout was last compared with.
	layoutChecked *schema.Table
	// otherLayout is true if the remote segment's layout differed from that definition.
	otherLayout bool
}

// keyIndex is the primary-key index of a segment's partition. Package pkindex implements it.
type keyIndex interface {
	Covers(*pb.Segment) bool
	index() *upsert.Index
}

// newHandle returns an empty handle for seg. Queries find it only after Add.
func (s *segmentSet) newHandle(t *clusterview.Table, seg *pb.Segment, state string, now time.Time) *handle {
	return &handle{
		name: seg.Name, table: t.Name, tableID: seg.TableId, partition: seg.Partition, memory: &s.memory, state: state,
		opened: now, seenInState: state != stateConsuming,
	}
}

// setConsuming gives a new handle its consuming segment. The handle must not be shared yet.
func (h *handle) setConsuming(live *mutable.Segment, j *journal.Journal) { h.live, h.journal = live, j }

// indexed reports whether the primary-key index, if the table has one, covers seg.
func (h *handle) indexed(seg *pb.Segment) bool { return h.keys == nil || h.keys.Covers(seg) }

// decryptedSize returns the decrypted and total bytes of the file. ok is false unless the segment
// is served from an encrypted file.
func (h *handle) decryptedSize() (held, total int64, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.file == nil || !h.file.Sparse() {
		return 0, 0, false
	}
	return h.file.Held(), int64(h.file.SizeBytes()), true
}

// invalidateLayout discards the cached result of the last layout comparison.
func (h *handle) invalidateLayout() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.layoutChecked = nil
}

// setStorageClass records the storage class of the segment's object.
func (h *handle) setStorageClass(class string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.class = class
}

// account sets the number of bytes charged for the segment's in-memory rows.
func (h *handle) account(bytes int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.setBytes(bytes)
}

func (h *handle) setBytes(bytes int64) {
	if h.dropped || h.file != nil {
		bytes = 0
	}
	h.memory.held.Add(bytes - h.bytes)
	if h.view != nil {
		h.memory.pending.Add(bytes - h.bytes)
	}
	h.bytes = bytes
}

// acquire returns the segment's current rows, or false if it has none. The caller must release
// them.
func (h *handle) acquire() (segment.Segment, bool) {
	seg, _, ok := h.retain()
	return seg, ok
}

// retain is like Acquire, and also reports whether the segment is consuming.
func (h *handle) retain() (seg segment.Segment, live, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.dropped:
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

// consumingRows returns the current row count. ok is false unless the segment is consuming.
func (h *handle) consumingRows() (rows uint32, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.live == nil {
		return 0, false
	}
	return h.live.Rows(), true
}

// seal replaces the consuming segment with its final rows. next names the successor, or is "" if
// that is not on this server.
func (h *handle) seal(view segment.Segment, next string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.view, h.live, h.state, h.next = view, nil, stateBuilding, next
	h.memory.pending.Add(h.bytes)
}

// setFile atomically replaces the in-memory or remote form with file. If the segment was dropped,
// it returns false and the caller must release file.
func (h *handle) setFile(file *immutable.Segment) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.dropped {
		return false
	}
	h.setBytes(0)
	if h.view != nil {
		h.view.Release()
	}
	h.file, h.view, h.live, h.state, h.err, h.masks = file, nil, nil, stateOnline, nil, nil
	h.remote, h.layoutChecked = nil, nil
	return true
}

func (h *handle) setState(state string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state, h.err = state, err
}

// drop releases the handle's references. Running queries keep their own.
func (h *handle) drop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.dropped {
		return
	}
	h.setBytes(0)
	h.dropped = true
	if h.view != nil {
		h.view.Release()
	}
	if h.file != nil {
		h.file.Release()
	}
	h.live, h.view, h.file, h.remote = nil, nil, nil, nil
}

// info returns a snapshot of the handle for reports.
func (h *handle) info() handleInfo {
	h.mu.Lock()
	defer h.mu.Unlock()
	info := handleInfo{Name: h.name, Table: h.table, TableID: h.tableID, Partition: h.partition, State: h.state, Err: h.err}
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

// handleInfo describes a segment. Meta is nil if the handle has no rows.
type handleInfo struct {
	Name, Table, State string
	TableID, Partition uint32
	Err                error
	Meta               *segment.Metadata
	Bytes              uint64
	// Sealed is true for a local file, and Remote for a segment that is read from the deep store.
	Sealed, Remote bool
}

// hasFile reports whether the segment is served from a local file.
func (h *handle) hasFile() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.file != nil
}

// isSealed reports whether the segment has its final rows.
func (h *handle) isSealed() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.file != nil || h.remote != nil || h.view != nil
}

// segmentSet holds a server's segment handles by name. It is safe for concurrent use.
type segmentSet struct {
	// memory is the budget that the handles are charged to.
	memory memory

	mu      sync.RWMutex
	m       map[string]*handle
	changed chan struct{} // closed and replaced when a segment becomes queryable
	// rowWaiters counts the queries that wait for new rows. While it is positive, appends signal a
	// change too.
	rowWaiters atomic.Int32
}

func newSegmentSet() *segmentSet {
	return &segmentSet{m: map[string]*handle{}, changed: make(chan struct{})}
}

func (s *segmentSet) get(name string) *handle {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.m[name]
}

func (s *segmentSet) add(h *handle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.m[h.name] = h
	s.signal()
}

// notify wakes the queries that wait for a segment.
func (s *segmentSet) notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.signal()
}

// notifyRows wakes the queries that wait for new rows, if there are any.
func (s *segmentSet) notifyRows() {
	if s.rowWaiters.Load() > 0 {
		s.notify()
	}
}

// nextChange returns a channel that is closed at the next notification.
func (s *segmentSet) nextChange() <-chan struct{} {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.changed
}

func (s *segmentSet) signal() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// remove unregisters and drops the named handle, if it exists.
func (s *segmentSet) remove(name string) {
	s.mu.Lock()
	h := s.m[name]
	delete(s.m, name)
	s.mu.Unlock()
	if h != nil {
		h.drop()
	}
}

// all returns the handles, sorted by name.
func (s *segmentSet) all() []*handle {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := make([]*handle, 0, len(s.m))
	for _, h := range s.m {
		out = append(out, h)
	}
	slices.SortFunc(out, func(a, b *handle) int { return strings.Compare(a.name, b.name) })
	return out
}

func (s *segmentSet) close() {
	for _, h := range s.all() {
		s.remove(h.name)
	}
}

// MissingError lists the segments of a fragment that this server cannot serve.
type MissingError struct {
	Segments []string
	Reason   string // why a local segment is not queryable; "" if the segments are absent
}

// MissingSegments returns the segments that the broker should reroute.
func (e *MissingError) MissingSegments() []string { return e.Segments }

// Behind explains which partition is still catching up, or returns "".
func (e *MissingError) Behind() string { return e.Reason }

func (e *MissingError) Error() string {
	if e.Reason != "" {
		return e.Reason
	}
	n := len(e.Segments)
	shown := e.Segments[:min(n, 5)]
	text := "segments not on this server: " + strings.Join(shown, ", ")
	if n > len(shown) {
		text += fmt.Sprintf(" and %d more", n-len(shown))
	}
	return text
}

// acquire retains all named segments, or none and returns a *MissingError. Only the segments in
// open may still be consuming. The channel is closed at the next change, when a retry may succeed.
func (s *segmentSet) acquire(names, open []string) (segs []segment.Segment, grown <-chan struct{}, err error) {
	s.mu.RLock()
	holders := make([]*handle, len(names))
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
			missing, behind = append(missing, names[i]), h.behindMessage()
			continue
		}
		seg, live, ok := h.retain()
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
