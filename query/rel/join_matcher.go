package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel/flow"
)

// columnOf returns the column index if e is a plain column reference.
func columnOf(e plan.Expr) (int, bool) {
	c, ok := e.(*plan.ColRef)
	if !ok {
		return 0, false
	}
	return c.Index, true
}

// matcher selects the join algorithm.
func (b *builder) matcher(j *joiner) (matcher, error) {
	switch {
	case j.node.Asof != nil:
		return b.asofMatcher(j)
	case len(j.leftKeys) > 0:
		return &hashMatcher{j: j}, nil
	}
	r, err := b.rangeMatcher(j)
	if err != nil || r != nil {
		return r, err
	}
	return &nestedLoopMatcher{j: j}, nil
}

// hashMatcher probes the hash table of a hash join.
type hashMatcher struct {
	j     *joiner
	first []uint32
	key   *column.Vector // first join key of the left batch, which NOT IN checks for NULLs
	at    join.Cursor
}

func (p *hashMatcher) index() error { return nil }

func (p *hashMatcher) start(b *column.Batch) error {
	keys, err := flow.EvalAll(p.j.q.Ctx, p.j.leftKeys, b)
	if err != nil {
		return err
	}
	p.first = rowsOf(p.first, b.N)
	p.j.side.table.First(keys, p.first)
	p.key, p.at = keys[0], join.Cursor{}
	return nil
}

// rowsOf returns a slice of length n, reusing dst if possible.
func rowsOf(dst []uint32, n int) []uint32 {
	if cap(dst) < n {
		return make([]uint32, n)
	}
	return dst[:n]
}

func (p *hashMatcher) match(matched column.Bitmap) {
	if p.j.node.NullAware && p.j.side.rows.N > 0 {
		// NOT IN is never true if there is a NULL on either side. Mark the affected rows as
		// matched, so that the anti join drops them.
		if p.j.side.table.HasNull() {
			matched.SetAll(len(p.first))
			return
		}
		for i := range p.first {
			if p.key.IsNull(i) {
				matched.Set(i)
			}
		}
	}
	for i, r := range p.first {
		if r != join.None {
			matched.Set(i)
		}
	}
}

func (p *hashMatcher) next(left, right []uint32) int {
	for !p.at.Done(len(p.first)) {
		if n := p.j.side.table.Pairs(p.first, &p.at, p.j.outer(), left, right); n > 0 {
			return n
		}
	}
	return 0
}

func (p *hashMatcher) skip(matched column.Bitmap) { p.at.Skip(matched) }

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
