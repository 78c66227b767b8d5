package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// sequenced binds a SEQUENCED JOIN, which matches rows with overlapping valid time. It adds the
// intersection to the namespace all, as valid_from and valid_to.
func (b *binder) sequenced(item *joinItem, all, left, right []*nsItem) ([]*nsItem, error) {
	lf, lt, err := validTime(left)
	if err != nil {
		return nil, err
	}
	rf, rt, err := validTime(right)
	if err != nil {
		return nil, err
	}
	for _, pair := range [][]Expr{{lf, rt}, {rf, lt}} {
		cond, err := b.call("<", pair, -1)
		if err != nil {
			return nil, err
		}
		item.on = append(item.on, cond)
	}
	from, err := b.call("greatest", []Expr{lf, rf}, -1)
	if err != nil {
		return nil, err
	}
	to, err := b.call("least", []Expr{lt, rt}, -1)
	if err != nil {
		return nil, err
	}
	both := &nsItem{colsVisible: true, cols: []nsCol{{"valid_from", from}, {"valid_to", to}}}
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
func validTime(items []*nsItem) (from, to Expr, err error) {
	if i := slices.IndexFunc(items, isSequence); i >= 0 {
		return items[i].cols[0].expr, items[i].cols[1].expr, nil
	}
	var found *relation
	for _, it := range items {
		if it.rel != nil && it.rel.temporal != nil {
			if found != nil {
				return nil, nil, sqlerr.Unsupported("a SEQUENCED JOIN with multiple temporal tables on one side")
			}
			found = it.rel
		}
	}
	if found == nil {
		return nil, nil, sqlerr.New(sqlerr.WrongObjectType, "SEQUENCED JOIN requires temporal tables on both sides")
	}
	f, _ := found.pseudoColumn("_valid_from")
	t, _ := found.pseudoColumn("_valid_to")
	return found.ref(f, -1), found.ref(t, -1), nil
}

// bindPerRowTime binds FOR SYSTEM_TIME AS OF a column of the other join input. The scan reads all
// versions, and join predicates select the version that was current at that time.
func (b *binder) bindPerRowTime(rel *relation, p sql.TimePoint, sc *scope) error {
	if p.Kind == sql.PointTag {
		return sqlerr.Unsupported("a tag name that varies by row").At(nodeLoc(p.Node))
	}
	from, to := "_sys_from", "_sys_to"
	if p.Kind == sql.PointTime {
		from, to = "_sys_from_at", "_sys_to_at"
	}
	f, _ := rel.pseudoColumn(from)
	t, _ := rel.pseudoColumn(to)
	x := exprBinder{binder: b, sc: sc, clause: "FOR SYSTEM_TIME"}
	at, err := x.expr(p.Node)
	if err == nil {
		at, err = b.coerce(at, rel.cols[f].typ, false, nodeLoc(p.Node))
	}
	if err == nil {
		err = b.checkHorizon(rel, at)
	}
	if err != nil {
		return err
	}
	begun, err := b.call("<=", []Expr{rel.ref(f, -1), at}, -1)
	if err != nil {
		return err
	}
	over, err := b.call(">", []Expr{rel.ref(t, -1), at}, -1)
	if err != nil {
		return err
	}
	b.timePredicates = append(b.timePredicates, begun, &Or{Args: []Expr{&IsNull{Arg: rel.ref(t, -1)}, over}})
	return nil
}

// perRowSystemTime returns the value of a system time pseudocolumn of a table that is read as of a
// column, or nil for any other column. The scan reads all of system time, but the statement must
// see what a query as of a single commit sees: no row has been superseded yet.
func perRowSystemTime(r *relation, col, loc int) Expr {
	if r.temporal == nil || r.temporal.Clauses.System == nil || !r.temporal.Clauses.System.PerRow {
		return nil
	}
	switch r.cols[col].pseudo {
	case "_sys_from":
		col, _ = r.pseudoColumn("_commit")
	case "_sys_from_at":
		col, _ = r.pseudoColumn("_asserted_at")
	case "_sys_to", "_sys_to_at":
		return &Const{Value: column.NullValue(r.cols[col].typ)}
	default:
		return nil
	}
	return r.ref(col, loc)
}

// checkHorizon makes the query fail for any left row whose time is before the table's history
// horizon. The check must also see the rows that have no match.
func (b *binder) checkHorizon(rel *relation, at Expr) error {
	var commit uint64
	var micros int64
	if h := b.ctx.Session; h != nil {
		commit, micros = h.KnownSince(rel.table.Table.ID)
	}
	b.uncacheable = true // the plan depends on the current horizon
	since := column.IntValue(schema.Int64, int64(commit))
	rel.temporal.Clauses.System.To = TimePoint{Kind: sql.PointVersion, Expr: &Const{Value: since}}
	if commit == 0 {
		return nil
	}
	if at.Type().IsTime() {
		since = column.IntValue(schema.TimestampTZ, micros)
	}
	known, err := b.call(fn.MustKnow, []Expr{at, &Const{Value: since}}, -1)
	if err != nil {
		return err
	}
	f, _ := rel.pseudoColumn("_sys_from")
	b.horizonCheck = &horizonCheck{known, &IsNull{Arg: rel.ref(f, -1), Negated: true}}
	return nil
}

// horizonCheck holds the check for each left row of a join, and the predicate that the row has a
// match.
type horizonCheck struct{ known, partner Expr }

// apply adds the check above a join. An inner join becomes a filtered left join, so that the check
// sees all left rows. d may be nil.
func (d *horizonCheck) apply(item *joinItem) fromItem {
	if d == nil {
		return item
	}
	all := &fromGroup{items: []fromItem{item}, where: []Expr{d.known}}
	if item.keepOuter = true; item.kind == JoinInner {
		item.kind, all.where = JoinLeft, append(all.where, d.partner)
	}
	return all
}

// perRowTime returns the point of FOR SYSTEM_TIME AS OF if it references a column, and nil
// otherwise.
func perRowTime(t *sql.Times) *sql.TimePoint {
	if t == nil || t.System == nil || t.System.Kind != sql.TimeAsOf || !hasColumn(t.System.From.Node) {
		return nil
	}
	return &t.System.From
}

func hasColumn(n *pg.Node) (found bool) {
	walkSyntax(n.ProtoReflect(), func(m protoreflect.Message) {
		if _, ok := m.Interface().(*pg.ColumnRef); ok {
			found = true
		}
	})
	return found
}

// addAsofBounds adds the implicit predicates of an ASOF JOIN: a temporal match must still be valid,
// and the match must be within TOLERANCE.
func (b *binder) addAsofBounds(item *joinItem) error {
	left, at, op, err := asofInequality(item)
	if left == nil || err != nil {
		return err // the physical planner rejects a missing inequality
	}
	right := stripCasts(at)
	far, err := b.toleranceOf(item, right)
	if err != nil {
		return err
	}
	add := func(op string, a, c Expr) error {
		cond, err := b.call(op, []Expr{a, c}, -1)
		item.on = append(item.on, cond)
		return err
	}
	begins, ok := right.(*columnVar)
	if !ok || !isValidFrom(begins.rel, begins.col) || op == "<" || op == "<=" {
		switch {
		case far == nil:
			return nil
		case op == "<" || op == "<=":
			left, right = right, left
		}
		last, err := b.call("+", []Expr{right, far}, -1)
		if err != nil {
			return err
		}
		return add("<=", left, last)
	}
	to, _ := begins.rel.pseudoColumn("_valid_to")
	end := begins.rel.ref(to, -1)
	if far == nil {
		// For one key and one commit, at most one row is valid at a time, so an ordinary join
		// suffices.
		asked := begins.rel.temporal.Clauses.System
		known := asked == nil || asked.Kind == sql.TimeAsOf || len(b.timePredicates) > 0
		item.asof = len(relsOf(item.right)) > 1 || !known || !castsAreInjective(at) || !bindsWholeKey(begins.rel, item.on)
		return add("<", left, end)
	}
	if begins.rel.table.Table.Temporal().Forward { // a row is valid until the next one, so the tolerance counts from its start
		if err := add("<", left, end); err != nil {
			return err
		}
		end, op = right, "<="
	} else {
		op = "<"
	}
	last, err := b.call("+", []Expr{end, far}, -1)
	if err != nil {
		return err
	}
	return add(op, left, last)
}

// isValidFrom reports whether a column is the start of a temporal table's valid time.
func isValidFrom(r *relation, col int) bool {
	return r.temporal != nil && (r.cols[col].pseudo == "_valid_from" || r.cols[col].source >= 0 && r.table.Table.Schema.Fields[r.cols[col].source].Name == r.table.Table.Temporal().ValidFrom)
}

// bindsWholeKey reports whether the predicates equate every key column of a temporal table with an
// outside value.
func bindsWholeKey(r *relation, conds []Expr) bool {
	for _, name := range r.table.Table.Temporal().Key {
		if !slices.ContainsFunc(conds, func(c Expr) bool {
			x, ok := c.(*Call)
			return ok && x.Fn.Name == "=" && (isKeyColumn(r, x.Args[0], name) && !referencedIn(r, x.Args[1]) || isKeyColumn(r, x.Args[1], name) && !referencedIn(r, x.Args[0]))
		}) {
			return false
		}
	}
	return true
}

// isKeyColumn reports whether e is the named column of r, possibly under injective casts.
func isKeyColumn(r *relation, e Expr, name string) bool {
	v, ok := stripCasts(e).(*columnVar)
	return ok && castsAreInjective(e) && v.rel == r && r.cols[v.col].source >= 0 && r.table.Table.Schema.Fields[r.cols[v.col].source].Name == name
}

// referencedIn reports whether e references a column of r.
func referencedIn(r *relation, e Expr) bool {
	return contains(e, func(x Expr) bool { v, ok := x.(*columnVar); return ok && v.rel == r })
}

// asofInequality returns the inequality of an ASOF JOIN as left op right. left is nil if there is
// none.
func asofInequality(j *joinItem) (left, right Expr, op string, err error) {
	l, r := relsOf(j.left), relsOf(j.right)
	all := l.union(r)
	side := func(e Expr, rels relSet) bool {
		used := all.used(e)
		return len(used) > 0 && rels.containsAll(used)
	}
	for _, c := range j.on {
		x, ok := c.(*Call)
		if !ok || len(x.Args) != 2 || !isInequality(x.Fn.Name) {
			continue
		}
		a, z, word := x.Args[0], x.Args[1], x.Fn.Name
		if side(a, r) {
			a, z, word = z, a, commutedOperators[word]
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
func stripCasts(e Expr) Expr {
	if c, ok := e.(*Cast); ok {
		return stripCasts(c.Arg)
	}
	return e
}

// castsAreInjective reports whether the casts around an expression keep distinct values distinct.
func castsAreInjective(e Expr) bool {
	c, ok := e.(*Cast)
	if !ok {
		return true
	}
	from := c.Arg.Type()
	return castsAreInjective(c.Arg) && (schema.Widens(from, c.Typ) || from.ID == schema.TypeDate && c.Typ.IsTime())
}

// toleranceOf binds the TOLERANCE of an ASOF JOIN, or returns nil. right is the right operand of
// the inequality.
func (b *binder) toleranceOf(item *joinItem, right Expr) (Expr, error) {
	if item.tolerance == nil {
		return nil, nil
	}
	x := exprBinder{binder: b, sc: &scope{}, clause: "TOLERANCE"}
	loc := nodeLoc(item.tolerance.Node)
	far, err := x.expr(item.tolerance.Node)
	if err == nil && right.Type().IsTime() && far.Type().ID == schema.TypeUnknown {
		far, err = b.coerce(far, schema.Interval, false, loc)
	}
	return far, err
}
