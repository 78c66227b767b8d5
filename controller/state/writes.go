package state

import (
	"iter"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/controller/state/sortedmap"
)

// SQL writes rows in blocks, which are staged on the replicas of the table's write partition or
// inlined in the commit (inline_writes.go). The commit assigns each block its row sequence numbers,
// which are also the partition's offsets. The state therefore knows the partition's exact content
// and can end the consuming segment itself, as it does on a schema change. A block is dropped once
// its segment is in the deep store.

// blockKey orders blocks by table and first row.
func blockKey(tableID uint32, firstSeq uint64) string {
	return sortedmap.Key32(tableID) + sortedmap.Key64(firstSeq)
}

// TableBlocks iterates over the committed blocks of a table whose rows are not in the deep
// store yet, in the order of their rows.
func (s *State) TableBlocks(tableID uint32) iter.Seq[*pb.WriteBlock] {
	return sortedmap.Values(s.blocks, sortedmap.Key32(tableID))
}

// commitWrites atomically publishes the writes of transactions. It is idempotent.
func (t *tx) commitWrites(c *pb.CommitWrites) error {
	if t.writers.Deduplicate(t.entry(), c) {
		return nil
	}
	if t.cmd.Version >= cmdversion.WithRequestKeys { // a leader of the previous release logs the key, but ignores it
		if err := t.requests.Claim(t.entry(), c.Request); err != nil {
			return err
		}
	}
	if done, err := t.beginCommit(c); done || err != nil {
		return err
	}
	if err := t.locks.CheckCommit(t.entry(), c, t.Table); err != nil {
		return err
	}
	for _, w := range c.Tables {
		if err := t.write(w); err != nil {
			return err
		}
	}
	return nil
}

// write publishes what was written to one table.
func (t *tx) write(w *pb.TableWrites) error {
	tab := t.Table(w.TableId)
	switch {
	case tab == nil:
		return apierr.NotFound("table with id %d does not exist", w.TableId)
	case t.recordsLateRows(tab, w):
		return t.markDeleted(tab, w.Dead)
	case t.streamOnly(tab):
		return apierr.Invalid("table %q is populated from a stream and does not accept writes", tab.Name)
	case tab.Disabled.GetCode() == clusterstate.TableLocked:
		return apierr.Conflict("%s", clusterstate.Locked(tab.Name, tab.Disabled))
	case tab.Disabled != nil:
		return apierr.Conflict("table %q is disabled", tab.Name)
	case tab.Temporal && (w.Truncate && w.Rollback == 0 || len(w.Dead) > 0):
		return apierr.Invalid("table %q is temporal: its rows cannot be physically deleted", tab.Name)
	}
	if w.Horizon != nil {
		return t.moveHorizon(tab, w.Horizon)
	}
	if err := checkReferrersKnown(tab, w); err != nil {
		return err
	}
	if err := t.checkReadSet(tab, w.Held); err != nil {
		return err
	}
	if err := t.keys.Check(tab, t.Partition(tab.Id, clusterstate.WritePartition), w.Keys, t.own[tab.Id]); err != nil {
		return err
	}
	if w.Truncate && !tab.Temporal {
		t.truncate(tab)
	}
	old, fresh := splitDeletes(w)
	if err := t.markDeleted(tab, t.resolveBlockDeletes(tab, old)); err != nil {
		return err
	}
	p := t.Partition(tab.Id, clusterstate.WritePartition)
	if len(w.Blocks) == 0 && len(w.Fed) == 0 {
		if tab.Temporal {
			return t.recordWrites(tab, w, p.GetWritten())
		}
		return nil
	}
	first := p.GetWritten()
	if p == nil || !p.Opened {
		return apierr.Conflict("table %q has no servers ready to accept rows yet", tab.Name)
	}
	p = clone(p)
	if err := t.advanceOffsets(tab, p, w.Fed); err != nil {
		return err
	}
	t.keys.Record(tab, p, w.Keys)
	for _, in := range w.Blocks {
		if in.SchemaVersion != tab.SchemaVersion {
			return apierr.Conflict("the columns of table %q were modified concurrently", tab.Name)
		}
		if len(in.Data) == 0 && t.cmd.TimeMicros-in.StagedMicros > clusterstate.StagedFor.Microseconds() {
			return fenced("cannot commit because the transaction's writes to table %q have expired: they are more than %v old", tab.Name, clusterstate.StagedFor)
		}
		if in.StagedMicros < p.StagedFromMicros { // also for inline blocks, which servers write to files later
			return apierr.Conflict("rows of table %q were erased after the transaction wrote to it", tab.Name)
		}
		b := clone(in)
		b.TableId, b.FirstSeq, b.TimeMicros = tab.Id, p.Written, t.cmd.TimeMicros
		if t.cmd.Version >= cmdversion.WithCommitKeys {
			b.KeyHashes = nil // the commit log retains them
		}
		p.Written += b.Rows
		if t.own == nil {
			t.own = map[uint32]uint64{}
		}
		t.own[tab.Id] += b.Rows
		p.HeldBytes += uint64(len(b.Data))
		t.blocks.Set(blockKey(tab.Id, b.FirstSeq), b)
		t.changed(blockEntity(b))
		for _, d := range fresh {
			if d.rows.Segment == b.Id {
				d.firstSeq = b.FirstSeq
			}
		}
	}
	t.setPartition(p)
	if tab.Temporal {
		return t.recordWrites(tab, w, first)
	}
	return t.deleteNewRows(tab, fresh)
}

