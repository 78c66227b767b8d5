package sqlbind

import (
	"context"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/scoping"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

func (x *exprBinder) filterMV(f *pg.FuncCall) (plan.Expr, error) {
	list, err := x.expr(f.Args[0])
	if err != nil {
		return nil, err
	}
	keep, err := FilterMVFunc(plan.FilterMVPrefix+f.Args[1].GetAConst().GetSval().GetSval(), list.Type())
	if err != nil {
		return nil, typecheck.ErrorAt(err, int(f.Location))
	}
	return &plan.Call{Fn: keep, Args: []plan.Expr{list}, Typ: keep.Ret}, nil
}

// FilterMVFunc compiles the FILTERMV function whose name is plan.FilterMVPrefix followed by a
// predicate.
func FilterMVFunc(name string, list schema.Type) (*fn.Func, error) {
	if !list.List || list.More > 0 {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "the first argument of filterMv must be a multi-value column")
	}
	ctx := norm.FoldContext(&fn.Context{Context: context.Background(), Dialect: fn.Pinot})
	b := newBinder(ctx, &sql.Statement{}, plan.Options{Catalog: plan.EmptyCatalog{}, Dialect: fn.Pinot})
	element := &scoping.Item{Cols: []scoping.Column{{Name: "v", Expr: &plan.ColRef{Name: "v", Typ: list.Elem()}}}, ColsVisible: true}
	x := &exprBinder{binder: b, sc: &scoping.Scope{Items: []*scoping.Item{element}}, clause: "filterMv"}
	cond, err := x.quotedExpr(sqltree.TextNode(strings.TrimPrefix(name, plan.FilterMVPrefix), -1), func(n *pg.Node) (plan.Expr, error) {
		if bindsRepeatedly(n) {
			return nil, sqlerr.Unsupported("a subquery or nested filterMv in a filterMv predicate")
		}
		return x.condition(n, "filterMv")
	})
	if err != nil {
		return nil, err
	}
	if len(b.Params) > 0 || !norm.LeafSafe(cond, fn.Pinot) || plan.Contains(cond, func(e plan.Expr) bool { c, ok := e.(*plan.Call); return ok && c.Fn.Volatility != fn.Immutable }) {
		return nil, sqlerr.Unsupported("this filterMv predicate").WithHint("Use only the array element, constants and immutable functions.")
	}
	return norm.ElementFilterFunc(name, list, cond), nil
}

// bindsRepeatedly reports whether binding a predicate could take exponential time. FilterMVFunc has
// no statement context, so it could not be canceled.
func bindsRepeatedly(cond *pg.Node) (found bool) {
	sqltree.Walk(cond.ProtoReflect(), func(m protoreflect.Message) {
		switch n := m.Interface().(type) {
		case *pg.SubLink:
			found = true
		case *pg.FuncCall:
			found = found || sqltree.CalledName(n) == "filtermv"
		}
	})
	return found
}
