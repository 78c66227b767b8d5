package rel

import (
	"sort"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel/flow"
)

// rangeMatcher implements inequality joins. The build side is sorted by one expression, so each
// left row's candidates form a range: for "e.at BETWEEN w.start AND w.end", the rows with start <=
// at. A maxTree over a second expression, here end, skips blocks that cannot match. The residual
// predicate makes the exact check.
type rangeMatcher struct {
	j      *joiner
	value  *eval.Program // sort key of the right rows
	lo, hi *limit        // lower and upper bound that a left row puts on value; each may be nil
	other  *eval.Program // right-side expression of a second inequality, or nil
	least  *limit        // bound that a left row puts on other
	below  bool          // true if other must be at most that bound, false if at least

	sorted *sortedRows
	jumps  maxTree

	rows int
	l    int
	at   int // index in sorted of left row l's next candidate; -1 until enter has run
	to   int
}

// limit is a bound of a range join. It is evaluated for each left row and restricts the matching
// right rows.
type limit struct {
	prog  *eval.Program
	vec   *column.Vector
	words []uint64
}

func (l *limit) eval(q *flow.Runtime, b *column.Batch) error {
	if l == nil {
		return nil
	}
	var err error
	if l.vec, err = l.prog.Eval(q.Ctx, b, nil); err != nil {
		return err
	}
	l.words, _ = kernel.OrderWords(l.words[:0], l.vec, nil)
	return nil
}

func (l *limit) null(i int) bool { return l != nil && l.vec.IsNull(i) }

// rangeMatcher returns a range matcher for j, or nil if the join condition has no inequality
// between the two sides.
func (b *builder) rangeMatcher(j *joiner) (matcher, error) {
	conds := j.node.Inequalities()
	if len(conds) == 0 {
		return nil, nil
	}
	p := &rangeMatcher{j: j}
	main := mainInequality(conds)
	var err error
	if p.value, err = b.Compile(conds[main].Right); err != nil {
		return nil, err
	}
	for _, c := range conds {
		prog, err := b.Compile(c.Left)
		if err != nil {
			return nil, err
		}
		l := &limit{prog: prog}
		same := plan.SameExpr(c.Right, conds[main].Right)
		atMost := c.Op[0] == '>' // left > right or left >= right is an upper bound on the right value
		switch {
		case same && atMost && p.hi == nil:
			p.hi = l
		case same && !atMost && p.lo == nil:
			p.lo = l
		case !same && p.other == nil && atMost != (conds[main].Op[0] == '>'):
			if p.other, err = b.Compile(c.Right); err != nil {
				return nil, err
			}
			p.least, p.below = l, atMost
		}
	}
	return p, nil
}

// mainInequality picks the sort expression, preferring one with both a lower and an upper bound.
func mainInequality(conds []plan.Inequality) int {
	for i, a := range conds {
		for _, b := range conds[i+1:] {
			if a.Op[0] != b.Op[0] && plan.SameExpr(a.Right, b.Right) {
				return i
			}
		}
	}
	return 0
}

func (p *rangeMatcher) index() error {
	side, q := p.j.side, p.j.q
	v, err := p.value.Eval(q.Ctx, side.rows, nil)
	if err != nil {
		return err
	}
	if p.sorted, err = side.sortRows(v); err != nil {
		return err
	}
	p.jumps = nil
	if p.other == nil {
		return nil
	}
	if v, err = p.other.Eval(q.Ctx, side.rows, nil); err != nil {
		return err
	}
	if err := side.hold(side.held + int64(v.N)*17); err != nil {
		return err
	}
	words, _ := kernel.OrderWords(make([]uint64, 0, v.N), v, nil)
	sorted := make([]uint64, len(p.sorted.rows))
	for i, r := range p.sorted.rows {
		sorted[i] = p.treeKey(words[r])
	}
	p.jumps = newMaxTree(sorted)
	return nil
}

// treeKey maps the order-preserving key w to the domain of the maxTree, which can only search for
// values above a threshold. For an upper bound it inverts w, which reverses the order.
func (p *rangeMatcher) treeKey(w uint64) uint64 {
	if p.below {
		return ^w
	}
	return w
}

func (p *rangeMatcher) start(b *column.Batch) error {
	p.rows, p.l, p.at = b.N, 0, -1
	for _, l := range []*limit{p.lo, p.hi, p.least} {
		if err := l.eval(p.j.q, b); err != nil {
			return err
		}
	}
	return nil
}

// enter finds the range of sorted right rows that can match left row p.l.
func (p *rangeMatcher) enter() {
	p.at, p.to = 0, 0
	if p.lo.null(p.l) || p.hi.null(p.l) || p.least.null(p.l) {
		return
	}
	words := p.sorted.words
	p.to = len(words)
	if p.hi != nil {
		w := p.hi.words[p.l]
		p.to = sort.Search(len(words), func(i int) bool { return words[i] > w })
	}
	if p.lo != nil {
		w := p.lo.words[p.l]
		p.at = sort.Search(p.to, func(i int) bool { return words[i] >= w })
	}
}

func (p *rangeMatcher) next(left, right []uint32) int {
	n := 0
	for p.l < p.rows && n < len(left) {
		if p.at < 0 {
			p.enter()
		}
		if p.jumps != nil && p.at < p.to {
			p.at = p.jumps.next(p.at, p.to, p.treeKey(p.least.words[p.l]))
		}
		if p.at >= p.to {
			p.l++
			p.at = -1
			continue
		}
		left[n], right[n] = uint32(p.l), p.sorted.rows[p.at]
		n++
		p.at++
	}
	return n
}

// match exists only to implement matcher. The joiner calls match only if there is no residual
// predicate, and a range join always has one.
func (p *rangeMatcher) match(column.Bitmap) {}

func (p *rangeMatcher) skip(matched column.Bitmap) {
	for p.l < p.rows && matched.Get(p.l) {
		p.l++
		p.at = -1
	}
}

// maxTree finds the next value at or above a threshold. Level 0 holds the values; each higher entry
// is the maximum of maxTreeFanout entries below it.
type maxTree [][]uint64

const maxTreeFanout = 16

func newMaxTree(words []uint64) maxTree {
	j := maxTree{words}
	for len(words) > maxTreeFanout {
		up := make([]uint64, (len(words)+maxTreeFanout-1)/maxTreeFanout)
		for i, w := range words {
			up[i/maxTreeFanout] = max(up[i/maxTreeFanout], w)
		}
		j = append(j, up)
		words = up
	}
	return j
}

// next returns the first index in the range [at, to) whose value is >= least. If there is none, it
// returns the end of the range.
func (j maxTree) next(at, to int, least uint64) int {
	level, width := 0, 1
	for at < to {
		if j[level][at/width] < least {
			at += width
			// At a block boundary, move up to skip larger blocks.
			for level+1 < len(j) && at%(width*maxTreeFanout) == 0 {
				level++
				width *= maxTreeFanout
			}
			continue
		}
		if level == 0 {
			return at
		}
		level--
		width /= maxTreeFanout
	}
	return to
}
