package state

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Small writes are inlined in their commit (WriteBlock.data), so that they need one fsync instead
// of two. Servers later write them to files and report that, and the state then drops the data.
// Brokers stop inlining while too much is pending (clusterstate.MaxInlineTableBytes).

// recordPersistedWrites records that a server has written to disk the rows that were stored inline
// in their commits, so that the state can drop its copy. It is idempotent.
func (t *tx) recordPersistedWrites(k *pb.MarkWritesPersisted) error {
	for _, in := range k.Persisted {
		p := t.Partition(in.TableId, schema.BucketOfSeq(in.Below).Partition())
		if p.GetInlineBytes() == 0 {
			continue
		}
		p = clone(p)
		at := slices.IndexFunc(p.Persisted, func(pw *pb.PersistedWrites) bool { return pw.Server == in.Server })
		if at < 0 {
			p.Persisted = append(p.Persisted, clone(in))
		} else {
			p.Persisted[at].Below = max(p.Persisted[at].Below, in.Below)
		}
		t.dropInlineData(p)
		t.setPartition(p)
	}
	return nil
}

// dropInlineData removes inline row data from the state for the write blocks that enough servers
// have persisted. Only current replicas count, because a server deletes its blocks when it stops
// being a replica.
func (t *tx) dropInlineData(p *pb.Partition) {
	bucket := schema.BucketOfPartition(p.Id)
	replicas := t.writeSegment(p.TableId, bucket).GetReplicas()
	retainReportsOf(p, replicas)
	slices.SortFunc(p.Persisted, func(a, b *pb.PersistedWrites) int {
		return cmp.Or(cmp.Compare(b.Below, a.Below), cmp.Compare(a.Server, b.Server))
	})
	need := min(clusterstate.BlockCopies, len(replicas))
	if need == 0 || len(p.Persisted) < need {
		return
	}
	below := p.Persisted[need-1].Below
	var filed []*pb.WriteBlock
	for b := range t.BucketBlocks(p.TableId, max(p.InlineFrom, bucket.FirstSeq())) {
		if b.FirstSeq >= below {
			break
		}
		if len(b.Data) > 0 {
			filed = append(filed, b)
		}
	}
	for _, b := range filed {
		p.InlineBytes -= uint64(len(b.Data))
		b = clone(b)
		b.Data = nil
		for _, pw := range p.Persisted {
			if pw.Below > b.FirstSeq {
				b.Servers = append(b.Servers, pw.Server)
			}
		}
		t.blocks.Set(blockKey(b.TableId, b.FirstSeq), b)
		t.changed(blockChange(b))
	}
	p.InlineFrom = max(p.InlineFrom, below)
}

func retainReportsOf(p *pb.Partition, replicas []string) {
	p.Persisted = slices.DeleteFunc(p.Persisted, func(pw *pb.PersistedWrites) bool { return !slices.Contains(replicas, pw.Server) })
}

// prunePersisted discards the reports of servers that are no longer replicas of seg. Each report
// states which SQL writes stored inline in the cluster state the server has saved to disk. A former
// replica deletes that data, so its report would be wrong if it became a replica again.
func (t *tx) prunePersisted(seg *pb.Segment) {
	if !schema.IsWritePartition(seg.Partition) || seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
		return
	}
	if p := t.Partition(seg.TableId, seg.Partition); len(p.GetPersisted()) > 0 {
		p = clone(p)
		retainReportsOf(p, seg.Replicas)
		t.setPartition(p)
	}
}
