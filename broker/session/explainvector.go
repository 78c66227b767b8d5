package session

import (
	"context"
	"fmt"

	"github.com/alluviumdb/alluvium/query/plan"
)

// vectorIndexesOf names the vector index that finds the first rows of a leaf, for EXPLAIN: the answer is then
// approximate.
func vectorIndexesOf(ctx context.Context, env *Env, l *plan.Leaf) []string {
	n := plan.VectorsOf(l, env.FnContext(ctx).Dialect, env.settings.forServers()).First
	if n == nil {
		return nil
	}
	c, ok := l.VectorIndex(n.Col)
	if !ok || c.Distance != n.Distance {
		return nil
	}
	return []string{fmt.Sprintf("Vector Index: %s, %v, approximate", l.Cols[n.Col].Name, c.Distance)}
}
