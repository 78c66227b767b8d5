package startree

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/segment"
)

// Rollup returns the table that a query aggregates and a star-tree configuration that covers the
// query. The error explains why no tree can.
func Rollup(ctx *fn.Context, root plan.Node) (table *schema.Table, tree *schema.StarTreeConfig, err error) {
	err = plan.Interruptible(ctx, func() (err error) {
		table, tree, err = rollupOf(ctx, root)
		return err
	})
	return table, tree, err
}

func rollupOf(ctx *fn.Context, root plan.Node) (*schema.Table, *schema.StarTreeConfig, error) {
	leaf := plan.OnlyLeaf(root)
	switch {
	case leaf == nil:
		return nil, nil, errors.New("the view's query does not read exactly one table")
	case len(leaf.Joins) > 0:
		return nil, nil, errors.New("the view's query joins tables")
	case !leaf.Aggregate:
		return nil, nil, errors.New("the view's query is not an aggregate query")
	case leaf.Sample != nil:
		return nil, nil, errors.New("the view's query uses TABLESAMPLE")
	case leaf.Temporal != nil:
		return nil, nil, errors.New("the view's query reads a temporal table")
	}
	r := rollup{ctx: ctx, leaf: leaf, table: leaf.Table}
	r.filter(leaf.Filter)
	for _, e := range leaf.GroupBy {
		r.key(e)
	}
	for i := range leaf.Aggs {
		r.key(leaf.Aggs[i].Filter)
		r.metric(unwrapped(&leaf.Aggs[i]))
	}
	r.tree.Dimensions = append(r.tree.Dimensions, r.times...)
	switch n := len(r.tree.Dimensions); {
	case r.err != nil:
		return nil, nil, r.err
	case n > schema.MaxStarTreeDimensions:
		return nil, nil, fmt.Errorf("the view's query groups or filters by more than %d columns", schema.MaxStarTreeDimensions)
	}
	return r.table, &r.tree, nil
}

// rollup collects the dimensions and metrics that a query needs.
type rollup struct {
	ctx   *fn.Context
	leaf  *plan.Leaf
	table *schema.Table
	tree  schema.StarTreeConfig
	times []string // dimensions that derive from time columns; the tree splits on them last
	err   error    // first error
}

func (r *rollup) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
}

// filter adds the columns of a predicate as dimensions. It skips a conjunct on a single untruncated
// time column, because a time filter usually accepts or rejects a whole segment.
func (r *rollup) filter(e plan.Expr) {
	if e == nil {
		return
	}
	if and, ok := e.(*plan.And); ok {
		for _, a := range and.Args {
			r.filter(a)
		}
		return
	}
	if cols := r.dimensions(e); len(cols) != 1 || !cols[0].isColumn() || !isTime(cols[0].ref.Typ) {
		r.key(e)
	}
}

func isTime(t schema.Type) bool { return schema.CheckTimestampIndex(t) == nil }

// dimensionRef is a column reference, optionally truncated to a time unit or inside an expression.
type dimensionRef struct {
	ref        plan.ColRef
	unit       schema.Granularity // 0 if not truncated
	expression string             // SQL of a computed dimension, or ""
}

func (d dimensionRef) isColumn() bool { return d.unit == 0 && d.expression == "" }

// dimensions returns the dimensions from which e, which may be nil, can be evaluated.
func (r *rollup) dimensions(e plan.Expr) (out []dimensionRef) {
	if ref, ok := e.(*plan.ColRef); ok {
		return []dimensionRef{{ref: *ref}}
	}
	if ref, unit, ok := plan.TruncatedTime(r.ctx, e); ok {
		return []dimensionRef{{ref: *ref, unit: unit}}
	}
	plan.EachChild(e, func(c plan.Expr) {
		for _, x := range r.dimensions(c) {
			if !slices.Contains(out, x) {
				out = append(out, x)
			}
		}
	})
	if len(out) != 1 || out[0].unit != 0 {
		return out
	}
	// The largest expression has the fewest values. A predicate is the exception: its operand also serves
	// queries with other constants.
	if e.Type() != schema.Bool || out[0].isColumn() && isJSON(out[0].ref.Typ) {
		if text, ok := r.computedText(e); ok {
			out[0].expression = text
		}
	}
	return out
}

// compiler returns a Compiler that stops with the statement. It has a memory limit of its own, so that the tree does not
// depend on how much memory is free.
func (r *rollup) compiler() Compiler {
	plan.Charge(r.ctx, 0)
	return Compiler{ctx: r.ctx.Context, memory: fn.Background(context.Background(), fn.Postgres).Memory}
}

