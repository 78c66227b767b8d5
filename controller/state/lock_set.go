package state

import (
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// A session can hold a lock in every segment of a table, and all commits wait while a command is applied. The
// types in this file therefore index locks, so that a command compares only locks on the same object.

// lockSet indexes the locks that a session wants.
type lockSet struct {
	byTable  map[uint32][]*comparedLock
	byTarget map[lockTarget][]*comparedLock
}

// comparedLock is a lock that is compared with many others.
type comparedLock struct {
	*pb.Lock
	parsed *roaring.Bitmap // Rows, parsed on first use
	steps  int             // the work of passing this lock to lockSet.conflicts; see maxDeadlockSteps
}

func (l *comparedLock) rows() *roaring.Bitmap {
	if l.parsed == nil {
		l.parsed = parseRows(l.Rows)
	}
	return l.parsed
}

// lockTarget is an advisory key, a table or a segment.
type lockTarget struct {
	lockObject
	segment string
}

func newLockSet(locks []*pb.Lock) *lockSet {
	s := &lockSet{map[uint32][]*comparedLock{}, map[lockTarget][]*comparedLock{}}
	for _, lock := range locks {
		l, target := &comparedLock{Lock: lock}, lockTarget{objectOf(lock), lock.Segment}
		s.byTable[l.TableId], s.byTarget[target] = append(s.byTable[l.TableId], l), append(s.byTarget[target], l)
	}
	return s
}

// conflictsWithAny reports whether a lock of the set conflicts with one in held.
func (s *lockSet) conflictsWithAny(held []*pb.Lock) bool {
	return slices.ContainsFunc(held, func(l *pb.Lock) bool { return s.conflicts(&comparedLock{Lock: l}) })
}

// conflicts reports whether a lock of the set conflicts with held.
func (s *lockSet) conflicts(held *comparedLock) bool {
	const bytesPerStep = 64
	conflicts := func(l *comparedLock) bool {
		held.steps += min(len(held.Rows), len(l.Rows)) / bytesPerStep
		return locksConflict(held, l)
	}
	if held.steps++; held.TableMode != 0 {
		held.steps += len(s.byTable[held.TableId])
		return slices.ContainsFunc(s.byTable[held.TableId], conflicts)
	}
	return slices.ContainsFunc(s.byTarget[lockTarget{objectOf(held.Lock), ""}], conflicts) ||
		held.Segment != "" && slices.ContainsFunc(s.byTarget[lockTarget{objectOf(held.Lock), held.Segment}], conflicts)
}

// lockedRows holds row locks of one table. A nil *lockedRows has no locks.
type lockedRows struct {
	bySegment map[string][]*pb.Lock
	unions    map[string]*roaring.Bitmap // the rows of bySegment, parsed on first use
	// firstMove is the earliest log index at which a locked segment may have been replaced, or MaxUint64.
	firstMove uint64
}

// rowLocks returns the row locks that other sessions hold and that keep accepts, by table ID.
func (ls *lockTable) rowLocks(except lockOwner, segmentByName func(string) *pb.Segment, keep func(*pb.Lock) bool) map[uint32]*lockedRows {
	tables := map[uint32]*lockedRows{}
	for _, other := range ls.otherSessions(except) {
		for _, l := range other.Held {
			if l.Segment == "" || !keep(l) {
				continue
			}
			if tables[l.TableId] == nil {
				tables[l.TableId] = &lockedRows{map[string][]*pb.Lock{}, map[string]*roaring.Bitmap{}, math.MaxUint64}
			}
			tables[l.TableId].add(l, segmentByName)
		}
	}
	return tables
}

func (r *lockedRows) add(l *pb.Lock, segmentByName func(string) *pb.Segment) {
	if r.bySegment[l.Segment] == nil {
		if seg := segmentByName(l.Segment); seg == nil {
			r.firstMove = 0
		} else if !clusterstate.Visible(seg) {
			r.firstMove = min(r.firstMove, seg.RetiredIndex)
		}
	}
	r.bySegment[l.Segment] = append(r.bySegment[l.Segment], l)
}

// mayHaveMovedTo reports whether a split or a task, such as a merge, may have moved locked rows to seg, which may be
// nil. Their new positions are unknown, so the locks then cover all rows of seg.
func (r *lockedRows) mayHaveMovedTo(seg *pb.Segment) bool {
	reason := seg.GetEndReason()
	return r != nil && (reason == clusterstate.SplitEndReason || reason == "task") && seg.VisibleIndex >= r.firstMove
}

// mayInclude reports whether some of the given rows may be locked.
func (r *lockedRows) mayInclude(list []*pb.SegmentRows, segmentByName func(string) *pb.Segment) bool {
	return r != nil && slices.ContainsFunc(list, func(d *pb.SegmentRows) bool {
		return r.mayHaveMovedTo(segmentByName(d.Segment)) || r.bySegment[d.Segment] != nil && r.union(d.Segment).Intersects(parseRows(d.Rows))
	})
}

func (r *lockedRows) union(segment string) *roaring.Bitmap {
	if r.unions[segment] == nil {
		var sets []*roaring.Bitmap
		for _, l := range r.bySegment[segment] {
			sets = append(sets, parseRows(l.Rows))
		}
		r.unions[segment] = roaring.FastOr(sets...)
	}
	return r.unions[segment]
}

// parseRows decodes a set of row numbers. A damaged set is rejected elsewhere, and counts as empty here.
func parseRows(raw []byte) *roaring.Bitmap {
	rows, err := clusterstate.ParseDeleteBitmap(raw)
	if err != nil {
		return roaring.New()
	}
	return rows
}
