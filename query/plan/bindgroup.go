package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// maxGroupingSets bounds what CUBE expands to.
const maxGroupingSets = 4096

// group binds GROUP BY.
func (sb *selectBinder) group() error {
	if len(sb.stmt.GroupClause) == 0 {
		return nil
	}
	sb.body.grouped = true
	if sb.hasGroupingSets() {
		sb.groupTargets = map[int]int{}
	}
	sets := [][]int{{}}
	plain := true
	for _, n := range sb.stmt.GroupClause {
		s, simple, err := sb.groupItem(n)
		if err != nil {
			return err
		}
		plain = plain && simple
		if sets, err = crossSets(sets, s); err != nil {
			return err
		}
	}
	if !plain {
		sb.body.groupingSets = sets
	}
	for i, target := range sb.groupTargets {
		e := sb.body.groupBy[i]
		if slices.ContainsFunc(sb.body.groupBy, func(other Expr) bool { return other != e && SameExpr(other, e) }) {
			sb.body.targets[target].expr = &groupRef{body: sb.body, index: i, typ: e.Type()}
		}
	}
	return nil
}

func (sb *selectBinder) hasGroupingSets() bool {
	return slices.ContainsFunc(sb.stmt.GroupClause, func(n *pg.Node) bool { return n.GetGroupingSet() != nil })
}

// targetGroupColumn is groupColumn for queries with grouping sets. Two output columns with equal
// expressions are separate group columns there: in SELECT n, n AS m ... GROUP BY ROLLUP (n, m), one
// grouping set has n but not m.
func (sb *selectBinder) targetGroupColumn(e Expr, loc int) (int, error) {
	if _, isConst := e.(*Const); sb.groupTargets == nil || isConst || contains(e, isSetCall) {
		return sb.groupColumn(e, loc)
	}
	output := slices.IndexFunc(sb.body.targets, func(t target) bool { return t.expr == e })
	if output < 0 {
		output = slices.IndexFunc(sb.body.targets, func(t target) bool { return SameExpr(t.expr, e) })
	}
	if output < 0 {
		return sb.groupColumn(e, loc)
	}
	for i, t := range sb.groupTargets {
		if t == output {
			return i, nil
		}
	}
	i, err := sb.groupColumn(e, loc)
	if _, taken := sb.groupTargets[i]; taken {
		i = len(sb.body.groupBy)
		sb.body.groupBy = append(sb.body.groupBy, e)
	}
	sb.groupTargets[i] = output
	return i, err
}

// crossSets combines the grouping sets of two items.
func crossSets(a, b [][]int) ([][]int, error) {
	if len(a)*len(b) > maxGroupingSets {
		return nil, sqlerr.New(sqlerr.StatementTooComplex, "too many grouping sets present (maximum %d)", maxGroupingSets)
	}
	var out [][]int
	for _, x := range a {
		for _, y := range b {
			set := slices.Clone(x)
			for _, i := range y {
				if !slices.Contains(set, i) {
					set = append(set, i)
				}
			}
			out = append(out, set)
		}
	}
	return out, nil
}

// groupItem binds one GROUP BY item and returns its grouping sets. simple is true for a plain
// expression.
func (sb *selectBinder) groupItem(n *pg.Node) (sets [][]int, simple bool, err error) {
	g := n.GetGroupingSet()
	if g == nil {
		set, err := sb.groupExprs(n)
		return [][]int{set}, true, err
	}
	switch g.Kind {
	case pg.GroupingSetKind_GROUPING_SET_EMPTY:
		return [][]int{{}}, false, nil
	case pg.GroupingSetKind_GROUPING_SET_SETS:
		for _, c := range g.Content {
			s, _, err := sb.groupItem(c)
			if err != nil {
				return nil, false, err
			}
			sets = append(sets, s...)
		}
		return sets, false, nil
	}
	var parts [][]int
	for _, c := range g.Content {
		set, err := sb.groupExprs(c)
		if err != nil {
			return nil, false, err
		}
		parts = append(parts, set)
	}
	switch g.Kind {
	case pg.GroupingSetKind_GROUPING_SET_ROLLUP:
		return rollup(parts), false, nil
	case pg.GroupingSetKind_GROUPING_SET_CUBE:
		sets, err := cube(parts)
		return sets, false, err
	}
	return nil, false, sqlerr.Unsupported("this form of GROUP BY").At(int(g.Location))
}

