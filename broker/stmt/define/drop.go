package define

import (
	"cmp"
	"context"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/grant"
	"github.com/alluviumdb/alluvium/broker/stmt/history"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/security/access"
)

// dropObjects executes DROP.
func dropObjects(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	d, notices := p.Parsed.Node.GetDropStmt(), len(ex.Notices)
	for attempt := 1; ; attempt++ {
		version := env.Txn.SharedVersion()
		err := dropOnce(ctx, env, ex, d)
		// An object that another session drops meanwhile has no owner any more, so authorization fails.
		if !d.MissingOk || sqlerr.Code(err) != sqlerr.InsufficientPrivilege || env.Txn.SharedVersion() == version || attempt == stmt.MaxAttempts {
			return "DROP " + syntax.ObjectTypeName(d.RemoveType), err
		}
		ex.Notices = ex.Notices[:notices]
	}
}

func dropOnce(ctx context.Context, env *stmt.Env, ex *stmt.Execution, d *pg.DropStmt) error {
	what := syntax.ObjectTypeName(d.RemoveType)
	dp := dropPlan{env: env, ex: ex, cascade: d.Behavior == pg.DropBehavior_DROP_CASCADE, missingOk: d.MissingOk, seen: map[uint32]bool{}}
	if d.RemoveType == pg.ObjectType_OBJECT_INDEX {
		return dp.indexes(ctx, d.Objects)
	}
	if slices.Contains(relationKinds, d.RemoveType) {
		for _, n := range d.Objects {
			// The loop below reports lookup errors.
			if rel, err := object.FindRelation(ctx, env, syntax.RangeVarOf(syntax.NameParts(n))); err == nil && rel != nil {
				dp.named = append(dp.named, rel.ID)
			}
		}
	}
	for _, n := range d.Objects {
		var err error
		switch d.RemoveType {
		case pg.ObjectType_OBJECT_TABLE, pg.ObjectType_OBJECT_VIEW, pg.ObjectType_OBJECT_MATVIEW, pg.ObjectType_OBJECT_SEQUENCE:
			err = dp.relation(ctx, syntax.NameParts(n), d.RemoveType)
		case pg.ObjectType_OBJECT_SCHEMA:
			err = dp.schema(syntax.NameParts(n)[0])
		case pg.ObjectType_OBJECT_FUNCTION:
			err = dp.function(n.GetObjectWithArgs())
		case pg.ObjectType_OBJECT_POLICY:
			parts := syntax.NameParts(n)
			var cmd *pb.Command
			if cmd, err = grant.PolicyToDrop(ctx, env, ex, syntax.RangeVarOf(parts[:len(parts)-1]), "policy", parts[len(parts)-1], d.MissingOk); cmd != nil {
				dp.cmds = append(dp.cmds, cmd)
			}
		default:
			if !d.MissingOk {
				return sqlerr.New(sqlerr.UndefinedObject, "%s %q does not exist", strings.ToLower(what), strings.Join(syntax.NameParts(n), "."))
			}
			ex.NoticeSkipped(strings.ToLower(what), strings.Join(syntax.NameParts(n), "."), false)
		}
		if err != nil {
			return err
		}
	}
	if err := dp.references(); err != nil {
		return err
	}
	callers, err := dp.checkUnreferenced()
	if err != nil {
		return err
	}
	if len(dp.temporary) > 0 {
		env.Txn.SaveTemps()
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(dp.temporary))) {
		env.Txn.Temps.Drop(name)
	}
	trees, err := dp.starTreeCommands(ctx)
	if err != nil {
		return err
	}
	for _, cmd := range dp.cmds {
		// Another session may drop the same objects before this one commits.
		cmd.MissingOk = d.MissingOk && cmd.GetChangeTable() == nil
	}
	return preserveCalls(ctx, env, callers, func() error {
		return object.Apply(ctx, env, ex, ddl.DependentObjects, append(dp.cmds, trees...)...)
	})
}

// dropPlan collects the commands of a DROP and its cascades.
type dropPlan struct {
	env                *stmt.Env
	ex                 *stmt.Execution
	cascade, missingOk bool // CASCADE, IF EXISTS
	cmds               []*pb.Command
	tables             []string // the dropped tables, as named in the cluster state
	temporary          []string
	named              []uint32 // the relations that the statement lists, which need no CASCADE
	seen               map[uint32]bool
	rollups            []*catalog.ViewDefinition // dropped materialized views whose star-tree indexes must be removed
}

var relationKinds = []pg.ObjectType{pg.ObjectType_OBJECT_TABLE, pg.ObjectType_OBJECT_VIEW, pg.ObjectType_OBJECT_MATVIEW, pg.ObjectType_OBJECT_SEQUENCE}

