package session

import (
	"context"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// dropObjects carries out DROP: all that it names, or nothing.
func dropObjects(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
	d := p.Parsed.Node.GetDropStmt()
	what := objectTypeName(d.RemoveType)
	tag := "DROP " + what
	x := dropPlan{env: env, r: r, cascade: d.Behavior == pg.DropBehavior_DROP_CASCADE, missingOk: d.MissingOk, seen: map[uint32]bool{}}
	for _, n := range d.Objects {
		var err error
		switch d.RemoveType {
		case pg.ObjectType_OBJECT_TABLE, pg.ObjectType_OBJECT_VIEW, pg.ObjectType_OBJECT_MATVIEW, pg.ObjectType_OBJECT_SEQUENCE:
			err = x.relation(ctx, nameParts(n), d.RemoveType)
		case pg.ObjectType_OBJECT_SCHEMA:
			err = x.schema(nameParts(n)[0])
		case pg.ObjectType_OBJECT_FUNCTION:
			err = x.function(n.GetObjectWithArgs())
		case pg.ObjectType_OBJECT_INDEX:
			err = x.index(ctx, nameParts(n))
		case pg.ObjectType_OBJECT_POLICY:
			parts := nameParts(n)
			var cmd *pb.Command
			if cmd, err = policyToDrop(ctx, env, r, rangeVarOf(parts[:len(parts)-1]), "policy", parts[len(parts)-1], d.MissingOk); cmd != nil {
				x.cmds = append(x.cmds, cmd)
			}
		default:
			if !d.MissingOk {
				return tag, sqlerr.New(sqlerr.UndefinedObject, "%s %q does not exist", strings.ToLower(what), strings.Join(nameParts(n), "."))
			}
			r.noticeSkipped(strings.ToLower(what), strings.Join(nameParts(n), "."), false)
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
		env.txn.saveTemps()
	}
	for _, name := range x.temporary {
		env.txn.temps.drop(name)
	}
	x.rollups = slices.DeleteFunc(x.rollups, func(d *catalog.Defined) bool { return x.seen[d.Rollup] }) // the table goes itself
	trees, err := rollupCommands(ctx, env, r, false, x.rollups...)
	if err != nil {
		return tag, err
	}
	return tag, applyCommands(ctx, env, r, dependentObjects, append(x.cmds, trees...)...)
}

// dropPlan gathers what a DROP does.
type dropPlan struct {
	env                *Env
	r                  *Execution
	cascade, missingOk bool // CASCADE, IF EXISTS
	cmds               []*pb.Command
	tables             []string // that go, by their raw names
	temporary          []string
	seen               map[uint32]bool
	rollups            []*catalog.Defined // whose trees segments need not keep any more
}

var relationKinds = map[pg.ObjectType]string{
	pg.ObjectType_OBJECT_SEQUENCE: "sequence", pg.ObjectType_OBJECT_TABLE: "table", pg.ObjectType_OBJECT_VIEW: "view", pg.ObjectType_OBJECT_MATVIEW: "materialized view",
}

func (x *dropPlan) relation(ctx context.Context, name []string, typ pg.ObjectType) error {
	v, want := rangeVarOf(name), relationKinds[typ]
	k, err := findRelation(ctx, x.env, v)
	switch {
	case err != nil:
		return err
	case k == nil && x.missingOk:
		x.r.noticeSkipped(want, v.Relname, false)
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
		x.temporary = append(x.temporary, baseName(k.Raw))
		_, err := x.dependents(k.ID, "table "+baseName(k.Raw))
		return err
	}
	return x.table(k.ID, k.Raw, k.Object)
}

// table drops a table or an object with all that depends on it.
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
		if d, err := x.env.catalog().Defined(gone.GetId()); err == nil && d != nil && d.Rollup != 0 && !d.Empty {
			x.rollups = append(x.rollups, d)
		}
	}
	if o != nil {
		x.cmds = append(x.cmds, dropView(x.env, o)...)
		return nil
	}
	x.cmds, x.tables = append(x.cmds, DropTable(raw)...), append(x.tables, raw)
	return nil
}

// dependents drops what cannot be without a table or an object, and returns it.
func (x *dropPlan) dependents(id uint32, what string) ([]*pb.SQLObject, error) {
	var list []*pb.SQLObject
	for _, d := range x.env.catalog().Dependents(id) {
		if d.Kind == catalog.KindHold {
			return nil, legalHoldError(d, what)
		}
		if !x.seen[d.Id] {
			list = append(list, d)
			x.seen[d.Id] = true
		}
	}
	cmds, err := dropDependents(x.env, x.r, what, list, x.cascade)
	x.cmds = append(x.cmds, cmds...)
	return list, err
}

func (x *dropPlan) schema(name string) error {
	c := x.env.catalog()
	if _, known := c.LookupRegnamespace(quoteIdent(name)); !known {
		if x.missingOk {
			x.r.noticeSkipped("schema", name, false)
			return nil
		}
		return sqlerr.New(sqlerr.InvalidSchemaName, "schema %q does not exist", name)
	}
	if isSystemSchema(name) || name == schema.PublicSchema {
		return sqlerr.New(dependentObjects, "cannot drop schema %s because it is required by the database system", name)
	}
	tables := c.TableNames(name)
	var objects []*pb.SQLObject
	for _, o := range c.Objects() {
		if space, _ := schema.SplitSchema(o.Name); space == name && o.Kind != access.KindACL && o.Kind != access.KindPolicy && o.Kind != catalog.KindComment && o.Kind != catalog.KindIndex && (o.Kind != catalog.KindSequence || len(o.Uses) == 0) {
			objects = append(objects, o)
		}
	}
	if n := len(tables) + len(objects); n > 0 && !x.cascade {
		return sqlerr.New(dependentObjects, "cannot drop schema %s because other objects depend on it", name).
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
		x.r.notice("NOTICE", sqlerr.SuccessfulCompletion, "drop cascades to table "+raw)
		if err := x.table(k.ID, raw, nil); err != nil {
			return err
		}
	}
	if o := c.ObjectNamed(catalog.KindSchema, name); o != nil && !x.seen[o.Id] {
		x.cmds = append(x.cmds, dropObject(o))
	}
	return nil
}

func (x *dropPlan) function(f *pg.ObjectWithArgs) error {
	o, err := findFunction(x.env, f)
	if err != nil && x.missingOk && sqlerr.Code(err) == sqlerr.UndefinedFunction {
		x.r.noticeSkipped("function", strings.Join(stringValues(f.Objname), "."), false)
		return nil
	}
	if err != nil {
		return err
	}
	return x.table(o.Id, o.Name, o)
}

func (x *dropPlan) index(ctx context.Context, name []string) error {
	v := rangeVarOf(name)
	if x.env.txn.dropTemporaryIndex(v) {
		return nil
	}
	o := indexNamed(x.env, v.Schemaname, v.Relname)
	switch {
	case o != nil:
		return dropIndex(ctx, x.env, x.r, o)
	case x.missingOk:
		x.r.noticeSkipped("index", v.Relname, false)
		return nil
	}
	return sqlerr.New(sqlerr.UndefinedObject, "index %q does not exist", v.Relname).
		WithHint("To remove an index defined in the table config, use ALTER TABLE … SET (inverted = …).")
}
