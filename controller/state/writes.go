package state

import (
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Rows written with SQL go to a table's buckets, each of which is a special write partition. They
// are written in blocks, which are either uploaded to the deep store first (upload_leases.go) or
// inlined in the commit (inline_writes.go). The commit assigns each block its row sequence numbers, which are also the
// partition's offsets.
//
// The state therefore knows the partition's exact content and can end the consuming segment itself,
// as it does on a schema change. A block is dropped once its segment is in the deep store.

// blockKey orders blocks by table and first row.
func blockKey(tableID uint32, firstSeq uint64) string {
	return key32(tableID) + key64(firstSeq)
}

// TableBlocks iterates, in row order, over a table's committed blocks whose rows are not in the
// deep store yet.
func (s *State) TableBlocks(tableID uint32) iter.Seq[*pb.WriteBlock] {
	return valuesWithPrefix(s.blocks, key32(tableID))
}

// BucketBlocks is like TableBlocks, but covers one bucket (partition of SQL writes), starting at
// the row sequence number from. A sequence number encodes its bucket.
func (s *State) BucketBlocks(tableID uint32, from uint64) iter.Seq[*pb.WriteBlock] {
	return func(yield func(*pb.WriteBlock) bool) {
		for _, b := range entriesFrom(s.blocks, blockKey(tableID, from)) {
			if b.TableId != tableID || schema.Bucket(b.Bucket) != schema.BucketOfSeq(from) || !yield(b) {
				return
			}
		}
	}
}

// NextSeq returns the sequence number that the next row written to a bucket (write partition) will
// get.
func (s *State) NextSeq(tableID uint32, b schema.Bucket) uint64 {
	return clusterstate.NextSeq(b, s.Partition(tableID, s.bucketPartition(tableID, b)))
}

// commitWrites atomically publishes the writes of transactions. It is idempotent.
func (t *tx) commitWrites(c *pb.CommitWrites) error {
	if t.writers.Deduplicate(t.entry(), c) {
		return nil
	}
	if err := t.requests.Claim(t.entry(), c.Request); err != nil {
		return err
	}
	if done, err := t.beginCommit(c); done || err != nil {
		return err
	}
	if err := t.locks.CheckCommit(t.entry(), c, t.Table, t.Segment, t.checkReadSet); err != nil {
		return err
	}
	for _, limit := range c.DriftLimits {
		if t.Partition(limit.TableId, clusterstate.WritePartition).GetSumDrift()-limit.Seen > limit.Allowed && t.Table(limit.TableId) != nil {
			return api.Errorf(clusterstate.CodeSumsDrifted,
				"table %q: together with concurrent writes, the rows might overflow a column with the strategy INCREMENT", t.Table(limit.TableId).Name)
		}
	}
	for _, w := range c.Tables {
		if err := t.write(w); err != nil {
			return err
		}
	}
	return t.commitFileRecord(c)
}

// IsRepeated reports whether applying c would write nothing, because its number, request key or token is known.
func (s *State) IsRepeated(c *pb.CommitWrites) bool {
	_, hasKey := s.requests.byKey.Get(string(c.Request.GetKey()))
	_, hasToken := s.commits.ByToken(c.Info.GetToken())
	return s.writers.Has(c) || hasKey || hasToken && !FromStream(c)
}

// write validates and applies a commit's changes to one table.
func (t *tx) write(w *pb.TableWrites) error {
	tab := t.Table(w.TableId)
	switch {
	case tab == nil:
		return apierr.NotFound("table with id %d does not exist", w.TableId)
	case t.recordsLateRows(tab, w):
		return t.markDeleted(tab, w.Deletes)
	case t.streamOnly(tab):
		return apierr.Invalid("table %q is populated from a stream and does not accept writes", tab.Name)
	case tab.Disabled.GetCode() == clusterstate.TableLocked:
		return apierr.Conflict("%s", clusterstate.Locked(tab.Name, tab.Disabled))
	case tab.Disabled != nil:
		return apierr.Conflict("table %q is disabled", tab.Name)
	case tab.Temporal && (w.Truncate && w.Rollback == 0 || len(w.Deletes) > 0):
		// The statement was planned before ADD SYSTEM VERSIONING, and succeeds if it is planned again.
		return apierr.Conflict("table %q has become temporal: its rows cannot be physically deleted", tab.Name)
	}
	if w.Horizon != nil {
		return t.moveHorizon(tab, w.Horizon)
	}
	if err := t.checkNotSwitching(tab, w); err != nil {
		return err
	}
	if err := checkReferrersKnown(tab, w); err != nil {
		return err
	}
	if err := t.checkColumnsKept(tab, w); err != nil {
		return err
	}
	if err := t.checkReadSet(tab, w.ReadRows); err != nil {
		return err
	}
	if err := t.keys.Check(tab, w.Keys, t.written(tab.Id)-t.own[tab.Id], t.Index); err != nil {
		return err
	}
	t.keys.Record(t.entry(), w, t.written(tab.Id))
	if w.Truncate && !tab.Temporal {
		t.truncate(tab)
		if tab.View != nil { // only REFRESH truncates a storage table
			t.recordReplacement(tab.Id)
		}
	}
	old, fresh := splitDeletes(w)
	old, err := t.resolveBlockDeletes(tab, old)
	if err != nil {
		return err
	}
	if err := t.markDeleted(tab, old); err != nil {
		return err
	}
	if tab.Temporal {
		if err := t.recordWrites(tab, w); err != nil {
			return err
		}
	}
	if len(w.Blocks) == 0 && len(w.OffsetRanges) == 0 {
		return nil
	}
	if err := t.appendBlocks(tab, w, fresh); err != nil {
		return err
	}
	return t.deleteNewRows(tab, fresh)
}

// checkColumnsKept rejects a commit that may replace a row by a version with fewer columns. An UPDATE
// that was planned before ADD COLUMN can read rows that were written afterward, and would reset
// their new column to its missing value.
func (t *tx) checkColumnsKept(tab *pb.Table, w *pb.TableWrites) error {
	oldest := tab.SchemaVersion
	for _, b := range w.Blocks {
		oldest = min(oldest, b.SchemaVersion)
	}
	if oldest == tab.SchemaVersion {
		return nil
	}
	for _, d := range w.Deletes {
		if t.Segment(d.Segment).GetSchemaVersion() > oldest {
			return columnsModified(tab)
		}
	}
	return nil
}

func columnsModified(tab *pb.Table) error {
	return apierr.Conflict("the columns of table %q were modified concurrently", tab.Name)
}

// appendBlocks adds the row blocks in w to a table. It assigns their row sequence numbers, and
// records their stream offsets. fresh lists the rows that the same transaction
// deleted from these blocks; appendBlocks sets each element's firstSeq.
func (t *tx) appendBlocks(tab *pb.Table, w *pb.TableWrites, fresh map[string]*blockDeletes) error {
	first := t.Partition(tab.Id, clusterstate.WritePartition)
	if !first.GetOpened() {
		return apierr.Conflict("table %q has no servers ready to accept rows yet", tab.Name)
	}
	first = clone(first)
	if err := t.advanceOffsets(tab, first, w); err != nil {
		return err
	}
	var drift uint64
	for _, b := range w.Blocks {
		drift += b.SumDrift
	}
	first.SumDrift += drift
	changed := make([]*pb.Partition, clusterstate.Buckets(tab))
	if clusterstate.LayoutID(tab) == 0 {
		changed[0] = first
	} else if len(w.OffsetRanges) > 0 || drift > 0 {
		changed = append(changed, first)
	}
	for _, in := range w.Blocks {
		if err := t.checkBlock(tab, in); err != nil {
			return err
		}
		bucket := schema.Bucket(in.Bucket)
		if changed[bucket] == nil {
			changed[bucket] = clone(t.Partition(tab.Id, clusterstate.BucketPartition(tab, bucket)))
		}
		p, b := changed[bucket], clone(in)
		b.TableId, b.FirstSeq, b.TimeMicros = tab.Id, clusterstate.NextSeq(bucket, p), t.cmd.TimeMicros
		b.Layout = uint32(clusterstate.LayoutID(tab))
		b.KeyHashes = nil // the commit log keeps its own copy for conflict detection
		if p.Written = b.FirstSeq + b.Rows; schema.BucketOfSeq(p.Written) != bucket {
			return apierr.Invalid("bucket %d of table %q has run out of row numbers", bucket, tab.Name)
		}
		if t.own == nil {
			t.own = map[uint32]uint64{}
		}
		t.own[tab.Id] += b.Rows
		p.InlineBytes += uint64(len(b.Data))
		t.putBlock(b)
		t.changed(blockChange(b))
		if d := fresh[b.Id]; d != nil {
			d.firstSeq = b.FirstSeq
		}
	}
	for _, p := range changed {
		if p != nil {
			t.setPartition(p)
		}
	}
	return nil
}

// putBlock adds or replaces a block, and maintains blockCounts.
func (s *State) putBlock(b *pb.WriteBlock) {
	before := s.blocks.Len()
	s.blocks.Set(blockKey(b.GetTableId(), b.GetFirstSeq()), b)
	addToSum(&s.blockCounts, key32(b.GetTableId()), int64(s.blocks.Len()-before))
}

// maxPaddedValues limits rows times current columns for a block that was written before columns were added. A server
// fills in the added columns for the whole block at once, which could otherwise take gigabytes.
const maxPaddedValues = 3 << 20

// checkBlock rejects a block that cannot be committed. It enforces the durability rule: the block's
// rows are in this log entry, or in an object that cannot have been deleted.
func (t *tx) checkBlock(tab *pb.Table, b *pb.WriteBlock) error {
	switch {
	case b.SchemaVersion > tab.SchemaVersion || b.SchemaVersion+tab.WritableOldVersions < tab.SchemaVersion,
		b.SchemaVersion < tab.SchemaVersion && b.Rows*uint64(len(tab.Schema.GetColumns())) > maxPaddedValues:
		return columnsModified(tab)
	case b.Bucket > tab.LastBucket || !t.Partition(tab.Id, clusterstate.BucketPartition(tab, schema.Bucket(b.Bucket))).GetOpened():
		return apierr.Invalid("table %q has no bucket %d", tab.Name, b.Bucket)
	case len(b.Data) > 0:
		return nil
	case b.Location == nil:
		return apierr.Invalid("a block of table %q is neither inline nor in the deep store", tab.Name)
	}
	return t.CheckUpload(tab.Id, b.Location.Object)
}

// splitBlock splits the block inside which a segment has ended, if there is one. Every block thus belongs to one
// segment, and can be released with it.
func (t *tx) splitBlock(ended *pb.Segment) {
	if !schema.IsWritePartition(ended.Partition) {
		return
	}
	end := ended.FirstSeq + ended.Rows
	var last *pb.WriteBlock
	for b := range t.BucketBlocks(ended.TableId, ended.FirstSeq) {
		if b.FirstSeq >= end {
			break
		}
		last = b
	}
	if last == nil || last.FirstSeq+last.Rows <= end {
		return
	}
	head, tail := clone(last), clone(last)
	head.Rows = end - last.FirstSeq
	tail.FirstSeq, tail.Rows, tail.SkippedRows = end, last.Rows-head.Rows, last.SkippedRows+head.Rows
	for _, b := range []*pb.WriteBlock{tail, head} { // in this order, a watcher has a block for every row after each change
		t.putBlock(b)
		t.changed(blockChange(b))
	}
	if len(tail.Data) > 0 {
		p := clone(t.Partition(ended.TableId, ended.Partition))
		p.InlineBytes += uint64(len(tail.Data))
		t.setPartition(p)
	}
}

// releaseBlocks removes the write blocks that hold a segment's rows. They are no longer needed once
// the segment is in the deep store or has been deleted.
func (t *tx) releaseBlocks(seg *pb.Segment) {
	if seg.Partition != t.bucketPartition(seg.TableId, schema.BucketOfPartition(seg.Partition)) || seg.Load != 0 {
		return
	}
	to := seg.FirstSeq + seg.Rows
	if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
		to = math.MaxUint64
	}
	t.dropBlocks(seg.TableId, seg.FirstSeq, to)
}

