package typecheck

import (
	"math"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/sql"
)

// sortKey binds an ORDER BY item, using find to bind its expression.
func (tc *Checker) sortKey(s *pg.SortBy, find func(*pg.Node) (plan.Expr, error)) (plan.SortKey, error) {
	if op := sqltree.UsedOperator(s); op != "" && op != "<" && op != ">" {
		return plan.SortKey{}, sqlerr.New(sqlerr.WrongObjectType, "operator %s is not a valid ordering operator", op).At(int(s.Location)).
			WithHint(`Ordering operators must be "<" or ">" members of btree operator families.`)
	}
	e, err := find(s.Node)
	if err != nil {
		return plan.SortKey{}, err
	}
	if e, err = tc.ResolveUnknown(e, sql.NodeLoc(s.Node)); err != nil {
		return plan.SortKey{}, err
	}
	if _, ok := e.(*logical.RecordExpr); ok {
		return plan.SortKey{}, sqlerr.Unsupported("ORDER BY a row value").At(sql.NodeLoc(s.Node))
	}
	return plan.SortKey{Expr: e, Desc: sqltree.IsDesc(s), NullsFirst: sqltree.NullsFirst(s)}, nil
}

// SortKeys binds an ORDER BY item, using find to bind its expression. A row yields one key per
// field, and NULL fields sort as the largest values.
func (tc *Checker) SortKeys(s *pg.SortBy, find func(*pg.Node) (plan.Expr, error)) ([]plan.SortKey, error) {
	var row *logical.RecordExpr
	k, err := tc.sortKey(s, func(n *pg.Node) (plan.Expr, error) {
		e, err := find(n)
		if r, ok := e.(*logical.RecordExpr); ok && len(r.Fields) > 0 {
			row = r
			return plan.BoolConst(true), err
		}
		return e, err
	})
	if err != nil || row == nil {
		return []plan.SortKey{k}, err
	}
	var keys []plan.SortKey
	if row.Nullable && k.NullsFirst != k.Desc { // otherwise its NULL fields put a NULL row in the right place
		keys = append(keys, plan.SortKey{Expr: row.Presence, NullsFirst: k.NullsFirst})
	}
	for _, f := range logical.RecordFields(row) {
		if f, err = tc.ResolveUnknown(f, sql.NodeLoc(s.Node)); err != nil {
			return nil, err
		}
		keys = append(keys, plan.SortKey{Expr: f, Desc: k.Desc, NullsFirst: k.Desc})
	}
	return keys, nil
}

// addRowCounts returns a + b. To avoid overflow, it first clamps both to a row count that no query
// can reach.
func (tc *Checker) addRowCounts(a, b plan.Expr) (plan.Expr, error) {
	bound := &plan.Const{Value: column.IntValue(schema.Int64, math.MaxInt64/2)}
	args := []plan.Expr{a, b}
	for i, count := range args {
		exceeds, err := tc.Call(">", []plan.Expr{count, bound}, -1)
		if err != nil {
			return nil, err
		}
		args[i] = &plan.Case{Whens: []plan.When{{Cond: exceeds, Then: bound}}, Else: count, Typ: schema.Int64}
	}
	return tc.Call("+", args, -1)
}

// WithTies rewrites FETCH FIRST n ROWS WITH TIES to QUALIFY rank() <= n + offset, over the query's
// sort order.
func (tc *Checker) WithTies(q *logical.Query) error {
	body, isSelect := q.Body.(*logical.SelectBody)
	switch {
	case isSelect && len(body.Order) == 0, !isSelect && len(q.Order) == 0:
		return sqlerr.New(sqlerr.SyntaxError, "WITH TIES cannot be specified without ORDER BY clause")
	case !isSelect || body.Distinct || body.DistinctOn != nil || body.GroupingSets != nil:
		return sqlerr.New(sqlerr.FeatureNotSupported,
			"WITH TIES is not supported in a query that uses DISTINCT, grouping sets, VALUES or set operations").
			WithHint("Move the query into a subquery in FROM.")
	case q.Limit == nil:
		return nil
	case body.Qualify != nil || body.Clauses()&logical.ClauseSetFunction != 0 || slices.ContainsFunc(body.Order, sortsByWindow):
		// WITH TIES must rank the final rows. The rank() call added below would be evaluated too
		// early: before QUALIFY, before set-returning functions, and without the results of other
		// window functions.
		return sqlerr.New(sqlerr.FeatureNotSupported,
			"WITH TIES is not supported in a query that uses QUALIFY, has multiple set-returning functions or sorts by a window function").
			WithHint("Move the query into a subquery in FROM.")
	case logical.HasVolatile(q.Limit) || logical.HasVolatile(q.Offset):
		return sqlerr.Unsupported("a volatile row count in FETCH FIRST … WITH TIES")
	}
	// A NULL count means no limit.
	zero := &plan.Const{Value: column.IntValue(schema.Int64, 0)}
	last := logical.CoalesceOf([]plan.Expr{q.Limit, &plan.Const{Value: column.IntValue(schema.Int64, math.MaxInt64)}}, schema.Int64)
	if q.Offset != nil {
		var err error
		if last, err = tc.addRowCounts(last, logical.CoalesceOf([]plan.Expr{q.Offset, zero}, schema.Int64)); err != nil {
			return err
		}
	}
	rank := &logical.WindowExpr{WindowCall: plan.WindowCall{Func: "rank", Typ: schema.Int64, OrderBy: slices.Clone(body.Order), Frame: plan.DefaultFrame}}
	within, err := tc.Call("<=", []plan.Expr{rank, last}, -1)
	if err != nil {
		return err
	}
	// A count of zero has no last row with ties, and a negative one is an error. LIMIT handles both.
	selectsNone, err := tc.Call("<=", []plan.Expr{q.Limit, zero}, -1)
	if err != nil {
		return err
	}
	if k, ok := norm.Fold(tc.Ctx, selectsNone, false).(*plan.Const); ok && (k.Value.Null || k.Value.I == 0) {
		q.Limit = nil
	} else {
		q.Limit = &plan.Case{Whens: []plan.When{{Cond: selectsNone, Then: q.Limit}}, Typ: schema.Int64}
	}
	body.Qualify = within
	return nil
}

func sortsByWindow(k plan.SortKey) bool {
	return plan.Contains(k.Expr, func(e plan.Expr) bool { _, ok := e.(*logical.WindowExpr); return ok })
}
