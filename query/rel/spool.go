package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// spool materializes rows for repeated reading, spilling under memory pressure.
type spool struct {
	q     *Runtime
	owner string
	rows  *buffer
	file  *rowFile // if not nil, holds all rows
}

func newSpool(q *Runtime, owner string, types []schema.Type) *spool {
	return &spool{q: q, owner: owner, rows: newBuffer(q, types)}
}

func (s *spool) add(b *column.Batch) error {
	if s.file == nil && s.rows.batch.N > 0 && s.q.canSpill() && s.q.mem.underPressure(s.rows.growth(b)/2) {
		f, err := s.q.newRowFile(s.owner, vectorTypes(s.rows.batch.Cols))
		if err != nil {
			return err
		}
		s.file = f
		if err := f.add(s.rows.batch); err != nil {
			return err
		}
		s.rows.drop()
	}
	if s.file != nil {
		return s.file.add(b)
	}
	return NameOperator(s.rows.add(b), s.owner)
}

func (s *spool) free() {
	s.rows.free()
	s.file.close()
	s.file = nil
}

// reader returns an independent reader positioned at the first row.
func (s *spool) reader() (*spoolReader, error) {
	if s.file == nil {
		return newBatchReader(s.rows.batch), nil
	}
	return &spoolReader{file: &rowReader{f: s.file}}, s.file.flush()
}

type spoolReader struct {
	scan BatchScan
	file *rowReader // if not nil, used instead of scan
}

// newBatchReader returns a reader over rows that are already in memory.
func newBatchReader(b *column.Batch) *spoolReader { return &spoolReader{scan: BatchScan{batch: b}} }

func (r *spoolReader) next() (*column.Batch, error) {
	if r.file != nil {
		return r.file.next()
	}
	return r.scan.next(), nil
}
