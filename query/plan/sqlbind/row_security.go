package sqlbind

import (
	"cmp"
	"maps"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/rls"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Row-level security and column masks. A restricted relation is first bound like any other. After
// the whole statement is bound, the relation is replaced with a subquery that applies the policies
// and masks. From then on the query is ordinary SQL, so indexes and caches need no special
// handling. Package rls prevents errors from leaking hidden rows.

// restrictedItem is a FROM item with the row policies and column masks that apply to it.
type restrictedItem struct {
	item *logical.RelItem
	*plan.Restriction
	// enclosingPolicies lists the tables whose policies led to this relation, to detect recursion.
	enclosingPolicies []uint32
	// frozen is set if item holds the frozen groups of a view. The restriction is then that of the
	// view's base table.
	frozen *frozenGroups
}

// securityState is the binder's access control state.
type securityState struct {
	inView        uint32   // OID of the enclosing view; see plan.Use.View
	definitions   []uint32 // OIDs of the enclosing views and functions; see plan.Use.Within
	inPolicies    []uint32 // the tables whose policies are being bound
	restricted    []restrictedItem
	barriers      []*logical.Query // queries of views that are security barriers
	reads         []uint32
	unchecked     []plan.UncheckedCall // calls that no Guard checked
	scannedTables []uint32             // the OID for each reference to a stored table
	leaks         rls.Analysis
	// hides is true if a row policy or column mask applies to the statement. policyReads is true if
	// the expression of a policy or mask reads a stored table.
	hides, policyReads bool
	hidesAboveScans    bool     // see compiler.Query.HidesAboveScans
	quotesHidden       bool     // see compiler.Query.QuotesHidden
	policyTables       []uint32 // see Result.PolicyTables
	noHistory          bool     // see compiler.Query.NoHistory
}

// allow checks the user's privileges on a relation. It returns the relation to read, and the row
// policies and column masks that apply to it.
func (b *binder) allow(found *plan.Relation, name *pg.RangeVar) (*plan.Relation, *plan.Restriction, error) {
	if b.opt.Guard == nil {
		return found, nil, nil
	}
	if !slices.Contains(b.reads, found.OID) {
		b.reads = append(b.reads, found.OID)
	}
	if found.Table != nil {
		b.scannedTables = append(b.scannedTables, found.OID)
	}
	x, err := b.opt.Guard.Relation(found, plan.Use{Name: name, View: b.inView, Within: b.definitions})
	if x != nil && x.Replacement != nil {
		found = x.Replacement
	}
	return found, x, err
}

// enter records that the body of the view or function with the given OID is being bound, until
// leave is called.
func (b *binder) enter(oid uint32) (leave func()) {
	b.definitions = append(b.definitions, oid)
	return func() { b.definitions = b.definitions[:len(b.definitions)-1] }
}

// allowCall checks whether a call of a built-in function that has side effects, or reads with the session's
// privileges, is permitted. Without a Guard, it only records the call in b.unchecked.
func (b *binder) allowCall(call *plan.Call) error {
	if !sqltree.HasSideEffect(call.Fn) && !sqltree.ReadsWithPrivileges(call.Fn) {
		return nil
	}
	if b.opt.Guard == nil {
		b.unchecked = append(b.unchecked, plan.UncheckedCall{Call: call, Within: slices.Clone(b.definitions)})
		return nil
	}
	err := b.opt.Guard.SideEffect(call, b.definitions)
	if err != nil && sqltree.ReadsWithPrivileges(call.Fn) && b.stmt.Built {
		// HISTORY always has these columns. They are NULL, as for any user who may not see the commit.
		call.Args[0] = &plan.Const{Value: column.NullValue(call.Args[0].Type())}
		return nil
	}
	return err
}

// restrict queues a restriction for applyRestrictions.
func (b *binder) restrict(it logical.FromItem, x *plan.Restriction) {
	if x != nil {
		item := it.(*logical.RelItem)
		item.Rel.Restricted = true
		b.restricted = append(b.restricted, restrictedItem{item: item, Restriction: x, enclosingPolicies: b.inPolicies})
	}
}

// expectPolicies sets HasPolicy for all stored tables in q.
func expectPolicies(q *logical.Query) {
	eachRelation(q, func(rel *logical.Relation) {
		rel.HasPolicy = rel.HasPolicy || rel.Table != nil && rel.Table.Table != nil
	})
}

// applyRestrictions checks column privileges, and applies policies, masks and security barriers.
func (b *binder) applyRestrictions(q *logical.Query) error {
	if len(b.restricted)+len(b.barriers) == 0 {
		return nil
	}
	leaky := b.leaks.LeakyConditions(q)
	// The list can grow during the loop, because a policy may read other restricted tables.
	for i := 0; i < len(b.restricted); i++ {
		ri := b.restricted[i]
		uses := logical.CountUses(q)
		if err := ri.checkColumns(uses); err != nil {
			return err
		}
		if err := ri.checkPositions(uses); err != nil {
			return err
		}
		if ri.NoHistory && ri.item.Rel.AsOf != "" {
			return ri.Denied
		}
		b.noHistory = b.noHistory || ri.NoHistory
		if ri.hidesPeriod() {
			if valid := ri.item.Rel.Temporal.Clauses.Valid; valid != nil && (valid.Kind != sql.TimeAsOf || valid.From.Kind != sql.PointTag) {
				return ri.Denied
			}
			b.policyReads = true // forbids the setting valid_time
		}
		if len(ri.Rows)+len(ri.Masks) == 0 {
			continue
		}
		if slices.Contains(ri.enclosingPolicies, ri.item.Rel.Table.OID) {
			return sqlerr.New("42P17", "infinite recursion detected in policy for relation %q", ri.item.Rel.Table.Qualifier())
		}
		if err := b.wrapInPolicies(q, ri, uses, leaky); err != nil {
			return err
		}
		b.hides = true
		b.hidesAboveScans = b.hidesAboveScans || len(ri.Masks) > 0 || ri.frozen != nil
	}
	for _, view := range b.barriers {
		b.makeBarrier(view, leaky)
	}
	return b.Ctx.Canceled()
}

func (ri restrictedItem) checkColumns(uses logical.UseCounts) error {
	rel := ri.item.Rel
	for i := range rel.Cols {
		if ri.Column != nil && uses.Count(rel, i) > 0 && !rel.Cols[i].Unmasked && !ri.Column(rel.ColumnID(i)) {
			return ri.Denied
		}
	}
	return nil
}

// checkPositions rejects a statement that reads the positions of rows, if the gaps between these positions would show
// how the hidden values of the sort column compare with the visible ones. A sample is a function of the positions.
func (ri restrictedItem) checkPositions(uses logical.UseCounts) error {
	rel := ri.item.Rel
	if rel.Sample == nil && !rel.UsesPositions(uses) || !ri.hidesSortedValues() {
		return nil
	}
	return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for the row positions of table %s", rel.Table.Qualifier()).
		WithDetail("Under a row policy, ctid, _row, $docId and TABLESAMPLE would reveal hidden values of a column by which the table is or was sorted.")
}

// hidesSortedValues reports whether the table is or was sorted by one column, and a policy hides rows by another.
func (ri restrictedItem) hidesSortedValues() bool {
	stored := ri.item.Rel.Table
	for _, sortedBy := range slices.Concat(stored.Table.SortColumns(), stored.Offline.SortColumns()) {
		for _, rule := range slices.Concat(ri.Rows...) {
			for id := range rule.Reads {
				if id != sortedBy {
					return true
				}
			}
		}
	}
	return false
}

// hidesPeriod reports whether the user lacks the privilege to read the valid time of a temporal table.
func (ri restrictedItem) hidesPeriod() bool {
	rel := ri.item.Rel
	return ri.Column != nil && rel.Temporal != nil && !rel.Target &&
		slices.ContainsFunc(plan.PeriodColumnIDs(rel.Table.Table), func(id uint32) bool { return !ri.Column(id) })
}

// wrapInPolicies replaces a relation with a subquery that applies its policies and masks.
func (b *binder) wrapInPolicies(q *logical.Query, ri restrictedItem, uses logical.UseCounts, leaky bool) error {
	inner := ri.item.Rel
	b.inPolicies = append(slices.Clip(ri.enclosingPolicies), inner.Table.OID)
	body := &logical.SelectBody{From: &logical.FromGroup{Items: []logical.FromItem{&logical.RelItem{Rel: inner}}}}
	sub, places := &logical.Query{Body: body}, map[int]int{}
	scans := len(b.scannedTables)
	var anchor plan.Expr
	for i, n := 0, len(inner.Cols); i < n; i++ {
		if uses.Count(inner, i) == 0 {
			continue
		}
		e, err := b.maskedColumn(ri, i)
		if err != nil {
			return err
		}
		// A mask that ran on the dictionary would return its groups in the order of the real values.
		if _, plain := e.(*logical.ColumnVar); !plain && len(norm.RelationsOf(e)) > 0 {
			inner.HasPolicy = true
		}
		c := inner.Cols[i]
		if anchor == nil {
			anchor = inner.Ref(i, -1)
		}
		places[i] = len(sub.Cols)
		body.Targets, sub.Cols = append(body.Targets, logical.Target{Name: c.Name, Expr: e}), append(sub.Cols, logical.OutputColumn{Name: c.Name, Typ: c.Typ})
	}
	if ri.FixedMasks && (len(b.scannedTables) > scans || varies(sub)) {
		return ri.Denied
	}
	if len(ri.Rows) > 0 {
		b.policyTables = append(b.policyTables, inner.Table.Definition().ID)
		plain, err := b.addPolicies(body.From, ri, anchor)
		if err != nil {
			return err
		}
		if inner.HasPolicy = true; !plain {
			b.makeBarrier(sub, leaky)
		}
	}
	b.quotesHidden = b.quotesHidden || mayQuoteValues(sub)
	outer := logical.NewQueryRelation(inner.Name, sub)
	logical.Substitute(q, func(e plan.Expr) plan.Expr {
		if v, ok := e.(*logical.ColumnVar); ok && v.Rel == inner {
			return &logical.ColumnVar{Rel: outer, Col: places[v.Col], Typ: v.Typ, Loc: v.Loc}
		}
		return e
	})
	ri.item.Rel = outer
	return nil
}

// mayQuoteValues reports whether q can raise an error that quotes a value of its input. Unlike norm.CanFail, it
// includes uncorrelated subqueries, and ignores that a scalar subquery can have too many rows.
func mayQuoteValues(q *logical.Query) (found bool) {
	visit := func(e plan.Expr) bool {
		agg, isAgg := e.(*logical.AggExpr)
		found = found || isAgg && norm.AggregateCanFail(agg.Call) || plan.NodeCanFail(e) && !norm.FoldsAtBind(e)
		return !found && !plan.CatchesErrors(e)
	}
	eachQuery(q, func(part *logical.Query) { part.EachSlot(func(e *plan.Expr) { plan.Walk(*e, visit) }) })
	eachRelation(q, func(rel *logical.Relation) { found = found || rel.Call != nil })
	return found
}

// makeBarrier makes a subquery a security barrier. leaky is true if the statement has predicates
// that are not leakproof.
func (b *binder) makeBarrier(sub *logical.Query, leaky bool) {
	b.leaks.AddBarrier()
	b.hides, b.hidesAboveScans = true, true
	sub.Barrier, sub.Fenced = true, leaky
}

// maskedColumn returns a column of a restricted relation, with its mask applied.
func (b *binder) maskedColumn(ri restrictedItem, col int) (plan.Expr, error) {
	if ri.frozen != nil {
		return b.maskedFrozenColumn(ri, col)
	}
	rel := ri.item.Rel
	c := rel.Cols[col]
	rule := ri.Masks[rel.ColumnID(col)]
	if rule == nil || c.Unmasked {
		return &logical.ColumnVar{Rel: rel, Col: col, Typ: c.Typ, Loc: -1}, nil
	}
	return b.bindRule(rel, rule, func(x *exprBinder, n *pg.Node) (plan.Expr, error) {
		e, err := x.expr(n)
		if err != nil {
			return nil, err
		}
		if e, err = x.Coerce(e, c.Typ, true, -1); err != nil {
			return nil, err
		}
		return nullOnError(e), nil
	})
}

// nullOnError makes a mask yield NULL instead of an error, which would quote the real value. To catch an error, the
// engine evaluates the failed batch again row by row. A mask may draw its random numbers again, but the errors of a
// subquery cannot be caught, so nullOnError wraps only the other operands of such a mask.
func nullOnError(e plan.Expr) plan.Expr {
	if !norm.CanFail(e) {
		return e
	}
	if !logical.HasSubquery(e) {
		return plan.OnError(e, column.NullValue(e.Type()))
	}
	// The NULL must become the result. In the condition of a CASE, it could select the real value.
	call, isCall := e.(*plan.Call)
	if _, isCast := e.(*plan.Cast); isCast || isCall && !call.Fn.NullCall {
		return plan.RewriteChildren(e, nullOnError)
	}
	return e
}

// addPolicies adds the predicates that select the visible rows of a restricted relation to from. It reports
// whether they are plain (see rls.Analysis.PlainPolicy). anchor is passed to rls.MarkHiding.
func (b *binder) addPolicies(from *logical.FromGroup, ri restrictedItem, anchor plan.Expr) (plain bool, err error) {
	rel := ri.item.Rel
	if ri.frozen != nil {
		rel = ri.frozen.base
	}
	policy, filter, err := b.rowConditions(rel, ri.Rows)
	if err != nil {
		return false, err
	}
	plain = true
	add := func(rank plan.HidingRank, cond plan.Expr) (err error) {
		if ri.frozen != nil {
			if cond, err = ri.frozen.overKeys(cond); err != nil {
				return err
			}
		}
		if plan.IsTrue(cond) {
			return nil
		}
		conjuncts := plan.Conjuncts(cond)
		for i, c := range conjuncts {
			if sets := rls.WithSets(c, ri.item.Rel); norm.LeafSafe(rls.WithoutSets(sets), b.Dialect) {
				c = sets
			}
			plain = b.leaks.PlainPolicy(b.Dialect, rls.WithoutSets(c)) && plain
			conjuncts[i] = b.leaks.HideOnError(c)
		}
		rls.MarkHiding(b.Dialect, rank, conjuncts, logical.RelSet{ri.item.Rel: true}, anchor)
		from.Where = append(from.Where, conjuncts...)
		return nil
	}
	if err := add(plan.RankPolicy, policy); err != nil {
		return false, err
	}
	err = add(plan.RankOwnFilter, filter)
	return plain, err
}

// rowConditions binds the policies of a relation as one predicate, and the row filters of the user's own token
// as another.
func (b *binder) rowConditions(rel *logical.Relation, rows [][]*plan.RowRule) (policy, filter plan.Expr, err error) {
	var all, own []plan.Expr
	for _, rules := range rows {
		var any []plan.Expr
		for _, rule := range rules {
			e, err := b.bindRule(rel, rule, func(x *exprBinder, n *pg.Node) (plan.Expr, error) { return x.condition(n, "POLICY") })
			if err != nil {
				return nil, nil, err
			}
			any = append(any, e)
		}
		if len(rules) == 1 && rules[0].Own {
			own = append(own, any[0])
		} else {
			all = append(all, plan.FoldLogic(any, true))
		}
	}
	policy, filter = plan.FoldLogic(all, false), plan.FoldLogic(own, false)
	// The row filters of the user's access token are untrusted because the user
	// wrote them. An error raised by such a filter could leak a row that the table's policies hide.
	// The filters must therefore be leakproof, unless the policies are certain to run first, in the
	// scan (see rls.Analysis.PlainPolicy).
	if !rls.Leakproof(filter, norm.FoldsAtBind) && !b.leaks.PlainPolicy(b.Dialect, policy) {
		return nil, nil, sqlerr.New(sqlerr.InsufficientPrivilege,
			"permission denied: the access token's row filter is too complex for table %s", rel.Table.Qualifier()).
			WithDetail("On a table with row-level security policies, the filter can only compare columns with constants.")
	}
	return policy, filter, nil
}

// bindRule binds a policy or mask independently of the session. It uses PostgreSQL's dialect and
// UTC, sees stored NULLs, and reads the current state of other tables.
func (b *binder) bindRule(rel *logical.Relation, rule *plan.RowRule, bind func(*exprBinder, *pg.Node) (plan.Expr, error)) (out plan.Expr, err error) {
	_, name := schema.SplitSchema(rel.Table.Definition().Name)
	row := &scopeItem{RelVisible: true, ColsVisible: true, Partial: true}
	row.Schema, row.Name = schema.SplitSchema(cmp.Or(rule.Qualifier, rel.Table.Definition().Name))
	for _, id := range slices.Sorted(maps.Keys(rule.Reads)) {
		i := rel.Table.Definition().Schema.IndexID(id)
		if i < 0 {
			return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "%s of table %s references column %q, which does not exist", rule.What, name, rule.Reads[id]).
				WithHint("The owner of the table or an administrator can change or drop it.")
		}
		row.Cols = append(row.Cols, scopeColumn{Name: rule.Reads[id], Expr: rel.Ref(rel.StoredColumn(i), -1)})
	}
	ctx, asOf, times, view, reads := b.Ctx, b.asOf, b.times, b.inView, len(b.scannedTables)
	defer func() { b.Ctx, b.asOf, b.times, b.inView, b.FixedZone = ctx, asOf, times, view, false }()
	defer b.enter(rel.Table.OID)()
	restricted := len(b.restricted)
	b.Ctx, b.asOf, b.times, b.inView, b.FixedZone = plan.ViewSettings{}.Apply(ctx), "", nil, 0, true
	err = b.within(rule.Stmt, rule.Catalog, rule.What, func(sel *pg.SelectStmt) (err error) {
		b.Dialect, b.PinotRules, b.opt.SystemTime = fn.Postgres, plan.PinotRules{}, nil
		x := &exprBinder{binder: b, sc: &scope{Items: []*scopeItem{row}}, clause: "policy expressions"}
		out, err = bind(x, sel.TargetList[0].GetResTarget().GetVal())
		return err
	})
	b.policyReads = b.policyReads || len(b.scannedTables) > reads
	if err == nil && slices.ContainsFunc(b.restricted[restricted:], hasOwnFilter) { // the filter could empty a list of exclusions
		return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: the token's row filter applies to a table that %s of table %s reads", rule.What, name)
	}
	return out, err
}

