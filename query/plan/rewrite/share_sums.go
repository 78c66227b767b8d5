package rewrite

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// Sums of one column plus different constants can share one sum: sum(a + c) = sum(a) + c *
// count(a). Both forms skip the same NULLs and are NULL for no rows. Only overflow could differ, so
// the types must rule it out: a smallint plus at most maxShift fits an integer, and the products
// for fewer than 2^42 rows fit a bigint.

// maxShift limits the constant c in sum(a + c), so that the rewrite cannot overflow.
const maxShift = 1 << 20

// ShareSumsClauses are the clauses that a query may have if ShareSums is to be applied to it.
const ShareSumsClauses = logical.RewritableOutput | logical.ClauseGroupingSets | logical.ClauseGapFill | logical.ClauseOuterAggregate

// shiftedSum is a sum of a column plus a constant.
type shiftedSum struct {
	col *logical.ColumnVar
	add int64 // the constant c in sum(col + c), or 0 for sum(col)
}

// ShareSums rewrites sum(a + c) to sum(a) + c * count(a) if several sums use the same column.
func ShareSums(b *logical.SelectBody) error {
	sums := map[logical.VarKey]int{}
	for _, a := range b.Aggregates() {
		if s, ok := matchShiftedSum(a); ok {
			sums[logical.VarKey{Rel: s.col.Rel, Col: s.col.Col}]++
		}
	}
	var failed error
	share := func(e plan.Expr) plan.Expr {
		return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
			a, isAgg := x.(*logical.AggExpr)
			if !isAgg {
				return x
			}
			s, ok := matchShiftedSum(a)
			if !ok || s.add == 0 || sums[logical.VarKey{Rel: s.col.Rel, Col: s.col.Col}] < 2 {
				return x
			}
			out, err := s.fromColumn(a.Loc, a.Call.Spec.Dialect)
			if err != nil {
				failed = err
				return x
			}
			return out
		})
	}
	for _, n := range sums {
		if n > 1 {
			b.RewriteOutput(share)
			break
		}
	}
	return failed
}

// matchShiftedSum recognises sum(a) and sum(a + c) of a smallint column a.
func matchShiftedSum(a *logical.AggExpr) (s shiftedSum, ok bool) {
	c := &a.Call
	if c.Spec.Name != "sum" || c.Spec.Distinct || c.Filter != nil || len(c.OrderBy) > 0 || a.Typ != schema.Int64 || len(c.Args) != 1 {
		return s, false
	}
	if s.col, ok = smallColumn(c.Args[0]); ok {
		return s, true
	}
	call, isCall := c.Args[0].(*plan.Call)
	if !isCall || call.Typ != schema.Int32 || len(call.Args) != 2 || call.Fn.Name != "+" && call.Fn.Name != "-" {
		return s, false
	}
	x, y := call.Args[0], call.Args[1]
	if _, isConst := x.(*plan.Const); isConst && call.Fn.Name == "+" {
		x, y = y, x
	}
	add, isInt := intConstant(y)
	if s.col, ok = smallColumn(x); !ok || !isInt || add < -maxShift || add > maxShift {
		return s, false
	}
	if s.add = add; call.Fn.Name == "-" {
		s.add = -add
	}
	return s, true
}

// smallColumn returns the smallint column that an expression references, either directly or through
// a widening cast.
func smallColumn(e plan.Expr) (*logical.ColumnVar, bool) {
	if c, ok := e.(*plan.Cast); ok && c.Typ.IsInteger() {
		e = c.Arg
	}
	v, ok := e.(*logical.ColumnVar)
	return v, ok && v.Typ == schema.Int16
}

func intConstant(e plan.Expr) (int64, bool) {
	c, ok := e.(*plan.Const)
	if !ok || c.Value.Null || !c.Value.Type.IsInteger() {
		return 0, false
	}
	return c.Value.I, true
}

// fromColumn returns sum(a) + c * count(a), which replaces sum(a + c).
func (s *shiftedSum) fromColumn(loc int, d fn.Dialect) (plan.Expr, error) {
	sum, err := aggregateOf("sum", s.col, loc, d)
	if err != nil {
		return nil, err
	}
	count, err := aggregateOf("count", s.col, loc, d)
	if err != nil {
		return nil, err
	}
	shift, err := bigintCall("*", &plan.Const{Value: column.IntValue(schema.Int64, s.add)}, count, d)
	if err != nil {
		return nil, err
	}
	return bigintCall("+", sum, shift, d)
}

func aggregateOf(name string, arg plan.Expr, loc int, d fn.Dialect) (plan.Expr, error) {
	spec, _, err := agg.Resolve(name, []schema.Type{arg.Type()}, false, d)
	if err != nil {
		return nil, err
	}
	return &logical.AggExpr{Call: plan.AggCall{Spec: spec, Args: []plan.Expr{arg}}, Typ: spec.ResultType(), Loc: loc}, nil
}

func bigintCall(op string, x, y plan.Expr, d fn.Dialect) (plan.Expr, error) {
	f, _, err := builtins.Resolve(op, []schema.Type{schema.Int64, schema.Int64}, d)
	if err != nil {
		return nil, err
	}
	return &plan.Call{Fn: f, Args: []plan.Expr{x, y}, Typ: schema.Int64}, nil
}
