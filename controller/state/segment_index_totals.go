package state

import (
	"cmp"
	"iter"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
)

// SegmentTotals counts the segments and bytes assigned to each server, and the row numbers in use.
// It is derived from the segments, so snapshots do not store it.
type SegmentTotals struct {
	// held is the number and size of the segments assigned to each instance, by table ID and
	// instance. Table ID 0 holds the sum over all tables.
	held sortedMap[Held]
	// stored is the number and size of the segments that are not retired, by table ID.
	stored sortedMap[Stored]
	// unsettled is the set of names of the segments that are moving, have no replica, or are served
	// by only some of their replicas.
	unsettled sortedMap[struct{}]
	// moving is the subset with replicas that are leaving. unassigned is the number of segments that have
	// no replica, by table ID.
	moving     sortedMap[struct{}]
	unassigned sortedMap[int]
	// rowNumberEnds holds the end of each segment's range of row numbers, by table ID and then in
	// descending order.
	rowNumberEnds sortedMap[uint64]
	// recordBytes is the sum of segmentRecordBytes and SegmentBitmapBytes by table ID, including retired segments and
	// dropped tables. Table ID 0 holds the sum over all tables.
	recordBytes sortedMap[int64]
	// bitmapBytes is the sum of SegmentBitmapBytes by table ID.
	bitmapBytes sortedMap[int64]
}

// countRecord updates recordBytes and bitmapBytes for a segment change. One argument may be nil.
func (t *SegmentTotals) countRecord(old, next *pb.Segment) {
	bitmaps := SegmentBitmapBytes(next) - SegmentBitmapBytes(old)
	table, records := key32(cmp.Or(next, old).GetTableId()), segmentRecordBytes(next)-segmentRecordBytes(old)+bitmaps
	addToSum(&t.recordBytes, table, records)
	addToSum(&t.recordBytes, key32(0), records)
	addToSum(&t.bitmapBytes, table, bitmaps)
}

// NextRowNumber returns a row number that is greater than those of all segments of a table.
func (t *SegmentTotals) NextRowNumber(tableID uint32) uint64 {
	for end := range valuesWithPrefix(t.rowNumberEnds, key32(tableID)) {
		return end
	}
	return 1
}

// rowNumberEnd returns the entry of rowNumberEnds for a segment that has row numbers. An empty
// segment takes one number, so that no two segments share an entry.
func rowNumberEnd(seg *pb.Segment) (key string, end uint64) {
	end = seg.FirstRowNumber + max(seg.Rows, 1)
	return key32(seg.TableId) + key64(^end), end
}

// Stored totals one replica of the segments of a table, except the retired ones.
type Stored struct {
	Segments int
	Bytes    int64
}

// store adds seg, which may be nil, to the totals of its table, or subtracts it if sign is -1.
func (t *SegmentTotals) store(seg *pb.Segment, sign int) {
	if seg == nil || seg.RetiredMicros != 0 {
		return
	}
	key := key32(seg.TableId)
	if old, _ := t.stored.Get(key); old.Segments+sign > 0 {
		t.stored.Set(key, Stored{old.Segments + sign, old.Bytes + int64(sign)*int64(seg.Bytes)})
	} else {
		t.stored.Delete(key)
	}
}

// Held totals the segments assigned to an instance.
type Held struct {
	Consuming, Sealed int
	Bytes             int64
}

// Held returns the totals of a table's segments that are assigned to an instance. tableID 0 means
// all tables. The totals are maintained incrementally, so that placement need not scan segments.
func (t *SegmentTotals) Held(tableID uint32, instance string) Held {
	h, _ := t.held.Get(key32(tableID) + instance)
	return h
}

// Holds iterates, in ID order, over the instances that hold segments of a table, with the totals of
// those segments.
func (t *SegmentTotals) Holds(tableID uint32) iter.Seq2[string, Held] {
	return func(yield func(string, Held) bool) {
		key := key32(tableID)
		for k, h := range entriesWithPrefix(t.held, key) {
			if !yield(k[len(key):], h) {
				return
			}
		}
	}
}

