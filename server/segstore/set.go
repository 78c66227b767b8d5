// Package segstore holds the segments of a server. Consumers and lifecycle tasks
// change the form of a segment through its Handle, and queries acquire reference-counted snapshots
// from the Set. The package also accounts for the memory of unbuilt segments, and limits the open ones.
//
// Lock order: Handle.mu, then openSet.mu, then the mutex of the block cache. Set.mu is
// never held together with them.
package segstore

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/instance"
)

// NewHandle returns an empty handle for seg. Queries find it only after Add.
func (s *Set) NewHandle(t *clusterview.Table, seg *pb.Segment, state string) *Handle {
	h := &Handle{
		Name: seg.Name, Table: t.Name, TableID: seg.TableId, Partition: seg.Partition, set: s,
		state: state, Opened: time.Now(), SeenInState: state != StateConsuming,
	}
	h.Durable.Store(seg.Status == pb.SegmentStatus_SEGMENT_DURABLE)
	return h
}

// Set holds a server's segment handles by name. It is safe for concurrent use.
type Set struct {
	// Memory is the budget that the handles are charged to.
	Memory Memory
	// Masks is an LRU cache that limits the total memory of all handles' delete masks.
	Masks *cache.Cache
	// Limits, Opener and OnChange are set before the first handle is added. OnChange is called, without
	// a lock, after a handle has been added or removed, or has changed without a task or a consumer.
	Limits   OpenLimits
	Opener   Opener
	OnChange func(instance.SegmentID)

	open openSet

	mu          sync.RWMutex
	m           map[string]*Handle
	byPartition map[instance.PartitionID]map[string]*Handle
	changed     chan struct{} // closed and replaced when a segment becomes queryable
	// RowWaiters counts the queries that wait for new rows. While it is positive, appends signal a
	// change too.
	RowWaiters atomic.Int32
}

// NewSet returns an empty set.
func NewSet() *Set {
	return &Set{
		Masks:  cache.New(resource.Process().Caches / 2),
		Limits: OpenLimits{Bytes: math.MaxInt64, Mappings: vfs.Mappings}, OnChange: func(instance.SegmentID) {},
		open: openSet{handles: map[*Handle]struct{}{}, remote: map[uint32]RemoteTotals{}},
		m:    map[string]*Handle{}, byPartition: map[instance.PartitionID]map[string]*Handle{}, changed: make(chan struct{}),
	}
}

// Get returns the handle of a segment, or nil.
func (s *Set) Get(name string) *Handle {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.m[name]
}

// Add registers a handle and wakes the queries that wait for segments.
func (s *Set) Add(h *Handle) {
	id := h.SegmentID()
	s.mu.Lock()
	if s.byPartition[id.PartitionID] == nil {
		s.byPartition[id.PartitionID] = map[string]*Handle{}
	}
	s.m[h.Name], s.byPartition[id.PartitionID][h.Name] = h, h
	s.signal()
	s.mu.Unlock()
	s.OnChange(id)
}

// Notify wakes the queries that wait for a segment.
func (s *Set) Notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.signal()
}

// NotifyRows wakes the queries that wait for new rows, if there are any.
func (s *Set) NotifyRows() {
	if s.RowWaiters.Load() > 0 {
		s.Notify()
	}
}

// NextChange returns a channel that is closed at the next notification.
func (s *Set) NextChange() <-chan struct{} {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.changed
}

func (s *Set) signal() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// Remove unregisters and drops the named handle, if it exists.
func (s *Set) Remove(name string) {
	s.mu.Lock()
	h := s.m[name]
	if h == nil {
		s.mu.Unlock()
		return
	}
	id := h.SegmentID()
	delete(s.m, name)
	if delete(s.byPartition[id.PartitionID], name); len(s.byPartition[id.PartitionID]) == 0 {
		delete(s.byPartition, id.PartitionID)
	}
	s.mu.Unlock()
	h.Drop()
	s.OnChange(id)
}

// OfPartition returns the handles of a partition, in no particular order.
func (s *Set) OfPartition(id instance.PartitionID) []*Handle {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Collect(maps.Values(s.byPartition[id]))
}

// HasPartition reports whether the set has a handle of a partition.
func (s *Set) HasPartition(id instance.PartitionID) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.byPartition[id] != nil
}

// All returns the handles, sorted by name. Periodic work must not call it; see instance.Unsettled.
func (s *Set) All() []*Handle {
	s.mu.RLock()
	out := slices.Collect(maps.Values(s.m))
	s.mu.RUnlock()
	slices.SortFunc(out, func(a, b *Handle) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Close drops all handles.
func (s *Set) Close() {
	for _, h := range s.All() {
		s.Remove(h.Name)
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

// Acquire pins all named segments. If any is unavailable, it pins none and returns a *MissingError.
// A segment that is still consuming counts as unavailable unless it is listed in open. The returned
// channel is closed at the next change, when a retry may succeed.
//
// Acquire does no I/O. For a closed segment it returns a placeholder, which has only the name and the
// position of its rows until OpenAcquired replaces it.
func (s *Set) Acquire(names, open []string) (segs []segment.Segment, grown <-chan struct{}, err error) {
	s.mu.RLock()
	handles := make([]*Handle, len(names))
	for i, n := range names {
		handles[i] = s.m[n]
	}
	grown = s.changed
	s.mu.RUnlock()
	segs = make([]segment.Segment, 0, len(names))
	var missing []string
	behind, now := "", time.Now()
	for i, h := range handles {
		if h == nil {
			missing = append(missing, names[i])
			continue
		}
		if h.Behind.Load() {
			missing, behind = append(missing, names[i]), h.BehindMessage()
			continue
		}
		h.markUsed(now)
		seg, live, ok := h.retainForQuery()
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
		ReleaseAll(segs)
		return nil, grown, &MissingError{missing, behind}
	}
	return segs, grown, nil
}

// ReleaseAll releases acquired segments.
func ReleaseAll(segs []segment.Segment) {
	for _, s := range segs {
		s.Release()
	}
}
