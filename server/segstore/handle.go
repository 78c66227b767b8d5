package segstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/journal"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/segment/upsert"
	"github.com/alluviumdb/alluvium/server/instance"
)

// Segment states, as reported in heartbeats.
const (
	StateConsuming = "CONSUMING"
	StateBuilding  = "BUILDING"
	StateOnline    = "ONLINE"
	StateLoading   = "LOADING"
	StateError     = "ERROR"
)

// RefusedLayout is a layout (encodings and indexes) that a segment cannot get, with the reason.
type RefusedLayout struct {
	Layout string
	Err    error
}

// Handle is one segment on this server, like Pinot's SegmentDataManager. The segment is consuming,
// sealed in memory, a local file, or a remote object. The last two can be closed (open_segments.go).
// It is safe for concurrent use.
//
// INVARIANT: the last three forms have the same rows, and each change of form is atomic, so a query
// may read whichever form it acquires.
type Handle struct {
	Name      string
	Table     string
	TableID   uint32
	Partition uint32
	set       *Set
	// Behind is true while queries may have seen more rows than this replica has. The segment then
	// counts as missing.
	Behind atomic.Bool
	// Cold is true until the replica has warmed up or caught up. It can be queried, but is not yet
	// reported as serving.
	Cold atomic.Bool
	// Refilling is true while a new replica of a segment of SQL writes is still fetching the rows
	// that were committed before it started.
	Refilling atomic.Bool
	// Saved and SaveFailed report the outcome of the latest journal write. Both are false until a
	// new replica's first write.
	Saved, SaveFailed atomic.Bool
	// Durable is true once the segment is known to be in the deep store.
	Durable atomic.Bool
	// HandedOver applies to a segment that is no longer assigned to this server. It is true once
	// another server has confirmed that it has a copy.
	HandedOver atomic.Bool
	// Refused is set if the segment is too large to be reindexed in this process.
	Refused atomic.Pointer[RefusedLayout]
	// Keys is the partition's primary-key index, or nil. It is set before the handle is shared.
	Keys KeyIndex
	// visibleRows is the number of rows that queries saw at the last count, or nil if unknown.
	// supersededCount holds the full result of the last count, which CountSuperseded passes to the
	// next one.
	visibleRows     atomic.Pointer[uint64]
	supersededCount upsert.SupersededCount
	// Journal is set if the segment was consumed or replayed on this server, until its file is built.
	Journal *journal.Journal
	// Opened is when the handle was created. SeenInState is true once the cluster state has listed
	// the segment, so that its later absence means deletion. The reconcile loop owns SeenInState.
	Opened      time.Time
	SeenInState bool
	// CRC is the committed checksum that the file is taken to have, or 0 before it is known. Verified
	// is true once the file has been read and has matched.
	CRC      atomic.Uint32
	Verified atomic.Bool
	// EncryptedBy names the key that the file is known to be encrypted with.
	EncryptedBy atomic.Pointer[string]
	lastUsed    atomic.Int64

	mu      sync.Mutex // guards the fields below
	live    *mutable.Segment
	view    segment.Segment
	stored  storedForm
	class   string // known storage class of the object
	bytes   int64  // bytes currently charged to the memory budget
	owner   string // to whom bytes are charged
	state   string
	err     error
	dropped bool
	next    string        // name of the successor, or "" if unknown
	masks   []*DeleteMask // the most recently cached is last
}

// KeyIndex is the primary-key index of a segment's partition. Package pkindex implements it.
type KeyIndex interface {
	Covers(*pb.Segment) bool
	Index() *upsert.Index
	// Unpin is called once, when the handle is dropped. It must not acquire a lock.
	Unpin()
}

// SegmentID returns the ID of the handle's segment.
func (h *Handle) SegmentID() instance.SegmentID {
	return instance.SegmentID{PartitionID: instance.PartitionID{Table: h.TableID, Partition: h.Partition}, Name: h.Name}
}

// SetConsuming gives a new handle its consuming segment. The handle must not be shared yet.
func (h *Handle) SetConsuming(live *mutable.Segment, j *journal.Journal) {
	h.live, h.Journal = live, j
	h.visibleRows.Store(new(uint64))
}

// Indexed reports whether the primary-key index, if the table has one, covers seg.
func (h *Handle) Indexed(seg *pb.Segment) bool { return h.Keys == nil || h.Keys.Covers(seg) }

// SetStorageClass records the storage class of the segment's object.
func (h *Handle) SetStorageClass(class string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.class = class
}

// Account sets the number of bytes charged for the segment's in-memory rows.
func (h *Handle) Account(bytes int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.setBytes(bytes)
}

// AccountTo is like Account, and also sets the owner of the segment's table (see Memory.MustPause).
func (h *Handle) AccountTo(owner string, bytes int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.setBytes(0)
	h.owner = owner
	h.setBytes(bytes)
}

func (h *Handle) setBytes(bytes int64) {
	if h.dropped || h.stored.local {
		bytes = 0
	}
	h.set.Memory.add(h.owner, bytes-h.bytes)
	if h.view != nil {
		h.set.Memory.Pending.Add(bytes - h.bytes)
	}
	h.bytes = bytes
}

// Acquire returns the segment's current rows, or false if it has none or is closed (see Set.Open).
// The caller must release them.
func (h *Handle) Acquire() (segment.Segment, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	seg, _, ok := h.retainLocked()
	return seg, ok
}

// retainForQuery is like Acquire, but returns a closedSegment if the segment is closed. It also
// reports whether the segment is consuming.
func (h *Handle) retainForQuery() (seg segment.Segment, live, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if form := &h.stored; form.exists() && !form.isOpen() {
		return &closedSegment{h, segment.Metadata{Name: h.Name, Partition: h.Partition, FirstSeq: form.FirstSeq, NumDocs: form.Rows}}, false, true
	}
	return h.retainLocked()
}

