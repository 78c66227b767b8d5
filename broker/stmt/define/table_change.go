package define

import (
	"cmp"
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/stmt/grant"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// maxLostRaces bounds how often a schema change is repeated because another one committed first. It exceeds
// the number of indexes that a parallel restore is likely to create on one table at once.
const maxLostRaces = 64

// retryChange calls once again after a conflict with another session, and undoes what the failed
// attempt added to the transaction. A transaction with a snapshot would meet the same conflict
// again, so it gets a single attempt.
func retryChange(ctx context.Context, env *stmt.Env, ex *stmt.Execution, once func(retried bool) error) error {
	if err := env.Txn.FlushWrites(ctx); err != nil {
		return err
	}
	notices, savepoint := len(ex.Notices), env.Txn.Savepoint()
	for attempt, lostRaces := 1, 0; ; attempt++ {
		version := env.Txn.SharedVersion()
		err := once(attempt > 1)
		if env.Txn.Repeatable() || !env.CatchUpAfterConflict(ctx, err) {
			return err
		}
		if env.Txn.SharedVersion() != version && lostRaces < maxLostRaces {
			lostRaces++
		}
		if attempt-lostRaces == stmt.MaxAttempts {
			return err
		}
		env.Txn.RollbackTo(savepoint)
		env.Authz.BeginDDL() // a change of roles may have caused the conflict, and the retry repeats all privilege checks
		ex.Notices, ex.Runner = ex.Notices[:notices], env.OpenRunner(ex, false)
	}
}

// tableChange gives a table a new definition and brings the existing rows in line with it.
//
// Its commit fails if the table has rows that it has not converted and validated. It locks the table
// only when it finds that other sessions are writing, so that it can catch up with them.
type tableChange struct {
	env  *stmt.Env
	ex   *stmt.Execution
	verb string // the statement, for error messages
	rel  *catalog.ResolvedRelation
	next *ddl.Table
	// retried is true if an earlier attempt has conflicted with another session.
	retried bool
	// enforced is true if writers already enforce the constraints that the change validates. If this
	// transaction has added them, its guard on the table keeps writers out instead (see txn.Txn.Guard).
	enforced bool

	// unchanged makes the commit fail if the table has changed since the last call of markRows.
	unchanged txn.Change
}

// apply adds the change to the transaction, which must defer its commit. It rewrites the rows if
// necessary, installs the new definition, and then validates the final rows against it.
func (c *tableChange) apply(ctx context.Context) error {
	unverified := c.next.Unverified()
	readsRows := len(c.next.Fills) > 0 || !unverified.Empty()
	if readsRows {
		if err := c.checkSeesAllRows(); err != nil {
			return err
		}
		if err := c.markRows(ctx, c.retried && !c.enforced); err != nil {
			return err
		}
	}
	staging, err := c.next.Stage()
	if err != nil {
		return err
	}
	table, final := c.rel.Table, c.next
	if staging != nil {
		final = staging.Final
		if table, err = c.stage(ctx, staging); err != nil {
			return err
		}
	}
	if table, err = c.define(ctx, table, final, readsRows); err != nil {
		return err
	}
	if staging == nil {
		if err := createSequences(ctx, c.env, c.ex, c.next, table, nil); err != nil {
			return err
		}
	}
	if err := c.updateAttachments(ctx, table); err != nil || !readsRows {
		return err
	}
	return c.validate(ctx, table, &unverified)
}

// validate checks the rows of table, which has its new definition.
func (c *tableChange) validate(ctx context.Context, table *schema.Table, list *ddl.Constraints) error {
	c.ex.Runner = c.env.OpenRunner(c.ex, false) // sees the rewritten rows
	if c.enforced {
		// The commit does not check for missed rows, and a snapshot can be older than the constraints.
		defer c.env.ReadLatest(c.ex)()
	}
	var err error
	if !c.rel.Unpopulated {
		err = constraint.Validate(c.env, c.ex, table, list)
	}
	switch {
	case c.enforced:
		return err
	case c.missedRows(): // a violation means nothing, because such rows have not been rewritten
		return sqlerr.New(sqlerr.SerializationFailure, "could not serialize access: table %q was written to during %s", c.rel.Raw, c.verb)
	case err != nil:
		return err
	}
	// Writers that commit later are covered too: a transaction is rejected because its schema
	// version is stale, and this commit aborts the open loads.
	return c.env.Txn.Apply(ctx, c.unchanged)
}

// markRows records that the queries which follow cover all rows that are committed now. If lock is
// true, other sessions cannot commit more rows until the transaction ends.
func (c *tableChange) markRows(ctx context.Context, lock bool) error {
	if err := c.env.GuardAltered(ctx, c.ex, c.rel.Table); err != nil {
		return err
	}
	if lock {
		if err := c.env.Txn.StopWriters(ctx, c.rel.Table); err != nil {
			return err
		}
	}
	c.unchanged = c.env.Txn.RequireUnchanged(c.rel.Table)
	return nil
}

// missedRows reports whether another session has committed rows since the last call of markRows. A
// transaction with a snapshot cannot catch up with such rows, and leaves the conflict to its commit.
func (c *tableChange) missedRows() bool {
	return !c.env.Txn.Repeatable() && c.env.Txn.CommittedRows(c.rel.Table.ID) != c.unchanged.Keys.Written
}

// define changes the definition of table to next, and returns the table as the transaction now sees
// it. validated promises that the transaction checks all rows.
func (c *tableChange) define(ctx context.Context, table *schema.Table, next *ddl.Table, validated bool) (*schema.Table, error) {
	cmd, err := object.ChangeCommand(table, next)
	if cmd == nil || err != nil {
		return table, err
	}
	change := cmd.GetChangeTable()
	change.Validated = validated
	for _, x := range next.Fills {
		if x.Replaces != 0 {
			change.ReplacedColumns = append(change.ReplacedColumns, x.Replaces)
		}
	}
	if err := object.Apply(ctx, c.env, c.ex, sqlerr.SerializationFailure, cmd); err != nil {
		return nil, err
	}
	now, err := object.TableByID(c.env, table.ID, c.rel.Raw)
	if err != nil {
		return nil, err
	}
	return now.Table, nil
}

// stage installs the intermediate definition and fills its new columns.
func (c *tableChange) stage(ctx context.Context, s *ddl.Staging) (*schema.Table, error) {
	table, err := c.define(ctx, c.rel.Table, s.Table, false)
	if err != nil {
		return nil, err
	}
	if err := createSequences(ctx, c.env, c.ex, c.next, table, s.Names); err != nil {
		return nil, err
	}
	if err := c.fill(ctx, s); err != nil || !c.missedRows() {
		return table, err
	}
	// Writers wait only while the rows that they have added in the meantime are rewritten.
	if err := c.markRows(ctx, true); err != nil {
		return nil, err
	}
	return table, c.fill(ctx, s)
}

// fill rewrites the rows that have not been rewritten yet.
func (c *tableChange) fill(ctx context.Context, s *ddl.Staging) error {
	var b sql.Builder
	var set []*pg.Node
	for _, x := range c.next.Fills {
		value := sql.Default()
		if x.Using != "" {
			var err error
			if value, err = b.Expression(x.Using); err != nil {
				return err
			}
		}
		set = append(set, sql.As(value, s.Names[x.Field.Name]))
	}
	var where *pg.Node
	if s.Marker != "" {
		set, where = append(set, sql.As(sql.True(), s.Marker)), sql.IsNull(sql.Column(s.Marker))
	}
	update := sql.Update(syntax.PermanentTableRef(c.rel.Table, ""), set)
	update.GetUpdateStmt().WhereClause = where
	_, err := c.env.RunNested(ctx, &b, update)
	return err
}

// checkSeesAllRows fails if the session's queries would skip some rows of the table.
func (c *tableChange) checkSeesAllRows() error {
	if err := c.env.Txn.CheckNoSnapshot(c.verb); err != nil {
		return err
	}
	o, ok := c.env.Catalog().Protected(catalog.OID(c.rel.ID))
	if !ok {
		return nil
	}
	filters, err := c.env.Authz.TokenFilters(c.ex.Ctx, o)
	if err != nil {
		return err
	}
	if p := c.env.Authz.Privileges(); len(filters) == 0 && p.Rows(o, access.Select) == nil && p.Rows(o, access.Update) == nil {
		return nil
	}
	return sqlerr.New(sqlerr.InsufficientPrivilege, "%s would be affected by row-level security policy for table %q", c.verb, catalog.BaseName(c.rel.Raw)).
		WithHint("To disable the policy for the table's owner, use ALTER TABLE NO FORCE ROW LEVEL SECURITY.")
}

// updateAttachments updates the objects that belong to columns whose type has changed. The converted
// values are stored under a new column ID, so that no segment has an incompatible type under an ID.
// Indexes, comments, sequences and privileges must follow. table has the new definition.
func (c *tableChange) updateAttachments(ctx context.Context, table *schema.Table) error {
	var cmds []*pb.Command
	var errs []error
	add := func(cmd *pb.Command, err error) {
		if errs = append(errs, err); cmd != nil {
			cmds = append(cmds, cmd)
		}
	}
	names, ids := c.env.Catalog(), map[uint32]uint32{}
	for _, was := range c.rel.Table.Schema.Fields {
		if c.next.Schema.IndexID(was.ID) < 0 {
			continue
		}
		at := table.Schema.Index(was.Name)
		if at < 0 {
			return sqlerr.New(sqlerr.SerializationFailure, "column %q of table %q was changed concurrently", was.Name, catalog.BaseName(c.rel.Raw))
		}
		f := &table.Schema.Fields[at]
		if f.ID != was.ID {
			ids[was.ID] = f.ID
			add(moveComment(c.env, c.rel.ID, was.ID, f.ID))
		}
		if f.ID == was.ID && f.Type == was.Type {
			continue
		}
		for _, seq := range names.SequencesOf(c.rel.ID, was.ID) {
			add(followColumn(c.env, seq, f))
		}
	}
	for o, x := range indexesOf(c.env, c.rel.ID) {
		if x.Renumber(ids) {
			add(ddl.PutObjectCommand(ddl.CopyObject(o, o.Name), x))
		}
	}
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	return object.Apply(ctx, c.env, c.ex, sqlerr.SerializationFailure, slices.Concat(cmds, grant.MoveColumnGrants(c.env, c.rel.ID, ids))...)
}
