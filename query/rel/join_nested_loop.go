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

func (p *nestedLoopMatcher) index() error { return nil }

func (p *nestedLoopMatcher) start(b *column.Batch) error {
	p.rows, p.l, p.r = b.N, 0, 0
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

func (p *nestedLoopMatcher) match(matched column.Bitmap) {
	if p.j.side.rows.N > 0 {
		matched.SetAll(p.rows)
	}
}

func (p *nestedLoopMatcher) next(left, right []uint32) int {
	n, all := 0, p.j.side.rows.N
	if all == 0 {
		return p.unmatched(left, right)
	}
	for p.l < p.rows && n < len(left) {
		left[n], right[n] = uint32(p.l), uint32(p.r)
		n++
		if p.r++; p.r == all {
			p.r = 0
			p.l++
		}
	}
	return n
}

// unmatched emits the left rows of an outer join whose build side is empty.
func (p *nestedLoopMatcher) unmatched(left, right []uint32) int {
	n := 0
	for ; p.j.outer() && p.l < p.rows && n < len(left); n++ {
		left[n], right[n] = uint32(p.l), kernel.NoRow
		p.l++
	}
	return n
}

func (p *nestedLoopMatcher) skip(matched column.Bitmap) {
	for p.l < p.rows && matched.Get(p.l) {
		p.l++
		p.r = 0
	}
}
