package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/segment"
)

// A reread re-ingests part of a partition while consumption continues. The consuming segment is
// sealed, and each sealed segment in the range gets an empty staged replacement with the same
// offsets, which servers fill from the stream using the current schema. Once all replacements are
// served, one log entry swaps them in, so no query misses a row or sees it twice.
//
// The rows may differ from the originals, so replacements get new sequence numbers. They are
// reserved before the rows are known, and the reread fails if a replacement needs more.

// beginReread opens the load that re-ingests part of a stream, and requests that the affected
// consuming segments be sealed.
func (t *tx) beginReread(tab *pb.Table, moves []*pb.OffsetMove) (proto.Message, error) {
	l := &pb.Load{
		Id: t.Index, TableId: tab.Id, Key: fmt.Sprintf("reread.%d", t.Index), Mode: pb.LoadMode_LOAD_REREAD,
		Status: pb.LoadStatus_LOAD_OPEN, CreatedMicros: t.cmd.TimeMicros, TouchedMicros: t.cmd.TimeMicros, TableVersion: tab.Version,
	}
	for _, m := range moves {
		seg := t.Segment(m.Segment)
		if other := t.rereading(tab.Id, m.Partition); other != 0 {
			return nil, apierr.Conflict("partition %d of table %q is already being re-ingested by load %d", m.Partition, tab.Name, other)
		}
		t.requestSeal(seg, l.Id)
		l.Ranges = append(l.Ranges, &pb.RereadRange{Partition: m.Partition, FromSequence: m.FromSequence})
	}
	t.trimLoads(tab.Id, nil)
	t.work.SetLoad(l)
	return l, nil
}

// rereading returns the ID of the open load that is re-ingesting a partition, or 0 if there is
// none.
func (s *State) rereading(tableID, partition uint32) uint64 {
	for l := range s.TableLoads(tableID) {
		if l.Status == pb.LoadStatus_LOAD_OPEN && rangeOf(l, partition) != nil {
			return l.Id
		}
	}
	return 0
}

func rangeOf(l *pb.Load, partition uint32) *pb.RereadRange {
	for _, r := range l.GetRanges() {
		if r.Partition == partition {
			return r
		}
	}
	return nil
}

// stageReplacements creates an empty, invisible replacement for each segment that is to be
// re-ingested from the stream. ended is the last of those segments and has just stopped consuming.
// The result is the number of row sequence numbers after ended that the replacements reserve.
func (t *tx) stageReplacements(tab *pb.Table, ended *pb.Segment) (numbers uint64) {
	l := t.Load(ended.Reread)
	r := rangeOf(l, ended.Partition)
	if l.GetStatus() != pb.LoadStatus_LOAD_OPEN || r == nil {
		return 0
	}
	l = clone(l)
	for _, seg := range slices.Collect(t.PartitionSegments(ended.TableId, ended.Partition)) {
		if clusterstate.LastSequence(seg) < r.FromSequence || seg.Sequence > ended.Sequence || !clusterstate.Visible(seg) {
			continue
		}
		end, endText, _ := t.RereadEnd(seg)
		replacement := &pb.Segment{
			Name: t.freeName(tab, seg), TableId: seg.TableId, Partition: seg.Partition, Sequence: seg.Sequence, LastSequence: seg.LastSequence,
			Status: pb.SegmentStatus_SEGMENT_ENDED, StartOffset: seg.StartOffset, EndOffset: end,
			StartOffsetText: seg.StartOffsetText, EndOffsetText: endText, StartMark: seg.StartMark,
			Stream: seg.Stream, Generation: seg.Generation, FirstSeq: ended.FirstSeq + ended.Rows + numbers,
			SchemaVersion: tab.SchemaVersion, Replicas: seg.Replicas, EndReason: "reread",
			CreatedMicros: t.cmd.TimeMicros, EndedMicros: t.cmd.TimeMicros, Load: l.Id, Staged: true, Rereads: seg.Name,
		}
		t.setSegment(replacement)
		numbers += t.reservedSeqs(seg)
		l.Segments++
	}
	l.TouchedMicros = t.cmd.TimeMicros
	t.work.SetLoad(l)
	return numbers
}

// reservedSeqs returns how many row sequence numbers to reserve for re-ingesting seg. That is
// normally one per stream record. If unnesting gave seg more rows than records, it is seg's row
// count plus an estimate for the previously rejected and skipped records, based on seg's average
// rows per record.
func (t *tx) reservedSeqs(seg *pb.Segment) uint64 {
	_, _, skipped := t.RereadEnd(seg)
	rows := clusterstate.SeqCount(seg)
	if rows <= seg.Records {
		return seg.Records + skipped
	}
	return rows + (seg.Rejected+skipped)*(rows/max(seg.Records, 1)+1)
}

// checkReservedSeqs rejects a stream re-ingestion if a replacement segment has more rows than the
// row sequence numbers reserved for it. The extra rows would reuse the numbers of later segments.
func (t *tx) checkReservedSeqs(l *pb.Load) error {
	if l.Mode != pb.LoadMode_LOAD_REREAD {
		return nil
	}
	for seg := range t.LoadSegments(l) {
		if old := t.Segment(seg.Rereads); old != nil && seg.Rows > t.reservedSeqs(old) {
			return apierr.Conflict("re-ingesting segment %s produced %d rows, but only %d row numbers were reserved: "+
				"ingest the stream into a new table instead",
				old.Name, seg.Rows, t.reservedSeqs(old))
		}
	}
	return nil
}

