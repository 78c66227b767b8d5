package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
)

// shuffleNotIn places the NOT IN join n without sending all right rows to every server. left and right are
// placements of its inputs.
//
// A NULL matches any value, so a shuffle by the keys would separate rows that match. For (a, b) NOT IN (SELECT x, y …),
// two joins replace it. The first is partitioned by a and x alone, and every server gets the right rows whose x is NULL. That
// decides all left rows whose a is not NULL. The second decides the others, and usually has few right rows:
//
//	(a IS NULL, b) NOT IN (SELECT DISTINCT true, y …)
func (d *distributor) shuffleNotIn(n *plan.Join, left, right *placement) []*placement {
	k := d.mostSelectiveKey(n)
	if k < 0 || d.servers < 2 || d.isSmall(right) {
		return nil
	}
	r, rightCost := d.asCTE("right rows", right)
	first := *n
	first.Right = r
	null := costmodel.NullAsHeavyKey(n.RightKeys[k].Type())
	d.fixPlacement(&first, d.place(&first, d.rows(n),
		d.shuffleHeavy(left, n.LeftKeys[k:k+1], plan.HeavyKeys{Hashes: null}),
		d.shuffleHeavy(d.onServers(r)[0], n.RightKeys[k:k+1], plan.HeavyKeys{Hashes: null, Copy: true})))

	leftKeys, rightKeys := slices.Clone(n.LeftKeys), slices.Clone(n.RightKeys)
	leftKeys[k], rightKeys[k] = &plan.IsNull{Arg: leftKeys[k]}, plan.BoolConst(true)
	values := project(r, rightKeys)
	second := newJoin(plan.JoinAnti, &first, &plan.Aggregate{Input: values, GroupBy: plan.ColumnRefs(values), Out: values.Columns()})
	second.LeftKeys, second.RightKeys, second.NullAware = leftKeys, plan.ColumnRefs(values), len(leftKeys) > 1
	if n.Mark {
		exprs := plan.ColumnRefs(n)
		exprs[len(exprs)-1] = &plan.Or{Args: []plan.Expr{exprs[len(exprs)-1], second.AddMark()}}
		return withCost(d.onServers(project(second, exprs)), rightCost)
	}
	return withCost(d.onServers(second), rightCost)
}

// mostSelectiveKey returns the index of the key with the most distinct right values. It ignores the
// keys that shuffleNotIn has replaced, and returns -1 if there are no others or two have been replaced.
func (d *distributor) mostSelectiveKey(n *plan.Join) int {
	best, most, replaced := -1, 0.0, 0
	for k, key := range n.RightKeys {
		if _, ok := n.LeftKeys[k].(*plan.IsNull); ok {
			replaced++
		} else if values := costmodel.DistinctValues(d.est.Cardinality(n.Right), key); best < 0 || values > most {
			best, most = k, values
		}
	}
	if replaced >= 2 { // each level adds several exchanges
		return -1
	}
	return best
}
