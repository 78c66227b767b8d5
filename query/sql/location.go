package sql

import (
	"math"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// NodeLoc returns the byte offset of a syntax node, -1 if it has none.
func NodeLoc(n *pg.Node) int {
	if n == nil {
		return -1
	}
	switch x := n.Node.(type) {
	case *pg.Node_AConst:
		return int(x.AConst.Location)
	case *pg.Node_ColumnRef:
		return int(x.ColumnRef.Location)
	case *pg.Node_AExpr:
		if x.AExpr.Lexpr != nil {
			if l := NodeLoc(x.AExpr.Lexpr); l >= 0 {
				return l
			}
		}
		return int(x.AExpr.Location)
	case *pg.Node_FuncCall:
		return int(x.FuncCall.Location)
	case *pg.Node_TypeCast:
		if l := NodeLoc(x.TypeCast.Arg); l >= 0 && l < int(x.TypeCast.Location) {
			return l
		}
		return int(x.TypeCast.Location)
	case *pg.Node_ParamRef:
		return int(x.ParamRef.Location)
	case *pg.Node_SubLink:
		return int(x.SubLink.Location)
	case *pg.Node_CaseExpr:
		return int(x.CaseExpr.Location)
	case *pg.Node_BoolExpr:
		return int(x.BoolExpr.Location)
	case *pg.Node_NullTest:
		return NodeLoc(x.NullTest.Arg)
	case *pg.Node_CoalesceExpr:
		return int(x.CoalesceExpr.Location)
	case *pg.Node_MinMaxExpr:
		return int(x.MinMaxExpr.Location)
	case *pg.Node_RowExpr:
		return int(x.RowExpr.Location)
	case *pg.Node_AArrayExpr:
		return int(x.AArrayExpr.Location)
	case *pg.Node_SqlvalueFunction:
		return int(x.SqlvalueFunction.Location)
	case *pg.Node_AIndirection:
		return NodeLoc(x.AIndirection.Arg)
	case *pg.Node_CollateClause:
		return NodeLoc(x.CollateClause.Arg)
	case *pg.Node_ResTarget:
		return int(x.ResTarget.Location)
	}
	return -1
}

// locationRanges caches the ranges of queries. Without it, examining each set operation of a chain would
// take quadratic time.
type locationRanges map[*pg.SelectStmt][2]int

// of returns the first and the last location in a syntax tree.
func (r locationRanges) of(m protoreflect.Message) (first, last int) {
	if node, ok := m.Interface().(*pg.SelectStmt); ok {
		if known, ok := r[node]; ok {
			return known[0], known[1]
		}
		defer func() { r[node] = [2]int{first, last} }()
	}
	first = math.MaxInt
	if fd := m.Descriptor().Fields().ByName("location"); fd != nil && m.Get(fd).Int() > 0 {
		first = int(m.Get(fd).Int())
		last = first
	}
	EachChild(m, func(child protoreflect.Message) {
		a, b := r.of(child)
		first, last = min(first, a), max(last, b)
	})
	return first, last
}
