package state

import (
	"iter"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Small writes are inlined in their commit (WriteBlock.data), so that they do not wait for the deep
// store. They remain in the state until their segment is in the deep store, or until enough of them
// have accumulated for the leader to upload them. Writers stop inlining while the state holds too
// much (clusterstate.MaxInlineTableBytes).

// InlineBytes returns the total size of a table's inline blocks.
func (s *State) InlineBytes(tab *pb.Table) (n uint64) {
	for bucket := range clusterstate.Buckets(tab) {
		n += s.Partition(tab.Id, clusterstate.BucketPartition(tab, bucket)).GetInlineBytes()
	}
	return n
}

// InlineBlocks iterates over a table's inline blocks in row order.
func (s *State) InlineBlocks(tab *pb.Table) iter.Seq[*pb.WriteBlock] {
	return func(yield func(*pb.WriteBlock) bool) {
		for bucket := range clusterstate.Buckets(tab) {
			p := s.Partition(tab.Id, clusterstate.BucketPartition(tab, bucket))
			if p.GetInlineBytes() == 0 {
				continue
			}
			for b := range s.BucketBlocks(tab.Id, max(p.InlineFrom, bucket.FirstSeq())) {
				if len(b.Data) > 0 && !yield(b) {
					return
				}
			}
		}
	}
}

// moveInlineBlocks replaces the data of inline blocks with their locations in the deep store. It
// skips the blocks that are gone or no longer inline, so it is idempotent.
func (t *tx) moveInlineBlocks(c *pb.MoveInlineBlocks) {
	var p *pb.Partition // the partition of the previous block, which has yet to be stored
	for _, moved := range c.Blocks {
		key := blockKey(moved.TableId, moved.FirstSeq)
		b, _ := t.blocks.Get(key)
		if len(b.GetData()) == 0 || b.Layout != moved.Layout || t.CheckUpload(b.TableId, c.Object) != nil {
			continue
		}
		if id := clusterstate.BlockPartition(b); p.GetTableId() != b.TableId || p.Id != id {
			if p != nil {
				t.setPartition(p)
			}
			p = clone(t.Partition(b.TableId, id))
		}
		p.InlineBytes, p.InlineFrom = p.InlineBytes-uint64(len(b.Data)), b.FirstSeq
		b = clone(b)
		b.Data, b.Location = nil, clone(moved.Location)
		b.Location.Object = c.Object
		t.blocks.Set(key, b)
		t.changed(blockChange(b))
	}
	if p != nil {
		t.setPartition(p)
	}
}
