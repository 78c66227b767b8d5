// Package physical converts a logical query to operators. It orders joins by cost, assigns column
// positions, and pushes filters, projections, joins and partial aggregation into the leaves (table
// scans) that servers run.
//
// An item is an entry of a FROM list. A layout lists the logical expressions that an operator
// outputs. Lowering rewrites a logical expression to reference a layout's columns by position.
// Fusing pushes a join into a leaf.
package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
	"github.com/alluviumdb/alluvium/query/plan/rewrite"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
)

// Plan is the output of physical planning.
type Plan struct {
	Root plan.Node
	// Sizes holds the row counts of the tables whose statistics were consulted.
	Sizes costmodel.TableSizes
	// HasLeafJoins is true if a join was pushed into a leaf.
	HasLeafJoins bool
}

// Build converts a logical query, which it may modify, to operators in the dialect of ctx.
// portable is plan.Options.Portable, for the generated columns that the planner binds.
func Build(ctx *fn.Context, q *logical.Query, stats plan.StatisticsOf, rules optrule.Config, portable bool) (Plan, error) {
	p := newPlanner(ctx, q, stats, rules)
	p.portable = portable
	root, err := p.query(q, nil)
	return Plan{Root: root, Sizes: p.est.Sizes, HasLeafJoins: p.fused}, err
}

func newPlanner(ctx *fn.Context, q *logical.Query, stats plan.StatisticsOf, rules optrule.Config) *planner {
	return &planner{
		ctx: ctx, dialect: ctx.Dialect, rules: rules, uses: logical.CountUses(q),
		ctes: map[*logical.CTEDef]*cteState{}, subqueries: map[subqueryKey]*plan.Subquery{},
		est: costmodel.NewEstimator(stats, &norm.Normalizer{Ctx: ctx, Dialect: ctx.Dialect}),
	}
}

// planner turns bound queries into operators.
type planner struct {
	ctx     *fn.Context
	dialect fn.Dialect
	uses    logical.UseCounts
	est     *costmodel.Estimator
	fused   bool // at least one join was pushed down into a table scan
	// ctes holds the planning state of each CTE.
	ctes       map[*logical.CTEDef]*cteState
	subqueries map[subqueryKey]*plan.Subquery
	keys       []*plan.CTE // CTEs that supply the join keys for semi-join reductions
	keyBuilds  []plan.Node // CTE scans of build sides that also supply the keys of a semi-join reduction
	rules      optrule.Config
	portable   bool
}

// query plans a query. outer links to the enclosing row, or is nil.
func (p *planner) query(q *logical.Query, outer *outerLink) (plan.Node, error) {
	for _, c := range q.CTEs {
		state := p.cte(c)
		state.node, state.defined = nil, outer
	}
	switch b := q.Body.(type) {
	case *logical.SelectBody:
		return p.selectPlan(q, b, outer)
	case *logical.ValuesBody:
		n, err := p.valuesPlan(q, b, outer)
		if err != nil {
			return nil, err
		}
		return p.orderAndLimit(n, q, outer)
	default:
		n, err := p.setPlan(q, b.(*logical.SetBody), outer)
		if err != nil {
			return nil, err
		}
		return p.orderAndLimit(n, q, outer)
	}
}

func outCols(cols []logical.OutputColumn) []plan.OutCol {
	out := make([]plan.OutCol, len(cols))
	for i, c := range cols {
		out[i] = plan.OutCol{Name: c.Name, Type: c.Typ}
	}
	return out
}

func (p *planner) valuesPlan(q *logical.Query, b *logical.ValuesBody, outer *outerLink) (plan.Node, error) {
	v := &plan.Values{Out: outCols(q.Cols)}
	l := newLayout(nil, outer)
	for _, r := range b.Rows {
		row, err := p.lowerAll(r, l)
		if err != nil {
			return nil, err
		}
		v.Rows = append(v.Rows, row)
	}
	return v, nil
}

// orderAndLimit adds ORDER BY over output columns, LIMIT and OFFSET.
func (p *planner) orderAndLimit(n plan.Node, q *logical.Query, outer *outerLink) (plan.Node, error) {
	if len(q.Order) > 0 {
		s := &plan.Sort{Input: n, Limit: -1}
		for _, k := range q.Order {
			s.Keys = append(s.Keys, plan.SortKey{Expr: plan.ColumnRef(n, k.Col), Desc: k.Desc, NullsFirst: k.NullsFirst})
		}
		n = s
	}
	return p.limit(n, q, outer)
}

