package fragcodec

import (
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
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
	tagBroadcast
	tagNotInJoin
	tagSetOp
	tagValues
	tagDistinctOn
	tagRegroup // an Aggregate with grouping sets or with calls that merge states
	tagRangePartition
	tagLateralJoin
	tagFunctionScan
	tagLimit
	tagEncodedRows
	tagRecordScan // a FunctionScan whose function depends on its columns
	tagGapFill
	tagDivideStates
	tagMarkJoin
	tagNotInMarkJoin
	tagMaterialize
)

// maxNodeDepth bounds the nesting of operators.
const maxNodeDepth = 500

// node appends an operator of a stage: its tag, its inputs, and then its fields. Column names are
// omitted.
func (enc *encoder) node(n plan.Node) {
	enc.descend(maxNodeDepth)
	defer func() { enc.depth-- }()
	switch n := n.(type) {
	case *plan.Redistribute:
		enc.tag(n.IsBroadcast(), tagBroadcast, tagRedistribute)
		if enc.uvarint(uint64(n.Port)); !n.IsBroadcast() {
			enc.uvarint(uint64(n.FinalPort))
		}
		enc.columns(n.Out)
	case *plan.MergeAgg:
		enc.byte(tagMergeAgg)
		enc.node(n.Input)
		enc.uvarint(uint64(n.Groups))
		enc.specs(n.Aggs)
	case *plan.Aggregate:
		enc.aggregate(n)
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
	case *plan.Limit:
		enc.byte(tagLimit)
		enc.node(n.Input)
		enc.optional(n.Offset)
		enc.optional(n.Count)
	case *plan.Distinct:
		enc.tag(n.On != nil, tagDistinctOn, tagDistinct)
		if enc.node(n.Input); n.On != nil {
			enc.exprs(n.On)
		}
		enc.bool(n.MayRepeat)
	case *plan.SetOp:
		enc.byte(tagSetOp)
		enc.node(n.Left)
		enc.node(n.Right)
		enc.byte(byte(n.Kind))
		enc.bool(n.All)
	case *plan.Values:
		enc.byte(tagValues)
		enc.columns(n.Out)
		enc.uvarint(uint64(len(n.Rows)))
		for _, row := range n.Rows {
			enc.exprs(row)
		}
	case *plan.Join:
		enc.join(n)
	case *plan.FunctionScan:
		enc.functionScan(n)
	case *plan.Window:
		enc.window(n)
	case *plan.RangePartition:
		enc.byte(tagRangePartition)
		enc.node(n.Sample)
		enc.node(n.Input)
		enc.keys(n.Keys)
		enc.uvarint(uint64(n.Ranges))
	case *plan.GapFill:
		enc.gapFill(n)
	case *plan.DivideStates:
		enc.byte(tagDivideStates)
		enc.byte(byte(n.Step))
		for _, in := range n.Inputs() {
			enc.node(in)
		}
		enc.specs(n.Aggs)
		enc.uvarint(uint64(n.Parts))
	case *plan.Materialize:
		enc.materialize(n)
	case *plan.EncodedRows:
		enc.byte(tagEncodedRows)
		enc.columns(n.Out)
		enc.uvarint(uint64(len(n.Data)))
		enc.dst = append(enc.dst, n.Data...)
	default:
		enc.err = fmt.Errorf("plan: cannot encode operator %T in a stage", n)
	}
}

// tag appends the tag of an operator's variant if isVariant is true, and its usual tag otherwise.
func (enc *encoder) tag(isVariant bool, variant, usual byte) {
	if isVariant {
		usual = variant
	}
	enc.byte(usual)
}

func (enc *encoder) columns(cols []plan.OutCol) {
	enc.uvarint(uint64(len(cols)))
	for _, c := range cols {
		enc.typ(c.Type)
	}
}

func (enc *encoder) aggregate(n *plan.Aggregate) {
	regroups := n.GroupingSets != nil || n.NumberSets
	calls := slices.Clone(n.Aggs)
	for i := range calls {
		if calls[i].Merges {
			regroups, calls[i].Args = true, nil
		}
	}
	enc.tag(regroups, tagRegroup, tagAggregate)
	enc.node(n.Input)
	enc.exprs(n.GroupBy)
	enc.aggs(calls)
	enc.bool(n.MayRepeat)
	if enc.bool(n.Partial); !regroups {
		return
	}
	for i := range n.Aggs {
		if enc.bool(n.Aggs[i].Merges); n.Aggs[i].Merges {
			enc.exprs(n.Aggs[i].Args)
		}
	}
	enc.uvarint(uint64(len(n.GroupingSets)))
	for _, set := range n.GroupingSets {
		enc.uvarint(uint64(len(set)))
		for _, k := range set {
			enc.uvarint(uint64(k))
		}
	}
	enc.bool(n.NumberSets)
}

