package rel

import (
	"encoding/binary"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
)

// rowFile is a spill file that is written once and can be read repeatedly. It stores encoded
// batches, each prefixed with a 4-byte little-endian length.
type rowFile struct {
	rt      *queryRuntime
	file    *resource.SpillFile
	pending *buffer // rows that are not written yet
	reader  rowReader
	largest int64 // memory of the largest batch in the file
}

// BlockBytes returns the target size of a spilled batch. It shrinks with the memory limit, because
// every partition has a write buffer.
func (rt *queryRuntime) BlockBytes() int64 {
	const most, least = 256 << 10, 4 << 10
	limit := rt.Mem.share.Account.Limit()
	if limit == 0 {
		return most
	}
	return min(max(limit/256, least), most)
}

// CanSpill reports whether operators may create spill files.
func (rt *queryRuntime) CanSpill() bool { return rt.spill != nil }

// NewRowFile creates a spill file for an operator. The query closes the file if the operator does
// not.
func (rt *queryRuntime) NewRowFile(owner string, types []schema.Type) (*rowFile, error) {
	f, err := rt.spill.Create(owner)
	if err != nil {
		return nil, err
	}
	r := &rowFile{rt: rt, file: f, pending: newBuffer(rt, types)}
	if rt.files == nil {
		rt.files = map[*rowFile]struct{}{}
	}
	rt.files[r] = struct{}{}
	return r, nil
}

// Add appends the rows of a batch.
func (f *rowFile) Add(b *column.Batch) error {
	if err := f.pending.Add(b); err != nil {
		return err
	}
	if f.pending.Held < f.rt.BlockBytes() {
		return nil
	}
	return f.Flush()
}

// Flush writes buffered rows. It must be called before reading.
func (f *rowFile) Flush() error {
	if f.pending.Batch.N == 0 {
		return nil
	}
	f.largest = max(f.largest, f.pending.Held)
	data, err := batchcodec.Encode(f.pending.Batch)
	if err != nil {
		return err
	}
	var size [4]byte
	binary.LittleEndian.PutUint32(size[:], uint32(len(data)))
	if _, err := f.file.Write(size[:]); err != nil {
		return err
	}
	_, err = f.file.Write(data)
	if f.pending.Held > 2*f.rt.BlockBytes() { // nothing is reserved for an empty buffer, so it must stay small
		f.pending.Drop()
	} else {
		f.pending.Free()
	}
	return err
}

// Close removes the file.
func (f *rowFile) Close() {
	if f == nil {
		return
	}
	f.file.Close()
	f.pending.Free()
	delete(f.rt.files, f)
}

// Open flushes the file and rewinds it for Next.
func (f *rowFile) Open() error {
	f.reader = rowReader{f: f}
	return f.Flush()
}

// Next implements operator.
func (f *rowFile) Next() (*column.Batch, error) { return f.reader.next() }

// rowReader reads a file from its beginning.
type rowReader struct {
	f  *rowFile
	at int64 // offset of the next batch
}

func (r *rowReader) next() (*column.Batch, error) {
	file := r.f.file
	if r.at >= file.Size() {
		return nil, nil
	}
	var size [4]byte
	if _, err := file.ReadAt(size[:], r.at); err != nil {
		return nil, err
	}
	n := int64(binary.LittleEndian.Uint32(size[:]))
	if r.at += 4; r.at+n > file.Size() {
		return nil, sqlerr.New(sqlerr.DataCorrupted, "unexpected end of temporary file in the middle of a batch")
	}
	data := make([]byte, n)
	if _, err := file.ReadAt(data, r.at); err != nil {
		return nil, err
	}
	r.at += n
	b, err := batchcodec.Decode(data)
	b.SetAccount(r.f.rt.Ctx.Memory)
	return b, err
}
