package hnsw

import (
	"math"
	"slices"
)

const (
	// scanBatch is the number of documents that a scan compares at a time.
	scanBatch = 32
	// leastSifted is the fewest documents of a scan that are sifted by their sketches. Fewer are all compared, which misses none.
	leastSifted = 2048
	// siftBatch is the number of documents that are sifted at a time.
	siftBatch = 1 << 15
	// siftGain is the number of sketches that are read in the time of one code.
	siftGain = 3
)

// sifts tells whether a scan of so many documents asks their sketches.
func (g *Graph) sifts(count int) bool { return count >= leastSifted && len(g.sketches) > 0 }

// scanCost returns the number of codes that are compared in the time that a scan of so many documents takes.
func (g *Graph) scanCost(count int) int {
	if g.sifts(count) {
		return count / siftGain
	}
	return count
}

// scan returns the k nearest of all documents that may be found, which are count.
func (w *walker) scan(k int, some *among, count int) []uint32 {
	w.found = w.found[:0]
	sifts := w.g.sifts(count)
	if sifts {
		w.probe.aim(&w.g.space, &w.q)
	}
	for from := uint32(0); from < some.docs; {
		if sifts {
			from = w.bound(some, from)
			w.sift(k)
			continue
		}
		w.docs, from = some.next(from, w.docs[:0])
		for docs := range slices.Chunk(w.docs, scanBatch) {
			w.compare(docs, k)
		}
	}
	out := make([]uint32, len(w.found))
	for i, h := range w.found {
		out[i] = h.doc()
	}
	return out
}

// compare keeps those of some documents that are among the k nearest.
func (w *walker) compare(docs []uint32, k int) {
	w.touch(docs)
	for _, h := range w.measure(&w.q, docs) {
		if w.found.wants(h, k) && w.g.hasCode(h.doc()) {
			w.found.keep(h, k)
		}
	}
}

// bound lists about siftBatch documents with the least distances that their sketches allow, and returns where to go on.
func (w *walker) bound(some *among, from uint32) uint32 {
	for w.listed = w.listed[:0]; from < some.docs && len(w.listed) < siftBatch; {
		w.listed, from = some.next(from, w.listed)
	}
	w.bounds = slices.Grow(w.bounds[:0], len(w.listed))[:len(w.listed)]
	bounds(&w.probe, w.g.sketches, w.listed, w.bounds)
	return from
}

// sift compares those of the listed documents that may be nearer than the k that were found. The most promising
// come first, so that these are near ones from the beginning.
func (w *walker) sift(k int) {
	w.open = w.open[:0]
	worst := float32(math.MaxFloat32)
	for i, bound := range w.bounds {
		if bound < worst {
			if w.open.keep(newHit(bound, uint32(i)), 2*k); len(w.open) == 2*k {
				worst = w.open[0].distance()
			}
		}
	}
	w.docs = w.docs[:0]
	for _, h := range w.open {
		w.docs, w.bounds[h.doc()] = append(w.docs, w.listed[h.doc()]), float32(math.NaN())
	}
	for rest := 0; len(w.docs) > 0; rest = w.doubtful(rest, k) {
		w.compare(w.docs, k)
	}
}

// doubtful puts up to scanBatch of the listed documents from one on, which may be among the k nearest, into docs. It returns where to go on.
func (w *walker) doubtful(from, k int) int {
	limit := float32(math.MaxFloat32)
	if len(w.found) == k {
		limit = w.found[0].distance()
	}
	w.docs = w.docs[:0]
	for i, bound := range w.bounds[from:] {
		if bound <= limit {
			if w.docs = append(w.docs, w.listed[from+i]); len(w.docs) == scanBatch {
				return from + i + 1
			}
		}
	}
	return len(w.bounds)
}
