package sqlbind

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// sequenced binds a SEQUENCED JOIN, which matches rows with overlapping valid time. It adds the
// intersection to the namespace all, as valid_from and valid_to.
func sequenced(tc *typecheck.Checker, item *logical.JoinItem, all, left, right []*nsItem) ([]*nsItem, error) {
	lf, lt, err := validTime(left)
	if err != nil {
		return nil, err
	}
	rf, rt, err := validTime(right)
	if err != nil {
		return nil, err
	}
	for _, pair := range [][]plan.Expr{{lf, rt}, {rf, lt}} {
		cond, err := tc.Call("<", pair, -1)
		if err != nil {
			return nil, err
		}
		item.On = append(item.On, cond)
	}
	from, err := tc.Call("greatest", []plan.Expr{lf, rf}, -1)
	if err != nil {
		return nil, err
	}
	to, err := tc.Call("least", []plan.Expr{lt, rt}, -1)
	if err != nil {
		return nil, err
	}
	both := &nsItem{colsVisible: true, cols: []nsCol{{name: "valid_from", expr: from}, {name: "valid_to", expr: to}}}
	return append(withoutSequence(all), both), nil
}

// isSequence reports whether a namespace entry holds the period columns of a SEQUENCED JOIN.
func isSequence(it *nsItem) bool {
	return it.rel == nil && it.name == "" && len(it.cols) == 2 && it.cols[0].name == "valid_from" && it.cols[1].name == "valid_to"
}

// withoutSequence removes the period columns of a nested SEQUENCED JOIN, which the outer join's
// columns supersede.
func withoutSequence(items []*nsItem) (out []*nsItem) {
	for _, it := range items {
		if !isSequence(it) {
			out = append(out, it)
		}
	}
	return out
}

// validTime returns the valid-time period of one input of a SEQUENCED JOIN.
func validTime(items []*nsItem) (from, to plan.Expr, err error) {
	if i := slices.IndexFunc(items, isSequence); i >= 0 {
		return items[i].cols[0].expr, items[i].cols[1].expr, nil
	}
	var found *logical.Relation
	for _, it := range items {
		if it.rel != nil && it.rel.Temporal != nil {
			if found != nil {
				return nil, nil, sqlerr.Unsupported("a SEQUENCED JOIN with multiple temporal tables on one side")
			}
			found = it.rel
		}
	}
	if found == nil {
		return nil, nil, sqlerr.New(sqlerr.WrongObjectType, "SEQUENCED JOIN requires temporal tables on both sides")
	}
	f, _ := found.PseudoColumn("_valid_from")
	t, _ := found.PseudoColumn("_valid_to")
	return found.Ref(f, -1), found.Ref(t, -1), nil
}

// bindPerRowTime binds FOR SYSTEM_TIME AS OF a column of the other join input. The scan reads all
// versions, and join predicates select the version that was current at that time.
func (b *binder) bindPerRowTime(rel *logical.Relation, p sql.TimePoint, sc *scope) error {
	if p.Kind == sql.PointTag {
		return sqlerr.Unsupported("a tag name that varies by row").At(sqltree.NodeLoc(p.Node))
	}
	from, to := "_sys_from", "_sys_to"
	if p.Kind == sql.PointTime {
		from, to = "_sys_from_at", "_sys_to_at"
	}
	f, _ := rel.PseudoColumn(from)
	t, _ := rel.PseudoColumn(to)
	x := exprBinder{binder: b, sc: sc, clause: "FOR SYSTEM_TIME"}
	at, err := x.expr(p.Node)
	if err == nil {
		at, err = b.Coerce(at, rel.Cols[f].Typ, false, sqltree.NodeLoc(p.Node))
	}
	if err == nil {
		err = b.checkHorizon(rel, at)
	}
	if err != nil {
		return err
	}
	begun, err := b.Call("<=", []plan.Expr{rel.Ref(f, -1), at}, -1)
	if err != nil {
		return err
	}
	over, err := b.Call(">", []plan.Expr{rel.Ref(t, -1), at}, -1)
	if err != nil {
		return err
	}
	b.timePredicates = append(b.timePredicates, begun, &plan.Or{Args: []plan.Expr{&plan.IsNull{Arg: rel.Ref(t, -1)}, over}})
	return nil
}

// perRowSystemTime returns the value of a system time pseudocolumn of a table that is read as of a
// column, or nil for any other column. The scan reads all of system time, but the statement must
// see what a query as of a single commit sees: no row has been superseded yet.
func perRowSystemTime(r *logical.Relation, col, loc int) plan.Expr {
	if r.Temporal == nil || r.Temporal.Clauses.System == nil || !r.Temporal.Clauses.System.PerRow {
		return nil
	}
	switch r.Cols[col].Pseudo {
	case "_sys_from":
		col, _ = r.PseudoColumn("_commit")
	case "_sys_from_at":
		col, _ = r.PseudoColumn("_asserted_at")
	case "_sys_to", "_sys_to_at":
		return &plan.Const{Value: column.NullValue(r.Cols[col].Typ)}
	default:
		return nil
	}
	return r.Ref(col, loc)
}

