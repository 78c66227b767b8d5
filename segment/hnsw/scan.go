package hnsw

import (
	"math"
	"slices"
)

const (
	// scanBatch is the number of documents that a scan compares at a time.
	scanBatch = 32
	// minPrunedScan is the minimum number of documents for which a scan prunes candidates with
	// one-bit sketches. Smaller scans compare every quantized vector.
	minPrunedScan = 2048
	// pruneBatch is the number of documents pruned at a time.
	pruneBatch = 1 << 15
	// pruneSpeedup is the cost of reading a quantized vector divided by the cost of reading its
	// one-bit sketch.
	pruneSpeedup = 3
)

// usesSketches reports whether a scan of count documents first rules out candidates by their
// one-bit approximations (sketches).
func (g *Graph) usesSketches(count int) bool { return count >= minPrunedScan && len(g.sketches) > 0 }

// scanCost estimates the cost of scanning count documents. The unit is one distance computation on
// quantized vectors.
func (g *Graph) scanCost(count int) int {
	if g.usesSketches(count) {
		return count / pruneSpeedup
	}
	return count
}

// scan returns the k nearest of the count documents that pass the filter.
func (w *walker) scan(k int, some *docFilter, count int) []uint32 {
	w.found = w.found[:0]
	sifts := w.g.usesSketches(count)
	if sifts {
		w.probe.setQuery(&w.g.space, &w.q)
	}
	for from := uint32(0); from < some.docs; {
		if sifts {
			from = w.bound(some, from)
			w.rerank(k)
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

// compare merges docs into the current top k.
func (w *walker) compare(docs []uint32, k int) {
	w.prefetch(docs)
	for _, h := range w.measure(&w.q, docs) {
		if w.found.wants(h, k) && w.g.hasCode(h.doc()) {
			w.found.keep(h, k)
		}
	}
}

// bound computes distance lower bounds for the next batch of documents and returns the position to
// resume at.
func (w *walker) bound(some *docFilter, from uint32) uint32 {
	for w.listed = w.listed[:0]; from < some.docs && len(w.listed) < pruneBatch; {
		w.listed, from = some.next(from, w.listed)
	}
	w.bounds = slices.Grow(w.bounds[:0], len(w.listed))[:len(w.listed)]
	bounds(&w.probe, w.g.sketches, w.listed, w.bounds)
	return from
}

// rerank computes the distances of the documents in w.listed whose lower bound does not rule them
// out of the top k. It starts with the 2k documents that have the lowest bounds, to tighten the
// threshold early.
func (w *walker) rerank(k int) {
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
	for rest := 0; len(w.docs) > 0; rest = w.nextCandidates(rest, k) {
		w.compare(w.docs, k)
	}
}

// nextCandidates fills w.docs with up to scanBatch unpruned documents from w.listed[from:] and
// returns the index to resume at.
func (w *walker) nextCandidates(from, k int) int {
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
