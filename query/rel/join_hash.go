package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/join"
)

// hashMatcher probes the hash table of a hash join.
type hashMatcher struct {
	j     *joiner
	first []uint32
	keys  []*column.Vector // of the left batch
	at    join.Cursor

	// A semi or anti join needs one match for each left row. It tests the candidates in rounds, and each round
	// takes twice as many for every row that is still unmatched. first then holds each row's next candidate.
	round    []uint32 // the left rows of the current round
	roundAt  int      // the next row to test, as an index into round
	perRound int      // the candidates that a row gets in this round
}

func (m *hashMatcher) index() error { return nil }

func (m *hashMatcher) start(b *column.Batch) error {
	keys, err := evalAll(m.j.rt.Ctx, m.j.leftKeys, b)
	if err != nil {
		return err
	}
	m.first = rowsOf(m.first, b.N)
	m.j.side.table.First(keys, m.first)
	m.keys, m.at, m.round, m.roundAt, m.perRound = keys, join.Cursor{}, m.round[:0], 0, 0
	return nil
}

// rowsOf returns a slice of length n, reusing dst if possible.
func rowsOf(dst []uint32, n int) []uint32 {
	if cap(dst) < n {
		return make([]uint32, n)
	}
	return dst[:n]
}

func (m *hashMatcher) match(matched column.Bitmap) {
	for i, r := range m.first {
		if r != join.None {
			matched.Set(i)
		}
	}
}

func (m *hashMatcher) next(left, right []uint32) int {
	if m.j.semi() {
		return m.nextInRound(left, right)
	}
	for !m.at.Done(len(m.first)) {
		if n := m.j.side.table.Pairs(m.first, &m.at, m.j.outer(), left, right); n > 0 {
			return n
		}
	}
	return 0
}

// nextInRound is next for a semi or anti join. It never returns pairs of two rounds, because the matches of one round
// determine the rows of the next.
func (m *hashMatcher) nextInRound(left, right []uint32) (n int) {
	if m.roundAt == len(m.round) {
		m.startRound()
	}
	table := m.j.side.table
	for ; m.roundAt < len(m.round) && n < len(left); m.roundAt++ {
		row := m.round[m.roundAt]
		for end := min(n+m.perRound, len(left)); n < end && m.first[row] != join.None; n++ {
			left[n], right[n] = row, m.first[row]
			m.first[row] = table.Next(m.first[row])
		}
	}
	return n
}

func (m *hashMatcher) startRound() {
	if m.perRound == 0 {
		m.round = unset(m.j.leftMatched, 0, len(m.first), m.round)
	}
	m.round = slices.DeleteFunc(m.round, func(row uint32) bool { return m.first[row] == join.None || m.j.leftMatched.Get(int(row)) })
	m.roundAt, m.perRound = 0, min(max(2*m.perRound, 1), batchRows)
}

// skip has nothing to do, because the next round omits the matched rows.
func (m *hashMatcher) skip(column.Bitmap) {}
