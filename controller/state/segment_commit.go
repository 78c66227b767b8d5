package state

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// endSegment fixes the end offset of a consuming segment for all replicas, and opens the next
// segment there. The first proposal wins; later ones receive its result.
func (t *tx) endSegment(c *pb.EndSegment) (proto.Message, error) {
	r := c.Request
	seg, err := t.ownSegment(r.GetSegment(), r.GetInstanceId())
	if err != nil {
		return nil, err
	}
	if r.Split {
		return &pb.EndSegmentResponse{}, t.splitSegment(seg, r.Rows)
	}
	if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
		return &pb.EndSegmentResponse{Ended: seg, Next: t.following(seg)}, nil
	}
	if r.Reason == clusterstate.ReasonFirstRecord {
		return &pb.EndSegmentResponse{Ended: t.markStart(seg, r.EndMark)}, nil
	}
	resume := t.Partition(seg.TableId, seg.Partition).GetResume()
	if err := checkEnd(seg, r); err != nil {
		return nil, err
	}
	if err := checkWriteGap(seg, r, resume); err != nil {
		return nil, err
	}
	tab := t.Table(seg.TableId)
	ended := clone(seg)
	ended.Status = pb.SegmentStatus_SEGMENT_ENDED
	ended.EndOffset, ended.EndOffsetText = r.EndOffset, r.EndOffsetText
	ended.Rows, ended.Records, ended.Rejected = r.Rows, r.Records, r.Rejected
	ended.EndedMicros, ended.EndReason = t.cmd.TimeMicros, r.Reason
	ended.QueriedPaths = r.QueriedPaths
	t.setSegment(ended)
	t.splitBlock(ended)
	t.clearStop(ended)
	taken := t.stageReplacements(tab, ended)
	res := &pb.EndSegmentResponse{Ended: ended}
	if r.PartitionDone {
		t.finishPartition(tab, ended, taken, c.Placements)
		return res, nil
	}
	res.Next = t.openNext(tab, ended, taken, r)
	t.carryDeletes(ended, res.Next)
	t.carrySkip(resume, ended, res.Next)
	return res, nil
}

// markStart fixes the first record of a consuming segment whose start offset does not identify it. The first
// proposal wins.
func (t *tx) markStart(seg *pb.Segment, mark string) *pb.Segment {
	if seg.StartMark == "" {
		seg = clone(seg)
		seg.StartMark = mark
		t.setSegment(seg)
	}
	return seg
}

// ownSegment returns the named segment, or a fencing error if the instance is not one of its
// replicas.
func (t *tx) ownSegment(name, instance string) (*pb.Segment, error) {
	seg := t.Segment(name)
	if seg == nil {
		return nil, apierr.NotFound("segment %q does not exist", name)
	}
	if !slices.Contains(seg.Replicas, instance) {
		return nil, fenced("segment %s is not assigned to %q; its replicas are on %v", name, instance, seg.Replicas)
	}
	return seg, nil
}

func checkEnd(seg *pb.Segment, r *pb.EndSegmentRequest) error {
	order := bytes.Compare(r.EndOffset, seg.StartOffset)
	switch {
	case order < 0:
		return apierr.Invalid("segment %s: end offset %s is before start offset %s", seg.Name, r.EndOffsetText, seg.StartOffsetText)
	case order == 0 && (r.Rows > 0 || r.Records > 0):
		return apierr.Invalid("segment %s has %d records, but its offset range is empty", seg.Name, r.Records)
	case r.Gap != nil && r.PartitionDone:
		return apierr.Invalid("cannot commit segment %s: the request both closes the partition and skips to a later offset", seg.Name)
	case r.NewGeneration && r.Gap == nil:
		return apierr.Invalid("segment %s: the stream was recreated, but the request has no start offset for the new stream", seg.Name)
	case r.Gap != nil && !r.NewGeneration && bytes.Compare(r.Gap.ToOffset, r.EndOffset) < 0:
		return apierr.Invalid("cannot commit segment %s: the offset to skip to is before the segment's end offset", seg.Name)
	}
	return nil
}

