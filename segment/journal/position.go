package journal

import (
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/frame"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// putPosition encodes the position at. To keep frames small, it omits the sequence marks and row
// errors that the earlier position, before, already had.
func putPosition(w *frame.Writer, at, before *mutable.Position) {
	w.Uint(uint64(at.Rows))
	w.Text(at.NextOffset)
	w.Text(at.Mark)
	w.Uint(at.Records)
	w.Uint(at.Rejected)
	marks, errs := at.Marks[len(before.Marks):], at.Errors[len(before.Errors):]
	w.Uint(uint64(len(marks)))
	for _, m := range marks {
		w.Text(m.Offset)
		w.Uint(m.Seq)
	}
	w.Uint(uint64(len(errs)))
	for _, e := range errs {
		w.Uint(uint64(e.Partition))
		w.Text(e.Offset)
		w.Int(e.Time)
		w.Text(e.Reason)
		w.Text(e.Sample)
	}
}

// readPosition is the inverse of putPosition.
func readPosition(r *frame.Reader, before mutable.Position) mutable.Position {
	at := mutable.Position{
		Rows: uint32(r.Uint()), NextOffset: r.Text(), Mark: r.Text(), Records: r.Uint(), Rejected: r.Uint(),
		Marks: before.Marks, Errors: before.Errors,
	}
	for range r.Count() {
		at.Marks = append(at.Marks, segment.SeqMark{Offset: r.Text(), Seq: r.Uint()})
	}
	for range r.Count() {
		at.Errors = append(at.Errors, segment.RowError{
			Partition: uint32(r.Uint()), Offset: r.Text(), Time: r.Int(), Reason: r.Text(), Sample: r.Text(),
		})
	}
	return at
}
