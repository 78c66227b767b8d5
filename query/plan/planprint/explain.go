// Package planprint prints plans for EXPLAIN, in PostgreSQL's text, JSON, YAML and XML formats.
package planprint

import (
	"fmt"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
)

// ExplainOptions select the annotations that are printed with a plan.
type ExplainOptions struct {
	// Ctx, if set, is charged for the text. ExplainTree calls sqlerr.Abort if that fails or Ctx is canceled.
	Ctx *fn.Context
	// Statistics, if set, adds row estimates. Costs also adds cost estimates.
	Statistics plan.StatisticsOf
	Costs      bool
	// Actual returns the runtime statistics of an operator. It may be nil.
	Actual func(plan.Node) (Actual, bool)
	// LeafLines returns extra lines for a leaf, for example for EXPLAIN ANALYZE. It may be nil.
	LeafLines func(*plan.Leaf) []string
	// NodeLines returns extra lines for any other operator. It may be nil.
	NodeLines func(plan.Node) []string
}

// Actual holds the runtime statistics of an operator.
type Actual struct {
	Rows      int64
	Time      time.Duration
	PeakBytes int64 // peak memory of the operator and the operators below it
}

// Explain prints a plan as indented text in the style of PostgreSQL's EXPLAIN.
func Explain(root plan.Node, opt ExplainOptions) []string {
	return ExplainTree(root, opt).Text()
}

// Explained is an operator as EXPLAIN shows it.
type Explained struct {
	// Part is the relationship to the parent, such as "SubPlan", or "" for a plain input.
	Part  string
	Title string
	// Cost and Actual are nil if unavailable or not requested.
	Cost   *costmodel.Cost
	Actual *Actual
	// Details are the lines below the title, usually "Label: value".
	Details []string
	Inputs  []*Explained
	rows    bool // print only the row estimate of Cost
}

// Indentation returns the sum of the depths of all lines, if e is at the given depth. The printed size
// of a deep plan is proportional to it.
func (e *Explained) Indentation(depth int64) int64 {
	sum := depth * int64(1+len(e.Details))
	for _, in := range e.Inputs {
		sum += in.Indentation(depth + 1)
	}
	return sum
}

// DetailBytes returns the total length of the details of e and its inputs.
func (e *Explained) DetailBytes() (sum int64) {
	for _, line := range e.Details {
		sum += int64(len(line))
	}
	for _, in := range e.Inputs {
		sum += in.DetailBytes()
	}
	return sum
}

// ExplainTree describes a plan.
func ExplainTree(root plan.Node, opt ExplainOptions) *Explained {
	ex := explainer{opt: opt, seen: map[*plan.CTE]bool{}}
	if opt.Statistics != nil {
		ex.coster = costmodel.NewCoster(opt.Statistics)
	}
	return ex.node(root, "")
}

// explainer describes operators.
type explainer struct {
	opt    ExplainOptions
	seen   map[*plan.CTE]bool
	coster *costmodel.Coster // estimates rows and costs; nil if there are no statistics
}

func (ex *explainer) node(n plan.Node, part string) *Explained {
	e := &Explained{Part: part, Title: describe(n), Details: ex.details(n), rows: !ex.opt.Costs}
	if ex.coster != nil {
		c := ex.coster.Cost(n)
		e.Cost = &c
	}
	if ex.opt.Actual != nil {
		if a, ok := ex.opt.Actual(n); ok {
			e.Actual = &a
		}
	}
	switch l, leaf := n.(*plan.Leaf); {
	case leaf && ex.opt.LeafLines != nil:
		e.Details = append(e.Details, ex.opt.LeafLines(l)...)
	case !leaf && ex.opt.NodeLines != nil:
		e.Details = append(e.Details, ex.opt.NodeLines(n)...)
	}
	for _, x := range plan.NodeExprs(n) {
		plan.Walk(x, func(x plan.Expr) bool {
			if s, ok := x.(*plan.Subquery); ok {
				e.Inputs = append(e.Inputs, ex.node(s.Plan, "SubPlan"))
			}
			return true
		})
	}
	for _, i := range n.Inputs() {
		e.Inputs = append(e.Inputs, ex.node(i, ""))
	}
	if s, ok := n.(*plan.CTEScan); ok && !s.WorkTable && !ex.seen[s.CTE] {
		ex.seen[s.CTE] = true
		e.Inputs = append(e.Inputs, ex.node(s.CTE, ""))
	}
	return e
}