// following returns the segment after seg in its partition, nil if there is none.
func (s *State) following(seg *pb.Segment) *pb.Segment {
	for next := range s.segments.At(seg.TableId, seg.Partition, clusterstate.LastSequence(seg)+1) {
		return next
	}
	return nil
}

// openNext opens the successor of an ended segment. taken is the number of row sequence numbers to
// skip because a re-ingestion has reserved them.
func (t *tx) openNext(tab *pb.Table, ended *pb.Segment, taken uint64, r *pb.EndSegmentRequest) *pb.Segment {
	next := &pb.Segment{
		TableId: ended.TableId, Partition: ended.Partition, Sequence: clusterstate.LastSequence(ended) + 1, Replicas: ended.Replicas,
		StartOffset: ended.EndOffset, StartOffsetText: ended.EndOffsetText, StartMark: r.EndMark,
		FirstSeq: ended.FirstSeq + ended.Rows + taken, Stream: ended.Stream, Generation: ended.Generation,
		Serving: ended.Serving, Leaving: ended.Leaving,
	}
	if r.Gap == nil && r.EndMark == "" && ended.Records == 0 { // the proposer may have missed markStart
		next.StartMark = ended.StartMark
	}
	if r.NewGeneration {
		t.startGeneration(ended, next, r.Stream)
	}
	if r.Gap != nil {
		t.recordGap(ended, r.Gap, next.Generation)
		next.StartOffset, next.StartOffsetText = r.Gap.ToOffset, r.Gap.ToText
		if schema.IsWritePartition(next.Partition) {
			t.skipLost(next)
		}
	}
	return t.openSegment(tab, next)
}

// recordGap records a gap that starts at the segment's end, so that segments and gaps cover all
// offsets.
func (t *tx) recordGap(ended *pb.Segment, in *pb.Gap, generation uint32) {
	g := clone(in)
	g.TableId, g.Partition = ended.TableId, ended.Partition
	g.FromOffset, g.FromText = ended.EndOffset, ended.EndOffsetText
	g.Generation = generation
	t.putGap(g)
}

func (t *tx) putGap(g *pb.Gap) {
	g.TimeMicros = t.cmd.TimeMicros
	t.gaps.Set(gapKey(g), g)
	t.changed(&pb.Change{Entity: &pb.Change_Gap{Gap: g}})
}

// publishSegment records the checksum and size of the file that a replica built for a sealed
// segment. The first report wins; a later report of a different file is recorded as a conflict,
// unless it replaces a lost file or differs by its star-trees.
func (t *tx) publishSegment(r *pb.PublishSegmentRequest) (proto.Message, error) {
	seg, err := t.ownSegment(r.GetSegment(), r.GetInstanceId())
	if err != nil {
		return nil, err
	}
	switch seg.Status {
	case pb.SegmentStatus_SEGMENT_CONSUMING:
		return nil, apierr.Conflict("cannot commit segment %s because it is still consuming", seg.Name)
	case pb.SegmentStatus_SEGMENT_ENDED:
		return &pb.SegmentResponse{Segment: t.commit(seg, r)}, nil
	}
	if seg.Crc == r.Crc && seg.Bytes == r.Bytes {
		return &pb.SegmentResponse{Segment: seg}, nil
	}
	if r.LostCrc != nil && *r.LostCrc == seg.Crc {
		return &pb.SegmentResponse{Segment: t.replaceFile(seg, r)}, nil
	}
	if clusterstate.DiffersByOptionalParts(seg, r) {
		return &pb.SegmentResponse{Segment: seg}, nil
	}
	return &pb.SegmentResponse{Segment: t.recordConflict(seg, r)}, nil
}

