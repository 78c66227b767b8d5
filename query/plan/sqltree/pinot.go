package sqltree

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
)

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

// fillsGaps reports whether a SELECT, or a subquery in its FROM clause, calls Pinot's GAPFILL.
func fillsGaps(s *pg.SelectStmt) bool {
	for _, t := range s.GetTargetList() {
		if slices.Contains(NameParts(t.GetResTarget().GetVal().GetFuncCall().GetFuncname()), "gapfill") {
			return true
		}
	}
	return len(s.GetFromClause()) == 1 && fillsGaps(s.FromClause[0].GetRangeSubselect().GetSubquery().GetSelectStmt())
}

// PinotTypeOf adjusts the target type of a cast: Pinot's FLOAT has 32 bits.
func (src Source) PinotTypeOf(t schema.Type, tn *pg.TypeName) schema.Type {
	if ids := src.Stmt.Idents(int(tn.Location)); t == schema.Float64 && len(ids) == 1 && strings.EqualFold(ids[0].Name, "float") {
		return schema.Float32
	}
	return t
}

// VirtualColumns maps Pinot's virtual columns to pseudocolumns.
var VirtualColumns = map[string]struct {
	name, Pseudo string
	Typ          schema.Type
}{
	"segmentname": {"$segmentName", "_segment", schema.Text},
	"docid":       {"$docId", "_row", schema.Int32},
	"partitionid": {"$partitionId", "_partition", schema.Text},
}

// VirtualName returns the name of a $column without the $, or "" for other columns. In an unquoted
// name, the $ was replaced with an underscore before parsing.
func (src Source) VirtualName(c *pg.ColumnRef) string {
	if column, g, ok := src.TruncatedName(c); ok {
		return strings.ToLower(column + "$" + g.String())
	}
	name := c.Fields[len(c.Fields)-1].GetString_().GetSval()
	if !src.Pinot || len(name) < 2 || name[0] != '$' && !(name[0] == '_' && src.Stmt.DollarAt(int(c.Location))) {
		return ""
	}
	return strings.ToLower(name[1:])
}

// TruncatedName recognises $ts$DAY, which is the column ts truncated to days.
func (src Source) TruncatedName(c *pg.ColumnRef) (column string, g schema.Granularity, ok bool) {
	name := c.Fields[len(c.Fields)-1].GetString_().GetSval()
	if !src.Pinot || len(name) < 2 || name[0] != '$' && name[0] != '_' || !strings.Contains(name[1:], "$") {
		return "", 0, false
	}
	ids := src.Idents(c) // recover the original case, because the parser lowercases unquoted names
	return schema.ParseTruncated("$" + ids[len(ids)-1].Name[1:])
}
