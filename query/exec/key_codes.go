package exec

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/domain"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/group"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/plan"
)

// minCodedRows is the minimum estimated row count for which strings are replaced by global
// dictionary codes.
const minCodedRows = 1 << 13

// segmentCodes holds, for each segment, a table that maps the segment's dictionary IDs to codes in
// a dictionary shared by all segments. Code 0 is NULL.
type segmentCodes map[*scan.Segment][]uint32

// estimatedRows returns the estimated number of rows that pass the filters.
func estimatedRows(segs []*filter.Filter) (rows float64) {
	for _, flt := range segs {
		rows += flt.Rows()
	}
	return rows
}

// globalCodes returns a dictionary that covers the values of expression i in all segments, and the
// mapping from each segment's dictionary to it. It returns nil unless the expression is a
// dictionary-encoded string column in all segments, with at least minRepeats matching rows
// for each value.
func (q *query) globalCodes(segs []*filter.Filter, i int, minRepeats float64) (*domain.Dict, segmentCodes) {
	rows := estimatedRows(segs)
	// Remote segments are planned in several batches, so segs may not be all of the query's
	// segments.
	if q.remote != nil || rows < minCodedRows || !kernel.IsBytewise(q.Exprs[i].Expr.Type()) {
		return nil, nil
	}
	key, sources := group.DictionarySources(segs, i)
	values := 0
	for _, s := range sources {
		if s.Values.N == 0 {
			return nil, nil
		}
		values += s.Values.N
	}
	if values == 0 || float64(values)*minRepeats > rows {
		return nil, nil
	}
	dict, tables := q.e.domains.Share(key, sources, true, q.Ctx.IsDone)
	// Check the size again, because the cached dictionary may also hold values of other segments.
	if dict == nil || float64(dict.Size())*minRepeats > 2*rows {
		return nil, nil
	}
	codes := segmentCodes{}
	for _, flt := range segs {
		if !flt.None {
			codes[flt.Segment], tables = tables[0].ByID, tables[1:]
		}
	}
	return dict, codes
}

// mayReturnCodes reports whether the leaf may answer Options.Codes. Under a row policy, codes would carry the
// positions of hidden values into the operators above the scan. Remote segments are read in waves, each with
// other dictionaries.
func (q *query) mayReturnCodes() bool {
	return q.opt.Codes != nil && !q.Leaf.HasPolicy && q.remote == nil
}

// returnsCodes reports whether a leaf has answered one of the requests.
func returnsCodes(requests []*plan.CodeRequest) bool {
	return slices.ContainsFunc(requests, func(r *plan.CodeRequest) bool { return r.Dictionary != nil })
}

// planOutputCodes decides which of the string columns requested in Options.Codes are returned as
// dictionary codes, and stores their dictionaries there. out holds the expression of each output
// column.
func (q *query) planOutputCodes(segs []*filter.Filter, out []int) error {
	if !q.mayReturnCodes() || q.Leaf.Limit >= 0 {
		return nil
	}
	q.coded = map[int]segmentCodes{}
	for _, req := range q.opt.Codes {
		dict, codes := q.globalCodes(segs, out[req.Column], req.MinRepeats)
		if dict == nil || !req.Accepts(dict.Values) {
			continue
		}
		values := dict.Values.Slice(0, dict.Values.N)
		values.Type = q.Leaf.Output[req.Column].Type()
		if !dict.Ascends || !kernel.SortsBytewise(values.Type) {
			// The returned codes must sort like their strings. This dictionary may not, for
			// example because it includes a consuming segment, so sort it and renumber the codes if
			// that is cheap enough.
			if float64(dict.Size()) > estimatedRows(segs)/4 || !q.reserveOptional(codes.sortBytes(dict)) {
				continue
			}
			o, err := order.SortChecked(values.N, []order.Key{{Vec: values}}, q.Ctx.Canceled)
			if err != nil {
				return err
			}
			if o.Rows != nil {
				codes.renumber(o.Rows)
				sorted := &column.Vector{}
				kernel.Gather(values, o.Rows, sorted)
				values = sorted
			}
		}
		q.coded[req.Column], req.Dictionary = codes, values
	}
	return nil
}

// method returns the name of the operator's algorithm for the query trace, noting whether strings
// are returned as dictionary codes.
func (q *query) method() string {
	if returnsCodes(q.opt.Codes) {
		return q.op.Method() + " (dictionary codes)"
	}
	return q.op.Method()
}

// reserveOptional tries to reserve n bytes for an optimization that the query can do without. It
// fails under memory pressure, or if n exceeds an eighth of the memory limit.
func (q *query) reserveOptional(n int64) bool {
	return (q.Mem.Limit <= 0 || n <= q.Mem.Limit/8) && !q.Mem.UnderPressure() && q.Mem.Reserve(n) == nil
}

// sortBytes estimates the memory needed to sort dict and to renumber c.
func (c segmentCodes) sortBytes(dict *domain.Dict) int64 {
	n := int64(dict.Size())*order.BytesPerRow + dict.Values.MemoryBytes()
	for _, byID := range c {
		n += 4 * int64(len(byID))
	}
	return n
}

// renumber replaces each code by the rank of its value. sorted lists the rows of the global
// dictionary in ascending order. The tables are copied because other queries share them.
func (c segmentCodes) renumber(sorted []uint32) {
	ranks := make([]uint32, len(sorted)+1)
	for rank, row := range sorted {
		ranks[row+1] = uint32(rank + 1)
	}
	for seg, byID := range c {
		c[seg] = make([]uint32, len(byID))
		kernel.SetTable(c[seg], byID, ranks)
	}
}

// newOutput returns an empty batch for the output expressions out.
func (q *query) newOutput(out []int, capacity int) *column.Batch {
	b := &column.Batch{Cols: make([]*column.Vector, len(out))}
	for k, i := range out {
		t := q.Exprs[i].Expr.Type()
		if q.coded[k] != nil {
			t = schema.Int32
		}
		b.Cols[k] = column.New(t, capacity)
	}
	return b
}

// appendTo appends to dst, for each row of chunk, the position of expression i's value in the
// cross-segment dictionary (its code minus one), or NULL.
func (c segmentCodes) appendTo(dst *column.Vector, r *scan.Reader, i int, chunk *scan.Chunk) {
	byID, from := c[r.Segment], dst.N
	dst.N += chunk.N
	dst.Int32s = slices.Grow(dst.Int32s, chunk.N)[:dst.N]
	for len(dst.Nulls) > 0 && len(dst.Nulls) < column.Words(dst.N) {
		dst.Nulls = append(dst.Nulls, 0)
	}
	codes := dst.Int32s[from:]
	for row, id := range r.IDs(i, chunk) {
		if codes[row] = int32(byID[id]) - 1; codes[row] < 0 {
			codes[row] = 0
			dst.SetNull(from + row)
		}
	}
}
