package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// guard tells the planner what a statement of a session may see. Every query is planned with one, also those inside of
// other statements, unless the statement is marked as the session's own (sql.Statement.Unguarded).
type guard struct {
	az     *Checker
	ctx    context.Context
	parsed *sql.Statement
	view   uint32 // object id of the materialized view whose query the statement is, else 0
}

// ExplainMode says whether what is planned will be shown.
type ExplainMode uint8

const (
	notExplained ExplainMode = iota
	explainedOnly
	explainedAndRun
)

// guard returns the guard of a statement, nil for one of the session's own. Administrators have a
// guard too, because their statements can use the views and functions of other users.
func (az *Checker) guard(ctx context.Context, parsed *sql.Statement) plan.Guard {
	if parsed.Unguarded || az.shared == nil {
		return nil
	}
	return &guard{az: az, ctx: ctx, parsed: parsed}
}

// Function implements plan.Guard.
func (g *guard) Function(f *plan.Function, within []uint32) error {
	o, ok := g.az.catalog().Protected(f.OID)
	if !ok {
		return nil
	}
	for _, rights := range append(g.az.authorsOf(within), g.az.rights()) {
		if !rights.On(o, 0).Has(access.Execute) {
			return denied(o)
		}
		if err := checkSchemaUsage(rights, o); err != nil {
			return err
		}
	}
	return nil
}

// Barrier implements plan.Guard.
func (g *guard) Barrier(v *plan.View) (bool, error) {
	rights := g.az.rights()
	if rights.Key() == "" {
		return false, nil
	}
	o, ok := g.az.catalog().Protected(v.OID)
	owns := rights.Owns(o) && rights.Author() == nil && len(rights.Filters()) == 0
	if ok && !owns && g.az.explaining == explainedAndRun {
		return true, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for EXPLAIN ANALYZE of view %s", o.Name).
			WithHint("Its statistics would reveal the rows that the view hides. Use EXPLAIN without ANALYZE to see the plan.")
	}
	return true, nil
}

// Relation implements plan.Guard. What a view reads takes the privileges of its owner, as in PostgreSQL; policies are
// always those of who asks. SQL that another user wrote is also limited to what that user may read.
func (g *guard) Relation(r *plan.Relation, use plan.Use) (*plan.Restriction, error) {
	c, authors := g.az.catalog(), g.az.authorsOf(use.Within)
	if len(authors) == 0 && g.view == 0 && g.az.rights().Key() == "" {
		return nil, nil
	}
	o, ok := c.Protected(r.OID)
	if !ok {
		return nil, g.unprotected(r)
	}
	rights := g.az.rights() // which are as new as the name, which may have been waited for
	view, inView := c.Protected(cmp.Or(use.View, g.view))
	if inView {
		rights = rights.Model().OfRole(rights.Model().Owner(view.ID))
	} else if err := checkSchemaUsage(rights, o); err != nil {
		return nil, err
	}
	x, target := &plan.Restriction{Denied: denied(o)}, use.Name == g.parsed.Target
	if !rights.On(o, 0).Has(access.Select) {
		if !target && !rights.OnAnyColumn(o).Has(access.Select) {
			return nil, x.Denied
		}
		x.Column = func(id uint32) bool { return rights.On(o, id).Has(access.Select) }
	}
	for _, author := range authors {
		if err := g.limitToAuthor(x, o, author, inView); err != nil {
			return nil, err
		}
	}
	var err error
	if t := r.Definition(); t != nil {
		err = g.policies(x, o, t, target, r.Table == nil)
	}
	if err == nil {
		x.Instead, err = g.substituteQuery(r.OID, x)
	}
	hides := len(x.Rows)+len(x.Masks) > 0
	switch {
	case err != nil:
		return nil, err
	case hidesTimeBoundary(r, use, x):
		return nil, sqlerr.Unsupported("querying a logical table whose time boundary depends on hidden data").
			WithDetail("The time boundary is computed from table %q, in which a policy hides rows or masks the time column.", o.Name)
	case hides && g.az.explaining == explainedAndRun:
		return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for EXPLAIN ANALYZE of table %s", o.Name).
			WithHint("Its statistics would reveal rows and values that policies hide from you. Use EXPLAIN without ANALYZE to see the plan.")
	case !hides && x.Column == nil && x.Instead == nil:
		return nil, nil
	}
	return x, nil
}

// unprotected refuses a stored relation that the catalog does not know any more. Others are the system's or the session's.
func (g *guard) unprotected(r *plan.Relation) error {
	if r.OID != 0 && (r.Table != nil || r.View != nil && r.View.Schema != tempSchema) {
		return sqlerr.New(sqlerr.SerializationFailure, "a relation used by the statement was concurrently dropped")
	}
	return nil
}

