package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/rel/flow"
)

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