// details calls detailLines within the limits of the statement.
func (ex *explainer) details(n plan.Node) (lines []string) {
	if err := plan.Interruptible(ex.opt.Ctx, func() error { lines = detailLines(n); return nil }); err != nil {
		sqlerr.Abort(err)
	}
	return lines
}

// Text returns the lines of EXPLAIN.
func (e *Explained) Text() []string { return e.text(nil, 0) }

func (e *Explained) text(lines []string, depth int) []string {
	line := func(depth int, s string) { lines = append(lines, strings.Repeat(" ", depth)+s) }
	if e.Part != "" {
		line(depth, e.Part)
	}
	in, arrow := depth+2, ""
	if depth > 0 {
		in, arrow = depth+6, "->  "
	}
	line(depth, arrow+e.Title+e.figures())
	for _, d := range e.Details {
		line(in, d)
	}
	if e.Actual != nil && e.Actual.PeakBytes > 0 {
		line(in, fmt.Sprintf("Memory: %d kB", (e.Actual.PeakBytes+1023)/1024))
	}
	for _, i := range e.Inputs {
		lines = i.text(lines, in)
	}
	return lines
}

// figures formats the estimates and runtime statistics exactly as PostgreSQL does, because tools
// parse them.
func (e *Explained) figures() (out string) {
	if c := e.Cost; c != nil && e.rows {
		out = fmt.Sprintf("  (rows=%.0f)", c.Rows)
	} else if c != nil {
		out = fmt.Sprintf("  (cost=%.2f..%.2f rows=%.0f width=%d)", c.Startup, c.Total, c.Rows, c.Width)
	}
	if a := e.Actual; a != nil {
		if out == "" {
			out = " "
		}
		out += fmt.Sprintf(" (actual time=%.3f..%.3f rows=%d loops=1)", 0.0, millis(a.Time), a.Rows)
	}
	return out
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

var joinNames = [...]string{"Inner", "Left", "Right", "Full", "Cross", "Semi", "Anti"}

// describe returns the title line of an operator.
func describe(n plan.Node) string {
	switch n := n.(type) {
	case *plan.Leaf:
		if n.Aggregate {
			return "Partial Aggregate on " + n.Table.Name
		}
		return "Scan on " + n.Table.Name
	case *plan.MergeAgg:
		return "Merge Aggregate"
	case *plan.Aggregate:
		if n.Partial {
			return "Partial Aggregate"
		}
		return "Aggregate"
	case *plan.Filter:
		return "Filter"
	case *plan.Project:
		return "Project"
	case *plan.Sort:
		return "Sort"
	case *plan.Limit:
		return "Limit"
	case *plan.Distinct:
		return "Distinct"
	case *plan.Join:
		return describeJoin(n)
	case *plan.SetOp:
		name := [...]string{"Union", "Intersect", "Except"}[n.Kind]
		if n.All {
			name += " All"
		}
		return name
	case *plan.Values:
		return fmt.Sprintf("Values (%d rows)", len(n.Rows))
	case *plan.VirtualScan:
		return "Virtual Scan on " + n.Rel.Schema + "." + n.Rel.Name
	case *plan.FunctionScan:
		return "Function Scan on " + n.Call.Fn.Name
	case *plan.CTE:
		if n.Recursive {
			return "Recursive CTE " + n.Name
		}
		return "CTE " + n.Name
	case *plan.CTEScan:
		return "CTE Scan on " + n.CTE.Name
	case *plan.Window:
		return "Window"
	case *plan.GapFill:
		return "Gap Fill"
	case *plan.Gather:
		if n.Ordered {
			return "Ordered Gather"
		}
		return "Gather"
	case *plan.DivideStates:
		return [...]string{"Summarize Percentiles", "Trim Percentiles", "Split Distinct Sets"}[n.Step]
	case *plan.Materialize:
		return "Materialize"
	case *plan.Scatter:
		return "Scatter from Broker"
	case *plan.RangePartition:
		return "Range Partition"
	case *plan.Redistribute:
		return [...]string{"Redistribute", "Broadcast", "Local Exchange", "Redistribute Ranges", "Broadcast Sample", "Collect on One Server"}[n.Mode]
	}
	return fmt.Sprintf("%T", n)
}

func describeJoin(n *plan.Join) string {
	method := "Nested Loop"
	if len(n.LeftKeys) > 0 {
		method = "Hash"
	}
	switch {
	case n.Asof != nil:
		method = "Asof"
	case len(n.LeftKeys) == 0 && len(n.Inequalities()) > 0:
		method = "Range"
	}
	name := method + " " + joinNames[n.Kind] + " Join"
	if n.Mark {
		name = method + " Mark Join"
	} else if n.Kind == plan.JoinInner {
		name = method + " Join"
	}
	if n.Lateral {
		name = "Lateral " + name
	}
	return name
}

// detailLines returns the lines below an operator's title.
func detailLines(n plan.Node) []string {
	var d details
	switch n := n.(type) {
	case *plan.Leaf:
		d.leaf(n)
	case *plan.MergeAgg:
		d.groupNames(n)
		d.aggs(n.Aggs)
		d.pushdown(&n.Pushdown)
	case *plan.Aggregate:
		d.list("Group Key", n.GroupBy)
		d.sets(n)
		d.aggs(n.Aggs)
	case *plan.Filter:
		d.expr("Filter", n.Cond)
	case *plan.Project:
		d.list("Output", n.Exprs)
	case *plan.Sort:
		d.add("Sort Key: %s", plan.KeysString(n.Keys))
		if n.Limit >= 0 {
			d.add("Top: %d", n.Limit)
		}
	case *plan.Limit:
		d.expr("Count", n.Count)
		d.expr("Offset", n.Offset)
	case *plan.Distinct:
		d.list("On", n.On)
	case *plan.Join:
		for i := range n.LeftKeys {
			d.add("Join Key: %s = %s", plan.ExprString(n.LeftKeys[i]), plan.ExprString(n.RightKeys[i]))
		}
		if n.Asof != nil {
			d.add("Nearest: %s %s %s", plan.ExprString(n.Asof.Left), n.Asof.Op, plan.ExprString(n.Asof.Right))
		}
		if n.BuildLeft {
			d.add("Build Side: left")
		}
		if n.NullAware {
			d.add("Null Aware: NOT IN")
		}
		d.expr("Join Filter", n.Residual)
	case *plan.Redistribute:
		if n.Mode == plan.Shuffle {
			d.list("Hash Key", n.Keys)
		}
		if h := n.Heavy; h != nil && h.Copy {
			d.add("Heavy Keys: %d, copied to every server", len(h.Hashes))
		} else if h != nil {
			d.add("Heavy Keys: %d, spread over the servers", len(h.Hashes))
		}
	case *plan.RangePartition:
		d.add("Sort Key: %s", plan.KeysString(n.Keys))
	case *plan.Materialize:
		for i := range n.Keys {
			d.add("Search Key: %s = %s", plan.ExprString(n.Keys[i]), plan.ExprString(n.Values[i]))
		}
		d.expr("Sort Key", n.Order)
		d.expr("From", n.Low)
		d.expr("To", n.High)
	case *plan.VirtualScan:
		d.expr("Filter", n.Filter)
	case *plan.FunctionScan:
		d.expr("Function Call", n.Call)
	case *plan.GapFill:
		d.gaps(n)
	case *plan.Window:
		if n.Top != nil {
			d.add("First: %s() <= %d", n.Calls[n.Top.Call].Func, n.Top.Limit)
		}
		for i := range n.Calls {
			d.add("Call: %s", plan.WindowString(&n.Calls[i]))
		}
	}
	return d.lines
}

// details collects the lines below an operator's title.
type details struct{ lines []string }

func (d *details) add(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	plan.ChargeText(len(line))
	d.lines = append(d.lines, line)
}

func (d *details) expr(label string, e plan.Expr) {
	if e != nil {
		d.add("%s: %s", label, plan.ExprString(e))
	}
}

func (d *details) list(label string, list []plan.Expr) {
	if len(list) == 0 {
		return
	}
	d.add("%s: %s", label, plan.ListString(list))
}

func (d *details) aggs(list []plan.AggCall) {
	for i := range list {
		d.add("Aggregate: %s", plan.AggString(&list[i]))
	}
}

func (d *details) groupNames(n *plan.MergeAgg) {
	if n.Groups == 0 {
		return
	}
	names := make([]string, n.Groups)
	for i := range names {
		names[i] = plan.QuoteName(n.Out[i].Name, i)
	}
	if n.GroupingSets == nil {
		d.add("Group Key: %s", strings.Join(names, ", "))
	}
	for _, set := range n.GroupingSets {
		list := make([]string, len(set))
		for i, k := range set {
			list[i] = names[k]
		}
		d.add("Grouping Set: (%s)", strings.Join(list, ", "))
	}
}

func (d *details) pushdown(w *plan.GroupPushdown) {
	d.expr("Wanted", w.Having)
	if w.Limit >= 0 {
		if len(w.OrderBy) > 0 {
			d.add("Top-N Order: %s", plan.KeysString(w.OrderBy))
		}
		d.add("Top-N Limit: %d", w.Limit)
	}
}

func (d *details) sets(n *plan.Aggregate) {
	for _, set := range n.GroupingSets {
		list := make([]plan.Expr, len(set))
		for i, k := range set {
			list[i] = n.GroupBy[k]
		}
		d.add("Grouping Set: (%s)", plan.ListString(list))
	}
}

func (d *details) leaf(l *plan.Leaf) {
	if l.AsOf != "" {
		d.add("As Of Snapshot: %s", l.AsOf)
	}
	if l.Temporal != nil && l.Temporal.Clauses.System != nil {
		d.add("System Time: %s", l.Temporal.Clauses.System)
	}
	if l.Temporal != nil && l.Temporal.Clauses.Valid != nil {
		d.add("Valid Time: %s", l.Temporal.Clauses.Valid)
	}
	if l.Sample != nil {
		d.add("Sampling: %s", l.Sample)
	}
	if l.Aggregate {
		d.list("Group Key", l.GroupBy)
		d.aggs(l.Aggs)
	} else {
		d.list("Output", l.Output)
	}
	d.expr("Filter", l.Filter)
	for i := range l.Joins {
		d.leafJoin(&l.Joins[i])
	}
	d.expr("Filter After Joins", l.After)
	if top := l.First; top != nil {
		d.add("Rows Per Partition: %d", top.Rows)
	}
	if l.Limit >= 0 {
		if len(l.OrderBy) > 0 {
			d.add("Order By: %s", plan.KeysString(l.OrderBy))
		}
		d.add("Limit: %d", l.Limit)
	}
}

// leafJoin describes a join inside of a leaf; its build side is printed below it.
func (d *details) leafJoin(j *plan.LeafJoin) {
	keys := make([]string, len(j.Keys))
	for i, k := range j.Keys {
		name := ""
		if j.Build != nil {
			name = j.Build.Columns()[j.BuildKeys[i]].Name
		}
		keys[i] = fmt.Sprintf("%s = %s", plan.ExprString(k), plan.QuoteName(name, j.BuildKeys[i]))
	}
	d.add("%s Join: %s", joinNames[j.Kind], strings.Join(keys, ", "))
	d.expr("Join Filter", j.Residual)
}

// gaps adds the detail lines of a GapFill.
func (d *details) gaps(n *plan.GapFill) {
	cols := n.Columns()
	d.add("Time: %s by %s", plan.QuoteName(cols[n.Time].Name, n.Time), plan.ExprString(n.Width))
	if len(n.Series) > 0 {
		names := make([]string, len(n.Series))
		for i, k := range n.Series {
			names[i] = plan.QuoteName(cols[k].Name, k)
		}
		d.add("Series: %s", strings.Join(names, ", "))
	}
	d.expr("Zone", n.Zone)
	d.expr("Origin", n.Origin)
	d.expr("From", n.From)
	d.expr("To", n.To)
	for _, bound := range n.Bounds {
		d.add("Bound: %s %s", bound.Op, plan.ExprString(bound.Value))
	}
}