// checkHorizon makes the query fail for any left row whose time is before the table's history
// horizon. The check must also see the rows that have no match.
func (b *binder) checkHorizon(rel *logical.Relation, at plan.Expr) error {
	var commit uint64
	var micros int64
	if h := b.Ctx.Session; h != nil {
		commit, micros = h.KnownSince(rel.Table.Table.ID)
	}
	b.uncacheable = true // the plan depends on the current horizon
	since := column.IntValue(schema.Int64, int64(commit))
	rel.Temporal.Clauses.System.To = plan.TimePoint{Kind: sql.PointVersion, Expr: &plan.Const{Value: since}}
	if commit == 0 {
		return nil
	}
	if at.Type().IsTime() {
		since = column.IntValue(schema.TimestampTZ, micros)
	}
	known, err := b.Call(fn.MustKnow, []plan.Expr{at, &plan.Const{Value: since}}, -1)
	if err != nil {
		return err
	}
	f, _ := rel.PseudoColumn("_sys_from")
	b.horizonCheck = &horizonCheck{known, &plan.IsNull{Arg: rel.Ref(f, -1), Negated: true}}
	return nil
}

// horizonCheck holds the check for each left row of a join, and the predicate that the row has a
// match.
type horizonCheck struct{ known, partner plan.Expr }

// apply adds the check above a join. An inner join becomes a filtered left join, so that the check
// sees all left rows. d may be nil.
func (d *horizonCheck) apply(item *logical.JoinItem) logical.FromItem {
	if d == nil {
		return item
	}
	all := &logical.FromGroup{Items: []logical.FromItem{item}, Where: []plan.Expr{d.known}}
	if item.KeepOuter = true; item.Kind == plan.JoinInner {
		item.Kind, all.Where = plan.JoinLeft, append(all.Where, d.partner)
	}
	return all
}

// perRowTime returns the point of FOR SYSTEM_TIME AS OF if it references a column, and nil
// otherwise.
func perRowTime(t *sql.Times) *sql.TimePoint {
	if t == nil || t.System == nil || t.System.Kind != sql.TimeAsOf || !sqltree.HasColumnRef(t.System.From.Node) {
		return nil
	}
	return &t.System.From
}

// addAsofBounds adds the implicit predicates of an ASOF JOIN: a temporal match must still be valid,
// and the match must be within TOLERANCE.
func (b *binder) addAsofBounds(item *logical.JoinItem) error {
	left, at, op, err := asofInequality(item)
	if left == nil || err != nil {
		return err // the physical planner rejects a missing inequality
	}
	far, err := b.toleranceOf(item, stripCasts(at))
	if err != nil {
		return err
	}
	return addBounds(b.Checker, item, plan.Inequality{Left: left, Right: at, Op: op}, far, len(b.timePredicates) > 0)
}

// addBounds adds the validity and tolerance predicates to an ASOF JOIN with the given inequality. far is
// the TOLERANCE, or nil. perRow is true if the right side is read as of a column of the left side.
func addBounds(tc *typecheck.Checker, item *logical.JoinItem, by plan.Inequality, far plan.Expr, perRow bool) error {
	left, at, op := by.Left, by.Right, by.Op
	right := stripCasts(at)
	add := func(op string, a, c plan.Expr) error {
		cond, err := tc.Call(op, []plan.Expr{a, c}, -1)
		item.On = append(item.On, cond)
		return err
	}
	begins, ok := right.(*logical.ColumnVar)
	if !ok || !isValidFrom(begins.Rel, begins.Col) || op == "<" || op == "<=" {
		switch {
		case far == nil:
			return nil
		case op == "<" || op == "<=":
			left, right = right, left
		}
		last, err := tc.Call("+", []plan.Expr{right, far}, -1)
		if err != nil {
			return err
		}
		return add("<=", left, last)
	}
	to, _ := begins.Rel.PseudoColumn("_valid_to")
	end := begins.Rel.Ref(to, -1)
	if far == nil {
		// For one key and one commit, at most one row is valid at a time, so an ordinary join
		// suffices.
		asked := begins.Rel.Temporal.Clauses.System
		known := asked == nil || asked.Kind == sql.TimeAsOf || perRow
		item.Asof = len(logical.RelsOf(item.Right)) > 1 || !known || !castsAreInjective(at) || !bindsWholeKey(begins.Rel, item.On)
		return add("<", left, end)
	}
	if begins.Rel.Table.Table.Temporal().Forward { // a row is valid until the next one, so the tolerance counts from its start
		if err := add("<", left, end); err != nil {
			return err
		}
		end, op = right, "<="
	} else {
		op = "<"
	}
	last, err := tc.Call("+", []plan.Expr{end, far}, -1)
	if err != nil {
		return err
	}
	return add(op, left, last)
}

