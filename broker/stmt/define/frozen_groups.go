package define

import (
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/dml"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
)

// defineFrozenGroups returns the definition of the table in which a new live view keeps the groups of the
// expired rows of base. It also records them in v.def.
func defineFrozenGroups(
	ctx context.Context, env *stmt.Env, ex *stmt.Execution, at object.Name, v *viewDefinition, base *schema.Table, options []*pg.Node,
) (*ddl.Table, error) {
	// The view keeps data beyond the table's retention, and stops the expiry if its query fails.
	if err := env.Authz.CheckOwner(base.ID, base.Name); err != nil {
		return nil, err
	}
	rel, err := object.TableByID(env, base.ID, base.Name)
	if err != nil {
		return nil, err
	}
	if len(object.Uses(v.def.Refs)) != 1 || rel.Offline != nil {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported,
			"a live materialized view with its own retention cannot use a hybrid table, another view or a user-defined function")
	}
	// Each of these loads would bring the expired rows back, and they would be frozen again.
	if cfg := base.Config; cfg.Batch != nil && cfg.Batch.Refresh || cfg.Tasks[schema.TaskMaterializedView] != nil {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "a live materialized view with its own retention cannot read a table that scheduled loads overwrite")
	}
	d := &catalog.ViewDefinition{Definition: v.def, Stmt: v.parsed, Catalog: v.reads}
	q, err := planFreeze(ctx, env, d, &plan.Freeze{})
	if err != nil {
		return nil, err
	}
	leaf := plan.OnlyLeaf(q.Root)
	if leaf == nil {
		return nil, sqlerr.New(sqlerr.InternalError, "the plan of live materialized view %q does not scan one table", at.Base)
	}
	for _, c := range leaf.Cols {
		d.BaseColumns = append(d.BaseColumns, c.ID)
	}
	t, err := newStorage(ctx, env, ex, at, q.Columns)
	if err != nil {
		return nil, err
	}
	for i, c := range q.Columns {
		if t.Schema.Fields[i].Type != c.Type {
			return nil, sqlerr.New(sqlerr.FeatureNotSupported, "cannot store column %q of type %s", c.Name, c.Type).WithHint("Cast it to %s.", t.Schema.Fields[i].Type)
		}
	}
	t.PlaceWith(base)
	err = setFrozenOptions(ctx, env, d, t, options)
	v.def = d.Definition
	return t, err
}

// setFrozenOptions sets the options of t, which holds the frozen groups of d, and checks them against d's query.
// It records the retention in d.
func setFrozenOptions(ctx context.Context, env *stmt.Env, d *catalog.ViewDefinition, t *ddl.Table, options []*pg.Node) error {
	if err := t.SetFrozen(options); err != nil {
		return err
	}
	var f plan.Freeze
	f.TimeColumn, f.Retention = t.Retention()
	_, err := planFreeze(ctx, env, d, &f)
	d.Retention, d.BucketWidth = f.Retention, f.BucketWidth
	return err
}

// planFreeze plans the query that returns a view's keys and aggregate states. It ignores policies, because
// those of each reader apply to the frozen groups.
func planFreeze(ctx context.Context, env *stmt.Env, d *catalog.ViewDefinition, f *plan.Freeze) (*compiler.Query, error) {
	for _, c := range d.Columns {
		f.Names = append(f.Names, c.Name)
	}
	return env.Compile(ctx, d.Stmt, plan.Options{Catalog: d.Catalog, Dialect: fn.Postgres, View: d.ViewSettings, Freeze: f})
}

// freezeSegments executes FREEZE SEGMENTS, with which the lead controller expires segments of a table. One
// commit adds their groups to the table's views and deletes them. The state machine rejects that commit if
// the segments or the views have changed in the meantime.
func freezeSegments(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	c := p.Parsed.Command
	if env.Authz.User != auth.ClusterUser || !env.Authz.Privileges().Can(access.Administer) || env.Txn.DefersCommit() {
		return c.Name, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: only controllers can run %s", c.Name)
	}
	if err := env.Txn.CheckNoSnapshot(c.Name); err != nil {
		return c.Name, err
	}
	rel, err := object.RequireRelation(ctx, env, c.Table)
	if err != nil {
		return c.Name, err
	}
	// The queries read this state or a later one.
	st := env.ClusterState()
	for _, name := range c.Segments {
		if st.Segment(rel.ID, name).GetStatus() < pb.SegmentStatus_SEGMENT_COMMITTED {
			return c.Name, sqlerr.New(sqlerr.SerializationFailure, "table %q has no sealed segment %s", rel.Raw, name)
		}
	}
	expire := &pb.DeleteSegments{TableId: rel.ID, Segments: c.Segments, Reason: clusterstate.ReasonRetention, Retain: true, ReadIndex: st.Index}
	return c.Name, env.Txn.Atomically(ctx, func() error {
		for _, d := range env.Catalog().Rollups(rel.ID) {
			if d.Store == 0 {
				continue
			}
			if err := freezeInto(ctx, env, ex, d, c.Segments); err != nil {
				return sqlerr.New(sqlerr.Code(err), "could not freeze the groups of materialized view %q: %w", d.Name, err)
			}
			expire.FrozenInto = append(expire.FrozenInto, d.Store)
		}
		slices.Sort(expire.FrozenInto)
		return env.Txn.Apply(ctx, txn.Change{Command: &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: expire}}})
	})
}

// freezeInto inserts the groups of segments into the storage table of a view.
func freezeInto(ctx context.Context, env *stmt.Env, ex *stmt.Execution, d *catalog.ViewDefinition, segments []string) error {
	view := env.Catalog().ByID(d.ID)
	if view == nil || view.Store == nil {
		return sqlerr.New(sqlerr.ObjectNotInState, "the view has been dropped, or has another broker tenant than its table")
	}
	q, err := planFreeze(ctx, env, d, &plan.Freeze{Into: view.Store, Segments: segments})
	if err != nil {
		return err
	}
	source := &stmt.Prepared{Parsed: d.Stmt, Query: q, Columns: q.Columns, CatalogVersion: env.Txn.CatalogVersion()}
	if _, err := dml.FillTable(env, ex, view.Store, source, false); err != nil {
		return err
	}
	// Even without groups, the commit must be a write. Otherwise it would be sent as DDL.
	return env.Txn.Apply(ctx, txn.Change{Table: view.Store.ID})
}
