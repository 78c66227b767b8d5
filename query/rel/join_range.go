package rel

import (
	"sort"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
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

	first []uint32 // per left row, the first right row with its key; nil unless the matcher is part of a bandMatcher
	rows  int
	l     int
	at    int // index in sorted of left row l's next candidate; -1 until enter has run
	to    int
}

// limit is a bound of a range join. It is evaluated for each left row and restricts the matching
// right rows.
type limit struct {
	prog  *eval.Program
	vec   *column.Vector
	words []uint64
}

func (l *limit) eval(rt *queryRuntime, b *column.Batch) error {
	if l == nil {
		return nil
	}
	var err error
	if l.vec, err = l.prog.Eval(rt.Ctx, b, nil); err != nil {
		return err
	}
	l.words, _ = kernel.OrderWords(l.words[:0], l.vec, nil)
	return nil
}

func (l *limit) null(i int) bool { return l != nil && l.vec.IsNull(i) }

// rangeMatcher returns a range matcher for j, or nil if the join condition has no inequality
// between the two sides.
func (b *builder) rangeMatcher(j *joiner) (*rangeMatcher, error) {
	conds := j.node.Inequalities()
	if len(conds) == 0 {
		return nil, nil
	}
	m := &rangeMatcher{j: j}
	main := mainInequality(conds)
	var err error
	if m.value, err = b.Compile(conds[main].Right); err != nil {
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
		case same && atMost && m.hi == nil:
			m.hi = l
		case same && !atMost && m.lo == nil:
			m.lo = l
		case !same && m.other == nil && atMost != (conds[main].Op[0] == '>'):
			if m.other, err = b.Compile(c.Right); err != nil {
				return nil, err
			}
			m.least, m.below = l, atMost
		}
	}
	return m, nil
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

func (m *rangeMatcher) index() error {
	side, rt := m.j.side, m.j.rt
	v, err := m.value.Eval(rt.Ctx, side.rows, nil)
	if err != nil {
		return m.fallBack(err)
	}
	if m.sorted, err = side.sortRows(v); err != nil {
		return err
	}
	m.jumps = nil
	if m.other == nil {
		return nil
	}
	if v, err = m.other.Eval(rt.Ctx, side.rows, nil); err != nil {
		return m.fallBack(err)
	}
	if err := side.hold(side.held + int64(v.N)*17); err != nil {
		return err
	}
	words, _ := kernel.OrderWords(make([]uint64, 0, v.N), v, nil)
	sorted := make([]uint64, len(m.sorted.rows))
	for i, r := range m.sorted.rows {
		sorted[i] = m.treeKey(words[r])
	}
	m.jumps = newMaxTree(sorted)
	return nil
}

// treeKey maps the order-preserving key w to the domain of the maxTree, which can only search for
// values above a threshold. For an upper bound it inverts w, which reverses the order.
func (m *rangeMatcher) treeKey(w uint64) uint64 {
	if m.below {
		return ^w
	}
	return w
}

func (m *rangeMatcher) start(b *column.Batch) error {
	m.rows, m.l, m.at = b.N, 0, -1
	for _, l := range []*limit{m.lo, m.hi, m.least} {
		if err := l.eval(m.j.rt, b); err != nil {
			if err := m.fallBack(err); err != nil {
				return err
			}
			return m.j.matcher.start(b)
		}
	}
	return nil
}

// fallBack handles an error in an operand of an inequality. A semi or anti join stands for an EXISTS, in which
// one inequality may guard another. It continues as a nested loop, whose residual predicate raises the error only
// for a pair of rows that counts. For other joins, and those with keys, fallBack returns err.
func (m *rangeMatcher) fallBack(err error) error {
	if kind := m.j.node.Kind; len(m.j.leftKeys) > 0 || kind != plan.JoinSemi && kind != plan.JoinAnti {
		return err
	}
	m.j.matcher = &nestedLoopMatcher{j: m.j}
	return nil
}

// enter finds the range of sorted right rows that can match left row m.l.
func (m *rangeMatcher) enter() {
	m.at, m.to = 0, 0
	if m.lo.null(m.l) || m.hi.null(m.l) || m.least.null(m.l) {
		return
	}
	from, to := 0, len(m.sorted.words)
	if m.first != nil {
		from, to = m.sorted.group(m.first[m.l])
	}
	words := m.sorted.words[from:to]
	m.at, m.to = from, to
	if m.hi != nil {
		w := m.hi.words[m.l]
		m.to = from + sort.Search(len(words), func(i int) bool { return words[i] > w })
	}
	if m.lo != nil {
		w := m.lo.words[m.l]
		m.at = from + sort.Search(m.to-from, func(i int) bool { return words[i] >= w })
	}
}

func (m *rangeMatcher) next(left, right []uint32) int {
	n := 0
	for m.l < m.rows && n < len(left) {
		if m.at < 0 {
			m.enter()
		}
		if m.jumps != nil && m.at < m.to {
			m.at = m.jumps.next(m.at, m.to, m.treeKey(m.least.words[m.l]))
		}
		if m.at >= m.to {
			m.l++
			m.at = -1
			continue
		}
		left[n], right[n] = uint32(m.l), m.sorted.rows[m.at]
		n++
		m.at++
	}
	return n
}

// match exists only to implement matcher. The joiner calls match only if there is no residual
// predicate, and a range join always has one.
func (m *rangeMatcher) match(column.Bitmap) {}

func (m *rangeMatcher) skip(matched column.Bitmap) {
	for m.l < m.rows && matched.Get(m.l) {
		m.l++
		m.at = -1
	}
}

// maxTree finds the next value at or above a threshold. Level 0 holds the values; each higher entry
// is the maximum of maxTreeFanout entries below it.
type maxTree [][]uint64

const maxTreeFanout = 16

func newMaxTree(words []uint64) maxTree {
	t := maxTree{words}
	for len(words) > maxTreeFanout {
		up := make([]uint64, (len(words)+maxTreeFanout-1)/maxTreeFanout)
		for i, w := range words {
			up[i/maxTreeFanout] = max(up[i/maxTreeFanout], w)
		}
		t = append(t, up)
		words = up
	}
	return t
}

// next returns the first index in the range [at, to) whose value is >= least. If there is none, it
// returns the end of the range.
func (t maxTree) next(at, to int, least uint64) int {
	level, width := 0, 1
	for at < to {
		if t[level][at/width] < least {
			at += width
			// At a block boundary, move up to skip larger blocks.
			for level+1 < len(t) && at%(width*maxTreeFanout) == 0 {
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
