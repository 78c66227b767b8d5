package plan

import (
	"fmt"
	"strings"
	"time"
)

// ExplainOptions select the annotations that are printed with a plan.
type ExplainOptions struct {
	// Statistics, if set, adds row estimates. Costs also adds cost estimates.
	Statistics StatisticsOf
	Costs      bool
	// Actual returns the runtime statistics of an operator. It may be nil.
	Actual func(Node) (Actual, bool)
	// LeafLines returns extra lines for a leaf, for example for EXPLAIN ANALYZE. It may be nil.
	LeafLines func(*Leaf) []string
	// NodeLines returns extra lines for any other operator. It may be nil.
	NodeLines func(Node) []string
}

// Actual holds the runtime statistics of an operator.
type Actual struct {
	Rows      int64
	Time      time.Duration
	PeakBytes int64 // including the inputs
}

// Explain prints a plan as indented text in the style of PostgreSQL's EXPLAIN.
func Explain(root Node, opt ExplainOptions) []string {
	return ExplainTree(root, opt).Text()
}

// Explained is an operator as EXPLAIN shows it.
type Explained struct {
	// Part is the relationship to the parent, such as "SubPlan", or "" for a plain input.
	Part  string
	Title string
	// Cost and Actual are nil if unavailable or not requested.
	Cost   *Cost
	Actual *Actual
	// Details are the lines below the title, usually "Label: value".
	Details []string
	Inputs  []*Explained
	rows    bool // print only the row estimate of Cost
}

// ExplainTree describes a plan.
func ExplainTree(root Node, opt ExplainOptions) *Explained {
	p := explainer{opt: opt, seen: map[*CTE]bool{}}
	if opt.Statistics != nil {
		p.price = newCoster(opt.Statistics)
	}
	return p.node(root, "")
}

// explainer describes operators.
type explainer struct {
	opt   ExplainOptions
	seen  map[*CTE]bool
	price *coster // nil without statistics
}

