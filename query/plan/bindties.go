package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// withTies rewrites FETCH FIRST n ROWS WITH TIES to QUALIFY rank() <= n + offset, over the query's
// sort order.
func (b *binder) withTies(q *query) error {
	body, isSelect := q.body.(*selectBody)
	switch {
	case isSelect && len(body.order) == 0, !isSelect && len(q.order) == 0:
		return sqlerr.New(sqlerr.SyntaxError, "WITH TIES cannot be specified without ORDER BY clause")
	case !isSelect || body.distinct || body.distinctOn != nil || body.groupingSets != nil:
		return sqlerr.Unsupported("WITH TIES with DISTINCT, grouping sets, VALUES or set operations").WithHint("Move the query into a subquery in FROM.")
	case q.limit == nil:
		return nil
	case body.qualify != nil || body.clauses()&clauseSetFunction != 0 || slices.ContainsFunc(body.order, sortsByWindow):
		// The rank would be computed before these, and must be computed after them.
		return sqlerr.Unsupported("WITH TIES together with QUALIFY, several set-returning functions or a window function in ORDER BY").
			WithHint("Move the query into a subquery in FROM.")
	case hasVolatile(q.limit) || hasVolatile(q.offset):
		return sqlerr.Unsupported("WITH TIES with a volatile row count")
	}
	last := q.limit
	if q.offset != nil {
		var err error
		if last, err = b.call("+", []Expr{last, coalesceOf([]Expr{q.offset, &Const{Value: column.IntValue(schema.Int64, 0)}}, schema.Int64)}, -1); err != nil {
			return err
		}
	}
	rank := &windowExpr{WindowCall: WindowCall{Func: "rank", Typ: schema.Int64, OrderBy: slices.Clone(body.order), Frame: defaultFrame}}
	within, err := b.call("<=", []Expr{rank, last}, -1)
	if err != nil {
		return err
	}
	body.qualify, q.limit = within, nil
	return nil
}

func sortsByWindow(k SortKey) bool {
	return contains(k.Expr, func(e Expr) bool { _, ok := e.(*windowExpr); return ok })
}
