package sqlbind

import (
	"cmp"
	"fmt"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/sql"
)

// targetName is the name of an output column without an alias, by PostgreSQL's
// rules; in the Pinot dialect expressions are named by their text, as Pinot
// does.
func (src source) targetName(n *pg.Node) string {
	if src.pinot {
		if s, ok := src.pinotName(n); ok {
			return s
		}
	}
	if s, strength := src.figureName(n); strength > 0 {
		return s
	}
	return logical.NoName
}

// figureName derives a column name from an expression, like PostgreSQL's FigureColname. The
// strength is 2 for a column or function, 1 for a type or construct, and 0 for no name.
func (src source) figureName(n *pg.Node) (string, int) {
	if n == nil {
		return "", 0
	}
	switch x := n.Node.(type) {
	case *pg.Node_ColumnRef:
		if parts := sqltree.NameParts(x.ColumnRef.Fields); len(parts) > 0 {
			return parts[len(parts)-1], 2
		}
	case *pg.Node_AIndirection:
		for i := len(x.AIndirection.Indirection) - 1; i >= 0; i-- {
			if s := x.AIndirection.Indirection[i].GetString_(); s != nil {
				return s.Sval, 2
			}
		}
		return src.figureName(x.AIndirection.Arg)
	case *pg.Node_FuncCall:
		parts := sqltree.NameParts(x.FuncCall.Funcname)
		return parts[len(parts)-1], 2
	case *pg.Node_GroupingFunc:
		return "grouping", 2
	case *pg.Node_AExpr:
		if x.AExpr.Kind == pg.A_Expr_Kind_AEXPR_NULLIF {
			return "nullif", 2
		}
	case *pg.Node_TypeCast:
		if s, k := src.figureName(x.TypeCast.Arg); k > 1 {
			return s, k
		}
		if parts := sqltree.NameParts(x.TypeCast.TypeName.Names); len(parts) > 0 {
			return parts[len(parts)-1], 1
		}
	case *pg.Node_CollateClause:
		return src.figureName(x.CollateClause.Arg)
	case *pg.Node_SubLink:
		return src.subLinkName(x.SubLink)
	case *pg.Node_CaseExpr:
		if s, k := src.figureName(x.CaseExpr.Defresult); k > 1 {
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
		if s, ok := valueFunctions[x.SqlvalueFunction.Op]; ok {
			return s.name, 2
		}
	}
	return "", 0
}

func (src source) subLinkName(s *pg.SubLink) (string, int) {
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
			return src.figureName(t.Val)
		}
	}
	return "", 0
}

// pinotName prints simple expressions as Pinot's header does: count(*),
// sum(price).
func (src source) pinotName(n *pg.Node) (string, bool) {
	switch x := n.GetNode().(type) {
	case *pg.Node_ColumnRef:
		if v, ok := virtualColumns[src.virtualName(x.ColumnRef)]; ok {
			return v.name, true
		}
		if column, g, ok := src.truncatedName(x.ColumnRef); ok {
			return "$" + column + "$" + g.String(), true
		}
		ids := src.idents(x.ColumnRef)
		if len(ids) == 0 {
			return "", false
		}
		return ids[len(ids)-1].Name, true
	case *pg.Node_AConst:
		if x.AConst.Isnull {
			return "null", true
		}
		s := sql.ConstText(x.AConst)
		if x.AConst.GetSval() != nil || src.singleStage {
			s = "'" + s + "'"
		}
		return s, true
	case *pg.Node_FuncCall:
		return src.pinotCallName(x.FuncCall)
	case *pg.Node_CaseExpr:
		if src.singleStage {
			return src.pinotCaseName(x.CaseExpr), true
		}
	case *pg.Node_BoolExpr:
		if src.singleStage {
			return src.pinotListName(logicWords[x.BoolExpr.Boolop], x.BoolExpr.Args)
		}
	case *pg.Node_TypeCast:
		arg, ok := src.pinotName(x.TypeCast.Arg)
		if ids := src.stmt.Idents(int(x.TypeCast.TypeName.Location)); len(ids) == 1 && src.singleStage {
			return "cast(" + arg + ",'" + strings.ToUpper(ids[0].Name) + "')", ok
		}
	case *pg.Node_AExpr:
		if x.AExpr.Kind == pg.A_Expr_Kind_AEXPR_OP && x.AExpr.Lexpr != nil {
			l, ok1 := src.pinotName(x.AExpr.Lexpr)
			r, ok2 := src.pinotName(x.AExpr.Rexpr)
			parts := sqltree.NameParts(x.AExpr.Name)
			if word := operatorWords[parts[len(parts)-1]]; word != "" && src.singleStage {
				return word + "(" + l + "," + r + ")", ok1 && ok2
			}
			return fmt.Sprintf("%s %s %s", l, parts[len(parts)-1], r), ok1 && ok2
		}
	}
	return "", false
}

