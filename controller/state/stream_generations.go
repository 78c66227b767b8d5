package state

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Offsets are ordered only within one stream. When a stream is re-created under the same name, each
// partition starts a new generation: the consuming segment ends, a gap is recorded from its end
// offset to the start of the new stream, and the next segment begins there. Segment and row
// sequence numbers keep increasing, so package ledger can verify continuity across generations.

// startGeneration makes next the first segment that a partition reads from a re-created stream.
func (t *tx) startGeneration(ended, next *pb.Segment, stream string) {
	next.Generation++
	next.Stream = stream
	p := t.Partition(next.TableId, next.Partition)
	if p == nil {
		return
	}
	p = clone(p)
	switchStream(p, endOf(ended), stream)
	p.Generation = next.Generation
	t.setPartition(p)
}

// switchStream sets the stream of p, and remembers that p has read its former stream up to end.
func switchStream(p *pb.Partition, end *pb.PartitionEnd, stream string) {
	if p.Stream != "" && p.Stream != stream {
		last := &pb.StreamPosition{Partition: p.Id, Stream: p.Stream, Offset: end.Offset, OffsetText: end.OffsetText}
		p.FormerPositions = withFormerPosition(p.FormerPositions, last, maxFormerStreams)
	}
	p.Stream = stream
}

// changePartition updates the stream identity of a partition that has none yet or is not being
// consumed. For an active partition, the consumer must request the switch, because only the
// consumer knows the last offset read from the old stream.
func (t *tx) changePartition(old, in *pb.Partition) {
	if in.Stream == "" || in.Stream == old.Stream {
		return
	}
	p := clone(old)
	switch {
	case old.Stream == "" && !old.Done:
		p.Stream = in.Stream
		t.adoptStream(p)
	case old.Done && old.Stream != "" && old.End != nil && clusterstate.FormerPosition(old, old.Id, in.Stream) == nil:
		t.reopenPartition(p, in)
	case !old.Opened:
		p.Stream, p.Parents = in.Stream, in.Parents
		p.StartOffset, p.StartOffsetText = in.StartOffset, in.StartOffsetText
	default:
		return
	}
	t.setPartition(p)
}

// adoptStream copies the partition's stream ID to its consuming segment, if that segment has none
// yet.
func (t *tx) adoptStream(p *pb.Partition) {
	for seg := range t.segments.PendingIn(p.TableId, p.Id) {
		if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING || seg.Stream != "" {
			continue
		}
		seg = clone(seg)
		seg.Stream = p.Stream
		t.setSegment(seg)
		return
	}
}

// reopenPartition reopens a fully consumed partition after its stream has been re-created, and records the
// switch as an offset gap.
func (t *tx) reopenPartition(p, in *pb.Partition) {
	end := p.End
	switchStream(p, end, in.Stream)
	p.Parents = in.Parents
	p.Generation++
	p.Done, p.Opened = false, false
	p.StartOffset, p.StartOffsetText = in.StartOffset, in.StartOffsetText
	t.putGap(&pb.Gap{
		TableId: p.TableId, Partition: p.Id, FromOffset: end.Offset, FromText: end.OffsetText,
		ToOffset: in.StartOffset, ToText: in.StartOffsetText, Generation: p.Generation,
		Reason: "the stream was recreated after this partition had been fully consumed",
	})
}

// first returns the initial segment of a partition's current stream generation. Its sequence
// numbers continue those of the previous generation, if any.
func first(p *pb.Partition) *pb.Segment {
	return &pb.Segment{
		Partition: p.Id, StartOffset: p.StartOffset, StartOffsetText: p.StartOffsetText,
		Stream: p.Stream, Generation: p.Generation,
		Sequence: p.End.GetNextSequence(), FirstSeq: max(p.End.GetNextSeq(), schema.BucketOfPartition(p.Id).FirstSeq()),
	}
}

// endOf returns the position from which a finished partition would resume.
func endOf(ended *pb.Segment) *pb.PartitionEnd {
	return &pb.PartitionEnd{
		NextSequence: ended.Sequence + 1, NextSeq: ended.FirstSeq + ended.Rows,
		Offset: ended.EndOffset, OffsetText: ended.EndOffsetText,
	}
}
