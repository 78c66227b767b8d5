package startree

import (
	"encoding/binary"
	"math"
	"slices"
	"sort"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// starValue is the value of a star child; no dictionary id is as large.
const starValue = math.MaxUint32

// node is a tree node. Its children are contiguous, stored after it and sorted by value. The file
// layout is (offset, size, content):
//
//	 0  4  dictionary ID in the parent's split dimension: the cardinality
//	       for NULL, 2^32-1 for the star child, 0 for the root
//	 4  4  first record
//	 8  4  end of the records
//	12  4  the record that aggregates them
//	16  4  first child, or 0 for a leaf
//	20  4  number of children
type node struct{ value, start, end, total, child, children uint32 }

// NodeBytes is the size of a node.
const NodeBytes = 24

// AppendNodes appends the nodes, the root first.
func (s *Shape) AppendNodes(dst []byte) []byte {
	le := binary.LittleEndian
	for _, n := range s.nodes {
		dst = le.AppendUint32(le.AppendUint32(dst, n.value), n.start)
		dst = le.AppendUint32(le.AppendUint32(dst, n.end), n.total)
		dst = le.AppendUint32(le.AppendUint32(dst, n.child), n.children)
	}
	return dst
}

// Nodes reads the nodes of a tree. It is immutable.
type Nodes struct {
	words []uint32
	dims  []Reader
}

// Reader reads one dimension of a tree's records.
type Reader struct {
	IDs encoding.IDs
	// Null reports whether a record is NULL; nil when none is.
	Null func(record uint32) bool
	// Cardinality is the number of ids.
	Cardinality uint32
}

// values reads the IDs of consecutive records, using Cardinality for NULL.
func (r *Reader) values(from uint32, dst []uint32) {
	r.IDs.Read(from, dst)
	if r.Null == nil {
		return
	}
	for i := range dst {
		if r.Null(from + uint32(i)) {
			dst[i] = r.Cardinality
		}
	}
}

// OpenNodes opens the nodes of a tree with the given record count. It validates what Select relies
// on: children follow their parent, partition its records and are sorted by value, and the depth
// does not exceed the dimension count.
func OpenNodes(raw []byte, dims []Reader, records uint32) (*Nodes, error) {
	if len(raw) == 0 || len(raw)%NodeBytes != 0 {
		return nil, segment.Corruptf("invalid star-tree node data size of %d bytes", len(raw))
	}
	ns := &Nodes{words: encoding.View[uint32](raw), dims: dims}
	// Parents precede their children, so one pass computes all depths.
	depth := make([]uint8, len(raw)/NodeBytes)
	for i := range depth {
		n := ns.node(uint32(i))
		switch {
		case n.start >= n.end || n.end > records || n.total >= records:
			return nil, segment.Corruptf("star-tree node %d has an invalid record range", i)
		case n.children == 0:
			continue
		case int(depth[i]) >= len(dims) || uint64(n.child)+uint64(n.children) > uint64(len(depth)) || n.child <= uint32(i):
			return nil, segment.Corruptf("invalid children of star-tree node %d", i)
		}
		if err := ns.checkChildren(uint32(i), n, &dims[depth[i]]); err != nil {
			return nil, err
		}
		for c := n.child; c < n.child+n.children; c++ {
			if depth[c] != 0 {
				return nil, segment.Corruptf("star-tree node %d has two parents", c)
			}
			depth[c] = depth[i] + 1
		}
	}
	return ns, nil
}

func (ns *Nodes) checkChildren(i uint32, n node, d *Reader) error {
	at, last := n.start, int64(-1)
	for c := range n.children {
		k := ns.node(n.child + c)
		switch {
		case int64(k.value) <= last || k.value > d.Cardinality && k.value != starValue:
			return segment.Corruptf("the children of star-tree node %d have invalid dimension values", i)
		case k.value == starValue:
			if c == 0 {
				return segment.Corruptf("the first child of star-tree node %d must not be a star (wildcard) node", i)
			}
			continue
		case k.start != at:
			return segment.Corruptf("the children of star-tree node %d have invalid record ranges", i)
		}
		at, last = k.end, int64(k.value)
	}
	if at != n.end {
		return segment.Corruptf("the children of star-tree node %d have invalid record ranges", i)
	}
	return nil
}

// Len returns the number of nodes.
func (ns *Nodes) Len() int { return len(ns.words) * 4 / NodeBytes }

func (ns *Nodes) node(i uint32) node {
	w := ns.words[i*6 : i*6+6 : i*6+6]
	return node{w[0], w[1], w[2], w[3], w[4], w[5]}
}

func (ns *Nodes) value(i uint32) uint32 { return ns.words[i*6] }

// Select implements segment.StarTreeRecords.
func (ns *Nodes) Select(sel *segment.StarTreeSelection, dst []segment.DocRange) ([]segment.DocRange, bool) {
	s := selection{ns: ns, dims: sel.Dimensions, limit: sel.Limit, out: dst, first: len(dst)}
	if s.limit == 0 {
		s.limit = math.MaxInt
	}
	for d := range s.dims {
		if s.dims[d].Needed || s.dims[d].Filtered {
			s.last = d + 1
		}
		if s.dims[d].Filtered {
			s.lastFiltered = d + 1
		}
	}
	if !s.visit(0, 0) {
		return dst, false
	}
	return s.finish(), true
}

// selection holds the state of one Select call.
type selection struct {
	ns           *Nodes
	dims         []segment.StarTreeDimension
	last         int // one past the last filtered or grouped dimension
	lastFiltered int // one past the last filtered dimension
	limit        int // remaining record budget
	out          []segment.DocRange
	first        int // this call's results start at out[first]; earlier entries are the caller's
	ids          []uint32
	keep         []bool
}

// visit selects records from node i at the given depth. It returns false if the budget is exceeded.
func (s *selection) visit(i uint32, depth int) bool {
	n := s.ns.node(i)
	switch {
	case depth >= s.last:
		return s.take(n.total, n.total+1)
	case n.children == 0:
		return s.search(n.start, n.end, depth)
	}
	kids := n.children
	star := s.ns.value(n.child+kids-1) == starValue
	if star {
		kids--
	}
	switch d := &s.dims[depth]; {
	case d.Filtered:
		return s.filtered(n.child, kids, depth)
	case star && !d.Needed:
		return s.visit(n.child+kids, depth+1)
	}
	for c := range kids {
		if !s.visit(n.child+c, depth+1) {
			return false
		}
	}
	return true
}

// filtered visits the nodes in [child, child+kids) that pass the filter.
func (s *selection) filtered(child, kids uint32, depth int) bool {
	d, null := &s.dims[depth], s.ns.dims[depth].Cardinality
	c, end := uint32(0), kids
	if d.Set.Bits == nil {
		c = s.lowerBound(child, kids, d.Set.Lo)
		for end = c; end < kids && s.ns.value(child+end) <= d.Set.Hi && d.Set.Lo <= d.Set.Hi; {
			end++
		}
		end = min(end, kids)
	}
	for ; c < end; c++ {
		v := s.ns.value(child + c)
		if v < null && d.Set.Contains(v) && !s.visit(child+c, depth+1) {
			return false
		}
	}
	if last := child + kids - 1; d.Nulls && s.ns.value(last) == null {
		return s.visit(last, depth+1)
	}
	return true
}

// lowerBound returns the first of kids children whose value is at least v.
func (s *selection) lowerBound(child, kids, v uint32) uint32 {
	lo, hi := uint32(0), kids
	for lo < hi {
		if mid := (lo + hi) / 2; s.ns.value(child+mid) < v {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// take adds the records [from, to) to the result. It returns false if that exceeds the record
// budget.
func (s *selection) take(from, to uint32) bool {
	s.limit -= int(to - from)
	if n := len(s.out); n > s.first && s.out[n-1].To == from {
		s.out[n-1].To = to
		return s.limit >= 0
	}
	s.out = append(s.out, segment.DocRange{From: from, To: to})
	return s.limit >= 0
}

// searchRecords is about how many records can be scanned in the time of one binary search.
const searchRecords = 64

// search selects those of a leaf's records [from, to) that pass the filters on the dimensions from depth on.
// The records agree on the earlier dimensions and are sorted by the others, so a binary search finds the
// children that the leaf would have if it were split.
func (s *selection) search(from, to uint32, depth int) bool {
	if depth >= s.lastFiltered {
		return s.take(from, to)
	}
	d, values := &s.dims[depth], s.ns.dims[depth].Cardinality
	if to-from > searchRecords && d.Filtered && d.Set.Bits == nil && !d.Nulls && d.Set.Lo <= d.Set.Hi && d.Set.Hi < values {
		from = s.firstRecord(from, to, depth, d.Set.Lo)
		to, values = s.firstRecord(from, to, depth, d.Set.Hi+1), d.Set.Hi-d.Set.Lo+1
	}
	if (to-from)/searchRecords <= values {
		return s.scan(from, to, depth)
	}
	for from < to {
		id := s.valueAt(from, depth)
		end := s.firstRecord(from+1, to, depth, id+1)
		if (!d.Filtered || passes(d, id, s.ns.dims[depth].Cardinality)) && !s.search(from, end, depth+1) {
			return false
		}
		from = end
	}
	return s.limit >= 0
}

// firstRecord returns the first record in [from, to) whose ID in dimension d is at least id, or to.
func (s *selection) firstRecord(from, to uint32, d int, id uint32) uint32 {
	s.limit -= searchRecords / scannedPerAggregated
	return from + uint32(sort.Search(int(to-from), func(i int) bool { return s.valueAt(from+uint32(i), d) >= id }))
}

// valueAt returns a record's dictionary ID in dimension d. The ID of NULL is the size of the dictionary.
func (s *selection) valueAt(record uint32, d int) uint32 {
	r := &s.ns.dims[d]
	if r.Null != nil && r.Null(record) {
		return r.Cardinality
	}
	s.ids = append(s.ids[:0], record, 0)
	r.IDs.Gather(s.ids[:1], s.ids[1:])
	return s.ids[1]
}

// scannedPerAggregated is how many records can be filtered for the cost of aggregating one.
const scannedPerAggregated = 4

// scan is like search, but tests every record.
func (s *selection) scan(start, end uint32, depth int) bool {
	size := int(end - start)
	s.keep, s.ids = slices.Grow(s.keep[:0], size)[:size], slices.Grow(s.ids[:0], size)[:size]
	for i := range s.keep {
		s.keep[i] = true
	}
	for d := depth; d < s.lastFiltered && size > 0; d++ {
		if s.dims[d].Filtered {
			s.filterLeaf(start, d)
		}
	}
	s.limit -= size / scannedPerAggregated
	for i := 0; i < size; {
		if !s.keep[i] {
			i++
			continue
		}
		from := i
		for i < size && s.keep[i] {
			i++
		}
		if !s.take(start+uint32(from), start+uint32(i)) {
			return false
		}
	}
	return s.limit >= 0
}

func (s *selection) filterLeaf(start uint32, d int) {
	r, f := &s.ns.dims[d], &s.dims[d]
	r.values(start, s.ids)
	for i, id := range s.ids {
		s.keep[i] = s.keep[i] && passes(f, id, r.Cardinality)
	}
}

// passes reports whether an ID passes the filter of d. The ID null stands for NULL.
func passes(d *segment.StarTreeDimension, id, null uint32) bool {
	if id < null {
		return d.Set.Contains(id)
	}
	return d.Nulls
}

// finish sorts the ranges and merges adjacent ones.
func (s *selection) finish() []segment.DocRange {
	part := s.out[s.first:]
	slices.SortFunc(part, func(a, b segment.DocRange) int { return int(int64(a.From) - int64(b.From)) })
	joined := part[:0]
	for _, r := range part {
		if n := len(joined); n > 0 && joined[n-1].To == r.From {
			joined[n-1].To = r.To
			continue
		}
		joined = append(joined, r)
	}
	return s.out[:s.first+len(joined)]
}