// operatorWords are the functions by which Pinot's header names operators.
var operatorWords = map[string]string{
	"+": "plus", "-": "minus", "*": "times", "/": "divide", "%": "mod", "=": "equals", "<>": "not_equals",
	">": "greater_than", ">=": "greater_than_or_equal", "<": "less_than", "<=": "less_than_or_equal",
}

var logicWords = map[pg.BoolExprType]string{pg.BoolExprType_AND_EXPR: "and", pg.BoolExprType_OR_EXPR: "or", pg.BoolExprType_NOT_EXPR: "not"}

// pinotListName prints expressions as the arguments of a function.
func (src source) pinotListName(word string, args []*pg.Node) (string, bool) {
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
func (src source) pinotCaseName(c *pg.CaseExpr) string {
	var args []*pg.Node
	for _, n := range c.Args {
		cond := n.GetCaseWhen().GetExpr()
		if c.Arg != nil {
			cond = &pg.Node{Node: &pg.Node_AExpr{AExpr: &pg.A_Expr{Kind: pg.A_Expr_Kind_AEXPR_OP, Name: []*pg.Node{sqltree.StringNode("=")}, Lexpr: c.Arg, Rexpr: cond}}}
		}
		args = append(args, cond, n.GetCaseWhen().GetResult())
	}
	args = append(args, cmp.Or(c.Defresult, &pg.Node{Node: &pg.Node_AConst{AConst: &pg.A_Const{Isnull: true}}}))
	if name, ok := src.pinotListName("case", args); ok {
		return name
	}
	return "case"
}

func (src source) pinotCallName(f *pg.FuncCall) (string, bool) {
	parts := sqltree.NameParts(f.Funcname)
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
	if src.singleStage {
		name = fn.PinotName(name)
	}
	if f.AggDistinct {
		name = "distinct" + name
	}
	if len(args) > 1 && (strings.HasPrefix(name, "distinctcount") || name == "histogram") {
		args = args[:1]
	}
	if len(args) > 1 && strings.HasPrefix(name, "percentile") { // Pinot prints a space and then a DOUBLE
		p := strings.Trim(args[1], "'")
		if !strings.Contains(p, ".") {
			p += ".0"
		}
		args[1] = " " + p
	}
	return name + "(" + strings.Join(args, ",") + ")", true
}

// idents recovers the original case and quoting of a column reference from the query text.
func (src source) idents(c *pg.ColumnRef) []sql.Ident {
	parts := sqltree.NameParts(c.Fields)
	ids := src.stmt.Idents(int(c.Location))
	if !src.sameNames(ids, parts) {
		ids = make([]sql.Ident, len(parts))
		for i, p := range parts {
			ids[i] = sql.Ident{Name: p, Quoted: true}
		}
	}
	if src.pinot {
		for i := range ids {
			ids[i].Quoted = false
		}
	}
	return ids
}

// sameNames reports whether identifiers scanned from the query text agree with the syntax tree.
func (src source) sameNames(ids []sql.Ident, parts []string) bool {
	if len(ids) != len(parts) {
		return false
	}
	for i, id := range ids {
		name := id.Name
		if !id.Quoted {
			name = strings.ToLower(name)
		}
		if !strings.HasPrefix(name, parts[i]) && !strings.EqualFold(name, parts[i]) {
			return false
		}
	}
	return true
}
