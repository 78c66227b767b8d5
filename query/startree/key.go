package startree

import (
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// metricKey returns the canonical form of an aggregate call, such as `sum($12 bigint)`. Columns appear by
// ID, which survives renames, and functions and constants include their types. Calls with equal
// keys produce the same states from the same rows. ok is false if a star-tree cannot store the
// aggregate.
func metricKey(call *plan.AggCall, cols []plan.LeafCol) (key string, ok bool) {
	p := keyPrinter{cols: cols, ok: !call.Spec.OrderSensitive() && len(call.OrderBy) == 0}
	p.b.WriteString(call.Spec.Name)
	if call.Spec.Distinct {
		p.b.WriteString(" distinct")
	}
	p.arguments(call.Args)
	for _, v := range call.Spec.Params {
		p.expr(&plan.Const{Value: v})
	}
	return p.b.String(), p.ok
}

// argKey returns the canonical form (see metricKey) of the aggregate call name(arg).
func argKey(name string, arg plan.Expr, cols []plan.LeafCol) (key string, ok bool) {
	p := keyPrinter{cols: cols, ok: true}
	p.b.WriteString(name)
	p.arguments([]plan.Expr{arg})
	return p.b.String(), p.ok
}

// dimensionKey returns the canonical form (see metricKey) of a computed dimension.
func dimensionKey(e plan.Expr, cols []plan.LeafCol) (key string, ok bool) {
	return argKey("$", e, cols)
}

// CountKey is the key of count(*), which every tree holds.
const CountKey = "count()"

type keyPrinter struct {
	b    strings.Builder
	cols []plan.LeafCol
	ok   bool
}

// arguments prints the outermost expressions of a key.
func (p *keyPrinter) arguments(args []plan.Expr) {
	for _, a := range args {
		p.ok = p.ok && norm.Reproducible(a)
	}
	p.list(args)
}

func (p *keyPrinter) operator(name string, e plan.Expr) {
	var operands []plan.Expr
	plan.EachChild(e, func(c plan.Expr) { operands = append(operands, c) })
	p.b.WriteString(name)
	p.list(operands)
}

func (p *keyPrinter) list(args []plan.Expr) {
	p.b.WriteByte('(')
	for i, a := range args {
		if i > 0 {
			p.b.WriteString(", ")
		}
		p.expr(a)
	}
	p.b.WriteByte(')')
}

func (p *keyPrinter) expr(e plan.Expr) {
	switch e := e.(type) {
	case *plan.ColRef:
		if e.Index >= len(p.cols) || p.cols[e.Index].Pseudo != "" {
			p.ok = false
			return
		}
		fmt.Fprintf(&p.b, "$%d %s", p.cols[e.Index].ID, e.Typ)
	case *plan.Const:
		fmt.Fprintf(&p.b, "%s::%s", plan.ExprString(e), e.Value.Type)
	case *plan.Cast:
		p.b.WriteString("cast(")
		p.expr(e.Arg)
		fmt.Fprintf(&p.b, " as %s)", e.Typ)
	case *plan.Call:
		p.ok = p.ok && !norm.ReadsSettings(e) // the dialect is one of them
		if e.Fn.PinotOnly {
			p.b.WriteString("pinot.")
		}
		p.b.WriteString(e.Fn.Name)
		p.list(e.Args)
		fmt.Fprintf(&p.b, "::%s", e.Typ)
	case *plan.And:
		p.operator("and", e)
	case *plan.Or:
		p.operator("or", e)
	case *plan.Not:
		p.operator("not", e)
	case *plan.IsNull:
		p.operator(fmt.Sprint("is null ", !e.Negated), e)
	case *plan.In:
		p.operator(fmt.Sprint("in ", !e.Negated, e.HasNull), e)
		p.ok = p.ok && e.List.N <= maxComputedNodes
		for i := 0; i < e.List.N && p.ok; i++ {
			p.expr(&plan.Const{Value: e.List.Value(i)})
		}
	case *plan.Case:
		p.operator("case "+e.Typ.String(), e)
	case *plan.Array:
		p.operator("array "+e.Typ.String(), e)
	default:
		p.ok = false
	}
}