// isValidFrom reports whether a column is the start of a temporal table's valid time.
func isValidFrom(r *logical.Relation, col int) bool {
	return r.Temporal != nil && (r.Cols[col].Pseudo == "_valid_from" || r.Cols[col].Source >= 0 && r.Table.Table.Schema.Fields[r.Cols[col].Source].Name == r.Table.Table.Temporal().ValidFrom)
}

// bindsWholeKey reports whether the predicates equate every key column of a temporal table with an
// outside value.
func bindsWholeKey(r *logical.Relation, conds []plan.Expr) bool {
	for _, name := range r.Table.Table.Temporal().Key {
		if !slices.ContainsFunc(conds, func(c plan.Expr) bool {
			x, ok := c.(*plan.Call)
			return ok && x.Fn.Name == "=" && (isKeyColumn(r, x.Args[0], name) && !referencedIn(r, x.Args[1]) || isKeyColumn(r, x.Args[1], name) && !referencedIn(r, x.Args[0]))
		}) {
			return false
		}
	}
	return true
}

// isKeyColumn reports whether e is the named column of r, possibly under injective casts.
func isKeyColumn(r *logical.Relation, e plan.Expr, name string) bool {
	v, ok := stripCasts(e).(*logical.ColumnVar)
	return ok && castsAreInjective(e) && v.Rel == r && r.Cols[v.Col].Source >= 0 && r.Table.Table.Schema.Fields[r.Cols[v.Col].Source].Name == name
}

// referencedIn reports whether e references a column of r.
func referencedIn(r *logical.Relation, e plan.Expr) bool {
	return plan.Contains(e, func(x plan.Expr) bool { v, ok := x.(*logical.ColumnVar); return ok && v.Rel == r })
}

// asofInequality returns the inequality of an ASOF JOIN as left op right. left is nil if there is
// none.
func asofInequality(j *logical.JoinItem) (left, right plan.Expr, op string, err error) {
	l, r := logical.RelsOf(j.Left), logical.RelsOf(j.Right)
	all := l.Union(r)
	side := func(e plan.Expr, rels logical.RelSet) bool {
		used := all.Used(e)
		return len(used) > 0 && rels.ContainsAll(used)
	}
	for _, c := range j.On {
		x, ok := c.(*plan.Call)
		if !ok || len(x.Args) != 2 || !plan.IsInequality(x.Fn.Name) {
			continue
		}
		a, z, word := x.Args[0], x.Args[1], x.Fn.Name
		if side(a, r) {
			a, z, word = z, a, plan.CommutedOperators[word]
		}
		switch {
		case !side(a, l) || !side(z, r):
		case left != nil:
			return nil, nil, "", sqlerr.New(sqlerr.SyntaxError, "ASOF JOIN requires exactly one inequality between columns of both sides").
				WithHint("To match on the valid time of a temporal table, use a condition such as a.day WITHIN b.VALID_TIME.")
		default:
			left, right, op = a, z, word
		}
	}
	return left, right, op, nil
}

// stripCasts removes all casts around an expression.
func stripCasts(e plan.Expr) plan.Expr {
	if c, ok := e.(*plan.Cast); ok {
		return stripCasts(c.Arg)
	}
	return e
}

// castsAreInjective reports whether the casts around an expression keep distinct values distinct.
func castsAreInjective(e plan.Expr) bool {
	c, ok := e.(*plan.Cast)
	if !ok {
		return true
	}
	from := c.Arg.Type()
	return castsAreInjective(c.Arg) && (schema.Widens(from, c.Typ) || from.ID == schema.TypeDate && c.Typ.IsTime())
}

// toleranceOf binds the TOLERANCE of an ASOF JOIN, or returns nil. right is the right operand of
// the inequality.
func (b *binder) toleranceOf(item *logical.JoinItem, right plan.Expr) (plan.Expr, error) {
	if item.Tolerance == nil {
		return nil, nil
	}
	x := exprBinder{binder: b, sc: &scope{}, clause: "TOLERANCE"}
	loc := sqltree.NodeLoc(item.Tolerance.Node)
	far, err := x.expr(item.Tolerance.Node)
	if err == nil && right.Type().IsTime() && far.Type().ID == schema.TypeUnknown {
		far, err = b.Coerce(far, schema.Interval, false, loc)
	}
	return far, err
}
