package session

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// putObject makes an object of the cluster's state.
func putObject(ctx context.Context, env *Env, r *Execution, kind string, at Name, definition any, uses []uint32, whenTaken string) error {
	return replaceObject(ctx, env, r, &pb.SQLObject{Kind: kind, Name: at.raw, Uses: uses, Owner: env.authz.User}, definition, whenTaken)
}

// replaceObject makes an object, or changes the one with its id and version.
func replaceObject(ctx context.Context, env *Env, r *Execution, o *pb.SQLObject, definition any, whenTaken string) error {
	cmd, err := putObjectCommand(o, definition)
	if err != nil {
		return err
	}
	return applyCommands(ctx, env, r, whenTaken, cmd)
}

// putObjectCommand makes an object, or changes the one with its id and version.
func putObjectCommand(o *pb.SQLObject, definition any) (*pb.Command, error) {
	b, err := json.Marshal(definition)
	o.Definition = b
	return &pb.Command{Body: &pb.Command_PutObject{PutObject: &pb.PutObject{Object: o, ExpectedVersion: o.Version}}}, err
}

// copyObject is an object under a name, to be changed.
func copyObject(o *pb.SQLObject, name string) *pb.SQLObject {
	return &pb.SQLObject{Id: o.Id, Version: o.Version, Kind: o.Kind, Name: name, Uses: o.Uses, Owner: o.Owner, CreatedMicros: o.CreatedMicros}
}

// createSchema carries out CREATE SCHEMA.
func createSchema(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
	const tag = "CREATE SCHEMA"
	c := p.Parsed.Node.GetCreateSchemaStmt()
	name := c.Schemaname
	if name == "" {
		name = c.Authrole.GetRolename()
	}
	if len(c.SchemaElts) > 0 {
		return tag, sqlerr.Unsupported("CREATE SCHEMA with schema elements")
	}
	if _, known := env.catalog().LookupRegnamespace(quoteIdent(name)); known {
		if c.IfNotExists {
			r.notice("NOTICE", duplicateSchema, `schema "`+name+`" already exists, skipping`)
			return tag, nil
		}
		return tag, sqlerr.New(duplicateSchema, "schema %q already exists", name)
	}
	if err := schema.CheckTableName(name); err != nil || isSystemSchema(name) || strings.Contains(name, ".") {
		return tag, sqlerr.New("42939", "unacceptable schema name %q", name)
	}
	create := func() error {
		return putObject(ctx, env, r, catalog.KindSchema, Name{raw: name}, catalog.Definition{}, nil, duplicateSchema)
	}
	if c.Authrole == nil {
		return tag, create()
	}
	return tag, env.txn.atomically(ctx, func() error {
		if err := create(); err != nil {
			return err
		}
		return changeOwner(ctx, env, r, env.authz.rights().Model().Schema(name), c.Authrole)
	})
}

