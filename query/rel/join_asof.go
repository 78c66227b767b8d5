package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/rel/flow"
)

// asofMatcher implements ASOF JOIN. Among the right rows that satisfy the keys, the inequality and
// the residual predicate, it picks the one whose value is nearest to the left row's. The last row
// wins a tie.
type asofMatcher struct {
	j           *joiner
	left, right *eval.Program
	op          string

	sorted *sortedRows
	first  []uint32 // per left row, the first right row with its key
	bound  *column.Vector
	rows   int
	l      int

	chosen []uint32 // per left row, its match; used only with a residual predicate
	places []int    // per left row, the index in sorted of the right row currently being tried
	todo   []uint32 // left rows that are still unmatched
}

func (b *builder) asofMatcher(j *joiner) (matcher, error) {
	p := &asofMatcher{j: j, op: j.node.Asof.Op}
	var err error
	if p.left, err = b.Compile(j.node.Asof.Left); err != nil {
		return nil, err
	}
	p.right, err = b.Compile(j.node.Asof.Right)
	return p, err
}

func (p *asofMatcher) index() error {
	v, err := p.right.Eval(p.j.q.Ctx, p.j.side.rows, nil)
	if err != nil {
		return err
	}
	p.sorted, err = p.j.side.sortRows(v)
	return err
}

func (p *asofMatcher) start(b *column.Batch) error {
	keys, err := flow.EvalAll(p.j.q.Ctx, p.j.leftKeys, b)
	if err != nil {
		return err
	}
	p.first = rowsOf(p.first, b.N)
	if p.j.side.table != nil {
		p.j.side.table.First(keys, p.first)
	}
	p.rows, p.l = b.N, 0
	p.bound, err = p.left.Eval(p.j.q.Ctx, b, nil)
	if err != nil || p.j.residual == nil {
		return err
	}
	return p.choose()
}

// choose finds matches under a residual predicate, trying candidates from the nearest outward.
func (p *asofMatcher) choose() error {
	p.chosen, p.todo, p.places = rowsOf(p.chosen, p.rows), rowsOf(p.todo, p.rows)[:0], p.places[:0]
	for i := range p.rows {
		at := p.nearest(i)
		p.chosen[i], p.places = kernel.NoRow, append(p.places, at)
		if at >= 0 {
			p.todo = append(p.todo, uint32(i))
		}
	}
	for len(p.todo) > 0 {
		if err := p.j.q.Check(); err != nil {
			return err
		}
		if err := p.testCandidates(); err != nil {
			return err
		}
		rest := p.todo[:0]
		for _, i := range p.todo {
			if p.chosen[i] != kernel.NoRow {
				continue
			}
			if p.places[i] = p.nextCandidate(int(i)); p.places[i] >= 0 {
				rest = append(rest, i)
			}
		}
		p.todo = rest
	}
	return nil
}

// testCandidates evaluates the residual predicate on the current candidate of each row in todo.
func (p *asofMatcher) testCandidates() error {
	j := p.j
	for from := 0; from < len(p.todo); from += flow.BatchRows {
		part := p.todo[from:min(from+flow.BatchRows, len(p.todo))]
		if j.lpos == nil {
			j.lpos, j.rpos = make([]uint32, flow.BatchRows), make([]uint32, flow.BatchRows)
		}
		j.lpos, j.rpos = j.lpos[:len(part)], j.rpos[:len(part)]
		for k, i := range part {
			j.lpos[k], j.rpos[k] = i, p.sorted.rows[p.places[i]]
		}
		if err := j.applyResidual(); err != nil {
			return err
		}
		for k, i := range j.lpos {
			p.chosen[i] = j.rpos[k]
		}
	}
	return nil
}

// nextCandidate returns the index in sorted of left row i's next candidate, or -1.
func (p *asofMatcher) nextCandidate(i int) int {
	from, to := p.sorted.group(p.first[i])
	at := p.places[i]
	switch {
	case p.op == ">=" || p.op == ">":
		at--
	case at > from && kernel.CompareRows(p.sorted.value, int(p.sorted.rows[at-1]), p.sorted.value, int(p.sorted.rows[at])) == 0:
		at-- // among right rows with equal values the last one wins, so try them backward
	default:
		at = p.lastEqual(p.sorted.search(at, to, p.sorted.value, int(p.sorted.rows[at]), false), to)
	}
	if at < from || at >= to {
		return -1
	}
	return at
}

// matchFor returns the right row that matches left row i, or NoRow.
func (p *asofMatcher) matchFor(i int) uint32 {
	if p.j.residual != nil {
		return p.chosen[i]
	}
	if at := p.nearest(i); at >= 0 {
		return p.sorted.rows[at]
	}
	return kernel.NoRow
}

// nearest returns the index in sorted of the row nearest to left row i, or -1.
func (p *asofMatcher) nearest(i int) int {
	if p.bound.IsNull(i) {
		return -1
	}
	from, to := p.sorted.group(p.first[i])
	var at int
	switch p.op {
	case ">=":
		at = p.sorted.search(from, to, p.bound, i, false) - 1
	case ">":
		at = p.sorted.search(from, to, p.bound, i, true) - 1
	case "<=":
		at = p.lastEqual(p.sorted.search(from, to, p.bound, i, true), to)
	default:
		at = p.lastEqual(p.sorted.search(from, to, p.bound, i, false), to)
	}
	if at < from || at >= to {
		return -1
	}
	return at
}

// lastEqual returns the last index in the range [at, to) of p.sorted whose value equals the range's
// first value. If the range is empty, it returns the range's end.
func (p *asofMatcher) lastEqual(at, to int) int {
	if at >= to {
		return to
	}
	return p.sorted.search(at, to, p.sorted.value, int(p.sorted.rows[at]), false) - 1
}

func (p *asofMatcher) next(left, right []uint32) int {
	n := 0
	for ; p.l < p.rows && n < len(left); p.l++ {
		r := p.matchFor(p.l)
		if r == kernel.NoRow && !p.j.outer() {
			continue
		}
		left[n], right[n] = uint32(p.l), r
		n++
	}
	return n
}

func (p *asofMatcher) match(matched column.Bitmap) {
	for i := range p.rows {
		if p.matchFor(i) != kernel.NoRow {
			matched.Set(i)
		}
	}
}

func (p *asofMatcher) skip(column.Bitmap) {}
