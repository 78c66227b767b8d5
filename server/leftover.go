package server

import (
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// leftover is what a consumer had read behind the end that was fixed for its
// segment, by another replica or by a proposal whose answer was lost. The next
// segment begins with these rows: they need not be read again, and the stream may no
// longer have them.
type leftover struct {
	view  *mutable.View // all rows
	end   mutable.Position
	marks []segment.SeqMark
	note  string
}

// heritage is what a consumer takes over from the one of the segment before.
type heritage struct {
	left *leftover // nil for nothing
	cold bool      // the partition is not yet near the end of the stream
	// refilling is true if the previous segment ended before the replica had refilled.
	refilling bool
	// saved is holder.saved of the previous segment, since a short segment may end before its
	// journal is first written.
	saved bool
}

// leftover returns what lies behind the fixed end, nil if there is nothing or next
// would not have the same rows.
func (c *consumer) leftover(end mutable.Position, next *pb.Segment) *leftover {
	view := c.live.Snapshot()
	at := view.Position()
	switch {
	case next == nil || at.NextOffset == end.NextOffset, string(next.StartOffset) != end.NextOffset:
		return nil
	case next.SchemaVersion != c.seg.SchemaVersion || next.Generation != c.seg.Generation:
		return nil
	case len(at.Errors) == mutable.MaxErrors && at.Rejected > end.Rejected:
		return nil // reasons are missing that the next segment would keep
	}
	marks, known := c.marksFrom(end)
	if !known && at.Rows-end.Rows >= segment.BlockRows {
		return nil // one is missing
	}
	return &leftover{view: view, end: end, marks: marks, note: c.note()}
}

// marksFrom returns the marks behind a fixed end if it was proposed here. Ends of
// other replicas are mostly so near that there is none.
func (c *consumer) marksFrom(end mutable.Position) (marks []segment.SeqMark, known bool) {
	for _, p := range c.proposals {
		if string(p.end) == end.NextOffset {
			return p.marks, true
		}
	}
	return nil, false
}

// moveTo gives the rows to an empty segment.
func (l *leftover) moveTo(live *mutable.Segment) error {
	at := l.view.Position()
	var rows column.Batch
	for from := l.end.Rows; from < at.Rows; from += uint32(rows.N) {
		if err := l.view.ReadRows(from, int(min(at.Rows-from, segment.BlockRows)), &rows); err != nil {
			return err
		}
		if err := live.Append(&rows); err != nil {
			return err
		}
	}
	return live.Commit(mutable.Commit{
		NextOffset: at.NextOffset, Mark: at.Mark, Records: at.Records - l.end.Records, Rejected: at.Rejected - l.end.Rejected,
		Errors: at.Errors[len(l.end.Errors):], Marks: l.marks, MaxEventMicros: at.MaxEventMicros, MaxArrivalMicros: at.MaxArrivalMicros,
	})
}

// markProposals notes the marks of a decoded batch for the segments that may begin
// at ends without an answer. The batch is not yet published.
func (c *consumer) markProposals(b *ingest.RawBatch) {
	for i := range c.proposals {
		p := &c.proposals[i]
		last := p.first
		if n := len(p.marks); n > 0 {
			last = p.marks[n-1].Seq
		}
		p.marks = append(p.marks, c.marksOf(b, p.first, last)...)
	}
}