// Policy binds a query over table that returns, for each row, the result of the row policies in x.
// If masked is not zero, the query instead returns the masked value of the column with that ID.
// x.Column, if set, is asked for each column of table that the rules read.
func Policy(ctx *fn.Context, table *plan.Relation, x *plan.Restriction, masked uint32, opt plan.Options) (_ *Result, err error) {
	b := newBinder(ctx, &sql.Statement{}, opt)
	item := &logical.RelItem{Rel: logical.NewTableRelation(table, table.Qualifier())}
	var e plan.Expr
	if masked != 0 {
		e, err = b.maskedColumn(restrictedItem{item: item, Restriction: x}, item.Rel.FieldColumn(table.Table.Schema.IndexID(masked)))
	} else {
		var policy, filter plan.Expr
		if policy, filter, err = b.rowConditions(item.Rel, x.Rows); err == nil {
			e = plan.FoldLogic([]plan.Expr{policy, filter}, false)
		}
	}
	if err != nil {
		return nil, err
	}
	body := &logical.SelectBody{From: &logical.FromGroup{Items: []logical.FromItem{item}}, Targets: []logical.Target{{Name: sqltree.NoName, Expr: e}}}
	bound := &logical.Query{Body: body, Cols: []logical.OutputColumn{{Name: sqltree.NoName, Typ: e.Type()}}}
	if err := (restrictedItem{item: item, Restriction: x}).checkColumns(logical.CountUses(bound)); err != nil {
		return nil, err
	}
	if err := b.applyRestrictions(bound); err != nil {
		return nil, err
	}
	return b.result(bound), nil
}
