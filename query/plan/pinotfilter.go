package plan

import (
	"context"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// filterMVPrefix starts the function name of FILTERMV(list, 'v > 1'). The predicate's source text
// follows, so that a server can rebuild the function from its name.
const filterMVPrefix = "elements where "

func (x *exprBinder) filterMV(f *pg.FuncCall) (Expr, error) {
	list, err := x.expr(f.Args[0])
	if err != nil {
		return nil, err
	}
	keep, err := filterMVFunc(filterMVPrefix+f.Args[1].GetAConst().GetSval().GetSval(), list.Type())
	if err != nil {
		return nil, errorAt(err, int(f.Location))
	}
	return &Call{Fn: keep, Args: []Expr{list}, Typ: keep.Ret}, nil
}

// filterMVFunc compiles the FILTERMV function whose name is plan.FilterMVPrefix followed by a
// predicate.
func filterMVFunc(name string, list schema.Type) (*fn.Func, error) {
	if !list.List || list.More > 0 {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "the first argument of filterMv must be a multi-value column")
	}
	ctx := foldContext(&fn.Context{Context: context.Background(), Dialect: fn.Pinot})
	b := newBinder(ctx, &sql.Statement{}, Options{Catalog: EmptyCatalog{}, Dialect: fn.Pinot})
	element := &nsItem{cols: []nsCol{{"v", &ColRef{Name: "v", Typ: list.Elem()}}}, colsVisible: true}
	x := &exprBinder{binder: b, sc: &scope{items: []*nsItem{element}}, clause: "filterMv"}
	cond, err := x.quotedExpr(textNode(strings.TrimPrefix(name, filterMVPrefix), -1), func(n *pg.Node) (Expr, error) {
		if bindsRepeatedly(n) {
			return nil, sqlerr.Unsupported("a subquery or nested filterMv in a filterMv predicate")
		}
		return x.condition(n, "filterMv")
	})
	if err != nil {
		return nil, err
	}
	if len(b.params) > 0 || !leafSafe(cond, fn.Pinot) || contains(cond, func(e Expr) bool { c, ok := e.(*Call); return ok && c.Fn.Volatility != fn.Immutable }) {
		return nil, sqlerr.Unsupported("a filterMv predicate that depends on anything other than the array element")
	}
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
	}, nil
}

// bindsRepeatedly reports whether binding a predicate could take exponential time. filterMVFunc has
// no statement context, so it could not be canceled.
func bindsRepeatedly(cond *pg.Node) (found bool) {
	walkSyntax(cond.ProtoReflect(), func(m protoreflect.Message) {
		switch n := m.Interface().(type) {
		case *pg.SubLink:
			found = true
		case *pg.FuncCall:
			found = found || calledName(n) == "filtermv"
		}
	})
	return found
}

// elementFilter evaluates a predicate once per distinct element of a batch.
type elementFilter struct {
	ctx    *fn.Context
	cond   Expr
	passes map[string]bool
	key    []byte
}

func (k *elementFilter) keep(dst, elems *column.Vector) error {
	for i := range elems.N {
		v := elems.Value(i)
		k.key = column.AppendValueOf(k.key[:0], v)
		passes, known := k.passes[string(k.key)]
		if !known {
			truth, err := evaluate(k.ctx, overLeaf(&Leaf{Output: []Expr{&Const{Value: v}}}, k.cond), true)
			if err != nil {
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