func rollup(parts [][]int) [][]int {
	var out [][]int
	for n := len(parts); n >= 0; n-- {
		out = append(out, slices.Concat(parts[:n]...))
	}
	return out
}

func cube(parts [][]int) ([][]int, error) {
	if len(parts) > 12 {
		return nil, sqlerr.New(sqlerr.StatementTooComplex, "CUBE is limited to 12 elements")
	}
	var out [][]int
	for mask := 1<<len(parts) - 1; mask >= 0; mask-- {
		set := []int{}
		for i, p := range parts {
			if mask>>(len(parts)-1-i)&1 != 0 {
				set = append(set, p...)
			}
		}
		out = append(out, set)
	}
	return out, nil
}

// groupExprs binds an expression, or the expressions of (a, b), and returns
// their positions in the list of group expressions.
func (sb *selectBinder) groupExprs(n *pg.Node) ([]int, error) {
	nodes := []*pg.Node{n}
	if r := n.GetRowExpr(); r != nil && r.RowFormat == pg.CoercionForm_COERCE_IMPLICIT_CAST {
		nodes = r.Args
	}
	set := []int{}
	for _, n := range nodes {
		e, err := sb.groupExpr(n)
		if err != nil {
			return nil, err
		}
		for _, f := range recordFields(e) {
			i, err := sb.targetGroupColumn(f, nodeLoc(n))
			if err != nil {
				return nil, err
			}
			set = append(set, i)
		}
	}
	return set, nil
}

// groupColumn returns the position of a group expression, which it adds if need be.
func (sb *selectBinder) groupColumn(e Expr, loc int) (int, error) {
	e, err := sb.resolveUnknown(e, loc)
	if err != nil {
		return 0, err
	}
	i := -1
	if _, isConst := e.(*Const); isConst { // equal constants of different output columns stay separate
		i = slices.Index(sb.body.groupBy, e)
	} else {
		i = sb.groups.find(sb.body.groupBy, e)
	}
	if i < 0 {
		i = len(sb.body.groupBy)
		sb.body.groupBy = append(sb.body.groupBy, e)
	}
	return i, nil
}

// recordFields flattens a row into its fields, for grouping and sorting. It returns any other
// expression as the only field.
func recordFields(e Expr) []Expr {
	r, ok := e.(*recordExpr)
	if !ok {
		return []Expr{e}
	}
	var out []Expr
	for _, f := range r.fields {
		out = append(out, recordFields(f)...)
	}
	return out
}

// groupExpr resolves a GROUP BY item as an output position, an input column, an output name or an
// expression, in that order.
func (sb *selectBinder) groupExpr(n *pg.Node) (Expr, error) {
	e, err := sb.ordinal(n, "GROUP BY")
	if e == nil && err == nil {
		e, err = sb.groupName(n)
	}
	if e == nil && err == nil {
		x := sb.exprs("GROUP BY")
		x.sets = true
		return x.expr(n)
	}
	if err != nil {
		return nil, err
	}
	return e, sb.checkGroupTarget(e, nodeLoc(n))
}

// checkGroupTarget rejects a group key that contains an aggregate or a window function.
func (sb *selectBinder) checkGroupTarget(e Expr, loc int) error {
	var bad error
	walk(e, func(x Expr) bool {
		switch x.(type) {
		case *aggExpr:
			bad = sqlerr.New(sqlerr.GroupingError, "aggregate functions are not allowed in GROUP BY").At(loc)
		case *windowExpr:
			bad = sqlerr.New(codeWindowing, "window functions are not allowed in GROUP BY").At(loc)
		}
		return bad == nil
	})
	return bad
}

