package sqlbind

import (
	"cmp"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/rls"
)

// In PostgreSQL, a materialized view shows its stored rows and nothing else. Alluvium runs the view's query in
// the reader's statement if the view is live, or if policies restrict the reader. That is harmless for a reader
// who may read the view's tables anyway.
//
// INVARIANT: any other reader cannot make the query reveal more, whether through predicates, settings, time
// travel, or the policies and masks that apply to the reader.

// protectView protects the data that q, the query of a materialized or security_barrier view, hides. tables has
// the OID of the table of each scan in q, and restricted has the scans that access control restricts.
func (b *binder) protectView(v *plan.View, q *logical.Query, tables []uint32, restricted []restrictedItem) error {
	if b.opt.Guard == nil || !v.Barrier && !v.Materialized {
		return nil
	}
	readsTables := b.opt.Guard.MayRead(tables)
	if readsTables && !v.Barrier {
		return nil
	}
	if enforced, err := b.opt.Guard.Barrier(v); err != nil || !enforced {
		return err
	}
	if b.barriers = append(b.barriers, q); readsTables {
		return nil
	}
	restrictions := map[*logical.Relation]*plan.Restriction{}
	for _, ri := range restricted {
		switch {
		case ri.frozen != nil: // follows the scan of the base table
		case len(tables) == 1: // the policy allows the reader every row that the view can return
			restrictions[ri.item.Rel] = &plan.Restriction{Masks: ri.Masks}
		default:
			restrictions[ri.item.Rel] = ri.Restriction
		}
	}
	switch {
	case len(restrictions) > 0 && rls.WeakensView(q, restrictions):
		return viewDenied(v, "a policy or mask could change which data the view hides")
	case !v.Materialized:
		return nil
	case v.Stored && (b.asOf != "" || b.times != nil):
		return viewDenied(v, "its query would read the history of its tables")
	}
	b.policyReads = b.policyReads || v.Stored // rules out the settings for time travel
	return b.requireViewSettings(v, q)
}

func viewDenied(v *plan.View, reason string) *sqlerr.Error {
	return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for view %s: %s", v.Name, reason).
		WithHint("This restriction does not apply to users who have SELECT on the view's tables.")
}

// requireViewSettings keeps the reader's session from influencing the query of a materialized view.
func (b *binder) requireViewSettings(v *plan.View, q *logical.Query) error {
	var varies, readsSettings bool
	var visitQuery func(q *logical.Query)
	visit := func(e plan.Expr) {
		readsSettings = readsSettings || !norm.Reproducible(e)
		plan.Walk(e, func(x plan.Expr) bool {
			switch x := x.(type) {
			case *plan.Call:
				varies = varies || x.Fn.NeedsSession || x.Fn.Volatility == fn.Volatile
			case *logical.AggExpr: // json_agg formats times
				readsSettings = readsSettings || x.Typ.ID == schema.TypeJSON || x.Typ.ID == schema.TypeJSONB
			case *logical.WindowExpr: // a frame can add days to a time
				readsSettings = true
			case *logical.SubqueryExpr:
				visitQuery(x.Query)
			}
			return true
		})
	}
	visitQuery = func(q *logical.Query) {
		q.EachSlot(func(e *plan.Expr) { visit(*e) })
		q.EachNested(visitQuery)
		if body, ok := q.Body.(*logical.SelectBody); ok {
			logical.EachRelation(body.From, func(rel *logical.Relation) {
				if varies = varies || rel.Sample != nil; rel.Call != nil {
					visit(rel.Call)
				}
			})
		}
	}
	if visitQuery(q); varies {
		return viewDenied(v, "its query is random or depends on the session")
	}
	if readsSettings {
		b.leaks.Ahead = append(b.leaks.Ahead, settingsCheck(v))
	}
	return nil
}

// settingsCheck returns an expression that fails unless the session has the settings of v. The binder cannot
// compare them itself, because they can change after a statement has been prepared.
func settingsCheck(v *plan.View) plan.Expr {
	zone := cmp.Or(v.Zone, "UTC")
	denied := viewDenied(v, "its query depends on the session's settings").
		WithDetail("TimeZone must be %s, and the output formats of dates, intervals, floats and bytes must be the default ones.", zone)
	check := func(ctx *fn.Context, _ []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
		if !strings.EqualFold(cmp.Or(ctx.Zone, "UTC"), zone) || ctx.Styles != (pgtype.Styles{}) {
			return denied
		}
		out.Reset(schema.Bool)
		out.Resize(n)
		return nil
	}
	return &plan.Call{Fn: &fn.Func{Name: "check_settings", Ret: schema.Bool, Volatility: fn.Stable, Eval: check}, Typ: schema.Bool}
}

// pinTimeBuckets makes the usual time keys of a materialized view, date_trunc and a cast to date, use the view's
// time zone instead of the session's.
func (b *binder) pinTimeBuckets(q *logical.Query, zone string) (err error) {
	name := &plan.Const{Value: column.TextValue(cmp.Or(zone, "UTC"))}
	var pin func(e plan.Expr) plan.Expr
	call := func(function string, args ...plan.Expr) plan.Expr {
		args, _ = plan.RewriteList(args, func(a plan.Expr) plan.Expr { return logical.SubstituteExpr(a, pin) })
		e, failed := b.Call(function, args, -1)
		err = cmp.Or(err, failed)
		return e
	}
	pin = func(e plan.Expr) plan.Expr {
		switch x := e.(type) {
		case *plan.Call:
			if x.Fn.Name == "date_trunc" && len(x.Args) == 2 && x.Typ.ID == schema.TypeTimestampTZ {
				return call("date_trunc", append(slices.Clone(x.Args), name)...)
			}
		case *plan.Cast:
			if x.Typ == schema.Date && x.Arg.Type().ID == schema.TypeTimestampTZ {
				return &plan.Cast{Arg: call("timezone", name, x.Arg), Typ: x.Typ}
			}
		}
		return e
	}
	logical.Substitute(q, pin)
	return err
}
