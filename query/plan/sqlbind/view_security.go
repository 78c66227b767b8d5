package sqlbind

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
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
	// In any kind of view, a reader who chooses the input rows can get past a LIMIT or take a sum apart.
	if !v.Invoker && slices.ContainsFunc(restricted, hasOwnFilter) && !b.opt.Guard.MayRead(tables) {
		return viewDenied(v, "the token's row filter could change which data the view hides")
	}
	if b.opt.Guard == nil {
		return nil
	}
	varying := varies(q)
	// A view can select rows for this session, for example by current_user. Like the rows that a policy selects,
	// they must not reach SQL that another user wrote.
	if varying && !b.opt.Guard.AuthorsMayRead(v, tables, b.definitions) {
		return viewDenied(v, "its query is random or depends on the session, and SQL written by another user reads it").
			WithHint("Grant SELECT on the view's tables to the owner of that SQL.")
	}
	if !v.Barrier && !v.Materialized {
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
		case len(tables) == 1 && !repeatsCTE(q): // the policy allows the reader every row that the view can return
			restrictions[ri.item.Rel] = &plan.Restriction{Masks: ri.Masks}
		default:
			restrictions[ri.item.Rel] = ri.Restriction
		}
	}
	if len(restrictions) > 0 && rls.WeakensView(q, restrictions) {
		return viewDenied(v, "a policy or mask could change which data the view hides")
	}
	b.markViewFilters(v, q)
	b.quotesHidden = b.quotesHidden || mayQuoteValues(q)
	switch {
	case !v.Materialized && len(tables) < 2 && !combinesRows(q):
		return nil
	case b.asOf != "" || b.times != nil:
		// The rows may have been deleted before the view was created, and a table that grants access may have changed.
		return viewDenied(v, "its query would read the history of its tables")
	case !v.Materialized:
		b.policyReads = true
		return nil
	case varying:
		return viewDenied(v, "its query is random or depends on the session")
	}
	b.noHistory, b.policyReads = true, b.policyReads || v.Stored
	return nil
}

// markViewFilters makes the WHERE clauses in q, the query of the view v, serve as row policies. The views that q reads
// have been protected before, so their clauses have lower ranks.
func (b *binder) markViewFilters(v *plan.View, q *logical.Query) {
	rank, hides := plan.RankView+plan.HidingRank(len(b.barriers)), v.Barrier
	eachQuery(q, func(part *logical.Query) {
		body, ok := part.Body.(*logical.SelectBody)
		if !ok || slices.ContainsFunc(body.From.Where, plan.IsHiding) {
			return
		}
		for i, c := range body.From.Where {
			// A subquery with fewer rows, as in NOT EXISTS, could make the view show more. A join needs its keys unchanged.
			if part == q && !norm.IsJoinEquality(c) {
				c = b.leaks.HideOnError(c)
			}
			body.From.Where[i] = rls.WithFetchedSubqueries(c)
		}
		hides = rls.MarkHiding(b.Dialect, rank, body.From.Where, logical.RelsOf(body.From), nil) || hides
	})
	if hides {
		expectPolicies(q)
	}
}

func viewDenied(v *plan.View, reason string) *sqlerr.Error {
	return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for view %s: %s", v.Name, reason).
		WithHint("This restriction does not apply to users who have SELECT on the view's tables.")
}

// varies reports whether q is random, or reads the session in a way that cannot be pinned.
func varies(q *logical.Query) (found bool) {
	visit := func(e plan.Expr) {
		c, ok := e.(*plan.Call)
		found = found || ok && (c.Fn.NeedsSession || readsUser(c) || c.Fn.Volatility == fn.Volatile)
	}
	logical.EachQueryExpr(q, visit)
	eachRelation(q, func(rel *logical.Relation) {
		isSystemTable := rel.Table != nil && rel.Table.Virtual != nil // such as enabled_roles or pg_settings
		if found = found || rel.Sample != nil || isSystemTable; rel.Call != nil {
			visit(rel.Call)
		}
	})
	return found
}

// readsUser reports whether c returns the user's name. Servers know that name, so c does not need a session.
func readsUser(c *plan.Call) bool {
	return slices.Contains([]string{"current_user", "current_role", "session_user", "user"}, c.Fn.Name)
}

// repeatsCTE reports whether q reads a WITH query more than once, which is like scanning its tables again.
func repeatsCTE(q *logical.Query) (found bool) {
	seen := map[*logical.Query]bool{}
	eachRelation(q, func(rel *logical.Relation) {
		if rel.CTE != nil {
			found, seen[rel.CTE.Query] = found || seen[rel.CTE.Query], true
		}
	})
	return found
}

// combinesRows reports whether one row of a table can decide if q returns another row of it.
func combinesRows(q *logical.Query) (found bool) {
	logical.EachQueryExpr(q, func(e plan.Expr) {
		_, isWindow := e.(*logical.WindowExpr)
		found = found || isWindow
	})
	check := func(q *logical.Query) {
		body, ok := q.Body.(*logical.SelectBody)
		found = found || !ok || body.Grouped || body.DistinctOn != nil || q.Limit != nil || q.Offset != nil
	}
	check(q)
	eachRelation(q, func(rel *logical.Relation) {
		if found = found || rel.CTE != nil; rel.Query != nil {
			check(rel.Query)
		}
	})
	return found
}

// hasOwnFilter reports whether the reader wrote one of the rules that restrict ri.
func hasOwnFilter(ri restrictedItem) bool {
	return slices.ContainsFunc(ri.Rows, func(rules []*plan.RowRule) bool { return len(rules) == 1 && rules[0].Own })
}