// renameObject carries out ALTER … RENAME.
func renameObject(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
	n := p.Parsed.Node.GetRenameStmt()
	tag := "ALTER " + objectTypeName(n.RenameType)
	if n.RenameType == pg.ObjectType_OBJECT_COLUMN {
		tag = "ALTER " + objectTypeName(n.RelationType)
	}
	switch n.RenameType {
	case pg.ObjectType_OBJECT_TABLE, pg.ObjectType_OBJECT_VIEW, pg.ObjectType_OBJECT_MATVIEW, pg.ObjectType_OBJECT_COLUMN, pg.ObjectType_OBJECT_SEQUENCE:
	case pg.ObjectType_OBJECT_TABCONSTRAINT:
		return tag, renameConstraint(ctx, env, r, n)
	case pg.ObjectType_OBJECT_INDEX:
		return tag, renameIndex(ctx, env, r, n)
	case pg.ObjectType_OBJECT_POLICY:
		return tag, renamePolicy(ctx, env, r, n)
	default:
		return tag, sqlerr.Unsupported("renaming this kind of object")
	}
	k, err := findOrSkip(ctx, env, r, n.Relation, n.MissingOk)
	if k == nil && err == nil {
		return tag, nil
	}
	switch {
	case err != nil:
		return tag, err
	case k.Temporary:
		return tag, renameTemporary(env, k.Raw, n)
	case n.RenameType != pg.ObjectType_OBJECT_COLUMN:
		space, _ := schema.SplitSchema(k.Raw)
		return tag, renameRelation(ctx, env, r, k, schema.JoinSchema(space, n.Newname), n.Newname)
	case k.Object != nil:
		return tag, renameViewColumn(ctx, env, r, k, n)
	}
	cmd, err := editCommand(env, r, k, func(t *ddl.Table) error { return t.RenameColumn(n.Subname, n.Newname) })
	if err != nil || cmd == nil {
		return tag, err
	}
	others, err := editReferencingKeys(env, r, k.Raw, func(f *schema.ForeignKey) {
		f.Keys = slices.Clone(f.Keys)
		if i := slices.Index(f.Keys, n.Subname); i >= 0 {
			f.Keys[i] = n.Newname
		}
	})
	if err != nil {
		return tag, err
	}
	return tag, applyCommands(ctx, env, r, sqlerr.SerializationFailure, append(others, cmd)...)
}

// renameConstraint gives a constraint another name.
func renameConstraint(ctx context.Context, env *Env, r *Execution, n *pg.RenameStmt) error {
	k, err := findOrSkip(ctx, env, r, n.Relation, n.MissingOk)
	if k == nil || err != nil {
		return err
	}
	if k.Table == nil {
		return sqlerr.New(sqlerr.WrongObjectType, "%q is not a table", n.Relation.Relname)
	}
	return editTable(ctx, env, r, k, func(t *ddl.Table) error {
		if ok, err := t.RenameConstraint(n.Subname, n.Newname); ok || err != nil {
			return err
		}
		return sqlerr.New(sqlerr.UndefinedObject, "constraint %q for table %q does not exist", n.Subname, n.Relation.Relname)
	})
}

// objectTypeName is how statements call a kind of object.
func objectTypeName(t pg.ObjectType) string {
	switch t {
	case pg.ObjectType_OBJECT_MATVIEW:
		return "MATERIALIZED VIEW"
	case pg.ObjectType_OBJECT_TABCONSTRAINT:
		return "TABLE"
	}
	return strings.TrimPrefix(t.String(), "OBJECT_")
}

// renameViewColumn gives a column of a view another name, which what depends on the view does
// not know.
func renameViewColumn(ctx context.Context, env *Env, r *Execution, k *catalog.Known, n *pg.RenameStmt) error {
	d, err := env.catalog().Defined(k.ID)
	if err != nil {
		return err
	}
	at := -1
	next := d.Definition
	next.Columns = slices.Clone(next.Columns)
	for i, c := range next.Columns {
		switch c.Name {
		case n.Subname:
			at = i
		case n.Newname:
			return sqlerr.New(sqlerr.DuplicateColumn, "column %q of relation %q already exists", n.Newname, n.Relation.Relname)
		}
	}
	if at < 0 {
		return sqlerr.New(sqlerr.UndefinedColumn, "column %q does not exist", n.Subname)
	}
	var details []string
	for _, o := range env.catalog().Dependents(k.ID) {
		details = append(details, o.Kind+" "+o.Name+" depends on view "+k.Raw)
	}
	if len(details) > 0 {
		return sqlerr.New(dependentObjects, "cannot rename column %q of view %q because other objects depend on the view", n.Subname, k.Raw).
			WithDetail("%s", strings.Join(details, "\n")).WithHint("Drop the dependent objects, rename the column, and recreate them.")
	}
	next.Columns[at].Name = n.Newname
	put, err := putObjectCommand(copyObject(k.Object, k.Object.Name), next)
	if err != nil || k.Store == nil {
		return errors.Join(err, applyCommands(ctx, env, r, sqlerr.SerializationFailure, put))
	}
	store, err := editCommand(env, r, &catalog.Known{ID: k.Store.ID, Table: k.Store}, func(t *ddl.Table) error { return t.RenameColumn(n.Subname, n.Newname) })
	if err != nil {
		return err
	}
	return applyCommands(ctx, env, r, sqlerr.SerializationFailure, store, put)
}