// substituteQuery returns the query of a materialized view whose rows are made of some that the session does not see, else nil.
// One of Pinot's has no such query and is refused, unless x, its own restriction, stands for those of its tables.
func (g *guard) substituteQuery(oid uint32, x *plan.Restriction) (*plan.Relation, error) {
	from, query, err := g.az.catalog().MadeOf(oid)
	if err != nil {
		return nil, err
	}
	for _, o := range from {
		filters, err := g.az.tokenFilters(g.ctx, o)
		if err != nil {
			return nil, err
		}
		if (len(filters) > 0 || g.az.rights().Restricted(o)) && (query.Refused == nil || !g.coversRestriction(x, o, len(filters) > 0)) {
			return query, nil
		}
	}
	return nil, nil
}

// coversRestriction tells that somebody who may has seen to what a view shows of a table: hidden rows take a condition on the
// view, and masks one or a mask. A user's own filter only stands for another such filter.
func (g *guard) coversRestriction(view *plan.Restriction, table access.Object, filtered bool) bool {
	given := slices.ContainsFunc(view.Rows, func(rules []*plan.RowRule) bool { return len(rules) != 1 || !rules[0].Own })
	switch rights := g.az.rights(); {
	case rights.Rows(table, access.Select) != nil:
		return given
	case filtered && len(view.Rows) == 0:
		return false
	default:
		return given || len(view.Masks) > 0 || !rights.Restricted(table)
	}
}

// hidesTimeBoundary tells that a logical table would take its time boundary from the rows that the session sees, and so lose some.
func hidesTimeBoundary(r *plan.Relation, use plan.Use, x *plan.Restriction) bool {
	if r.Table == nil || use.Name.GetAlias().GetAliasname() != schema.BoundaryAlias {
		return false
	}
	at := r.Table.Schema.Index(r.Table.Config.TimeColumn)
	return len(x.Rows) > 0 || at >= 0 && x.Masks[r.Table.Schema.Fields[at].ID] != nil
}

// policies adds the conditions and masks of a table. Rows that the statement has written itself are only masked.
func (g *guard) policies(x *plan.Restriction, o access.Object, t *schema.Table, target, written bool) error {
	rights := g.az.rights()
	for id, p := range rights.Masks(o) {
		rule, err := g.az.catalog().Rule(p, maskText(p, t, g.az.explaining != notExplained), t)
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
	if target {
		commands |= access.Privileges(g.parsed.TargetFor)
	}
	for _, command := range commands.Each() {
		rows, err := g.az.rowRules(rights.Rows(o, command), t, func(p *access.Policy) string { return p.Using })
		if err != nil {
			return err
		}
		x.Rows = append(x.Rows, rows...)
	}
	if g.az.settings.parsed().rowSecurityOff && len(x.Rows) > 0 { // pg_dump would rather fail than miss rows
		return sqlerr.New(sqlerr.InsufficientPrivilege, "query would be affected by row-level security policy for table %q", o.Name)
	}
	return g.filters(x, o, t)
}

// filters adds the conditions of the login's token.
func (g *guard) filters(x *plan.Restriction, o access.Object, t *schema.Table) error {
	filters, err := g.az.tokenFilters(g.ctx, o)
	for _, text := range filters {
		rule, simple, err := plan.ReadRule(text, t)
		if err == nil && !simple {
			err = sqlerr.Unsupported("a subquery")
		}
		if err == nil && g.az.rights().OwnFilters() {
			rule.Own, err = true, g.seesColumns(x, o, rule)
		}
		if err != nil {
			return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: could not apply the token's row filter for %s: %v", o.Name, err)
		}
		rule.What, rule.Catalog = "the token's filter", plan.OneTable{Table: t}
		x.Rows = append(x.Rows, []*plan.RowRule{rule})
	}
	return err
}

// seesColumns refuses a rule over columns whose stored values are not for the session. What the owner of a view may read does not count.
func (g *guard) seesColumns(x *plan.Restriction, o access.Object, rule *plan.RowRule) error {
	for _, id := range slices.Sorted(maps.Keys(rule.Reads)) {
		if x.Masks[id] != nil || !g.az.rights().On(o, id).Has(access.Select) {
			return fmt.Errorf("the token's creator cannot read unmasked values of column %s", rule.Reads[id])
		}
	}
	return nil
}

// rowRules returns policies as plan.Restriction has them; text picks the condition of each, "" for none.
func (az *Checker) rowRules(policies *access.RowPolicies, t *schema.Table, text func(*access.Policy) string) ([][]*plan.RowRule, error) {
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

// maskText returns the expression of a mask; that of a plan which is only shown lacks the secret.
func maskText(p *access.Policy, t *schema.Table, shown bool) string {
	m := p.Mask
	name := quoteIdent(p.Reads[m.Column])
	switch m.Kind {
	case access.MaskExpression:
		return m.SQL
	case access.MaskTruncate:
		return fmt.Sprintf("left(%s::text, %d)", name, m.Length)
	case access.MaskHash:
		salt := m.Salt
		if shown {
			salt = "secret"
		}
		if i := t.Schema.IndexID(m.Column); i >= 0 {
			return hashText(t.Schema.Fields[i].Type, fmt.Sprintf("sha256(convert_to('%s' || %s::text, 'UTF8'))", salt, name))
		}
	}
	return "NULL"
}

// hashText makes a value of a type of the bytes of a hash; NULL where the type has no room for one.
func hashText(t schema.Type, bytes string) string {
	switch {
	case t.List:
	case t.IsText():
		return "left(encode(" + bytes + ", 'hex'), 32)"
	case t.ID == schema.TypeBytea:
		return bytes
	case t.ID == schema.TypeUUID:
		return "md5(" + bytes + ")::uuid"
	case t.ID == schema.TypeInt32:
		return "(" + hashNumber(bytes, 4) + " & 2147483647)::int"
	case t.ID == schema.TypeInt64:
		return hashNumber(bytes, 7)
	}
	return "NULL"
}

// hashNumber makes a bigint of the first n bytes of a hash.
func hashNumber(bytes string, n int) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf("(get_byte(%s, %d)::bigint << %d)", bytes, i, 8*i)
	}
	return "(" + strings.Join(parts, " | ") + ")"
}