func (enc *encoder) functionScan(n *plan.FunctionScan) {
	isRecord := plan.IsRecordCall(n.Call)
	if enc.tag(isRecord, tagRecordScan, tagFunctionScan); isRecord {
		enc.uvarint(uint64(len(n.Call.Fn.SetCols)))
		for _, c := range n.Call.Fn.SetCols {
			enc.string(c.Name)
			enc.typ(c.Type)
		}
	}
	enc.call(n.Call)
	enc.bool(n.Ordinality)
	enc.columns(n.Out)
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
	switch {
	case n.Lateral:
		enc.byte(tagLateralJoin)
	case n.Mark:
		enc.tag(n.NullAware, tagNotInMarkJoin, tagMarkJoin)
	default:
		enc.tag(n.NullAware, tagNotInJoin, tagJoin)
	}
	if enc.node(n.Left); n.Lateral {
		enc.subplan(n.Right)
	} else {
		enc.node(n.Right)
	}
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
		return &plan.Redistribute{Port: int(d.uint32()), FinalPort: int(d.uint32()), Out: d.columns()}
	case tagBroadcast:
		return &plan.Redistribute{Mode: plan.Broadcast, Port: int(d.uint32()), Out: d.columns()}
	case tagMergeAgg:
		return d.mergeAgg()
	case tagAggregate, tagRegroup:
		return d.aggregate(tag == tagRegroup)
	case tagFilter:
		f := &plan.Filter{Input: d.input()}
		f.Cond = d.boolean()
		return f
	case tagProject:
		return d.project()
	case tagSort:
		return &plan.Sort{Input: d.input(), Keys: d.keys(), Limit: d.varint()}
	case tagLimit:
		n := &plan.Limit{Input: d.node()}
		d.cols = nil
		n.Offset, n.Count = d.optional(), d.optional()
		return n
	case tagDistinct:
		return &plan.Distinct{Input: d.input(), MayRepeat: d.bool()}
	case tagDistinctOn:
		return &plan.Distinct{Input: d.input(), On: d.exprs(), MayRepeat: d.bool()}
	case tagSetOp:
		return d.setOp()
	case tagValues:
		return d.values()
	case tagJoin, tagNotInJoin, tagLateralJoin, tagMarkJoin, tagNotInMarkJoin:
		return d.joinNode(tag)
	case tagFunctionScan, tagRecordScan:
		return d.functionScan(tag == tagRecordScan)
	case tagWindow:
		return d.window()
	case tagRangePartition:
		return d.rangePartition()
	case tagGapFill:
		return d.gapFill()
	case tagDivideStates:
		return d.divideStates()
	case tagMaterialize:
		return d.materialize()
	case tagEncodedRows:
		return &plan.EncodedRows{Out: d.columns(), Data: d.take(d.length(1))}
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

func (d *decoder) columns() (out []plan.OutCol) {
	for range d.length(1) {
		out = append(out, plan.OutCol{Type: d.typ()})
	}
	return out
}

func (d *decoder) setOp() plan.Node {
	n := &plan.SetOp{Left: d.node(), Right: d.node(), Kind: plan.SetOpKind(d.byte()), All: d.bool()}
	if n.Out = n.Left.Columns(); n.Kind > plan.SetExcept || !slices.Equal(n.Out, n.Right.Columns()) {
		d.fail("invalid set operation of kind %d", n.Kind)
		return invalidNode
	}
	return n
}

// maxRanges bounds the memory for the bounds of a decoded RangePartition, and for the parts of a DivideStates.
const maxRanges = 1 << 16

func (d *decoder) rangePartition() plan.Node {
	n := &plan.RangePartition{Sample: d.node(), Input: d.input(), Keys: d.keys(), Ranges: int(d.uint32())}
	if d.err != nil || n.Ranges < 1 || n.Ranges > maxRanges || !plan.SameTypes(n.Sample.Columns(), plan.KeySampleColumns()) {
		d.fail("invalid partitioning into %d ranges", n.Ranges)
		return invalidNode
	}
	return n
}

func (d *decoder) values() plan.Node {
	n := &plan.Values{Out: d.columns()}
	d.cols = nil
	for range d.length(1) {
		row := d.exprs()
		if d.err != nil || !slices.EqualFunc(row, n.Out, func(e plan.Expr, c plan.OutCol) bool { return e.Type().Kind() == c.Type.Kind() }) {
			d.fail("a row of VALUES does not match its columns")
			return invalidNode
		}
		n.Rows = append(n.Rows, row)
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

func (d *decoder) divideStates() plan.Node {
	n := &plan.DivideStates{Step: plan.StateStep(d.byte()), Input: d.input()}
	if n.Step == plan.TrimPercentiles {
		n.Summaries = d.node()
	}
	n.Aggs, n.Parts = d.aggs(), int(d.uint32())
	summaries := plan.DivideStates{Step: plan.SummarizePercentiles, Aggs: n.Aggs}
	if d.err != nil || n.Step > plan.SplitSets || (n.Parts > 0) != (n.Step == plan.SplitSets) || n.Parts > maxRanges ||
		n.Groups() < 0 || n.Groups() > 0 && n.Step != plan.SplitSets || !plan.SameTypes(n.Input.Columns()[n.Groups():], plan.StateColumns(n.Aggs)) ||
		n.Summaries != nil && !plan.SameTypes(n.Summaries.Columns(), summaries.Columns()) {
		d.fail("invalid step %d over partial aggregation states", n.Step)
		return invalidNode
	}
	return n
}

func results(aggs []plan.AggCall) []plan.OutCol {
	out := make([]plan.OutCol, len(aggs))
	for i := range aggs {
		out[i].Type = aggs[i].Spec.ResultType()
	}
	return out
}

func (d *decoder) aggregate(regroups bool) plan.Node {
	a := &plan.Aggregate{Input: d.input(), GroupBy: d.exprs(), Aggs: d.aggs(), MayRepeat: d.bool(), Partial: d.bool()}
	if regroups {
		d.regrouping(a)
	}
	if d.err != nil {
		return invalidNode
	}
	for i := range a.Aggs {
		c := &a.Aggs[i]
		valid := len(c.Args) == len(c.Spec.Args)
		if c.Merges {
			valid = slices.Equal(plan.ExprTypes(c.Args), c.Spec.StateTypes()) && len(c.OrderBy) == 0
		}
		if !valid || c.Filter != nil && c.Filter.Type() != schema.Bool {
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
	if a.NumberSets {
		a.Out = append(a.Out, plan.OutCol{Type: schema.Int32})
	}
	return a
}

// regrouping decodes the fields that only tagRegroup has.
func (d *decoder) regrouping(a *plan.Aggregate) {
	for i := range a.Aggs {
		if a.Aggs[i].Merges = d.bool(); a.Aggs[i].Merges {
			a.Aggs[i].Args = d.exprs()
		}
	}
	for range d.length(1) {
		set := []int{}
		for range d.length(1) {
			set = append(set, int(d.uint32()))
		}
		if len(set) > 0 && slices.Max(set) >= len(a.GroupBy) {
			d.fail("a grouping set refers to a missing key")
		}
		a.GroupingSets = append(a.GroupingSets, set)
	}
	a.NumberSets = d.bool()
}

// project decodes a Project, whose expressions may be calls of set-returning functions.
func (d *decoder) project() plan.Node {
	p := &plan.Project{Input: d.input()}
	for n := d.length(1); n > 0 && d.err == nil; n-- {
		if len(d.src) > 0 && d.src[0] == tagCall {
			d.byte()
			p.Exprs = append(p.Exprs, d.call(nil))
		} else {
			p.Exprs = append(p.Exprs, d.expr())
		}
	}
	p.Out = typesAsColumns(p.Exprs)
	return p
}

func (d *decoder) functionScan(isRecord bool) plan.Node {
	var cols []fn.SetCol
	if isRecord {
		for range d.length(2) {
			cols = append(cols, fn.SetCol{Name: d.string(), Type: d.typ()})
		}
	}
	d.cols = nil
	call, ok := d.call(cols).(*plan.Call)
	n := &plan.FunctionScan{Call: call, Ordinality: d.bool(), Out: d.columns()}
	if !ok || isRecord != plan.IsRecordCall(call) || len(n.Out) != max(len(call.Fn.SetCols), 1)+int(boolByte(n.Ordinality)) {
		d.fail("the columns of a function scan do not match its function")
		return invalidNode
	}
	return n
}

func (d *decoder) joinNode(tag byte) plan.Node {
	n := &plan.Join{Left: d.node(), NullAware: tag == tagNotInJoin || tag == tagNotInMarkJoin, Lateral: tag == tagLateralJoin}
	if n.Lateral {
		n.Right = d.subplan(inputCols(n.Left))
	} else {
		n.Right = d.node()
	}
	n.Kind, n.BuildLeft = plan.JoinKind(d.byte()), d.bool()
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
	if n.Kind > plan.JoinAnti || n.NullAware && (n.Kind != plan.JoinAnti || len(n.LeftKeys) == 0) || len(n.LeftKeys) != len(n.RightKeys) {
		d.fail("invalid join: type %d, %d left keys, %d right keys", n.Kind, len(n.LeftKeys), len(n.RightKeys))
		return invalidNode
	}
	n.Out = slices.Clone(n.Left.Columns())
	if tag == tagMarkJoin || tag == tagNotInMarkJoin {
		if n.Kind != plan.JoinAnti || n.BuildLeft || n.Asof != nil {
			d.fail("invalid mark join of type %d", n.Kind)
		}
		n.AddMark()
	}
	if n.Kind != plan.JoinSemi && n.Kind != plan.JoinAnti {
		n.Out = append(n.Out, n.Right.Columns()...)
	}
	return n
}