// moveToSchema carries out ALTER … SET SCHEMA.
func moveToSchema(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
	n := p.Parsed.Node.GetAlterObjectSchemaStmt()
	tag := "ALTER " + objectTypeName(n.ObjectType)
	if n.Relation == nil {
		return tag, sqlerr.Unsupported("SET SCHEMA for this kind of object")
	}
	k, err := findOrSkip(ctx, env, r, n.Relation, n.MissingOk)
	if k == nil && err == nil {
		return tag, nil
	}
	if err != nil {
		return tag, err
	}
	if k.ID >= firstTempID {
		return tag, sqlerr.Unsupported("moving a temporary relation to another schema")
	}
	_, name := schema.SplitSchema(k.Raw)
	at, err := resolveNewName(env, n.Newschema, name, -1)
	if err != nil {
		return tag, err
	}
	return tag, renameRelation(ctx, env, r, k, at.raw, name)
}

// renameRelation gives a table or view another raw name.
func renameRelation(ctx context.Context, env *Env, r *Execution, k *catalog.Known, raw, name string) error {
	if err := schema.CheckTableName(raw); err != nil || strings.Contains(name, ".") {
		return sqlerr.New(invalidTableName, "invalid name %q: %v", name, err)
	}
	if raw == k.Raw {
		return nil
	}
	space, _ := schema.SplitSchema(raw)
	if space == "" {
		space = schema.PublicSchema
	}
	if other, err := env.catalog().Find(ctx, nil, space, name); err != nil {
		return err
	} else if other != nil && other.ID != k.ID {
		return sqlerr.New(sqlerr.DuplicateTable, "relation %q already exists", name)
	}
	if k.Object != nil {
		if err := checkRenamable(env, k.Object); err != nil {
			return err
		}
		return replaceObject(ctx, env, r, copyObject(k.Object, raw), json.RawMessage(k.Object.Definition), sqlerr.DuplicateTable)
	}
	others, err := editReferencingKeys(env, r, k.Raw, func(f *schema.ForeignKey) { f.Table = raw })
	if err != nil {
		return err
	}
	return applyCommands(ctx, env, r, sqlerr.DuplicateTable, append(others, renameTableCommand(k.ID, k.Table.Version, raw))...)
}

func renameIndex(ctx context.Context, env *Env, r *Execution, n *pg.RenameStmt) error {
	o := indexNamed(env, n.Relation.Schemaname, n.Relation.Relname)
	if o == nil {
		if n.MissingOk {
			r.noticeSkipped("relation", n.Relation.Relname, false)
			return nil
		}
		return sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", n.Relation.Relname)
	}
	space, old := schema.SplitSchema(o.Name)
	return env.txn.atomically(ctx, func() error {
		if k := env.catalog().ByID(o.Uses[0]); k != nil && k.Table != nil { // a unique one is a key of the table
			err := editTable(ctx, env, r, k, func(t *ddl.Table) error { _, err := t.RenameConstraint(old, n.Newname); return err })
			if err != nil {
				return err
			}
		}
		return replaceObject(ctx, env, r, copyObject(o, schema.JoinSchema(space, n.Newname)), json.RawMessage(o.Definition), sqlerr.DuplicateTable)
	})
}

// indexNamed finds an index by its name.
func indexNamed(env *Env, schemaName, name string) *pb.SQLObject {
	spaces := []string{schemaName}
	if schemaName == "" {
		spaces = append(env.settings.searchPath(), schema.PublicSchema)
	}
	for _, space := range spaces {
		if o := env.catalog().ObjectNamed(catalog.KindIndex, schema.JoinSchema(space, name)); o != nil {
			return o
		}
	}
	return nil
}

