// Package segstore holds the segments that are open on a server. Consumers and lifecycle tasks
// change the form of a segment through its Handle, and queries acquire reference-counted snapshots
// from the Set. The package also accounts for the memory of unbuilt segments.
//
// Lock order: Handle.mu, then EncryptedFile.mu. Set.mu is never held together with either.
package segstore

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
)

// NewHandle returns an empty handle for seg. Queries find it only after Add.
func (s *Set) NewHandle(t *clusterview.Table, seg *pb.Segment, state string) *Handle {
	return &Handle{
		Name: seg.Name, Table: t.Name, TableID: seg.TableId, Partition: seg.Partition, memory: &s.Memory, state: state,
		Opened: time.Now(), SeenInState: state != StateConsuming,
	}
}

// Set holds a server's segment handles by name. It is safe for concurrent use.
type Set struct {
	// Memory is the budget that the handles are charged to.
	Memory Memory

	mu      sync.RWMutex
	m       map[string]*Handle
	changed chan struct{} // closed and replaced when a segment becomes queryable
	// RowWaiters counts the queries that wait for new rows. While it is positive, appends signal a
	// change too.
	RowWaiters atomic.Int32
}

// NewSet returns an empty set.
func NewSet() *Set {
	return &Set{m: map[string]*Handle{}, changed: make(chan struct{})}
}

// Get returns the handle of a segment, or nil.
func (s *Set) Get(name string) *Handle {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.m[name]
}

// Add registers a handle and wakes the queries that wait for segments.
func (s *Set) Add(h *Handle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.m[h.Name] = h
	s.signal()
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
	delete(s.m, name)
	s.mu.Unlock()
	if h != nil {
		h.Drop()
	}
}

// All returns the handles, sorted by name.
func (s *Set) All() []*Handle {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := make([]*Handle, 0, len(s.m))
	for _, h := range s.m {
		out = append(out, h)
	}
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
	behind := ""
	for i, h := range handles {
		if h == nil {
			missing = append(missing, names[i])
			continue
		}
		if h.Behind.Load() {
			missing, behind = append(missing, names[i]), h.BehindMessage()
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