// dropBlocks drops the blocks of one bucket whose first row is in [from, to).
func (t *tx) dropBlocks(tableID uint32, from, to uint64) {
	var gone []*pb.WriteBlock
	for b := range t.BucketBlocks(tableID, from) {
		if b.FirstSeq >= to {
			break
		}
		gone = append(gone, b)
	}
	addToSum(&t.blockCounts, key32(tableID), -int64(len(gone)))
	held := uint64(0)
	for _, b := range gone {
		held += uint64(len(b.Data))
		t.blocks.Delete(blockKey(b.TableId, b.FirstSeq))
		t.changed(&pb.Change{Deleted: true, Entity: &pb.Change_WriteBlock{WriteBlock: b}})
	}
	if p := t.Partition(tableID, t.bucketPartition(tableID, schema.BucketOfSeq(from))); held > 0 && p != nil {
		p = clone(p)
		p.InlineBytes -= held
		t.setPartition(p)
	}
}

// streamOnly reports whether a table cannot accept SQL writes, because it ingests its stream
// without transactional commits or is part of a hybrid table.
func (t *tx) streamOnly(tab *pb.Table) bool {
	return tab.Type != "OFFLINE" && !tab.Temporal && !t.hasWritePartition(tab) || t.Counterpart(tab) != nil
}

