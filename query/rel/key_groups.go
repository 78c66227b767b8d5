package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/join"
)

// keyGroups returns, for each of the n build rows of a join, the first row with the same key, or
// join.None. table is nil for a join without keys, whose rows form one group. A large table is
// probed on all cores.
func keyGroups(rt *queryRuntime, table *join.Table, n int) ([]uint32, error) {
	const step = 1 << 15
	groups := make([]uint32, n)
	if table == nil {
		return groups, nil
	}
	workers := min(resource.Cores(), len(groups)/step+1)
	return groups, runConcurrently(workers, func(worker int) error {
		for from := worker * step; from < len(groups); from += workers * step {
			if err := rt.Check(); err != nil {
				return err
			}
			to := min(from+step, len(groups))
			var keys []*column.Vector
			for _, k := range table.Keys() {
				keys = append(keys, table.Rows().Cols[k].Slice(from, to))
			}
			table.First(keys, groups[from:to])
		}
		return nil
	})
}

// groupRanges returns the range [from[g], to[g]) that each group g occupies once the rows are
// sorted by group. Rows in the group join.None are not counted.
func groupRanges(groups []uint32) (from, to []uint32) {
	from, to = make([]uint32, len(groups)), make([]uint32, len(groups))
	for _, g := range groups {
		if g != join.None {
			to[g]++
		}
	}
	at := uint32(0)
	for g, n := range to {
		if n > 0 {
			from[g], to[g] = at, at+n
			at += n
		}
	}
	return from, to
}
