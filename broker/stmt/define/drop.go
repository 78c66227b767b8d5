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
	"github.com/alluviumdb/alluvium/internal/security/access"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// dropObjects executes DROP.
func dropObjects(ctx context.Context, env *stmt.Env, r *stmt.Execution, p *stmt.Prepared) (string, error) {
	d := p.Parsed.Node.GetDropStmt()
	what := syntax.ObjectTypeName(d.RemoveType)
	tag := "DROP " + what
	x := dropPlan{env: env, r: r, cascade: d.Behavior == pg.DropBehavior_DROP_CASCADE, missingOk: d.MissingOk, seen: map[uint32]bool{}}
	if relationKinds[d.RemoveType] != "" {
		for _, n := range d.Objects {
			// The loop below reports lookup errors.
			if k, err := object.FindRelation(ctx, env, syntax.RangeVarOf(syntax.NameParts(n))); err == nil && k != nil {
				x.named = append(x.named, k.ID)
			}
		}
	}
	for _, n := range d.Objects {
		var err error
		switch d.RemoveType {
		case pg.ObjectType_OBJECT_TABLE, pg.ObjectType_OBJECT_VIEW, pg.ObjectType_OBJECT_MATVIEW, pg.ObjectType_OBJECT_SEQUENCE:
			err = x.relation(ctx, syntax.NameParts(n), d.RemoveType)
		case pg.ObjectType_OBJECT_SCHEMA:
			err = x.schema(syntax.NameParts(n)[0])
		case pg.ObjectType_OBJECT_FUNCTION:
			err = x.function(n.GetObjectWithArgs())
		case pg.ObjectType_OBJECT_INDEX:
			err = x.index(ctx, syntax.NameParts(n))
		case pg.ObjectType_OBJECT_POLICY:
			parts := syntax.NameParts(n)
			var cmd *pb.Command
			if cmd, err = grant.PolicyToDrop(ctx, env, r, syntax.RangeVarOf(parts[:len(parts)-1]), "policy", parts[len(parts)-1], d.MissingOk); cmd != nil {
				x.cmds = append(x.cmds, cmd)
			}
		default:
			if !d.MissingOk {
				return tag, sqlerr.New(sqlerr.UndefinedObject, "%s %q does not exist", strings.ToLower(what), strings.Join(syntax.NameParts(n), "."))
			}
			r.NoticeSkipped(strings.ToLower(what), strings.Join(syntax.NameParts(n), "."), false)
		}
		if err != nil {
			return tag, err
		}
	}
	if err := x.references(); err != nil {
		return tag, err
	}
	if err := x.checkUnreferenced(); err != nil {
		return tag, err
	}
	if len(x.temporary) > 0 {
		env.Txn.SaveTemps()
	}
	for _, name := range x.temporary {
		env.Txn.Temps.Drop(name)
	}
	trees, err := x.starTreeCommands(ctx)
	if err != nil {
		return tag, err
	}
	return tag, object.Apply(ctx, env, r, ddl.DependentObjects, append(x.cmds, trees...)...)
}

// dropPlan collects the commands of a DROP and its cascades.
type dropPlan struct {
	env                *stmt.Env
	r                  *stmt.Execution
	cascade, missingOk bool // CASCADE, IF EXISTS
	cmds               []*pb.Command
	tables             []string // the dropped tables, as named in the cluster state
	temporary          []string
	named              []uint32 // the relations that the statement lists, which need no CASCADE
	seen               map[uint32]bool
	rollups            []*catalog.ViewDefinition // dropped materialized views whose star-tree indexes must be removed
}

var relationKinds = map[pg.ObjectType]string{
	pg.ObjectType_OBJECT_SEQUENCE: "sequence", pg.ObjectType_OBJECT_TABLE: "table", pg.ObjectType_OBJECT_VIEW: "view", pg.ObjectType_OBJECT_MATVIEW: "materialized view",
}

func (x *dropPlan) relation(ctx context.Context, name []string, typ pg.ObjectType) error {
	v, want := syntax.RangeVarOf(name), relationKinds[typ]
	k, err := object.FindRelation(ctx, x.env, v)
	switch {
	case err != nil:
		return err
	case k == nil && x.missingOk:
		x.r.NoticeSkipped(want, v.Relname, false)
		return nil
	case k == nil:
		return sqlerr.New(sqlerr.UndefinedTable, "%s %q does not exist", want, v.Relname)
	}
	is := "table"
	if k.Object != nil {
		is = k.Object.Kind
	}
	if is != want {
		return sqlerr.New(sqlerr.WrongObjectType, "%q is not a %s", v.Relname, want).WithHint("Use DROP %s to remove a %s.", strings.ToUpper(is), is)
	}
	if k.Temporary {
		x.temporary = append(x.temporary, catalog.BaseName(k.Raw))
		_, err := x.dependents(k.ID, "table "+catalog.BaseName(k.Raw))
		return err
	}
	return x.table(k.ID, k.Raw, k.Object)
}