// computedText returns the SQL of e if e can be a computed dimension and the SQL compiles back to it.
func (r *rollup) computedText(e plan.Expr) (string, bool) {
	// A timestamptz literal, such as the origin of time_bucket, is a cast until the query runs.
	e = plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		if c, ok := x.(*plan.Cast); ok && plan.ConstText(c.Arg) != "" && !norm.IsRelativeLiteral(c) {
			if v, err := norm.Evaluate(&fn.Context{Context: r.ctx.Context, Memory: r.ctx.Memory}, c, true); err == nil {
				return &plan.Const{Value: v}
			}
		}
		return x
	})
	key, ok := computedKey(e, r.leaf.Cols)
	if !ok {
		return "", false
	}
	text := r.sqlOf(e)
	x, err := r.compiler().CompileStarTreeDimension(r.table, text)
	return text, err == nil && x.Key == key
}

// sqlOf prints an expression with the table's current column names, which a view's query may predate.
func (r *rollup) sqlOf(e plan.Expr) string {
	return plan.ExprSQL(plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		if ref, ok := x.(*plan.ColRef); ok {
			return &plan.ColRef{Index: ref.Index, Name: r.leaf.Cols[ref.Index].Name, Typ: ref.Typ}
		}
		return x
	}))
}

// key adds the columns that e reads to the dimensions of the star-tree. It records an error if a
// column cannot be a dimension.
func (r *rollup) key(e plan.Expr) {
	for _, c := range r.dimensions(e) {
		lc := &r.leaf.Cols[c.ref.Index]
		i := r.table.Schema.IndexID(lc.ID)
		switch {
		case lc.Pseudo != "" || i < 0:
			r.fail("the view's query uses %s, which is not a column of the table", lc.Name)
			return
		case c.expression != "" && isTime(c.ref.Typ):
			r.add(&r.times, schema.ExpressionDimension(c.expression))
			continue
		case c.expression != "":
			r.add(&r.tree.Dimensions, schema.ExpressionDimension(c.expression))
			continue
		case c.unit != 0:
			r.add(&r.times, segment.TruncatedColumnName(r.table.Schema.Fields[i].Name, c.unit))
			continue
		}
		f := &r.table.Schema.Fields[i]
		switch {
		case isTime(f.Type):
			r.fail("time column %s must be truncated with time_bucket, or with date_trunc in a named time zone", f.Name)
		case isJSON(f.Type):
			r.fail("JSON column %s must be read with an operator that returns a scalar, such as ->>", f.Name)
		case !schema.CanSplitStarTree(f.Type) || r.table.Config != nil && slices.Contains(r.table.Config.Indexing.NoDictionary, f.Name):
			r.fail("the view's query uses column %s, which has no dictionary", f.Name)
		}
		r.add(&r.tree.Dimensions, f.Name)
	}
}

func (r *rollup) add(list *[]string, name string) {
	if !slices.Contains(*list, name) {
		*list = append(*list, name)
	}
}

// metric adds call to the aggregates that the star-tree precomputes. The config stores an aggregate
// as SQL text, so metric first checks that the text compiles back to an equivalent call (one with
// the same metricKey).
func (r *rollup) metric(call *plan.AggCall) {
	if len(call.Args) == 0 && !call.Spec.Distinct {
		return // every star-tree stores count(*) implicitly
	}
	if call.Spec.Name == "any_value" && slices.ContainsFunc(r.leaf.GroupBy, func(key plan.Expr) bool { return plan.SameExpr(key, call.Args[0]) }) {
		return // the planner adds this call for some keys, and the dimensions suffice to compute it
	}
	m := r.metricFor(call)
	met, err := r.compiler().compile(r.table, &m)
	if err == nil && met.key == CountKey {
		return // the count of a constant
	}
	if key, ok := metricKey(call, r.leaf.Cols); !ok && !errors.Is(err, errNoStates) {
		err = errNoKey
	} else if err == nil && key != met.key || isBindError(err) {
		err = errNoSQL
	}
	if err != nil {
		r.fail("%s: %w", m.String(), err)
		return
	}
	if !slices.ContainsFunc(r.tree.Metrics, func(x schema.StarTreeMetric) bool { return x.String() == m.String() }) {
		r.tree.Metrics = append(r.tree.Metrics, m)
	}
}