// hasWritePartition reports whether a table has a partition for SQL writes. Such a table accepts
// SQL writes even if it also ingests a stream.
func (t *tx) hasWritePartition(tab *pb.Table) bool {
	return t.Partition(tab.Id, clusterstate.WritePartition) != nil
}

// skipLost makes the segment next start after a range of lost SQL writes, and drops the blocks in
// that range. In a write partition, offsets are row sequence numbers.
func (t *tx) skipLost(next *pb.Segment) {
	from := next.FirstSeq
	next.FirstSeq = clusterstate.ParseWriteOffset(string(next.StartOffset))
	t.dropBlocks(next.TableId, from, next.FirstSeq)
}

// checkWriteGap rejects a gap in a partition that SQL writes to, unless an operator requested it.
// Such a gap discards rows that were acknowledged to clients.
func checkWriteGap(seg *pb.Segment, r *pb.EndSegmentRequest, resume *pb.PartitionResume) error {
	if !schema.IsWritePartition(seg.Partition) || r.Gap == nil || resume != nil {
		return nil
	}
	return apierr.Conflict("segment %s: cannot skip committed rows %s to %s because they have not been marked as lost", seg.Name, r.Gap.FromText, r.Gap.ToText)
}

// writeSegment returns the consuming segment that receives a bucket's SQL writes, or nil.
func (s *State) writeSegment(tableID uint32, b schema.Bucket) *pb.Segment {
	for seg := range s.segments.PendingIn(tableID, s.bucketPartition(tableID, b)) {
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			return seg
		}
	}
	return nil
}