// checkNoneExpired rejects a re-ingestion from Kinesis that has found fewer records than the original segment had.
// Readers infer a loss from the age of their position, which fails if the retention has grown since. Kafka reports
// expired offsets, and its compaction removes records on purpose.
func (t *tx) checkNoneExpired(l *pb.Load) error {
	if l.Mode != pb.LoadMode_LOAD_REREAD {
		return nil
	}
	def, err := clusterstate.DecodeTable(t.Table(l.TableId))
	if err != nil || def.Config.Stream == nil || def.Config.Stream.Kind != "kinesis" {
		return nil
	}
	for seg := range t.LoadSegments(l) {
		if old := t.Segment(seg.Rereads); seg.Status != pb.SegmentStatus_SEGMENT_ENDED && seg.Records < old.GetRecords() {
			return apierr.Conflict("%d records of segment %s have expired from the stream: seek to a time after the end of that segment",
				old.Records-seg.Records, old.Name)
		}
	}
	return nil
}

// maxRereadGap is the largest offset gap, in records, that is re-ingested as part of the preceding
// segment. The limit exists because the whole segment must fit in memory.
const maxRereadGap = 5_000_000

// gapAfter returns the recorded offset gap that starts at the end of a sealed segment, or nil.
func (s *State) gapAfter(seg *pb.Segment) *pb.Gap {
	for g := range valuesWithPrefix(s.gaps, partitionKey(seg.TableId, seg.Partition)+key32(seg.Generation)) {
		if bytes.Equal(g.FromOffset, seg.EndOffset) {
			return g
		}
	}
	return nil
}

// RereadEnd returns the offset at which re-ingesting seg ends. If seg is followed by a gap that is
// known to be small, the range includes the gap, and more is the number of records in it.
func (s *State) RereadEnd(seg *pb.Segment) (end []byte, text string, more uint64) {
	if g := s.gapAfter(seg); g != nil && g.Missing >= 0 && g.Missing <= maxRereadGap {
		return g.ToOffset, g.ToText, uint64(g.Missing)
	}
	return seg.EndOffset, seg.EndOffsetText, 0
}

// closeGaps deletes the recorded offset gaps whose records the load has re-ingested.
func (t *tx) closeGaps(l *pb.Load) {
	for replacement := range t.LoadSegments(l) {
		old := t.Segment(replacement.Rereads)
		if old == nil || bytes.Equal(old.EndOffset, replacement.EndOffset) {
			continue
		}
		if g := t.gapAfter(old); g != nil {
			t.gaps.Delete(gapKey(g))
			t.changed(&pb.Change{Deleted: true, Entity: &pb.Change_Gap{Gap: g}})
		}
	}
}

// freeName returns an unused name for a new segment with the partition and sequence of seg.
func (t *tx) freeName(tab *pb.Table, seg *pb.Segment) string {
	table := tab.Name
	if at := strings.LastIndexByte(table, '~'); at > 0 && tab.Pending != nil { // the segment outlives the temporary name
		table = table[:at]
	}
	for at := time.UnixMicro(t.cmd.TimeMicros).UTC(); ; at = at.Add(time.Millisecond) {
		name := segment.Name(table, seg.Partition, seg.Sequence, at.Format(createdLayout))
		if t.Segment(name) == nil {
			return name
		}
	}
}

// recordRereadCounts stores the row counts of a re-ingested segment.
func (t *tx) recordRereadCounts(seg *pb.Segment, r *pb.PublishSegmentRequest) {
	if seg.Rereads == "" {
		return
	}
	seg.Rows, seg.Records, seg.Rejected = r.Rows, r.Records, r.Rejected
	if l := t.Load(seg.Load); l.GetStatus() == pb.LoadStatus_LOAD_OPEN {
		l = clone(l)
		l.Rows, l.Bytes, l.TouchedMicros = l.Rows+r.Rows, l.Bytes+r.Bytes, t.cmd.TimeMicros
		t.work.SetLoad(l)
	}
}

// WaitsForEnd reports whether a load that re-ingests part of a stream is still waiting for a
// consuming segment to be sealed.
func (s *State) WaitsForEnd(l *pb.Load) bool {
	return slices.ContainsFunc(s.consumingSegments(l.TableId, nil), func(seg *pb.Segment) bool { return seg.Reread == l.Id })
}

// originals returns the segments that a re-ingestion replaces. It fails if one of them has been
// merged or deleted, because committing would then duplicate or resurrect its rows.
func (s *State) originals(l *pb.Load) ([]*pb.Segment, error) {
	if s.WaitsForEnd(l) {
		return nil, apierr.Conflict("cannot commit load %d yet: it is waiting for a segment to be sealed", l.Id)
	}
	var out []*pb.Segment
	for replacement := range s.LoadSegments(l) {
		old := s.Segment(replacement.Rereads)
		switch {
		case old == nil || !clusterstate.Visible(old):
			return nil, apierr.Conflict("segment %s was deleted or replaced during re-ingestion", replacement.Rereads)
		case replacement.Status == pb.SegmentStatus_SEGMENT_ENDED:
			return nil, apierr.Conflict("cannot commit the load: segment %s has not been re-ingested yet", old.Name)
		}
		out = append(out, old)
	}
	return out, nil
}
