package define

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/dml"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/startree"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
)

// A materialized view is a query with a star-tree, a storage table, or both; see broker/session/DESIGN.md.
//
//   - A live view (a rollup) aggregates one table. Each segment stores the aggregates in a star-tree, and
//     reading the view runs its query, so it is never stale. If the view has its own retention, a
//     storage table keeps the groups of expired rows.
//   - Any other view has only a storage table, which REFRESH rewrites.

// createMaterialized executes CREATE MATERIALIZED VIEW.
func createMaterialized(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, c *pg.CreateTableAsStmt) (string, error) {
	const tag = "CREATE MATERIALIZED VIEW"
	at, taken, err := object.ResolveUnusedName(ctx, env, ex, c.Into.Rel, c.IfNotExists)
	if taken || err != nil {
		return tag, err
	}
	v, err := defineView(ctx, env, p.Parsed.DefiningQuery(), syntax.StringValues(c.Into.ColNames), plan.ViewSettingsOf(ex.FnCtx), !c.Into.SkipData)
	if err == nil {
		err = v.reads.CheckPermanent()
	}
	if err != nil {
		return tag, err
	}
	v.def.Empty = c.Into.SkipData
	refresh, options, err := readRefreshOption(c.Into.Options)
	if err != nil {
		return tag, err
	}
	if !refresh.stored {
		table, tree, why := startree.Rollup(ex.FnCtx, v.query.Root)
		if why == nil && env.Catalog().ByID(table.ID) == nil {
			why = errors.New("it does not read a stored table")
		}
		if why == nil {
			return tag, createRollup(ctx, env, ex, at, v, table, tree, options)
		}
		// A user who asks for a retention period expects the totals to outlive the rows, which they do not in a stored view.
		if refresh.live || slices.ContainsFunc(options, isRetentionOption) {
			return tag, sqlerr.New(sqlerr.FeatureNotSupported, "materialized view %q cannot be maintained incrementally: %v", at.Base, why).
				WithHint("Use a schedule, as in WITH (refresh = '5 minutes'), or use WITH (refresh = manual) and REFRESH MATERIALIZED VIEW.")
		}
		ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, "the view will be updated only by REFRESH MATERIALIZED VIEW: "+why.Error())
	}
	v.def.RefreshInterval = refresh.interval
	return createStored(ctx, env, ex, at, v, options)
}

func isRetentionOption(n *pg.Node) bool {
	return strings.EqualFold(n.GetDefElem().Defname, "retention")
}

// refreshOption is the option refresh of a materialized view. The zero value means that it is absent.
type refreshOption struct {
	live, stored bool
	interval     time.Duration // of a stored view; 0 for manual
}

// readRefreshOption separates the option refresh from the other options of a materialized view.
func readRefreshOption(list []*pg.Node) (refresh refreshOption, others []*pg.Node, err error) {
	for _, n := range list {
		d := n.GetDefElem()
		switch value := strings.ToLower(ddl.OptionText(d.Arg)); {
		case !strings.EqualFold(d.Defname, "refresh"):
			others = append(others, n)
		case refresh != refreshOption{}:
			return refresh, nil, sqlerr.New(sqlerr.InvalidParameter, "option %q specified more than once", "refresh")
		case value == "live":
			refresh.live = true
		case value == "manual":
			refresh.stored = true
		default:
			refresh.stored = true
			if refresh.interval, err = ddl.ParsePeriod("refresh", value); err != nil || refresh.interval == 0 {
				return refresh, nil, sqlerr.New(sqlerr.InvalidParameter, "invalid value for option %q: %q", "refresh", value).
					WithHint("Valid values are live, manual and an interval in minutes, hours, days or weeks, such as '5 minutes'.")
			}
		}
	}
	return refresh, others, nil
}

