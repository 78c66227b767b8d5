package state

import (
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Segment files are immutable, so DELETE and UPDATE add delete bitmaps (pb.DeleteBitmap) to the
// segment's metadata. Each bitmap carries its log index, so that older snapshots still see the
// rows. A merge removes them physically.

const (
	// maxDeleteBitmapBytes limits the size of the delete bitmaps that one commit adds to a table,
	// because they are stored in the Raft log and the cluster state.
	maxDeleteBitmapBytes = 16 << 20
	// A segment's delete bitmaps are merged when they are older than deleteBitmapRetention or their
	// number reaches maxDeleteBitmaps, because every node keeps a record of each. Merging
	// invalidates older snapshots.
	deleteBitmapRetention = 24 * time.Hour
	maxDeleteBitmaps      = 1000
)

// markDeleted deletes rows. It returns a conflict if a row was deleted or its segment replaced
// concurrently, or if a purge has reserved the segment.
func (t *tx) markDeleted(tab *pb.Table, deletes []*pb.SegmentRows) error {
	size := 0
	for _, d := range deletes {
		if size += len(d.Rows); size > maxDeleteBitmapBytes {
			return apierr.Invalid("table %q: the transaction deletes too many non-adjacent rows: the delete bitmap exceeds %d MiB",
				tab.Name, maxDeleteBitmapBytes>>20)
		}
	}
	deletes, err := uniteBySegment(deletes)
	if err != nil || len(deletes) == 0 {
		return err
	}
	written, reserved := t.written(tab.Id), t.reservedSegments(tab.Id)
	for _, d := range deletes {
		if reserved[d.Segment] {
			return apierr.Conflict("table %q: a purge is rewriting segment %s", tab.Name, d.Segment)
		}
		seg, err := t.chosenSegment(tab, d)
		if err != nil {
			return err
		}
		rows, err := checkLive(seg, d)
		if err != nil {
			return err
		}
		if !rows.IsEmpty() {
			t.addDeleteBitmap(seg, rows, written)
		}
	}
	return nil
}

// uniteBySegment returns one entry for each segment. A transaction sends one for each statement, and
// each entry costs as much as all bitmaps of its segment. The oldest version is valid for the whole
// union, because a row that a later statement saw had not been deleted in between.
func uniteBySegment(deletes []*pb.SegmentRows) (out []*pb.SegmentRows, _ error) {
	bySegment := map[string][]*pb.SegmentRows{}
	for _, d := range deletes {
		if bySegment[d.Segment] = append(bySegment[d.Segment], d); len(bySegment[d.Segment]) == 1 {
			out = append(out, d)
		}
	}
	for i, first := range out {
		if len(bySegment[first.Segment]) == 1 {
			continue
		}
		all, version := roaring.New(), first.Version
		for _, d := range bySegment[first.Segment] {
			rows, err := clusterstate.ParseDeleteBitmap(d.Rows)
			if err != nil {
				return nil, apierr.Invalid("segment %s: invalid delete bitmap: %v", d.Segment, err)
			}
			if all.Intersects(rows) {
				return nil, apierr.Conflict("segment %s: the transaction deletes some of the rows twice", d.Segment)
			}
			all.Or(rows)
			version = min(version, d.Version)
		}
		out[i] = &pb.SegmentRows{Segment: first.Segment, Rows: clusterstate.EncodeDeleteBitmap(all), Version: version}
	}
	return out, nil
}

// chosenSegment returns the segment that holds rows that a transaction has read or deleted. It
// returns a conflict if the segment has since been replaced.
func (s *State) chosenSegment(tab *pb.Table, d *pb.SegmentRows) (*pb.Segment, error) {
	seg := s.Segment(d.Segment)
	if seg == nil || seg.TableId != tab.Id || !clusterstate.Visible(seg) {
		return nil, apierr.Conflict("table %q: segment %s was replaced by a concurrent write", tab.Name, d.Segment)
	}
	return seg, nil
}

// recordsLateRows reports whether w only deletes rows from a table that ingests a stream and
// accepts no SQL writes. Such deletes come from servers. In an upsert or dedup table, one row can
// hide another row with the same key. When the segment of the winning row is deleted, a server
// marks the hidden row as deleted so that it does not reappear.
func (t *tx) recordsLateRows(tab *pb.Table, w *pb.TableWrites) bool {
	return len(w.Deletes) > 0 && len(w.Blocks) == 0 && !w.Truncate && t.streamOnly(tab) && t.Counterpart(tab) == nil
}

// blockDeletes holds rows that one transaction both inserted and deleted.
type blockDeletes struct {
	sets     []*pb.SegmentRows
	firstSeq uint64 // sequence number of the block's first row, once assigned
}

// splitDeletes separates the deletes in w into those that target existing segments and, by block ID, those that
// target rows that w itself inserts.
func splitDeletes(w *pb.TableWrites) (old []*pb.SegmentRows, fresh map[string]*blockDeletes) {
	if len(w.Deletes) == 0 {
		return nil, nil
	}
	inserted := make(map[string]bool, len(w.Blocks))
	for _, b := range w.Blocks {
		inserted[b.Id] = true
	}
	fresh = map[string]*blockDeletes{}
	for _, d := range w.Deletes {
		switch block := fresh[d.Segment]; {
		case !inserted[d.Segment]:
			old = append(old, d)
		case block == nil:
			fresh[d.Segment] = &blockDeletes{sets: []*pb.SegmentRows{d}}
		default:
			block.sets = append(block.sets, d)
		}
	}
	return old, fresh
}

// resolveBlockDeletes handles deletes of rows that an earlier command of the same transaction
// inserted. Such deletes identify rows by write block, and resolveBlockDeletes converts them to
// positions in a segment. An entry that it cannot convert keeps the block ID as its segment name, which markDeleted rejects.
func (t *tx) resolveBlockDeletes(tab *pb.Table, deletes []*pb.SegmentRows) ([]*pb.SegmentRows, error) {
	if !slices.ContainsFunc(deletes, func(d *pb.SegmentRows) bool { return t.Segment(d.Segment) == nil }) {
		return deletes, nil
	}
	out, err := uniteBySegment(deletes)
	if err != nil {
		return nil, err
	}
	firstSeqs := map[string]uint64{}
	for b := range t.TableBlocks(tab.Id) {
		if b.TimeMicros == t.cmd.TimeMicros {
			firstSeqs[b.Id] = b.FirstSeq
		}
	}
	for i, d := range out {
		firstSeq, isBlock := firstSeqs[d.Segment]
		if !isBlock {
			continue
		}
		rows, err := clusterstate.ParseDeleteBitmap(d.Rows)
		if seg := t.segmentAt(tab.Id, firstSeq); err == nil && seg != nil {
			rows = roaring.AddOffset64(rows, int64(firstSeq-seg.FirstSeq))
			out[i] = &pb.SegmentRows{Segment: seg.Name, Rows: clusterstate.EncodeDeleteBitmap(rows), Version: t.Index}
		}
	}
	return out, nil
}

// segmentAt returns the segment that holds, or will hold, the row with the given sequence number.
func (s *State) segmentAt(table uint32, seq uint64) (found *pb.Segment) {
	for seg := range s.PartitionSegments(table, s.bucketPartition(table, schema.BucketOfSeq(seq))) {
		if seg.Load == 0 && clusterstate.Visible(seg) && seg.FirstSeq <= seq && (found == nil || seg.FirstSeq >= found.FirstSeq) {
			found = seg
		}
	}
	return found
}

// deleteNewRows deletes rows inserted by this commit. They use up sequence numbers but are never
// visible.
func (t *tx) deleteNewRows(tab *pb.Table, deletes map[string]*blockDeletes) error {
	if len(deletes) == 0 {
		return nil
	}
	bySegment := map[string]*roaring.Bitmap{}
	for _, id := range slices.Sorted(maps.Keys(deletes)) { // all replicas must report the same error
		block := deletes[id]
		seg := t.writeSegment(tab.Id, schema.BucketOfSeq(block.firstSeq))
		for _, d := range block.sets {
			rows, err := clusterstate.ParseDeleteBitmap(d.Rows)
			if err != nil || seg == nil {
				return apierr.Invalid("table %q: invalid delete bitmap for block %s: %v", tab.Name, id, err)
			}
			if bySegment[seg.Name] == nil {
				bySegment[seg.Name] = roaring.New()
			}
			bySegment[seg.Name].Or(roaring.AddOffset64(rows, int64(block.firstSeq-seg.FirstSeq)))
		}
	}
	written := t.written(tab.Id)
	for _, name := range slices.Sorted(maps.Keys(bySegment)) {
		t.addDeleteBitmap(t.Segment(name), bySegment[name], written)
	}
	return nil
}

// checkLive parses the bitmap of row numbers in d. It returns a conflict if any of those rows was
// deleted after the transaction's snapshot, whose log index is d.Version.
func checkLive(seg *pb.Segment, d *pb.SegmentRows) (*roaring.Bitmap, error) {
	rows, err := clusterstate.ParseDeleteBitmap(d.Rows)
	switch {
	case err != nil:
		return nil, apierr.Invalid("segment %s: invalid delete bitmap: %v", seg.Name, err)
	case rows.IsEmpty():
		return rows, nil
	case seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING || uint64(rows.Maximum()) < clusterstate.SeqCount(seg):
	case schema.IsWritePartition(seg.Partition):
		// The row number is past the end of the sealed segment. The transaction read the row from a
		// replica that had not yet learned that the segment was sealed.
		return nil, apierr.Conflict("cannot delete rows: segment %s was sealed concurrently, and row %d is now in the next segment", seg.Name, rows.Maximum())
	default:
		return nil, apierr.Invalid("invalid delete bitmap: segment %s has no row %d", seg.Name, rows.Maximum())
	}
	for _, old := range seg.DeleteBitmaps {
		if old.Index <= d.Version {
			continue // the transaction's snapshot already includes these deletes
		}
		gone, err := clusterstate.OpenDeleteBitmap(old)
		if err != nil {
			return nil, err
		}
		if gone.Intersects(rows) {
			return nil, apierr.Conflict("segment %s: some of the rows were deleted by a concurrent write", seg.Name)
		}
	}
	return rows, nil
}

// checkReadSet returns a conflict if another transaction has deleted rows on which the commit
// depends.
func (t *tx) checkReadSet(tab *pb.Table, readRows []*pb.SegmentRows) error {
	for _, d := range readRows {
		seg, err := t.chosenSegment(tab, d)
		if err != nil {
			return err
		}
		if n := len(seg.DeleteBitmaps); n > 0 && seg.DeleteBitmaps[n-1].Index == t.Index {
			seg = clusterstate.ShallowCopy(seg)
			seg.DeleteBitmaps = seg.DeleteBitmaps[:n-1]
		}
		if _, err := checkLive(seg, d); err != nil {
			return err
		}
	}
	return nil
}

// addDeleteBitmap adds a delete bitmap at the current index and merges old bitmaps. written is the number of
// rows that have been committed to the table.
func (t *tx) addDeleteBitmap(seg *pb.Segment, rows *roaring.Bitmap, written uint64) {
	seg = clusterstate.ShallowCopy(seg) // watchers keep many versions of the segment, which must share their bitmaps
	n := 0
	for n < len(seg.DeleteBitmaps) && t.cmd.TimeMicros-seg.DeleteBitmaps[n].TimeMicros > deleteBitmapRetention.Microseconds() {
		n++
	}
	if len(seg.DeleteBitmaps) >= maxDeleteBitmaps {
		n = max(n, len(seg.DeleteBitmaps)/2)
	}
	sets := slices.Clone(seg.DeleteBitmaps[n:])
	if n > 1 {
		last := seg.DeleteBitmaps[n-1]
		t.expireBefore(&pb.TableHistory{TableId: seg.TableId, FromIndex: last.Index, FromMicros: last.TimeMicros, Written: last.Written})
		sets = slices.Insert(sets, 0, newDeleteBitmap(unionOf(seg.DeleteBitmaps[:n]), last))
		sets[0].Merged = true
	} else if n == 1 {
		sets = slices.Insert(sets, 0, seg.DeleteBitmaps[0])
	}
	earlier := -1                                            // the transaction's latest change of the segment
	if n := len(sets); n > 0 && sets[n-1].Index == t.Index { // merge with earlier deletes of the same transaction
		current := t.Segment(seg.Name)
		earlier = slices.IndexFunc(t.changes, func(c *pb.Change) bool { return c.GetSegment() == current })
		rows = roaring.Or(rows, unionOf(sets[n-1:]))
		sets = sets[:n-1]
	}
	seg.DeleteBitmaps = append(sets, newDeleteBitmap(rows, &pb.DeleteBitmap{Index: t.Index, TimeMicros: t.cmd.TimeMicros, Written: written}))
	t.setSegment(seg)
	if last := len(t.changes) - 1; earlier >= 0 { // do not keep a copy of the bitmap for each command of a batch
		t.changes[earlier] = t.changes[last]
		t.changes, t.before = t.changes[:last], t.before[:last]
	}
}

// newDeleteBitmap encodes rows as a delete bitmap, copying the log index, timestamp and other
// metadata from at.
func newDeleteBitmap(rows *roaring.Bitmap, at *pb.DeleteBitmap) *pb.DeleteBitmap {
	raw := clusterstate.EncodeDeleteBitmap(rows)
	return &pb.DeleteBitmap{Index: at.Index, TimeMicros: at.TimeMicros, Written: at.Written, Merged: at.Merged, Count: rows.GetCardinality(), Rows: raw}
}

// unionOf returns the union of delete bitmaps. They were validated when they were stored, so
// decoding is not expected to fail.
func unionOf(sets []*pb.DeleteBitmap) *roaring.Bitmap {
	out, err := clusterstate.UnionDeleteBitmaps(sets)
	if err != nil {
		return roaring.New()
	}
	return out
}

// carryDeletes removes the deletes that refer to rows past the end of a newly sealed segment. In a
// partition that SQL writes to, those rows belong to the next segment, so the deletes are
// transferred to it.
func (t *tx) carryDeletes(ended, next *pb.Segment) {
	if len(ended.DeleteBitmaps) == 0 || next == nil {
		return
	}
	first := ended.Rows // position of next's first row, relative to the start of ended
	if schema.IsWritePartition(ended.Partition) {
		// Use sequence numbers instead of the row count, because lost writes can leave a gap
		// between the two segments.
		first = next.FirstSeq - ended.FirstSeq
	}
	var stay, pass []*pb.DeleteBitmap
	moved := false
	for _, s := range ended.DeleteBitmaps {
		rows := unionOf([]*pb.DeleteBitmap{s})
		// A few kilobytes of runs can hold billions of rows, so the rows must not be visited one by one.
		behind := roaring.AddOffset64(rows, -int64(first)) // drops the rows before first
		rows.RemoveRange(ended.Rows, 1<<32)
		if !rows.IsEmpty() {
			stay = append(stay, newDeleteBitmap(rows, s))
		}
		// Transfer the deletes only for SQL writes. In a stream partition, the next segment may
		// have different rows at these positions, for example after an offset gap.
		if moved = moved || !behind.IsEmpty(); !behind.IsEmpty() && schema.IsWritePartition(ended.Partition) {
			pass = append(pass, newDeleteBitmap(behind, s))
		}
	}
	if !moved {
		return
	}
	ended, next = clone(ended), clone(next)
	ended.DeleteBitmaps, next.DeleteBitmaps = stay, pass
	t.setSegment(ended)
	t.setSegment(next)
}

// checkRowsExist fails if a row was updated or deleted between being read and being locked.
func (t *tx) checkRowsExist(locks []*pb.Lock) error {
	for _, l := range locks {
		if l.Segment == "" {
			continue
		}
		tab := t.Table(l.TableId)
		if tab == nil {
			return apierr.NotFound("table with id %d does not exist", l.TableId)
		}
		if err := t.checkReadSet(tab, []*pb.SegmentRows{{Segment: l.Segment, Rows: l.Rows}}); err != nil {
			return err
		}
	}
	return nil
}
