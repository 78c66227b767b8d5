package exec

import (
	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/domain"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/group"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// partialResult holds the group keys and aggregation states of a set of segments. Like star-tree
// records, it is scanned as a segment whose states are merged. It is immutable.
type partialResult struct {
	rows   uint32
	meta   segment.Metadata
	keys   []*memColumn
	states [][]segment.Column // state columns, indexed by aggregate
	size   int64
}

// newPartialResult builds a partial result from emitted state batches.
func newPartialResult(leaf *plan.Leaf, table uint32, batches []*column.Batch) *partialResult {
	p := &partialResult{meta: segment.Metadata{Name: "cached", TableID: table}}
	all := make([]*column.Vector, len(leaf.GroupBy))
	for i, e := range leaf.GroupBy {
		all[i] = column.New(e.Type(), 0)
	}
	for i := range leaf.Aggs {
		all = append(all, leaf.Aggs[i].Spec.NewStates()...)
	}
	for _, b := range batches {
		p.rows += uint32(b.N)
		for i, v := range all {
			kernel.Concat(v, b.Cols[i])
		}
	}
	for _, v := range all {
		v.Detach()
	}
	p.meta.NumDocs = p.rows
	for i := range leaf.GroupBy {
		p.keys = append(p.keys, newKeyColumn(all[i], partColumn(leaf, i)))
		p.size += p.keys[i].bytes()
	}
	at := len(leaf.GroupBy)
	for i := range leaf.Aggs {
		n := len(leaf.Aggs[i].Spec.StateTypes())
		p.states = append(p.states, stateColumns(all[at:at+n]))
		p.size += column.MemoryBytes(all[at : at+n])
		at += n
	}
	return p
}

func (p *partialResult) bytes() int64 { return p.size }

// partColumn returns the ID of the table column that GROUP BY item i refers to, or 0 if the item is
// not a plain column.
func partColumn(leaf *plan.Leaf, i int) uint32 {
	if ref, ok := leaf.GroupBy[i].(*plan.ColRef); ok {
		return leaf.Cols[ref.Index].ID
	}
	return 0
}

func stateColumns(vecs []*column.Vector) []segment.Column {
	var out []segment.Column
	for _, v := range vecs {
		out = append(out, newMemColumn(v, 0))
	}
	return out
}

// newKeyColumn dictionary-encodes a group key unless that would save no space.
func newKeyColumn(v *column.Vector, id uint32) *memColumn {
	c := newMemColumn(v, id)
	dict, ids := domain.NewDict(v.Type), make([]uint32, v.N)
	for i := range ids {
		if code := dict.Code(v, i); code != 0 {
			ids[i] = code - 1
		}
	}
	if dict.Word && 2*dict.Values.N > v.N {
		return c
	}
	c.vals, c.ids = dict.Values, ids
	c.dict = &memDict{vals: dict.Values}
	if id != 0 {
		// A dictionary needs an Identity to be mapped into the column's cross-segment dictionary.
		// Assign one, so that the cached groups are handled like a real segment.
		c.dict.identity = new(segment.Identity)
	}
	c.meta.Cardinality = uint32(dict.Values.N)
	return c
}

// segPlan returns a plan that scans a cached partial result as if it were a segment.
func (e *cacheEntry) segPlan(q *query, op *group.Operator) *segPlan {
	p := e.part
	view := &scan.Segment{Task: q.Task, Meta: &p.meta, Docs: p.rows}
	sp := &segPlan{Filter: filter.None(view, int(p.rows)), part: e}
	null := nullColumn()
	for range q.Width() - q.Extra {
		sp.Cols = append(sp.Cols, null)
	}
	at := map[int]int{} // maps a group key's index in Task.Exprs to its column in sp.Cols
	for i := range op.Outs {
		if op.Outs[i].Key < 0 {
			// This GROUP BY expression is computed from the other keys, so its column is never
			// read.
			sp.Cols = append(sp.Cols, null)
			continue
		}
		key, c := op.Keys[op.Outs[i].Key], p.keys[i]
		at[key.Expr] = len(sp.Cols)
		sc := &scan.Column{Type: key.Type, StoredType: key.Type, Source: c, Meta: &c.meta, Values: c.values()}
		if c.dict != nil {
			sc.Dict = c.dict
		}
		sp.Cols = append(sp.Cols, sc)
	}
	sp.Cols = append(sp.Cols, null)
	for i := range q.Exprs {
		ep := &scan.ExprPlan{Mode: scan.ModeColumn, Col: len(sp.Cols) - 1}
		if col, ok := at[i]; ok {
			ep.Col = col
		}
		sp.Exprs = append(sp.Exprs, ep)
	}
	sp.tree = &treeScan{raw: sp, rows: int(p.rows), runs: []segment.DocRange{{To: p.rows}}}
	// A non-nil Stored marks the rows as pre-aggregated, even if there are no aggregates.
	sp.Stored = make([]scan.Stored, 0, len(op.Calls))
	for i := range op.Calls {
		sp.Stored = append(sp.Stored, scan.Stored{Terms: []scan.Term{{Cols: p.states[i]}}, Filtered: true})
	}
	return sp
}

// nullColumn returns a placeholder for a column that is never read.
func nullColumn() *scan.Column {
	return &scan.Column{Const: &column.Vector{N: 1, Const: true}}
}

// attachPartialResults adds cached partial results to the scan as pseudo-segments. Their group keys occupy extra
// columns, so the real segments are padded to the same number of columns.
func (q *query) attachPartialResults(parts []*cacheEntry) error {
	op, ok := q.op.(*group.Operator)
	if !ok || len(parts) == 0 {
		return nil
	}
	q.Extra = len(op.Outs) + 1
	null := nullColumn()
	want := q.Width()
	for _, sp := range q.segs {
		for len(sp.Cols) < want {
			sp.Cols = append(sp.Cols, null)
		}
	}
	mem := q.Mem.Share()
	held := int64(0)
	first := make([]*segPlan, 0, len(parts)+len(q.segs))
	for _, e := range parts {
		held += e.part.bytes()
		first = append(first, e.segPlan(q, op))
		addBase(&q.stats, &e.base)
		q.traceCached(e)
	}
	q.segs = append(first, q.segs...)
	return mem.Set(held)
}

// traceCached adds the cached segments to the trace.
func (q *query) traceCached(e *cacheEntry) {
	if q.opt.Trace {
		q.stats.Segments = append(q.stats.Segments, e.base.Segments...)
	}
}

// addBase adds the statistics of cached segments to l.
func addBase(l *stats.Leaf, b *stats.Leaf) {
	l.TotalDocs += b.TotalDocs
	l.SegmentsQueried += b.SegmentsQueried
	l.SegmentsProcessed += b.SegmentsProcessed
	l.SegmentsMatched += b.SegmentsMatched
	l.SegmentsPruned += b.SegmentsPruned
	l.SegmentsCached += b.SegmentsQueried
}

// memColumn is an in-memory segment.Column. It is dictionary-encoded if ids is set.
type memColumn struct {
	meta  segment.ColumnMeta
	all   *column.Vector // the decoded value of every row
	vals  *column.Vector // dictionary values
	ids   []uint32
	dict  *memDict
	nulls *roaring.Bitmap
}

func newMemColumn(v *column.Vector, id uint32) *memColumn {
	c := &memColumn{meta: segment.ColumnMeta{ID: id, Type: v.Type}, all: v}
	if v.HasNulls() {
		c.nulls = roaring.BitmapOf(v.Nulls.Positions(0, nil)...)
		c.meta.Nulls = uint32(c.nulls.GetCardinality())
	}
	return c
}

// values returns the dictionary values, or nil.
func (c *memColumn) values() *segment.Values {
	if c.vals == nil {
		return nil
	}
	return segment.ValuesOf(c.vals)
}

func (c *memColumn) bytes() int64 {
	n := c.all.MemoryBytes() + int64(cap(c.ids))*4
	if c.vals != nil {
		n += c.vals.MemoryBytes()
	}
	return n
}

// Meta implements segment.Column.
func (c *memColumn) Meta() *segment.ColumnMeta { return &c.meta }

// Dictionary returns the column's dictionary.
func (c *memColumn) Dictionary() segment.Dictionary {
	if c.dict == nil {
		return nil
	}
	return c.dict
}

// Nulls returns the rows that are NULL.
func (c *memColumn) Nulls() *roaring.Bitmap { return c.nulls }

// ReadIDs implements segment.Column.
func (c *memColumn) ReadIDs(from uint32, dst []uint32) { copy(dst, c.ids[from:]) }

// GatherIDs implements segment.Column.
func (c *memColumn) GatherIDs(docs, dst []uint32) {
	for i, d := range docs {
		dst[i] = c.ids[d]
	}
}

// MatchIDs implements segment.Column.
func (c *memColumn) MatchIDs(from uint32, n int, set segment.IDSet, dst column.Bitmap) {
	clear(dst[:column.Words(n)])
	for i, id := range c.ids[from : int(from)+n] {
		if set.Contains(id) {
			dst.Set(i)
		}
	}
}

// Read implements segment.Column.
func (c *memColumn) Read(from uint32, n int, dst *column.Vector) error {
	dst.Reset(c.all.Type)
	kernel.Concat(dst, c.all.Slice(int(from), int(from)+n))
	return nil
}

// Gather implements segment.Column.
func (c *memColumn) Gather(docs []uint32, dst *column.Vector) error {
	kernel.Gather(c.all, docs, dst)
	return nil
}

// MatchRange reports that there is no fast path.
func (c *memColumn) MatchRange(uint32, int, segment.ValueRange, column.Bitmap) (bool, error) {
	return false, nil
}

// Zones returns nil: there is no zone map.
func (c *memColumn) Zones() *segment.Zones { return nil }

// Inverted returns nil: there is no inverted index.
func (c *memColumn) Inverted() segment.InvertedIndex { return nil }

// Ranges returns nil: the column is unsorted.
func (c *memColumn) Ranges() segment.SortedIndex { return nil }

// memDict is the dictionary of a memColumn, in order of appearance.
type memDict struct {
	vals     *column.Vector
	identity *segment.Identity
}

// Len implements segment.Dictionary.
func (d *memDict) Len() int { return d.vals.N }

// Sorted returns false.
func (d *memDict) Sorted() bool { return false }

// Values returns all values.
func (d *memDict) Values() *segment.Values { return segment.ValuesOf(d.vals) }

// Lookup finds v in linear time.
func (d *memDict) Lookup(v column.Value) (uint32, bool) {
	one := column.NewConst(v, 1)
	dict := domain.NewDict(d.vals.Type)
	for i := range d.vals.N {
		dict.Code(d.vals, i)
	}
	n := dict.Size()
	code := dict.Code(one, 0)
	return code - 1, code != 0 && int(code) < n
}

// LowerBound is meaningless for an unsorted dictionary and returns Len.
func (d *memDict) LowerBound(column.Value) uint32 { return uint32(d.vals.N) }

// Identity implements segment.Dictionary. It returns nil if the group key is an expression rather
// than a column.
func (d *memDict) Identity() *segment.Identity { return d.identity }
