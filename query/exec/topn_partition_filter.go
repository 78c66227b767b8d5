package exec

import (
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

const (
	// maxFilterLimit is the largest N for a cutoffFilter, which inserts in linear time.
	maxFilterLimit = 16
	// filterRows is the number of candidates above which a worker tries a cutoffFilter.
	filterRows = 1 << 13
	// A worker switches from a cutoffFilter back to heaps once the filter has emitted more than
	// maxFilterExcess times the N rows per partition that heaps would retain.
	maxFilterExcess = 6
	// filterTrialRows is the number of rows after which a worker may give up on an ineffective
	// cutoffFilter and emit all remaining rows.
	filterTrialRows = 1 << 20
)

// cutoffFilter replaces the heaps of a partitionTopSink if there are too many partitions for the CPU
// cache. It stores only the N best abbreviated keys of each partition, in flat arrays, and emits a
// row at once if it is among the best so far.
type cutoffFilter struct {
	// better holds the N-1 best abbreviated sort keys of each partition, in ascending order. The
	// Nth best key is the partition's entry in partitionTopSink.cutoffs.
	better   []uint64
	loaded   []uint64 // the cutoff of each row in pos
	pos      []uint32
	selected scan.Rows
	chunk    scan.Chunk
	emitted  int
}

// startFilter switches to a cutoffFilter. The candidates in the heaps are still emitted at the end.
func (s *partitionTopSink) startFilter() {
	s.filter, s.cutoffs = &cutoffFilter{emitted: s.held}, s.cutoffs[:0]
	s.filter.selected.Init(s.op.q.Task, len(s.op.q.Leaf.Joins))
	s.triedFilter = true
	s.growFilter()
	for id, rows := range s.parts {
		for i := range rows {
			if rows[i].abbrev < s.cutoffs[id] {
				s.lowerCutoff(uint32(id), rows[i].abbrev)
			}
		}
	}
}

// stopFilter switches from the cutoffFilter back to per-partition heaps, which cope better with
// ties of abbreviated sort keys and with rows that arrive in reverse sort order. The cutoffs remain
// valid, because the rows that set them have been emitted.
func (s *partitionTopSink) stopFilter() {
	s.parts = append(s.parts, make([][]topRow, len(s.cutoffs)-len(s.parts))...)
	s.filter = nil
}

// growFilter extends the arrays of cutoffs and best sort keys with noCutoff for newly seen
// partitions.
func (s *partitionTopSink) growFilter() {
	extend := func(keys []uint64, n int) []uint64 {
		if n > cap(keys) {
			keys = slices.Grow(keys, n)
		}
		for len(keys) < n {
			keys = append(keys, noCutoff)
		}
		return keys
	}
	n := s.ids.count()
	s.cutoffs, s.filter.better = extend(s.cutoffs, n), extend(s.filter.better, n*(s.op.limit-1))
}

// lowerCutoff inserts abbrev into the N best keys of partition id, and makes the new Nth best key
// the partition's cutoff. abbrev must be smaller than the current cutoff.
func (s *partitionTopSink) lowerCutoff(id uint32, abbrev uint64) {
	n := s.op.limit - 1
	better := s.filter.better[int(id)*n:][:n]
	for i, b := range better {
		better[i], abbrev = min(b, abbrev), max(b, abbrev)
	}
	s.cutoffs[id] = abbrev
}

// filterChunk emits the rows of c that may be in the top N of their partition, given each row's
// partition ID in ids. exact is true if equal abbreviated keys imply equal sort keys. The
// abbreviations 0 and MaxUint64 are always ambiguous, because they can also stand for NULL.
func (s *partitionTopSink) filterChunk(c *scan.Chunk, ids []uint32, exact bool) error {
	s.growFilter()
	f, keepTies := s.filter, !exact || s.op.q.Leaf.First.Ties
	f.pos = slices.Grow(f.pos[:0], c.N)[:c.N]
	for i := range f.pos {
		f.pos[i] = uint32(i)
	}
	pos := f.pos[:0]
	for _, i := range s.withinCutoff(f.pos, ids) {
		switch abbrev, cutoff := s.abbrevs[i], s.cutoffOf(ids[i]); {
		case ids[i] == kernel.NoRow:
			pos = append(pos, i)
		case abbrev < cutoff:
			s.lowerCutoff(ids[i], abbrev)
			pos = append(pos, i)
		case abbrev == cutoff && (keepTies || abbrev == 0 || abbrev == math.MaxUint64):
			pos = append(pos, i)
		}
	}
	// Filter again, because later rows of the chunk may have lowered the cutoffs and pushed earlier
	// rows out of the top N.
	f.pos = s.withinCutoff(pos, ids)
	f.emitted += len(f.pos)
	// Without memory for more partitions, the known ones still filter their rows. They include the frequent keys.
	s.ids.frozen = s.ids.frozen || s.overBudget()
	s.passThrough = s.seen > filterTrialRows && f.dropsTooFew(s.seen, s.op.inputRows/float64(len(s.op.q.workers)))
	if !s.ids.frozen && f.emitted > maxFilterExcess*s.op.limit*len(s.cutoffs) {
		s.stopFilter()
	}
	if len(f.pos) == 0 {
		return nil
	}
	// Read the output columns only for the selected rows.
	f.selected.N = 0
	f.selected.Add(c, f.pos)
	f.chunk = f.selected.Chunk()
	s.r.Next(&f.chunk)
	return s.rest.Consume(&f.chunk)
}

// dropsTooFew reports whether the filter, which has seen the first rows of total, will not pay off. The share of rows
// that repeat a key grows about as fast as the rows do, so millions of keys look unique at first.
func (f *cutoffFilter) dropsTooFew(seen int, total float64) bool {
	return float64(seen-f.emitted)*max(total/float64(seen), 1) < float64(seen)/minDropRatio
}

// cutoffOf returns the cutoff of a partition, or noCutoff for kernel.NoRow.
func (s *partitionTopSink) cutoffOf(id uint32) uint64 {
	if int(id) < len(s.cutoffs) {
		return s.cutoffs[id]
	}
	return noCutoff
}

// withinCutoff keeps the rows in pos that do not sort after their partition's cutoff. It loads the
// cutoffs in a loop of their own, so that their cache misses overlap.
func (s *partitionTopSink) withinCutoff(pos, ids []uint32) []uint32 {
	s.filter.loaded = slices.Grow(s.filter.loaded[:0], len(pos))[:len(pos)]
	abbrevs, loaded, n := s.abbrevs, s.filter.loaded, uint64(0)
	for k, i := range pos {
		loaded[k] = s.cutoffOf(ids[i])
	}
	for k, i := range pos {
		_, after := bits.Sub64(loaded[k], abbrevs[i], 0)
		pos[n] = i
		n += 1 - after
	}
	return pos[:n]
}
