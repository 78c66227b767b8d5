package sqlbind

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/query/plan/sqltree"
)

// The desugar files expand SQL constructs to simpler syntax before they are bound: Pinot's operator
// functions, hypothetical-set aggregates, HISTORY and DIFF.

func listNode(items []*pg.Node) *pg.Node {
	return &pg.Node{Node: &pg.Node_List{List: &pg.List{Items: items}}}
}

// pinotOperators maps Pinot functions to operators. The functions for + and * are variadic.
var pinotOperators = map[string]string{
	"add": "+", "plus": "+", "sub": "-", "minus": "-", "mult": "*", "times": "*", "div": "/", "divide": "/", "mod": "%",
	"equals": "=", "notequals": "<>", "greaterthan": ">", "greaterthanorequal": ">=", "lessthan": "<", "lessthanorequal": "<=",
	"likevar": "~~", "arraysoverlap": "&&",
}

// maxChained limits the depth of the operator tree that ADD and MULT calls expand to. The parser's
// depth limit sees only flat argument lists.
const maxChained = 1000

var pinotBooleanTests = map[string]pg.BoolTestType{
	"istrue": pg.BoolTestType_IS_TRUE, "isnottrue": pg.BoolTestType_IS_NOT_TRUE,
	"isfalse": pg.BoolTestType_IS_FALSE, "isnotfalse": pg.BoolTestType_IS_NOT_FALSE,
}

// pinotSyntax desugars a Pinot function to standard SQL syntax. It returns nil for an ordinary
// function.
func pinotSyntax(name string, args []*pg.Node, loc int32) *pg.Node {
	op, n := pinotOperators[name], len(args)
	switch {
	case op != "" && (n == 2 || n > 2 && n < maxChained && (op == "+" || op == "*")):
		out := args[0]
		for _, a := range args[1:] {
			out = sqltree.OperatorNode(pg.A_Expr_Kind_AEXPR_OP, op, out, a, loc)
		}
		return out
	case name == "item" && n == 2:
		// item(map, key) becomes a JSON lookup, because Pinot's maps are stored as JSON.
		return sqltree.OperatorNode(pg.A_Expr_Kind_AEXPR_OP, "->>", sqltree.CastNode(args[0], "json", loc), sqltree.CastNode(args[1], "text", loc), loc)
	case name == "negate" && n == 1:
		return sqltree.OperatorNode(pg.A_Expr_Kind_AEXPR_OP, "-", nil, args[0], loc)
	case name == "isdistinctfrom" && n == 2:
		return sqltree.OperatorNode(pg.A_Expr_Kind_AEXPR_DISTINCT, "=", args[0], args[1], loc)
	case name == "isnotdistinctfrom" && n == 2:
		return sqltree.OperatorNode(pg.A_Expr_Kind_AEXPR_NOT_DISTINCT, "=", args[0], args[1], loc)
	case name == "between" && n == 3:
		return sqltree.OperatorNode(pg.A_Expr_Kind_AEXPR_BETWEEN, "BETWEEN", args[0], listNode(args[1:]), loc)
	case name == "in" && n > 1:
		return sqltree.OperatorNode(pg.A_Expr_Kind_AEXPR_IN, "=", args[0], listNode(args[1:]), loc)
	case name == "notin" && n > 1:
		return sqltree.OperatorNode(pg.A_Expr_Kind_AEXPR_IN, "<>", args[0], listNode(args[1:]), loc)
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
