package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

// sharedKey is a GROUP BY expression whose repetitions cannot be recognized after binding: two volatile
// calls are never equal, and subqueries and SQL functions bind to new relations each time. Every
// repetition of the key after aggregation is therefore bound to the same expression.
type sharedKey struct {
	syntax *pg.Node
	expr   Expr // nil until the first occurrence is bound
}

// findSharedKeys finds the shared keys in GROUP BY, before the select list is bound.
func (sb *selectBinder) findSharedKeys(items []*pg.Node) {
	for _, n := range items {
		switch item := n.Node.(type) {
		case *pg.Node_ColumnRef, *pg.Node_AConst:
		case *pg.Node_GroupingSet:
			sb.findSharedKeys(item.GroupingSet.Content)
		case *pg.Node_RowExpr:
			sb.findSharedKeys(item.RowExpr.Args)
		default:
			if sb.needsSharing(n) {
				sb.sharedKeys = append(sb.sharedKeys, sharedKey{syntax: n})
			}
		}
	}
}

func (sb *selectBinder) needsSharing(n *pg.Node) (found bool) {
	walkSyntax(n.ProtoReflect(), func(m protoreflect.Message) {
		switch call := m.Interface().(type) {
		case *pg.SubLink:
			found = true
		case *pg.FuncCall:
			name := lower(call.Funcname[len(call.Funcname)-1].GetString_().GetSval())
			found = found || len(sb.exprs("GROUP BY").userFunctions(call)) > 0 ||
				slices.ContainsFunc(builtins.Overloads(name), func(f *fn.Func) bool { return f.Volatility == fn.Volatile })
		}
	})
	return found
}

// sharedKey returns the group key that n repeats, nil if there is none or if n is evaluated before
// aggregation.
func (x *exprBinder) sharedKey(n *pg.Node) *sharedKey {
	if x.sel == nil || n == nil || x.inAgg || !x.aggs && x.clause != "GROUP BY" {
		return nil
	}
	for i := range x.sel.sharedKeys {
		if key := &x.sel.sharedKeys[i]; x.sameExpr(key.syntax, n) {
			return key
		}
	}
	return nil
}
