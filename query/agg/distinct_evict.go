package agg

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// Evicter is the accumulator of an aggregate with DISTINCT. Its sets can be moved elsewhere when they
// outgrow memory.
type Evicter interface {
	accum.Accumulator
	accum.Grower
	// Evict passes the members of all sets to f, at most batchRows at a time, and empties the sets.
	// Row i of args belongs to groups[i].
	Evict(batchRows int, f func(groups []uint32, args []*column.Vector) error) error
}

// WithoutDistinct returns the aggregate that gives the same result as s if its input has no
// duplicates.
func (s *Spec) WithoutDistinct() *Spec {
	plain := *s
	plain.Distinct = false
	return &plain
}

// Evict implements Evicter.
func (a *distinct) Evict(batchRows int, f func(groups []uint32, args []*column.Vector) error) (err error) {
	var groups []uint32
	var words []uint64
	flush := func() {
		if err == nil && len(words) > 0 {
			err = f(groups, a.values(words))
		}
		groups, words = groups[:0], words[:0]
	}
	a.pairs.Each(func(g uint32, w uint64) {
		if groups, words = append(groups, g), append(words, w); len(words) == batchRows {
			flush()
		}
	})
	flush()
	n := len(a.n)
	*a = *newDistinct(a.spec)
	a.Grow(n)
	return err
}