// table adds the commands that drop a relation and all objects that depend on it. o is the
// relation's catalog object, such as a view, or nil for a table.
func (x *dropPlan) table(id uint32, raw string, o *pb.SQLObject) error {
	if x.seen[id] {
		return nil
	}
	what := "table " + raw
	if o != nil {
		what = o.Kind + " " + raw
	}
	dependents, err := x.dependents(id, what)
	if err != nil {
		return err
	}
	x.seen[id] = true
	for _, gone := range append(dependents, o) {
		if d, err := x.env.Catalog().ViewDefinition(gone.GetId()); err == nil && d != nil && d.Rollup != 0 && !d.Empty {
			x.rollups = append(x.rollups, d)
		}
	}
	if o != nil {
		x.cmds = append(x.cmds, dropView(x.env, o)...)
		return nil
	}
	x.cmds, x.tables = append(x.cmds, ddl.DropTable(raw)...), append(x.tables, raw)
	return nil
}

// starTreeCommands returns the commands that remove the star-tree indexes of the dropped
// materialized views, except from tables that are being dropped too.
func (x *dropPlan) starTreeCommands(ctx context.Context) ([]*pb.Command, error) {
	x.rollups = slices.DeleteFunc(x.rollups, func(d *catalog.ViewDefinition) bool { return x.seen[d.Rollup] })
	return rollupCommands(ctx, x.env, x.r, false, x.rollups...)
}

// dependents adds the commands that drop an object's dependents, and returns the dependents. It
// fails if there are dependents but no CASCADE, or if the object is under a legal hold.
func (x *dropPlan) dependents(id uint32, what string) ([]*pb.SQLObject, error) {
	var list []*pb.SQLObject
	for _, d := range x.env.Catalog().Dependents(id) {
		if d.Kind == catalog.KindHold {
			return nil, history.LegalHoldError(d, what)
		}
		if !x.seen[d.Id] {
			list = append(list, d)
			x.seen[d.Id] = true
		}
	}
	if !slices.ContainsFunc(list, func(d *pb.SQLObject) bool { return !slices.Contains(x.named, d.Id) }) {
		for _, d := range list {
			x.cmds = append(x.cmds, dropView(x.env, d)...)
		}
		return list, nil
	}
	cmds, err := dropDependents(x.env, x.r, what, list, x.cascade)
	x.cmds = append(x.cmds, cmds...)
	return list, err
}

