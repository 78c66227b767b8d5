package consume

import (
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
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
	// layout is that of the table when the rows were consumed; see schema.Table.Layout.
	layout string
}

// handoff is the state that a consumer inherits from the consumer of the partition's previous
// segment.
type handoff struct {
	carried *carryOver // rows consumed past the previous segment's end, or nil
	cold    bool       // this replica has not yet caught up with the stream; see segstore.Handle.Cold
	// refilling is true if the previous segment ended while this replica was still catching up on
	// rows that it lacked (see refill.go).
	refilling bool
	// saved is true if the latest journal write of the previous segment succeeded. A new replica
	// reports itself as serving only once its rows are on disk. Short segments can end before their
	// first checkpoint, so resetting the flag for each segment could keep delaying that report.
	saved bool
}

// carryOver returns the rows that were consumed past end, for reuse in the next segment. It returns
// nil if there are none, or if the next segment would then differ from one that another replica
// read from the stream.
func (c *Consumer) carryOver(end mutable.Position, next *pb.Segment) *carryOver {
	view := c.live.Snapshot()
	at := view.Position()
	switch {
	case next == nil || at.NextOffset == end.NextOffset, string(next.StartOffset) != end.NextOffset:
		return nil
	case next.SchemaVersion != c.seg.SchemaVersion || next.Generation != c.seg.Generation:
		return nil
	case len(at.Errors) == mutable.MaxErrors && at.Rejected > end.Rejected:
		// Records past end were rejected, but this segment's error list is full and may lack them.
		// The next segment must reread the records in order to list their errors.
		return nil
	}
	marks, known := c.marksFrom(end)
	if !known && at.Rows-end.Rows >= segment.BlockRows {
		return nil // the next segment would lack an offset-to-row mapping that other replicas have
	}
	return &carryOver{view: view, end: end, marks: marks, note: c.note(), layout: c.table.Layout()}
}

// marksFrom returns the sequence marks (mappings from stream offsets to rows) for the next segment,
// which starts at position end. They are known only if this replica proposed ending the current
// segment there. If another replica did, this replica has usually read too few rows past end to
// need any marks.
func (a *appender) marksFrom(end mutable.Position) (marks []segment.SeqMark, known bool) {
	for _, p := range a.proposals {
		if string(p.end) == end.NextOffset {
			return p.marks, true
		}
	}
	return nil, false
}

// fits reports whether there are rows, and they can move to a segment of table. With other encodings, such as without
// a dictionary, they could take thousands of times as much memory. Rereading them respects the memory limits.
func (co *carryOver) fits(table *schema.Table) bool { return co != nil && co.layout == table.Layout() }

// moveTo appends the rows to an empty segment.
func (co *carryOver) moveTo(live *mutable.Segment) error {
	at := co.view.Position()
	var rows mutable.Rows
	for from := co.end.Rows; from < at.Rows; from += uint32(rows.N) {
		if err := co.view.ReadRows(from, int(at.Rows-from), &rows); err != nil {
			return err
		}
		if err := live.AppendRows(rows); err != nil {
			return err
		}
	}
	return live.Commit(mutable.Commit{
		NextOffset: at.NextOffset, Mark: at.Mark, Records: at.Records - co.end.Records, Rejected: at.Rejected - co.end.Rejected,
		Errors: at.Errors[len(co.end.Errors):], Marks: co.marks,
	})
}

// markProposals computes the offset-to-row mappings (sequence marks) that batch b would add to the
// next segment, once for each end offset proposed for this segment. The mappings depend on where a
// segment starts, and any of the proposals may be accepted. b must be decoded but not yet appended.
func (a *appender) markProposals(b *ingest.RawBatch) {
	for i := range a.proposals {
		p := &a.proposals[i]
		last := p.first
		if n := len(p.marks); n > 0 {
			last = p.marks[n-1].Seq
		}
		p.marks = append(p.marks, a.marksOf(b, p.first, last)...)
	}
}

// proposal is an end offset that this replica has proposed.
type proposal struct {
	end   ingest.Offset
	first uint64 // first row sequence number of the next segment if this proposal is accepted
	// marks are the offset-to-row mappings that the next segment would have if it began here.
	marks []segment.SeqMark
}

// recordProposal remembers the current offset as a possible end of the segment. The controller may
// accept a proposal even if its response is lost.
func (a *appender) recordProposal() {
	if n := len(a.proposals); n == 0 || a.proposals[n-1].end != a.next {
		a.proposals = append(a.proposals, proposal{end: a.next, first: a.nextSeq()})
	}
}
