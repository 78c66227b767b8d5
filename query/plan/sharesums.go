package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

// Sums of one column plus different constants follow from one sum:
// sum(a + c) = sum(a) + c * count(a). NULLs are as they were, since a + c is NULL
// where a is, and without other rows sum(a) is NULL and so is the whole. What
// could differ is an overflow, so the types must rule it out: a smallint plus an
// integer of at most maxShift fits an integer, and the products of fewer than
// 2^42 rows fit a bigint.

// maxShift bounds the constants.
const maxShift = 1 << 20

// shareSumsClauses are the clauses of a query whose sums can be shared.
const shareSumsClauses = rewritableOutput | clauseGroupingSets | clauseGapFill | clauseOuterAggregate

// rewritableOutput are the clauses that stay correct when rewriteOutput replaces expressions by
// others with the same values.
const rewritableOutput = clauseWith | clauseOrderBy | clauseLimit | clauseOffset | clauseBarrier |
	clauseGrouping | clauseHaving | clauseWindow | clauseQualify | clauseSetFunction | clauseDistinct |
	clauseDistinctOn

// shiftedSum is a sum of a column plus a constant.
type shiftedSum struct {
	col *colVar
	add int64 // 0 for that of the column itself
}

// shareSums has columns added up once whose sums are asked for with several
// constants.
func (b *selectBody) shareSums(d fn.Dialect) error {
	sums := map[varKey]int{}
	for _, a := range b.aggregates() {
		if s, ok := a.shiftedSum(); ok {
			sums[varKey{s.col.rel, s.col.col}]++
		}
	}
	var failed error
	share := func(e Expr) Expr {
		return rewrite(e, func(x Expr) Expr {
			a, isAgg := x.(*aggExpr)
			if !isAgg {
				return x
			}
			s, ok := a.shiftedSum()
			if !ok || s.add == 0 || sums[varKey{s.col.rel, s.col.col}] < 2 {
				return x
			}
			out, err := s.fromColumn(a.loc, d)
			if err != nil {
				failed = err
				return x
			}
			return out
		})
	}
	for _, n := range sums {
		if n > 1 {
			b.rewriteOutput(share)
			break
		}
	}
	return failed
}

// rewriteOutput replaces what is computed after grouping.
func (b *selectBody) rewriteOutput(f func(Expr) Expr) {
	b.targets, b.order = slices.Clone(b.targets), slices.Clone(b.order)
	for i := range b.targets {
		b.targets[i].expr = f(b.targets[i].expr)
	}
	for i := range b.order {
		b.order[i].Expr = f(b.order[i].Expr)
	}
	b.on, _ = rewriteList(b.on, f)
	b.having, b.qualify = f(b.having), f(b.qualify)
}

// shiftedSum recognises sum(a) and sum(a + c) of a smallint column a.
func (a *aggExpr) shiftedSum() (s shiftedSum, ok bool) {
	c := &a.call
	if c.Spec.Name != "sum" || c.Spec.Distinct || c.Filter != nil || len(c.OrderBy) > 0 || a.typ != schema.Int64 || len(c.Args) != 1 {
		return s, false
	}
	if s.col, ok = smallColumn(c.Args[0]); ok {
		return s, true
	}
	call, isCall := c.Args[0].(*Call)
	if !isCall || call.Typ != schema.Int32 || len(call.Args) != 2 || call.Fn.Name != "+" && call.Fn.Name != "-" {
		return s, false
	}
	x, y := call.Args[0], call.Args[1]
	if _, isConst := x.(*Const); isConst && call.Fn.Name == "+" {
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

// smallColumn returns the smallint column that an expression is, perhaps widened.
func smallColumn(e Expr) (*colVar, bool) {
	if c, ok := e.(*Cast); ok && c.Typ.IsInteger() {
		e = c.Arg
	}
	v, ok := e.(*colVar)
	return v, ok && v.typ == schema.Int16
}

func intConstant(e Expr) (int64, bool) {
	c, ok := e.(*Const)
	if !ok || c.Value.Null || !c.Value.Type.IsInteger() {
		return 0, false
	}
	return c.Value.I, true
}

// fromColumn is sum(a) + c * count(a).
func (s *shiftedSum) fromColumn(loc int, d fn.Dialect) (Expr, error) {
	sum, err := aggregateOf("sum", s.col, loc, d)
	if err != nil {
		return nil, err
	}
	count, err := aggregateOf("count", s.col, loc, d)
	if err != nil {
		return nil, err
	}
	shift, err := bigintCall("*", &Const{Value: column.IntValue(schema.Int64, s.add)}, count, d)
	if err != nil {
		return nil, err
	}
	return bigintCall("+", sum, shift, d)
}

func aggregateOf(name string, arg Expr, loc int, d fn.Dialect) (Expr, error) {
	spec, _, err := agg.Resolve(name, []schema.Type{arg.Type()}, false, d)
	if err != nil {
		return nil, err
	}
	return &aggExpr{call: AggCall{Spec: spec, Args: []Expr{arg}}, typ: spec.ResultType(), loc: loc}, nil
}

func bigintCall(op string, x, y Expr, d fn.Dialect) (Expr, error) {
	f, _, err := builtins.Resolve(op, []schema.Type{schema.Int64, schema.Int64}, d)
	if err != nil {
		return nil, err
	}
	return &Call{Fn: f, Args: []Expr{x, y}, Typ: schema.Int64}, nil
}
