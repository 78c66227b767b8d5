package sqlbind

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/sysfn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/scoping"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/temporaljoin"
	"github.com/alluviumdb/alluvium/query/sql"
)

// bindPerRowTime binds FOR SYSTEM_TIME AS OF a column of the other join input. The scan reads all
// versions, and join predicates select the version that was current at that time.
func (b *binder) bindPerRowTime(rel *logical.Relation, p sql.TimePoint, sc *scoping.Scope) error {
	if p.Kind == sql.PointTag {
		return sqlerr.Unsupported("a tag name that varies by row").At(sql.NodeLoc(p.Node))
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
		at, err = b.Coerce(at, rel.Cols[f].Typ, false, sql.NodeLoc(p.Node))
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
	known, err := b.Call(sysfn.HistoryCheckName, []plan.Expr{at, &plan.Const{Value: since}}, -1)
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
	left, at, op, err := temporaljoin.AsofInequality(item)
	if left == nil || err != nil {
		return err // the physical planner rejects a missing inequality
	}
	far, err := b.toleranceOf(item, temporaljoin.StripCasts(at))
	if err != nil {
		return err
	}
	return temporaljoin.AddBounds(b.Checker, item, plan.Inequality{Left: left, Right: at, Op: op}, far, len(b.timePredicates) > 0)
}

// toleranceOf binds the TOLERANCE of an ASOF JOIN, or returns nil. right is the right operand of
// the inequality.
func (b *binder) toleranceOf(item *logical.JoinItem, right plan.Expr) (plan.Expr, error) {
	if item.Tolerance == nil {
		return nil, nil
	}
	x := exprBinder{binder: b, sc: &scoping.Scope{}, clause: "TOLERANCE"}
	loc := sql.NodeLoc(item.Tolerance.Node)
	far, err := x.expr(item.Tolerance.Node)
	if err == nil && right.Type().IsTime() && far.Type().ID == schema.TypeUnknown {
		far, err = b.Coerce(far, schema.Interval, false, loc)
	}
	return far, err
}
