package session

import (
	"cmp"
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/security/access"
)

// lockTables executes LOCK TABLE.
func (s *Session) lockTables(ctx context.Context, n *pg.LockStmt) error {
	if !s.txn.InBlock() {
		return sqlerr.New(sqlerr.NoActiveTransaction, "LOCK TABLE can only be used in transaction blocks")
	}
	// A table can be dropped or replaced during the wait, so resolve the names again until they
	// refer to the tables that are locked.
	var held []locks.Table
	for {
		wanted, err := s.resolveTableLocks(ctx, n)
		if err != nil || slices.Equal(wanted, held) {
			return err
		}
		granted, err := s.acquireTableLocks(ctx, wanted, !n.Nowait)
		if err != nil {
			return err
		}
		if !granted {
			return sqlerr.New(locks.NotAvailable, "could not obtain lock on relation %q", n.Relations[0].GetRangeVar().Relname)
		}
		held = wanted
	}
}

// resolveTableLocks returns the locks that LOCK TABLE requests. Temporary tables and system
// relations need none, because no other session can change them.
func (s *Session) resolveTableLocks(ctx context.Context, n *pg.LockStmt) (wanted []locks.Table, _ error) {
	mode := clusterstate.TableLockMode(n.Mode)
	lookups, done := s.beginPlanning(ctx, "") // each name can take a search of the whole search path
	defer done()
	for _, node := range n.Relations {
		if err := lookups.Canceled(); err != nil {
			return nil, err
		}
		name := node.GetRangeVar()
		rel, err := s.txn.Catalog().Find(ctx, s.settings.SearchPath(), name.Schemaname, name.Relname)
		switch {
		case err != nil:
			return nil, err
		case rel == nil:
			return nil, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", name.Relname).At(int(name.Location))
		case rel.Temporary || rel.System:
			continue
		}
		if err := s.checkLockable(rel, mode); err != nil {
			return nil, err
		}
		wanted = append(wanted, locks.Table{ID: rel.ID, Mode: mode})
	}
	return wanted, nil
}

// checkLockable checks that the user may lock a relation in a mode, with PostgreSQL's privileges,
// and that the lock can keep its promise.
func (s *Session) checkLockable(rel *catalog.ResolvedRelation, mode clusterstate.TableLockMode) error {
	sufficient := access.Update | access.Delete | access.Truncate
	if mode <= clusterstate.RowExclusive {
		sufficient |= access.Insert
	}
	if mode == clusterstate.AccessShare {
		sufficient |= access.Select
	}
	if err := s.checkAnyPrivilege(rel, sufficient); err != nil {
		return err
	}
	switch {
	case rel.Table == nil:
		return sqlerr.Unsupported("LOCK TABLE on a view or sequence").WithHint("Lock the tables that the view reads instead.")
	case mode.BlocksWriters() && (rel.Offline != nil || rel.Table.Source().HasStream()):
		return sqlerr.Unsupported("LOCK TABLE on a stream table in a mode that blocks writers").WithHint("Pause the table to stop its ingestion.")
	}
	// pg_dump takes its snapshot, locks the tables, and then reads their columns from pg_catalog,
	// which is always current. The columns must be those of the rows that it will copy.
	if index := s.txn.DefinitionIndex(""); index != 0 && s.env.ClusterState != nil && !s.txn.Writes.Alters(rel.Table.ID) {
		if t := s.env.ClusterState().Tables[rel.Table.ID]; t != nil && t.SchemaVersionAsOf(index) != rel.Table.Schema.Version {
			return sqlerr.New(sqlerr.SerializationFailure, "could not serialize access: table %q was altered after the snapshot was taken", rel.Raw).
				WithHint("The transaction might succeed if retried.")
		}
	}
	return nil
}

