package decode

import (
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// level groups the columns at one depth of array unnesting ([*]). The first level is the record,
// and each further level is an array inside the previous level's elements. The elements of the last
// level become the rows, and outer values are repeated.
//
// For example, the paths id and items[*].price give two levels and one row per item.
type level struct {
	targets []*target
	width   int    // the fixed size of one value of each target
	next    *level // the nested level, or nil
	array   *node  // the array whose elements the level reads; nil for the first level

	// row is the index, within the batch, of the element being decoded. A column has row+1 values
	// if the element has set it, and row values otherwise.
	row    int
	stamp  uint64 // unique serial number of the current element, to detect duplicate JSON keys
	filled int    // number of columns that already have a value for the current element
	mark   int    // index of the first element of the current record
	from   int    // index of the first element of the array being decoded
	// counts[i] is the length of the nested array in element i.
	counts     []uint32
	elementIDs []uint32 // element index of each output row, used as dictionary IDs

	// unknownColumn, if set on the first level, stores the fields that match no column. unknown
	// holds those of the current element as JSON members, each preceded by a comma.
	unknownColumn *target
	unknown       []byte
}

var errTwoArrays = errors.New("cannot unnest two independent arrays: all [*] paths must refer to the same array or to arrays nested in it")

// items returns the path tree node for the step [*] below n. On first use it adds an unnesting
// level, which fails if a sibling array is already being unnested.
func (d *jsonDecoder) items(n *node) (*node, error) {
	if n.items != nil {
		return n.items, nil
	}
	if n.at.next != nil {
		return nil, errTwoArrays
	}
	l := &level{array: n}
	n.at.next = l
	d.levels = append(d.levels, l)
	n.items = &node{at: l}
	return n.items, nil
}

func (l *level) reset() {
	l.row, l.mark, l.from, l.counts = 0, 0, 0, l.counts[:0]
}

// truncate keeps the first n elements and discards the rest, including a partly read one.
func (l *level) truncate(n int) {
	l.row, l.from = n, min(l.from, n)
	if l.next != nil {
		l.counts = l.counts[:n]
	}
	for _, t := range l.targets {
		truncate(t.vec, n)
	}
}

// drop discards the array elements that were read for the current parent element, at this nesting
// level and all deeper ones.
func (l *level) drop() {
	for n := l.from; l != nil; l = l.next {
		gone := 0
		if l.next != nil {
			for _, c := range l.counts[n:] {
				gone += int(c)
			}
		}
		l.truncate(n)
		if l.next != nil {
			n = l.next.row - gone
		}
	}
}

// unnest decodes the JSON array at b[i] into one row per element, and returns the position after
// the array. NULL counts as an empty array, and any other non-array as one element.
func (d *jsonDecoder) unnest(b []byte, i int, items *node, depth int) int {
	switch {
	case b[i] == 'n':
		return d.Literal(b, i, "null")
	case b[i] != '[':
		return d.element(b, i, items, depth)
	}
	return d.Elements(b, i+1, depth+1, func(i int) int { return d.element(b, i, items, depth+1) })
}

func (d *jsonDecoder) element(b []byte, i int, items *node, depth int) int {
	items.at.begin()
	if i = d.member(b, i, items, depth); i < 0 || !d.end(items.at) {
		return -1
	}
	return i
}

func (l *level) begin() {
	l.unknown = l.unknown[:0]
	l.stamp++
	l.filled = 0
}

// An empty JSON object gives every column a NULL, so a short record can fill a wide table with many
// values. These constants bound the values of one record and of one batch.
const (
	maxRecordValues = 1 << 24
	maxBatchValues  = 2 * maxRecordValues
)

// end finishes the current element of an unnesting level. It returns false if the record must be
// rejected, for example because a required value is missing or the record has too many values.
func (d *jsonDecoder) end(l *level) bool {
	if d.scope.canceled(len(l.targets)) {
		return d.reject(wholeRecord, reasonCanceled) >= 0
	}
	if (l.row-l.mark)*len(l.targets) > maxRecordValues {
		d.reject(l.targets[0], fmt.Sprintf("the record has more than %d values", maxRecordValues))
		return false
	}
	if !d.growth.addValues(l.width) {
		return d.reject(wholeRecord, reasonManyValues) >= 0
	}
	if len(l.unknown) > 0 && !d.storeUnknown(l) {
		return false
	}
	if (l.filled < len(l.targets) || len(l.targets) == 0) && !d.fillMissing(l) {
		return false
	}
	if l.next != nil {
		l.counts = append(l.counts, uint32(l.next.row-l.next.from))
		l.next.from = l.next.row
	}
	l.row++
	return true
}

// rowsIn returns how many output rows each element of l, from index from on, expands to. below
// holds the same counts for the elements of the nested arrays; nil means one row each.
func (l *level) rowsIn(from int, below []uint32) []uint32 {
	if below == nil {
		return l.counts[from:]
	}
	sums, at := make([]uint32, len(l.counts)-from), 0
	for k, n := range l.counts[from:] {
		for range n {
			sums[k] += below[at]
			at++
		}
	}
	return sums
}

// Unnesting an array copies the record's other values into every output row. For one record, these
// copies may take at most repeatedBytesAllowance + maxRepeatFactor × (record size) bytes.
const (
	repeatedBytesAllowance = 16 << 20
	maxRepeatFactor        = 16
)

// checkExpansion returns a rejection reason if unnesting the last record would use too much memory,
// e.g. for a long string next to a long array.
func (d *jsonDecoder) checkExpansion(record int) string {
	last := len(d.levels) - 1
	rows := d.levels[last]
	limit := repeatedBytesAllowance + maxRepeatFactor*record
	if last == 0 || (rows.row-rows.mark)*(record+8*len(d.targets)) <= limit {
		return ""
	}
	size := d.repeatedBytes(true)
	if size <= limit {
		return ""
	}
	return fmt.Sprintf("the record expands to %d rows, which would use %d MB and exceed the limit of %d MB", rows.row-rows.mark, size>>20, limit>>20)
}

// repeatedBytes returns how many bytes the values outside the innermost unnested array take once
// they are repeated for every output row. It covers the whole batch, or only the last record if
// latest is true.
func (d *jsonDecoder) repeatedBytes(latest bool) (size int) {
	var below []uint32
	for i := len(d.levels) - 2; i >= 0; i-- {
		l, from := d.levels[i], 0
		if latest {
			from = l.mark
		}
		below = l.rowsIn(from, below)
		for _, t := range l.targets {
			for k, n := range below {
				size += int(n) * RangeBytes(t.vec, from+k, from+k+1)
			}
		}
	}
	return size
}

// overflows reports whether the batch exceeds its limit on decoded bytes or on values, now that
// record r has been decoded.
func (d *jsonDecoder) overflows(r *ingest.Record, rows int) bool {
	size := 0
	// Measure the decoded size only if it can far exceed the input size. A few bytes in a binary
	// format can expand to a long list or string, and so can a JSON number with a large exponent.
	if r.Schema != nil || d.plain != nil || d.parser.Expanded() {
		for _, v := range d.variable {
			size += VectorBytes(v)
		}
	}
	return max(size, d.growth.batch) > ingest.MaxRepeatedBytes || rows*len(d.targets) > maxBatchValues
}

// VectorBytes estimates the memory that the values of v take.
func VectorBytes(v *column.Vector) int {
	if v == nil {
		return 0
	}
	return 8*v.N + len(v.Data) + VectorBytes(v.Elems)
}

// RangeBytes estimates the memory size of the values [from, to) of v.
func RangeBytes(v *column.Vector, from, to int) int {
	switch v.Kind() {
	case schema.KindBytes:
		return 4*(to-from) + int(v.Offsets[to]-v.Offsets[from])
	case schema.KindList:
		return 4*(to-from) + RangeBytes(v.Elems, int(v.Offsets[from]), int(v.Offsets[to]))
	}
	return 8 * (to - from)
}

// repeatOuterValues repeats the values outside the innermost unnested array, so that every column has one value
// per output row.
func (d *jsonDecoder) repeatOuterValues() {
	last := len(d.levels) - 1
	var below []uint32 // how many output rows each element of d.levels[i] expands to
	for i := last - 1; i >= 0; i-- {
		l := d.levels[i]
		below = l.rowsIn(0, below)
		l.elementIDs = l.elementIDs[:0]
		for _, t := range l.targets {
			if d.runs != nil && t.vec.Kind() == schema.KindBytes && !t.vec.HasNulls() {
				d.runs[t.column].Values, d.runs[t.column].IDs = t.vec, l.rowElements(below)
				continue
			}
			t.repeatValues(below)
			d.cols[t.column] = t.wide
			if d.runs != nil {
				d.runs[t.column].Values = t.wide
			}
		}
	}
}

// rowElements maps each output row to the index of the element of l that produced it. below[i] is
// the number of output rows of element i, so [2, 1] gives [0, 0, 1].
func (l *level) rowElements(below []uint32) []uint32 {
	if len(l.elementIDs) > 0 {
		return l.elementIDs
	}
	for i, n := range below {
		for range n {
			l.elementIDs = append(l.elementIDs, uint32(i))
		}
	}
	if l.elementIDs == nil {
		// Return an empty slice, because nil would mean that the column is not dictionary-encoded.
		l.elementIDs = []uint32{}
	}
	return l.elementIDs
}

// repeatValues expands the column to one value per output row: it fills t.wide with below[i] copies
// of each value i of t.vec.
func (t *target) repeatValues(below []uint32) {
	if t.wide == nil {
		t.wide = &column.Vector{}
	}
	t.wide.Reset(t.typ)
	t.wide.ExtendEach(t.vec, below)
	NormalizeNulls(t.wide)
}