// writeSegments returns the consuming segments that receive a table's SQL writes, one per bucket.
func (s *State) writeSegments(tab *pb.Table) (out []*pb.Segment) {
	for b := range clusterstate.Buckets(tab) {
		if seg := s.writeSegment(tab.Id, b); seg != nil {
			out = append(out, seg)
		}
	}
	return out
}

// sealWrites ends the table's consuming segments that hold rows written by SQL.
func (t *tx) sealWrites(tab *pb.Table, reason string) {
	for _, seg := range t.writeSegments(tab) {
		if t.hasWrites(seg) {
			t.endWritten(tab, seg, reason)
		}
	}
}

// hasWrites reports whether a consuming segment holds rows written by SQL.
func (s *State) hasWrites(seg *pb.Segment) bool {
	return seg.FirstSeq < s.Partition(seg.TableId, seg.Partition).GetWritten()
}

// endWritten seals a segment that receives SQL writes at the last committed row, and opens its
// successor.
func (t *tx) endWritten(tab *pb.Table, seg *pb.Segment, reason string) {
	t.openNext(tab, t.endAtLastRow(tab, seg, reason), 0, &pb.EndSegmentRequest{})
}

// endAtLastRow is like endWritten, but returns the ended segment instead of opening a successor.
func (t *tx) endAtLastRow(tab *pb.Table, seg *pb.Segment, reason string) *pb.Segment {
	ended := clone(seg)
	t.endAtRow(ended, t.NextSeq(tab.Id, schema.BucketOfPartition(seg.Partition)))
	ended.EndedMicros, ended.EndReason = t.cmd.TimeMicros, reason
	t.setSegment(ended)
	t.clearStop(ended)
	return ended
}

