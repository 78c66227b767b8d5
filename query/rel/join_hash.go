package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/join"
)

// hashMatcher probes the hash table of a hash join.
type hashMatcher struct {
	j     *joiner
	first []uint32
	key   *column.Vector // first join key of the left batch, which NOT IN checks for NULLs
	at    join.Cursor
}

func (m *hashMatcher) index() error { return nil }

func (m *hashMatcher) start(b *column.Batch) error {
	keys, err := evalAll(m.j.rt.Ctx, m.j.leftKeys, b)
	if err != nil {
		return err
	}
	m.first = rowsOf(m.first, b.N)
	m.j.side.table.First(keys, m.first)
	m.key, m.at = keys[0], join.Cursor{}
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
	if m.j.node.NullAware && m.j.side.rows.N > 0 {
		// NOT IN is never true if there is a NULL on either side. Mark the affected rows as
		// matched, so that the anti join drops them.
		if m.j.side.table.HasNull() {
			matched.SetAll(len(m.first))
			return
		}
		for i := range m.first {
			if m.key.IsNull(i) {
				matched.Set(i)
			}
		}
	}
	for i, r := range m.first {
		if r != join.None {
			matched.Set(i)
		}
	}
}

func (m *hashMatcher) next(left, right []uint32) int {
	for !m.at.Done(len(m.first)) {
		if n := m.j.side.table.Pairs(m.first, &m.at, m.j.outer(), left, right); n > 0 {
			return n
		}
	}
	return 0
}

func (m *hashMatcher) skip(matched column.Bitmap) { m.at.Skip(matched) }