func (dp *dropPlan) relation(ctx context.Context, name []string, typ pg.ObjectType) error {
	v, want := syntax.RangeVarOf(name), object.KindName(typ)
	rel, err := object.FindRelation(ctx, dp.env, v)
	switch {
	case err != nil:
		return err
	case rel == nil && dp.missingOk:
		dp.ex.NoticeSkipped(want, v.Relname, false)
		return nil
	case rel == nil:
		return sqlerr.New(sqlerr.UndefinedTable, "%s %q does not exist", want, v.Relname)
	}
	if err := object.CheckKind(rel, typ); err != nil {
		is := object.KindOf(rel)
		return err.WithHint("Use DROP %s to remove a %s.", strings.ToUpper(is), is)
	}
	if rel.Temporary {
		dp.temporary = append(dp.temporary, catalog.BaseName(rel.Raw))
		_, err := dp.dependents(rel.ID, "table "+catalog.BaseName(rel.Raw))
		return err
	}
	return dp.table(rel.ID, rel.Raw, rel.Object)
}

// table adds the commands that drop a relation and all objects that depend on it. o is the
// relation's catalog object, such as a view, or nil for a table.
func (dp *dropPlan) table(id uint32, raw string, o *pb.SQLObject) error {
	if dp.seen[id] {
		return nil
	}
	what := "table " + raw
	if o != nil {
		what = o.Kind + " " + raw
	}
	dependents, err := dp.dependents(id, what)
	if err != nil {
		return err
	}
	dp.seen[id] = true
	for _, gone := range append(dependents, o) {
		if d, err := dp.env.Catalog().ViewDefinition(gone.GetId()); err == nil && d != nil && d.Rollup != 0 && !d.Empty {
			dp.rollups = append(dp.rollups, d)
		}
	}
	if o != nil {
		dp.cmds = append(dp.cmds, dropView(dp.env, o)...)
		return nil
	}
	cmds := ddl.DropTable(raw)
	cmds[0].GetDeleteTable().Dependents = describeDependents(dp.env.Catalog(), id, raw)
	dp.cmds, dp.tables = append(dp.cmds, cmds...), append(dp.tables, raw)
	return nil
}

// describeDependents names the objects and the foreign keys of other tables that cannot outlive a table.
func describeDependents(c catalog.Reader, id uint32, raw string) (names []string) {
	for _, o := range c.Dependents(id) {
		names = append(names, describeDependent(c, o))
	}
	for _, ref := range c.Referring(raw) {
		if ref.Table.Name != raw {
			names = append(names, describeReferrer(ref))
		}
	}
	return names
}

func describeDependent(c catalog.Reader, o *pb.SQLObject) string {
	if p, err := access.ReadPolicy(o); o.Kind == access.KindPolicy && err == nil {
		if table := c.ByID(p.Table); table != nil {
			return catalog.PolicyTitle(p) + " on table " + table.Raw
		}
	}
	return o.Kind + " " + o.Name
}

func describeReferrer(ref catalog.Referrer) string {
	return "constraint " + ref.Key.Name + " on table " + ref.Table.Name
}

// dependentError is the error for dropping something on which other objects depend, without CASCADE.
func dependentError(what string, dependents ...string) error {
	details := make([]string, len(dependents))
	for i, d := range dependents {
		details[i] = d + " depends on " + what
	}
	return sqlerr.New(ddl.DependentObjects, "cannot drop %s because other objects depend on it", what).
		WithDetail("%s", strings.Join(details, "\n")).WithHint("Use DROP ... CASCADE to drop the dependent objects too.")
}

// starTreeCommands returns the commands that remove the star-tree indexes of the dropped
// materialized views, except from tables that are being dropped too.
func (dp *dropPlan) starTreeCommands(ctx context.Context) ([]*pb.Command, error) {
	dp.rollups = slices.DeleteFunc(dp.rollups, func(d *catalog.ViewDefinition) bool { return dp.seen[d.Rollup] })
	return rollupCommands(ctx, dp.env, dp.ex, false, dp.rollups...)
}

