package state

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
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
	return i.Server == "" || pending(seg) || Holds(seg, i.Server)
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
	case block != nil && i.Server != "" && !c.Deleted && !s.consumes(i.Server, blockPartition(block)):
		return nil
	case seg == nil || c.Deleted || i.Server == "":
		return []*pb.Change{c}
	case pending(seg) && Holds(seg, i.Server) && (before == nil || !Holds(before, i.Server)):
		return append(i.backlog(s, seg, before == nil), c)
	case i.wants(seg) || before != nil && i.wants(before) && s.consumes(i.Server, seg):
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
	at := position{seg.TableId, seg.Partition, seg.Sequence - 1}
	for last := range s.segments.from(at, func(o position) bool { return o == at }) {
		if opened && Holds(last, i.Server) {
			return nil
		}
	}
	if seg.Partition == clusterstate.WritePartition {
		for b := range s.TableBlocks(seg.TableId) {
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

// consumes reports whether a server holds a segment of the partition of seg that is
// not in the deep store yet.
func (s *State) consumes(server string, seg *pb.Segment) bool {
	for p := range s.segments.pending.From(segmentKey{position: position{table: seg.TableId, partition: seg.Partition}}) {
		if p.table != seg.TableId || p.partition != seg.Partition {
			return false
		}
		if Holds(s.Segment(p.name), server) {
			return true
		}
	}
	return false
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
		var last position // the last partition whose backlog was sent
		for p := range s.segments.pending.All() {
			seg := s.Segment(p.name)
			if !Holds(seg, i.Server) {
				if !yield(seg) {
					return
				}
				continue
			}
			if at := (position{table: p.table, partition: p.partition + 1}); at != last {
				last = at
				for old := range s.PartitionSegments(p.table, p.partition) {
					if !i.wants(old) && !yield(old) {
						return
					}
				}
			}
		}
	}
}
