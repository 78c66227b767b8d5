package instance

import (
	"maps"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
)

// PartitionID identifies a partition of a table.
type PartitionID struct{ Table, Partition uint32 }

// SegmentID identifies a segment, which need not exist any more.
type SegmentID struct {
	PartitionID
	Name string
}

// IDOf returns the ID of seg.
func IDOf(seg *pb.Segment) SegmentID {
	return SegmentID{PartitionID{seg.TableId, seg.Partition}, seg.Name}
}

// Unsettled is the set of segments that may need attention. The reconcile loop, the health check and
// heartbeats look only at these, so their cost does not depend on how many segments a server holds.
// It is safe for concurrent use.
//
// A segment joins the set when its record or its table's definition changes, or when it is marked.
// It leaves when the reconcile loop finds nothing to do or to wait for.
type Unsettled struct {
	view *clusterview.View

	mu     sync.Mutex
	seen   *clusterview.State   // the state whose changes are in marked
	clock  uint64               // counts the calls of List
	marked map[SegmentID]uint64 // the clock at each segment's latest mark
}

func newUnsettled(view *clusterview.View) *Unsettled {
	return &Unsettled{view: view, seen: &clusterview.State{}, marked: map[SegmentID]uint64{}}
}

// Worklist is a snapshot of the unsettled segments. Every other segment is settled as of State.
type Worklist struct {
	State    *clusterview.State
	Segments []WorkItem
	clock    uint64
}

// WorkItem is an unsettled segment.
type WorkItem struct {
	SegmentID
	markedAt uint64
}

// MarkedSince reports whether the segment was marked after an earlier list was taken.
func (w WorkItem) MarkedSince(earlier Worklist) bool { return w.markedAt >= earlier.clock }

// Mark adds a segment to the set. It does not wake the reconcile loop.
func (u *Unsettled) Mark(id SegmentID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.marked[id] = u.clock
}

func (u *Unsettled) markTable(t *clusterview.Table) {
	for _, seg := range t.Segments {
		u.marked[IDOf(seg)] = u.clock
	}
}

// List returns the latest cluster state with its unsettled segments, in no particular order.
func (u *Unsettled) List() Worklist {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.follow(u.view.State())
	u.clock++
	list := Worklist{State: u.seen, Segments: make([]WorkItem, 0, len(u.marked)), clock: u.clock}
	for id, at := range u.marked {
		list.Segments = append(list.Segments, WorkItem{id, at})
	}
	return list
}

// follow marks the segments that the changes up to st concern.
func (u *Unsettled) follow(st *clusterview.State) {
	if st == u.seen {
		return
	}
	for was, is := range st.Changed(u.seen) {
		if is == nil {
			is = was
		}
		u.marked[IDOf(is)] = u.clock
	}
	if st.TablesVersion != u.seen.TablesVersion {
		for id, t := range st.Tables {
			if was := u.seen.Tables[id]; was != nil && isRedefined(was, t) {
				u.markTable(t)
			}
		}
	}
	u.seen = st
}

// isRedefined reports whether a change of a table can affect all of its segments.
func isRedefined(was, is *clusterview.Table) bool {
	if was.Def == nil || is.Def == nil {
		return was.Def != is.Def
	}
	return was.Def.Version != is.Def.Version || TableLocked(was) != TableLocked(is)
}

// Settle removes segments that were found settled as of list, unless they have been marked since.
// It returns the number of segments that remain.
func (u *Unsettled) Settle(list Worklist, settled []SegmentID) int {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, id := range settled {
		if u.marked[id] < list.clock {
			delete(u.marked, id)
		}
	}
	// A map keeps its capacity, which also determines the cost of iterating over it.
	if len(settled) > len(u.marked)/4 {
		u.marked = maps.Collect(maps.All(u.marked))
	}
	return len(u.marked)
}
