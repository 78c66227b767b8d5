package rel

import (
	"cmp"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/reduce"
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
	m := &asofMatcher{j: j, op: j.node.Asof.Op}
	var err error
	if m.left, err = b.Compile(j.node.Asof.Left); err != nil {
		return nil, err
	}
	m.right, err = b.Compile(j.node.Asof.Right)
	return m, err
}

func (m *asofMatcher) index() error {
	v, err := m.right.Eval(m.j.rt.Ctx, m.j.side.rows, nil)
	if err != nil {
		return err
	}
	m.sorted, err = m.j.side.sortRows(v)
	return err
}

func (m *asofMatcher) start(b *column.Batch) error {
	keys, err := evalAll(m.j.rt.Ctx, m.j.leftKeys, b)
	if err != nil {
		return err
	}
	m.first = rowsOf(m.first, b.N)
	if m.j.side.table != nil {
		m.j.side.table.First(keys, m.first)
	}
	m.rows, m.l = b.N, 0
	m.bound, err = m.left.Eval(m.j.rt.Ctx, b, nil)
	if err != nil || m.j.residual == nil {
		return err
	}
	return m.choose()
}

// dropLosers removes the right rows read so far that are not the match of any left row. Later rows cannot make them one.
// It is for a spilled partition that cannot be divided, whose left input is a file that can be read again.
func (m *asofMatcher) dropLosers() (err error) {
	j, side := m.j, m.j.side
	if side.rows, err = side.input.Batch(); err != nil {
		return err
	}
	if err := side.index(); err != nil {
		return err
	}
	if err := m.index(); err != nil {
		return err
	}
	wins := column.NewBitmap(side.rows.N)
	err = drain(j.rt, j.left, func(b *column.Batch, _ bool) error {
		j.batch = b
		err := m.start(b)
		for i := 0; i < b.N && err == nil; i++ {
			if row := m.matchFor(i); row != kernel.NoRow {
				wins.Set(int(row))
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	winners := reduce.Take(side.rows, wins.Positions(0, nil))
	side.free()
	j.batch, m.sorted = nil, nil
	return cmp.Or(side.input.Add(winners, true), j.left.Open())
}

// choose finds matches under a residual predicate, trying candidates from the nearest outward.
func (m *asofMatcher) choose() error {
	m.chosen, m.todo, m.places = rowsOf(m.chosen, m.rows), rowsOf(m.todo, m.rows)[:0], m.places[:0]
	for i := range m.rows {
		at := m.nearest(i)
		m.chosen[i], m.places = kernel.NoRow, append(m.places, at)
		if at >= 0 {
			m.todo = append(m.todo, uint32(i))
		}
	}
	for len(m.todo) > 0 {
		if err := m.j.rt.Check(); err != nil {
			return err
		}
		if err := m.testCandidates(); err != nil {
			return err
		}
		rest := m.todo[:0]
		for _, i := range m.todo {
			if m.chosen[i] != kernel.NoRow {
				continue
			}
			if m.places[i] = m.nextCandidate(int(i)); m.places[i] >= 0 {
				rest = append(rest, i)
			}
		}
		m.todo = rest
	}
	return nil
}

// testCandidates evaluates the residual predicate on the current candidate of each row in todo.
func (m *asofMatcher) testCandidates() error {
	j := m.j
	for from := 0; from < len(m.todo); from += batchRows {
		part := m.todo[from:min(from+batchRows, len(m.todo))]
		if j.lpos == nil {
			j.lpos, j.rpos = make([]uint32, batchRows), make([]uint32, batchRows)
		}
		j.lpos, j.rpos = j.lpos[:len(part)], j.rpos[:len(part)]
		for k, i := range part {
			j.lpos[k], j.rpos[k] = i, m.sorted.rows[m.places[i]]
		}
		if err := j.applyResidual(); err != nil {
			return err
		}
		for k, i := range j.lpos {
			m.chosen[i] = j.rpos[k]
		}
	}
	return nil
}

// nextCandidate returns the index in sorted of left row i's next candidate, or -1.
func (m *asofMatcher) nextCandidate(i int) int {
	from, to := m.sorted.group(m.first[i])
	at := m.places[i]
	switch {
	case m.op == ">=" || m.op == ">":
		at--
	case at > from && kernel.CompareRows(m.sorted.value, int(m.sorted.rows[at-1]), m.sorted.value, int(m.sorted.rows[at])) == 0:
		at-- // among right rows with equal values the last one wins, so try them backward
	default:
		at = m.lastEqual(m.sorted.search(at, to, m.sorted.value, int(m.sorted.rows[at]), false), to)
	}
	if at < from || at >= to {
		return -1
	}
	return at
}

// matchFor returns the right row that matches left row i, or NoRow.
func (m *asofMatcher) matchFor(i int) uint32 {
	if m.j.residual != nil {
		return m.chosen[i]
	}
	if at := m.nearest(i); at >= 0 {
		return m.sorted.rows[at]
	}
	return kernel.NoRow
}

// nearest returns the index in sorted of the row nearest to left row i, or -1.
func (m *asofMatcher) nearest(i int) int {
	if m.bound.IsNull(i) {
		return -1
	}
	from, to := m.sorted.group(m.first[i])
	var at int
	switch m.op {
	case ">=":
		at = m.sorted.search(from, to, m.bound, i, false) - 1
	case ">":
		at = m.sorted.search(from, to, m.bound, i, true) - 1
	case "<=":
		at = m.lastEqual(m.sorted.search(from, to, m.bound, i, true), to)
	default:
		at = m.lastEqual(m.sorted.search(from, to, m.bound, i, false), to)
	}
	if at < from || at >= to {
		return -1
	}
	return at
}

// lastEqual returns the last index in the range [at, to) of m.sorted whose value equals the range's
// first value. If the range is empty, it returns the range's end.
func (m *asofMatcher) lastEqual(at, to int) int {
	if at >= to {
		return to
	}
	return m.sorted.search(at, to, m.sorted.value, int(m.sorted.rows[at]), false) - 1
}

func (m *asofMatcher) next(left, right []uint32) int {
	n := 0
	for ; m.l < m.rows && n < len(left); m.l++ {
		r := m.matchFor(m.l)
		if r == kernel.NoRow && !m.j.outer() {
			continue
		}
		left[n], right[n] = uint32(m.l), r
		n++
	}
	return n
}

func (m *asofMatcher) match(matched column.Bitmap) {
	for i := range m.rows {
		if m.matchFor(i) != kernel.NoRow {
			matched.Set(i)
		}
	}
}

func (m *asofMatcher) skip(column.Bitmap) {}
