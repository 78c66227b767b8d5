package consume

import (
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// marks returns the sequence marks of a decoded batch that is not yet appended: the first record at
// or after each row-block boundary.
func (c *Consumer) marks(b *ingest.RawBatch) []segment.SeqMark {
	return c.marksOf(b, c.seg.FirstSeq, c.live.LastMark().Seq)
}

// marksOf is like marks, for a segment that starts at sequence number first and has its latest mark
// at last.
func (c *Consumer) marksOf(b *ingest.RawBatch, first, last uint64) (out []segment.SeqMark) {
	seq, due := c.seg.FirstSeq+uint64(c.live.Rows()), mutable.MarkDue(first, last)
	if seq+uint64(c.out.Rows.N) < due {
		return nil
	}
	for i := range b.Records {
		if seq >= due {
			out = append(out, segment.SeqMark{Offset: string(b.Offset(i)), Seq: seq})
			due = mutable.MarkDue(first, seq)
		}
		if c.out.RecordRows == nil {
			seq++
		} else {
			seq += uint64(c.out.RecordRows[i])
		}
	}
	return out
}
