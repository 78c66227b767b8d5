package rel

import (
	"fmt"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// maxRounds limits the number of iterations of a recursive CTE.
const maxRounds = 100_000

// recurse iterates until a round produces no new rows.
func (st *cteState) recurse() error {
	var seen *seenRows
	if !st.node.All {
		seen = &seenRows{table: kernel.NewRowTable(typesOf(st.node.Out))}
		defer func() { st.q.Mem.Release(seen.held) }()
	}
	defer func() { st.working = nil }()
	next, err := st.round(st.base, seen)
	for rounds := 0; err == nil && next.N > 0; rounds++ {
		if rounds == maxRounds {
			return sqlerr.New(sqlerr.FeatureNotSupported, "recursive query %q exceeds the supported maximum of %d iterations", st.node.Name, maxRounds).
				WithHint("Add a WHERE clause that ends the recursion. An outer LIMIT does not end it.")
		}
		st.working = next
		st.rounds++
		next, err = st.round(st.step, seen)
	}
	if err == nil {
		return nil
	}
	kept := "the rows of one iteration"
	if seen != nil {
		kept = "all distinct rows of its UNION"
	}
	return nameOperator(err, fmt.Sprintf("recursive query %q, which cannot spill %s to disk", st.node.Name, kept))
}

// round runs one iteration of a recursive CTE, adds the rows of op to the result and returns them.
// If seen is not nil, as for UNION without ALL, duplicates are dropped.
func (st *cteState) round(op operator, seen *seenRows) (*column.Batch, error) {
	fresh := newBuffer(st.q.queryRuntime, typesOf(st.node.Out))
	defer func() { st.q.Mem.Release(fresh.Held) }()
	err := st.read(op, func(b *column.Batch) (err error) {
		if seen != nil {
			if b, err = seen.keepNew(st.q.queryRuntime, b); err != nil {
				return err
			}
		}
		return fresh.Add(b)
	})
	if err != nil {
		return nil, err
	}
	return fresh.Batch, st.rows.Add(fresh.Batch)
}

// seenRows holds the distinct rows that a recursive UNION has produced.
type seenRows struct {
	table *kernel.RowTable
	held  int64 // bytes reserved for table
	ids   []uint32
	g     gatherer
}

// keepNew adds the rows of b, and returns those that were new. The result is valid until the next call.
func (s *seenRows) keepNew(rt *queryRuntime, b *column.Batch) (*column.Batch, error) {
	if err := rt.Mem.Check(max(s.table.Growth(b.N), batchBytes(b))); err != nil {
		return nil, err
	}
	before := s.table.Len()
	s.ids = rowsOf(s.ids, b.N)
	s.table.Number(b.Cols, s.ids)
	grown := s.table.Bytes() - s.held
	s.held += grown
	if err := rt.Mem.Reserve(grown); err != nil {
		return nil, err
	}
	return s.g.Take(rt, b, kernel.Fresh(s.ids, before, nil)), nil
}
