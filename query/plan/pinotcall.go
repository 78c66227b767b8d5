package plan

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
)

// pinotOperators are the functions of Pinot that are operators here. Those of sums and products take any
// number of arguments.
var pinotOperators = map[string]string{
	"add": "+", "plus": "+", "sub": "-", "minus": "-", "mult": "*", "times": "*", "div": "/", "divide": "/", "mod": "%",
	"equals": "=", "notequals": "<>", "greaterthan": ">", "greaterthanorequal": ">=", "lessthan": "<", "lessthanorequal": "<=",
	"likevar": "~~", "arraysoverlap": "&&",
}

// maxChained bounds the operators that nested calls of ADD and MULT become: they lie below each other,
// where the parser, which bounds the depth of a tree, saw them side by side.
const maxChained = 1000

var pinotBooleanTests = map[string]pg.BoolTestType{
	"istrue": pg.BoolTestType_IS_TRUE, "isnottrue": pg.BoolTestType_IS_NOT_TRUE,
	"isfalse": pg.BoolTestType_IS_FALSE, "isnotfalse": pg.BoolTestType_IS_NOT_FALSE,
}

func operatorNode(kind pg.A_Expr_Kind, op string, left, right *pg.Node, loc int32) *pg.Node {
	return &pg.Node{Node: &pg.Node_AExpr{AExpr: &pg.A_Expr{Kind: kind, Name: []*pg.Node{stringNode(op)}, Lexpr: left, Rexpr: right, Location: loc}}}
}

func listNode(items []*pg.Node) *pg.Node {
	return &pg.Node{Node: &pg.Node_List{List: &pg.List{Items: items}}}
}

