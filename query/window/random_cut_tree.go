package window

import (
	"math"
	"math/rand/v2"
)

// cutTree is a robust random cut tree over a sample of points. Each cut picks a dimension with
// probability proportional to the bounding box's extent, and then a uniform position. Outliers tend
// to be isolated near the root.
//
// Insertion and deletion preserve the distribution of a tree built from scratch (Guha, Mishra, Roy
// and Schrijvers, "Robust Random Cut Forest Based Anomaly Detection on Streams", 2016).
type cutTree struct {
	r      *rand.Rand
	dims   int
	nodes  []cutNode
	boxes  []float64 // per node: minimum corner, then maximum corner
	free   []int32   // nodes that are not in use
	root   int32
	sample []int32 // leaf node of each sampled point
	seen   int     // number of points offered so far
}

// cutNode is either an inner node, which splits its points at a cut, or a leaf, which holds copies
// of one point.
type cutNode struct {
	parent, left, right int32 // left is noNode for a leaf
	dim                 int32
	cut                 float64 // coordinates <= cut go left
	points              int32
}

const noNode = -1

func newCutTree(seed uint64, sample, dims int) *cutTree {
	return &cutTree{r: rand.New(rand.NewPCG(seed, 628)), dims: dims, root: noNode, sample: make([]int32, 0, sample)}
}

func (t *cutTree) box(n int32) (low, high []float64) {
	b := t.boxes[int(n)*2*t.dims : (int(n)+1)*2*t.dims]
	return b[:t.dims], b[t.dims:]
}

func (t *cutTree) newNode(n cutNode) int32 {
	if k := len(t.free); k > 0 {
		i := t.free[k-1]
		t.free, t.nodes[i] = t.free[:k-1], n
		return i
	}
	t.nodes = append(t.nodes, n)
	t.boxes = append(t.boxes, make([]float64, 2*t.dims)...)
	return int32(len(t.nodes) - 1)
}

// offer performs reservoir sampling. The acceptance probability never drops below 1/10, which
// biases the sample toward recent points.
func (t *cutTree) offer(p []float64) {
	t.seen++
	size := cap(t.sample)
	if len(t.sample) < size {
		t.sample = append(t.sample, t.insert(p))
		return
	}
	if t.r.IntN(min(t.seen, 10*size)) < size {
		i := t.r.IntN(size)
		t.remove(t.sample[i])
		t.sample[i] = t.insert(p)
	}
}

// insert adds a point and returns its leaf.
func (t *cutTree) insert(p []float64) int32 {
	if t.root == noNode {
		t.root = t.leaf(p, noNode)
		return t.root
	}
	n := t.root
	for {
		dim, cut, apart := t.randomCut(n, p)
		if apart {
			return t.split(n, p, dim, cut)
		}
		t.cover(n, p)
		t.nodes[n].points++
		if t.nodes[n].left == noNode {
			return n // the leaf already holds a point equal to p
		}
		n = t.side(n, p)
	}
}

func (t *cutTree) leaf(p []float64, parent int32) int32 {
	n := t.newNode(cutNode{parent: parent, left: noNode, right: noNode, points: 1})
	low, high := t.box(n)
	copy(low, p)
	copy(high, p)
	return n
}

// side returns the child of n that p falls into.
func (t *cutTree) side(n int32, p []float64) int32 {
	if x := &t.nodes[n]; p[x.dim] <= x.cut {
		return x.left
	}
	return t.nodes[n].right
}

// cover extends the bounding box of node n to include p.
func (t *cutTree) cover(n int32, p []float64) {
	low, high := t.box(n)
	for d, x := range p {
		low[d], high[d] = min(low[d], x), max(high[d], x)
	}
}