// segmentsNamed iterates over the segments whose names are in a set.
func segmentsNamed(names sortedMap[struct{}], segments *segmentIndex) iter.Seq[*pb.Segment] {
	return func(yield func(*pb.Segment) bool) {
		for name := range entriesWithPrefix(names, "") {
			if seg := segments.Get(name); seg != nil && !yield(seg) {
				return
			}
		}
	}
}

// NumUnsettled returns the number of segments that State.Unsettled yields.
func (t *SegmentTotals) NumUnsettled() int { return t.unsettled.Len() }

func isUnsettled(seg *pb.Segment) bool {
	return seg != nil && (len(seg.Leaving) > 0 || len(seg.Replicas) == 0 || len(seg.Serving) > 0 && len(seg.Serving) < len(seg.Replicas))
}

// updatePlacement maintains unsettled, moving and unassigned. Either argument may be nil.
func (t *SegmentTotals) updatePlacement(old, next *pb.Segment) {
	update := func(set *sortedMap[struct{}], was, is bool) {
		if is && !was {
			set.Set(next.Name, struct{}{})
		} else if was && !is {
			set.Delete(old.Name)
		}
	}
	update(&t.unsettled, isUnsettled(old), isUnsettled(next))
	update(&t.moving, len(old.GetLeaving()) > 0, len(next.GetLeaving()) > 0)
	if was, is := old != nil && len(old.Replicas) == 0, next != nil && len(next.Replicas) == 0; was != is {
		key := key32(cmp.Or(next, old).TableId)
		switch n, _ := t.unassigned.Get(key); {
		case is:
			t.unassigned.Set(key, n+1)
		case n > 1:
			t.unassigned.Set(key, n-1)
		default:
			t.unassigned.Delete(key)
		}
	}
}

// Update accounts for a segment change. Either argument may be nil.
func (t *SegmentTotals) Update(old, next *pb.Segment) {
	t.store(old, -1)
	t.store(next, 1)
	t.countRecord(old, next)
	t.updatePlacement(old, next)
	if was, is := old.GetFirstRowNumber() != 0, next.GetFirstRowNumber() != 0; is && !was {
		t.rowNumberEnds.Set(rowNumberEnd(next))
	} else if was && !is {
		key, _ := rowNumberEnd(old)
		t.rowNumberEnds.Delete(key)
	}
	if old != nil && next != nil && slices.Equal(old.Replicas, next.Replicas) && weigh(old) == weigh(next) {
		return
	}
	for _, id := range old.GetReplicas() {
		t.hold(old.TableId, id, weigh(old), -1)
	}
	for _, id := range next.GetReplicas() {
		t.hold(next.TableId, id, weigh(next), 1)
	}
}

func weigh(seg *pb.Segment) Held {
	if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
		return Held{Consuming: 1}
	}
	return Held{Sealed: 1, Bytes: int64(seg.Bytes)}
}

func (h Held) plus(o Held, sign int) Held {
	return Held{h.Consuming + sign*o.Consuming, h.Sealed + sign*o.Sealed, h.Bytes + int64(sign)*o.Bytes}
}

func (t *SegmentTotals) hold(tableID uint32, instance string, h Held, sign int) {
	for _, key := range []string{key32(tableID) + instance, key32(0) + instance} {
		old, _ := t.held.Get(key)
		if next := old.plus(h, sign); next != (Held{}) {
			t.held.Set(key, next)
		} else {
			t.held.Delete(key)
		}
	}
}

// Rebuild fills empty totals from all segments.
func (t *SegmentTotals) Rebuild(segments iter.Seq[*pb.Segment]) {
	sums := map[string]Held{}
	for seg := range segments {
		t.store(seg, 1)
		t.countRecord(nil, seg)
		t.updatePlacement(nil, seg)
		if seg.FirstRowNumber != 0 {
			t.rowNumberEnds.Set(rowNumberEnd(seg))
		}
		for _, id := range seg.Replicas {
			for _, table := range []uint32{seg.TableId, 0} {
				key := key32(table) + id
				sums[key] = sums[key].plus(weigh(seg), 1)
			}
		}
	}
	for key, h := range sums {
		t.held.Set(key, h)
	}
}