// isBindError reports whether err is in the SQLSTATE class of syntax errors and unresolved names.
func isBindError(err error) bool { return err != nil && strings.HasPrefix(sqlerr.Code(err), "42") }

func (r *rollup) metricFor(call *plan.AggCall) schema.StarTreeMetric {
	m := schema.StarTreeMetric{Function: strings.ToUpper(call.Spec.Name)}
	if ref, ok := call.Args[0].(*plan.ColRef); ok && len(call.Args) == 1 && len(call.Spec.Params) == 0 && !call.Spec.Distinct {
		m.Column = r.leaf.Cols[ref.Index].Name
		return m
	}
	var parts []string
	for _, a := range call.Args {
		parts = append(parts, r.sqlOf(a))
	}
	for _, p := range call.Spec.Params {
		parts = append(parts, plan.ExprString(&plan.Const{Value: p}))
	}
	if m.Expression = strings.Join(parts, ", "); call.Spec.Distinct {
		m.Expression = "DISTINCT " + m.Expression
	}
	return m
}

// Covers reports whether star-tree t has all dimensions and metrics that leaf needs. Like Rollup,
// it assumes that a predicate on an untruncated time column accepts or rejects whole segments.
//
// It returns false if ctx is canceled or the leaf is too large to examine.
func Covers(ctx *fn.Context, t *schema.StarTreeConfig, leaf *plan.Leaf) bool {
	var ok bool
	err := plan.Interruptible(ctx, func() error { ok = covers(ctx, t, leaf); return nil })
	return ok && err == nil
}

func covers(ctx *fn.Context, t *schema.StarTreeConfig, leaf *plan.Leaf) bool {
	if !leaf.Aggregate || len(leaf.Joins) > 0 || leaf.Sample != nil || leaf.Temporal != nil {
		return false
	}
	r := rollup{ctx: ctx, leaf: leaf, table: leaf.Table}
	r.filter(leaf.Filter)
	for _, e := range leaf.GroupBy {
		r.key(e)
	}
	for i := range leaf.Aggs {
		call := unwrapped(&leaf.Aggs[i])
		if r.key(call.Filter); len(call.Args) == 0 || r.has(t, call) {
			continue
		}
		if !call.Spec.DistinctInput() || call.Spec.OrderSensitive() {
			return false
		}
		for _, a := range call.Args {
			// An aggregate that ignores duplicates, such as min(x), need not be precomputed if x is
			// a dimension, because the star-tree holds every distinct value of x.
			r.key(a)
		}
	}
	return r.err == nil && !slices.ContainsFunc(r.tree.Dimensions, func(n string) bool { return !slices.Contains(t.Dimensions, n) }) &&
		!slices.ContainsFunc(r.times, func(n string) bool { return !finer(t.Dimensions, n) })
}

// has reports whether t stores call, or metrics from which it can be derived.
func (r *rollup) has(t *schema.StarTreeConfig, call *plan.AggCall) bool {
	isPinot := func(e plan.Expr) bool { c, ok := e.(*plan.Call); return ok && c.Fn.PinotOnly }
	if slices.ContainsFunc(call.Args, func(a plan.Expr) bool { return plan.Contains(a, isPinot) }) {
		return false // a view stores PostgreSQL's function of that name
	}
	same := func(function string) bool {
		m := r.metricFor(call)
		m.Function = function
		return slices.ContainsFunc(t.Metrics, func(x schema.StarTreeMetric) bool { return x.String() == m.String() })
	}
	name := strings.ToUpper(call.Spec.Name)
	ref, bare := call.Args[0].(*plan.ColRef)
	i := -1
	if bare {
		i = r.table.Schema.IndexID(r.leaf.Cols[ref.Index].ID)
	}
	full := i >= 0 && r.table.Schema.Fields[i].NotNull // for a NOT NULL column, count(x) equals count(*)
	switch {
	case same(name):
		return true
	case call.Spec.Distinct || len(call.Args) != 1:
		return false
	}
	return name == "COUNT" && full || name == "SUM" && same("AVG") || name == "AVG" && same("SUM") && (full || same("COUNT"))
}

// finer reports whether dimensions has want, or the same time column truncated to a unit from which
// want's unit can be derived (for example, hours for days).
func finer(dimensions []string, want string) bool {
	column, unit, _ := schema.ParseTruncated(want)
	return slices.ContainsFunc(dimensions, func(n string) bool {
		c, g, ok := schema.ParseTruncated(n)
		return n == want || ok && c == column && g.Nests(unit)
	})
}