func (p *explainer) node(n Node, part string) *Explained {
	e := &Explained{Part: part, Title: describe(n), Details: detailLines(n), rows: !p.opt.Costs}
	if p.price != nil {
		c := p.price.cost(n)
		e.Cost = &c
	}
	if p.opt.Actual != nil {
		if a, ok := p.opt.Actual(n); ok {
			e.Actual = &a
		}
	}
	switch l, leaf := n.(*Leaf); {
	case leaf && p.opt.LeafLines != nil:
		e.Details = append(e.Details, p.opt.LeafLines(l)...)
	case !leaf && p.opt.NodeLines != nil:
		e.Details = append(e.Details, p.opt.NodeLines(n)...)
	}
	for _, x := range nodeExprs(n) {
		walk(x, func(x Expr) bool {
			if s, ok := x.(*Subquery); ok {
				e.Inputs = append(e.Inputs, p.node(s.Plan, "SubPlan"))
			}
			return true
		})
	}
	for _, i := range n.Inputs() {
		e.Inputs = append(e.Inputs, p.node(i, ""))
	}
	if s, ok := n.(*CTEScan); ok && !p.seen[s.CTE] {
		p.seen[s.CTE] = true
		e.Inputs = append(e.Inputs, p.node(s.CTE, ""))
	}
	return e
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

// describe is the first line of an operator.
func describe(n Node) string {
	switch n := n.(type) {
	case *Leaf:
		if n.Aggregate {
			return "Partial Aggregate on " + n.Table.Name
		}
		return "Scan on " + n.Table.Name
	case *MergeAgg:
		return "Merge Aggregate"
	case *Aggregate:
		if n.Partial {
			return "Partial Aggregate"
		}
		return "Aggregate"
	case *Filter:
		return "Filter"
	case *Project:
		return "Project"
	case *Sort:
		return "Sort"
	case *Limit:
		return "Limit"
	case *Distinct:
		return "Distinct"
	case *Join:
		return describeJoin(n)
	case *SetOp:
		name := [...]string{"Union", "Intersect", "Except"}[n.Kind]
		if n.All {
			name += " All"
		}
		return name
	case *Values:
		return fmt.Sprintf("Values (%d rows)", len(n.Rows))
	case *VirtualScan:
		return "Virtual Scan on " + n.Rel.Schema + "." + n.Rel.Name
	case *FunctionScan:
		return "Function Scan on " + n.Call.Fn.Name
	case *CTE:
		if n.Recursive {
			return "Recursive CTE " + n.Name
		}
		return "CTE " + n.Name
	case *CTEScan:
		return "CTE Scan on " + n.CTE.Name
	case *Window:
		return "Window"
	case *GapFill:
		return "Gap Fill"
	case *Gather:
		return "Gather"
	case *Redistribute:
		return "Redistribute"
	}
	return fmt.Sprintf("%T", n)
}

func describeJoin(n *Join) string {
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
	if n.Kind == JoinInner {
		name = method + " Join"
	}
	if n.Lateral {
		name = "Lateral " + name
	}
	return name
}

// detailLines are the lines below the first.
func detailLines(n Node) []string {
	var d details
	switch n := n.(type) {
	case *Leaf:
		d.leaf(n)
	case *MergeAgg:
		d.groupNames(n)
		d.aggs(n.Aggs)
		d.pushdown(&n.Pushdown)
	case *Aggregate:
		d.list("Group Key", n.GroupBy)
		d.sets(n)
		d.aggs(n.Aggs)
	case *Filter:
		d.expr("Filter", n.Cond)
	case *Project:
		d.list("Output", n.Exprs)
	case *Sort:
		d.add("Sort Key: %s", keysString(n.Keys))
		if n.Limit >= 0 {
			d.add("Top: %d", n.Limit)
		}
	case *Limit:
		d.expr("Count", n.Count)
		d.expr("Offset", n.Offset)
	case *Distinct:
		d.list("On", n.On)
	case *Join:
		for i := range n.LeftKeys {
			d.add("Join Key: %s = %s", ExprString(n.LeftKeys[i]), ExprString(n.RightKeys[i]))
		}
		if n.Asof != nil {
			d.add("Nearest: %s %s %s", ExprString(n.Asof.Left), n.Asof.Op, ExprString(n.Asof.Right))
		}
		if n.BuildLeft {
			d.add("Build Side: left")
		}
		if n.NullAware {
			d.add("Null Aware: NOT IN")
		}
		d.expr("Join Filter", n.Residual)
	case *Redistribute:
		d.list("Hash Key", n.Keys)
	case *VirtualScan:
		d.expr("Filter", n.Filter)
	case *FunctionScan:
		d.expr("Function Call", n.Call)
	case *GapFill:
		d.gaps(n)
	case *Window:
		if n.Top != nil {
			d.add("First: %s() <= %d", n.Calls[n.Top.Call].Func, n.Top.Most)
		}
		for i := range n.Calls {
			d.add("Call: %s", windowString(&n.Calls[i]))
		}
	}
	return d.lines
}

// details collects the lines below an operator's first.
type details struct{ lines []string }

func (d *details) add(format string, args ...any) {
	d.lines = append(d.lines, fmt.Sprintf(format, args...))
}

func (d *details) expr(label string, e Expr) {
	if e != nil {
		d.add("%s: %s", label, ExprString(e))
	}
}

func (d *details) list(label string, list []Expr) {
	if len(list) == 0 {
		return
	}
	var b strings.Builder
	printList(&b, list)
	d.add("%s: %s", label, b.String())
}

func (d *details) aggs(list []AggCall) {
	for i := range list {
		d.add("Aggregate: %s", aggString(&list[i]))
	}
}

func (d *details) groupNames(n *MergeAgg) {
	if n.Groups == 0 {
		return
	}
	names := make([]string, n.Groups)
	for i := range names {
		names[i] = quoteName(n.Out[i].Name, i)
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

func (d *details) pushdown(w *GroupPushdown) {
	d.expr("Wanted", w.Having)
	if w.Limit >= 0 {
		if len(w.OrderBy) > 0 {
			d.add("Top-N Order: %s", keysString(w.OrderBy))
		}
		d.add("Top-N Limit: %d", w.Limit)
	}
}

func (d *details) sets(n *Aggregate) {
	for _, set := range n.GroupingSets {
		list := make([]Expr, len(set))
		for i, k := range set {
			list[i] = n.GroupBy[k]
		}
		var b strings.Builder
		printList(&b, list)
		d.add("Grouping Set: (%s)", b.String())
	}
}

func (d *details) leaf(l *Leaf) {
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
	if f := l.First; f != nil {
		d.add("Rows Per Partition: %d", f.Rows)
	}
	if l.Limit >= 0 {
		if len(l.OrderBy) > 0 {
			d.add("Order By: %s", keysString(l.OrderBy))
		}
		d.add("Limit: %d", l.Limit)
	}
}

// leafJoin describes a join inside of a leaf; its build side is printed below it.
func (d *details) leafJoin(j *LeafJoin) {
	keys := make([]string, len(j.Keys))
	for i, k := range j.Keys {
		name := ""
		if j.Build != nil {
			name = j.Build.Columns()[j.BuildKeys[i]].Name
		}
		keys[i] = fmt.Sprintf("%s = %s", ExprString(k), quoteName(name, j.BuildKeys[i]))
	}
	d.add("%s Join: %s", joinNames[j.Kind], strings.Join(keys, ", "))
	d.expr("Join Filter", j.Residual)
}
