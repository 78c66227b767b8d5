package hnsw

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/segment"
)

const (
	// defaultBreadth is the least number of candidates of a search that does not say how many it wants.
	defaultBreadth = 256
	// stepCost is the number of documents that a scan compares in the time that a walk takes for one
	// of its candidates.
	stepCost = 13
)

// Nearest implements segment.VectorIndex. It goes through all documents that may be found where they are few,
// and else walks the graph. A walk that takes longer than that would have is given up:
// the documents that may be found can all lie far from the vector.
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
	some := &among{min(s.Docs, g.Docs()), s.Among}
	count := some.count()
	// Some more than were asked for make up for the rounding of codes.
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
	for _, doc := range g.odd {
		if some.has(doc) {
			out.Odd = append(out.Odd, doc)
		}
	}
	out.Covered, out.Compared = some.docs, w.compared
	return out, true
}

// breadth returns the number of candidates of a walk. Where only a share of the nodes counts, it sees
// many others on its way to each, and does with fewer: so many that it sees somewhat more nodes than without a filter.
func breadth(asked, k int, share float64) int {
	if asked > 0 {
		return max(asked, k)
	}
	least := float64(k) * min(1.25+float64(5*share), 2) // under a narrow filter each further one is far away
	return int(max(defaultBreadth*math.Sqrt(share*math.Sqrt(share)), least))
}

// documents returns up to k documents of the nodes that were found, the nearest first.
func (w *walker) documents(k int, some *among) []uint32 {
	slices.Sort(w.found)
	out := make([]uint32, 0, k)
	for _, h := range w.found {
		for doc := some.first(w.g, h.doc()); doc != none && len(out) < k; doc = some.first(w.g, w.g.row(doc)[rowTwin]) {
			out = append(out, doc)
		}
	}
	return out
}