// Watch is what a statement was allowed to read when it began.
type Watch struct {
	az     *Checker
	rights *access.Rights
	shared *access.Model
	reads  []uint32 // object ids
	// authorization and role are those settings then: a cursor goes on as who has opened it.
	authorization, role string
	ended               error
}

// watchPrivileges lets a result end when what it reads may not be seen any more.
func (env *Env) watchPrivileges(r *Execution, q *plan.Query) error {
	k := env.settings.parsed()
	if q.PolicyReads && (k.snapshot != "" || k.systemTime != nil || k.validTime != nil) {
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: snapshot, system_time or valid_time is set, and this query is subject to a policy that reads other tables").
			WithHint("Reset the setting, and put AS OF SNAPSHOT or FOR SYSTEM_TIME after the table names in the statement instead.")
	}
	r.hides = r.hides || q.Hides
	if r.watch == nil && env.txn.Shared != nil && !r.prepared.isWrite() && r.prepared.kind != KindDDL {
		r.watch = env.authz.newWatch(q.Reads)
	}
	return nil
}

// check fails when privileges or policies have changed in a way that matters to a statement whose rows are still being taken.
func (w *Watch) check() error {
	if w == nil {
		return nil
	}
	az := w.az
	if w.ended != nil || az.shared.Access() == w.shared {
		return w.ended
	}
	w.shared = az.shared.Access()
	now := az.identityFor(az.catalog().Access(), w.authorization, w.role).current
	changed := w.rights.Superuser() != now.Superuser()
	for _, oid := range w.reads {
		o, ok := az.catalog().Protected(oid)
		changed = changed || ok && !now.Superuser() && w.rights.Fingerprint(o) != now.Fingerprint(o)
	}
	if changed {
		w.ended = sqlerr.New(sqlerr.InsufficientPrivilege, "privileges or policies have changed since the statement began").WithHint("Retry the statement.")
	}
	return w.ended
}