// releaseBlocks drops the blocks of a segment that is now durable or deleted.
func (t *tx) releaseBlocks(seg *pb.Segment) {
	if seg.Partition != clusterstate.WritePartition || seg.Load != 0 {
		return
	}
	to := seg.FirstSeq + seg.Rows
	if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
		to = math.MaxUint64
	}
	t.dropBlocks(seg.TableId, seg.FirstSeq, to)
}

// dropBlocks drops the blocks whose first row is in [from, to).
func (t *tx) dropBlocks(tableID uint32, from, to uint64) {
	var gone []*pb.WriteBlock
	for _, b := range sortedmap.From(t.blocks, blockKey(tableID, from)) {
		if b.TableId != tableID || b.FirstSeq >= to {
			break
		}
		gone = append(gone, b)
	}
	held := uint64(0)
	for _, b := range gone {
		held += uint64(len(b.Data))
		t.blocks.Delete(blockKey(b.TableId, b.FirstSeq))
		t.changed(&pb.Change{Deleted: true, Entity: &pb.Change_WriteBlock{WriteBlock: b}})
	}
	if p := t.Partition(tableID, clusterstate.WritePartition); held > 0 && p != nil {
		p = clone(p)
		p.HeldBytes -= held
		t.setPartition(p)
	}
}

// streamOnly reports whether a table gets its rows from a stream, without commits in the log.
func (t *tx) streamOnly(tab *pb.Table) bool {
	return tab.Type != "OFFLINE" && !tab.Temporal && !t.hasWritePartition(tab) || t.OtherHalf(tab) != nil
}

// hasWritePartition reports whether a table accepts SQL writes even if it has a stream.
func (t *tx) hasWritePartition(tab *pb.Table) bool {
	return t.cmd.Version >= cmdversion.WithHorizons && t.Partition(tab.Id, clusterstate.WritePartition) != nil
}

// skipLost advances next.FirstSeq past a gap in the write partition, where offsets are row sequence
// numbers.
func (t *tx) skipLost(next *pb.Segment) {
	from := next.FirstSeq
	next.FirstSeq = clusterstate.ParseWriteOffset(string(next.StartOffset))
	t.dropBlocks(next.TableId, from, next.FirstSeq)
}

// checkWriteGap rejects a gap in the write partition unless an operator requested it, because the
// rows were acknowledged.
func checkWriteGap(seg *pb.Segment, r *pb.EndSegmentRequest, resume *pb.PartitionResume) error {
	if seg.Partition != clusterstate.WritePartition || r.Gap == nil || resume != nil {
		return nil
	}
	return apierr.Conflict("segment %s: cannot skip committed rows %s to %s because they have not been marked as lost", seg.Name, r.Gap.FromText, r.Gap.ToText)
}

// writeSegment returns the consuming segment of the write partition, or nil.
func (s *State) writeSegment(tableID uint32) *pb.Segment {
	for seg := range s.PartitionSegments(tableID, clusterstate.WritePartition) {
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			return seg
		}
	}
	return nil
}

// endWritten ends the write segment after the last committed row and opens the next.
func (t *tx) endWritten(tab *pb.Table, reason string) {
	seg := t.writeSegment(tab.Id)
	if seg == nil {
		return
	}
	written := t.Partition(tab.Id, clusterstate.WritePartition).Written
	ended := clone(seg)
	ended.Status = pb.SegmentStatus_SEGMENT_ENDED
	ended.EndOffset, ended.EndOffsetText = clusterstate.WriteOffset(written), clusterstate.WriteOffsetText(written)
	ended.Rows = written - seg.FirstSeq
	for _, b := range sortedmap.From(t.blocks, blockKey(tab.Id, seg.FirstSeq)) {
		if b.TableId != tab.Id {
			break
		}
		ended.Records++
	}
	ended.EndedMicros, ended.EndReason = t.cmd.TimeMicros, reason
	t.setSegment(ended)
	t.openNext(tab, ended, 0, &pb.EndSegmentRequest{})
}

// truncate retires all rows of a table. Sequence numbers continue in a new segment.
func (t *tx) truncate(tab *pb.Table) {
	if seg := t.writeSegment(tab.Id); seg != nil && seg.FirstSeq < t.written(tab.Id) {
		t.endWritten(tab, "truncate")
	}
	for _, seg := range slices.Collect(t.TableSegments(tab.Id)) {
		if clusterstate.Visible(seg) && seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
			t.supersede(seg)
			t.retire(seg)
		}
	}
}
