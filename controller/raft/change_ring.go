package raft

import (
	"slices"
	"sort"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// Limits on the recent changes that are buffered for watchers.
const (
	ringEntries = 8192
	ringChanges = 1 << 16
	// ringUnit converts inline rows and definitions of objects to a number of changes for the buffer's
	// size limit: every ringUnit bytes count as one change.
	ringUnit = 256
	// decodedFactor is how much larger a table definition is in memory than on the wire.
	decodedFactor = 8
	// The buffer holds no more changes of segments than the state has segments, because a snapshot is then
	// as cheap as a replay. Its memory thus follows the cluster's size. minRingSegments is the lower limit.
	minRingSegments = 2 * maxChangesPerEvent
)

// entry holds the changes that one command made.
type entry struct {
	index   uint64
	changes []*pb.Change
	before  []*pb.Segment // previous version of each updated segment, indexed like changes
}

// changeRing buffers all changes after index floor, in order.
type changeRing struct {
	floor    uint64
	entries  []entry
	changes  int // buffer size in changes: the sum of weight over all entries
	segments int // how many of the buffered changes are of segments
	evicted  int // weight of the evicted entries that the array of entries may still refer to
}

// add appends a command's changes and evicts the oldest entries that exceed the limits. The newest
// entry is never evicted for exceeding them. segments is the number of segments in the state.
func (r *changeRing) add(index uint64, changes []*pb.Change, before []*pb.Segment, segments int) {
	if len(changes) == 0 {
		return
	}
	r.entries = append(r.entries, entry{index, changes, before})
	r.changes += weight(changes, before)
	r.segments += countSegments(changes)
	for len(r.entries) > 1 && (len(r.entries) > ringEntries || r.changes > ringChanges || r.segments > max(segments, minRingSegments)) {
		oldest, n := r.entries[0], weight(r.entries[0].changes, r.entries[0].before)
		r.changes, r.evicted = r.changes-n, r.evicted+n
		r.segments -= countSegments(oldest.changes)
		r.floor, r.entries = oldest.index, r.entries[1:]
	}
	// Evicted entries cannot be cleared in place, because watchers read the array without a lock.
	if r.evicted > r.changes/4 {
		r.entries, r.evicted = slices.Clone(r.entries), 0
	}
}

func countSegments(changes []*pb.Change) (n int) {
	for _, c := range changes {
		if c.GetSegment() != nil {
			n++
		}
	}
	return n
}

// weight returns how much a list of changes counts towards the buffer's size limit: one per change,
// plus one per ringUnit bytes of inline rows, of rejected records, of delete bitmaps that have left the state, or of a definition.
func weight(changes []*pb.Change, before []*pb.Segment) int {
	n := len(changes)
	for _, c := range changes {
		size := len(c.GetWriteBlock().GetData()) + len(c.GetObject().GetDefinition())
		if c.GetTable() != nil || c.GetTableVersion() != nil || c.GetSchema() != nil {
			size += decodedFactor * proto.Size(c)
		}
		for _, r := range c.GetRejected().GetRecords() {
			size += len(r.Reason) + len(r.Sample)
		}
		if c.GetDeleted() { // earlier entries refer to the same bitmaps, and are evicted first
			size += int(state.SegmentBitmapBytes(c.GetSegment()))
		}
		n += size / ringUnit
	}
	for i, seg := range before {
		// Versions of a segment share their bitmaps, except after a merge of the oldest ones or a deep copy.
		const pointerBytes = 8
		old, next := seg.GetDeleteBitmaps(), changes[i].GetSegment().GetDeleteBitmaps()
		size := pointerBytes * len(old)
		if len(old) > 0 && len(next) > 0 && old[0] != next[0] {
			size += int(state.SegmentBitmapBytes(seg))
		}
		n += size / ringUnit
	}
	return n
}

// reset discards all buffered changes. The ring then covers only changes after index.
func (r *changeRing) reset(index uint64) { *r = changeRing{floor: index} }

// since returns the entries after index, which are immutable. ok is false if some have been
// evicted.
func (r *changeRing) since(index uint64) (news []entry, ok bool) {
	if index < r.floor {
		return nil, false
	}
	i := sort.Search(len(r.entries), func(i int) bool { return r.entries[i].index > index })
	return r.entries[i:len(r.entries):len(r.entries)], true
}