// pinotSyntax returns the syntax of SQL that a call of one of Pinot's functions stands for, nil if
// it is a function here too.
func pinotSyntax(name string, args []*pg.Node, loc int32) *pg.Node {
	op, n := pinotOperators[name], len(args)
	switch {
	case op != "" && (n == 2 || n > 2 && n < maxChained && (op == "+" || op == "*")):
		out := args[0]
		for _, a := range args[1:] {
			out = operatorNode(pg.A_Expr_Kind_AEXPR_OP, op, out, a, loc)
		}
		return out
	case name == "item" && n == 2: // a map is JSON here
		return operatorNode(pg.A_Expr_Kind_AEXPR_OP, "->>", castNode(args[0], "json", loc), castNode(args[1], "text", loc), loc)
	case name == "negate" && n == 1:
		return operatorNode(pg.A_Expr_Kind_AEXPR_OP, "-", nil, args[0], loc)
	case name == "isdistinctfrom" && n == 2:
		return operatorNode(pg.A_Expr_Kind_AEXPR_DISTINCT, "=", args[0], args[1], loc)
	case name == "isnotdistinctfrom" && n == 2:
		return operatorNode(pg.A_Expr_Kind_AEXPR_NOT_DISTINCT, "=", args[0], args[1], loc)
	case name == "between" && n == 3:
		return operatorNode(pg.A_Expr_Kind_AEXPR_BETWEEN, "BETWEEN", args[0], listNode(args[1:]), loc)
	case name == "in" && n > 1:
		return operatorNode(pg.A_Expr_Kind_AEXPR_IN, "=", args[0], listNode(args[1:]), loc)
	case name == "notin" && n > 1:
		return operatorNode(pg.A_Expr_Kind_AEXPR_IN, "<>", args[0], listNode(args[1:]), loc)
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

// pinotCall binds a call that Pinot's dialect treats in a way of its own; nil for the others.
func (x *exprBinder) pinotCall(f *pg.FuncCall, written string) (Expr, error) {
	name, loc := fn.PinotName(written), int(f.Location)
	if err := pinotfn.CheckSupported(written); err != nil {
		return nil, at(err, loc)
	}
	if e, err := x.pinotAggregate(f, name); e != nil || err != nil {
		return e, err
	}
	if f.Over != nil || f.AggStar || f.AggDistinct || f.AggFilter != nil || len(f.AggOrder) > 0 {
		return nil, nil
	}
	if n := pinotSyntax(name, f.Args, f.Location); n != nil {
		if pinotOperators[name] != "" {
			defer func(before int) { x.chained = before }(x.chained)
			if x.chained += len(f.Args) - 1; x.chained > maxChained {
				return nil, sqlerr.New(sqlerr.StatementTooComplex, "statement is nested more than %d levels deep", maxChained).At(loc)
			}
		}
		if pinotOperators[name] == "/" {
			return x.divide(f)
		}
		return x.expr(n)
	}
	switch {
	case name == "arraytomv" && len(f.Args) == 1:
		return x.arrayToMV(f.Args[0])
	case name == "filtermv" && len(f.Args) == 2:
		return x.filterMV(f)
	case pinotfn.HasTypeArg(name) && len(f.Args) > pinotfn.TypeArgIndex:
		return x.typedCall(f, name)
	case (strings.HasPrefix(name, "timestampadd") || strings.HasPrefix(name, "timestampdiff") || name == "dateadd" || name == "datediff") && len(f.Args) == 3:
		return x.unitCall(f, name, loc)
	}
	return nil, nil
}

// typedCall binds a function of which an argument says the type of the result.
func (x *exprBinder) typedCall(f *pg.FuncCall, name string) (Expr, error) {
	loc := int(f.Location)
	args, err := x.exprs(f.Args)
	if err != nil {
		return nil, err
	}
	says := constText(fold(x.ctx, args[pinotfn.TypeArgIndex], false))
	if says == "" {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "argument %d of %s must be a string constant", pinotfn.TypeArgIndex+1, name).At(loc)
	}
	typed, err := pinotfn.TypedVariant(name, says)
	if err != nil {
		return nil, at(err, loc)
	}
	if t, isType := pinotfn.TypeByName(says); isType && len(args) == 4 { // the default
		if t.List {
			t = t.Elem()
		}
		if args[3], err = x.pinotOperand(args[3], t, loc); err != nil {
			return nil, err
		}
	}
	return x.pinotFunction(typed, args, loc)
}

// unitCall binds TIMESTAMPADD and its like, whose unit may be a bare word.
func (x *exprBinder) unitCall(f *pg.FuncCall, name string, loc int) (Expr, error) {
	word := names(f.Args[0].GetColumnRef().GetFields())
	if len(word) != 1 || !pinotfn.IsExtractField(word[0]) {
		return nil, nil
	}
	args, err := x.exprs(f.Args[1:])
	if err != nil {
		return nil, err
	}
	return x.pinotFunction(name, append([]Expr{&Const{Value: column.TextValue(word[0])}}, args...), loc)
}

// pinotFunction resolves a scalar function, and converts its arguments as far as Pinot does.
func (x *exprBinder) pinotFunction(name string, args []Expr, loc int) (Expr, error) {
	args = asValues(args)
	switch short := fn.PinotName(name); {
	case short == "extract" && len(args) == 2 && pinotfn.IsExtractField(constText(args[0])) && (isNumber(args[1].Type()) || args[1].Type() == schema.Timestamp):
		name = "extractfield"
	case (short == "regexplike" || short == "regexplikevar") && len(args) == 2:
		if name = "regexp_like"; args[0].Type().List {
			return x.binary("~", args[0], args[1], loc)
		}
	}
	args, err := x.pinotArgs(name, args, loc)
	if err != nil {
		return nil, err
	}
	return x.call(name, args, loc)
}

// divide binds DIVIDE(a, b), which unlike the operator never truncates integers.
func (x *exprBinder) divide(f *pg.FuncCall) (Expr, error) {
	loc := int(f.Location)
	args, err := x.exprs(f.Args)
	if err != nil {
		return nil, err
	}
	types := []schema.Type{x.computedAs(args[0], args[1]), x.computedAs(args[1], args[0])}
	for i := range args {
		if args[i], err = x.pinotOperand(args[i], dividedAs(types[i], types[1-i]), loc); err != nil {
			return nil, err
		}
	}
	return x.binary("/", args[0], args[1], loc)
}
