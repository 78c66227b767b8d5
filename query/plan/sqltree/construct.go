package sqltree

import (
	"math"
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"
)

// IntegerNodes converts an integer list, which the parser stores compactly outside the tree, to
// ordinary constant nodes.
func IntegerNodes(values []int64, loc int) []*pg.Node {
	out := make([]*pg.Node, len(values))
	for i, v := range values {
		c := &pg.A_Const{Location: int32(loc)}
		if v <= math.MaxInt32 {
			c.Val = &pg.A_Const_Ival{Ival: &pg.Integer{Ival: int32(v)}}
		} else {
			c.Val = &pg.A_Const_Fval{Fval: &pg.Float{Fval: strconv.FormatInt(v, 10)}}
		}
		out[i] = &pg.Node{Node: &pg.Node_AConst{AConst: c}}
	}
	return out
}

// CallOf returns a copy of the aggregate call f with another name and other arguments.
func CallOf(f *pg.FuncCall, name string, args ...*pg.Node) *pg.FuncCall {
	return &pg.FuncCall{
		Funcname: []*pg.Node{StringNode(name)}, Args: args, AggOrder: f.AggOrder, AggFilter: f.AggFilter, Over: f.Over,
		AggWithinGroup: f.AggWithinGroup, AggStar: f.AggStar, AggDistinct: f.AggDistinct, Location: f.Location,
	}
}

// TextNode returns a string literal.
func TextNode(s string, loc int32) *pg.Node {
	return &pg.Node{Node: &pg.Node_AConst{AConst: &pg.A_Const{Val: &pg.A_Const_Sval{Sval: &pg.String{Sval: s}}, Location: loc}}}
}

// CastNode returns a cast of n to the named type.
func CastNode(n *pg.Node, to string, loc int32) *pg.Node {
	t := &pg.TypeName{Names: []*pg.Node{StringNode(to)}, Typemod: -1, Location: -1}
	return &pg.Node{Node: &pg.Node_TypeCast{TypeCast: &pg.TypeCast{Arg: n, TypeName: t, Location: loc}}}
}

// OperatorNode returns an operator expression. left is nil for a prefix operator.
func OperatorNode(kind pg.A_Expr_Kind, op string, left, right *pg.Node, loc int32) *pg.Node {
	return &pg.Node{Node: &pg.Node_AExpr{AExpr: &pg.A_Expr{Kind: kind, Name: []*pg.Node{StringNode(op)}, Lexpr: left, Rexpr: right, Location: loc}}}
}

// CallNode wraps a call in a node.
func CallNode(f *pg.FuncCall) *pg.Node { return &pg.Node{Node: &pg.Node_FuncCall{FuncCall: f}} }

// ScalarCall returns a plain function call.
func ScalarCall(name string, loc int32, args ...*pg.Node) *pg.FuncCall {
	return &pg.FuncCall{Funcname: []*pg.Node{StringNode(name)}, Args: args, Location: loc}
}

// LogicNode returns the AND or OR of the non-nil arguments.
func LogicNode(op pg.BoolExprType, args ...*pg.Node) *pg.Node {
	if args = slices.DeleteFunc(slices.Clone(args), func(n *pg.Node) bool { return n == nil }); len(args) == 1 {
		return args[0]
	}
	return &pg.Node{Node: &pg.Node_BoolExpr{BoolExpr: &pg.BoolExpr{Boolop: op, Args: args, Location: -1}}}
}

// StringNode returns one part of a qualified name.
func StringNode(s string) *pg.Node {
	return &pg.Node{Node: &pg.Node_String_{String_: &pg.String{Sval: s}}}
}
