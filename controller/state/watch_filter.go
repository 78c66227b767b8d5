package state

import (
	"iter"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/segindex"
	"github.com/alluviumdb/alluvium/controller/state/sortedmap"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Interest filters the state for a watcher. The zero value passes everything.
type Interest struct {
	// Server, if set, limits durable segments to that server's own and those of the partitions that
	// it consumes. Segments that are not durable yet go to all servers, which need them to see
	// where a partition continues and whether a local copy may be the last.
	Server string
	// Broker, if set, limits the watch to the tables that a broker serves.
	Broker *BrokerFilter
}

func (i Interest) wants(seg *pb.Segment) bool {
	return i.Server == "" || segindex.IsPending(seg) || segindex.Holds(seg, i.Server)
}

// Filter returns the changes to send for c, if any. s is a state that includes c, and before is the
// previous version of a changed segment.
func (i Interest) Filter(s *State, c *pb.Change, before *pb.Segment) []*pb.Change {
	seg := c.GetSegment()
	switch block := c.GetWriteBlock(); {
	case i.Broker != nil && !i.Broker.pass(c):
		return nil
	case i.Broker != nil:
		return []*pb.Change{withoutDeadRows(c)}
	case block != nil && i.Server != "" && !c.Deleted && !s.segments.Consumes(i.Server, blockPartition(block)):
		return nil
	case seg == nil || c.Deleted || i.Server == "":
		return []*pb.Change{c}
	case segindex.IsPending(seg) && segindex.Holds(seg, i.Server) && (before == nil || !segindex.Holds(before, i.Server)):
		return append(i.backlog(s, seg, before == nil), c)
	case i.wants(seg) || before != nil && i.wants(before) && s.segments.Consumes(i.Server, seg):
		return []*pb.Change{c}
	case before != nil && i.wants(before):
		return []*pb.Change{{Hidden: true, Entity: &pb.Change_Segment{Segment: seg}}}
	}
	return nil
}

// backlog returns the blocks and earlier segments of a partition that a server starts to consume.
// It returns nil if seg was just opened and the server holds its predecessor. For a reassigned
// segment, holding the predecessor does not imply that the server is up to date.
func (i Interest) backlog(s *State, seg *pb.Segment, opened bool) (out []*pb.Change) {
	for last := range s.segments.At(seg.TableId, seg.Partition, seg.Sequence-1) {
		if opened && segindex.Holds(last, i.Server) {
			return nil
		}
	}
	if schema.IsWritePartition(seg.Partition) {
		for b := range s.BucketBlocks(seg.TableId, schema.BucketOfPartition(seg.Partition).FirstSeq()) {
			out = append(out, blockEntity(b))
		}
	}
	for old := range s.PartitionSegments(seg.TableId, seg.Partition) {
		if !i.wants(old) {
			out = append(out, segmentEntity(old))
		}
	}
	return out
}

// EntitiesOf is Entities filtered by i. It does not scan unrelated durable segments.
func (s *State) EntitiesOf(i Interest, yield func(*pb.Change) bool) {
	if i.Broker != nil {
		i.Broker.entities(s, yield)
		return
	}
	if i.Server == "" {
		s.Entities(yield)
		return
	}
	_ = s.headEntities(yield) && s.tableEntities(yield) && each(i.blocks(s), yield, blockEntity) &&
		each(s.SegmentsOf(i.Server), yield, segmentEntity) && each(i.others(s), yield, segmentEntity)
}

// others iterates over the segments that a server watches but does not hold.
func (i Interest) others(s *State) func(yield func(*pb.Segment) bool) {
	return func(yield func(*pb.Segment) bool) {
		var last [2]uint32 // the last partition whose backlog was sent
		for seg := range s.segments.Pending() {
			if !segindex.Holds(seg, i.Server) {
				if !yield(seg) {
					return
				}
				continue
			}
			if at := [2]uint32{seg.TableId, seg.Partition + 1}; at != last {
				last = at
				for old := range s.PartitionSegments(seg.TableId, seg.Partition) {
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
	return &pb.Segment{TableId: b.TableId, Partition: schema.Bucket(b.Bucket).Partition()}
}

// blocks iterates over the blocks that a server may have to read.
func (i Interest) blocks(s *State) iter.Seq[*pb.WriteBlock] {
	return func(yield func(*pb.WriteBlock) bool) {
		var last *pb.WriteBlock
		wanted := false
		for b := range sortedmap.Values(s.blocks, "") {
			if b.TableId != last.GetTableId() || b.Bucket != last.GetBucket() {
				last, wanted = b, s.segments.Consumes(i.Server, blockPartition(b))
			}
			if wanted && !yield(b) {
				return
			}
		}
	}
}
