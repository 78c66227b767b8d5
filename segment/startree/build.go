// Package startree builds and traverses the structure of star-trees, Pinot's pre-aggregation index.
// It works on dictionary IDs and record positions. Callers supply the aggregation functions and the
// storage.
//
// A record is a tuple of IDs, one per dimension. The base records are the distinct tuples of the
// rows, in sorted order. A node at depth d covers records that agree on the first d dimensions, and
// its children split them by dimension d. A node with several children also gets a star child,
// which holds the same records aggregated over dimension d. Every node has one record that
// aggregates all of its rows. A query follows the matching children for a filtered dimension, all
// children for a grouped dimension, and the star child otherwise.
//
// See Im et al., "Pinot: Realtime OLAP for 530 Million Users", SIGMOD 2018.
package startree

import (
	"github.com/alluviumdb/alluvium/internal/column"
)

// Dimension is one dictionary-encoded input column of a star-tree.
type Dimension struct {
	// IDs are the dictionary ids of the rows; those of NULL rows are ignored.
	// It may be nil when all rows are NULL.
	IDs []uint32
	// Nulls are the NULL rows, nil for none.
	Nulls column.Bitmap
	// Cardinality is the number of ids.
	Cardinality int
	// NoStar disables star nodes for the dimension.
	NoStar bool
}

// values returns the number of distinct ids. If the dimension has NULLs, they count as one more id,
// equal to Cardinality.
func (d *Dimension) values() int {
	if d.Nulls != nil {
		return d.Cardinality + 1
	}
	return d.Cardinality
}

func (d *Dimension) id(row int) uint32 {
	if d.Nulls.Get(row) {
		return uint32(d.Cardinality)
	}
	return d.IDs[row]
}

// Shape is the structure of a tree that is being built.
type Shape struct {
	// RowRecord maps each input row to its base record, the record with the row's exact dimension
	// values.
	RowRecord []uint32
	// Steps describe how to compute the aggregated records from earlier records.
	Steps []Step
	// Base is the number of base records: the distinct dimension tuples, which precede the
	// aggregated records.
	Base int

	dims   []Dimension
	layout layout
	keys   []key
	nodes  []node
}

// Step merges the finished aggregates of records [From, To) into later records. Record From+i is
// merged into record Into[i], or into record Single if Into is nil.
type Step struct {
	From, To uint32
	Into     []uint32
	Single   uint32
}

// Records returns the number of records.
func (s *Shape) Records() int { return len(s.keys) }

// Nodes returns the number of nodes.
func (s *Shape) Nodes() int { return len(s.nodes) }

// IDs returns each record's dictionary id in dimension d. The id is 0 if the value is NULL or the
// record aggregates over that dimension. nulls marks the NULL records, and is nil if there are
// none.
func (s *Shape) IDs(d int) (ids []uint32, nulls column.Bitmap) {
	ids = make([]uint32, len(s.keys))
	null := uint32(s.dims[d].Cardinality)
	for i, k := range s.keys {
		ids[i] = s.layout.fields[d].get(k)
		if s.dims[d].Nulls != nil && ids[i] == null {
			if nulls == nil {
				nulls = column.NewBitmap(len(s.keys))
			}
			ids[i] = 0
			nulls.Set(i)
		}
	}
	return ids, nulls
}

// New builds a tree over rows rows, splitting nodes with more than maxLeaf records. It returns nil
// if there are no rows or the combined key exceeds 128 bits. The result is deterministic.
//
// New calls reserve with the total bytes that it needs before it allocates them, and fails with its error.
func New(dims []Dimension, rows, maxLeaf int, reserve func(bytes int64) error) (*Shape, error) {
	l, ok := newLayout(dims)
	if !ok || rows == 0 {
		return nil, nil
	}
	b := builder{Shape: &Shape{dims: dims, layout: l}, maxLeaf: max(maxLeaf, 1), budget: 2*rows + minRecordBudget, reserve: reserve}
	if b.base(rows); b.err == nil {
		b.nodes = []node{{start: 0, end: uint32(b.Base)}}
		b.split(0, 0)
	}
	if b.err != nil {
		return nil, b.err
	}
	return b.Shape, nil
}

// minRecordBudget is the constant term of a tree's size limit (builder.budget), which is 2*rows +
// minRecordBudget records.
const minRecordBudget = 1 << 14

type builder struct {
	*Shape
	maxLeaf int
	// budget limits the tree's size. Once the tree has this many records, nodes no longer get a
	// star child (the child that aggregates over a dimension). The tree stays correct, but queries
	// read more records.
	budget  int
	scratch [2][]entry

	reserve  func(bytes int64) error
	reserved int64
	err      error // from reserve; the tree is incomplete once it is set
}

// These constants estimate memory in bytes. A slice needs twice its size while it grows.
const (
	idBytes, sortBytes                = 4, 2 * 24 // for each row or record that is mapped or sorted
	recordBytes, nodeBytes, stepBytes = 2 * 16, 2 * NodeBytes, 2 * 40
)

// makeRoom reserves the memory of the tree so far and extra bytes, and reports whether it succeeded.
func (b *builder) makeRoom(extra int) bool {
	need := int64(extra + idBytes*len(b.RowRecord) + recordBytes*len(b.keys) + nodeBytes*len(b.nodes) + stepBytes*len(b.Steps))
	if b.err == nil && need > b.reserved {
		b.reserved = need + need/8
		b.err = b.reserve(b.reserved)
	}
	return b.err == nil
}

