package fragcodec

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// stageExpr appends e if it is one of the expressions that a stage can evaluate but a leaf cannot, and reports
// whether it is.
func (enc *encoder) stageExpr(e plan.Expr) bool {
	switch e := e.(type) {
	case *plan.Subquery:
		enc.byte(tagSubquery)
		enc.byte(byte(e.Kind))
		enc.bool(e.Correlated)
		enc.typ(e.Typ)
		enc.subplan(e.Plan)
		if enc.optional(e.Arg); e.Arg != nil {
			enc.string(e.Op.Name)
		}
	case *plan.Let:
		enc.byte(tagLet)
		enc.expr(e.Value)
		enc.variables = append(enc.variables, e.Var)
		enc.expr(e.Body)
		enc.variables = enc.variables[:len(enc.variables)-1]
	case *plan.Variable:
		i := slices.Index(enc.variables, e)
		enc.byte(tagVariable)
		enc.uvarint(uint64(i))
		return i >= 0
	default:
		return false
	}
	return true
}

// subplan appends the plan of a subquery, or the right side of a lateral join.
func (enc *encoder) subplan(n plan.Node) {
	variables := enc.variables
	enc.level, enc.variables = enc.level+1, nil
	enc.node(n)
	enc.level, enc.variables = enc.level-1, variables
}

func (enc *encoder) materialize(n *plan.Materialize) {
	enc.byte(tagMaterialize)
	enc.node(n.Input)
	enc.exprs(n.Keys)
	enc.optional(n.Order)
	enc.exprs(n.Values)
	enc.optional(n.Low)
	enc.optional(n.High)
}

func (d *decoder) stageExpr(tag byte) plan.Expr {
	switch {
	case !d.inStage:
		d.fail("expression tag %d is valid only in a stage", tag)
	case tag == tagSubquery:
		return d.subquery()
	case tag == tagLet:
		e := &plan.Let{Value: d.expr()}
		e.Var = &plan.Variable{Typ: e.Value.Type()}
		d.variables = append(d.variables, e.Var)
		e.Body = d.expr()
		d.variables = d.variables[:len(d.variables)-1]
		return e
	default:
		if i := d.uvarint(); i < uint64(len(d.variables)) {
			return d.variables[i]
		}
		d.fail("a variable is used outside its scope")
	}
	return plan.NullExpr
}

func (d *decoder) subquery() plan.Expr {
	q := &plan.Subquery{Kind: plan.SubqueryKind(d.byte()), Correlated: d.bool(), Typ: d.typ(), Plan: d.subplan(d.cols), Arg: d.optional()}
	cols, valid := q.Plan.Columns(), false
	switch _, isPort := q.Plan.(*plan.Redistribute); {
	case d.err != nil || isPort: // only a Materialize can read a port repeatedly
	case q.Kind == plan.SubqueryExists:
		valid = q.Arg == nil && q.Typ == schema.Bool
	case len(cols) == 0:
	case q.Kind == plan.SubqueryScalar:
		valid = q.Arg == nil && q.Typ.Kind() == cols[0].Type.Kind()
	case q.Kind == plan.SubqueryArray:
		valid = q.Arg == nil && q.Typ.List
	case (q.Kind == plan.SubqueryAny || q.Kind == plan.SubqueryAll) && q.Arg != nil:
		op, err := d.resolve(d.string(), []schema.Type{q.Arg.Type(), cols[0].Type})
		q.Op, valid = op, err == nil && op.Ret == schema.Bool && !op.NeedsSession && q.Typ == schema.Bool
	}
	if !valid {
		d.fail("invalid subquery of kind %d", q.Kind)
		return plan.NullExpr
	}
	return q
}

// subplan decodes a plan whose outer references read the given columns.
func (d *decoder) subplan(outer []plan.LeafCol) plan.Node {
	cols, enclosing, variables := d.cols, d.outer, d.variables
	d.outer, d.variables = append(d.outer, outer), nil
	n := d.node()
	d.cols, d.outer, d.variables = cols, enclosing, variables
	return n
}

func (d *decoder) materialize() plan.Node {
	n := &plan.Materialize{Input: d.input(), Keys: d.exprs(), Order: d.optional()}
	d.cols = nil
	n.Values, n.Low, n.High = d.exprs(), d.optional(), d.optional()
	matches := func(key, value plan.Expr) bool {
		return value == nil || key != nil && plan.SameOrder(key.Type(), value.Type())
	}
	if d.err != nil || !slices.EqualFunc(n.Keys, n.Values, matches) || !matches(n.Order, n.Low) || !matches(n.Order, n.High) {
		d.fail("the values of a search do not match its keys")
		return invalidNode
	}
	return n
}
