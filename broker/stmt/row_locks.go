package stmt

import (
	"cmp"
	"context"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// SELECT … FOR UPDATE locks each batch of rows before it returns the batch. A
// competing FOR UPDATE waits, and the controllers reject a competing write with a serialization
// failure (40001).
//
// A lock identifies rows by segment and row number, and both change when segments are merged. The
// commit therefore also lists the locked rows, and fails if any of them has moved.

// lockingPlan describes a query with FOR UPDATE or FOR SHARE. The query gets extra output columns
// that identify the rows to lock: the segment and the row number for each regular table, followed
// by the key columns of each temporal table.
type lockingPlan struct {
	parsed   *sql.Statement // the query with the extra output columns added
	tables   []lockedTable
	width    int           // number of columns that the client sees
	temporal []lockedTable // temporal tables, which take a table lock instead of row locks
	// unlockable describes a relation that the locking clause covers but that does not support row
	// locks. It is "" if there is none.
	unlockable string
}

// lockedTable is a table with the strongest locking clause that applies to it.
type lockedTable struct {
	*schema.Table
	mode   locks.RowMode
	policy pg.LockWaitPolicy
	// keyColumns is the number of hidden columns added to the query to return a temporal table's
	// key. It is 0 if the key columns may be masked, unreadable for the user, or renamed.
	keyColumns int
}

// checkLockable rejects a FOR UPDATE or FOR SHARE clause that cannot be honored, such as one on a
// view.
func (p *Prepared) checkLockable() error {
	switch {
	case p.Query.NestedLocking:
		return sqlerr.Unsupported("FOR UPDATE or FOR SHARE in a subquery of a SELECT").WithHint("Move the clause to the outermost query.")
	case p.locking != nil && p.locking.unlockable != "":
		return sqlerr.Unsupported("FOR UPDATE or FOR SHARE of " + p.locking.unlockable)
	}
	return nil
}

// lockTemporal locks the temporal tables that a query is about to read. Their rows have no stable
// positions, so each table is locked as a whole. The lock blocks only other locking queries, not
// writers: a concurrent write to a returned key makes this transaction's commit fail instead.
// In a transaction, lockTemporal returns one TemporalRead per table to track those keys.
func (lp *lockingPlan) lockTemporal(env *Env, ex *Execution) (reads []*txn.TemporalRead, _ error) {
	if lp == nil {
		return nil, nil
	}
	for _, t := range lp.temporal {
		if err := env.lockRows(ex, t, []locks.Rows{{Table: t.ID, Mode: t.mode}}); err != nil {
			return nil, err
		}
		if !env.Txn.IsOpen() {
			continue
		}
		read := env.Txn.NewTemporalRead(t.Table)
		if t.keyColumns == 0 {
			read.AddWholeTable()
		}
		reads, env.Txn.TemporalReads = append(reads, read), append(env.Txn.TemporalReads, read)
	}
	return reads, nil
}

// temporalKeyOutputs returns select-list entries for the key columns of a locked temporal table. It
// returns nil if the key columns may be masked, unreadable for the user, or renamed.
func (env *Env) temporalKeyOutputs(parsed *sql.Statement, r *pg.RangeVar, t *schema.Table) (outputs []*pg.Node) {
	o, _ := env.Catalog().Protected(catalog.OID(t.ID))
	times := parsed.TimesOf(r)
	if !env.Authz.Privileges().ReadsAll(o) || len(r.Alias.GetColnames()) > 0 || times != nil && times.System != nil || env.Settings.Parsed().SystemTime != nil {
		return nil
	}
	// Alias the added columns as "$key", so that a name in ORDER BY cannot resolve to them.
	for _, name := range t.Temporal().Key {
		outputs = append(outputs, sql.As(syntax.InternalColumn(syntax.AliasOrName(r), name), "$key"))
	}
	return outputs
}

// lockRows locks rows of one table until the transaction ends.
func (env *Env) lockRows(ex *Execution, t lockedTable, rows []locks.Rows) error {
	wait := t.policy != pg.LockWaitPolicy_LockWaitError && t.policy != pg.LockWaitPolicy_LockWaitSkip
	granted, err := env.AcquireLock(wait, func(h *locks.Holder, w *locks.Wait) (bool, error) { return h.LockRows(ex.Ctx, rows, w) })
	switch {
	case err != nil || granted:
		return err
	case t.policy == pg.LockWaitPolicy_LockWaitError:
		return sqlerr.New(locks.NotAvailable, "could not obtain lock on row in relation %q", catalog.BaseName(t.Name))
	}
	// SKIP LOCKED has met a locked row. Rows are locked after LIMIT has been applied, so dropping
	// the row now could return too few rows. Fail with a retryable error instead.
	return sqlerr.New(sqlerr.SerializationFailure,
		"could not serialize access: SKIP LOCKED could not skip a locked row of relation %q", catalog.BaseName(t.Name)).
		WithHint("The transaction might succeed if retried.")
}

// PlanLocking plans a query with a locking clause.
func (env *Env) PlanLocking(ctx context.Context, p *Prepared, parsed *sql.Statement) error {
	parsed, err := env.Reparse(parsed)
	if err != nil {
		return err
	}
	p.CatalogVersion, p.Resolution = env.Txn.CatalogVersion(), env.Settings.Resolution()
	own := &pg.SelectStmt{}
	syntax.CopySelect(own, parsed.Node.GetSelectStmt())
	lp := &lockingPlan{}
	var more, keys []*pg.Node
	locked := map[*pg.RangeVar]bool{}
	planning, done := env.BeginPlanning(ctx, "") // each table is compared with all locking clauses and CTEs
	defer done()
	for _, r := range lockedTables(own, lp) {
		if err := planning.Canceled(); err != nil {
			return err
		}
		table, err := env.lockableTable(ctx, own, parsed, r, lp)
		if err != nil {
			return err
		}
		if table == nil {
			continue
		}
		locked[r] = true
		t := lockedTable{Table: table}
		t.mode, t.policy = lockingOf(own, r)
		// Rows of a temporal table have no stable positions, so they are tracked by key.
		if t.Model() == schema.ModelTemporal {
			outputs := env.temporalKeyOutputs(parsed, r, table)
			t.keyColumns, keys = len(outputs), append(keys, outputs...)
			lp.temporal = append(lp.temporal, t)
			continue
		}
		name := r.Relname
		if r.Alias != nil {
			name = r.Alias.Aliasname
		}
		lp.tables = append(lp.tables, t)
		more = append(more, syntax.ResTarget(syntax.InternalColumn(name, "_segment")), syntax.ResTarget(syntax.InternalColumn(name, "_row")))
	}
	more = append(more, keys...)
	own.TargetList = append(slices.Clone(own.TargetList), more...)
	if len(own.DistinctClause)+len(own.GroupClause)+len(own.ValuesLists) > 0 || own.HavingClause != nil || own.Larg != nil {
		// The planner rejects a locking clause with DISTINCT, GROUP BY, VALUES, HAVING or a set
		// operation.
		more = nil
	}
	next := *parsed
	next.Node, next.Locked = sql.SelectNode(own), locked
	lp.parsed = &next
	if p.Query, err = env.Plan(ctx, lp.parsed, p.DeclaredTypes, env.Settings.Parsed().KeepSubqueries); err != nil {
		if sqlerr.Code(err) == sqlerr.GroupingError && len(more) > 0 {
			return sqlerr.Unsupported("FOR UPDATE or FOR SHARE with aggregate functions")
		}
		return err
	}
	lp.width = len(p.Query.Columns) - len(more)
	p.locking, p.Columns, p.ParamTypes = lp, p.Query.Columns[:lp.width:lp.width], p.Query.ParamTypes
	return nil
}

// lockedTables returns the relations in FROM that a locking clause applies to. It sets
// lp.unlockable if they include a subquery.
func lockedTables(sel *pg.SelectStmt, lp *lockingPlan) (out []*pg.RangeVar) {
	named := map[string]bool{}
	all := false
	for _, n := range sel.LockingClause {
		rels := n.GetLockingClause().GetLockedRels()
		all = all || len(rels) == 0
		for _, r := range rels {
			named[r.GetRangeVar().GetRelname()] = true
		}
	}
	var visit func(n *pg.Node)
	visit = func(n *pg.Node) {
		if j := n.GetJoinExpr(); j != nil {
			visit(j.Larg)
			visit(j.Rarg)
		}
		if q := n.GetRangeSubselect(); q != nil && (all || named[q.GetAlias().GetAliasname()]) && len(q.Subquery.GetSelectStmt().GetValuesLists()) == 0 {
			lp.unlockable = "a subquery"
		}
		r := n.GetRangeVar()
		if r != nil && (all || named[r.Relname] && r.Alias == nil || named[r.GetAlias().GetAliasname()]) {
			out = append(out, r)
		}
	}
	for _, n := range sel.FromClause {
		visit(n)
	}
	return out
}

// lockingOf returns the strongest mode and wait policy among the locking clauses of a relation.
func lockingOf(sel *pg.SelectStmt, r *pg.RangeVar) (mode locks.RowMode, policy pg.LockWaitPolicy) {
	name := cmp.Or(r.GetAlias().GetAliasname(), r.Relname)
	for _, n := range sel.LockingClause {
		c := n.GetLockingClause()
		if len(c.LockedRels) > 0 && !slices.ContainsFunc(c.LockedRels, func(n *pg.Node) bool { return n.GetRangeVar().GetRelname() == name }) {
			continue
		}
		policy = max(policy, c.WaitPolicy)
		switch c.Strength {
		case pg.LockClauseStrength_LCS_FORUPDATE:
			mode = locks.ForUpdate
		case pg.LockClauseStrength_LCS_FORNOKEYUPDATE:
			mode = max(mode, locks.ForNoKeyUpdate)
		}
	}
	return mode, policy
}

// lockableTable resolves r to a table that supports row locks, or returns nil. It sets
// lp.unlockable if the relation needs a lock but does not support one.
func (env *Env) lockableTable(ctx context.Context, sel *pg.SelectStmt, parsed *sql.Statement, r *pg.RangeVar, lp *lockingPlan) (*schema.Table, error) {
	for _, n := range sel.WithClause.GetCtes() {
		if r.Schemaname == "" && n.GetCommonTableExpr().GetCtename() == r.Relname {
			return nil, nil
		}
	}
	found, err := env.Resolve(ctx, parsed, r)
	switch {
	case err != nil || found == nil || found.Virtual != nil:
	case found.Table == nil || found.View != nil:
		lp.unlockable = "a view"
	case found.Offline != nil || !found.Table.Model().SupportsRowLocks() || !found.Table.Source().AcceptsSQL():
		lp.unlockable = "a stream table"
	default:
		// A row lock makes concurrent writers fail, so locking requires the UPDATE privilege, as in
		// PostgreSQL.
		if o, ok := env.Catalog().Protected(found.OID); ok && !env.Authz.Privileges().OnAnyColumn(o).Has(access.Update) {
			return nil, authz.Denied(o)
		}
		return found.Table, nil
	}
	return nil, err
}

// lockingRows wraps the result of SELECT … FOR UPDATE or FOR SHARE. It locks the rows of each batch
// and strips the internal columns that identify them.
type lockingRows struct {
	rel.Rows
	ex    *Execution
	of    *lockingPlan
	reads []*txn.TemporalRead // for each locked temporal table, the keys returned so far; see lockTemporal
}

// Next implements rel.Rows.
func (r *lockingRows) Next() (*column.Batch, error) {
	b, err := r.Rows.Next()
	if err != nil || b == nil {
		return b, err
	}
	for i, t := range r.of.tables {
		if err := r.lock(t, b.Cols[r.of.width+2*i], b.Cols[r.of.width+2*i+1]); err != nil {
			return nil, err
		}
	}
	keys := b.Cols[r.of.width+2*len(r.of.tables):]
	for i, read := range r.reads {
		n := r.of.temporal[i].keyColumns
		read.AddKeys(&column.Batch{N: b.N, Cols: keys[:n]})
		keys = keys[n:]
	}
	return &column.Batch{N: b.N, Cols: b.Cols[:r.of.width:r.of.width]}, nil
}

// lock locks the rows of one table in a batch.
func (r *lockingRows) lock(t lockedTable, segments, numbers *column.Vector) error {
	env := r.ex.env
	var batch txn.ReadSet
	if batch.Add(t.ID, segments, numbers); batch == nil {
		return nil
	}
	var rows []locks.Rows
	for segment, numbers := range batch[t.ID].BySegment {
		// The transaction's own uncommitted rows need no lock, because other sessions cannot see
		// them.
		if !strings.HasPrefix(segment, clusterstate.UncommittedSegment("")) {
			rows = append(rows, locks.Rows{Table: t.ID, Segment: segment, Mode: t.mode, Numbers: numbers})
		}
	}
	if len(rows) == 0 {
		return nil
	}
	if !env.Txn.DefersCommit() {
		return env.lockRows(r.ex, t, rows) // an autocommit query has no commit that could check a read set
	}
	// An autocommit write with SKIP LOCKED uses optimistic concurrency control instead of
	// locks: its commit fails, and is retried, if the rows have changed or another session has
	// locked them FOR UPDATE. With locks, clients that use a table as a work queue would exhaust
	// their retries while the lock holder is still committing.
	if env.Txn.IsOpen() || t.policy != pg.LockWaitPolicy_LockWaitSkip {
		if err := env.lockRows(r.ex, t, rows); err != nil {
			return err
		}
	}
	env.Txn.ReadSet.Merge(batch)
	return nil
}

// PrepareLockingPart prepares a CTE that has a FOR UPDATE or FOR SHARE clause.
func (env *Env) PrepareLockingPart(ctx context.Context, parsed *sql.Statement, given []schema.Type) (*Prepared, error) {
	p := &Prepared{Parsed: parsed, DeclaredTypes: given}
	switch err := env.PlanLocking(ctx, p, parsed); {
	case err != nil:
		return nil, err
	case p.locking.unlockable != "":
		return nil, sqlerr.Unsupported("FOR UPDATE or FOR SHARE of " + p.locking.unlockable)
	case len(p.locking.temporal) > 0:
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "FOR UPDATE and FOR SHARE cannot lock rows of a temporal table in a data-modifying statement")
	}
	return p, nil
}

// checkLocksTaken returns an error if a query inside a data-modifying statement has a FOR UPDATE or
// FOR SHARE clause that would be silently ignored.
func (p *Prepared) checkLocksTaken() error {
	if !p.Query.NestedLocking && (p.locking != nil || p.Parsed == nil || !syntax.HasLockingClause(p.Parsed.Node)) {
		return nil
	}
	return sqlerr.New(sqlerr.FeatureNotSupported, "FOR UPDATE or FOR SHARE is not supported in this part of a data-modifying statement").
		WithHint("Move the locking query into the WITH clause of an INSERT, UPDATE or DELETE. It cannot refer to columns of the outer statement.")
}
