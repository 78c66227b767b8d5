package sqltree

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/query/window"
)

// NameParts returns the parts of a qualified name.
func NameParts(list []*pg.Node) []string {
	out := make([]string, 0, len(list))
	for _, n := range list {
		if s := n.GetString_(); s != nil {
			out = append(out, s.Sval)
		}
	}
	return out
}

// OperatorName returns the operator of a comparison with a subquery. For IN, which names no
// operator, it returns "=".
func OperatorName(s *pg.SubLink) string {
	if parts := NameParts(s.OperName); len(parts) > 0 {
		return parts[len(parts)-1]
	}
	return "="
}

// IsStar reports whether a node is t.*.
func IsStar(n *pg.Node) bool {
	c := n.GetColumnRef()
	return c != nil && c.Fields[len(c.Fields)-1].GetAStar() != nil
}

// Subscripts returns the leading subscripts of an indirection list.
func Subscripts(list []*pg.Node) (out []*pg.A_Indices) {
	for _, n := range list {
		s := n.GetAIndices()
		if s == nil {
			break
		}
		out = append(out, s)
	}
	return out
}

// UsedOperator is the operator of ORDER BY … USING, "" without one.
func UsedOperator(s *pg.SortBy) string {
	if s.SortbyDir != pg.SortByDir_SORTBY_USING {
		return ""
	}
	parts := NameParts(s.UseOp)
	return parts[len(parts)-1]
}

// IsDesc reports whether an ORDER BY item is descending.
func IsDesc(s *pg.SortBy) bool {
	return s.SortbyDir == pg.SortByDir_SORTBY_DESC || UsedOperator(s) == ">"
}

// NullsFirst reports whether NULLs sort first. By default they are the largest values, as in
// PostgreSQL.
func NullsFirst(s *pg.SortBy) bool {
	switch s.SortbyNulls {
	case pg.SortByNulls_SORTBY_NULLS_FIRST:
		return true
	case pg.SortByNulls_SORTBY_NULLS_LAST:
		return false
	}
	return IsDesc(s)
}

// SelectLoc is the position of the first output expression of a SELECT.
func SelectLoc(s *pg.SelectStmt) int { return TargetLoc(s, 0) }

// TargetLoc returns the position of output i of the leftmost SELECT, or -1.
func TargetLoc(s *pg.SelectStmt, i int) int {
	for s.GetLarg() != nil {
		s = s.Larg
	}
	if i < len(s.GetTargetList()) {
		return sql.NodeLoc(s.TargetList[i])
	}
	return -1
}

// ReturnsSet reports whether an expression calls a built-in set-returning function outside of its
// subqueries.
func ReturnsSet(n *pg.Node) bool {
	for n.GetTypeCast() != nil {
		n = n.GetTypeCast().Arg
	}
	if n.GetAConst() != nil || n.GetParamRef() != nil { // fast path for the typical values of an INSERT
		return false
	}
	return callsSet(n.ProtoReflect())
}

func callsSet(m protoreflect.Message) (found bool) {
	switch n := m.Interface().(type) {
	case *pg.SelectStmt, *pg.A_Const, *pg.TypeName:
		return false
	case *pg.FuncCall:
		parts := NameParts(n.Funcname)
		if builtins.ReturnsSet(parts[len(parts)-1]) {
			return true
		}
	}
	sql.EachChild(m, func(child protoreflect.Message) { found = found || callsSet(child) })
	return found
}

// LoneExpr returns x if s is just SELECT x, with one scalar expression and no FROM or similar
// clauses. Otherwise it returns nil.
func LoneExpr(s *pg.SelectStmt) *pg.Node {
	if s.Op > pg.SetOperation_SETOP_NONE || len(s.TargetList) != 1 || len(s.FromClause)+len(s.ValuesLists)+len(s.GroupClause)+len(s.DistinctClause) > 0 ||
		s.WhereClause != nil || s.HavingClause != nil || s.LimitCount != nil || s.LimitOffset != nil || s.WithClause != nil {
		return nil
	}
	e := s.TargetList[0].GetResTarget().GetVal()
	plain := true
	Walk(e.ProtoReflect(), func(m protoreflect.Message) {
		switch n := m.Interface().(type) {
		case *pg.A_Star:
			plain = false
		case *pg.FuncCall:
			name := strings.ToLower(n.Funcname[len(n.Funcname)-1].GetString_().GetSval())
			plain = plain && !agg.Exists(name) && !window.Exists(name) && !slices.ContainsFunc(builtins.Overloads(name), func(f *fn.Func) bool { return f.Set })
		}
	})
	if !plain {
		return nil
	}
	return e
}

// takesUnit lists the functions whose first argument is a time unit that may be unquoted, as in
// TIMESTAMPADD(DAY, 1, ts).
var takesUnit = map[string]bool{"timestampadd": true, "timestampdiff": true, "dateadd": true, "datediff": true}

// UnitArgument returns the argument of a call that may be a bare unit such as DAY, or nil.
func UnitArgument(f *pg.FuncCall) *pg.Node {
	if f != nil && len(f.Args) == 3 && takesUnit[strings.ReplaceAll(strings.ToLower(strings.Join(NameParts(f.Funcname), "")), "_", "")] {
		return f.Args[0]
	}
	return nil
}

// DottedName joins the parts of a reference to a nested record field into one name.
func DottedName(parts []sql.Ident) sql.Ident {
	id := parts[0]
	for _, p := range parts[1:] {
		id.Name += "." + p.Name
	}
	return id
}