// authorizeWrite refuses a statement that writes to a table: to some columns, or for nil to all.
func authorizeWrite(env *Env, p *Prepared, rel *plan.Relation, need access.Privileges, columns []*pg.Node) error {
	rights := env.authz.rights()
	if p.Parsed.Unguarded || rights.Key() == "" {
		return nil
	}
	o, ok := env.catalog().Protected(rel.OID)
	if !ok {
		return env.authz.require(access.Administer)
	}
	if err := cmp.Or(env.authz.checkNotReadOnly(), checkSchemaUsage(rights, o)); err != nil {
		return err
	}
	p.redactsRows = p.redactsRows || !rights.ReadsWholly(o)
	if p.Parsed.SkipsUnchanged() && !rights.ReadsWholly(o) {
		return denied(o).WithHint("SKIP UNCHANGED compares with the stored values, so it requires SELECT on all columns, without masks.")
	}
	if rights.Rows(o, access.Select) != nil && !supportsRowSecurity(p.Parsed, rel.Table) {
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for table %s: this statement could change rows that its policies hide", o.Name).
			WithHint("With row-level security, the only supported writes are INSERT (without ON CONFLICT DO UPDATE), COPY, UPDATE and DELETE. Temporal and upsert tables cannot be written.")
	}
	if rights.On(o, 0).Has(need) {
		return nil
	}
	if !access.OnColumns.Has(need) || !rights.OnAnyColumn(o).Has(need) {
		return denied(o)
	}
	cols, err := columnsOf(p.Parsed, rel.Table, columns)
	for _, i := range cols {
		if !rights.On(o, rel.Table.Schema.Fields[i].ID).Has(need) {
			return denied(o)
		}
	}
	return err
}

// supportsRowSecurity tells that a statement changes no rows but those that its own query finds.
func supportsRowSecurity(parsed *sql.Statement, t *schema.Table) bool {
	if isVersioned(t) || t.Config.Overwrites() {
		return false
	}
	switch n := parsed.Node.Node.(type) {
	case *pg.Node_InsertStmt:
		return n.InsertStmt.OnConflictClause.GetAction() != pg.OnConflictAction_ONCONFLICT_UPDATE
	case *pg.Node_UpdateStmt, *pg.Node_DeleteStmt, *pg.Node_CopyStmt:
		return true
	}
	return false
}

// rulesWithPolicies returns the rules of a table with what its policies ask of rows that a statement writes.
func rulesWithPolicies(ctx context.Context, env *Env, p *Prepared, t *schema.Table, command access.Privileges) (*rules, error) {
	shared, err := rulesOf(ctx, env, t)
	o, ok := env.catalog().Protected(catalog.OID(t.ID))
	if err != nil || !ok || p.Parsed.Unguarded || env.txn.temps.of(t) != nil {
		return shared, err
	}
	x := &plan.Restriction{}
	x.Rows, err = env.authz.rowRules(env.authz.rights().Rows(o, command), t, func(p *access.Policy) string { return cmp.Or(p.Check, p.Using) })
	if err != nil || x.Rows == nil {
		return shared, err
	}
	own := rules{}
	if shared != nil {
		own = *shared
	}
	own.policy, err = plan.PrepareRule(env.FnContext(ctx), &plan.Relation{Table: t, OID: catalog.OID(t.ID)}, x, 0, env.authz.guard(ctx, p.Parsed))
	return &own, err
}

// checkPolicy refuses rows for which the policies of a table are not true.
func checkPolicy(ctx *fn.Context, policy *plan.Query, t *schema.Table, rows *column.Batch) error {
	root, err := policy.Bind(ctx, nil)
	if err != nil {
		return err
	}
	x, err := rowExprOf(root, "a policy check expression", "it contains a subquery", t.Schema.IndexID)
	if err != nil {
		return err
	}
	v, err := x.eval(ctx, rows)
	for row := 0; err == nil && row < rows.N; row++ {
		if x := v.Value(row); x.Null || x.I == 0 {
			err = sqlerr.New(sqlerr.InsufficientPrivilege, "new row violates row-level security policy for table %q", baseName(t.Name))
		}
	}
	return err
}

// hidesRows tells that errors of a statement must not show rows.
func (p *Prepared) hidesRows() bool { return p != nil && (p.redactsRows || p.inner.hidesRows()) }

// redactRow takes the row that breaks a constraint out of an error.
func redactRow(err error) {
	if e := (*sqlerr.Error)(nil); errors.As(err, &e) && strings.HasPrefix(e.Code, "23") {
		e.Detail = ""
	}
}

// policyReads tells that a policy of a statement reads tables. Where rows of these are missing it may let more through.
func (p *Prepared) policyReads() bool {
	return p != nil && (p.query != nil && p.query.PolicyReads || p.inner.policyReads())
}

// newWatch records the current privileges on the relations with the given OIDs.
func (az *Checker) newWatch(reads []uint32) *Watch {
	a := az.identity()
	return &Watch{az: az, rights: a.current, shared: az.shared.Access(), reads: reads, authorization: a.authorization, role: a.role}
}

// viewGuard returns the guard for the query of the materialized view with the given OID, which
// reads with its owner's privileges. With OID 0, the query has the session's privileges.
func (az *Checker) viewGuard(ctx context.Context, parsed *sql.Statement, view uint32) plan.Guard {
	return &guard{az, ctx, parsed, view}
}
