package authz

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/rls"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// guard implements plan.Guard: it supplies the planner with privileges, row-level security policies
// and column masks. Client and internal queries both have one.
type guard struct {
	az     *Checker
	ctx    context.Context
	parsed *sql.Statement
	view   uint32 // OID of the materialized view that is being refreshed, or 0
	// version and checked become compiler.Query.AccessVersion and Access.
	version uint64
	checked map[uint32]string
	// definitions are the OIDs of the views and functions that the statement uses.
	definitions []uint32
}

// ExplainMode says whether a plan will be shown to the user. Such a plan must not contain secrets,
// and ANALYZE must not reveal statistics of hidden rows.
type ExplainMode uint8

// The modes of a plain statement, of EXPLAIN and of EXPLAIN ANALYZE.
const (
	notExplained ExplainMode = iota
	ExplainedOnly
	ExplainedAndRun
)

// Guard returns the plan.Guard that enforces privileges and policies for a statement, or nil if the
// session has no catalog. Administrators have a guard too, because their statements can use
// the views and functions of other users.
func (az *Checker) Guard(ctx context.Context, parsed *sql.Statement) plan.Guard {
	if az.shared == nil {
		return nil
	}
	return az.ViewGuard(ctx, parsed, 0)
}

// Function implements plan.Guard.
func (g *guard) Function(f *plan.Function, within []uint32) error {
	g.definitions = append(g.definitions, f.OID)
	if g.parsed.Unguarded { // the call is in a stored expression; see CheckTableCalls
		return nil
	}
	return g.az.checkCallers(f.OID, append(g.az.authorsOf(within), g.az.Privileges()))
}

// checkCallers returns an error unless all callers may name and execute a user-defined function.
func (az *Checker) checkCallers(function uint32, callers []*access.EffectivePrivileges) error {
	o, ok := az.catalog().Protected(function)
	if !ok {
		return nil
	}
	for _, privileges := range callers {
		if !privileges.On(o, 0).Has(access.Execute) {
			return Denied(o)
		}
		if err := CheckSchemaUsage(privileges, o); err != nil {
			return err
		}
	}
	return nil
}

// MayRead implements plan.Guard.
func (g *guard) MayRead(tables []uint32) bool {
	return g.az.Privileges().WithAuthor(func(p *access.EffectivePrivileges) bool { return g.selectsAll(p, tables) })
}

func (g *guard) selectsAll(privileges *access.EffectivePrivileges, tables []uint32) bool {
	return privileges.Key() == "" || !slices.ContainsFunc(tables, func(oid uint32) bool {
		o, ok := g.az.catalog().Protected(oid)
		return !ok || CheckSchemaUsage(privileges, o) != nil || !privileges.On(o, 0).Has(access.Select)
	})
}

// AuthorsMayRead implements plan.Guard.
func (g *guard) AuthorsMayRead(v *plan.View, tables, within []uint32) bool {
	o, ok := g.az.catalog().Protected(v.OID)
	return !slices.ContainsFunc(g.az.authorsOf(within), func(author *access.EffectivePrivileges) bool {
		return (!ok || !author.Owns(o)) && !g.selectsAll(author, tables)
	})
}

// Barrier implements plan.Guard.
func (g *guard) Barrier(v *plan.View) (bool, error) {
	privileges := g.az.Privileges()
	if privileges.Key() == "" {
		return false, nil
	}
	o, ok := g.az.catalog().Protected(v.OID)
	owns := privileges.Owns(o) && privileges.Author() == nil && len(privileges.Filters()) == 0
	if ok && !owns && g.az.Explaining == ExplainedAndRun {
		return true, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for EXPLAIN ANALYZE of view %s", o.Name).
			WithHint("Its statistics would reveal the rows that the view hides. Use EXPLAIN without ANALYZE to see the plan.")
	}
	return true, nil
}

