package scatter

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// A transaction reads its uncommitted writes through an additional request, next to the requests
// for the leaf's segments. Any server can execute that request, because each block is sent with
// the request or is in the deep store. The exception is a versioned (temporal or upsert) table, whose
// uncommitted rows supersede committed ones and are therefore read together with them.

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
func (l *leafRun) withOwnWrites(route *routing.Route) (*routing.Route, error) {
	own := l.ownWrites()
	if !own.Truncated && len(own.Blocks) == 0 {
		return route, nil
	}
	layout := uint32(l.src.st.Tables[l.leaf.Table.ID].LayoutID())
	if slices.ContainsFunc(own.Blocks, func(b *pb.WriteBlock) bool { return b.Layout != layout }) {
		return nil, sqlerr.New(sqlerr.SerializationFailure, "could not serialize access due to concurrent change of the buckets of table %q", l.leaf.Table.Name).
			WithHint("The transaction might succeed if retried.")
	}
	out := *route
	if own.Truncated {
		out.Parts, out.Unserved = nil, nil
	} else if l.leaf.Table.Model().Versioned() {
		out.Parts = l.withOwnBuckets(route, own.Blocks)
		return &out, nil
	}
	if len(own.Blocks) > 0 {
		out.Parts = append(slices.Clip(out.Parts), l.uncommittedPart(routing.BucketSet{}))
	}
	return &out, nil
}

// withOwnBuckets returns the assignments of a versioned table's route, with each bucket's uncommitted
// blocks added to the assignment of its segments. A bucket without segments in the route gets its own
// assignment, because only a replica of the bucket knows the committed versions of its keys.
func (l *leafRun) withOwnBuckets(route *routing.Route, blocks []*pb.WriteBlock) []routing.Assignment {
	var written, unserved routing.BucketSet
	for _, b := range blocks {
		written.Add(schema.Bucket(b.Bucket))
	}
	for _, name := range route.Unserved {
		unserved.Add(schema.BucketOfPartition(l.src.st.Segment(l.leaf.Table.ID, name).GetPartition()))
	}
	parts, rest := slices.Clone(route.Parts), written.Without(unserved).Without(route.PrunedBuckets)
	for i := range parts {
		asg := &parts[i]
		asg.Uncommitted, rest = !written.Intersect(asg.Buckets).Empty(), rest.Without(asg.Buckets)
	}
	for b := range l.leaf.Table.Buckets() {
		if rest.Has(b) {
			var one routing.BucketSet
			one.Add(b)
			parts = append(parts, l.uncommittedPart(one))
		}
	}
	return parts
}

// uncommittedPart returns an assignment that has no segments and reads the transaction's
// uncommitted blocks in the given buckets. An empty set means all buckets.
func (l *leafRun) uncommittedPart(buckets routing.BucketSet) routing.Assignment {
	asg := routing.Assignment{Buckets: buckets, Uncommitted: true}
	// If no server can read the uncommitted blocks, asg.Instance stays empty. The request then
	// fails later with an unknown-instance error.
	if servers := l.ownServers(l.blocksOf(&asg)); len(servers) > 0 {
		untried := slices.IndexFunc(servers, func(s string) bool { return !slices.Contains(l.avoid, s) })
		asg.Instance = servers[max(untried, 0)]
	}
	return asg
}

// blocksOf returns the transaction's uncommitted blocks that an assignment reads.
func (l *leafRun) blocksOf(asg *routing.Assignment) []*pb.WriteBlock {
	blocks := l.ownWrites().Blocks
	if asg.Buckets.Empty() {
		return blocks
	}
	return slices.DeleteFunc(slices.Clone(blocks), func(b *pb.WriteBlock) bool { return !asg.Buckets.Has(schema.Bucket(b.Bucket)) })
}

// checkOwnDeletes fails if rows that the transaction has deleted have moved to another segment, where
// the transaction would see them again. Its commit would fail for the same reason.
func (l *leafRun) checkOwnDeletes() error {
	own, table := l.ownWrites(), l.src.st.Tables[l.leaf.Table.ID]
	if table == nil || len(own.Deletes) == 0 {
		return nil
	}
	blocks := make(map[string]bool, len(own.Blocks))
	for _, b := range own.Blocks {
		blocks[b.Id] = true
	}
	for _, d := range own.Deletes {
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
func rowsMoved(seg *pb.Segment, d *pb.SegmentRows) bool {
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
	return check(ctx, id, txn.WriteVersion{DeleteIndex: l.src.deleteIndex, Written: l.src.st.Tables[id].Written()})
}

// ownBlocks converts uncommitted blocks to their form in a fragment, which has each version of the schema once.
func ownBlocks(blocks []*pb.WriteBlock) (out []plan.UncommittedBlock) {
	sent := map[uint32]bool{}
	for _, b := range blocks {
		var ownSchema []byte
		if len(b.Schema) > 0 && !sent[b.SchemaVersion] {
			ownSchema, sent[b.SchemaVersion] = b.Schema, true
		}
		out = append(out, plan.UncommittedBlock{
			ID:            b.Id,
			Bucket:        schema.Bucket(b.Bucket),
			SchemaVersion: b.SchemaVersion,
			Schema:        ownSchema,
			Bytes:         b.Bytes,
			Data:          b.Data,
			Object:        b.Location.GetObject(),
			Offset:        b.Location.GetOffset(),
			StoredBytes:   b.Location.GetBytes(),
			CRC:           b.Location.GetCrc(),
		})
	}
	return out
}

// failoverOwnWrites reassigns a failed read of the transaction's uncommitted rows to a server that
// has not been tried yet.
func (l *leafRun) failoverOwnWrites(
	st *clusterview.State, asg routing.Assignment, tried []string, cause error,
) ([]routing.Assignment, *clusterview.State, error) {
	for _, s := range l.ownServers(l.blocksOf(&asg)) {
		if !slices.Contains(tried, s) {
			asg.Instance = s
			return []routing.Assignment{asg}, st, nil
		}
	}
	return nil, st, outage(cause)
}

// ownServers returns the servers that should read a transaction's uncommitted blocks: the replicas
// of the blocks' buckets, which will need the blocks anyway.
func (l *leafRun) ownServers(blocks []*pb.WriteBlock) (out []string) {
	t := l.r.s.view.State().Tables[l.leaf.Table.ID]
	for _, b := range blocks {
		out = merge(out, t.Bucket(schema.Bucket(b.Bucket)).Segment().GetReplicas())
	}
	return out
}

// awaitOwnBlocks waits for the upload of the uncommitted blocks that the leaf reads.
func (l *leafRun) awaitOwnBlocks(ctx context.Context) error {
	if blocks := l.ownWrites().Blocks; len(blocks) > 0 {
		return l.r.s.awaitBlocks(ctx, blocks)
	}
	return nil
}

func uncommittedBlocks(f *plan.Fragment) (out []*pb.WriteBlock) {
	for _, b := range f.UncommittedBlocks {
		out = append(out, &pb.WriteBlock{
			Id:            b.ID,
			Bucket:        uint32(b.Bucket),
			SchemaVersion: b.SchemaVersion,
			Schema:        b.Schema,
			Bytes:         b.Bytes,
			Data:          b.Data,
			Location:      &pb.BlockLocation{Object: b.Object, Offset: b.Offset, Bytes: b.StoredBytes, Crc: b.CRC},
		})
	}
	return out
}

func uncommittedDeletes(f *plan.Fragment) (out []*pb.SegmentRows) {
	for _, d := range f.UncommittedDeletes {
		out = append(out, &pb.SegmentRows{Segment: d.Segment, Rows: d.Rows})
	}
	return out
}
