package rel

import "github.com/alluviumdb/alluvium/internal/column"

// bandMatcher implements a join on keys and inequalities, such as a user and a time window. It starts as a hash join,
// which tests all pairs of rows with the same key. If frequent keys make that costly, it sorts the rows of each key and
// continues as a range join.
//
// The range join is optional, so its errors are discarded. The residual predicate raises those of its operands for pairs that
// count, the joiner notices a cancellation, and the hash join needs no further memory.
type bandMatcher struct {
	hashMatcher
	ranges rangeMatcher

	credit   int64 // the pairs that the hash join may still test before sorting pays off
	hasTried bool  // the matcher has tried to sort the build side
	isSorted bool
	// Each flag is set if that algorithm has left rows of the current batch to match. Those of the hash join come first.
	byHash, byRange bool
}

// The costs of sorting a right row and of searching for a left row, in tested pairs.
const sortCostInPairs, searchCostInPairs = 8, 16

func (m *bandMatcher) index() error {
	m.credit, m.hasTried, m.isSorted = sortCostInPairs*int64(m.j.side.rows.N), false, false
	return nil
}

func (m *bandMatcher) start(b *column.Batch) error {
	if err := m.hashMatcher.start(b); err != nil {
		return err
	}
	m.credit += searchCostInPairs * int64(b.N)
	m.ranges.first = m.first
	m.byRange = m.isSorted && m.ranges.start(b) == nil
	m.byHash = !m.byRange
	return nil
}

func (m *bandMatcher) next(left, right []uint32) int {
	if m.byHash {
		if n := m.hashMatcher.next(left, right); n > 0 {
			if m.credit -= int64(n); m.credit < 0 && !m.hasTried {
				m.switchToRanges(int(left[n-1]))
			}
			return n
		}
		m.byHash = false
	}
	if !m.byRange {
		return 0
	}
	return m.ranges.next(left, right)
}

// switchToRanges hands the rest of the batch to the range join, if possible. The hash join has reached the given left row.
func (m *bandMatcher) switchToRanges(row int) {
	j := m.j
	m.hasTried = true
	m.isSorted = j.rt.Mem.Check(2*sortedRowBytes*int64(j.side.rows.N)) == nil && m.ranges.index() == nil
	m.byRange = m.isSorted && m.ranges.start(j.batch) == nil
	switch {
	case !m.byRange:
	case j.semi():
		// The rounds have advanced m.first. A semi join may test a pair twice, so it starts over.
		j.side.table.First(m.keys, m.first)
		m.byHash = false
	default:
		m.first, m.ranges.l = m.first[:row+1], row+1
	}
}

func (m *bandMatcher) skip(matched column.Bitmap) {
	if m.byRange {
		m.ranges.skip(matched)
	}
}
