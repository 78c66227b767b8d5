package sqltree

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"
)

// PinotOperators maps Pinot functions to operators. The functions for + and * are variadic.
var PinotOperators = map[string]string{
	"add": "+", "plus": "+", "sub": "-", "minus": "-", "mult": "*", "times": "*", "div": "/", "divide": "/", "mod": "%",
	"equals": "=", "notequals": "<>", "greaterthan": ">", "greaterthanorequal": ">=", "lessthan": "<", "lessthanorequal": "<=",
	"likevar": "~~", "arraysoverlap": "&&",
}

// MaxChained limits the depth of the operator tree that ADD and MULT calls expand to. The parser's
// depth limit sees only flat argument lists.
const MaxChained = 1000

var pinotBooleanTests = map[string]pg.BoolTestType{
	"istrue": pg.BoolTestType_IS_TRUE, "isnottrue": pg.BoolTestType_IS_NOT_TRUE,
	"isfalse": pg.BoolTestType_IS_FALSE, "isnotfalse": pg.BoolTestType_IS_NOT_FALSE,
}

// PinotSyntax desugars a Pinot function to standard SQL syntax. It returns nil for an ordinary
// function.
func PinotSyntax(name string, args []*pg.Node, loc int32) *pg.Node {
	op, n := PinotOperators[name], len(args)
	switch {
	case op != "" && (n == 2 || n > 2 && n < MaxChained && (op == "+" || op == "*")):
		out := args[0]
		for _, a := range args[1:] {
			out = OperatorNode(pg.A_Expr_Kind_AEXPR_OP, op, out, a, loc)
		}
		return out
	case name == "item" && n == 2: // a map is JSON here
		return OperatorNode(pg.A_Expr_Kind_AEXPR_OP, "->>", CastNode(args[0], "json", loc), CastNode(args[1], "text", loc), loc)
	case name == "negate" && n == 1:
		return OperatorNode(pg.A_Expr_Kind_AEXPR_OP, "-", nil, args[0], loc)
	case name == "isdistinctfrom" && n == 2:
		return OperatorNode(pg.A_Expr_Kind_AEXPR_DISTINCT, "=", args[0], args[1], loc)
	case name == "isnotdistinctfrom" && n == 2:
		return OperatorNode(pg.A_Expr_Kind_AEXPR_NOT_DISTINCT, "=", args[0], args[1], loc)
	case name == "between" && n == 3:
		return OperatorNode(pg.A_Expr_Kind_AEXPR_BETWEEN, "BETWEEN", args[0], listNode(args[1:]), loc)
	case name == "in" && n > 1:
		return OperatorNode(pg.A_Expr_Kind_AEXPR_IN, "=", args[0], listNode(args[1:]), loc)
	case name == "notin" && n > 1:
		return OperatorNode(pg.A_Expr_Kind_AEXPR_IN, "<>", args[0], listNode(args[1:]), loc)
	case name == "isnull" && n == 1:
		return &pg.Node{Node: &pg.Node_NullTest{NullTest: &pg.NullTest{Arg: args[0], Nulltesttype: pg.NullTestType_IS_NULL}}}
	case name == "isnotnull" && n == 1:
		return &pg.Node{Node: &pg.Node_NullTest{NullTest: &pg.NullTest{Arg: args[0], Nulltesttype: pg.NullTestType_IS_NOT_NULL}}}
	case pinotBooleanTests[name] != 0 && n == 1:
		return &pg.Node{Node: &pg.Node_BooleanTest{BooleanTest: &pg.BooleanTest{Arg: args[0], Booltesttype: pinotBooleanTests[name]}}}
	case name == "arrayvalueconstructor":
		return &pg.Node{Node: &pg.Node_AArrayExpr{AArrayExpr: &pg.A_ArrayExpr{Elements: args, Location: loc}}}
	case name == "casewhen" && n > 1:
		c := &pg.CaseExpr{Location: loc}
		for ; len(args) > 1; args = args[2:] {
			c.Args = append(c.Args, &pg.Node{Node: &pg.Node_CaseWhen{CaseWhen: &pg.CaseWhen{Expr: args[0], Result: args[1]}}})
		}
		if len(args) == 1 {
			c.Defresult = args[0]
		}
		return &pg.Node{Node: &pg.Node_CaseExpr{CaseExpr: c}}
	}
	return nil
}

// NeedsMultistage reports whether a query needs Pinot's multi-stage engine: it has joins, set
// operations, window functions, or subqueries other than those around GAPFILL.
func NeedsMultistage(s *pg.SelectStmt) bool {
	if s.Larg != nil || s.WithClause != nil || len(s.FromClause) > 1 || stagedExpr(s.WhereClause) || slices.ContainsFunc(s.TargetList, stagedExpr) {
		return true
	}
	return len(s.FromClause) == 1 && s.FromClause[0].GetRangeVar() == nil && !fillsGaps(s)
}

func stagedExpr(n *pg.Node) bool {
	switch x := n.GetNode().(type) {
	case *pg.Node_SubLink:
		return true
	case *pg.Node_ResTarget:
		return stagedExpr(x.ResTarget.Val)
	case *pg.Node_FuncCall:
		return x.FuncCall.Over != nil || slices.ContainsFunc(x.FuncCall.Args, stagedExpr)
	case *pg.Node_BoolExpr:
		return slices.ContainsFunc(x.BoolExpr.Args, stagedExpr)
	case *pg.Node_AExpr:
		return stagedExpr(x.AExpr.Lexpr) || stagedExpr(x.AExpr.Rexpr)
	case *pg.Node_TypeCast:
		return stagedExpr(x.TypeCast.Arg)
	}
	return false
}

// fillsGaps reports whether a SELECT, or one that it reads, has GAPFILL.
func fillsGaps(s *pg.SelectStmt) bool {
	for _, t := range s.GetTargetList() {
		if slices.Contains(NameParts(t.GetResTarget().GetVal().GetFuncCall().GetFuncname()), "gapfill") {
			return true
		}
	}
	return len(s.GetFromClause()) == 1 && fillsGaps(s.FromClause[0].GetRangeSubselect().GetSubquery().GetSelectStmt())
}
