package clusterview

import (
	"cmp"
	"iter"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// blocks holds a table's committed blocks that are not in a durable segment yet, by first row.
// Among servers, only the replicas of the write partition receive them.
type blocks struct {
	m treemap.Map[seq, *pb.WriteBlock]
}

// seq is a row's sequence number in the write partition.
type seq uint64

// Compare implements treemap.Key.
func (s seq) Compare(o seq) int { return cmp.Compare(s, o) }

func (b *blocks) put(block *pb.WriteBlock, deleted bool) {
	if deleted {
		b.m = treemap.Delete(b.m, seq(block.FirstSeq))
		return
	}
	b.m = treemap.Set(b.m, seq(block.FirstSeq), block)
}

// Blocks iterates over the blocks of a table from a row on.
func (t *Table) Blocks(from uint64) iter.Seq[*pb.WriteBlock] {
	return func(yield func(*pb.WriteBlock) bool) {
		for _, b := range treemap.From(t.blocks.m, seq(from)) {
			if !yield(b) {
				return
			}
		}
	}
}

// Written returns the number of rows that SQL has written to t, which may be nil.
func (t *Table) Written() uint64 {
	if t == nil {
		return 0
	}
	return t.Partitions[clusterstate.WritePartition].GetWritten()
}

// HeldBytes returns the size of the inline blocks of t, which may be nil.
func (t *Table) HeldBytes() uint64 {
	if t == nil {
		return 0
	}
	return t.Partitions[clusterstate.WritePartition].GetHeldBytes()
}

// WriteSegment returns the consuming segment of the write partition, or nil.
func (t *Table) WriteSegment() *pb.Segment {
	if t == nil {
		return nil
	}
	return t.writes
}

func (t *Table) noteWrites(seg *pb.Segment, gone bool) {
	switch {
	case seg.Partition != clusterstate.WritePartition:
	case !gone && seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING:
		t.writes = seg
	case t.writes.GetName() == seg.Name:
		t.writes = nil
	}
}

// SameLayout reports whether two versions of a table have the same definition and segments. Their
// written rows may differ.
func (t *Table) SameLayout(o *Table) bool {
	return t.Def == o.Def && t.msg == o.msg && t.segments == o.segments
}

// isRowWrite reports whether c only records written rows or commits.
func isRowWrite(c *pb.Change) bool {
	return c.GetWriteBlock() != nil || c.GetCommit() != nil || c.GetCommitRun() != nil || c.GetPartition().GetId() == clusterstate.WritePartition && c.GetPartition().GetWritten() > 0
}
