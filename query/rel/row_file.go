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
	q    *Runtime
	file *resource.SpillFile
	wait *buffer // rows that are not written yet
	own  rowReader
}

// blockBytes returns the target size of a spilled batch. It shrinks with the memory limit, because
// every partition has a write buffer.
func (q *Runtime) blockBytes() int64 {
	const most, least = 256 << 10, 4 << 10
	limit := q.mem.share.Account.Limit()
	if limit == 0 {
		return most
	}
	return min(max(limit/256, least), most)
}

func (q *Runtime) canSpill() bool { return q.spill != nil }

// newRowFile creates a spill file for an operator. The query closes the file if the operator does
// not.
func (q *Runtime) newRowFile(owner string, types []schema.Type) (*rowFile, error) {
	f, err := q.spill.Create(owner)
	if err != nil {
		return nil, err
	}
	r := &rowFile{q: q, file: f, wait: newBuffer(q, types)}
	if q.files == nil {
		q.files = map[*rowFile]struct{}{}
	}
	q.files[r] = struct{}{}
	return r, nil
}

// add appends the rows of a batch.
func (f *rowFile) add(b *column.Batch) error {
	if err := f.wait.add(b); err != nil {
		return err
	}
	if f.wait.held < f.q.blockBytes() {
		return nil
	}
	return f.flush()
}

// flush writes buffered rows. It must be called before reading.
func (f *rowFile) flush() error {
	if f.wait.batch.N == 0 {
		return nil
	}
	data, err := batchcodec.Encode(f.wait.batch)
	if err != nil {
		return err
	}
	var size [4]byte
	binary.LittleEndian.PutUint32(size[:], uint32(len(data)))
	if _, err := f.file.Write(size[:]); err != nil {
		return err
	}
	_, err = f.file.Write(data)
	f.wait.free()
	return err
}

// close removes the file.
func (f *rowFile) close() {
	if f == nil {
		return
	}
	f.file.Close()
	f.wait.free()
	delete(f.q.files, f)
}

// open, next and close make the file an operator.
func (f *rowFile) open() error {
	f.own = rowReader{f: f}
	return f.flush()
}

func (f *rowFile) next() (*column.Batch, error) { return f.own.next() }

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
	return batchcodec.Decode(data)
}
