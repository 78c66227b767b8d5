package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// maxRounds limits the number of iterations of a recursive CTE.
const maxRounds = 100_000

// recurse iterates until a round produces no new rows.
func (st *cteState) recurse() error {
	var seen *kernel.RowTable
	if !st.node.All {
		seen = kernel.NewRowTable(typesOf(st.node.Out))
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
	return err
}

// round runs one iteration of a recursive CTE, adds the rows of op to the result and returns them.
// If seen is not nil, as for UNION without ALL, duplicates are dropped.
func (st *cteState) round(op operator, seen *kernel.RowTable) (*column.Batch, error) {
	fresh := newBuffer(st.q.queryRuntime, typesOf(st.node.Out))
	defer func() { st.q.Mem.Release(fresh.Held) }()
	var ids []uint32
	err := st.read(op, func(b *column.Batch) error {
		if seen == nil {
			return fresh.Add(b)
		}
		ids = rowsOf(ids, b.N)
		before := seen.Len()
		seen.Number(b.Cols, ids)
		g := gatherer{}
		return fresh.Add(g.Take(b, kernel.Fresh(ids, before, nil)))
	})
	if err != nil {
		return nil, err
	}
	return fresh.Batch, st.rows.Add(fresh.Batch)
}
