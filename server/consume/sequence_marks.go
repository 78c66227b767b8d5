package consume

import (
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// marks returns the sequence marks (mappings from stream offsets to row sequence numbers) for a
// decoded batch that is not yet appended. The first record at or after each row-block boundary gets
// a mark.
func (a *appender) marks(b *ingest.RawBatch) []segment.SeqMark {
	return a.marksOf(b, a.seg.FirstSeq, a.live.LastMark().Seq)
}

// marksOf returns the offset-to-row mappings that b adds to a segment. first is the sequence number
// of the segment's first row, and last is the sequence number in its latest mapping.
func (a *appender) marksOf(b *ingest.RawBatch, first, last uint64) (out []segment.SeqMark) {
	seq, due := a.nextSeq(), mutable.MarkDue(first, last)
	if seq+uint64(a.out.Rows.N) < due {
		return nil
	}
	for i := range countNewRecords(b) {
		if seq >= due {
			out = append(out, segment.SeqMark{Offset: string(b.Offset(i)), Seq: seq})
			due = mutable.MarkDue(first, seq)
		}
		seq += uint64(a.out.RowsOf(i))
	}
	return out
}