// Relation implements plan.Guard. As in PostgreSQL, a view reads with its owner's privileges, but
// the policies are always those of the current user. SQL that another user wrote is also limited to
// what that user may read.
func (g *guard) Relation(r *plan.Relation, use plan.Use) (*plan.Restriction, error) {
	switch id := sql.TableID(use.Name); {
	case id == 0:
	case (r.Table == nil || r.Table.ID != id) && (r.Offline == nil || r.Offline.ID != id):
		return nil, sqlerr.New(sqlerr.SerializationFailure, "table %q was renamed or replaced concurrently", use.Name.Relname)
	case g.parsed.Unguarded:
		return nil, nil
	}
	if r.View != nil {
		g.definitions = append(g.definitions, r.OID)
	}
	c, authors := g.az.catalog(), g.az.authorsOf(use.Within)
	// A query at a tag can run a dropped object, whose author is unknown. Its result must not be published.
	if (g.az.ReadsOnly || g.view != 0) && slices.ContainsFunc(use.Within, g.isDropped) {
		return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for a view or function that has been dropped").
			WithDetail("A dashboard, a GET request or a refresh cannot run the past definition of a dropped object.")
	}
	if len(authors) == 0 && g.view == 0 && g.az.Privileges().Key() == "" {
		return nil, nil
	}
	o, ok := c.Protected(r.OID)
	if !ok {
		// A system table applies the privileges of the statement's author, but of no other author. Hiding more
		// rows instead of failing would silently change the meaning of a view or policy.
		if r.Virtual != nil && !catalog.ShowsOnlyDefinitions(r.Virtual) && len(g.az.untrustedOwners(use.Within)) > 0 {
			return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for table %s", r.Qualifier()).
				WithDetail("An object that another user owns cannot read this system table.").
				WithHint("Transfer the object to an administrator.")
		}
		return nil, g.unprotected(r)
	}
	// Fetch the privileges here instead of caching them in the guard, because name resolution may
	// have waited for a newer catalog.
	privileges := g.az.Privileges()
	if privileges.Key() != "" {
		g.recordCheck(privileges, r.OID, o)
	}
	view, inView := c.Protected(cmp.Or(use.View, g.view))
	if inView {
		privileges = privileges.Model().OfRole(privileges.Model().Owner(view.ID))
	} else if err := CheckSchemaUsage(privileges, o); err != nil {
		return nil, err
	}
	x, target := &plan.Restriction{Denied: Denied(o)}, use.Name == g.parsed.Target
	if !privileges.On(o, 0).Has(access.Select) {
		if !target && !privileges.OnAnyColumn(o).Has(access.Select) {
			return nil, x.Denied
		}
		x.Column = func(id uint32) bool { return privileges.On(o, id).Has(access.Select) }
	}
	for _, author := range authors {
		if err := g.limitToAuthor(x, o, author, inView); err != nil {
			return nil, err
		}
	}
	var err error
	if t := r.Definition(); t != nil {
		err = g.addPolicies(x, o, t, use, r.Table == nil)
	}
	// CREATE MASK rejects a sort column, but the table's config can change afterwards.
	if slices.ContainsFunc(slices.Concat(r.Definition().SortColumns(), r.Offline.SortColumns()), func(id uint32) bool { return x.Masks[id] != nil }) {
		return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for table %s because it is or was sorted by a masked column", o.Name).
			WithHint("The order of rows would reveal the column's values. The owner can drop the mask, or copy the rows to a new table in another order.")
	}
	if err == nil && r.ReadErr == nil { // an unpopulated view shows nothing to anyone
		x.Replacement, err = g.substituteQuery(r.OID, x)
	}
	_, lost := privileges.Model().Sources(o.ID)
	x.NoHistory = lost && (len(authors) > 0 || g.az.Privileges().Key() != "")
	hides := len(x.Rows)+len(x.Masks) > 0
	switch {
	case err != nil:
		return nil, err
	case hidesTimeBoundary(r, use, x):
		return nil, sqlerr.New(sqlerr.FeatureNotSupported,
			"cannot query the logical table: a security policy hides data that is needed to compute its time boundary").
			WithDetail("The time boundary is computed from table %q, in which a policy hides rows or masks the time column.", o.Name)
	case hides && g.az.Explaining == ExplainedAndRun:
		return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for EXPLAIN ANALYZE of table %s", o.Name).
			WithHint("Its statistics would reveal rows and values that policies hide from you. Use EXPLAIN without ANALYZE to see the plan.")
	case !hides && x.Column == nil && x.Replacement == nil && !x.NoHistory:
		return nil, nil
	}
	return x, nil
}

