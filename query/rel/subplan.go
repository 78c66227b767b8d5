package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
)

// subplan is a correlated subquery or the right side of a lateral join. It is built once and
// reopened for each outer row.
type subplan struct {
	q      *query
	parent *subplan // the enclosing subplan; nil at the top level
	op     operator
	batch  *column.Batch // batch and row identify the current outer row
	row    int
	runs   uint64 // number of calls of run; see epoch
	// ctes holds the CTEs defined in this subplan that depend on an outer row or a work table.
	ctes map[*plan.CTE]*cteState
	// repeats is true if the plan runs for many outer rows.
	repeats bool
	// perCall is true for the body of a volatile SQL function; see plan.Subquery.PerCall.
	perCall bool
}

func (s *subplan) build(root plan.Node) (err error) {
	s.op, err = s.builder().Build(root)
	return err
}

// enclosingCall returns the innermost body of a volatile SQL function that s is part of, or nil.
func (s *subplan) enclosingCall() *subplan {
	for s != nil && !s.perCall {
		s = s.parent
	}
	return s
}

func (s *subplan) builder() *builder { return &builder{q: s.q, sub: s} }

// run executes the plan for one outer row, stopping early if emit returns false.
func (s *subplan) run(batch *column.Batch, row int, emit func(*column.Batch) (more bool, err error)) error {
	oldBatch, oldRow := s.batch, s.row
	s.batch, s.row = batch, row
	defer func() { s.batch, s.row = oldBatch, oldRow }()
	s.runs++
	defer s.op.Close()
	if err := s.op.Open(); err != nil {
		return err
	}
	for {
		if err := s.q.Check(); err != nil {
			return err
		}
		b, err := s.op.Next()
		if err != nil || b == nil {
			return err
		}
		if b.N == 0 {
			continue
		}
		more, err := emit(b)
		if err != nil || !more {
			return err
		}
	}
}

// ancestor returns the subplan that encloses s by the given number of levels, or nil if that is the
// top level of the statement.
func (s *subplan) ancestor(levels int) *subplan {
	for ; s != nil && levels > 0; levels-- {
		s = s.parent
	}
	return s
}

// epoch detects when a cached result is stale. It points to the counters that the result depends
// on: the run count of the subplan that supplies its outer row, and the iteration count of each
// recursive CTE whose work table it reads. The counters only grow, so the result is valid as long
// as their sum is unchanged.
type epoch []*uint64

// epoch returns the counters whose change invalidates the cached result of a plan nested in b.sub.
// depth is the number of query levels up to the nearest outer row that the plan references, or 0 if
// there is none. One run counter suffices, because the subplan at that level is rerun whenever a
// row further out changes. workTables lists the recursive CTEs whose previous iteration the plan
// reads.
func (b *builder) epoch(depth int, workTables []*plan.CTE) epoch {
	var e epoch
	if s := b.sub.ancestor(depth - 1); depth > 0 && s != nil {
		e = append(e, &s.runs)
	}
	for _, c := range workTables {
		e = append(e, &b.findCTE(c).rounds)
	}
	return e
}

func (e epoch) now() (sum uint64) {
	for _, counter := range e {
		sum += *counter
	}
	return sum
}

// outerColumn returns a column of the outer rows depth levels up, and the position of the current row.
func (s *subplan) outerColumn(depth, index int) (v *column.Vector, row int, ok bool) {
	if s = s.ancestor(depth - 1); s == nil || s.batch == nil || index >= len(s.batch.Cols) {
		return nil, 0, false
	}
	return s.batch.Cols[index], s.row, true
}
