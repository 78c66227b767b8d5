package scan

import (
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// readerPool recycles readers and their vectors, whose allocation is a large part of the cost of a
// small query.
var readerPool = sync.Pool{New: func() any { return &Reader{} }}

// maxPooledCols limits the columns and expressions of a pooled reader.
const maxPooledCols = 64

// acquireReader returns a pooled reader that Release recycles.
func (t *Task) acquireReader() *Reader {
	r := readerPool.Get().(*Reader)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.readers = append(t.readers, r)
	return r
}

// Release recycles the task's buffers and readers. Data obtained from them must not be used
// afterwards.
func (t *Task) Release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.readers {
		if r.reset() {
			readerPool.Put(r)
		}
	}
	t.readers = nil
	t.Buf.Release()
}

// reset clears r except for vector capacity. It returns false if r is too large to pool.
func (r *Reader) reset() bool {
	cols, exprs, in := r.Cols, r.exprs, r.in.Cols
	if len(cols) > maxPooledCols || len(exprs) > maxPooledCols {
		return false
	}
	for i := range cols {
		buf := cols[i].buf
		if cols[i].raw.Type.ID != schema.TypeInvalid {
			// Do not reuse the buffer of a cast column, because it may alias other memory.
			buf = column.Vector{}
		}
		cols[i] = ColumnReader{buf: memoryOf(buf)}
	}
	clear(exprs)
	clear(in)
	*r = Reader{Cols: cols[:0], exprs: exprs[:0]}
	r.in.Cols = in[:0]
	return true
}

// memoryOf returns an empty vector that reuses v's numeric storage, whose size is bounded by
// ChunkRows.
func memoryOf(v column.Vector) (out column.Vector) {
	switch v.Type.Kind() {
	case schema.KindInt32:
		out.Int32s = v.Int32s[:0]
	case schema.KindInt64:
		out.Int64s = v.Int64s[:0]
	case schema.KindFloat64:
		out.Float64s = v.Float64s[:0]
	}
	return out
}

// sized reslices s to length n without clearing it, or allocates if s is too small.
func sized[T any](s []T, n int) []T {
	if n <= cap(s) {
		return s[:n]
	}
	return make([]T, n)
}