// setComment carries out COMMENT ON.
func setComment(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
	const tag = "COMMENT"
	c := p.Parsed.Node.GetCommentStmt()
	about, column, err := commentTarget(ctx, env, c)
	if err != nil {
		return tag, err
	}
	if about == 0 {
		r.notice("NOTICE", sqlerr.SuccessfulCompletion, "comments on this kind of object are not stored")
		return tag, nil
	}
	raw := itoa(about) + "." + itoa(column)
	old := env.catalog().ObjectNamed(catalog.KindComment, raw)
	if c.Comment == "" {
		if old == nil {
			return tag, nil
		}
		return tag, applyCommands(ctx, env, r, sqlerr.SerializationFailure, dropObject(old))
	}
	next := &pb.SQLObject{Id: old.GetId(), Version: old.GetVersion(), Kind: catalog.KindComment, Name: raw, Uses: []uint32{about}, Owner: env.authz.User}
	return tag, replaceObject(ctx, env, r, next, catalog.Definition{Table: about, Column: column, Text: c.Comment}, sqlerr.SerializationFailure)
}

// commentTarget returns what a comment is about: the id of a table or object, 0 for what keeps
// none, and that of a column.
func commentTarget(ctx context.Context, env *Env, c *pg.CommentStmt) (about, column uint32, err error) {
	parts := nameParts(c.Object)
	switch c.Objtype {
	case pg.ObjectType_OBJECT_TABLE, pg.ObjectType_OBJECT_VIEW, pg.ObjectType_OBJECT_MATVIEW, pg.ObjectType_OBJECT_SEQUENCE:
		k, err := requireRelation(ctx, env, rangeVarOf(parts))
		if err != nil || k.ID >= firstTempID {
			return 0, 0, err
		}
		return k.ID, 0, nil
	case pg.ObjectType_OBJECT_COLUMN:
		k, err := requireRelation(ctx, env, rangeVarOf(parts[:len(parts)-1]))
		if err != nil || k.ID >= firstTempID {
			return 0, 0, err
		}
		name := parts[len(parts)-1]
		t := env.catalog().Columns(k)
		i := t.Schema.Index(name)
		if i < 0 {
			i, _ = t.Schema.Lookup(name, false)
		}
		if i < 0 {
			return 0, 0, sqlerr.New(sqlerr.UndefinedColumn, "column %q of relation %q does not exist", name, parts[len(parts)-2])
		}
		return k.ID, t.Schema.Fields[i].ID, nil
	case pg.ObjectType_OBJECT_SCHEMA:
		name := parts[len(parts)-1]
		if _, ok := env.catalog().LookupRegnamespace(quoteIdent(name)); !ok {
			return 0, 0, sqlerr.New(sqlerr.InvalidSchemaName, "schema %q does not exist", name)
		}
		return env.catalog().ObjectNamed(catalog.KindSchema, name).GetId(), 0, nil
	case pg.ObjectType_OBJECT_FUNCTION:
		o, err := findFunction(env, c.Object.GetObjectWithArgs())
		return o.GetId(), 0, err
	case pg.ObjectType_OBJECT_INDEX:
		o := indexNamed(env, "", parts[len(parts)-1])
		if o == nil {
			return 0, 0, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", parts[len(parts)-1])
		}
		return o.Id, 0, nil
	}
	return 0, 0, nil
}

// nameParts reads a name that the grammar gives as a list or a lone text.
func nameParts(n *pg.Node) []string {
	if s := n.GetString_(); s != nil {
		return []string{s.Sval}
	}
	if t := n.GetTypeName(); t != nil {
		return stringValues(t.Names)
	}
	return stringValues(n.GetList().GetItems())
}

func stringValues(list []*pg.Node) []string {
	out := make([]string, len(list))
	for i, n := range list {
		out[i] = n.GetString_().GetSval()
	}
	return out
}

func rangeVarOf(parts []string) *pg.RangeVar {
	v := &pg.RangeVar{Relname: parts[len(parts)-1], Location: -1}
	if len(parts) > 1 {
		v.Schemaname = parts[len(parts)-2]
	}
	return v
}
