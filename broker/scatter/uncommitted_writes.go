package scatter

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// A transaction reads its uncommitted writes through an additional request, next to the requests
// for the leaf's segments. Any server can execute that request, because servers fetch missing
// blocks from each other.

// ownWrites returns the transaction's changes to the leaf's table. Explicit snapshots and reads of
// past commits exclude them.
func (l *leafRun) ownWrites() (none txn.TableChanges) {
	if l.src.explicit || l.leaf.Temporal != nil && l.leaf.Temporal.Past {
		return none
	}
	return l.r.opt.Writes.Of(l.leaf.Table.ID)
}

// withOwnWrites applies the transaction's inserts and truncation to a route. It does not modify
// route, which is shared.
func (l *leafRun) withOwnWrites(route *routing.Route) *routing.Route {
	own := l.ownWrites()
	if !own.Truncated && len(own.Blocks) == 0 {
		return route
	}
	out := *route
	if own.Truncated {
		out.Parts, out.Unserved = nil, nil
	}
	if len(own.Blocks) > 0 {
		out.Parts = append(slices.Clip(out.Parts), l.uncommittedPart(routing.BucketSet{}))
	}
	return &out
}

// uncommittedPart returns an assignment that has no segments and reads the transaction's
// uncommitted blocks in the given buckets. An empty set means all buckets.
func (l *leafRun) uncommittedPart(buckets routing.BucketSet) routing.Assignment {
	p := routing.Assignment{Buckets: buckets, Uncommitted: true}
	// If no server can read the uncommitted blocks, p.Instance stays empty. The request then fails
	// later with an unknown-instance error.
	if servers := l.ownServers(l.blocksOf(&p)); len(servers) > 0 {
		p.Instance = servers[0]
	}
	return p
}

// blocksOf returns the transaction's uncommitted blocks that an assignment reads.
func (l *leafRun) blocksOf(p *routing.Assignment) []*pb.WriteBlock {
	blocks := l.ownWrites().Blocks
	if p.Buckets.Empty() {
		return blocks
	}
	return slices.DeleteFunc(slices.Clone(blocks), func(b *pb.WriteBlock) bool { return !p.Buckets.Has(schema.Bucket(b.Bucket)) })
}

// checkOwnDeletes fails if rows that the transaction has deleted have moved to another segment, where
// the transaction would see them again. Its commit would fail for the same reason.
func (l *leafRun) checkOwnDeletes() error {
	own, table := l.ownWrites(), l.src.st.Tables[l.leaf.Table.ID]
	if table == nil || len(own.Dead) == 0 {
		return nil
	}
	blocks := make(map[string]bool, len(own.Blocks))
	for _, b := range own.Blocks {
		blocks[b.Id] = true
	}
	for _, d := range own.Dead {
		if !blocks[d.Segment] && rowsMoved(table.Segment(d.Segment), d) {
			return sqlerr.New(sqlerr.SerializationFailure, "could not serialize access due to concurrent compaction of table %q", l.leaf.Table.Name).
				WithDetail("Segment %s was sealed, replaced or deleted after this transaction changed rows in it.", d.Segment)
		}
	}
	return nil
}

// rowsMoved reports whether the deleted rows d are no longer in seg, where the transaction read
// them. Either a merge has replaced the segment, or the segment was sealed at a position before
// these rows.
func rowsMoved(seg *pb.Segment, d *pb.DeadRows) bool {
	if seg == nil || !clusterstate.Visible(seg) {
		return true
	}
	if !schema.IsWritePartition(seg.Partition) || seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
		return false
	}
	// A parse error is ignored here, because the servers report an invalid bitmap.
	rows, err := clusterstate.ParseDeleteBitmap(d.Rows)
	return err == nil && !rows.IsEmpty() && uint64(rows.Maximum()) >= clusterstate.SeqCount(seg)
}

// checkOwnConflicts fails if the leaf would read commits that conflict with the transaction's writes.
func (l *leafRun) checkOwnConflicts(ctx context.Context) error {
	check, id := l.r.opt.CheckConflicts, l.leaf.Table.ID
	if check == nil || l.src.explicit {
		return nil
	}
	return check(ctx, id, txn.WriteVersion{DeadIndex: l.src.dead, Written: l.src.st.Tables[id].Written()})
}

// ownBlocks converts uncommitted blocks to their form in a fragment.
func ownBlocks(blocks []*pb.WriteBlock) (out []plan.PrivateBlock) {
	for _, b := range blocks {
		out = append(out, plan.PrivateBlock{ID: b.Id, Servers: b.Servers, CRC: b.Crc, Bucket: schema.Bucket(b.Bucket), SchemaVersion: b.SchemaVersion, Schema: b.Schema, Data: b.Data})
	}
	return out
}

// failoverOwnWrites reassigns a failed read of the transaction's uncommitted rows to a server that
// has not been tried yet.
func (l *leafRun) failoverOwnWrites(st *clusterview.State, p routing.Assignment, tried []string, cause error) ([]routing.Assignment, *clusterview.State, error) {
	for _, s := range l.ownServers(l.blocksOf(&p)) {
		if !slices.Contains(tried, s) {
			p.Instance = s
			return []routing.Assignment{p}, st, nil
		}
	}
	return nil, st, outage(cause)
}

// ownServers returns the servers that should read a transaction's uncommitted blocks, in order of
// preference: first the servers that store one of the blocks, then the replicas of the blocks'
// buckets. Small blocks are not stored on any server and are sent with the fragment.
func (l *leafRun) ownServers(blocks []*pb.WriteBlock) (out []string) {
	for _, b := range blocks {
		out = append(out, b.Servers...)
	}
	t := l.r.s.view.State().Tables[l.leaf.Table.ID]
	for _, b := range blocks {
		out = merge(out, t.Bucket(schema.Bucket(b.Bucket)).Segment().GetReplicas())
	}
	return out
}

func privateBlocks(f *plan.Fragment) (out []*pb.WriteBlock) {
	for _, b := range f.Private {
		out = append(out, &pb.WriteBlock{Id: b.ID, Servers: b.Servers, Crc: b.CRC, Bucket: uint32(b.Bucket), SchemaVersion: b.SchemaVersion, Schema: b.Schema, Data: b.Data})
	}
	return out
}

func privateDead(f *plan.Fragment) (out []*pb.DeadRows) {
	for _, d := range f.Dead {
		out = append(out, &pb.DeadRows{Segment: d.Segment, Rows: d.Rows})
	}
	return out
}
