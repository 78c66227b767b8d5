package state

import (
	"maps"

	"github.com/alluviumdb/alluvium/api/pb"
)

// BlockRecordBytes estimates the memory that one role needs for the record of a write block, without inline rows.
const BlockRecordBytes = 384

// NumBlocks returns the number of a table's write blocks, whose segments are not in the deep store yet.
func (s *State) NumBlocks(tableID uint32) int64 {
	n, _ := s.blockCounts.Get(key32(tableID))
	return n
}

// segmentRecordBytes estimates the memory that one role needs for the record of seg, which may be nil, without its
// delete bitmaps. Brokers also keep decoded statistics.
func segmentRecordBytes(seg *pb.Segment) int64 {
	if seg == nil {
		return 0
	}
	return 2<<10 + 2*int64(len(seg.ColumnStats))
}

// SegmentBitmapBytes estimates the memory of the delete bitmaps of seg, which may be nil.
func SegmentBitmapBytes(seg *pb.Segment) (n int64) {
	const headerBytes = 128
	for _, d := range seg.GetDeleteBitmaps() {
		n += headerBytes + int64(len(d.Rows))
	}
	return n
}

// DeleteBitmapBytes returns the part of RecordBytes that the delete bitmaps of a table take.
func (s *State) DeleteBitmapBytes(tableID uint32) int64 {
	n, _ := s.totals.bitmapBytes.Get(key32(tableID))
	return n
}

// RecordBytes estimates the memory that one role needs for the records of all segments and write blocks, and for the
// summaries of the users' archived commits. It visits none of them.
func (s *State) RecordBytes() int64 {
	segments, _ := s.totals.recordBytes.Get(key32(0))
	return segments + BlockRecordBytes*int64(s.blocks.Len()) + s.commits.summaryBytes
}

// RecordBytesByUser divides RecordBytes among the owners of the tables and the authors of the commits. It visits
// every table, but no segments.
func (s *State) RecordBytesByUser() map[string]int64 {
	sums := maps.Collect(entriesWithPrefix(s.commits.summaryByUser, ""))
	for tab := range s.KeptTables() {
		segments, _ := s.totals.recordBytes.Get(key32(tab.Id))
		if n := segments + BlockRecordBytes*s.NumBlocks(tab.Id); n > 0 {
			sums[s.TableOwner(tab)] += n
		}
	}
	return sums
}
