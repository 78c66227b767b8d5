package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// nestedLoopMatcher pairs every left row with every right row.
type nestedLoopMatcher struct {
	j    *joiner
	rows int // size of the left batch
	l, r int
}

// maxPairs limits the row pairs that a join without equality keys may compare. Reaching it takes a
// minute or more. The limit is enforced while running, not predicted from input sizes, so that an
// earlier timeout or cancellation reports its own error. Tests lower it.
var maxPairs int64 = 20_000_000_000

func (m *nestedLoopMatcher) index() error { return nil }

func (m *nestedLoopMatcher) start(b *column.Batch) error {
	m.rows, m.l, m.r = b.N, 0, 0
	return nil
}

// countPairs enforces maxPairs.
func (j *joiner) countPairs(pairs int) error {
	j.pairsCompared += int64(pairs)
	if len(j.leftKeys) > 0 || j.pairsCompared <= maxPairs {
		return nil
	}
	return tooManyPairs(j.node, j.side.rows.N)
}

func tooManyPairs(n *plan.Join, right int) error {
	what := "without a condition"
	if n.Residual != nil {
		what = "without an equality or range condition"
	}
	return sqlerr.New(sqlerr.ConfigLimitExceeded, "a join %s would compare more than %d pairs of rows: its right side has %d rows",
		what, maxPairs, right).
		WithHint("Add a condition that compares columns of both sides with =, <, <=, > or >=, or filter the tables first.")
}

func (m *nestedLoopMatcher) match(matched column.Bitmap) {
	if m.j.side.rows.N > 0 {
		matched.SetAll(m.rows)
	}
}

func (m *nestedLoopMatcher) next(left, right []uint32) int {
	n, all := 0, m.j.side.rows.N
	if all == 0 {
		return m.unmatched(left, right)
	}
	for m.l < m.rows && n < len(left) {
		left[n], right[n] = uint32(m.l), uint32(m.r)
		n++
		if m.r++; m.r == all {
			m.r = 0
			m.l++
		}
	}
	return n
}

// unmatched emits the left rows of an outer join whose build side is empty.
func (m *nestedLoopMatcher) unmatched(left, right []uint32) int {
	n := 0
	for ; m.j.outer() && m.l < m.rows && n < len(left); n++ {
		left[n], right[n] = uint32(m.l), kernel.NoRow
		m.l++
	}
	return n
}

func (m *nestedLoopMatcher) skip(matched column.Bitmap) {
	for m.l < m.rows && matched.Get(m.l) {
		m.l++
		m.r = 0
	}
}
