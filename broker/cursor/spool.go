package cursor

import (
	"errors"
	"sort"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/fn"
)

// spool stores encoded rows for access by row number. The leading rows stay in memory, and the rest
// spill to a temporary file.
type spool struct {
	spill *resource.Spill
	// inMemory makes add fail with errSpoolFull instead of using a file.
	inMemory    bool
	blocks      []spoolBlock
	memoryBytes int
	file        *resource.SpillFile
	// batch caches the most recently decoded block, because clients fetch only a few rows at a
	// time. latest is that block's index in blocks.
	latest int
	batch  *column.Batch
	// batchBytes is the memory of batch. Decoded rows can be far larger than their block.
	batchBytes int
}

// spoolBlock is a batch of rows.
type spoolBlock struct {
	first int64  // number of its first row
	data  []byte // encoded rows; nil if they were spilled to the file
	at    int64  // offset in the file
	size  int
	// readBytes is the memory for decoding the block and encoding it for the client, or 0 if it is small.
	readBytes int64
	// escapeBytes is what bytea_output = escape adds to readBytes. The setting can change before the block is read.
	escapeBytes int64
}

// SpoolMemoryBytes bounds the rows that one cursor keeps in memory, apart from its current batch.
const SpoolMemoryBytes = 256 << 10

// errSpoolFull is returned when a memory-only spool is full.
var errSpoolFull = errors.New("the in-memory row buffer of the cursor is full")

// add appends a batch that starts at row number first.
func (s *spool) add(b *column.Batch, first int64) error {
	if b.N == 0 {
		return nil
	}
	data, err := batchcodec.Encode(b)
	if err != nil {
		return err
	}
	block := spoolBlock{first: first, size: len(data)}
	if text := stmt.MaxTextBytes(b, 0, b.N); text > SpoolMemoryBytes {
		// A batch above OutputBatchBytes has only one row, for which EncodingBytes is more accurate.
		encoding := stmt.EncodingBytes(b, 0, false)
		block.readBytes = 2*int64(len(data)) + max(int64(min(text, stmt.OutputBatchBytes)), encoding)
		block.escapeBytes = stmt.EncodingBytes(b, 0, true) - encoding
	}
	if s.file == nil && s.memoryBytes+len(data) <= SpoolMemoryBytes {
		block.data = data
		s.memoryBytes += len(data)
	} else if s.inMemory {
		return errSpoolFull
	} else if block.at, err = s.write(data); err != nil {
		return err
	}
	s.blocks = append(s.blocks, block)
	return nil
}

func (s *spool) write(data []byte) (at int64, err error) {
	if s.file == nil {
		if s.spill == nil {
			return 0, sqlerr.New(sqlerr.DiskFull, "cannot store the rows of the cursor because no directory for temporary files is configured").
				WithHint("Set --spill-bytes, or declare the cursor WITHOUT HOLD and NO SCROLL.")
		}
		if s.file, err = s.spill.Create("cursor"); err != nil {
			return 0, err
		}
	}
	at = s.file.Size()
	_, err = s.file.Write(data)
	return at, err
}

// at returns the batch that contains row n, which must exist, and the row's index in it. If the batch is
// large, at first calls reserve with the bytes that the caller must hold while it formats the batch with ctx.
func (s *spool) at(ctx *fn.Context, n int64, reserve func(int64) error) (*column.Batch, int, error) {
	i := sort.Search(len(s.blocks), func(i int) bool { return s.blocks[i].first > n }) - 1
	b := &s.blocks[i]
	if bytes := b.readBytes; bytes > 0 {
		if ctx.TextStyles().EscapedBytea {
			bytes += b.escapeBytes
		}
		if err := reserve(bytes); err != nil {
			return nil, 0, err
		}
	}
	if s.batch == nil || s.latest != i {
		data := b.data
		if data == nil {
			data = make([]byte, b.size)
			if _, err := s.file.ReadAt(data, b.at); err != nil {
				return nil, 0, err
			}
		}
		batch, err := batchcodec.Decode(data)
		if err != nil {
			return nil, 0, err
		}
		s.batch, s.latest, s.batchBytes = batch, i, int(column.MemoryBytes(batch.Cols))
	}
	return s.batch, int(n - b.first), nil
}

// bytes estimates the memory of s, which may be nil.
func (s *spool) bytes() int64 {
	if s == nil {
		return 0
	}
	const blockBytes = 64
	n := s.memoryBytes + cap(s.blocks)*blockBytes
	if s.batch != nil {
		n += s.batchBytes
	}
	return int64(n)
}

// close releases the rows. s may be nil.
func (s *spool) close() {
	if s != nil {
		s.file.Close()
		s.blocks, s.batch = nil, nil
	}
}