// isDropped reports whether oid belongs to a permanent table, view or function that is not in the current catalog.
func (g *guard) isDropped(oid uint32) bool {
	_, ok := g.az.catalog().Protected(oid)
	return !ok && oid > catalog.OID(0) && oid < catalog.FirstTempOID // temporary tables have the ID 0
}

// concurrentlyDropped has the SQLSTATE after which a session prepares the statement again.
func concurrentlyDropped() error {
	return sqlerr.New(sqlerr.UndefinedTable, "a table, view or function used by the statement was concurrently dropped")
}

// unprotected handles a relation for which the catalog has no ACL. System and temporary relations
// are allowed. Any other relation must have been dropped concurrently.
func (g *guard) unprotected(r *plan.Relation) error {
	if r.OID != 0 && (r.Table != nil || r.View != nil && r.View.Schema != catalog.TempSchema) {
		return sqlerr.New(sqlerr.SerializationFailure, "a relation used by the statement was concurrently dropped")
	}
	return nil
}

// substituteQuery returns the defining query of a materialized view if the session must run that
// query instead of reading the stored rows, because these derive from data that is hidden from the
// session. Otherwise it returns nil.
//
// The query of a Pinot materialized view cannot be run this way. Reading such a view fails, unless
// its own policies x are an adequate substitute for the policies of its sources.
func (g *guard) substituteQuery(oid uint32, x *plan.Restriction) (*plan.Relation, error) {
	from, query, err := g.az.catalog().MaterializedSources(oid)
	if err != nil {
		return nil, err
	}
	for _, o := range from {
		filters, err := g.az.TokenFilters(g.ctx, o)
		if err != nil {
			return nil, err
		}
		// The user's own filter must not make the query reveal rows that no refresh has published yet.
		if len(filters) > 0 && g.az.Privileges().OwnFilters() && query.ReadErr == nil && slices.ContainsFunc(from, g.isUnreadableTable) {
			return nil, x.Denied
		}
		if (len(filters) > 0 || g.az.Privileges().Restricted(o)) && (query.ReadErr == nil || !g.coversRestriction(x, o, len(filters) > 0)) {
			return query, nil
		}
	}
	return nil, nil
}

func (g *guard) isUnreadableTable(o access.Object) bool {
	rel := g.az.catalog().ByID(o.ID)
	return rel != nil && rel.Table != nil && !g.MayRead([]uint32{catalog.OID(o.ID)})
}

// coversRestriction reports whether a materialized view has policies of its own that can replace
// the policies on its source table. filtered is true if the session's login token has a row filter
// on the table.
//   - If the table has a row policy, the view needs a row predicate.
//   - If the table has a column mask, the view needs a row predicate or a mask.
//   - A filter on the view that the user put into their own token can replace only a token filter
//     on the table, never a policy or mask.
func (g *guard) coversRestriction(view *plan.Restriction, table access.Object, filtered bool) bool {
	given := slices.ContainsFunc(view.Rows, func(rules []*plan.RowRule) bool { return len(rules) != 1 || !rules[0].Own })
	switch privileges := g.az.Privileges(); {
	case privileges.Rows(table, access.Select) != nil:
		return given
	case filtered && len(view.Rows) == 0:
		return false
	default:
		return given || len(view.Masks) > 0 || !privileges.Restricted(table)
	}
}

// hidesTimeBoundary reports whether the restriction x would falsify the time boundary of a logical
// table, which is the time that splits a query between its OFFLINE and REALTIME tables. That
// happens if the boundary is being computed from r, and x filters r's rows or masks its time
// column. The query would then miss rows.
func hidesTimeBoundary(r *plan.Relation, use plan.Use, x *plan.Restriction) bool {
	if r.Table == nil || use.Name.GetAlias().GetAliasname() != schema.BoundaryAlias {
		return false
	}
	at := r.Table.Schema.Index(r.Table.Config.TimeColumn)
	return len(x.Rows) > 0 || at >= 0 && x.Masks[r.Table.Schema.Fields[at].ID] != nil
}