func (p *planner) limit(n plan.Node, q *logical.Query, outer *outerLink) (plan.Node, error) {
	if q.Fenced {
		n = &plan.Limit{Input: n, Offset: plan.BarrierOffset}
	}
	if q.Limit == nil && q.Offset == nil {
		return n, nil
	}
	l := newLayout(nil, outer)
	out := &plan.Limit{Input: n}
	var err error
	if q.Limit != nil {
		if out.Count, err = p.lower(q.Limit, l); err != nil {
			return nil, err
		}
	}
	if q.Offset != nil {
		out.Offset, err = p.lower(q.Offset, l)
	}
	return out, err
}

// selectPlan plans a SELECT in the order of its clauses.
func (p *planner) selectPlan(q *logical.Query, b *logical.SelectBody, outer *outerLink) (plan.Node, error) {
	n, l, err := p.planFrom(b.From.Items, b.From.Where, outer)
	if err != nil {
		return nil, err
	}
	p.distinctAsGroups(n, q, b)
	if b.Grouped {
		if p.rules.Enabled(optrule.ShareSums) && q.Only(rewrite.ShareSumsClauses) {
			if err := rewrite.ShareSums(b); err != nil {
				return nil, err
			}
		}
		if n, l, err = p.aggregate(n, l, b); err != nil {
			return nil, err
		}
	}
	if b.Having != nil {
		// Do not split HAVING at its ANDs. With GROUP BY (a AND b), only the whole expression is
		// available after the aggregation.
		if n, err = p.filter(n, l, []plan.Expr{b.Having}); err != nil {
			return nil, err
		}
	}
	if n, err = p.gaps(n, l, b); err != nil {
		return nil, err
	}
	if n, l, err = p.computeQualified(n, l, b); err != nil {
		return nil, err
	}
	if n, l, err = p.windows(n, l, b); err != nil {
		return nil, err
	}
	if n, l, err = p.computeQualified(n, l, b); err != nil {
		return nil, err
	}
	if b.Qualify != nil {
		if n, err = p.filter(n, l, []plan.Expr{b.Qualify}); err != nil {
			return nil, err
		}
	}
	return p.output(n, l, q, b, outer)
}

// filter applies the predicates conds to n. It pushes them into the leaves of n if possible, and
// adds a Filter operator otherwise.
func (p *planner) filter(n plan.Node, l *layout, conds []plan.Expr) (plan.Node, error) {
	if len(conds) == 0 {
		return n, nil
	}
	list, err := p.lowerAll(conds, l)
	if err != nil {
		return nil, err
	}
	cond := plan.Conjoin(list)
	if after := p.filterAfter(n, cond); after != nil {
		return after, nil
	}
	if union := p.filterUnion(n, cond); union != nil {
		return union, nil
	}
	return &plan.Filter{Input: n, Cond: cond}, nil
}

// output plans the select list, DISTINCT, ORDER BY and LIMIT. Sort keys that are not outputs get
// extra columns, which are dropped at the end.
func (p *planner) output(n plan.Node, l *layout, q *logical.Query, b *logical.SelectBody, outer *outerLink) (plan.Node, error) {
	n, l, err := p.appendColumns(n, l, sharedSortKeys(b, l))
	if err != nil {
		return nil, err
	}
	var o outputs
	for _, t := range b.Targets {
		o.exprs = append(o.exprs, t.Expr)
		o.out = append(o.out, plan.OutCol{Name: t.Name, Type: t.Expr.Type()})
	}
	keys := make([]plan.SortKey, len(b.Order))
	for i, k := range b.Order {
		keys[i] = plan.SortKey{Expr: o.ref(k.Expr), Desc: k.Desc, NullsFirst: k.NullsFirst}
	}
	var on []plan.Expr
	for _, e := range b.DistinctOn {
		on = append(on, o.ref(e))
	}
	o.origins()
	filled := pinotGapColumns(b.PinotGaps, &o)
	lowered, err := p.lowerAll(o.exprs, l)
	if err != nil {
		return nil, err
	}
	if (len(keys) > 0 || q.Limit != nil) && postponesTargets(b) {
		return p.projectLast(n, lowered, o.out[:len(b.Targets)], keys, q, outer)
	}
	n = p.project(n, lowered, o.out)
	if b.PinotGaps != nil {
		n = planPinotGaps(b.PinotGaps, n, filled)
	}
	if b.Distinct {
		n = &plan.Distinct{Input: n}
	}
	if len(keys) > 0 {
		n = &plan.Sort{Input: n, Keys: keys, Limit: -1}
	}
	if on != nil {
		n = &plan.Distinct{Input: n, On: on}
	}
	if n, err = p.limit(n, q, outer); err != nil {
		return nil, err
	}
	return dropColumns(n, len(b.Targets)), nil
}

