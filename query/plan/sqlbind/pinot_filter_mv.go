package sqlbind

import (
	"cmp"
	"context"
	"errors"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

func (x *exprBinder) filterMV(f *pg.FuncCall) (plan.Expr, error) {
	list, err := x.expr(f.Args[0])
	if err != nil {
		return nil, err
	}
	keep, err := filterMVFunc(x.Ctx, plan.FilterMVPrefix+f.Args[1].GetAConst().GetSval().GetSval(), list.Type())
	if err != nil {
		return nil, typecheck.ErrorAt(err, int(f.Location))
	}
	return &plan.Call{Fn: keep, Args: []plan.Expr{list}, Typ: keep.Ret}, nil
}

// FilterMVFunc compiles the FILTERMV function whose name is plan.FilterMVPrefix followed by a
// predicate. Inside plan.Interruptible, it has the limits of that call.
func FilterMVFunc(name string, list schema.Type) (*fn.Func, error) {
	return filterMVFunc(cmp.Or(plan.Current(), &fn.Context{Context: context.Background()}), name, list)
}

// filterMVFunc uses only the cancellation and the memory account of limits, so that brokers and servers
// compile the same function.
func filterMVFunc(limits *fn.Context, name string, list schema.Type) (*fn.Func, error) {
	if !list.List || list.More > 0 {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "the first argument of filterMv must be a multi-value column")
	}
	ctx := &fn.Context{Context: limits.Context, Memory: limits.Memory, Throttle: limits.Throttle, Dialect: fn.Pinot}
	b := newBinder(ctx, &sql.Statement{}, plan.Options{Catalog: plan.EmptyCatalog{}, Dialect: fn.Pinot})
	element := &scopeItem{Cols: []scopeColumn{{Name: "v", Expr: &plan.ColRef{Name: "v", Typ: list.Elem()}}}, ColsVisible: true}
	x := &exprBinder{binder: b, sc: &scope{Items: []*scopeItem{element}}, clause: "filterMv"}
	cond, err := x.quotedExpr(sqltree.TextNode(strings.TrimPrefix(name, plan.FilterMVPrefix), -1), func(n *pg.Node) (plan.Expr, error) {
		if bindsRepeatedly(n) {
			return nil, sqlerr.Unsupported("a subquery or nested filterMv in a filterMv predicate")
		}
		return x.condition(n, "filterMv")
	})
	if err != nil {
		return nil, err
	}
	if len(b.Params) > 0 || !norm.LeafSafe(cond, fn.Pinot) ||
		plan.Contains(cond, func(e plan.Expr) bool { c, ok := e.(*plan.Call); return ok && c.Fn.Volatility != fn.Immutable }) {
		return nil, sqlerr.Unsupported("this filterMv predicate").WithHint("Use only the array element, constants and immutable functions.")
	}
	// plan.ChargeNode estimates the cost of compiling each copy on a server from the text alone.
	if int64(ConstantBytes(cond)) > sql.ParseBytes(name)+fn.SmallBytes {
		return nil, sqlerr.New(sqlerr.StatementTooComplex, "the constants in the filterMv predicate are too large")
	}
	return elementFilterFunc(name, list, cond), nil
}

// ConstantBytes returns the memory of the constants in e.
func ConstantBytes(e plan.Expr) (n int) {
	plan.Walk(e, func(e plan.Expr) bool {
		switch e := e.(type) {
		case *plan.Const:
			n += fn.ValueBytes(e.Value)
		case *plan.In:
			n += fn.ResultBytes(e.List)
		}
		return true
	})
	return n
}

// bindsRepeatedly reports whether binding a predicate could take exponential time. A server binds it
// without a memory limit.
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

// elementFilter evaluates a predicate once per distinct element of a batch.
type elementFilter struct {
	ctx    *fn.Context
	cond   plan.Expr
	passes map[string]bool
	key    []byte
}

func (k *elementFilter) keep(dst, elems *column.Vector) error {
	for i := range elems.N {
		v := elems.Value(i)
		k.key = column.AppendValueOf(k.key[:0], v)
		passes, known := k.passes[string(k.key)]
		if !known {
			if err := k.ctx.Canceled(); err != nil {
				return err
			}
			truth, err := norm.Evaluate(k.ctx, plan.OverLeaf(&plan.Leaf{Output: []plan.Expr{&plan.Const{Value: v}}}, k.cond), true)
			if errors.Is(err, norm.ErrNotConstant) {
				return sqlerr.Unsupported("this filterMv predicate").WithHint("The predicate must not compute large values.")
			} else if err != nil {
				return err
			}
			passes = !truth.Null && truth.I != 0
			k.passes[string(k.key)] = passes
		}
		if passes {
			dst.Append(v)
		}
	}
	return nil
}

// elementFilterFunc returns a function that keeps the elements of an array that satisfy cond, in
// which column 0 is the element. It evaluates cond by constant folding.
func elementFilterFunc(name string, list schema.Type, cond plan.Expr) *fn.Func {
	return &fn.Func{
		Name: name, Args: []schema.Type{list}, Ret: list,
		Eval: func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
			out.Reset(list)
			k := elementFilter{ctx: ctx, cond: cond, passes: map[string]bool{}}
			for i := range n {
				if v := args[0].Value(i); !v.Null && (sel == nil || sel.Get(i)) {
					if err := k.keep(out.Elems, v.List); err != nil {
						return err
					}
				}
				out.Offsets, out.N = append(out.Offsets, uint32(out.Elems.N)), out.N+1
			}
			return nil
		},
	}
}