// endAtRow modifies a segment of a write partition so that it ends before the row end. It reserves a segment
// sequence number for each row, because splitSegment cannot renumber the later segments.
func (s *State) endAtRow(seg *pb.Segment, end uint64) {
	seg.Status = pb.SegmentStatus_SEGMENT_ENDED
	seg.EndOffset, seg.EndOffsetText = clusterstate.WriteOffset(end), clusterstate.WriteOffsetText(end)
	seg.Rows, seg.Records = end-seg.FirstSeq, 0
	seg.SpareSequences = max(seg.Rows, 1) - 1
	seg.LastSequence = seg.Sequence + seg.SpareSequences
	for b := range s.BucketBlocks(seg.TableId, seg.FirstSeq) {
		if b.FirstSeq >= end {
			break
		}
		if b.SkippedRows == 0 { // a split block is a record of the segment in which it starts
			seg.Records++
		}
	}
}

// splitSegment replaces an ended segment with two, of which the first has the given rows. Both get new names, so
// that a query, a transaction or a replica that knows only the old segment cannot mistake a part for it. They
// inherit its visibility, and so belong to the same snapshots and backups.
func (t *tx) splitSegment(seg *pb.Segment, rows uint64) error {
	if !clusterstate.CanSplit(seg) {
		return nil // another replica has committed its file
	}
	if rows == 0 || rows >= seg.Rows {
		return apierr.Invalid("cannot split segment %s after %d of its %d rows", seg.Name, rows, seg.Rows)
	}
	head, tail := clone(seg), clone(seg)
	t.endAtRow(head, seg.FirstSeq+rows)
	t.splitBlock(head)
	tail.Sequence, tail.FirstSeq, tail.DeleteBitmaps = head.LastSequence+1, seg.FirstSeq+rows, nil
	tail.StartOffset, tail.StartOffsetText = head.EndOffset, head.EndOffsetText
	t.endAtRow(tail, seg.FirstSeq+seg.Rows)
	for _, part := range []*pb.Segment{head, tail} {
		// freeName alone could repeat the name of a segment that has just been split.
		part.Name, part.EndReason = fmt.Sprint(t.freeName(t.Table(seg.TableId), part), "-", t.Index), clusterstate.SplitEndReason
		t.setSegment(part)
	}
	t.carryDeletes(head, tail)
	t.forgetSegment(seg)
	return nil
}

// truncate retires all rows of a table. Sequence numbers continue in a new segment.
func (t *tx) truncate(tab *pb.Table) {
	t.sealWrites(tab, "truncate")
	t.dropRejected(tab.Id)
	for _, seg := range slices.Collect(t.TableSegments(tab.Id)) {
		if clusterstate.Visible(seg) && seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
			t.supersede(seg)
			t.retire(seg)
		}
	}
	t.forgetMovedRows(tab.Id)
}
