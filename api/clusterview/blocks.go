package clusterview

import (
	"cmp"
	"iter"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// blocks holds a table's committed write blocks (rows written with SQL) that are not yet in a
// durable segment, keyed by first row. A server receives only the blocks of the buckets that it
// replicates.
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

// Blocks iterates over the table's committed write blocks (rows written with SQL) in all write
// partitions.
func (t *Table) Blocks() iter.Seq[*pb.WriteBlock] {
	return func(yield func(*pb.WriteBlock) bool) {
		for _, b := range treemap.From(t.blocks.m, 0) {
			if !yield(b) {
				return
			}
		}
	}
}

// Written returns the number of rows committed to all buckets of t, which may be nil. It serves as
// a version of the table in conflict checks.
func (t *Table) Written() (rows uint64) {
	for b := range t.Buckets() {
		rows += b.NextSeq() - b.ID.FirstSeq()
	}
	return rows + uint64(t.layout().GetWrittenOffset())
}

// InlineBytes returns the total size of t's write blocks whose data is stored inline in the cluster
// state. t may be nil.
func (t *Table) InlineBytes() (n uint64) {
	for b := range t.Buckets() {
		n += b.Partition().GetInlineBytes()
	}
	return n
}

// noteWrites keeps t.writes, the consuming segment of each partition that receives SQL writes, up
// to date after a change to seg. gone is true if seg was deleted.
func (t *Table) noteWrites(seg *pb.Segment, gone bool) {
	if !schema.IsWritePartition(seg.Partition) {
		return
	}
	b := t.Bucket(schema.BucketOfPartition(seg.Partition))
	switch {
	case !gone && seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING:
		t.writes = withBucket(t.writes, b.ID, seg)
	case b.Segment().GetName() == seg.Name:
		t.writes = withBucket(t.writes, b.ID, nil)
	}
}

// SameLayout reports whether two versions of a table have the same definition and segments. It
// ignores the blocks of rows that SQL statements have written in between.
func (t *Table) SameLayout(o *Table) bool {
	return t.Def == o.Def && t.msg == o.msg && t.segments == o.segments
}

// isRowWrite reports whether c only records written rows, rejected records or commits.
func isRowWrite(c *pb.Change) bool {
	return c.GetWriteBlock() != nil || c.GetRejected() != nil || c.GetCommit() != nil || c.GetCommitRun() != nil ||
		schema.IsWritePartition(c.GetPartition().GetId()) && c.GetPartition().GetWritten() > 0
}