// dependents adds the commands that drop an object's dependents, and returns the dependents. It
// fails if there are dependents but no CASCADE, or if the object is under a legal hold.
func (dp *dropPlan) dependents(id uint32, what string) ([]*pb.SQLObject, error) {
	var list []*pb.SQLObject
	for _, d := range dp.env.Catalog().Dependents(id) {
		if d.Kind == catalog.KindHold {
			return nil, history.LegalHoldError(d, what)
		}
		if p, err := access.ReadPolicy(d); d.Kind == access.KindPolicy && err == nil && dp.seen[p.Table] {
			continue // it is dropped with its table
		}
		if !dp.seen[d.Id] {
			list = append(list, d)
			dp.seen[d.Id] = true
		}
	}
	if !slices.ContainsFunc(list, func(d *pb.SQLObject) bool { return !slices.Contains(dp.named, d.Id) }) {
		for _, d := range list {
			dp.cmds = append(dp.cmds, dropView(dp.env, d)...)
		}
		return list, nil
	}
	cmds, err := dropDependents(dp.env, dp.ex, what, list, dp.cascade)
	dp.cmds = append(dp.cmds, cmds...)
	return list, err
}

func (dp *dropPlan) schema(name string) error {
	c := dp.env.Catalog()
	if _, known := c.LookupRegnamespace(sqlquote.Ident(name)); !known {
		if dp.missingOk {
			dp.ex.NoticeSkipped("schema", name, false)
			return nil
		}
		return sqlerr.New(sqlerr.InvalidSchemaName, "schema %q does not exist", name)
	}
	if catalog.IsSystemSchema(name) || name == schema.PublicSchema {
		return sqlerr.New(ddl.DependentObjects, "cannot drop schema %s because it is required by the database system", name)
	}
	tables := c.TableNames(name)
	var objects []*pb.SQLObject
	for _, o := range c.Objects() {
		if space, _ := schema.SplitSchema(o.Name); space == name && o.Kind != access.KindACL && o.Kind != access.KindPolicy &&
			o.Kind != catalog.KindComment && o.Kind != catalog.KindIndex && (o.Kind != catalog.KindSequence || len(o.Uses) == 0) {
			objects = append(objects, o)
		}
	}
	if n := len(tables) + len(objects); n > 0 && !dp.cascade {
		return sqlerr.New(ddl.DependentObjects, "cannot drop schema %s because other objects depend on it", name).
			WithDetail("The schema contains %d tables, views or functions.", n).WithHint("Use DROP ... CASCADE to drop the dependent objects too.")
	}
	for _, o := range objects {
		if err := dp.table(o.Id, o.Name, o); err != nil {
			return err
		}
	}
	for _, raw := range tables {
		_, table := schema.SplitSchema(raw)
		rel, err := c.Find(context.Background(), nil, name, table)
		if err != nil || rel == nil {
			return err
		}
		dp.ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, "drop cascades to table "+raw)
		if err := dp.table(rel.ID, raw, nil); err != nil {
			return err
		}
	}
	if o := c.ObjectNamed(catalog.KindSchema, name); o != nil && !dp.seen[o.Id] {
		dp.cmds = append(dp.cmds, ddl.DropObject(o))
	}
	return nil
}

func (dp *dropPlan) function(f *pg.ObjectWithArgs) error {
	o, err := object.FindFunction(dp.env, f)
	if err != nil && dp.missingOk && sqlerr.Code(err) == sqlerr.UndefinedFunction {
		dp.ex.NoticeSkipped("function", strings.Join(syntax.StringValues(f.Objname), "."), false)
		return nil
	}
	if err != nil {
		return err
	}
	return dp.table(o.Id, o.Name, o)
}

// indexes drops indexes one after another in one transaction. It does not collect commands, because each drop changes
// the table definition that the next one edits.
func (dp *dropPlan) indexes(ctx context.Context, names []*pg.Node) error {
	return dp.env.Txn.Atomically(ctx, func() error {
		for _, n := range names {
			if err := dp.index(ctx, syntax.NameParts(n)); err != nil {
				return err
			}
		}
		return nil
	})
}

func (dp *dropPlan) index(ctx context.Context, name []string) error {
	v := syntax.RangeVarOf(name)
	if path := dp.env.Settings.SearchPath(); v.Schemaname == "" {
		for _, space := range path[:max(slices.Index(path, catalog.TempSchema), 0)] {
			if o := indexNamed(dp.env, space, v.Relname); o != nil {
				return dropIndex(ctx, dp.env, dp.ex, o, dp.cascade)
			}
		}
	}
	if dp.env.Txn.DropTemporaryIndex(v) {
		return nil
	}
	o := indexNamed(dp.env, v.Schemaname, v.Relname)
	if o != nil {
		return dropIndex(ctx, dp.env, dp.ex, o, dp.cascade)
	}
	switch rel := tableOfKeyIndex(dp.env, v); {
	case rel != nil:
		return sqlerr.New(ddl.DependentObjects, "cannot drop index %[1]s because constraint %[1]s on table %[2]s requires it", v.Relname, rel.Raw).
			WithHint("Use ALTER TABLE … DROP CONSTRAINT instead.")
	case dp.missingOk:
		dp.ex.NoticeSkipped("index", v.Relname, false)
		return nil
	}
	return sqlerr.New(sqlerr.UndefinedObject, "index %q does not exist", v.Relname).
		WithHint("To remove an index defined in the table config, use ALTER TABLE … SET (inverted = …).")
}

