package fragcodec

import (
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Tags of operators in a stage. Numbers are never reused.
const (
	tagRedistribute byte = iota + 1
	tagMergeAgg
	tagAggregate
	tagFilter
	tagProject
	tagSort
	tagDistinct
	tagJoin
	tagWindow
)

// maxNodeDepth bounds the nesting of decoded operators.
const maxNodeDepth = 500

// node appends an operator of a stage: its tag, its inputs, and then its fields. Column names are
// omitted.
func (enc *encoder) node(n plan.Node) {
	switch n := n.(type) {
	case *plan.Redistribute:
		enc.byte(tagRedistribute)
		enc.uvarint(uint64(n.Port))
		enc.uvarint(uint64(len(n.Out)))
		for _, c := range n.Out {
			enc.typ(c.Type)
		}
	case *plan.MergeAgg:
		enc.byte(tagMergeAgg)
		enc.node(n.Input)
		enc.uvarint(uint64(n.Groups))
		enc.specs(n.Aggs)
	case *plan.Aggregate:
		enc.byte(tagAggregate)
		enc.node(n.Input)
		enc.exprs(n.GroupBy)
		enc.aggs(n.Aggs)
		enc.bool(n.Partial)
	case *plan.Filter:
		enc.byte(tagFilter)
		enc.node(n.Input)
		enc.expr(n.Cond)
	case *plan.Project:
		enc.byte(tagProject)
		enc.node(n.Input)
		enc.exprs(n.Exprs)
	case *plan.Sort:
		enc.byte(tagSort)
		enc.node(n.Input)
		enc.keys(n.Keys)
		enc.varint(n.Limit)
	case *plan.Distinct:
		enc.byte(tagDistinct)
		enc.node(n.Input)
	case *plan.Join:
		enc.join(n)
	case *plan.Window:
		enc.window(n)
	default:
		enc.err = fmt.Errorf("plan: cannot encode operator %T in a stage", n)
	}
}

// specs appends aggregates without their arguments, which merging does not need.
func (enc *encoder) specs(aggs []plan.AggCall) {
	bare := make([]plan.AggCall, len(aggs))
	for i := range aggs {
		bare[i].Spec = aggs[i].Spec
	}
	enc.aggs(bare)
}

func (enc *encoder) join(n *plan.Join) {
	enc.byte(tagJoin)
	enc.node(n.Left)
	enc.node(n.Right)
	enc.byte(byte(n.Kind))
	enc.bool(n.BuildLeft)
	enc.exprs(n.LeftKeys)
	enc.exprs(n.RightKeys)
	enc.optional(n.Residual)
	enc.bool(n.Asof != nil)
	if n.Asof != nil {
		enc.string(n.Asof.Op)
		enc.expr(n.Asof.Left)
		enc.expr(n.Asof.Right)
	}
}

// invalidNode is the placeholder that is returned after a decoding error.
var invalidNode = &plan.Values{}

func (d *decoder) node() plan.Node {
	if d.depth++; d.depth > maxNodeDepth {
		d.fail("operators are nested too deeply")
	}
	defer func() { d.depth-- }()
	if d.err != nil {
		return invalidNode
	}
	switch tag := d.byte(); tag {
	case tagRedistribute:
		r := &plan.Redistribute{Port: int(d.uint32())}
		for range d.length(1) {
			r.Out = append(r.Out, plan.OutCol{Type: d.typ()})
		}
		return r
	case tagMergeAgg:
		return d.mergeAgg()
	case tagAggregate:
		return d.aggregate()
	case tagFilter:
		f := &plan.Filter{Input: d.input()}
		f.Cond = d.boolean()
		return f
	case tagProject:
		p := &plan.Project{Input: d.input()}
		p.Exprs = d.exprs()
		p.Out = typesAsColumns(p.Exprs)
		return p
	case tagSort:
		return &plan.Sort{Input: d.input(), Keys: d.keys(), Limit: d.varint()}
	case tagDistinct:
		return &plan.Distinct{Input: d.input()}
	case tagJoin:
		return d.joinNode()
	case tagWindow:
		return d.window()
	default:
		d.fail("unknown operator tag %d", tag)
		return invalidNode
	}
}

// input decodes an operator's input, and makes the input's columns the scope for decoding the
// operator's expressions.
func (d *decoder) input() plan.Node {
	n := d.node()
	if d.err == nil {
		d.cols = inputCols(n)
	}
	return n
}

func typesAsColumns(exprs []plan.Expr) []plan.OutCol {
	out := make([]plan.OutCol, len(exprs))
	for i, e := range exprs {
		out[i].Type = e.Type()
	}
	return out
}

func (d *decoder) mergeAgg() plan.Node {
	m := &plan.MergeAgg{Input: d.input(), Groups: int(d.uint32()), Aggs: d.aggs(), Pushdown: plan.AllGroups()}
	if d.err != nil {
		return invalidNode
	}
	in := m.Input.Columns()
	types := []schema.Type{}
	for i := range m.Aggs {
		types = append(types, m.Aggs[i].Spec.StateTypes()...)
	}
	if m.Groups > len(in) || !slices.EqualFunc(in[m.Groups:], types, func(c plan.OutCol, t schema.Type) bool { return c.Type == t }) {
		d.fail("partial aggregation states do not match the aggregate functions")
		return invalidNode
	}
	m.Out = append(slices.Clone(in[:m.Groups]), results(m.Aggs)...)
	return m
}

func results(aggs []plan.AggCall) []plan.OutCol {
	out := make([]plan.OutCol, len(aggs))
	for i := range aggs {
		out[i].Type = aggs[i].Spec.ResultType()
	}
	return out
}

func (d *decoder) aggregate() plan.Node {
	a := &plan.Aggregate{Input: d.input(), GroupBy: d.exprs(), Aggs: d.aggs(), Partial: d.bool()}
	if d.err != nil {
		return invalidNode
	}
	for i := range a.Aggs {
		if c := &a.Aggs[i]; len(c.Args) != len(c.Spec.Args) || c.Filter != nil && c.Filter.Type() != schema.Bool {
			d.fail("invalid arguments for aggregate function %s", c.Spec.Name)
			return invalidNode
		}
	}
	a.Out = typesAsColumns(a.GroupBy)
	if a.Partial {
		a.Out = append(a.Out, plan.StateColumns(a.Aggs)...)
	} else {
		a.Out = append(a.Out, results(a.Aggs)...)
	}
	return a
}

func (d *decoder) joinNode() plan.Node {
	n := &plan.Join{Left: d.node(), Right: d.node(), Kind: plan.JoinKind(d.byte()), BuildLeft: d.bool()}
	if d.err != nil {
		return invalidNode
	}
	left, right := inputCols(n.Left), inputCols(n.Right)
	d.cols = left
	n.LeftKeys = d.exprs()
	d.cols = right
	n.RightKeys = d.exprs()
	d.cols = append(slices.Clip(left), right...)
	n.Residual = d.condition()
	if d.bool() {
		n.Asof = &plan.Inequality{Op: d.string()}
		d.cols = left
		n.Asof.Left = d.expr()
		d.cols = right
		n.Asof.Right = d.expr()
	}
	if n.Kind > plan.JoinAnti || len(n.LeftKeys) == 0 || len(n.LeftKeys) != len(n.RightKeys) {
		d.fail("invalid join: type %d, %d left keys, %d right keys", n.Kind, len(n.LeftKeys), len(n.RightKeys))
		return invalidNode
	}
	n.Out = slices.Clone(n.Left.Columns())
	if n.Kind != plan.JoinSemi && n.Kind != plan.JoinAnti {
		n.Out = append(n.Out, n.Right.Columns()...)
	}
	return n
}
