package sqltree

import (
	"cmp"
	"fmt"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// TargetName is the name of an output column without an alias, by PostgreSQL's
// rules; in the Pinot dialect expressions are named by their text, as Pinot
// does.
func (src Source) TargetName(n *pg.Node) string {
	if src.Pinot {
		if s, ok := src.pinotName(n); ok {
			return s
		}
	}
	if s, strength := src.FigureName(n); strength > 0 {
		return s
	}
	return NoName
}

// FigureName derives a column name from an expression, like PostgreSQL's FigureColname. The
// strength is 2 for a column or function, 1 for a type or construct, and 0 for no name.
func (src Source) FigureName(n *pg.Node) (string, int) {
	if n == nil {
		return "", 0
	}
	switch x := n.Node.(type) {
	case *pg.Node_ColumnRef:
		if parts := NameParts(x.ColumnRef.Fields); len(parts) > 0 {
			return parts[len(parts)-1], 2
		}
	case *pg.Node_AIndirection:
		for i := len(x.AIndirection.Indirection) - 1; i >= 0; i-- {
			if s := x.AIndirection.Indirection[i].GetString_(); s != nil {
				return s.Sval, 2
			}
		}
		return src.FigureName(x.AIndirection.Arg)
	case *pg.Node_FuncCall:
		parts := NameParts(x.FuncCall.Funcname)
		return parts[len(parts)-1], 2
	case *pg.Node_GroupingFunc:
		return "grouping", 2
	case *pg.Node_AExpr:
		if x.AExpr.Kind == pg.A_Expr_Kind_AEXPR_NULLIF {
			return "nullif", 2
		}
	case *pg.Node_TypeCast:
		if s, k := src.FigureName(x.TypeCast.Arg); k > 1 {
			return s, k
		}
		if parts := NameParts(x.TypeCast.TypeName.Names); len(parts) > 0 {
			return parts[len(parts)-1], 1
		}
	case *pg.Node_CollateClause:
		return src.FigureName(x.CollateClause.Arg)
	case *pg.Node_SubLink:
		return src.subLinkName(x.SubLink)
	case *pg.Node_CaseExpr:
		if s, k := src.FigureName(x.CaseExpr.Defresult); k > 1 {
			return s, k
		}
		return "case", 1
	case *pg.Node_AArrayExpr:
		return "array", 2
	case *pg.Node_RowExpr:
		return "row", 2
	case *pg.Node_CoalesceExpr:
		return "coalesce", 2
	case *pg.Node_MinMaxExpr:
		if x.MinMaxExpr.Op == pg.MinMaxOp_IS_LEAST {
			return "least", 2
		}
		return "greatest", 2
	case *pg.Node_SqlvalueFunction:
		if s, ok := ValueFunctions[x.SqlvalueFunction.Op]; ok {
			return s.name, 2
		}
	}
	return "", 0
}

func (src Source) subLinkName(s *pg.SubLink) (string, int) {
	switch s.SubLinkType {
	case pg.SubLinkType_EXISTS_SUBLINK:
		return "exists", 2
	case pg.SubLinkType_ARRAY_SUBLINK:
		return "array", 2
	case pg.SubLinkType_EXPR_SUBLINK:
		sel := s.Subselect.GetSelectStmt()
		for sel.GetLarg() != nil {
			sel = sel.Larg
		}
		if len(sel.GetValuesLists()) > 0 {
			return "column1", 2
		}
		if len(sel.GetTargetList()) > 0 {
			t := sel.TargetList[0].GetResTarget()
			if t.Name != "" {
				return t.Name, 2
			}
			return src.FigureName(t.Val)
		}
	}
	return "", 0
}

// pinotName returns the column name that Pinot derives from an expression, such as count(*) or
// sum(price). It returns false for expressions that it cannot format.
func (src Source) pinotName(n *pg.Node) (string, bool) {
	switch x := n.GetNode().(type) {
	case *pg.Node_ColumnRef:
		if v, ok := VirtualColumns[src.VirtualName(x.ColumnRef)]; ok {
			return v.name, true
		}
		if column, g, ok := src.TruncatedName(x.ColumnRef); ok {
			return "$" + column + "$" + g.String(), true
		}
		ids := src.Idents(x.ColumnRef)
		if len(ids) == 0 {
			return "", false
		}
		return ids[len(ids)-1].Name, true
	case *pg.Node_AConst:
		if x.AConst.Isnull {
			return "null", true
		}
		s := sql.ConstText(x.AConst)
		if x.AConst.GetSval() != nil || src.SingleStage {
			s = "'" + s + "'"
		}
		return s, true
	case *pg.Node_FuncCall:
		return src.pinotCallName(x.FuncCall)
	case *pg.Node_CaseExpr:
		if src.SingleStage {
			return src.pinotCaseName(x.CaseExpr), true
		}
	case *pg.Node_BoolExpr:
		if src.SingleStage {
			return src.pinotListName(logicWords[x.BoolExpr.Boolop], x.BoolExpr.Args)
		}
	case *pg.Node_TypeCast:
		arg, ok := src.pinotName(x.TypeCast.Arg)
		if ids := src.Stmt.Idents(int(x.TypeCast.TypeName.Location)); len(ids) == 1 && src.SingleStage {
			return "cast(" + arg + ",'" + strings.ToUpper(ids[0].Name) + "')", ok
		}
	case *pg.Node_AExpr:
		if x.AExpr.Kind == pg.A_Expr_Kind_AEXPR_OP && x.AExpr.Lexpr != nil {
			l, ok1 := src.pinotName(x.AExpr.Lexpr)
			r, ok2 := src.pinotName(x.AExpr.Rexpr)
			parts := NameParts(x.AExpr.Name)
			if word := operatorWords[parts[len(parts)-1]]; word != "" && src.SingleStage {
				return word + "(" + l + "," + r + ")", ok1 && ok2
			}
			return fmt.Sprintf("%s %s %s", l, parts[len(parts)-1], r), ok1 && ok2
		}
	}
	return "", false
}

// operatorWords maps operators to the function names that Pinot uses for them in column names.
var operatorWords = map[string]string{
	"+": "plus", "-": "minus", "*": "times", "/": "divide", "%": "mod", "=": "equals", "<>": "not_equals",
	">": "greater_than", ">=": "greater_than_or_equal", "<": "less_than", "<=": "less_than_or_equal",
}

var logicWords = map[pg.BoolExprType]string{pg.BoolExprType_AND_EXPR: "and", pg.BoolExprType_OR_EXPR: "or", pg.BoolExprType_NOT_EXPR: "not"}

// pinotListName prints expressions as the arguments of a function.
func (src Source) pinotListName(word string, args []*pg.Node) (string, bool) {
	list := make([]string, len(args))
	for i, a := range args {
		var ok bool
		if list[i], ok = src.pinotName(a); !ok {
			return "", false
		}
	}
	return word + "(" + strings.Join(list, ",") + ")", true
}

// pinotCaseName prints a CASE as a function of its conditions and results.
func (src Source) pinotCaseName(c *pg.CaseExpr) string {
	var args []*pg.Node
	for _, n := range c.Args {
		cond := n.GetCaseWhen().GetExpr()
		if c.Arg != nil {
			cond = &pg.Node{Node: &pg.Node_AExpr{AExpr: &pg.A_Expr{
				Kind:  pg.A_Expr_Kind_AEXPR_OP,
				Name:  []*pg.Node{StringNode("=")},
				Lexpr: c.Arg,
				Rexpr: cond,
			}}}
		}
		args = append(args, cond, n.GetCaseWhen().GetResult())
	}
	args = append(args, cmp.Or(c.Defresult, &pg.Node{Node: &pg.Node_AConst{AConst: &pg.A_Const{Isnull: true}}}))
	if name, ok := src.pinotListName("case", args); ok {
		return name
	}
	return "case"
}

func (src Source) pinotCallName(f *pg.FuncCall) (string, bool) {
	parts := NameParts(f.Funcname)
	if f.Over != nil || f.AggFilter != nil {
		return "", false
	}
	args := make([]string, 0, len(f.Args))
	if f.AggStar {
		args = append(args, "*")
	}
	for _, a := range f.Args {
		s, ok := src.pinotName(a)
		if !ok {
			return "", false
		}
		args = append(args, s)
	}
	name := parts[len(parts)-1]
	if src.SingleStage {
		name = fn.PinotName(name)
	}
	if f.AggDistinct {
		name = "distinct" + name
	}
	if len(args) > 1 && (strings.HasPrefix(name, "distinctcount") || name == "histogram") {
		args = args[:1]
	}
	if len(args) > 1 && strings.HasPrefix(name, "percentile") {
		// Pinot prints the percentile after a space and with a decimal point, as in percentile(x,
		// 95.0).
		p := strings.Trim(args[1], "'")
		if !strings.Contains(p, ".") {
			p += ".0"
		}
		args[1] = " " + p
	}
	return name + "(" + strings.Join(args, ",") + ")", true
}

// NoName is PostgreSQL's placeholder name for an output column without an alias or a derivable
// name.
const NoName = "?column?"

// valueFunction describes a keyword such as CURRENT_DATE: its output column name, the function to
// call, and an optional type to cast the result to.
type valueFunction struct{ name, Call, Cast string }

// ValueFunctions describes the keywords that are function calls, such as CURRENT_DATE.
var ValueFunctions = map[pg.SQLValueFunctionOp]valueFunction{
	pg.SQLValueFunctionOp_SVFOP_CURRENT_DATE:        {"current_date", "now", "date"},
	pg.SQLValueFunctionOp_SVFOP_CURRENT_TIMESTAMP:   {"current_timestamp", "now", ""},
	pg.SQLValueFunctionOp_SVFOP_LOCALTIMESTAMP:      {"localtimestamp", "now", "timestamp"},
	pg.SQLValueFunctionOp_SVFOP_CURRENT_TIME:        {"current_time", "now", "timetz"},
	pg.SQLValueFunctionOp_SVFOP_CURRENT_TIME_N:      {"current_time", "now", "timetz"},
	pg.SQLValueFunctionOp_SVFOP_CURRENT_TIMESTAMP_N: {"current_timestamp", "now", "timestamptz"},
	pg.SQLValueFunctionOp_SVFOP_LOCALTIMESTAMP_N:    {"localtimestamp", "now", "timestamp"},
	pg.SQLValueFunctionOp_SVFOP_LOCALTIME_N:         {"localtime", "now", "time"},
	pg.SQLValueFunctionOp_SVFOP_LOCALTIME:           {"localtime", "now", "time"},
	pg.SQLValueFunctionOp_SVFOP_CURRENT_USER:        {"current_user", "current_user", ""},
	pg.SQLValueFunctionOp_SVFOP_USER:                {"user", "current_user", ""},
	pg.SQLValueFunctionOp_SVFOP_CURRENT_ROLE:        {"current_role", "current_user", ""},
	pg.SQLValueFunctionOp_SVFOP_SESSION_USER:        {"session_user", "session_user", ""},
	pg.SQLValueFunctionOp_SVFOP_CURRENT_CATALOG:     {"current_catalog", "current_database", ""},
	pg.SQLValueFunctionOp_SVFOP_CURRENT_SCHEMA:      {"current_schema", "current_schema", ""},
}
