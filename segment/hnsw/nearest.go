package hnsw

import (
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/segment"
)

const (
	// defaultBreadth is the least number of candidates of a search that does not say how many it wants.
	defaultBreadth = 256
	// stepCost is the number of documents that a scan compares in the time that a walk takes for one
	// of its candidates.
	stepCost = 13
	// scanBatch is the number of documents that a scan compares at a time.
	scanBatch = 32
	// nextSpare is the most places that the documents of one word are written to.
	nextSpare = 66
)

// Nearest implements segment.VectorIndex. It compares all documents that may be found where they are few,
// which misses none, and else walks the graph. A walk that takes longer than that would have is given up:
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
		if n := breadth(s.Breadth, k, share); g.entry != none && stepCost*float64(n)/share < float64(count) {
			w.descend(0)
			if w.search(0, n, some, count) {
				out.Near = w.documents(k, some)
			}
		}
		if out.Walked = len(out.Near) == k; !out.Walked {
			out.Near = w.scan(k, some)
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

func (a *among) count() int {
	if a.bits == nil {
		return int(a.docs)
	}
	n := a.bits[:a.docs>>6].Count()
	for doc := a.docs &^ 63; doc < a.docs; doc++ {
		if a.has(doc) {
			n++
		}
	}
	return n
}

// next lists about scanBatch documents, beginning at a multiple of 64, and returns where to go on. dst has room
// for nextSpare more than that.
func (a *among) next(from uint32, dst []uint32) ([]uint32, uint32) {
	dst = dst[:cap(dst)]
	n := 0
	for ; from < a.docs && n < scanBatch; from += 64 {
		word := uint64(math.MaxUint64)
		if a.bits != nil {
			word = a.bits[from>>6]
		}
		if left := a.docs - from; left < 64 {
			word &= 1<<left - 1
		}
		// Whether a word of a sparse filter has a bit cannot be predicted. So three places are filled
		// whatever it has, and those that are too many are written over.
		at := n
		n += bits.OnesCount64(word)
		for {
			three := (*[3]uint32)(dst[at:])
			second := word & (word - 1)
			third := second & (second - 1)
			three[0] = from + lowest(word)
			three[1] = from + lowest(second)
			three[2] = from + lowest(third)
			if word, at = third&(third-1), at+3; word == 0 {
				break
			}
		}
	}
	return dst[:n], from
}

// lowest is bits.TrailingZeros64, whose instruction is slow on AMD's processors.
func lowest(word uint64) uint32 { return uint32(bits.OnesCount64((word - 1) &^ word)) }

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

// scan returns the k nearest of all documents that may be found.
func (w *walker) scan(k int, some *among) []uint32 {
	w.found, w.docs = w.found[:0], slices.Grow(w.docs[:0], scanBatch+nextSpare)
	for from := uint32(0); from < some.docs; {
		w.docs, from = some.next(from, w.docs)
		w.compare(k)
	}
	out := make([]uint32, len(w.found))
	for i, h := range w.found {
		out[i] = h.doc()
	}
	return out
}

// compare keeps those of docs that are among the k nearest.
func (w *walker) compare(k int) {
	w.touch(w.docs)
	for _, h := range w.measure(&w.q, w.docs) {
		if w.found.wants(h, k) && w.g.hasCode(h.doc()) {
			w.found.keep(h, k)
		}
	}
}