func (sb *selectBinder) groupName(n *pg.Node) (Expr, error) {
	c := n.GetColumnRef()
	if c == nil || len(c.Fields) != 1 || c.Fields[0].GetAStar() != nil {
		return nil, nil
	}
	id := sb.idents(c)[0]
	if sb.virtualName(c) != "" {
		return nil, nil
	}
	if sb.singleStage() { // in Pinot, an alias takes precedence
		if e, err := sb.targetNamed(id, int(c.Location), "GROUP BY"); err == nil && e != nil && !contains(e, isAggregate) {
			return e, nil
		}
	}
	switch e, m := sb.sc.column(id, int(c.Location)); m {
	case noMatch:
		return sb.targetNamed(id, int(c.Location), "GROUP BY")
	case ambiguousMatch:
		return nil, sqlerr.New(sqlerr.AmbiguousColumn, "column reference %q is ambiguous", id.Name).At(int(c.Location))
	default:
		return sb.exprs("GROUP BY").asGrouped(e), nil
	}
}

// checkGrouping verifies that every column outside an aggregate is a group key.
func (sb *selectBinder) checkGrouping() error {
	sb.body.grouped = sb.body.grouped || sb.hasAggs
	if !sb.body.grouped {
		return nil
	}
	g := groupCheck{body: sb.body, rels: map[*relation]bool{}}
	eachRelation(sb.body.from, func(r *relation) { g.rels[r] = true })
	for _, t := range sb.body.targets {
		g.expr(t.expr)
	}
	g.expr(sb.body.having)
	g.expr(sb.body.qualify)
	for _, k := range sb.body.order {
		g.expr(k.Expr)
	}
	for _, e := range sb.body.distinctOn {
		g.expr(e)
	}
	if g.err != nil {
		return g.err
	}
	return nil
}

// groupCheck looks for columns that are not grouped by.
type groupCheck struct {
	body *selectBody
	rels map[*relation]bool
	err  error
}

func (g *groupCheck) expr(e Expr) {
	if e == nil || g.err != nil {
		return
	}
	for _, x := range g.body.groupBy {
		if SameExpr(x, e) {
			return
		}
	}
	switch x := e.(type) {
	case *aggExpr:
		return
	case *columnVar:
		g.column(x, "column \"%s.%s\" must appear in the GROUP BY clause or be used in an aggregate function")
	case *recordExpr:
		for _, f := range x.fields {
			g.expr(f)
		}
	case *subqueryExpr:
		eachQueryExpr(x.query, func(e Expr) {
			if v, ok := e.(*columnVar); ok && !g.grouped(v) {
				g.column(v, "subquery uses ungrouped column \"%s.%s\" from outer query")
			}
		})
	}
	EachChild(e, g.expr)
}

func (g *groupCheck) grouped(v *columnVar) bool {
	return slices.ContainsFunc(g.body.groupBy, func(x Expr) bool { return SameExpr(x, v) })
}

func (g *groupCheck) column(v *columnVar, format string) {
	switch {
	case !g.rels[v.rel] || g.err != nil:
	case g.functionallyDependent(v) || g.storedOfKey(v):
		g.body.groupBy = append(g.body.groupBy, v)
	default:
		g.err = sqlerr.New(sqlerr.GroupingError, format, v.rel.name, v.rel.cols[v.col].name).At(v.loc)
	}
}

// functionallyDependent reports whether the group keys include the primary key of the column's
// table.
func (g *groupCheck) functionallyDependent(v *columnVar) bool {
	if g.body.groupingSets != nil || v.rel.table == nil || v.rel.table.Table == nil || v.rel.temporal != nil || v.rel.events {
		return false
	}
	t := v.rel.table.Table
	if t.Config == nil || !t.Config.UniqueKey || len(t.Schema.PrimaryKey) == 0 {
		return false
	}
	for _, name := range t.Schema.PrimaryKey {
		at := t.Schema.Index(name)
		if !slices.ContainsFunc(g.body.groupBy, func(x Expr) bool {
			k, ok := x.(*columnVar)
			return ok && k.rel == v.rel && k.rel.cols[k.col].pseudo == "" && k.rel.cols[k.col].source == at
		}) {
			return false
		}
	}
	return true
}
