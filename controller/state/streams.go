package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Offsets have an order only within one stream. When a stream is made anew
// under the same name, each of its partitions becomes a new generation: the
// segment that consumes ends with what it holds, a gap from there to the new
// stream is recorded, and the next segment begins behind it. Sequence and row
// numbers go on, so that the account of a partition covers all generations.

// renew lets a partition that is read begin a new generation with its next
// segment.
func (t *tx) renew(next *pb.Segment, stream string) {
	next.Generation++
	next.Stream = stream
	p := t.Partition(next.TableId, next.Partition)
	if p == nil {
		return
	}
	p = clone(p)
	p.Stream, p.Generation = stream, next.Generation
	t.setPartition(p)
}

// changePartition takes in what a proposal says of a partition that is known:
// the stream of one that was found before streams had identities, and a new
// stream for one that nobody reads any more. A partition that is read is renewed
// by its consumer, which knows how far it came.
func (t *tx) changePartition(old, in *pb.Partition) {
	if in.Stream == "" || in.Stream == old.Stream {
		return
	}
	p := clone(old)
	switch {
	case old.Stream == "" && !old.Done:
		p.Stream = in.Stream
		t.adoptStream(p)
	case old.Done && old.Stream != "" && old.End != nil && !t.wasRead(old, in.Stream):
		t.revive(p, in)
	case !old.Opened:
		p.Stream, p.Parents = in.Stream, in.Parents
		p.StartOffset, p.StartOffsetText = in.StartOffset, in.StartOffsetText
	default:
		return
	}
	t.setPartition(p)
}

// wasRead tells whether some segment of a partition is of a stream.
func (t *tx) wasRead(p *pb.Partition, stream string) bool {
	for seg := range t.PartitionSegments(p.TableId, p.Id) {
		if seg.Stream == stream {
			return true
		}
	}
	return false
}

// adoptStream names the stream of the segment that consumes.
func (t *tx) adoptStream(p *pb.Partition) {
	for seg := range t.PartitionSegments(p.TableId, p.Id) {
		if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING || seg.Stream != "" {
			continue
		}
		seg = clone(seg)
		seg.Stream = p.Stream
		t.setSegment(seg)
		return
	}
}

// revive lets a partition that was read to its end begin again in a new stream.
func (t *tx) revive(p, in *pb.Partition) {
	end := p.End
	p.Stream, p.Parents = in.Stream, in.Parents
	p.Generation++
	p.Done, p.Opened = false, false
	p.StartOffset, p.StartOffsetText = in.StartOffset, in.StartOffsetText
	t.putGap(&pb.Gap{
		TableId: p.TableId, Partition: p.Id, FromOffset: end.Offset, FromText: end.OffsetText,
		ToOffset: in.StartOffset, ToText: in.StartOffsetText, Generation: p.Generation,
		Reason: "the stream was recreated after this partition had been fully consumed",
	})
}

// first returns the first segment of a partition, or of its present generation
// when it was read before.
func first(p *pb.Partition) *pb.Segment {
	return &pb.Segment{
		Partition: p.Id, StartOffset: p.StartOffset, StartOffsetText: p.StartOffsetText,
		Stream: p.Stream, Generation: p.Generation,
		Sequence: p.End.GetNextSequence(), FirstSeq: p.End.GetNextSeq(),
	}
}

// endOf is what a partition goes on from if it is ever read again.
func endOf(ended *pb.Segment) *pb.PartitionEnd {
	return &pb.PartitionEnd{
		NextSequence: ended.Sequence + 1, NextSeq: ended.FirstSeq + ended.Rows,
		Offset: ended.EndOffset, OffsetText: ended.EndOffsetText,
	}
}

// stopPartition notes that the consumer of a segment stands still until somebody
// acts, or that it goes on.
func (t *tx) stopPartition(r *pb.StopPartitionRequest) (proto.Message, error) {
	seg, err := t.ownSegment(r.GetSegment(), r.GetInstanceId())
	if err != nil {
		return nil, err
	}
	p := t.Partition(seg.TableId, seg.Partition)
	if p == nil || seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING || p.Stop.GetReason() == r.Reason {
		return nil, nil
	}
	if by := p.Stop.GetInstance(); r.Reason == "" && by != r.InstanceId && slices.Contains(seg.Replicas, by) {
		return nil, nil // one replica reads, the other still stands where it stood
	}
	p = clone(p)
	if r.Reason == "" {
		p.Stop, p.Resume = nil, nil
	} else {
		since := t.cmd.TimeMicros
		if p.Stop.GetSegment() == seg.Name {
			since = p.Stop.TimeMicros
		}
		p.Stop = &pb.PartitionStop{Segment: seg.Name, Reason: r.Reason, TimeMicros: since}
		if t.cmd.Version >= withReplicas {
			p.Stop.Instance = r.InstanceId
		}
	}
	t.setPartition(p)
	return nil, nil
}

// resumePartitions notes the wish that stopped partitions go on.
func (t *tx) resumePartitions(c *pb.ResumePartitions) (proto.Message, error) {
	tab := t.Table(c.TableId)
	if tab == nil {
		return nil, notFound("table with id %d does not exist", c.TableId)
	}
	for _, p := range slices.Collect(t.TablePartitions(tab.Id)) {
		if p.Stop == nil || len(c.Partitions) > 0 && !slices.Contains(c.Partitions, p.Id) {
			continue
		}
		p = clone(p)
		p.Resume = &pb.PartitionResume{Segment: p.Stop.Segment, From: c.From, TimeMicros: t.cmd.TimeMicros}
		t.setPartition(p)
	}
	return nil, nil
}

// goesOn forgets the stop of a partition whose consuming segment ended.
func (t *tx) goesOn(ended *pb.Segment) {
	p := t.Partition(ended.TableId, ended.Partition)
	if p == nil || p.Stop == nil && p.Resume == nil {
		return
	}
	p = clone(p)
	p.Stop, p.Resume = nil, nil
	t.setPartition(p)
}