// base sorts the input rows by their dimension values and creates one base record for each distinct
// combination of values.
func (b *builder) base(rows int) {
	dense := rows>>b.layout.bits > 0
	need := rows * (idBytes + sortBytes + recordBytes)
	if dense {
		need = rows*idBytes + (idBytes+recordBytes)<<b.layout.bits
	}
	if !b.makeRoom(need) {
		return
	}
	b.RowRecord = make([]uint32, rows)
	if dense {
		b.denseBase()
		return
	}
	entries := make([]entry, rows)
	for i := range entries {
		entries[i].at = uint32(i)
	}
	for d := range b.dims {
		f, dim := b.layout.fields[d], &b.dims[d]
		for i := range entries {
			f.put(&entries[i].key, dim.id(i))
		}
	}
	for i, e := range sortEntries(entries, make([]entry, rows), b.layout.bits) {
		if i == 0 || e.key != b.keys[len(b.keys)-1] {
			b.keys = append(b.keys, e.key)
		}
		b.RowRecord[e.at] = uint32(len(b.keys) - 1)
	}
	b.Base = len(b.keys)
}

// denseBase is base for a tree that has no more possible keys than rows, as most rollups do. It marks
// the keys in an array instead of sorting the rows.
func (b *builder) denseBase() {
	keys := b.RowRecord // holds each row's key until the last loop
	for d := range b.dims {
		shift, dim := b.layout.fields[d].shift, &b.dims[d]
		for i := range keys {
			keys[i] |= dim.id(i) << shift
		}
	}
	records := make([]uint32, 1<<b.layout.bits)
	for _, k := range keys {
		records[k] = 1
	}
	for k, occurs := range records {
		if occurs != 0 {
			records[k], b.keys = uint32(len(b.keys)), append(b.keys, key{lo: uint64(k)})
		}
	}
	for i, k := range keys {
		b.RowRecord[i] = records[k]
	}
	b.Base = len(b.keys)
}

// split builds the children of node n, whose records agree on the first depth dimensions.
func (b *builder) split(n, depth int) {
	start, end := b.nodes[n].start, b.nodes[n].end
	if depth == len(b.dims) || int(end-start) <= b.maxLeaf {
		b.nodes[n].total = b.total(start, end, depth)
		return
	}
	if records := int(end - start); !b.makeRoom(records*(idBytes+sortBytes+recordBytes) + min(records, b.dims[depth].values())*nodeBytes) {
		return
	}
	first := len(b.nodes)
	b.children(start, end, depth)
	kids := len(b.nodes) - first
	starred := kids > 1 && !b.dims[depth].NoStar && len(b.keys)+int(end-start) <= b.budget
	if starred {
		from, to := b.star(start, end, depth)
		b.nodes = append(b.nodes, node{value: starValue, start: from, end: to})
	}
	b.nodes[n].child, b.nodes[n].children = uint32(first), uint32(len(b.nodes)-first)
	last := len(b.nodes) - 1
	for c := first; c <= last && b.makeRoom(0); c++ {
		b.split(c, depth+1)
	}
	// A star child or an only child covers the same rows as this node, so reuse its aggregate
	// record.
	if starred || kids == 1 {
		b.nodes[n].total = b.nodes[last].total
		return
	}
	b.nodes[n].total = b.total(start, end, depth)
}

// children appends a node for each id of dimension depth.
func (b *builder) children(start, end uint32, depth int) {
	f := b.layout.fields[depth]
	for at := start; at < end; {
		c := node{value: f.get(b.keys[at]), start: at}
		for at < end && f.get(b.keys[at]) == c.value {
			at++
		}
		c.end = at
		b.nodes = append(b.nodes, c)
	}
}

// total returns the record that aggregates a range of records, which agree in
// the first depth dimensions.
func (b *builder) total(start, end uint32, depth int) uint32 {
	if end-start == 1 {
		return start
	}
	at := uint32(len(b.keys))
	b.keys = append(b.keys, b.layout.path(b.keys[start], depth))
	b.Steps = append(b.Steps, Step{From: start, To: end, Single: at})
	return at
}

// star creates the records of a star node. It groups the records [start, end) by all dimensions
// except the one at index depth, appends one record per group, and returns the range of the new
// records.
func (b *builder) star(start, end uint32, depth int) (from, to uint32) {
	n := int(end - start)
	for i := range b.scratch {
		if cap(b.scratch[i]) < n {
			b.scratch[i] = make([]entry, n)
		}
	}
	entries := b.scratch[0][:n]
	f := b.layout.fields[depth]
	path := b.layout.path(b.keys[start], depth)
	for i := range entries {
		entries[i] = entry{key: f.below(b.keys[int(start)+i]), at: uint32(i)}
	}
	from = uint32(len(b.keys))
	into := make([]uint32, n)
	var last key
	for i, e := range sortEntries(entries, b.scratch[1][:n], f.shift) {
		if i == 0 || e.key != last {
			last = e.key
			b.keys = append(b.keys, key{hi: path.hi | last.hi, lo: path.lo | last.lo})
		}
		into[e.at] = uint32(len(b.keys) - 1)
	}
	b.Steps = append(b.Steps, Step{From: start, To: end, Into: into})
	return from, uint32(len(b.keys))
}