// addPolicies adds a table's row-level security predicates and column masks to x. written is true
// if the statement reads the rows that it has just written, for a RETURNING clause. Only the masks
// apply to such rows.
func (g *guard) addPolicies(x *plan.Restriction, o access.Object, t *schema.Table, use plan.Use, written bool) error {
	privileges := g.az.Privileges()
	for id, p := range privileges.Masks(o) {
		rule, err := g.az.catalog().Rule(p, MaskText(p, t, g.az.Explaining != notExplained), t)
		if err != nil {
			return err
		}
		if x.Masks == nil {
			x.Masks = map[uint32]*plan.RowRule{}
		}
		x.Masks[id] = rule
	}
	if written {
		return nil
	}
	commands := access.Select
	if use.Name == g.parsed.Target {
		commands |= access.Privileges(g.parsed.TargetFor)
	}
	if g.parsed.Locked[use.Name] { // a row lock makes the writers of that row fail
		commands |= access.Update
	}
	for _, command := range commands.Each() {
		rows, err := g.az.RowRules(privileges.Rows(o, command), t, func(p *access.Policy) string { return p.Using })
		if err != nil {
			return err
		}
		x.Rows = append(x.Rows, rows...)
	}
	if g.az.settings.Parsed().RowSecurityOff && len(x.Rows) > 0 {
		// With row_security = off, fail instead of filtering. pg_dump relies on this to avoid
		// incomplete dumps.
		return sqlerr.New(sqlerr.InsufficientPrivilege, "query would be affected by row-level security policy for table %q", o.Name)
	}
	return g.addTokenFilters(x, o, t)
}

// addTokenFilters adds the row filters of the session's login token to a restriction.
func (g *guard) addTokenFilters(x *plan.Restriction, o access.Object, t *schema.Table) error {
	filters, err := g.az.TokenFilters(g.ctx, o)
	for _, text := range filters {
		rule, simple, err := rls.ReadRule(text, t)
		if err == nil && !simple {
			err = sqlerr.Unsupported("a subquery")
		}
		if err == nil && g.az.Privileges().OwnFilters() {
			rule.Own, err = true, g.checkFilterColumns(x, o, rule)
		}
		if err != nil {
			return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: could not apply the token's row filter for %s: %v", o.Name, err)
		}
		rule.What, rule.Catalog = "the token's filter", plan.OneTable{Table: t}
		x.Rows = append(x.Rows, []*plan.RowRule{rule})
	}
	return err
}

// checkFilterColumns returns an error if a login token's row filter reads a column that the session cannot
// read unmasked. It checks the session's own privileges, even inside a view.
func (g *guard) checkFilterColumns(x *plan.Restriction, o access.Object, rule *plan.RowRule) error {
	for _, id := range slices.Sorted(maps.Keys(rule.Reads)) {
		if x.Masks[id] != nil || !g.az.Privileges().On(o, id).Has(access.Select) {
			return fmt.Errorf("the filter uses column %s, which is masked or not readable for the token's creator", rule.Reads[id])
		}
	}
	return nil
}

// RowRules compiles row policies into the form of plan.Restriction.Rows. text returns the predicate
// to use for a policy, such as its USING clause, or "" to skip the policy.
func (az *Checker) RowRules(policies *access.RowPolicies, t *schema.Table, text func(*access.Policy) string) ([][]*plan.RowRule, error) {
	if policies == nil {
		return nil, nil
	}
	out := [][]*plan.RowRule{nil}
	for _, p := range append(policies.Permissive, policies.Restrictive...) {
		if text(p) == "" {
			continue
		}
		rule, err := az.catalog().Rule(p, text(p), t)
		switch {
		case err != nil:
			return nil, err
		case p.Restrictive:
			out = append(out, []*plan.RowRule{rule})
		default:
			out[0] = append(out[0], rule)
		}
	}
	return out, nil
}

// ViewGuard returns the plan.Guard that enforces access control on the defining query of the
// materialized view with the OID view. The query reads with the privileges of the view's owner or,
// if view is 0, of the session.
func (az *Checker) ViewGuard(ctx context.Context, parsed *sql.Statement, view uint32) plan.Guard {
	return &guard{az: az, ctx: ctx, parsed: parsed, view: view, version: az.shared.Version()}
}
