package consume

import (
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// carryOver holds the rows that a consumer read past its segment's agreed end. They become the
// first rows of the next segment, which avoids rereading records that may have expired.
type carryOver struct {
	view  *mutable.View // all rows, including those before end
	end   mutable.Position
	marks []segment.SeqMark
	note  string
}

// handoff is the state that a consumer inherits from its predecessor.
type handoff struct {
	carried *carryOver // may be nil
	cold    bool       // the partition is not yet near the end of the stream
	// refilling is true if the previous segment ended before the replica had refilled.
	refilling bool
	// saved is inherited because a short segment may end before its journal is first written.
	saved bool
}

// carryOver returns the rows past end. It returns nil if there are none, or if rereading the stream
// would give next different contents.
func (c *Consumer) carryOver(end mutable.Position, next *pb.Segment) *carryOver {
	view := c.live.Snapshot()
	at := view.Position()
	switch {
	case next == nil || at.NextOffset == end.NextOffset, string(next.StartOffset) != end.NextOffset:
		return nil
	case next.SchemaVersion != c.seg.SchemaVersion || next.Generation != c.seg.Generation:
		return nil
	case len(at.Errors) == mutable.MaxErrors && at.Rejected > end.Rejected:
		return nil // the error list is truncated, and the next segment needs the rest
	}
	marks, known := c.marksFrom(end)
	if !known && at.Rows-end.Rows >= segment.BlockRows {
		return nil // a sequence mark would be missing
	}
	return &carryOver{view: view, end: end, marks: marks, note: c.note()}
}

// marksFrom returns the sequence marks after end, which are known only if this replica proposed
// that end. Another replica's end is usually too close to need any.
func (c *Consumer) marksFrom(end mutable.Position) (marks []segment.SeqMark, known bool) {
	for _, p := range c.proposals {
		if string(p.end) == end.NextOffset {
			return p.marks, true
		}
	}
	return nil, false
}

// moveTo appends the rows to an empty segment.
func (l *carryOver) moveTo(live *mutable.Segment) error {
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

// markProposals records a decoded, unpublished batch's sequence marks for each segment that may
// start at a proposed end.
func (c *Consumer) markProposals(b *ingest.RawBatch) {
	for i := range c.proposals {
		p := &c.proposals[i]
		last := p.first
		if n := len(p.marks); n > 0 {
			last = p.marks[n-1].Seq
		}
		p.marks = append(p.marks, c.marksOf(b, p.first, last)...)
	}
}