// randomCut draws a cut in the bounding box of n and p, and reports whether it separates them.
func (t *cutTree) randomCut(n int32, p []float64) (dim int, cut float64, apart bool) {
	low, high := t.box(n)
	at := t.r.Float64() * t.boxExtent(n, p)
	dim = -1
	for d, x := range p {
		from, to := min(low[d], x), max(high[d], x)
		if from == to {
			continue
		}
		// Default to cutting at the box's minimum in this dimension, in case floating-point
		// rounding puts the random position at or past the maximum.
		dim, cut = d, from
		if at < to-from {
			if from+at < to {
				cut = from + at
			}
			break
		}
		at -= to - from
	}
	if dim < 0 {
		return 0, 0, false // p equals all points of the node
	}
	return dim, cut, cut < low[dim] || cut >= high[dim]
}

// boxExtent returns the sum of the side lengths of the bounding box of n and p.
func (t *cutTree) boxExtent(n int32, p []float64) float64 {
	low, high := t.box(n)
	sum := 0.0
	for d, x := range p {
		sum += max(high[d], x) - min(low[d], x)
	}
	return sum
}

// split inserts a parent above node n whose cut separates n from a new leaf for p. It returns the
// new leaf.
func (t *cutTree) split(n int32, p []float64, dim int, cut float64) int32 {
	parent := t.nodes[n].parent
	at := t.newNode(cutNode{parent: parent, dim: int32(dim), cut: cut, points: t.nodes[n].points + 1})
	low, high := t.box(at)
	oldLow, oldHigh := t.box(n)
	copy(low, oldLow)
	copy(high, oldHigh)
	t.cover(at, p)
	leaf := t.leaf(p, at)
	if p[dim] <= cut {
		t.nodes[at].left, t.nodes[at].right = leaf, n
	} else {
		t.nodes[at].left, t.nodes[at].right = n, leaf
	}
	t.nodes[n].parent = at
	t.replace(parent, n, at)
	return leaf
}

// replace replaces a child of parent, or the root if parent is noNode.
func (t *cutTree) replace(parent, old, now int32) {
	switch {
	case parent == noNode:
		t.root = now
	case t.nodes[parent].left == old:
		t.nodes[parent].left = now
	default:
		t.nodes[parent].right = now
	}
}

// remove deletes one occurrence of a leaf's point.
func (t *cutTree) remove(leaf int32) {
	up := leaf
	if t.nodes[leaf].points == 1 {
		up = t.drop(leaf)
	}
	for n := up; n != noNode; n = t.nodes[n].parent {
		t.nodes[n].points--
		if x := t.nodes[n]; x.left != noNode {
			t.join(n, x.left, x.right)
		}
	}
}

// drop removes a leaf and its parent, and returns the grandparent.
func (t *cutTree) drop(leaf int32) int32 {
	parent := t.nodes[leaf].parent
	t.free = append(t.free, leaf)
	if parent == noNode {
		t.root = noNode
		return noNode
	}
	other := t.nodes[parent].left
	if other == leaf {
		other = t.nodes[parent].right
	}
	above := t.nodes[parent].parent
	t.nodes[other].parent = above
	t.replace(above, parent, other)
	t.free = append(t.free, parent)
	return above
}

// join sets the bounding box of n to cover its children a and b.
func (t *cutTree) join(n, a, b int32) {
	low, high := t.box(n)
	lowA, highA := t.box(a)
	lowB, highB := t.box(b)
	for d := range low {
		low[d], high[d] = min(lowA[d], lowB[d]), max(highA[d], highB[d])
	}
}

// score measures how early random cuts would isolate p: about 1 for a typical point and higher for
// an outlier.
func (t *cutTree) score(p []float64) float64 {
	if t.root == noNode {
		return 0
	}
	sum, left := 0.0, 1.0 // left is the probability that p is not yet isolated
	n, depth := t.root, 0.0
	for ; ; depth++ {
		if all := t.boxExtent(n, p); all > 0 {
			low, high := t.box(n)
			box := 0.0
			for d := range low {
				box += high[d] - low[d]
			}
			apart := max(0, (all-box)/all)
			sum += left * apart / (depth + 1)
			left *= 1 - apart
		}
		x := &t.nodes[n]
		if x.left == noNode {
			sum += left / (depth + math.Log2(1+float64(x.points)))
			break
		}
		if left < 1e-9 {
			break
		}
		n = t.side(n, p)
	}
	return sum * math.Log2(1+float64(len(t.sample)))
}
