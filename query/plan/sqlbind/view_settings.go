package sqlbind

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/timefn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// INVARIANT: the result of a materialized view does not depend on the time zone, output formats or dialect of
// the session that reads, refreshes or freezes it.

// useViewSettings gives the binder the settings of a materialized view until restore is called.
func (b *binder) useViewSettings(s plan.ViewSettings) (restore func()) {
	ctx, dialect, rules, fixed, exact := b.Ctx, b.Dialect, b.PinotRules, b.FixedZone, b.opt.ExactFloatSums
	b.Ctx, b.Dialect, b.PinotRules, b.FixedZone = s.Apply(ctx), fn.Postgres, plan.PinotRules{}, true
	return func() {
		b.Ctx, b.Dialect, b.PinotRules, b.FixedZone, b.opt.ExactFloatSums = ctx, dialect, rules, fixed, exact
	}
}

// pinnedQuery binds a query so that every execution uses the settings of useViewSettings.
func (b *binder) pinnedQuery(sel *pg.SelectStmt) (*logical.Query, error) {
	q, err := b.typedQuery(sel)
	if err != nil {
		return nil, err
	}
	q.ValueColumns()
	pin := func(e plan.Expr) plan.Expr {
		pinned, failed := b.pinNode(e)
		if failed != nil {
			err = failed
			return e
		}
		return pinned
	}
	eachQuery(q, func(q *logical.Query) {
		q.EachSlot(func(e *plan.Expr) { *e = plan.RewriteUp(*e, pin) })
		if body, ok := q.Body.(*logical.SelectBody); ok && body.Gaps != nil {
			for i, bound := range body.Gaps.Bounds {
				body.Gaps.Bounds[i].Value = plan.RewriteUp(bound.Value, pin)
			}
		}
	})
	eachRelation(q, func(rel *logical.Relation) {
		if rel.Call != nil && norm.ReadsSettings(rel.Call) {
			rel.Call = plan.Pin(rel.Call, plan.ViewSettingsOf(b.Ctx))
		}
	})
	return q, err
}

// pinNode pins one node of an expression. A star-tree stores its dimensions as SQL, so the usual time keys
// become SQL that names the zone. That needs a full zone name, because AT TIME ZONE reads abbreviations
// differently than SET TimeZone does.
func (b *binder) pinNode(e plan.Expr) (plan.Expr, error) {
	if !norm.ReadsSettings(e) {
		return e, nil
	}
	zone := &plan.Const{Value: column.TextValue(b.Ctx.Zone)}
	named := strings.EqualFold(b.Ctx.Zone, "UTC") || strings.Contains(b.Ctx.Zone, "/")
	switch x := e.(type) {
	case *plan.Call:
		switch {
		case x.Fn.Name == timefn.GapBucket: // ignores the session, like time_bucket
			return e, nil
		case readsUser(x): // a pin would only hide it from varies
			return e, nil
		case x.Fn.Name == "date" && len(x.Args) == 1:
			return b.pinNode(&plan.Cast{Arg: x.Args[0], Typ: x.Typ})
		case named && x.Fn.Name == "date_trunc" && x.Typ.ID == schema.TypeTimestampTZ:
			return b.Call("date_trunc", append(slices.Clone(x.Args), zone), -1)
		}
	case *plan.Cast:
		if named && x.Typ == schema.Date && x.Arg.Type().ID == schema.TypeTimestampTZ {
			local, err := b.Call("timezone", []plan.Expr{zone, x.Arg}, -1)
			return &plan.Cast{Arg: local, Typ: x.Typ}, err
		}
	}
	return plan.Pin(e, plan.ViewSettingsOf(b.Ctx)), nil
}

// eachQuery calls f for q and all queries inside it.
func eachQuery(q *logical.Query, f func(*logical.Query)) {
	f(q)
	q.EachNested(func(nested *logical.Query) { eachQuery(nested, f) })
	q.EachSlot(func(e *plan.Expr) {
		plan.Walk(*e, func(x plan.Expr) bool {
			if s, ok := x.(*logical.SubqueryExpr); ok {
				eachQuery(s.Query, f)
			}
			return true
		})
	})
}

// eachRelation calls f for the relations of q and of all queries inside it.
func eachRelation(q *logical.Query, f func(*logical.Relation)) {
	eachQuery(q, func(q *logical.Query) {
		if body, ok := q.Body.(*logical.SelectBody); ok {
			logical.EachRelation(body.From, f)
		}
	})
}
