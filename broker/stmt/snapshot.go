package stmt

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// TakeSnapshot fixes the snapshot of a REPEATABLE READ or SERIALIZABLE transaction that has none
// yet. The session calls it before it executes a query, a write or DDL, whether or not that
// statement reads a table.
func (env *Env) TakeSnapshot(ctx context.Context, ex *Execution) (err error) {
	if env.ClusterState == nil || !env.Txn.Repeatable() || env.Txn.Snapshot != nil {
		return nil
	}
	var staleness time.Duration
	if catchUp := env.catchUpFunc(ctx, ex, true); catchUp != nil {
		if staleness, err = catchUp(); err != nil {
			return err
		}
	}
	env.Txn.TakeSnapshot(env.ClusterState(), staleness)
	return nil
}

// changedSinceSnapshot reports whether one of the relations with the given OIDs has a view definition or an
// ACL that the transaction's snapshot lacks.
func (env *Env) changedSinceSnapshot(oids []uint32) bool {
	then := env.Txn.ReadSnapshot(false).Pinned()
	if then == nil || then.TablesVersion == env.ClusterState().TablesVersion {
		return false
	}
	for id, o := range env.ClusterState().Objects {
		if old := then.Objects[id]; old != nil && old.Version == o.Version {
			continue
		}
		if o.Kind == access.KindACL && len(o.Uses) > 0 {
			id = o.Uses[0]
		}
		if slices.Contains(oids, catalog.OID(id)) {
			return true
		}
	}
	return false
}

// ExportSnapshot returns the ID of the running statement's snapshot, extended to all tables that
// the user may read. Other tables are left out, because the ID reveals how many rows they have.
func (env *Env) ExportSnapshot(ctx *fn.Context, ex *Execution) (string, error) {
	if name := env.Settings.Parsed().Snapshot; name != "" {
		return name, nil
	}
	tracker := cmp.Or(env.Txn.ReadSnapshot(false), &snapshot.Tracker{})
	if catchUp := env.catchUpFunc(ctx, ex, true); catchUp != nil && !env.Txn.Repeatable() {
		staleness, err := catchUp()
		if err != nil {
			return "", err
		}
		tracker.State(func() (*clusterview.State, time.Duration, error) { return env.ClusterState(), staleness, nil })
	}
	c, privileges := env.Catalog(), env.Authz.Privileges()
	runner := env.OpenRunnerAt(ex, false, "", tracker)
	snap, err := runner.ExportSnapshot(ctx, func(table uint32) bool {
		if privileges.WithAuthor((*access.EffectivePrivileges).Superuser) {
			return true
		}
		o, ok := c.ProtectedStorage(table)
		return ok && privileges.ReadsAny(o)
	})
	ex.warnStale(runner.Stale())
	return snap.String(), err
}

// tableAtSnapshotFunc returns plan.Options.TableAtSnapshot for a statement.
func (env *Env) tableAtSnapshotFunc(parsed *sql.Statement) func(*plan.Relation, string) (*plan.Relation, error) {
	if env.ClusterState == nil {
		return nil
	}
	return func(r *plan.Relation, name string) (*plan.Relation, error) {
		// Writes and DDL build their internal queries from the current definitions, and often run
		// them on the latest rows.
		if name == "" && parsed.Built && !env.Settings.Parsed().ReadOnly {
			return r, nil
		}
		index := env.Txn.DefinitionIndex(name)
		if index == 0 {
			return r, nil
		}
		then := *r
		var err error
		if then.Table, err = env.tableAsOf(r, r.Table, index); err == nil && r.Offline != nil {
			then.Offline, err = env.tableAsOf(r, r.Offline, index)
		}
		return &then, err
	}
}

// tableAsOf returns def, a table of relation r, as it was defined at a log index. It returns def
// itself if the transaction has altered the table.
//
// Only the owner sees columns that have since been dropped or rewritten, because their masks and
// privileges are gone. Other users get the current definition.
func (env *Env) tableAsOf(r *plan.Relation, def *schema.Table, index uint64) (*schema.Table, error) {
	t := env.ClusterState().Tables[def.ID]
	if t == nil || t.SchemaVersionAsOf(index) == def.Schema.Version || env.Txn.Writes.Alters(def.ID) {
		return def, nil
	}
	then, err := t.DefAsOf(index)
	if err != nil {
		return nil, err
	}
	then = then.Visible()
	o, ok := env.Catalog().Protected(r.OID)
	isOwner := env.Authz.Privileges().WithAuthor(func(p *access.EffectivePrivileges) bool {
		return p.Superuser() || ok && p.Owns(o) && p.ReadsAll(o)
	})
	if !isOwner && slices.ContainsFunc(then.Schema.Fields, func(f schema.Field) bool { return def.Schema.IndexID(f.ID) < 0 }) {
		return def, nil
	}
	return then, nil
}
