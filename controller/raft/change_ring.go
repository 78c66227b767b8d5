package raft

import (
	"slices"
	"sort"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Limits on the recent changes that are buffered for watchers.
const (
	ringEntries = 8192
	ringChanges = 1 << 16
	// ringUnit converts inline rows and definitions of objects to a number of changes for the buffer's
	// size limit: every ringUnit bytes count as one change.
	ringUnit = 256
)

// entry holds the changes that one command made.
type entry struct {
	index   uint64
	changes []*pb.Change
	before  []*pb.Segment // previous version of each updated segment, indexed like changes
}

// changeRing buffers all changes after index floor, in order.
type changeRing struct {
	floor   uint64
	entries []entry
	changes int // buffer size in changes: the sum of weight over all entries
	evicted int // weight of the evicted entries that the array of entries may still hold
}

// add appends a command's changes and evicts the oldest entries that exceed the limits. The newest
// entry is never evicted for exceeding them.
func (r *changeRing) add(index uint64, changes []*pb.Change, before []*pb.Segment) {
	if len(changes) == 0 {
		return
	}
	// A command's changes must fit in one message. Otherwise watchers reload the whole state.
	if len(changes) > maxChangesPerEvent && proto.Size(&pb.WatchEvent{Changes: changes}) > api.MaxMessageBytes/2 {
		r.reset(index)
		return
	}
	r.entries = append(r.entries, entry{index, changes, before})
	r.changes += weight(changes)
	drop := 0
	for len(r.entries)-drop > 1 && (len(r.entries)-drop > ringEntries || r.changes > ringChanges) {
		w := weight(r.entries[drop].changes)
		r.changes, r.evicted = r.changes-w, r.evicted+w
		r.floor = r.entries[drop].index
		drop++
	}
	r.entries = r.entries[drop:]
	if r.evicted > ringChanges { // watchers may still read the evicted entries, so they cannot be cleared
		r.entries, r.evicted = slices.Clone(r.entries), 0
	}
}

// weight returns how much a list of changes counts towards the buffer's size limit: one per change,
// plus one per ringUnit bytes of inline rows, of rejected records or of an object's definition.
func weight(changes []*pb.Change) int {
	n := len(changes)
	for _, c := range changes {
		size := len(c.GetWriteBlock().GetData()) + len(c.GetObject().GetDefinition())
		for _, r := range c.GetRejected().GetRecords() {
			size += len(r.Reason) + len(r.Sample)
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
