package flow

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Spool materializes rows for repeated reading, spilling under memory pressure.
type Spool struct {
	q     *Runtime
	owner string
	rows  *Buffer
	file  *RowFile // if not nil, holds all rows
}

// NewSpool returns an empty spool. owner names the operator in errors.
func NewSpool(q *Runtime, owner string, types []schema.Type) *Spool {
	return &Spool{q: q, owner: owner, rows: NewBuffer(q, types)}
}

// Add appends a copy of b.
func (s *Spool) Add(b *column.Batch) error {
	if s.file == nil && s.rows.Batch.N > 0 && s.q.CanSpill() && s.q.Mem.UnderPressure(s.rows.Growth(b)/2) {
		f, err := s.q.NewRowFile(s.owner, VectorTypes(s.rows.Batch.Cols))
		if err != nil {
			return err
		}
		s.file = f
		if err := f.Add(s.rows.Batch); err != nil {
			return err
		}
		s.rows.Drop()
	}
	if s.file != nil {
		return s.file.Add(b)
	}
	return NameOperator(s.rows.Add(b), s.owner)
}

// Free discards all rows, which invalidates the readers.
func (s *Spool) Free() {
	s.rows.Free()
	s.file.Close()
	s.file = nil
}

// Reader returns an independent reader positioned at the first row.
func (s *Spool) Reader() (*SpoolReader, error) {
	if s.file == nil {
		return NewBatchReader(s.rows.Batch), nil
	}
	return &SpoolReader{file: &rowReader{f: s.file}}, s.file.Flush()
}

// SpoolReader iterates over the rows of a Spool.
type SpoolReader struct {
	scan BatchScan
	file *rowReader // if not nil, used instead of scan
}

// NewBatchReader returns a reader over rows that are already in memory.
func NewBatchReader(b *column.Batch) *SpoolReader { return &SpoolReader{scan: BatchScan{Batch: b}} }

// Next returns the next batch, or nil at the end.
func (r *SpoolReader) Next() (*column.Batch, error) {
	if r.file != nil {
		return r.file.next()
	}
	return r.scan.Next(), nil
}