func (x *dropPlan) schema(name string) error {
	c := x.env.Catalog()
	if _, known := c.LookupRegnamespace(sqlquote.Ident(name)); !known {
		if x.missingOk {
			x.r.NoticeSkipped("schema", name, false)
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
		if space, _ := schema.SplitSchema(o.Name); space == name && o.Kind != access.KindACL && o.Kind != access.KindPolicy && o.Kind != catalog.KindComment && o.Kind != catalog.KindIndex && (o.Kind != catalog.KindSequence || len(o.Uses) == 0) {
			objects = append(objects, o)
		}
	}
	if n := len(tables) + len(objects); n > 0 && !x.cascade {
		return sqlerr.New(ddl.DependentObjects, "cannot drop schema %s because other objects depend on it", name).
			WithDetail("The schema contains %d tables, views or functions.", n).WithHint("Use DROP ... CASCADE to drop the dependent objects too.")
	}
	for _, o := range objects {
		if err := x.table(o.Id, o.Name, o); err != nil {
			return err
		}
	}
	for _, raw := range tables {
		_, table := schema.SplitSchema(raw)
		k, err := c.Find(context.Background(), nil, name, table)
		if err != nil || k == nil {
			return err
		}
		x.r.Notice("NOTICE", sqlerr.SuccessfulCompletion, "drop cascades to table "+raw)
		if err := x.table(k.ID, raw, nil); err != nil {
			return err
		}
	}
	if o := c.ObjectNamed(catalog.KindSchema, name); o != nil && !x.seen[o.Id] {
		x.cmds = append(x.cmds, ddl.DropObject(o))
	}
	return nil
}

func (x *dropPlan) function(f *pg.ObjectWithArgs) error {
	o, err := object.FindFunction(x.env, f)
	if err != nil && x.missingOk && sqlerr.Code(err) == sqlerr.UndefinedFunction {
		x.r.NoticeSkipped("function", strings.Join(syntax.StringValues(f.Objname), "."), false)
		return nil
	}
	if err != nil {
		return err
	}
	return x.table(o.Id, o.Name, o)
}

func (x *dropPlan) index(ctx context.Context, name []string) error {
	v := syntax.RangeVarOf(name)
	if x.env.Txn.DropTemporaryIndex(v) {
		return nil
	}
	o := indexNamed(x.env, v.Schemaname, v.Relname)
	switch {
	case o != nil:
		return dropIndex(ctx, x.env, x.r, o)
	case x.missingOk:
		x.r.NoticeSkipped("index", v.Relname, false)
		return nil
	}
	return sqlerr.New(sqlerr.UndefinedObject, "index %q does not exist", v.Relname).
		WithHint("To remove an index defined in the table config, use ALTER TABLE … SET (inverted = …).")
}

// references drops the foreign keys that reference dropped tables, or fails without CASCADE.
func (x *dropPlan) references() error {
	edited := map[uint32]bool{}
	for _, raw := range x.tables {
		for _, ref := range x.env.Catalog().Referring(raw) {
			if slices.Contains(x.tables, ref.Table.Name) || edited[ref.Table.ID] {
				continue
			}
			what := "constraint " + ref.Key.Name + " on table " + ref.Table.Name
			if !x.cascade {
				return sqlerr.New(ddl.DependentObjects, "cannot drop table %s because other objects depend on it", raw).
					WithDetail("%s depends on table %s", what, raw).WithHint("Use DROP ... CASCADE to drop the dependent objects too.")
			}
			x.r.Notice("NOTICE", sqlerr.SuccessfulCompletion, "drop cascades to "+what)
			edited[ref.Table.ID] = true
			cmd, err := object.EditCommand(x.env, x.r, x.env.Catalog().ByID(ref.Table.ID), func(t *ddl.Table) error {
				t.Schema.ForeignKeys = slices.DeleteFunc(t.Schema.ForeignKeys, func(f schema.ForeignKey) bool { return slices.Contains(x.tables, f.Table) })
				return nil
			})
			if err != nil {
				return err
			}
			x.cmds = append(x.cmds, cmd)
		}
	}
	return nil
}

// dropOwned executes DROP OWNED. It requires an administrator, because a role could otherwise
// remove itself from the policies that restrict it.
func dropOwned(ctx context.Context, env *stmt.Env, r *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "DROP OWNED"
	n := p.Parsed.Node.GetDropOwnedStmt()
	roles, err := grant.OwnedBy(env, n.Roles)
	if err = cmp.Or(err, env.Authz.Require(access.Administer)); err != nil {
		return tag, err
	}
	x := dropPlan{env: env, r: r, cascade: n.Behavior == pg.DropBehavior_DROP_CASCADE, seen: map[uint32]bool{}}
	edits := grant.NewACLEdits(env)
	var owned []uint32
	for o, acl := range env.Authz.Rights().Model().ACLs() {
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
		if err := x.object(id); err != nil {
			return tag, err
		}
	}
	cmds, err := grant.PoliciesWithout(env, roles)
	if err == nil {
		err = x.references()
	}
	if err != nil {
		return tag, err
	}
	trees, err := x.starTreeCommands(ctx)
	if err != nil {
		return tag, err
	}
	return tag, edits.Apply(ctx, r, slices.Concat(cmds, x.cmds, trees)...)
}

// object adds the commands that drop the object with the given ID. It skips a sequence that is
// owned by a table, because dropping the table drops the sequence.
func (x *dropPlan) object(id uint32) error {
	o, k := x.env.Catalog().Object(id), x.env.Catalog().ByID(id)
	switch {
	case o.GetKind() == catalog.KindSequence && len(o.Uses) > 0:
	case k != nil:
		return x.table(k.ID, k.Raw, k.Object)
	case o.GetKind() == catalog.KindSchema:
		return x.schema(o.Name)
	case o != nil:
		return x.table(o.Id, o.Name, o)
	}
	return nil
}

// dropDependents returns the commands that drop the given dependent objects. If the statement has
// no CASCADE (the argument yes is false), any dependent object is an error.
func dropDependents(env *stmt.Env, r *stmt.Execution, what string, dependents []*pb.SQLObject, yes bool) ([]*pb.Command, error) {
	var cmds []*pb.Command
	var names string
	for _, o := range dependents {
		cmds = append(cmds, dropView(env, o)...)
		names += o.Kind + " " + o.Name + " depends on " + what + "\n"
		if yes {
			r.Notice("NOTICE", sqlerr.SuccessfulCompletion, "drop cascades to "+o.Kind+" "+o.Name)
		}
	}
	if len(dependents) == 0 || yes {
		return cmds, nil
	}
	return nil, sqlerr.New(ddl.DependentObjects, "cannot drop %s because other objects depend on it", what).WithDetail("%s", names[:len(names)-1]).
		WithHint("Use DROP ... CASCADE to drop the dependent objects too.")
}

// dropView returns the commands that drop an object and, for a materialized view, its storage
// table.
func dropView(env *stmt.Env, o *pb.SQLObject) []*pb.Command {
	cmds := []*pb.Command{ddl.DropObject(o)}
	if k := env.Catalog().ByID(o.Id); k != nil && k.Store != nil {
		cmds = append(cmds, ddl.DropTable(k.Store.Name)...)
	}
	return cmds
}
