package sketch

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

// QDigest is the q-digest (Shrivastava et al., 2004) of Pinot's PERCENTILEEST: a binary tree of
// integer ranges in which low-count nodes merge into their parents.
//
// The big-endian encoding is the error, decay rate, decay landmark, minimum and maximum (8 bytes
// each), the node count (4) and the nodes in post-order. A node has child flags, a level, a value
// and a float count.
type QDigest struct {
	maxError        float64
	least, greatest int64
	total           float64
	// nodes holds the tree nodes with a nonzero count. nodes[:compacted] are distinct and in
	// pre-order.
	nodes     []qnode
	compacted int
}

// qnode counts the values from low to low + 2^level - 1. Values are stored with the sign bit
// flipped, so that unsigned order matches signed order.
type qnode struct {
	low      uint64
	count    float64
	level    uint8
	children uint8
}

const (
	qdigestError      = 0.05
	qdigestHead       = 44
	qdigestNode       = 18
	hasLeft, hasRight = 1, 2
)

// NewQDigest returns an empty digest. While empty, it adopts the error bound of a merged digest.
func NewQDigest() *QDigest {
	return &QDigest{maxError: qdigestError, least: math.MaxInt64, greatest: math.MinInt64}
}

// Add implements Sketch. It truncates values to integers.
func (s *QDigest) Add(v *column.Vector, i int) {
	x := v.Value(i).I
	if !v.Type.IsInteger() {
		x = JavaLong(v.Value(i).F)
	}
	s.least, s.greatest = min(s.least, x), max(s.greatest, x)
	s.insert(qnode{low: uint64(x) ^ 1<<63, count: 1})
}

func (s *QDigest) insert(n qnode) {
	s.total += n.count
	if s.nodes = append(s.nodes, n); len(s.nodes) > 2*s.compacted+256 {
		s.compact()
	}
}

func outerFirst(a, b qnode) int {
	return cmp.Or(cmp.Compare(a.low, b.low), cmp.Compare(b.level, a.level))
}

// compact merges duplicate and low-count nodes.
func (s *QDigest) compact() {
	if s.compacted == len(s.nodes) {
		return
	}
	slices.SortFunc(s.nodes, outerFirst)
	distinct := s.nodes[:1]
	for _, n := range s.nodes[1:] {
		if last := &distinct[len(distinct)-1]; outerFirst(*last, n) == 0 {
			last.count += n.count
		} else {
			distinct = append(distinct, n)
		}
	}
	// The rank error of a value is at most the sum of the counts of its ancestors. There is one
	// ancestor per level, so divide the error budget evenly among the levels.
	light := math.Floor(s.total * s.maxError / float64(spanOf(distinct)+1))
	s.nodes = distinct[:0]
	for _, n := range appendTree(nil, distinct, light) {
		if n.children = 0; n.count > 0 {
			s.nodes = append(s.nodes, n)
		}
	}
	slices.SortFunc(s.nodes, outerFirst)
	s.compacted = len(s.nodes)
}

// spanOf returns the level of the smallest range that covers the sorted nodes.
func spanOf(nodes []qnode) uint8 {
	return max(nodes[0].level, uint8(bits.Len64(nodes[0].low^nodes[len(nodes)-1].low)))
}

// appendTree appends the tree of the sorted nodes to dst in post-order, adding empty branch nodes
// where needed. A node absorbs its children's counts if their sum, including its own count, is
// below the threshold light.
func appendTree(dst, nodes []qnode, light float64) []qnode {
	level := spanOf(nodes)
	root := qnode{low: nodes[0].low >> level << level, level: level}
	if nodes[0].level == level {
		root, nodes = nodes[0], nodes[1:]
	}
	middle, _ := slices.BinarySearchFunc(nodes, root.low|1<<(level-1), func(n qnode, low uint64) int { return cmp.Compare(n.low, low) })
	family, children := root.count, make([]int, 0, 2)
	for side, half := range [][]qnode{nodes[:middle], nodes[middle:]} {
		if len(half) > 0 {
			dst = appendTree(dst, half, light)
			root.children |= hasLeft << side
			family, children = family+dst[len(dst)-1].count, append(children, len(dst)-1)
		}
	}
	if family < light {
		root.count = family
		for _, at := range children {
			dst[at].count = 0
		}
	}
	return append(dst, root)
}

func (s *QDigest) tree() []qnode {
	if s.compact(); len(s.nodes) == 0 {
		return nil
	}
	return appendTree(nil, s.nodes, 0)
}

// Merge implements Sketch.
func (s *QDigest) Merge(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	be := binary.BigEndian
	if len(b) < qdigestHead || len(b) != qdigestHead+qdigestNode*int(be.Uint32(b[40:])) || !(bigFloat(b) >= 0 && bigFloat(b) <= 1) || bigFloat(b[8:]) != 0 {
		return malformed(b, "q-digest (exponential decay is not supported)")
	}
	if s.total == 0 {
		s.maxError = bigFloat(b)
	}
	s.least, s.greatest = min(s.least, int64(be.Uint64(b[24:]))), max(s.greatest, int64(be.Uint64(b[32:])))
	for node := range slices.Chunk(b[qdigestHead:], qdigestNode) {
		level, count := node[1], bigFloat(node[10:])
		if level > 64 || !(count >= 0 && count <= maxWeight) {
			return malformed(b, "q-digest")
		}
		if count > 0 {
			s.insert(qnode{low: be.Uint64(node[2:]) >> level << level, level: level, count: count})
		}
	}
	return nil
}

// Append implements Sketch.
func (s *QDigest) Append(dst []byte) []byte {
	be, tree := binary.BigEndian, s.tree()
	dst = append(appendBigFloat(dst, s.maxError), make([]byte, 16)...)
	dst = be.AppendUint32(be.AppendUint64(be.AppendUint64(dst, uint64(s.least)), uint64(s.greatest)), uint32(len(tree)))
	for _, n := range tree {
		dst = appendBigFloat(be.AppendUint64(append(dst, n.children, n.level), n.low), n.count)
	}
	return dst
}

// Quantile returns the approximate p-quantile, or false if the digest is empty.
func (s *QDigest) Quantile(p float64) (int64, bool) {
	sum := 0.0
	for _, n := range s.tree() {
		if sum += n.count; sum > p*s.total {
			return min(int64((n.low|(1<<n.level-1))^1<<63), s.greatest), true
		}
	}
	return s.greatest, s.total > 0
}

// Bytes implements Sketch.
func (s *QDigest) Bytes() int64 { return 64 + 24*int64(cap(s.nodes)) }
