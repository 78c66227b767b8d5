package plan

import (
	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// withSumFallback binds an aggregate, and emulates two overloads that have no implementation:
// avg(interval) as sum / count, and sum(money) through numeric.
func (x *exprBinder) withSumFallback(f *pg.FuncCall, name string, bind func(*pg.FuncCall, string) (Expr, error)) (Expr, error) {
	e, err := bind(f, name)
	if err == nil || name != "avg" && name != "sum" || len(f.Args) != 1 {
		return e, err
	}
	if code := sqlerr.Code(err); code != sqlerr.UndefinedFunction && code != sqlerr.FeatureNotSupported {
		return nil, err
	}
	in := *x
	in.inAgg, in.sets, in.windows, in.outputs = f.Over == nil, false, false, false
	arg, other := in.expr(f.Args[0])
	if other != nil {
		return nil, err
	}
	like := func(name string, arg *pg.Node) *pg.Node {
		c := proto.Clone(f).(*pg.FuncCall)
		c.Funcname, c.Args = []*pg.Node{{Node: &pg.Node_String_{String_: &pg.String{Sval: name}}}}, []*pg.Node{arg}
		return &pg.Node{Node: &pg.Node_FuncCall{FuncCall: c}}
	}
	cast := func(n *pg.Node, to string) *pg.Node {
		t := &pg.TypeName{Names: []*pg.Node{{Node: &pg.Node_String_{String_: &pg.String{Sval: to}}}}, Typemod: -1, Location: f.Location}
		return &pg.Node{Node: &pg.Node_TypeCast{TypeCast: &pg.TypeCast{Arg: n, TypeName: t, Location: f.Location}}}
	}
	switch t := arg.Type(); {
	case name == "avg" && t == schema.Interval:
		op := []*pg.Node{{Node: &pg.Node_String_{String_: &pg.String{Sval: "/"}}}}
		return x.expr(&pg.Node{Node: &pg.Node_AExpr{AExpr: &pg.A_Expr{
			Kind: pg.A_Expr_Kind_AEXPR_OP, Name: op, Lexpr: like("sum", f.Args[0]), Rexpr: like("count", f.Args[0]), Location: f.Location,
		}}})
	case name == "sum" && t.ID == schema.TypeMoney && !t.List:
		return x.expr(cast(like("sum", cast(f.Args[0], "numeric")), "money"))
	}
	return nil, err
}