// createRollup creates a live view, which is backed by a star-tree index of the table base.
func createRollup(
	ctx context.Context, env *stmt.Env, ex *stmt.Execution, at object.Name, v *viewDefinition, base *schema.Table, tree *schema.StarTreeConfig, options []*pg.Node,
) error {
	v.def.Rollup = base.ID
	create := func(uses ...uint32) error {
		o := &pb.SQLObject{Kind: catalog.KindMaterialized, Name: at.Raw, Uses: append(object.Uses(v.def.Refs), uses...), Owner: env.Authz.User}
		put, err := ddl.PutObjectCommand(o, v.def)
		if err != nil {
			return err
		}
		var cmds []*pb.Command
		if !v.def.Empty {
			if cmds, err = editRollups(env, ex, base.ID, func(t *ddl.Table) error { t.AddRollup(tree); return nil }); err != nil {
				return err
			}
		}
		return object.Apply(ctx, env, ex, sqlerr.DuplicateTable, append(cmds, put)...)
	}
	if len(options) == 0 {
		return create()
	}
	t, err := defineFrozenGroups(ctx, env, ex, at, v, base, options)
	if err != nil {
		return err
	}
	if v.def.Empty { // pg_dump creates every materialized view this way
		v.def.Empty = false
		ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, "the view is populated despite WITH NO DATA, because it must keep the rows that expire from now on")
	}
	return withStorage(ctx, env, ex, v, t, func(store *schema.Table) error {
		// A concurrent change of the table's owner does not see the view. A new version of the ACL makes the two conflict.
		if acl := env.Catalog().Object(access.ACLID(base.ID)); acl != nil {
			put := &pb.Command{Body: &pb.Command_PutObject{PutObject: &pb.PutObject{Object: acl, ExpectedVersion: acl.Version}}}
			if err := object.Apply(ctx, env, ex, sqlerr.SerializationFailure, put); err != nil {
				return err
			}
		}
		return create(store.ID)
	})
}

// editRollups returns the commands that apply change to the table whose segments store a
// materialized view's pre-aggregated rows.
func editRollups(env *stmt.Env, ex *stmt.Execution, table uint32, change func(*ddl.Table) error) ([]*pb.Command, error) {
	rel := env.Catalog().ByID(table)
	if rel == nil {
		return nil, sqlerr.New(sqlerr.UndefinedTable, "the base table of the materialized view does not exist")
	}
	return editHybrid(env, ex, rel, change)
}

