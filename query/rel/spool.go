package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// spool materializes rows for repeated reading, spilling under memory pressure.
type spool struct {
	rt    *queryRuntime
	owner string
	// Rows are kept in chunks, because one growing batch would copy each row about five times.
	chunks []*column.Batch // full chunks, which precede the buffered rows
	held   int64           // bytes reserved for chunks
	rows   *buffer
	file   *rowFile // the spill file, which then holds all rows; nil until the spool spills
}

// newSpool returns an empty spool. owner names the operator in errors.
func newSpool(rt *queryRuntime, owner string, types []schema.Type) *spool {
	return &spool{rt: rt, owner: owner, rows: newBuffer(rt, types)}
}

// Add appends a copy of b.
func (s *spool) Add(b *column.Batch) error {
	// Spill early, once there is no memory for another half of the spool's size, because the
	// operators that read the spool need memory too.
	if s.file == nil && s.rows.Batch.N > 0 && s.rt.CanSpill() && s.rt.Mem.UnderPressure((s.held+s.rows.Growth(b))/2) {
		f, err := s.rt.NewRowFile(s.owner, vectorTypes(s.rows.Batch.Cols))
		if err != nil {
			return err
		}
		s.file = f
		s.sealChunk()
		for _, chunk := range s.chunks {
			if err := s.write(chunk); err != nil {
				return err
			}
		}
		s.dropChunks()
	}
	if s.file != nil {
		return s.write(b)
	}
	if s.rows.Batch.N >= batchRows/2 {
		s.sealChunk()
	}
	return nameOperator(s.rows.Add(b), s.owner)
}

// write adds b to the file in small blocks, because each reader holds one.
func (s *spool) write(b *column.Batch) error {
	blocks := batchScan{Batch: b, MaxBytes: s.rt.BlockBytes()}
	for block := blocks.Next(); block != nil; block = blocks.Next() {
		if err := s.file.Add(block); err != nil {
			return err
		}
	}
	return nil
}

// sealChunk moves the buffered rows and their reservation to a new chunk.
func (s *spool) sealChunk() {
	s.chunks = append(s.chunks, s.rows.Batch)
	s.held, s.rows.Held = s.held+s.rows.Held, 0
	s.rows.Drop()
}

func (s *spool) dropChunks() {
	s.rt.Mem.Release(s.held)
	s.chunks, s.held = nil, 0
}

// Free discards all rows, which invalidates the readers.
func (s *spool) Free() {
	s.dropChunks()
	s.rows.Free()
	s.file.Close()
	s.file = nil
}

// Reader returns an independent reader positioned at the first row.
func (s *spool) Reader() (*spoolReader, error) {
	if s.file == nil {
		return &spoolReader{rest: append(slices.Clip(s.chunks), s.rows.Batch)}, nil
	}
	return &spoolReader{file: &rowReader{f: s.file}}, s.file.Flush()
}

// spoolScan is an operator that returns the rows of a spool. It does not own the spool.
type spoolScan struct {
	spool *spool
	*spoolReader
}

// Open implements operator.
func (s *spoolScan) Open() (err error) {
	s.spoolReader, err = s.spool.Reader()
	return err
}

// Close implements operator.
func (s *spoolScan) Close() { s.spoolReader = nil }

// spoolReader iterates over the rows of a spool.
type spoolReader struct {
	scan batchScan
	rest []*column.Batch // batches to read once scan is exhausted
	file *rowReader      // reads the spill file; nil if the rows are in memory
	// buffers is the charge for one block of the file. A CTE can have thousands of readers.
	buffers resource.Buffers
}

// newBatchReader returns a reader over rows that are already in memory.
func newBatchReader(b *column.Batch) *spoolReader { return &spoolReader{scan: batchScan{Batch: b}} }

// Next returns the next batch, or nil at the end.
func (r *spoolReader) Next() (*column.Batch, error) {
	if r.file != nil {
		if err := r.buffers.Cover(r.file.f.rt.Ctx.Memory, r.file.f.largest); err != nil {
			return nil, err
		}
		return r.file.next()
	}
	for {
		if b := r.scan.Next(); b != nil || len(r.rest) == 0 {
			return b, nil
		}
		r.scan, r.rest = batchScan{Batch: r.rest[0]}, r.rest[1:]
	}
}