func (h *Handle) retainLocked() (seg segment.Segment, live, ok bool) {
	switch {
	case h.dropped:
		return nil, false, false
	case h.stored.file != nil:
		return h.stored.file, false, h.stored.file.Retain()
	case h.stored.remote != nil:
		return h.stored.remote, false, true
	case h.view != nil:
		return h.view, false, h.view.Retain()
	case h.live != nil:
		return h.live.Snapshot(), true, true
	}
	return nil, false, false
}

// FirstSeq returns the sequence number of the segment's first row, without opening it. ok is false if the
// handle has no rows.
func (h *Handle) FirstSeq() (seq uint64, ok bool) {
	seg, _, ok := h.retainForQuery()
	if !ok {
		return 0, false
	}
	defer seg.Release()
	return seg.Metadata().FirstSeq, true
}

// ConsumingRows returns the current row count. ok is false unless the segment is consuming.
func (h *Handle) ConsumingRows() (rows uint32, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.live == nil {
		return 0, false
	}
	return h.live.Rows(), true
}

// Seal replaces the consuming segment with its final rows. next names the segment that continues
// the partition, on any server, or is "" if that is unknown.
func (h *Handle) Seal(view segment.Segment, next string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.view, h.live, h.state, h.next = view, nil, StateBuilding, next
	h.set.Memory.Pending.Add(h.bytes)
}

// MarkVerified records that the file has been read and has the committed checksum crc.
func (h *Handle) MarkVerified(crc uint32) {
	h.CRC.Store(crc)
	h.Verified.Store(true)
}

// SetState sets the reported state and error.
func (h *Handle) SetState(state string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state, h.err = state, err
}

// Drop releases the handle's references. Running queries keep their own.
func (h *Handle) Drop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.dropped {
		return
	}
	h.setBytes(0)
	h.dropped = true
	if h.Keys != nil {
		h.Keys.Unpin()
	}
	if h.view != nil {
		h.view.Release()
	}
	h.live, h.view = nil, nil
	h.setStored(storedForm{})
}

// Info returns a snapshot of the handle for reports.
func (h *Handle) Info() HandleInfo {
	h.mu.Lock()
	defer h.mu.Unlock()
	info := HandleInfo{State: h.state, Err: h.err}
	switch {
	case h.stored.exists():
		info.Summary, info.Local, info.Remote = h.stored.Summary, h.stored.local, !h.stored.local
	case h.view != nil:
		info.Summary = summarize(h.view.Metadata(), 0, 0)
	case h.live != nil:
		info.Summary = summarize(h.live.Metadata(), uint64(h.live.Bytes()), 0)
	}
	return info
}

// HandleInfo describes a segment. The Summary is zero if the handle has no rows.
type HandleInfo struct {
	Summary
	State string
	Err   error
	// Local is true for a local file, and Remote for a segment that is read from the deep store.
	Local, Remote bool
}

// IsSealed reports whether the segment has its final rows.
func (h *Handle) IsSealed() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stored.exists() || h.view != nil
}

// ReportedState returns the state to report in heartbeats. Controllers and system tables count a
// CONSUMING or BUILDING segment as a healthy replica. Such a segment is therefore reported as
// LOADING while it lacks rows, and as ERROR if its journal cannot be written.
func (h *Handle) ReportedState(state string) string {
	switch {
	case state != StateConsuming && state != StateBuilding:
		return state
	case h.SaveFailed.Load():
		return StateError
	case h.Behind.Load() || h.Refilling.Load():
		return StateLoading
	}
	return state
}

// SupersededRows returns how many rows the primary-key index hides from queries, given the
// segment's current row count, stored. Rows added since the last CountSuperseded provisionally
// count as superseded. Subtracting the result from stored thus gives the visible row count as of
// that call, which does not rise and fall while a stream overwrites the same keys.
func (h *Handle) SupersededRows(stored uint64) uint64 {
	visible := h.visibleRows.Load()
	if h.Keys == nil || visible == nil {
		return 0
	}
	return stored - min(*visible, stored)
}

// CountSuperseded updates the count that SupersededRows uses, and reports whether it has changed.
// It opens a closed segment only if the index needs to read it. h.Keys must be set, and only one
// goroutine may call it.
func (h *Handle) CountSuperseded(ctx context.Context) (changed bool, _ error) {
	seg, _, ok := h.retainForQuery()
	if !ok {
		return false, nil
	}
	defer seg.Release()
	count, err := h.Keys.Index().CountSuperseded(seg, h.supersededCount)
	if errors.Is(err, segment.ErrClosed) {
		if seg, err = h.set.OpenMapped(ctx, h); err == nil {
			defer seg.Release()
			count, err = h.Keys.Index().CountSuperseded(seg, h.supersededCount)
		}
	}
	if err != nil {
		return false, err
	}
	h.supersededCount = count
	visible := uint64(seg.NumDocs()) - count.Rows
	previous := h.visibleRows.Swap(&visible)
	return previous == nil || *previous != visible, nil
}

// BehindMessage returns the error message for a partition that is still catching up.
func (h *Handle) BehindMessage() string {
	return fmt.Sprintf("partition %d of table %q is still catching up after replaying its rows", h.Partition, h.Table)
}

// StorageClass returns the storage class of the segment's object, or "" if unknown.
func (h *Handle) StorageClass() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.class
}

// Successor reports whether the segment is sealed, and returns the name of its successor if known.
func (h *Handle) Successor() (sealed bool, next string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stored.exists() || h.view != nil, h.next
}