// newStorage returns the definition of a storage table for the view at. It has the view's name, so
// that metrics, logs, errors and the REST API need no translation.
func newStorage(ctx context.Context, env *stmt.Env, ex *stmt.Execution, at object.Name, cols []plan.OutCol) (*ddl.Table, error) {
	t := ddl.New(at.Raw)
	limitTable(ctx, env, ex, t)
	for _, c := range cols {
		if c.Type.ID == schema.TypeUnknown {
			c.Type = schema.Text
		}
		if err := t.AddField(c.Name, c.Type); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// withStorage creates the storage table t and calls create, which creates the view, in one transaction.
func withStorage(ctx context.Context, env *stmt.Env, ex *stmt.Execution, v *viewDefinition, t *ddl.Table, create func(store *schema.Table) error) error {
	space, name := schema.SplitSchema(t.Schema.Name)
	own := object.Name{Raw: t.Schema.Name, Schema: cmp.Or(space, schema.PublicSchema), Base: name}
	return env.Txn.Atomically(ctx, func() error {
		rel, err := addPendingTable(ctx, env, ex, t, own, env.Catalog().FirstEncrypted(object.Uses(v.def.Refs)))
		if err != nil {
			return err
		}
		v.def.Store = rel.ID
		return create(rel.Table)
	})
}

// createStored atomically creates a materialized view and the table that stores its rows, and fills
// that table.
func createStored(ctx context.Context, env *stmt.Env, ex *stmt.Execution, at object.Name, v *viewDefinition, options []*pg.Node) (tag string, err error) {
	cols := slices.Clone(v.query.Columns)
	for i, c := range v.def.Columns {
		cols[i].Name = c.Name
	}
	t, err := newStorage(ctx, env, ex, at, cols)
	if err == nil {
		err = t.Set(options)
	}
	if err != nil {
		return "", err
	}
	if err := checkReadsPresent(env, v.def.Empty); err != nil {
		return "", err
	}
	err = withStorage(ctx, env, ex, v, t, func(store *schema.Table) error {
		source, err := viewSource(ctx, env, v.parsed, v.reads, v.def.ViewSettings, 0, v.def.Empty)
		if err != nil {
			return err
		}
		if tag, err = dml.FillTable(env, ex, store, source, v.def.Empty); err != nil {
			return err
		}
		if err := object.Create(ctx, env, ex, catalog.KindMaterialized, at, v.def, append(object.Uses(v.def.Refs), store.ID), sqlerr.DuplicateTable); err != nil {
			return err
		}
		return recordSources(ctx, env, ex, store, source)
	})
	if v.def.Empty {
		tag = "CREATE MATERIALIZED VIEW"
	}
	return tag, err
}

// alterMaterialized executes ALTER MATERIALIZED VIEW. It returns false for a statement that just alters the
// storage table of a stored view.
func alterMaterialized(ctx context.Context, env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, a *pg.AlterTableStmt) (handled bool, err error) {
	d, err := env.Catalog().DefinitionOf(rel)
	if err != nil {
		return true, err
	}
	if d.Store != 0 && rel.Store == nil {
		return true, sqlerr.New(sqlerr.ObjectNotInState, "this broker does not serve materialized view %q", a.Relation.Relname)
	}
	cmd, live := a.Cmds[0].GetAlterTableCmd(), d.Rollup != 0
	if len(a.Cmds) > 1 || cmd.Subtype != pg.AlterTableType_AT_SetRelOptions {
		switch {
		case live:
			return true, sqlerr.Unsupported("altering a live materialized view other than with a single SET (option = value, …)")
		case slices.ContainsFunc(a.Cmds, changesMoreThanStorage):
			return true, sqlerr.New(sqlerr.WrongObjectType, "cannot alter the columns or constraints of materialized view %q", a.Relation.Relname)
		}
		return false, nil
	}
	refresh, options, err := readRefreshOption(cmd.Def.GetList().GetItems())
	switch {
	case err != nil:
		return true, err
	case live && refresh.stored || !live && refresh.live || rel.Store == nil && len(options) > 0:
		return true, sqlerr.New(sqlerr.FeatureNotSupported, "cannot change how materialized view %q is stored", a.Relation.Relname).
			WithHint("Drop the view and create it with these options.")
	case refresh.stored && len(options) > 0:
		return true, sqlerr.Unsupported("changing the option refresh together with other options")
	case refresh.stored:
		d.RefreshInterval = refresh.interval
		return true, object.Put(ctx, env, ex, ddl.CopyObject(rel.Object, rel.Object.Name), d.Definition, sqlerr.SerializationFailure)
	case !live || len(options) == 0:
		return live, nil
	}
	edit, err := editHybrid(env, ex, rel.Storage(), func(t *ddl.Table) error {
		limitTable(ctx, env, ex, t)
		return setFrozenOptions(ctx, env, d, t, options)
	})
	if err != nil {
		return true, err
	}
	// The view changes first, because the controller checks the table's retention against it.
	put, err := ddl.PutObjectCommand(ddl.CopyObject(rel.Object, rel.Object.Name), d.Definition)
	if err != nil {
		return true, err
	}
	return true, object.Apply(ctx, env, ex, sqlerr.SerializationFailure, slices.Insert(edit, 0, put)...)
}

func changesMoreThanStorage(cmd *pg.Node) bool {
	return !slices.Contains([]pg.AlterTableType{
		pg.AlterTableType_AT_SetRelOptions, pg.AlterTableType_AT_ResetRelOptions, pg.AlterTableType_AT_SetStatistics,
		pg.AlterTableType_AT_SetStorage, pg.AlterTableType_AT_ClusterOn, pg.AlterTableType_AT_DropCluster,
	}, cmd.GetAlterTableCmd().Subtype)
}

// refreshMaterialized executes REFRESH MATERIALIZED VIEW. Other sessions read the old rows until it
// commits, with or without CONCURRENTLY.
func refreshMaterialized(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "REFRESH MATERIALIZED VIEW"
	n := p.Parsed.Node.GetRefreshMatViewStmt()
	rel, err := object.RequireRelation(ctx, env, n.Relation)
	if err == nil {
		err = env.Authz.CheckAlter(rel, false)
	}
	switch {
	case err != nil:
		return tag, err
	case rel.Table != nil && rel.Table.Config.Tasks[schema.TaskMaterializedView] != nil:
		return tag, refreshPinotView(ctx, env, ex, rel.Table, n.SkipData)
	case rel.Object == nil || rel.Object.Kind != catalog.KindMaterialized:
		return tag, sqlerr.New(sqlerr.WrongObjectType, "%q is not a materialized view", n.Relation.Relname).At(int(n.Relation.Location))
	case n.Concurrent && n.SkipData:
		return tag, sqlerr.New(sqlerr.SyntaxError, "REFRESH options CONCURRENTLY and WITH NO DATA cannot be used together")
	}
	if err := env.Authz.CheckDDL(); err != nil {
		return tag, err
	}
	d, err := env.Catalog().DefinitionOf(rel)
	switch {
	case err != nil:
		return tag, err
	case n.SkipData && d.Rollup != 0 && d.Store != 0:
		return tag, sqlerr.Unsupported("WITH NO DATA for a live materialized view with its own retention")
	case n.Concurrent && d.Empty:
		return tag, sqlerr.New(sqlerr.FeatureNotSupported, "CONCURRENTLY cannot be used when the materialized view is not populated")
	}
	var cmds []*pb.Command
	if d.Empty != n.SkipData {
		next := d.Definition
		next.Empty = n.SkipData
		put, err := ddl.PutObjectCommand(ddl.CopyObject(rel.Object, rel.Object.Name), next)
		if err != nil {
			return tag, err
		}
		cmds = append(cmds, put)
	}
	if d.Rollup != 0 {
		if len(cmds) > 0 {
			trees, err := rollupCommands(ctx, env, ex, !n.SkipData, d)
			if err != nil {
				return tag, err
			}
			cmds = append(cmds, trees...)
		}
		return tag, object.Apply(ctx, env, ex, sqlerr.SerializationFailure, cmds...)
	}
	return tag, refill(ctx, env, ex, rel.Store, d, n.SkipData, cmds)
}

// checkReadsPresent keeps a session's time travel settings from storing past rows in a view, which all other
// sessions would take for current. none is true for WITH NO DATA.
func checkReadsPresent(env *stmt.Env, none bool) error {
	if p := env.Settings.Parsed(); none || p.Snapshot == "" && p.SystemTime == nil && p.ValidTime == nil {
		return nil
	}
	return sqlerr.New(sqlerr.ReadOnlyTransaction, "cannot populate a materialized view while snapshot, system_time or valid_time is set").
		WithHint("Reset the setting first.")
}

// refill truncates and reloads a view's storage table in one commit.
func refill(ctx context.Context, env *stmt.Env, ex *stmt.Execution, store *schema.Table, d *catalog.ViewDefinition, none bool, cmds []*pb.Command) error {
	if store == nil {
		return sqlerr.New(sqlerr.InternalError, "materialized view %s has no storage table", d.Name)
	}
	if err := env.Authz.CheckRefresh(d); err != nil && !none {
		return err
	}
	if err := checkReadsPresent(env, none); err != nil {
		return err
	}
	return env.Txn.Atomically(ctx, func() error {
		// The view must count as populated first, because the check of its unique indexes reads it.
		if err := object.Apply(ctx, env, ex, sqlerr.SerializationFailure, cmds...); err != nil {
			return err
		}
		defer env.Authz.LimitToOwner(d.ID)()
		source, err := viewSource(ctx, env, d.Stmt, d.Catalog, d.ViewSettings, catalog.OID(d.ID), none)
		if err == nil && !none {
			err = checkNoRounding(store, source.Columns)
		}
		if err != nil {
			return err
		}
		return replaceRows(ctx, env, ex, d.ID, store, source, none)
	})
}

// checkNoRounding rejects the result columns of a view's query if store would round their values. That happens
// after a source column has been widened. A value that is merely too large or too long fails when it is stored.
// A numeric result for an integer column is accepted, because a sum of bigints is a numeric without a fraction.
// A value that does have a fraction fails when it is stored.
func checkNoRounding(store *schema.Table, columns []plan.OutCol) error {
	for i, f := range store.Schema.Fields[:min(len(columns), len(store.Schema.Fields))] {
		from, to := columns[i].Type.Elem(), f.Type.Elem()
		fractional := from.ID == schema.TypeNumeric || from.ID == schema.TypeFloat32 || from.ID == schema.TypeFloat64
		sameScale := from.ID == to.ID && (to.Precision == 0 || from.Precision != 0 && from.Scale == to.Scale)
		checkedLater := columns[i].Type.ID == schema.TypeNumeric && f.Type.IsInteger()
		if fractional && !sameScale && !checkedLater {
			return sqlerr.New(sqlerr.DatatypeMismatch, "column %q of materialized view %q is of type %s, but its query now returns type %s",
				f.Name, catalog.BaseName(store.Name), f.Type, columns[i].Type).WithHint("Drop the view and create it again.")
		}
	}
	return nil
}

// ScheduledLimits returns the limits of a view's owner if p is a scheduled refresh of that view, and otherwise no
// limits. A schedule must not lift a limit that the owner cannot raise.
func ScheduledLimits(ctx context.Context, env *stmt.Env, p *stmt.Prepared) (none settings.Limits) {
	if env.Authz.User != auth.ClusterUser || p == nil || p.Parsed == nil || p.Parsed.Node.GetRefreshMatViewStmt() == nil {
		return none
	}
	rel, err := object.RequireRelation(ctx, env, p.Parsed.Node.GetRefreshMatViewStmt().Relation)
	if err != nil || rel.Object == nil {
		return none // the statement reports the error
	}
	c := env.Catalog()
	name := c.Access().Owner(rel.Object.Id)
	owner := c.Access().OfRole(name)
	if name == "" || owner.Can(access.Administer) {
		return none
	}
	var roles []map[string]string
	for _, role := range owner.UsableRoles() {
		roles = append(roles, c.SettingsOf(role))
	}
	return settings.StoredLimits(c.SettingsOf(name), roles)
}

// replaceRows replaces the rows of a view, which are in store, with those of source, or with none. The transaction must
// defer its commit.
func replaceRows(ctx context.Context, env *stmt.Env, ex *stmt.Execution, view uint32, store *schema.Table, source *stmt.Prepared, none bool) error {
	// The refresh lock cannot help a transaction whose snapshot is older than the previous refresh.
	if then := env.Txn.Snapshot.Pinned(); then != nil && env.Txn.Repeatable() && wasRefreshed(then.Tables[store.ID], env.ClusterState().Tables[store.ID]) {
		return sqlerr.New(sqlerr.SerializationFailure, "could not serialize access: the materialized view was refreshed after the snapshot was taken").
			WithHint("The transaction might succeed if retried.")
	}
	if err := recordSources(ctx, env, ex, store, source); err != nil {
		return err
	}
	truncate := txn.Change{Table: store.ID, Truncate: true, CatalogIndex: env.Txn.CatalogIndex(), Reauthorize: env.Authz.WatchOwnership(view)}
	if err := env.Txn.Apply(ctx, truncate); err != nil {
		return err
	}
	if env.Authz.User == auth.ClusterUser && source.Query.DependsOnlyOnRows() {
		ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, rest.NoticeDependsOnlyOnRows)
	}
	ex.Runner = env.OpenRunner(ex, false) // sees the truncation
	_, err := dml.FillTable(env, ex, store, source, none)
	return err
}

// wasRefreshed reports whether a view's storage table was refreshed between two states. Either may lack the table.
// A refresh with an empty result writes no rows.
func wasRefreshed(then, now *clusterview.Table) bool {
	return then.Written() != now.Written() ||
		then != nil && now != nil && then.RefreshStatus().GetReplacedIndex() != now.RefreshStatus().GetReplacedIndex()
}

// recordSources updates access.ACL.Sources in the transaction that fills store with the rows of source.
func recordSources(ctx context.Context, env *stmt.Env, ex *stmt.Execution, store *schema.Table, source *stmt.Prepared) error {
	c := env.Catalog()
	view, ok := c.ProtectedStorage(store.ID)
	if !ok {
		return sqlerr.New(sqlerr.SerializationFailure, "materialized view %q was concurrently dropped", store.Name)
	}
	from := c.RefreshSources(catalog.OID(view.ID))
	// A definition may have changed since source was planned.
	plan.EachLeaf(source.Query.Root, map[*plan.CTE]bool{}, func(l *plan.Leaf) {
		read, ok := c.ProtectedStorage(l.Table.ID)
		if !ok {
			read = access.Object{ID: l.Table.ID, Dropped: true}
		}
		indirect, _, _ := c.MaterializedSources(catalog.OID(read.ID)) // returns the sources even with an error
		from = append(append(from, read), indirect...)
	})
	isTable := func(id uint32) bool { rel := c.ByID(id); return rel != nil && rel.Table != nil }
	edits := c.Access().Edit()
	acl := edits.Of(view)
	var ids []uint32
	for _, o := range from {
		if o.Dropped || isTable(o.ID) {
			ids = append(ids, o.ID)
		}
	}
	for _, id := range acl.Sources {
		if isTable(id) {
			ids = append(ids, id)
		} else if !slices.Contains(ids, id) {
			acl.LostSources = true
		}
	}
	slices.Sort(ids)
	if ids = slices.Compact(ids); slices.Equal(ids, acl.Sources) {
		return nil // a change of the catalog would invalidate all cached plans
	}
	acl.Sources = ids
	return object.Apply(ctx, env, ex, sqlerr.SerializationFailure, edits.Commands()...)
}

// rollupTree returns the configuration of the star-tree index that backs a materialized view, using
// the base table's current column names.
func rollupTree(ctx context.Context, env *stmt.Env, d *catalog.ViewDefinition) (*schema.StarTreeConfig, error) {
	q, err := env.Compile(ctx, d.Stmt, plan.Options{Catalog: d.Catalog, View: d.ViewSettings})
	if err != nil {
		return nil, err
	}
	planning, done := env.BeginPlanning(ctx, "")
	defer done()
	_, tree, err := startree.Rollup(planning, q.Root)
	return tree, err
}

// RollupTrees returns the star-trees of the live views on a table, except those that cannot be planned.
func RollupTrees(ctx context.Context, env *stmt.Env, table uint32) (trees []*schema.StarTreeConfig) {
	for _, d := range env.Catalog().Rollups(table) {
		if tree, err := rollupTree(ctx, env, d); err == nil {
			trees = append(trees, tree)
		}
	}
	return trees
}

// rollupCommands returns the commands that add the star-trees of materialized views if keep is
// true, and otherwise remove them. A tree that another view shares is not removed.
func rollupCommands(ctx context.Context, env *stmt.Env, ex *stmt.Execution, keep bool, views ...*catalog.ViewDefinition) ([]*pb.Command, error) {
	var cmds []*pb.Command
	for len(views) > 0 {
		table := views[0].Rollup
		var trees, shared []*schema.StarTreeConfig
		for _, d := range env.Catalog().Rollups(table) {
			if !keep && !slices.ContainsFunc(views, func(v *catalog.ViewDefinition) bool { return v.ID == d.ID }) {
				if tree, err := rollupTree(ctx, env, d); err == nil {
					shared = append(shared, tree)
				}
			}
		}
		for _, d := range views {
			if d.Rollup != table {
				continue
			}
			tree, err := rollupTree(ctx, env, d)
			switch {
			case err == nil:
				trees = append(trees, tree)
			case keep || ctx.Err() != nil:
				return nil, err
			default:
				// A view must remain droppable even if its query can no longer be planned.
				ex.Notice("WARNING", "01000", fmt.Sprintf("the star-tree index of materialized view %q was not removed: %v", d.Name, err))
			}
		}
		views = slices.DeleteFunc(slices.Clone(views), func(d *catalog.ViewDefinition) bool { return d.Rollup == table })
		some, err := editRollups(env, ex, table, func(t *ddl.Table) error {
			for _, tree := range trees {
				if keep {
					t.AddRollup(tree)
				} else {
					t.DropRollup(tree)
				}
			}
			for _, tree := range shared {
				t.AddRollup(tree)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		cmds = append(cmds, some...)
	}
	return cmds, nil
}

// RollupsOf returns an EXPLAIN line for each materialized view whose star-tree index can compute
// the aggregation in the table scan l.
func RollupsOf(ctx context.Context, env *stmt.Env, l *plan.Leaf) (lines []string) {
	if on, _ := env.Settings.Get("star_tree"); on == "off" || !l.Aggregate {
		return nil
	}
	planning, done := env.BeginPlanning(ctx, "")
	defer done()
	for _, d := range env.Catalog().Rollups(l.Table.ID) {
		if tree, err := rollupTree(ctx, env, d); err == nil && startree.Covers(planning, tree, l) {
			lines = append(lines, "Materialized View: "+d.Name)
		}
	}
	slices.Sort(lines)
	return lines
}