// references drops the foreign keys that reference dropped tables, or fails without CASCADE.
func (dp *dropPlan) references() error {
	var refs []catalog.Referrer
	c := dp.env.Catalog()
	for _, raw := range dp.tables {
		for _, ref := range c.Referring(raw) {
			if slices.Contains(dp.tables, ref.Table.Name) {
				continue
			}
			if !dp.cascade {
				return dependentError("table "+raw, describeReferrer(ref))
			}
			refs = append(refs, ref)
		}
	}
	cmds, err := dropForeignKeys(dp.env, dp.ex, refs)
	dp.cmds = append(dp.cmds, cmds...)
	return err
}

// dropOwned executes DROP OWNED. It requires an administrator, because a role could otherwise
// remove itself from the policies that restrict it.
func dropOwned(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "DROP OWNED"
	n := p.Parsed.Node.GetDropOwnedStmt()
	roles, err := grant.OwnedBy(env, n.Roles)
	if err = cmp.Or(err, env.Authz.Require(access.Administer)); err != nil {
		return tag, err
	}
	dp := dropPlan{env: env, ex: ex, cascade: n.Behavior == pg.DropBehavior_DROP_CASCADE, seen: map[uint32]bool{}}
	edits := grant.NewACLEdits(env)
	var owned []uint32
	for o, acl := range env.Authz.Privileges().Model().ACLs() {
		switch {
		case slices.Contains(roles, acl.Owner) && o.ID != 0:
			owned = append(owned, o.ID)
		case slices.ContainsFunc(acl.Roles(), func(role string) bool { return slices.Contains(roles, role) }):
			for _, role := range roles {
				edits.Of(o).RemoveRole(role)
			}
		}
	}
	slices.Sort(owned)
	for _, id := range slices.Backward(owned) {
		// Drop in reverse order of creation, because newer objects can depend on older ones.
		if err := dp.object(id); err != nil {
			return tag, err
		}
	}
	cmds, err := grant.PoliciesWithout(env, roles)
	if err == nil {
		err = dp.references()
	}
	if err != nil {
		return tag, err
	}
	trees, err := dp.starTreeCommands(ctx)
	if err != nil {
		return tag, err
	}
	// Disown comes last, so that it also covers the tables that this statement drops.
	return tag, edits.Apply(ctx, ex, slices.Concat(cmds, dp.cmds, trees, access.Disown(roles, ""))...)
}

// object adds the commands that drop the object with the given ID. It skips a sequence that is
// owned by a table, because dropping the table drops the sequence.
func (dp *dropPlan) object(id uint32) error {
	o, rel := dp.env.Catalog().Object(id), dp.env.Catalog().ByID(id)
	switch {
	case o.GetKind() == catalog.KindSequence && len(o.Uses) > 0:
	case rel != nil:
		return dp.table(rel.ID, rel.Raw, rel.Object)
	case o.GetKind() == catalog.KindSchema:
		return dp.schema(o.Name)
	case o != nil:
		return dp.table(o.Id, o.Name, o)
	}
	return nil
}

// dropDependents returns the commands that drop the given dependent objects. If the statement has
// no CASCADE (the argument yes is false), any dependent object is an error.
func dropDependents(env *stmt.Env, ex *stmt.Execution, what string, dependents []*pb.SQLObject, yes bool) ([]*pb.Command, error) {
	var cmds []*pb.Command
	var names []string
	for _, o := range dependents {
		cmds = append(cmds, dropView(env, o)...)
		name := describeDependent(env.Catalog(), o)
		names = append(names, name)
		if yes {
			ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, "drop cascades to "+name)
		}
	}
	if len(dependents) == 0 || yes {
		return cmds, nil
	}
	return nil, dependentError(what, names...)
}

// dropView returns the commands that drop an object and, for a materialized view, its storage
// table.
func dropView(env *stmt.Env, o *pb.SQLObject) []*pb.Command {
	cmds := []*pb.Command{ddl.DropObject(o)}
	if rel := env.Catalog().ByID(o.Id); rel != nil && rel.Store != nil {
		store := ddl.DropTable(rel.Store.Name)
		store[0].GetDeleteTable().Permanent = true
		cmds = append(cmds, store...)
	}
	return cmds
}
