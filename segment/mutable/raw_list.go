package mutable

import (
	"sort"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// listValues reads a block of lists stored as runs of rows. Runs are immutable, so reads need no
// synchronization with the writer.
type listValues struct {
	runs []listRun // the block's rows, as consecutive chunks in row order
}

// listRun holds the rows [first, first+vec.N).
type listRun struct {
	first int
	vec   *column.Vector
}

// run returns the position of the run that holds a row.
func (l *listValues) run(row int) int {
	return sort.Search(len(l.runs), func(i int) bool { return l.runs[i].first > row }) - 1
}

func (l *listValues) read(from, n int, dst *column.Vector) {
	if n == 0 {
		return
	}
	k := l.run(from)
	if at := from - l.runs[k].first; at+n <= l.runs[k].vec.N {
		appendLists(dst, l.runs[k].vec, at, n)
		return
	}
	var parts []*column.Vector
	for ; n > 0; k++ {
		r := &l.runs[k]
		at := from - r.first
		m := min(n, r.vec.N-at)
		parts = append(parts, r.vec.Slice(at, at+m))
		from, n = from+m, n-m
	}
	concatLists(dst, parts)
}

// concatLists appends all lists of parts to dst. It allocates once, because growing by appends would leave
// several times the size of a large block as garbage.
func concatLists(dst *column.Vector, parts []*column.Vector) {
	elements, bytes := 0, 0
	for _, v := range parts {
		elems := v.Elems.Slice(int(v.Offsets[0]), int(v.Offsets[v.N]))
		elements, bytes = elements+elems.N, bytes+elems.DataBytes()
	}
	dst.Elems.Grow(elements, bytes)
	for _, v := range parts {
		appendLists(dst, v, 0, v.N)
	}
}

func (l *listValues) gather(docs []uint32, base uint32, dst *column.Vector) {
	gatherByRanges(l, docs, base, dst)
}

// gatherByRanges implements values.gather with values.read.
func gatherByRanges(l values, docs []uint32, base uint32, dst *column.Vector) {
	for len(docs) > 0 {
		n := 1 // consecutive documents are read together
		for n < len(docs) && docs[n] == docs[n-1]+1 {
			n++
		}
		l.read(int(docs[0]-base), n, dst)
		docs = docs[n:]
	}
}

func (l *listValues) match(uint32, int, segment.ValueRange, column.Bitmap) bool { return false }

// appendLists appends lists [from, from+n) of src to dst.
func appendLists(dst, src *column.Vector, from, n int) {
	first, count := startLists(dst, src.Offsets[from:from+n+1])
	appendRows(dst.Elems, src.Elems, first, count)
}

// startLists appends the lists that offsets delimit to dst. The caller must then append count elements to dst.Elems,
// beginning with element first of the source.
func startLists(dst *column.Vector, offsets []uint32) (first, count int) {
	first, count = int(offsets[0]), int(offsets[len(offsets)-1]-offsets[0])
	shift := uint32(dst.Elems.N) - offsets[0]
	dst.Elems.Grow(count, 0)
	for _, end := range offsets[1:] {
		dst.Offsets = append(dst.Offsets, end+shift)
	}
	dst.N += len(offsets) - 1
	return first, count
}

// appendRows appends rows [from, from+n) of src, which has the same kind.
func appendRows(dst, src *column.Vector, from, n int) {
	to := from + n
	switch src.Kind() {
	case schema.KindBool:
		dst.Bools = append(dst.Bools, src.Bools[from:to]...)
	case schema.KindInt32:
		dst.Int32s = append(dst.Int32s, src.Int32s[from:to]...)
	case schema.KindInt64:
		dst.Int64s = append(dst.Int64s, src.Int64s[from:to]...)
	case schema.KindFloat32:
		dst.Float32s = append(dst.Float32s, src.Float32s[from:to]...)
	case schema.KindFloat64:
		dst.Float64s = append(dst.Float64s, src.Float64s[from:to]...)
	case schema.KindDecimal:
		dst.Decimals = append(dst.Decimals, src.Decimals[from:to]...)
	case schema.KindInterval:
		dst.Intervals = append(dst.Intervals, src.Intervals[from:to]...)
	case schema.KindBytes:
		(&bytesValues{offsets: src.Offsets, data: src.Data}).read(from, n, dst)
		dst.N -= n
	case schema.KindList:
		appendLists(dst, src, from, n)
		dst.N -= n
	}
	dst.N += n
	if src.HasNulls() {
		copyNulls(dst, src.Nulls, from, n)
	}
}

// copyNulls gives the last n rows of dst the NULLs [from, from+n) of nulls.
func copyNulls(dst *column.Vector, nulls column.Bitmap, from, n int) {
	for i := range n {
		if nulls.Get(from + i) {
			dst.SetNull(dst.N - n + i)
		}
	}
}

// listWriter buffers the open block of a list column as immutable chunks of rows (runs). Each
// append creates a chunk and merges into it the preceding chunks that are no larger. That limits
// both the number of chunks and how often a row is copied. A large chunk is not merged again, because its copy
// would not count toward the memory limit.
type listWriter struct {
	typ   schema.Type
	runs  []listRun
	rows  int
	bytes int64
}

func (w *listWriter) append(v *column.Vector, from, n int) {
	const largeRun = 4 << 20
	keep, total := len(w.runs), n
	for keep > 0 && w.runs[keep-1].vec.N <= total && w.runs[keep-1].vec.MemoryBytes() < largeRun {
		keep--
		total += w.runs[keep].vec.N
	}
	vec := column.New(w.typ, total)
	first := w.rows
	var parts []*column.Vector
	for _, r := range w.runs[keep:] {
		first = min(first, r.first)
		w.bytes -= r.vec.MemoryBytes()
		parts = append(parts, r.vec)
	}
	concatLists(vec, append(parts, v.Slice(from, from+n)))
	w.bytes += vec.MemoryBytes()
	// Copy the slice instead of overwriting it, because existing views still read it.
	w.runs = append(append(make([]listRun, 0, keep+1), w.runs[:keep]...), listRun{first: first, vec: vec})
	w.rows += n
}

func (w *listWriter) values() values { return &listValues{runs: w.runs} }

func (w *listWriter) close() (values, int64) {
	vec := w.runs[0].vec
	if len(w.runs) > 1 {
		vec = column.New(w.typ, w.rows)
		(&listValues{runs: w.runs}).read(0, w.rows, vec)
	}
	w.runs, w.rows, w.bytes = nil, 0, 0
	return &listValues{runs: []listRun{{vec: vec}}}, vec.MemoryBytes()
}

func (w *listWriter) zone() *zone { return nil }

func (w *listWriter) heldBytes() int64   { return w.bytes }
func (w *listWriter) packedBytes() int64 { return w.bytes }
