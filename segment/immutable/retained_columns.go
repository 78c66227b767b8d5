package immutable

import (
	"sync"
	"sync/atomic"
	"unsafe"
	"weak"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
)

// Most open columns only point into the file, and HeapBytes covers them. A large column also has parts on the heap,
// such as a dictionary of decimals. A segment caches such a column only if RetainColumns has given it a memory budget with room.
// Otherwise it holds a weak pointer, so a merge or a scan of many segments does not accumulate decoded columns.

// isLarge reports whether the heap memory of c must be counted. Memory that is tiny relative to the stored column, like
// most NULL bitmaps, is exempt: freeing it would save little, and reopening the column would verify all its checksums again.
func (c *Column) isLarge() bool {
	var stored uint64
	for e := c.entry; e != nil; e = e.Child {
		for i := range e.Buffers {
			stored += e.Buffers[i].Length
		}
	}
	return c.heapBytes() > entryBytes+2*int64(format.DirectoryBytes(stored))
}

// heapBytes estimates the parts of c that were decoded onto the heap when it was opened.
func (c *Column) heapBytes() (n int64) {
	if c.dict != nil && c.meta.Type.Kind() == schema.KindDecimal {
		n += int64(c.dict.Len()) * int64(unsafe.Sizeof(column.Decimal{}))
	}
	if c.runs != nil {
		n += c.runs.HeapBytes()
	}
	if c.nulls != nil {
		const containerRows, containerBytes = 1 << 16, 64
		n += int64(c.rows/containerRows) * containerBytes
	}
	if l, ok := c.vals.(*listValues); ok {
		n += l.child.heapBytes()
	}
	return n
}

// UncountedBytes implements segment.DecodedColumn.
func (c *Column) UncountedBytes() int64 { return c.uncounted.Load() }

// largeColumn refers to a large column; see Column.isLarge. It is safe for concurrent use.
type largeColumn struct {
	mu  sync.Mutex // held while the column is opened again
	col weak.Pointer[Column]
	// dict identifies the column's dictionary however often it is opened, so that cached results stay valid.
	dict *segment.Identity
}

func newLargeColumn(c *Column) *largeColumn {
	l := &largeColumn{col: weak.Make(c)}
	if c.dict != nil {
		l.dict = c.dict.Identity()
	}
	return l
}

// get returns the column, and calls open if it has been collected.
func (l *largeColumn) get(open func() (*Column, error)) (*Column, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.col.Value(); c != nil {
		return c, nil
	}
	c, err := open()
	if err != nil {
		return nil, err
	}
	if c.dict != nil {
		c.dict.SetIdentity(l.dict)
	}
	l.col = weak.Make(c)
	return c, nil
}

// retainedColumns keeps the large columns of a segment alive. It is safe for concurrent use.
type retainedColumns struct {
	mu      sync.Mutex
	counter *atomic.Int64 // includes bytes; nil if no columns are retained
	limit   int64         // of counter
	quota   int64         // the bytes that may be retained even beyond limit
	bytes   int64
	columns map[*Column]struct{}
}

func (r *retainedColumns) add(c *Column) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.columns[c]; known {
		return
	}
	size := c.heapBytes()
	if r.counter == nil || r.counter.Load()+size > r.limit && r.bytes+size > r.quota {
		c.uncounted.Store(size)
		return
	}
	c.uncounted.Store(0)
	if r.columns == nil {
		r.columns = map[*Column]struct{}{}
	}
	r.columns[c], r.bytes = struct{}{}, r.bytes+size
	r.counter.Add(size)
}

// RetainColumns makes the segment keep the large columns that are used from now on, and add their memory to counter,
// as long as that stays within limit. Up to its own HeapBytes, it keeps and adds them regardless of limit, because an open
// segment is of little use without its sorted column. It first drops the columns that it has kept so far, and subtracts them
// from the previous counter. counter may be nil.
func (s *Segment) RetainColumns(counter *atomic.Int64, limit int64) {
	r := &s.retained
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counter != nil {
		r.counter.Add(-r.bytes)
	}
	r.counter, r.limit, r.bytes, r.columns = counter, limit, 0, nil
	if counter != nil {
		r.quota = HeapBytes(heapEntries(s.footer), s.SizeBytes())
	}
}
