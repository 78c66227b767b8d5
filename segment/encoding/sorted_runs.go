package encoding

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// Runs reads the ids of a sorted column: id k holds the documents
// [starts[k], starts[k+1]). Its buffer is cardinality+1 uint32, the last one
// the number of documents.
type Runs struct {
	starts []uint32
	// marks is a skip index: the id of every (1<<shift)-th document.
	marks []uint32
	shift uint
}

// maxMarks limits the number of entries in the skip index (Runs.marks), to bound its memory.
const maxMarks = 4096

var (
	_ IDs                 = (*Runs)(nil)
	_ segment.SortedIndex = (*Runs)(nil)
)

// NewRuns returns a reader of n documents with ids below cardinality.
func NewRuns(buf []byte, n, cardinality int) (*Runs, error) {
	if cardinality < 1 || len(buf) != 4*(cardinality+1) {
		return nil, segment.Corruptf("wrong buffer size for %d runs: got %d bytes", cardinality, len(buf))
	}
	starts := View[uint32](buf)
	for i := 1; i < len(starts); i++ {
		if starts[i] <= starts[i-1] {
			return nil, segment.Corruptf("run %d of a sorted column is out of order", i)
		}
	}
	if starts[0] != 0 || starts[cardinality] != uint32(n) {
		return nil, segment.Corruptf("run-length data does not cover all rows")
	}
	r := &Runs{starts: starts}
	r.mark(uint32(n) - 1)
	return r, nil
}

// marksPerRun is the target number of skip index entries per run. At this density, find rarely
// needs a search, which would cause branch mispredictions.
const marksPerRun = 8

// HeapBytes returns the size of the skip index, which is not stored in the file.
func (r *Runs) HeapBytes() int64 { return 4 * int64(len(r.marks)) }

// mark builds the skip index up to document last.
func (r *Runs) mark(last uint32) {
	for last>>r.shift >= uint32(min(maxMarks, marksPerRun*len(r.starts))) {
		r.shift++
	}
	r.marks = make([]uint32, last>>r.shift+1)
	id := uint32(0)
	for i := range r.marks {
		for r.starts[id+1] <= uint32(i)<<r.shift {
			id++
		}
		r.marks[i] = id
	}
}

// find returns the dictionary id of a document.
func (r *Runs) find(doc uint32) int {
	id := int(r.marks[doc>>(r.shift&31)])
	id += int((uint64(r.starts[id+1]) - uint64(doc) - 1) >> 63) // branch-free: adds 1 if doc >= starts[id+1]
	if doc >= r.starts[id+1] {
		id += 1 + seek(r.starts[id+2:], doc)
	}
	return id
}

// Read implements IDs.
func (r *Runs) Read(from uint32, dst []uint32) {
	if len(dst) == 0 {
		return
	}
	id, pos := r.find(from), from
	for len(dst) > 0 {
		k := min(int(r.starts[id+1]-pos), len(dst))
		for i := range dst[:k] {
			dst[i] = uint32(id)
		}
		dst, pos, id = dst[k:], pos+uint32(k), id+1
	}
}

// Gather implements IDs.
func (r *Runs) Gather(docs []uint32, dst []uint32) {
	id := 0
	for i, doc := range docs {
		if doc >= r.starts[id+1] { // nearby documents usually share a run
			id = r.find(doc)
		}
		dst[i] = uint32(id)
	}
}

// seek returns the number of sorted ends that are <= doc. It uses galloping search, because the
// result is usually small.
func seek(ends []uint32, doc uint32) int {
	at, step := 0, 1
	for at+step <= len(ends) && ends[at+step-1] <= doc {
		at += step
		step *= 2
	}
	for n := min(step-1, len(ends)-at); n > 0; {
		half := n / 2
		if ends[at+half] <= doc {
			at, n = at+half+1, n-half-1
		} else {
			n = half
		}
	}
	return at
}

// Match implements IDs.
func (r *Runs) Match(from uint32, n int, set segment.IDSet, dst column.Bitmap) {
	if n == 0 {
		return
	}
	if set.Bits == nil {
		setRange(dst, 0, n, false)
		lo, hi := r.Range(set.Lo, set.Hi)
		lo, hi = max(lo, from), min(hi, from+uint32(n))
		if lo < hi {
			setRange(dst, int(lo-from), int(hi-from), true)
		}
		return
	}
	id, at := r.find(from), 0
	for at < n {
		end := min(int(r.starts[id+1]-from), n)
		setRange(dst, at, end, set.Bits.Get(id))
		at, id = end, id+1
	}
}

// Range implements segment.SortedIndex.
func (r *Runs) Range(lo, hi uint32) (start, end uint32) {
	last := uint32(len(r.starts) - 2)
	if lo > hi || lo > last {
		return 0, 0
	}
	return r.starts[lo], r.starts[min(hi, last)+1]
}

// AppendRuns encodes a sorted column as the first document of each id. ids must be non-decreasing
// and contain every id below cardinality.
func AppendRuns(dst []byte, ids []uint32, cardinality int) []byte {
	starts := make([]uint32, cardinality+1)
	for i := len(ids) - 1; i >= 0; i-- {
		starts[ids[i]] = uint32(i)
	}
	starts[cardinality] = uint32(len(ids))
	return append(dst, Bytes(starts)...)
}

// ConstIDs is a column whose ids are all 0. It has no buffer.
type ConstIDs struct{}

var _ IDs = ConstIDs{}

// Read implements IDs.
func (ConstIDs) Read(_ uint32, dst []uint32) { clear(dst) }

// Gather implements IDs.
func (ConstIDs) Gather(docs []uint32, dst []uint32) { clear(dst[:len(docs)]) }

// Match implements IDs.
func (ConstIDs) Match(_ uint32, n int, set segment.IDSet, dst column.Bitmap) {
	setRange(dst, 0, n, set.Contains(0))
}
