package typecheck

import (
	"math"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/sql"
)

// InArray resolves left and the column-free items of an IN list to a common type, if there are at
// least two such items. PostgreSQL does the same, so that real IN (0.1, 0.2) compares reals but
// real = 0.1 compares doubles. Only the columns of local, the relations of the list's own query level,
// count: a column of an outer query is like a parameter. InArray turns the constant items into one array
// comparison. It returns the remaining items and the comparison, if any.
func (tc *Checker) InArray(
	left plan.Expr, list []plan.Expr, nodes []*pg.Node, negated bool, local logical.RelSet,
) (rest []plan.Expr, restNodes []*pg.Node, parts []plan.Expr, err error) {
	types := []schema.Type{left.Type()}
	columnFree := make([]bool, len(list))
	for i, e := range list {
		if _, isRecord := e.(*logical.RecordExpr); isRecord {
			return list, nodes, nil, nil
		}
		if columnFree[i] = local.UnusedBy(e); columnFree[i] {
			types = append(types, e.Type())
		}
	}
	t, ok := pgtype.CommonType(types)
	if _, isRecord := left.(*logical.RecordExpr); isRecord || len(types) < 3 || !ok || t.Kind() == schema.KindList {
		return list, nodes, nil, nil
	}
	array, loc := &plan.Array{Typ: t.AsList()}, -1
	for i, e := range list {
		if columnFree[i] {
			if e, err = tc.Coerce(e, t, false, sql.NodeLoc(nodes[i])); err != nil {
				return nil, nil, nil, err
			}
		}
		if plan.Contains(e, isVariable) {
			rest, restNodes = append(rest, e), append(restNodes, nodes[i])
			continue
		}
		if array.Elems = append(array.Elems, norm.FoldOne(tc.Ctx, e, false)); loc < 0 {
			loc = sql.NodeLoc(nodes[i])
		}
	}
	if len(array.Elems) == 0 {
		return rest, restNodes, nil, nil
	}
	prefix, op := plan.AnyPrefix, "="
	if negated {
		prefix, op = plan.AllPrefix, "<>"
	}
	e, err := tc.Quantified(prefix, op, left, norm.FoldOne(tc.Ctx, array, false), loc)
	return rest, restNodes, []plan.Expr{e}, err
}

// isVariable reports whether the node e can vary from row to row.
func isVariable(e plan.Expr) bool {
	switch e.(type) {
	case *logical.ColumnVar, *logical.SubqueryExpr, *logical.AggExpr, *logical.OuterAgg, *logical.WindowExpr, *logical.GroupingExpr:
		return true
	}
	return false
}

// ConstantIn builds an In node if all items are constants that have, or parse as, the type of left.
// Otherwise it returns nil.
func (tc *Checker) ConstantIn(left plan.Expr, list []plan.Expr, negated bool) plan.Expr {
	t := left.Type()
	if plan.OrderClass(t) == 0 {
		return nil
	}
	values := make([]column.Value, 0, len(list))
	for _, e := range list {
		c, ok := e.(*plan.Const)
		if !ok {
			return nil
		}
		v := c.Value
		switch {
		case v.Null:
		case v.Type.ID == schema.TypeUnknown:
			lit, err := tc.ParseLiteral(c, plainLiteral(t), -1)
			k, isConst := lit.(*plan.Const)
			if err != nil || !isConst {
				return nil
			}
			v = k.Value
		}
		if !v.Null && !plan.SameOrder(t, v.Type) {
			return nil
		}
		values = append(values, v)
	}
	return plan.NewIn(left, values, negated)
}

// plainLiteral returns the type as which to parse a literal that is compared with a column of type
// t.
func plainLiteral(t schema.Type) schema.Type {
	if t.ID == schema.TypeNumeric {
		return schema.Numeric
	}
	return PlainType(t)
}

// NewIntegerIn builds an IN list of integers. It returns nil unless left is an integer that can
// equal one of the values.
func NewIntegerIn(left plan.Expr, values []int64, negated bool) plan.Expr {
	t := left.Type()
	if t != schema.Int16 && t != schema.Int32 && t != schema.Int64 {
		return nil
	}
	in := &plan.In{Arg: left, List: column.New(t, len(values)), Negated: negated}
	least, most := int64(math.MinInt32), int64(math.MaxInt32)
	if t == schema.Int16 {
		least, most = math.MinInt16, math.MaxInt16
	}
	seen := make(map[int64]struct{}, len(values))
	for _, v := range values {
		if t != schema.Int64 && (v < least || v > most) {
			continue // out of range for the left operand
		}
		if _, dup := seen[v]; !dup {
			seen[v] = struct{}{}
			in.List.Append(column.IntValue(t, v))
		}
	}
	if in.List.N == 0 {
		return nil
	}
	return in
}

// Comparisons binds left op c1 AND left op c2 AND …, or the same with OR.
func (tc *Checker) Comparisons(op string, left plan.Expr, c *sql.Constants, loc int) (plan.Expr, error) {
	t := left.Type()
	oneOf := op == "=" && c.Or || op == "<>" && !c.Or
	switch {
	case oneOf && len(c.Texts) > 0 && plan.IsText(t):
		values := make([]column.Value, len(c.Texts))
		for i, s := range c.Texts {
			values[i] = column.BytesValue(schema.Text, []byte(s))
		}
		return plan.NewIn(left, values, !c.Or), nil
	case len(c.Texts) > 0:
	case oneOf:
		if in := NewIntegerIn(left, c.Integers, !c.Or); in != nil {
			return in, nil
		}
	case t.IsNumeric() && op != "=" && op != "<>":
		return tc.Binary(op, left, integerConst(decisiveBound(op, c)), loc)
	}
	return tc.eachComparison(op, left, c, loc)
}

// decisiveBound returns the constant that decides a chain of < or > comparisons: the tightest bound
// for AND and the loosest for OR.
func decisiveBound(op string, c *sql.Constants) int64 {
	if (op[0] == '>') != c.Or {
		return slices.Max(c.Integers)
	}
	return slices.Min(c.Integers)
}

// eachComparison binds one comparison for each distinct constant.
func (tc *Checker) eachComparison(op string, left plan.Expr, c *sql.Constants, loc int) (plan.Expr, error) {
	var parts []plan.Expr
	add := func(k *plan.Const) error {
		plan.ChargeNode(tc.Ctx, k)
		e, err := tc.Binary(op, left, k, loc)
		parts = append(parts, e)
		return err
	}
	integers := map[int64]bool{}
	for _, v := range c.Integers {
		if integers[v] {
			continue
		}
		integers[v] = true
		if err := add(integerConst(v)); err != nil {
			return nil, err
		}
	}
	texts := map[string]bool{}
	for i, v := range c.Texts {
		if texts[v] && tc.Observer == nil { // an observer must see every occurrence
			continue
		}
		texts[v] = true
		k := &plan.Const{Value: column.BytesValue(schema.Unknown, []byte(v))}
		tc.literals[k] = int(c.TextLocations[i])
		if err := add(k); err != nil {
			return nil, err
		}
	}
	return plan.FoldLogic(parts, c.Or), nil
}
