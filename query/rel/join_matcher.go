package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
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
	case j.node.NullAware:
		return &notInMatcher{hashMatcher: hashMatcher{j: j}}, nil
	}
	ranges, err := b.rangeMatcher(j)
	switch {
	case err != nil:
		return nil, err
	case len(j.leftKeys) > 0 && ranges != nil:
		return &bandMatcher{hashMatcher: hashMatcher{j: j}, ranges: *ranges}, nil
	case len(j.leftKeys) > 0:
		return &hashMatcher{j: j}, nil
	case ranges != nil:
		return ranges, nil
	}
	return &nestedLoopMatcher{j: j}, nil
}

// matcher is a join algorithm: it finds the candidate right rows for each left row.
type matcher interface {
	// index is called once the build side is complete.
	index() error
	// start begins probing with a left batch.
	start(b *column.Batch) error
	// match marks the left rows that have a match. Semi and anti joins without a residual predicate
	// call it instead of next.
	match(matched column.Bitmap)
	// next fills left and right with the row indexes of the next candidate pairs. Within one call, they
	// are ordered by left row. It returns the number of pairs, which is 0 once the left batch is exhausted.
	next(left, right []uint32) int
	// skip discards the remaining candidates of the current left row if it has already matched.
	skip(matched column.Bitmap)
}
