package hnsw

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/segment"
)

const (
	// defaultBreadth is the default candidate list size (efSearch) of an unfiltered search.
	defaultBreadth = 256
	// stepCost is the number of documents that can be scanned for the cost of one graph search
	// candidate.
	stepCost = 13
)

// Nearest implements segment.VectorIndex. It chooses between a graph search and a scan of the
// filtered documents by estimated cost. The graph search falls back to the scan if it exceeds the
// scan's comparison count, which can happen when all matching documents are far from the query.
func (g *Graph) Nearest(s *segment.VectorSearch) (out segment.VectorMatches, ok bool) {
	w := walkers.Get().(*walker)
	defer func() {
		w.g = nil
		walkers.Put(w)
	}()
	w.values = slices.Grow(w.values[:0], g.stride())[:g.stride()]
	if w.q, ok = g.encode(s.Vector, w.values); !ok || s.Distance != g.distance {
		return out, false
	}
	w.start(g)
	some := &docFilter{min(s.Docs, g.Docs()), s.Among}
	count := some.count()
	// Return a few more than K candidates, because distances between quantized vectors are
	// approximate.
	k := min(s.K, count)
	if k = min(k+2+k/16, count); k > 0 {
		share := float64(count) / float64(g.Docs())
		if n := breadth(s.Breadth, k, share); g.entry != none && stepCost*float64(n)/share < float64(g.scanCost(count)) {
			w.descend(0)
			if w.search(0, n, some, count) {
				out.Near = w.documents(k, some)
			}
		}
		if out.Walked = len(out.Near) == k; !out.Walked {
			out.Near = w.scan(k, some, count)
		}
	}
	for _, doc := range g.unindexed {
		if some.has(doc) {
			out.Unindexed = append(out.Unindexed, doc)
		}
	}
	out.Covered, out.Compared = some.docs, w.compared
	return out, true
}

// breadth returns the candidate list size (efSearch) for a search whose filter passes the fraction
// share of all documents. A filtered search visits many non-matching nodes per candidate, so the
// default size is reduced until the search visits only slightly more nodes than an unfiltered one.
func breadth(asked, k int, share float64) int {
	if asked > 0 {
		return max(asked, k)
	}
	// Keep at least 2k candidates. Lower that toward 1.25k if few documents pass the filter,
	// because each candidate then takes longer to find.
	least := float64(k) * min(1.25+float64(5*share), 2)
	return int(max(defaultBreadth*math.Sqrt(share*math.Sqrt(share)), least))
}

// documents returns up to k documents that belong to the graph nodes in w.found and pass the
// filter, nearest first. A node has several documents if their vectors are equal.
func (w *walker) documents(k int, some *docFilter) []uint32 {
	slices.Sort(w.found)
	out := make([]uint32, 0, k)
	for _, h := range w.found {
		for doc := some.first(w.g, h.doc()); doc != none && len(out) < k; doc = some.first(w.g, w.g.row(doc)[rowDuplicate]) {
			out = append(out, doc)
		}
	}
	return out
}