func (t *tx) commit(seg *pb.Segment, r *pb.PublishSegmentRequest) *pb.Segment {
	seg = clone(seg)
	seg.Status = pb.SegmentStatus_SEGMENT_COMMITTED
	describeFile(seg, r)
	seg.CommittedMicros = t.cmd.TimeMicros
	seg.LateRows = t.startsBeforeWatermark(seg)
	t.recordRereadCounts(seg, r)
	t.setSegment(seg)
	return seg
}

// replaceFile records a rebuilt file in place of the lost one. Its bytes differ if, for example, the
// table has been renamed or given other indexes. A durable segment keeps its URI, where the scrubber
// of a replica then restores the object.
func (t *tx) replaceFile(seg *pb.Segment, r *pb.PublishSegmentRequest) *pb.Segment {
	seg = clone(seg)
	describeFile(seg, r)
	t.setSegment(seg)
	return seg
}

// WithRebuiltFile returns the state with another file for a segment, which has the same rows. It is for a restore
// to a state from before replaceFile.
func (s *State) WithRebuiltFile(seg *pb.Segment, crc uint32, size uint64) *State {
	t := newTx(s, s.Index, &pb.Command{})
	seg = clone(seg)
	seg.Crc, seg.Bytes = crc, size
	t.setSegment(seg)
	return &t.State
}

func describeFile(seg *pb.Segment, r *pb.PublishSegmentRequest) {
	seg.Crc, seg.Bytes, seg.RowSum = r.Crc, r.Bytes, r.RowSum
	seg.HasTime, seg.MinTime, seg.MaxTime = r.HasTime, r.MinTime, r.MaxTime
	seg.ColumnStats, seg.OptionalParts = r.ColumnStats, r.OptionalParts
}

// recordConflict records that a replica built a different file. The replica detects this from the
// committed CRC in the response.
func (t *tx) recordConflict(seg *pb.Segment, r *pb.PublishSegmentRequest) *pb.Segment {
	note := fmt.Sprintf("%s built crc %08x, %d bytes", r.InstanceId, r.Crc, r.Bytes)
	if slices.Contains(seg.Conflicts, note) {
		return seg
	}
	seg = clone(seg)
	seg.Conflicts = append(seg.Conflicts, note)
	t.setSegment(seg)
	return seg
}

// durableSegment records a committed segment's deep store location.
func (t *tx) durableSegment(r *pb.DurableSegmentRequest) (proto.Message, error) {
	seg := t.Segment(r.GetSegment())
	switch {
	// The segment is gone, but its file is still needed. Report success, because "not found" would
	// make the caller delete the file.
	case seg == nil && (t.FileRetained(r.GetUri()) || t.keepLateUpload(r)):
		return &pb.SegmentResponse{}, nil
	case seg == nil:
		return nil, apierr.NotFound("segment %q does not exist", r.GetSegment())
	case r.Uri == "":
		return nil, apierr.Invalid("segment %s: the deep store URI is empty", seg.Name)
	case r.Crc != nil && *r.Crc != seg.Crc && r.Uri != seg.Uri:
		return nil, apierr.NotFound("the file of segment %s was replaced during its upload", seg.Name)
	case seg.Status == pb.SegmentStatus_SEGMENT_DURABLE:
		return &pb.SegmentResponse{Segment: seg}, nil
	case seg.Status != pb.SegmentStatus_SEGMENT_COMMITTED:
		return nil, apierr.Conflict("cannot mark segment %s as durable because it is not committed", seg.Name)
	}
	seg = uploaded(seg, r)
	t.setSegment(seg)
	t.releaseBlocks(seg)
	return &pb.SegmentResponse{Segment: seg}, nil
}

// uploaded returns a durable copy of a committed segment.
func uploaded(seg *pb.Segment, r *pb.DurableSegmentRequest) *pb.Segment {
	seg = clone(seg)
	seg.Status, seg.Uri = pb.SegmentStatus_SEGMENT_DURABLE, r.Uri
	seg.Encryption, seg.KmsKey, seg.EncryptedBy = r.Encryption, r.KmsKey, r.EncryptedBy
	seg.QueriedPaths = nil // no replica builds the file again
	return seg
}