// lockForSchemaChange makes ALTER TABLE, DROP TABLE and TRUNCATE wait until no other session holds
// a table lock on their tables. REFRESH also waits for other refreshes of its view, which could otherwise
// commit an older result later. Unknown names are left for the statement to report.
func (s *Session) lockForSchemaChange(ctx context.Context, p *stmt.Prepared) error {
	if s.eng.cfg.Locks == nil || p.Statement == nil || s.txn.CheckWritable() != nil || s.authz.CheckNotReadOnly() != nil {
		return nil
	}
	names := alteredRelations(p.Parsed.Node)
	if len(names) == 0 {
		return nil
	}
	wanted, err := s.resolveSchemaLocks(ctx, p.Parsed.Node, names)
	if sqlerr.Code(err) == sqlerr.InsufficientPrivilege {
		// Another broker may have just granted the privilege, or replaced the table.
		if err = s.env.CatchUpForWrite(ctx, new(stmt.CatchUpState)); err == nil {
			wanted, err = s.resolveSchemaLocks(ctx, p.Parsed.Node, names)
		}
	}
	if err != nil || len(wanted) == 0 {
		return err
	}
	return s.awaitTableLocks(ctx, wanted)
}

// resolveSchemaLocks returns the locks that the statement n needs on the named relations, if the user may take them. The
// statement's own check of privileges comes too late, because even a waiting request for a lock blocks other sessions.
func (s *Session) resolveSchemaLocks(ctx context.Context, n *pg.Node, names []*pg.RangeVar) (wanted []locks.Table, _ error) {
	lookups, done := s.beginPlanning(ctx, "") // each unknown name takes a request to the controllers
	defer done()
	for _, name := range names {
		if err := lookups.Canceled(); err != nil {
			return nil, err
		}
		rel, err := s.txn.Catalog().Find(ctx, s.settings.SearchPath(), name.Schemaname, name.Relname)
		if err != nil || rel == nil || rel.Temporary {
			continue
		}
		switch store := cmp.Or(rel.Store, rel.Table); {
		case n.GetRefreshMatViewStmt() != nil && store != nil:
			wanted = append(wanted, locks.Table{ID: store.ID, Mode: clusterstate.ShareUpdateExclusive})
		case rel.Table != nil:
			wanted = append(wanted, locks.Table{ID: rel.ID, Mode: clusterstate.SchemaChange})
		default:
			continue
		}
		if n.GetTruncateStmt() != nil {
			err = s.checkAnyPrivilege(rel, access.Truncate)
		} else {
			err = s.authz.CheckAlter(rel, true) // requires only ownership
		}
		if err != nil {
			return nil, err
		}
	}
	return wanted, nil
}

// checkAnyPrivilege fails unless the user has at least one of the given privileges on rel.
func (s *Session) checkAnyPrivilege(rel *catalog.ResolvedRelation, sufficient access.Privileges) error {
	if o, ok := s.txn.Catalog().Protected(catalog.OID(rel.ID)); ok && s.authz.Privileges().On(o, 0)&sufficient == 0 {
		return authz.Denied(o)
	}
	return nil
}

// alteredRelations returns the relations that a statement alters, drops, truncates or refreshes by name.
func alteredRelations(n *pg.Node) (names []*pg.RangeVar) {
	for _, name := range []*pg.RangeVar{
		n.GetAlterTableStmt().GetRelation(), n.GetRenameStmt().GetRelation(), n.GetAlterObjectSchemaStmt().GetRelation(),
		n.GetRefreshMatViewStmt().GetRelation(),
	} {
		if name != nil {
			names = append(names, name)
		}
	}
	for _, name := range n.GetTruncateStmt().GetRelations() {
		names = append(names, name.GetRangeVar())
	}
	if drop := n.GetDropStmt(); drop.GetRemoveType() == pg.ObjectType_OBJECT_TABLE {
		for _, object := range drop.Objects {
			parts := append([]string{""}, sqltree.NameParts(object.GetList().GetItems())...)
			names = append(names, &pg.RangeVar{Schemaname: parts[len(parts)-2], Relname: parts[len(parts)-1]})
		}
	}
	return names
}

// awaitTableLocks implements txn.Txn.AwaitTableLocks.
func (s *Session) awaitTableLocks(ctx context.Context, tables []locks.Table) error {
	_, err := s.acquireTableLocks(ctx, tables, true)
	return err
}

// acquireTableLocks locks tables for the transaction. It may be called before a statement has begun
// or during COMMIT, so it applies statement_timeout and cancel requests in the way that planning does.
func (s *Session) acquireTableLocks(ctx context.Context, tables []locks.Table, wait bool) (bool, error) {
	limited, done := s.beginPlanning(ctx, "")
	defer done()
	ctx = limited.Context
	return s.acquireLock(wait, func(h *locks.Holder, w *locks.Wait) (bool, error) { return h.LockTables(ctx, tables, w) })
}
