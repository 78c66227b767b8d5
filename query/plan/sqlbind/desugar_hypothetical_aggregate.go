package sqlbind

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/query/plan/sqltree"
)

// isHypothetical reports whether a call is a hypothetical-set aggregate, such as rank(3) WITHIN
// GROUP (ORDER BY x).
func isHypothetical(f *pg.FuncCall, name string) bool {
	switch name {
	case "rank", "dense_rank", "percent_rank", "cume_dist":
		return f.AggWithinGroup && f.Over == nil
	}
	return false
}

// hypotheticalAggregate expands a hypothetical-set aggregate to filtered counts of the preceding rows.
// f must have one direct argument per sort key.
func hypotheticalAggregate(f *pg.FuncCall, name string) *pg.Node {
	nf := nodeFactory{loc: f.Location}
	before, equal := nf.rankPredicates(f)
	if f.AggFilter != nil {
		before, equal = nf.and(f.AggFilter, before), nf.and(f.AggFilter, equal)
	}
	count := func(filter *pg.Node, distinct bool) *pg.Node {
		c := &pg.FuncCall{Funcname: nf.name("count"), AggFilter: filter, Location: f.Location}
		switch {
		case !distinct:
			c.AggStar = true
		case len(f.AggOrder) == 1 && !sqltree.NullsFirst(f.AggOrder[0].GetSortBy()):
			// count(DISTINCT x) skips NULL, which is correct here because a NULL never precedes the
			// argument under NULLS LAST.
			c.AggDistinct, c.Args = true, []*pg.Node{f.AggOrder[0].GetSortBy().Node}
		default:
			row := &pg.RowExpr{Location: f.Location}
			for _, k := range f.AggOrder {
				row.Args = append(row.Args, k.GetSortBy().Node)
			}
			c.AggDistinct, c.Args = true, []*pg.Node{{Node: &pg.Node_RowExpr{RowExpr: row}}}
		}
		return &pg.Node{Node: &pg.Node_FuncCall{FuncCall: c}}
	}
	all := count(f.AggFilter, false)
	var e *pg.Node
	switch name {
	case "rank", "dense_rank":
		e = nf.op("+", nf.number(1), count(before, name == "dense_rank"))
	case "percent_rank":
		e = nf.op("/", nf.float(count(before, false)), nf.float(nf.call("greatest", all, nf.number(1))))
	default:
		e = nf.op("/", nf.float(nf.op("+", nf.number(1), nf.op("+", count(before, false), count(equal, false)))), nf.float(nf.op("+", all, nf.number(1))))
	}
	return e
}

// nodeFactory builds syntax nodes that share one source position.
type nodeFactory struct{ loc int32 }

func (nf nodeFactory) name(n string) []*pg.Node {
	return []*pg.Node{{Node: &pg.Node_String_{String_: &pg.String{Sval: n}}}}
}

func (nf nodeFactory) op(name string, l, r *pg.Node) *pg.Node {
	return &pg.Node{Node: &pg.Node_AExpr{AExpr: &pg.A_Expr{Kind: pg.A_Expr_Kind_AEXPR_OP, Name: nf.name(name), Lexpr: l, Rexpr: r, Location: nf.loc}}}
}

func (nf nodeFactory) call(name string, args ...*pg.Node) *pg.Node {
	return &pg.Node{Node: &pg.Node_FuncCall{FuncCall: &pg.FuncCall{Funcname: nf.name(name), Args: args, Location: nf.loc}}}
}

func (nf nodeFactory) float(n *pg.Node) *pg.Node { return nf.call("float8", n) }

func (nf nodeFactory) number(n int32) *pg.Node {
	return &pg.Node{Node: &pg.Node_AConst{AConst: &pg.A_Const{Val: &pg.A_Const_Ival{Ival: &pg.Integer{Ival: n}}, Location: nf.loc}}}
}

func (nf nodeFactory) logic(kind pg.BoolExprType, args ...*pg.Node) *pg.Node {
	if len(args) == 1 {
		return args[0]
	}
	return &pg.Node{Node: &pg.Node_BoolExpr{BoolExpr: &pg.BoolExpr{Boolop: kind, Args: args, Location: nf.loc}}}
}

func (nf nodeFactory) and(args ...*pg.Node) *pg.Node {
	return nf.logic(pg.BoolExprType_AND_EXPR, args...)
}
func (nf nodeFactory) or(args ...*pg.Node) *pg.Node {
	return nf.logic(pg.BoolExprType_OR_EXPR, args...)
}

func (nf nodeFactory) nullTest(n *pg.Node, kind pg.NullTestType) *pg.Node {
	return &pg.Node{Node: &pg.Node_NullTest{NullTest: &pg.NullTest{Arg: n, Nulltesttype: kind}}}
}

// rankPredicates returns two predicates on an input row: that it sorts before the hypothetical row
// given by the direct arguments of f, and that it ties with that row.
func (nf nodeFactory) rankPredicates(f *pg.FuncCall) (before, equal *pg.Node) {
	var alternatives, same []*pg.Node
	for i, n := range f.AggOrder {
		k := n.GetSortBy()
		op := "<"
		if sqltree.IsDesc(k) {
			op = ">"
		}
		null, value := f.Args[i], k.Node
		if sqltree.NullsFirst(k) {
			null, value = value, null
		}
		// On this key, an input row sorts before the hypothetical row if op holds, or if exactly
		// one of the two values is NULL: the hypothetical value under NULLS LAST, or the input
		// value under NULLS FIRST.
		first := nf.or(nf.op(op, k.Node, f.Args[i]), nf.and(nf.nullTest(null, pg.NullTestType_IS_NULL), nf.nullTest(value, pg.NullTestType_IS_NOT_NULL)))
		alternatives = append(alternatives, nf.and(append(same[:len(same):len(same)], first)...))
		same = append(same, sqltree.OperatorNode(pg.A_Expr_Kind_AEXPR_NOT_DISTINCT, "=", k.Node, f.Args[i], nf.loc))
	}
	return nf.or(alternatives...), nf.and(same...)
}
