package hnsw

import (
	"math"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
)

// upperBreadth is the beam width for descending the upper layers. The paper uses 1, which gets
// stuck among nearly equidistant clusters.
const upperBreadth = 8

// expandBatch is the maximum number of nodes that a query expands per step.
const expandBatch = 8

// walker holds the reusable state of one search.
type walker struct {
	g *Graph
	q code
	// linking is true if the search finds the neighbors of a node that is being inserted, and false
	// if it serves a query.
	linking bool
	// found is a max-heap of the nearest nodes so far. open holds the nodes whose neighbors have
	// not been visited yet. Its entries are bitwise complemented, which turns the max-heap into a
	// min-heap.
	found, open heap
	seen        column.Bitmap
	marked      []uint32 // documents marked in seen, so that it can be reset cheaply
	compared    int

	values   []int16
	docs     []uint32
	products []int32
	hits     []hit
	probe    probe
	listed   []uint32  // candidate documents of a brute-force scan
	bounds   []float32 // lower bound on the distance of each listed document
	// touched receives the values that prefetch loads, so that the compiler keeps the loads.
	touched uint32
}

var walkers = sync.Pool{New: func() any { return new(walker) }}

// start readies the walker for searches in a graph.
func (w *walker) start(g *Graph) {
	if n := column.Words(int(g.Docs())); len(w.seen) < n {
		w.seen = make(column.Bitmap, n+n/4)
	}
	w.g, w.compared = g, 0
}

// measure returns the distance of each document from a quantized vector. The result is valid until
// the next call.
func (w *walker) measure(q *code, docs []uint32) []hit {
	g := w.g
	w.products, w.hits = slices.Grow(w.products[:0], len(docs))[:len(docs)], w.hits[:0]
	products(q.values, g.codes, docs, w.products)
	for i, doc := range docs {
		w.hits = append(w.hits, newHit(g.distanceBetween(q, g.row(doc), w.products[i], w.linking), doc))
	}
	w.compared += len(docs)
	return w.hits
}

// prefetch loads the memory that measure will read. Go has no prefetch intrinsic, but these
// independent loads overlap their cache misses.
func (w *walker) prefetch(docs []uint32) {
	// A cache line holds 32 elements. Loading the first 4 lines of a vector is enough, because the
	// hardware prefetches the rest.
	const line, lines = 32, 4
	g, sum := w.g, uint32(0)
	stride := g.stride()
	for _, doc := range docs {
		sum += g.rows[int(doc)*rowWords]
		values := g.codes[int(doc)*stride:][:stride]
		if len(values) > line*(lines-1) { // unrolled to keep more loads in flight
			sum += uint32(values[0] + values[line] + values[2*line] + values[3*line])
			continue
		}
		for i := 0; i < len(values); i += line {
			sum += uint32(values[i])
		}
	}
	w.touched += sum
}

// descend searches the layers above layer, from the top down. It leaves the nearest nodes in
// w.found, as the starting points for searching layer.
func (w *walker) descend(layer int) {
	w.docs = append(w.docs[:0], w.g.entry)
	w.found = append(w.found[:0], w.measure(&w.q, w.docs)...)
	for l := w.g.height(w.g.entry); l > layer; l-- {
		w.search(l, upperBreadth, nil, math.MaxInt)
	}
}

// search runs a beam search of width n in one layer. It starts from the nodes in w.found and leaves
// the result there. If the parameter some is not nil, the search still traverses any node but
// collects only nodes that pass that filter. It returns false if it exceeds limit distance
// computations.
func (w *walker) search(layer, n int, some *docFilter, limit int) bool {
	defer w.clearVisited()
	w.hits = append(w.hits[:0], w.found...)
	w.found, w.open = w.found[:0], w.open[:0]
	for _, h := range w.hits {
		w.mark(h.doc())
	}
	w.offer(w.hits, n, some)
	for w.compared <= limit && w.takeOpen(layer, n) {
		from := len(w.marked)
		for _, node := range w.docs {
			w.markNeighbours(node, layer)
		}
		w.prefetch(w.marked[from:])
		w.offer(w.measure(&w.q, w.marked[from:]), n, some)
	}
	return w.compared <= limit
}

// takeOpen moves the nearest unexpanded nodes from w.open to w.docs and reports whether there were
// any. A query takes several at once so that their cache misses overlap. An index build takes one,
// because its working set is already cached.
func (w *walker) takeOpen(layer, n int) bool {
	most := 1
	if !w.linking && layer == 0 {
		most = expandBatch
	}
	for w.docs = w.docs[:0]; len(w.docs) < most && len(w.open) > 0 && (len(w.found) < n || ^w.open[0] <= w.found[0]); {
		w.docs = append(w.docs, (^w.open.pop()).doc())
	}
	var sum uint32
	for _, node := range w.docs {
		list := w.g.list(node, layer)
		sum += list[0] + list[len(list)-1]
	}
	w.touched += sum
	return len(w.docs) > 0
}

func (w *walker) markNeighbours(node uint32, layer int) {
	for _, doc := range w.g.list(node, layer) {
		if doc == none {
			return
		}
		if !w.seen.Get(int(doc)) {
			w.mark(doc)
		}
	}
}

func (w *walker) offer(hits []hit, n int, some *docFilter) {
	for _, h := range hits {
		if !w.found.wants(h, n) {
			continue
		}
		w.open.push(^h)
		if some == nil || some.first(w.g, h.doc()) != none {
			w.found.keep(h, n)
		}
	}
}

func (w *walker) mark(doc uint32) {
	w.seen[doc>>6] |= 1 << (doc & 63)
	w.marked = append(w.marked, doc)
}

func (w *walker) clearVisited() {
	for _, doc := range w.marked {
		w.seen[doc>>6] = 0
	}
	w.marked = w.marked[:0]
}
