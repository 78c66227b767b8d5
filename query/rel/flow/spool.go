package flow

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Spool materializes rows for repeated reading, spilling under memory pressure.
type Spool struct {
	rt    *Runtime
	owner string
	// Rows are kept in chunks, because one growing batch would copy each row about five times.
	chunks []*column.Batch // full chunks, which precede the buffered rows
	held   int64           // bytes reserved for chunks
	rows   *Buffer
	file   *RowFile // the spill file, which then holds all rows; nil until the spool spills
}

// NewSpool returns an empty spool. owner names the operator in errors.
func NewSpool(rt *Runtime, owner string, types []schema.Type) *Spool {
	return &Spool{rt: rt, owner: owner, rows: NewBuffer(rt, types)}
}

// Add appends a copy of b.
func (s *Spool) Add(b *column.Batch) error {
	// Spill early, once there is no memory for another half of the spool's size, because the
	// operators that read the spool need memory too.
	if s.file == nil && s.rows.Batch.N > 0 && s.rt.CanSpill() && s.rt.Mem.UnderPressure((s.held+s.rows.Growth(b))/2) {
		f, err := s.rt.NewRowFile(s.owner, VectorTypes(s.rows.Batch.Cols))
		if err != nil {
			return err
		}
		s.file = f
		s.sealChunk()
		for _, chunk := range s.chunks {
			if err := f.Add(chunk); err != nil {
				return err
			}
		}
		s.dropChunks()
	}
	if s.file != nil {
		return s.file.Add(b)
	}
	if s.rows.Batch.N >= BatchRows/2 {
		s.sealChunk()
	}
	return NameOperator(s.rows.Add(b), s.owner)
}

// sealChunk moves the buffered rows and their reservation to a new chunk.
func (s *Spool) sealChunk() {
	s.chunks = append(s.chunks, s.rows.Batch)
	s.held, s.rows.Held = s.held+s.rows.Held, 0
	s.rows.Drop()
}

func (s *Spool) dropChunks() {
	s.rt.Mem.Release(s.held)
	s.chunks, s.held = nil, 0
}

// Free discards all rows, which invalidates the readers.
func (s *Spool) Free() {
	s.dropChunks()
	s.rows.Free()
	s.file.Close()
	s.file = nil
}

// Reader returns an independent reader positioned at the first row.
func (s *Spool) Reader() (*SpoolReader, error) {
	if s.file == nil {
		return &SpoolReader{rest: append(slices.Clip(s.chunks), s.rows.Batch)}, nil
	}
	return &SpoolReader{file: &rowReader{f: s.file}}, s.file.Flush()
}

// SpoolReader iterates over the rows of a Spool.
type SpoolReader struct {
	scan BatchScan
	rest []*column.Batch // batches to read once scan is exhausted
	file *rowReader      // reads the spill file; nil if the rows are in memory
}

// NewBatchReader returns a reader over rows that are already in memory.
func NewBatchReader(b *column.Batch) *SpoolReader { return &SpoolReader{scan: BatchScan{Batch: b}} }

// Next returns the next batch, or nil at the end.
func (r *SpoolReader) Next() (*column.Batch, error) {
	if r.file != nil {
		return r.file.next()
	}
	for {
		if b := r.scan.Next(); b != nil || len(r.rest) == 0 {
			return b, nil
		}
		r.scan, r.rest = BatchScan{Batch: r.rest[0]}, r.rest[1:]
	}
}
