package hnsw

import (
	"math"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
)

// upperBreadth is the number of candidates in the layers above those that are searched. The paper has one,
// which loses its way between clusters that are all about as far from each other.
const upperBreadth = 8

// together is the most nodes whose neighbours a query looks at in one step.
const together = 8

// walker is the memory of one search at a time.
type walker struct {
	g *Graph
	q code
	// linking tells that it looks for the neighbours of a new node.
	linking bool
	// found are the nearest nodes so far, open the complements of those whose neighbours are yet to be seen.
	found, open heap
	seen        column.Bitmap
	marked      []uint32 // the bits of seen
	compared    int

	values   []int16
	docs     []uint32
	products []int32
	hits     []hit
	probe    probe
	listed   []uint32  // the documents of a scan
	bounds   []float32 // of these
	touched  uint32    // keeps loads whose values nobody needs
}

var walkers = sync.Pool{New: func() any { return new(walker) }}

// start readies the walker for searches in a graph.
func (w *walker) start(g *Graph) {
	if n := column.Words(int(g.Docs())); len(w.seen) < n {
		w.seen = make(column.Bitmap, n+n/4)
	}
	w.g, w.compared = g, 0
}

// measure returns the distances of documents from a code. They are valid until the next call.
func (w *walker) measure(q *code, docs []uint32) []hit {
	g := w.g
	w.products, w.hits = slices.Grow(w.products[:0], len(docs))[:len(docs)], w.hits[:0]
	products(q.values, g.codes, docs, w.products)
	for i, doc := range docs {
		w.hits = append(w.hits, newHit(g.between(q, g.row(doc), w.products[i], w.linking), doc))
	}
	w.compared += len(docs)
	return w.hits
}

// touch asks memory for what measure is going to read. These loads wait for nothing, so that the
// processor has many of them on their way at once: Go has no instruction to prefetch.
func (w *walker) touch(docs []uint32) {
	const line, lines = 32, 4 // elements of a cache line; the processor follows longer runs by itself
	g, sum := w.g, uint32(0)
	stride := g.stride()
	for _, doc := range docs {
		sum += g.rows[int(doc)*rowWords]
		values := g.codes[int(doc)*stride:][:stride]
		if len(values) > line*(lines-1) { // without a loop the processor sees further ahead
			sum += uint32(values[0] + values[line] + values[2*line] + values[3*line])
			continue
		}
		for i := 0; i < len(values); i += line {
			sum += uint32(values[i])
		}
	}
	w.touched += sum
}

// descend leaves in found where a search in a layer begins.
func (w *walker) descend(layer int) {
	w.docs = append(w.docs[:0], w.g.entry)
	w.found = append(w.found[:0], w.measure(&w.q, w.docs)...)
	for l := w.g.height(w.g.entry); l > layer; l-- {
		w.search(l, upperBreadth, nil, math.MaxInt)
	}
}

// search goes from the nodes in found to the n nearest of a layer, which it leaves there. It passes
// through all nodes, but finds only those of some, unless that is nil. It returns false when it has
// given up after limit comparisons.
func (w *walker) search(layer, n int, some *among, limit int) bool {
	defer w.forget()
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
		w.touch(w.marked[from:])
		w.offer(w.measure(&w.q, w.marked[from:]), n, some)
	}
	return w.compared <= limit
}

// takeOpen puts the nodes whose neighbours are to be seen next into docs, and tells whether there are any. A query
// takes several, since it mostly waits for memory, and waits for several as long as for one. A build has what it
// reads at hand.
func (w *walker) takeOpen(layer, n int) bool {
	most := 1
	if !w.linking && layer == 0 {
		most = together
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

func (w *walker) offer(hits []hit, n int, some *among) {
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

func (w *walker) forget() {
	for _, doc := range w.marked {
		w.seen[doc>>6] = 0
	}
	w.marked = w.marked[:0]
}
