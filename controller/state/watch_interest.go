package state

import (
	"iter"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// watchedState is the part of State that filters read.
type watchedState interface {
	Instance(id string) *pb.Instance
	Table(id uint32) *pb.Table
	Tables() iter.Seq[*pb.Table]
	TablesNamed(name string) []*pb.Table
	segmentIndex() *segmentIndex
	Deleted() iter.Seq[*pb.Segment]
	Blocks() iter.Seq[*pb.WriteBlock]
	BucketBlocks(tableID uint32, from uint64) iter.Seq[*pb.WriteBlock]
	ofDroppedTable(c *pb.Change) bool
	serverEntities(yield func(*pb.Change) bool) bool
	brokerEntities(yield func(*pb.Change) bool) bool
	tableMetadata(tableID uint32, yield func(*pb.Change) bool) bool
}

// Interest filters the state for a watcher. The zero value passes everything.
type Interest struct {
	// Server, if set, is the ID of the watching server. Of the durable segments, the server
	// receives only its own and those of the partitions that it consumes. All servers receive the
	// segments that are not durable yet, in order to see where a partition continues and whether a
	// local copy may be the only one left.
	Server string
	// Broker, if set, limits the watch to the tables that a broker serves.
	Broker *BrokerFilter
}

func (i Interest) wants(seg *pb.Segment) bool {
	return i.Server == "" || isPending(seg) || holdsSegment(seg, i.Server)
}

// Filter returns the changes to send for c, if any. s is a state that includes c, and before is the
// previous version of a changed segment.
func (i Interest) Filter(s watchedState, c *pb.Change, before *pb.Segment) []*pb.Change {
	seg := c.GetSegment()
	switch block := c.GetWriteBlock(); {
	case i.Broker != nil && !i.Broker.pass(c):
		return nil
	case i.Broker != nil:
		return []*pb.Change{withoutDeletedRows(withNewDeletes(c, before))}
	case c.GetRejected() != nil: // only brokers list them
		return nil
	case block != nil && i.Server != "" && !c.Deleted && !s.segmentIndex().Consumes(i.Server, blockPartition(block)):
		return nil
	case seg == nil || c.Deleted || i.Server == "":
		return []*pb.Change{withNewDeletes(c, before)}
	case isPending(seg) && holdsSegment(seg, i.Server) && (before == nil || !holdsSegment(before, i.Server)):
		return append(i.backlog(s, seg, before == nil), c)
	case before != nil && i.wants(before) && (i.wants(seg) || s.segmentIndex().Consumes(i.Server, seg)):
		return []*pb.Change{withNewDeletes(c, before)}
	case i.wants(seg):
		return []*pb.Change{c}
	case before != nil && i.wants(before):
		return []*pb.Change{{Hidden: true, Entity: &pb.Change_Segment{Segment: seg}}}
	}
	return nil
}

// withNewDeletes returns c without the delete bitmaps that the segment already had in its previous version,
// which the watcher must have. Otherwise, each DELETE would resend all earlier ones.
func withNewDeletes(c *pb.Change, before *pb.Segment) *pb.Change {
	kept, all := before.GetDeleteBitmaps(), c.GetSegment().GetDeleteBitmaps()
	// Comparing pointers is enough, because a DELETE shares the earlier bitmaps with the previous version.
	if c.Deleted || len(kept) == 0 || len(all) < len(kept) || !slices.Equal(all[:len(kept)], kept) {
		return c
	}
	seg := clusterstate.ShallowCopy(c.GetSegment())
	seg.DeleteBitmaps = all[len(kept):]
	return &pb.Change{KeptDeleteBitmaps: uint32(len(kept)), Entity: &pb.Change_Segment{Segment: seg}}
}

// backlog returns the changes that tell a server about the SQL write blocks and earlier segments of
// seg's partition, for when the server starts to consume that partition. opened is true if seg is
// new, as opposed to reassigned. If seg is new and the server holds the preceding segment, the
// server is up to date and backlog returns nil.
func (i Interest) backlog(s watchedState, seg *pb.Segment, opened bool) (out []*pb.Change) {
	for last := range s.segmentIndex().Before(seg) {
		if opened && clusterstate.LastSequence(last)+1 == seg.Sequence && holdsSegment(last, i.Server) {
			return nil
		}
	}
	if schema.IsWritePartition(seg.Partition) {
		for b := range s.BucketBlocks(seg.TableId, schema.BucketOfPartition(seg.Partition).FirstSeq()) {
			out = append(out, blockChange(b))
		}
	}
	for old := range s.segmentIndex().Partition(seg.TableId, seg.Partition) {
		if !i.wants(old) {
			out = append(out, segmentChange(old))
		}
	}
	return out
}

// Entities yields the part of the cluster state that the watcher receives at the start of a watch.
// For a server, it uses indexes to avoid scanning segments that the server does not need.
func (i Interest) Entities(s watchedState, yield func(*pb.Change) bool) {
	if i.Broker != nil {
		i.Broker.entities(s, yield)
		return
	}
	if !deletedEntities(s, yield) || !s.serverEntities(yield) {
		return
	}
	if i.Server == "" {
		live := func(c *pb.Change) bool { return s.ofDroppedTable(c) || yield(c) }
		_ = yieldChanges(s.Blocks(), live, blockChange) && yieldChanges(s.segmentIndex().All(), yield, segmentChange)
		return
	}
	_ = yieldChanges(i.blocks(s), yield, blockChange) &&
		yieldChanges(s.segmentIndex().Of(i.Server), yield, segmentChange) && yieldChanges(i.others(s), yield, segmentChange)
}

// others iterates over the segments that the watching server must know about although it is not one
// of their replicas: all segments that are not in the deep store yet, and the earlier segments of
// the partitions that it consumes.
func (i Interest) others(s watchedState) func(yield func(*pb.Segment) bool) {
	return func(yield func(*pb.Segment) bool) {
		// last prevents yielding a partition's segments twice. It holds the table ID and the
		// partition number plus one, so that the zero value matches no partition.
		var last [2]uint32
		for seg := range s.segmentIndex().Pending() {
			if !holdsSegment(seg, i.Server) {
				if !yield(seg) {
					return
				}
				continue
			}
			if at := [2]uint32{seg.TableId, seg.Partition + 1}; at != last {
				last = at
				for old := range s.segmentIndex().Partition(seg.TableId, seg.Partition) {
					if !i.wants(old) && !yield(old) {
						return
					}
				}
			}
		}
	}
}

// blockPartition returns a dummy segment that identifies the partition of b.
func blockPartition(b *pb.WriteBlock) *pb.Segment {
	return &pb.Segment{TableId: b.TableId, Partition: clusterstate.BlockPartition(b)}
}

// blocks iterates over the blocks of SQL-written rows in the partitions that the watching server
// consumes.
func (i Interest) blocks(s watchedState) iter.Seq[*pb.WriteBlock] {
	return func(yield func(*pb.WriteBlock) bool) {
		var last *pb.WriteBlock
		wanted := false
		for b := range s.Blocks() {
			if b.TableId != last.GetTableId() || b.Bucket != last.GetBucket() {
				last, wanted = b, s.segmentIndex().Consumes(i.Server, blockPartition(b))
			}
			if wanted && !yield(b) {
				return
			}
		}
	}
}

// deletedEntities yields the deleted segments whose files await deletion, then their dropped tables.
func deletedEntities(s watchedState, yield func(*pb.Change) bool) bool {
	gone := map[uint32]bool{}
	for seg := range s.Deleted() {
		if s.Table(seg.TableId) == nil {
			gone[seg.TableId] = true
		}
		if !yield(&pb.Change{Deleted: true, Entity: &pb.Change_Segment{Segment: seg}}) {
			return false
		}
	}
	for id := range gone {
		if !yield(&pb.Change{Deleted: true, Entity: &pb.Change_Table{Table: &pb.Table{Id: id}}}) {
			return false
		}
	}
	return true
}