// sharedSortKeys returns the volatile expressions that the keys of ORDER BY and DISTINCT ON share with the
// select list, if the key is not simply the output column. A row is sorted by its fields, and a jsonb value by
// a function of it. The key and the output must see the same value, so it has to be computed before both.
func sharedSortKeys(b *logical.SelectBody, l *layout) (shared []plan.Expr) {
	add := func(e plan.Expr) {
		if !slices.Contains(shared, e) && l.find(e) < 0 && !plan.Contains(e, plan.IsSetCall) {
			shared = append(shared, e)
		}
	}
	keys := slices.Clone(b.DistinctOn)
	for _, k := range b.Order {
		keys = append(keys, k.Expr)
	}
	for _, key := range keys {
		if !logical.HasVolatile(key) {
			continue
		}
		value := key
		if c, ok := key.(*plan.Call); ok && c.Fn.Name == "jsonb_order_key" {
			value = c.Args[0]
		}
		same := func(e plan.Expr) bool { return plan.SameExpr(e, value) }
		if slices.ContainsFunc(b.Targets, func(t logical.Target) bool { return !plan.SameExpr(t.Expr, key) && plan.Contains(t.Expr, same) }) {
			add(value)
		}
	}
	return shared
}

// postponesTargets reports whether a select list must be computed after ORDER BY and LIMIT. As in
// PostgreSQL, a function such as nextval is then called in the order of the result, and not for the
// rows beyond the limit. DISTINCT, gap filling and set-returning functions need the list earlier.
func postponesTargets(b *logical.SelectBody) bool {
	effects, sets := false, false
	b.EachOutput(func(e plan.Expr) {
		sets = sets || plan.Contains(e, plan.IsSetCall)
		logical.WalkDeep(e, func(x plan.Expr) {
			call, ok := x.(*plan.Call)
			effects = effects || ok && sqltree.HasSideEffect(call.Fn)
		})
	})
	return effects && !sets && !b.Distinct && len(b.DistinctOn) == 0 && b.PinotGaps == nil
}

// projectLast sorts and limits n, and then computes the columns in out. exprs holds their expressions
// over n, followed by those of additional sort keys. keys refer to positions in exprs.
func (p *planner) projectLast(n plan.Node, exprs []plan.Expr, out []plan.OutCol, keys []plan.SortKey, q *logical.Query, outer *outerLink) (plan.Node, error) {
	final := slices.Clone(exprs)
	if len(keys) > 0 {
		early, cols := plan.ColumnRefs(n), slices.Clone(n.Columns())
		for i := range keys {
			at := keys[i].Expr.(*plan.ColRef).Index
			final[at] = &plan.ColRef{Index: len(early), Typ: exprs[at].Type()}
			keys[i].Expr, early, cols = final[at], append(early, exprs[at]), append(cols, plan.OutCol{Type: exprs[at].Type()})
		}
		n = &plan.Sort{Input: p.project(n, early, cols), Keys: keys, Limit: -1}
	}
	n, err := p.limit(n, q, outer)
	return &plan.Project{Input: n, Exprs: final[:len(out)], Out: out}, err
}

// outputs collects the expressions of a select list and its sort keys.
type outputs struct {
	exprs []plan.Expr
	out   []plan.OutCol
	index logical.ExprIndex
}

// ref returns the column that holds an expression, adding it if need be.
func (o *outputs) ref(e plan.Expr) plan.Expr {
	i := o.index.Find(o.exprs, e)
	if i < 0 {
		i = len(o.exprs)
		o.exprs = append(o.exprs, e)
		o.out = append(o.out, plan.OutCol{Name: logical.ExprName(e), Type: e.Type()})
	}
	return &plan.ColRef{Index: i, Name: o.out[i].Name, Typ: e.Type()}
}

// origins records the source table column of each output column.
func (o *outputs) origins() {
	for i, e := range o.exprs {
		if g, ok := e.(*logical.GroupRef); ok {
			e = g.Body.GroupBy[g.Index]
		}
		if v, ok := e.(*logical.ColumnVar); ok {
			c := &v.Rel.Cols[v.Col]
			o.out[i].TableOID, o.out[i].AttNum = c.TableOID, c.AttNum
		}
	}
}

// oneRow is the input of a SELECT without FROM.
func oneRow() plan.Node { return &plan.Values{Rows: [][]plan.Expr{{}}} }
