package define

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/grant"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// renameObject executes ALTER … RENAME.
func renameObject(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	n := p.Parsed.Node.GetRenameStmt()
	tag := "ALTER " + syntax.ObjectTypeName(n.RenameType)
	if n.RenameType == pg.ObjectType_OBJECT_COLUMN {
		tag = "ALTER " + syntax.ObjectTypeName(n.RelationType)
	}
	switch n.RenameType {
	case pg.ObjectType_OBJECT_TABLE, pg.ObjectType_OBJECT_VIEW, pg.ObjectType_OBJECT_MATVIEW, pg.ObjectType_OBJECT_COLUMN, pg.ObjectType_OBJECT_SEQUENCE:
	case pg.ObjectType_OBJECT_TABCONSTRAINT:
		return tag, renameConstraint(ctx, env, ex, n)
	case pg.ObjectType_OBJECT_INDEX:
		return tag, renameIndex(ctx, env, ex, n)
	case pg.ObjectType_OBJECT_POLICY:
		return tag, grant.RenamePolicy(ctx, env, ex, n)
	default:
		return tag, sqlerr.Unsupported("renaming this kind of object")
	}
	rel, err := object.FindOrSkip(ctx, env, ex, n.Relation, n.MissingOk)
	if rel == nil || err != nil {
		return tag, err
	}
	if n.RenameType != pg.ObjectType_OBJECT_COLUMN { // PostgreSQL ignores the kind in RENAME COLUMN
		err = object.CheckAlteredKind(rel, n.RenameType)
	}
	switch {
	case err != nil:
		return tag, err
	case rel.Temporary:
		return tag, renameTemporary(env, rel.Raw, n)
	case n.RenameType != pg.ObjectType_OBJECT_COLUMN:
		space, _ := schema.SplitSchema(rel.Raw)
		return tag, renameRelation(ctx, env, ex, rel, schema.JoinSchema(space, n.Newname), n.Newname)
	case rel.Object.GetKind() == catalog.KindSequence:
		return tag, sqlerr.New(sqlerr.WrongObjectType, "cannot rename the columns of sequence %q", n.Relation.Relname)
	case rel.Object != nil:
		return tag, renameViewColumn(ctx, env, ex, rel, n)
	}
	cmd, err := object.EditCommand(env, ex, rel, func(t *ddl.Table) error { return t.RenameColumn(n.Subname, n.Newname) })
	if err != nil || cmd == nil {
		return tag, err
	}
	others, err := editReferencingKeys(env, ex, rel.Raw, func(f *schema.ForeignKey) {
		f.Keys = slices.Clone(f.Keys)
		if i := slices.Index(f.Keys, n.Subname); i >= 0 {
			f.Keys[i] = n.Newname
		}
	})
	if err != nil {
		return tag, err
	}
	return tag, object.Apply(ctx, env, ex, sqlerr.SerializationFailure, append(others, cmd)...)
}

func renameConstraint(ctx context.Context, env *stmt.Env, ex *stmt.Execution, n *pg.RenameStmt) error {
	rel, err := object.FindOrSkip(ctx, env, ex, n.Relation, n.MissingOk)
	if rel == nil || err != nil {
		return err
	}
	if rel.Table == nil {
		return sqlerr.New(sqlerr.WrongObjectType, "%q is not a table", n.Relation.Relname)
	}
	space, _ := schema.SplitSchema(rel.Raw)
	if slices.Contains(keyNames(rel.Table), n.Subname) && isNameTaken(env, space, n.Newname) {
		return ddl.DuplicateRelationError(n.Newname)
	}
	return object.EditTable(ctx, env, ex, rel, func(t *ddl.Table) error {
		if ok, err := t.RenameConstraint(n.Subname, n.Newname); ok || err != nil {
			return err
		}
		return sqlerr.New(sqlerr.UndefinedObject, "constraint %q for table %q does not exist", n.Subname, n.Relation.Relname)
	})
}

// renameViewColumn renames a column of a view. It fails if the view has dependents, because their
// SQL would keep the old name.
func renameViewColumn(ctx context.Context, env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, n *pg.RenameStmt) error {
	d, err := env.Catalog().DefinitionOf(rel)
	if err != nil {
		return err
	}
	at := -1
	next := d.Definition
	next.Columns = slices.Clone(next.Columns)
	for i, c := range next.Columns {
		switch c.Name {
		case n.Newname:
			return sqlerr.New(sqlerr.DuplicateColumn, "column %q of relation %q already exists", n.Newname, n.Relation.Relname)
		case n.Subname:
			at = i
		}
	}
	if at < 0 {
		return sqlerr.New(sqlerr.UndefinedColumn, "column %q does not exist", n.Subname)
	}
	var details []string
	for _, o := range env.Catalog().Dependents(rel.ID) {
		details = append(details, o.Kind+" "+o.Name+" depends on view "+rel.Raw)
	}
	if len(details) > 0 {
		return sqlerr.New(ddl.DependentObjects, "cannot rename column %q of view %q because other objects depend on the view", n.Subname, rel.Raw).
			WithDetail("%s", strings.Join(details, "\n")).WithHint("Drop the dependent objects, rename the column, and recreate them.")
	}
	next.Columns[at].Name, next.Named = n.Newname, true
	put, err := ddl.PutObjectCommand(ddl.CopyObject(rel.Object, rel.Object.Name), next)
	if err != nil {
		return err
	}
	if rel.Store == nil || rel.Store.Schema.Index(n.Subname) < 0 { // frozen groups have only the keys
		return object.Apply(ctx, env, ex, sqlerr.SerializationFailure, put)
	}
	store, err := object.EditCommand(env, ex, rel.Storage(), func(t *ddl.Table) error { return t.RenameColumn(n.Subname, n.Newname) })
	if err != nil {
		return err
	}
	return object.Apply(ctx, env, ex, sqlerr.SerializationFailure, store, put)
}

// moveToSchema executes ALTER … SET SCHEMA.
func moveToSchema(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	n := p.Parsed.Node.GetAlterObjectSchemaStmt()
	tag := "ALTER " + syntax.ObjectTypeName(n.ObjectType)
	if n.Relation == nil {
		return tag, sqlerr.Unsupported("SET SCHEMA for this kind of object")
	}
	rel, err := object.FindOrSkip(ctx, env, ex, n.Relation, n.MissingOk)
	if rel == nil || err != nil {
		return tag, err
	}
	if err := object.CheckAlteredKind(rel, n.ObjectType); err != nil {
		return tag, err
	}
	if rel.ID >= catalog.FirstTempID {
		return tag, sqlerr.Unsupported("moving a temporary relation to another schema")
	}
	_, name := schema.SplitSchema(rel.Raw)
	at, err := object.ResolveNewName(env, n.Newschema, name, -1)
	if err != nil {
		return tag, err
	}
	return tag, env.Txn.Atomically(ctx, func() error {
		if err := renameRelation(ctx, env, ex, rel, at.Raw, name); err != nil || rel.Table == nil {
			return err
		}
		return moveSequences(ctx, env, ex, rel.Table, at.Schema)
	})
}

// moveSequences moves the sequences that a table owns to the table's new schema, as PostgreSQL does.
func moveSequences(ctx context.Context, env *stmt.Env, ex *stmt.Execution, t *schema.Table, space string) error {
	for i := range t.Schema.Fields {
		for _, seq := range env.Catalog().SequencesOf(t.ID, t.Schema.Fields[i].ID) {
			rel, name := &catalog.ResolvedRelation{ID: seq.Object.Id, Raw: seq.Object.Name, Object: seq.Object}, catalog.BaseName(seq.Object.Name)
			if err := renameRelation(ctx, env, ex, rel, schema.JoinSchema(space, name), name); err != nil {
				return err
			}
		}
	}
	return nil
}

// renameRelation renames a relation or moves it to another schema.
func renameRelation(ctx context.Context, env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, raw, name string) error {
	if err := object.CheckName(raw, name); err != nil {
		return err
	}
	if raw == rel.Raw {
		return nil
	}
	space, _ := schema.SplitSchema(raw)
	if space == "" {
		space = schema.PublicSchema
	}
	if other, err := env.Catalog().Find(ctx, nil, space, name); err != nil {
		return err
	} else if other != nil && other.ID != rel.ID || env.Catalog().TableOfIndex(space, name) != 0 {
		return ddl.DuplicateRelationError(name)
	}
	indexes, err := moveIndexes(env, rel, space)
	if err != nil {
		return err
	}
	if rel.Object != nil {
		users, err := renameInExpressions(env, ex, rel.Object, raw)
		if err != nil {
			return err
		}
		put, err := ddl.PutObjectCommand(ddl.CopyObject(rel.Object, raw), json.RawMessage(rel.Object.Definition))
		if err != nil {
			return err
		}
		cmds := slices.Concat(users, indexes, []*pb.Command{put})
		if rel.Store != nil {
			cmds = append(cmds, ddl.RenameTableCommand(rel.Store.ID, rel.Store.Version, raw))
		}
		return object.Apply(ctx, env, ex, sqlerr.DuplicateTable, cmds...)
	}
	others, err := editReferencingKeys(env, ex, rel.Raw, func(f *schema.ForeignKey) { f.Table = raw })
	if err != nil {
		return err
	}
	others = append(others, indexes...)
	return object.Apply(ctx, env, ex, sqlerr.DuplicateTable, append(others, ddl.RenameTableCommand(rel.Table.ID, rel.Table.Version, raw))...)
}

// moveIndexes returns the commands that move the indexes of a relation to a schema, if the relation is
// not there yet. It fails if one of their names is taken there.
func moveIndexes(env *stmt.Env, rel *catalog.ResolvedRelation, space string) (cmds []*pb.Command, err error) {
	table := cmp.Or(rel.Store, rel.Table)
	if table == nil || schema.JoinSchema(space, catalog.BaseName(rel.Raw)) == rel.Raw {
		return nil, nil
	}
	names := keyNames(table)
	for o := range indexesOf(env, table.ID) {
		name := catalog.BaseName(o.Name)
		put, err := ddl.PutObjectCommand(ddl.CopyObject(o, schema.JoinSchema(space, name)), json.RawMessage(o.Definition))
		if err != nil {
			return nil, err
		}
		names, cmds = append(names, name), append(cmds, put)
	}
	for _, name := range names {
		if isNameTaken(env, space, name) {
			return nil, ddl.DuplicateRelationError(name)
		}
	}
	return cmds, nil
}

// keyNames returns the names of a table's primary key and unique keys, which also name their indexes.
func keyNames(t *schema.Table) (names []string) {
	if t.Schema.PrimaryKeyName != "" {
		names = append(names, t.Schema.PrimaryKeyName)
	}
	for _, u := range t.Schema.Uniques {
		names = append(names, u.Name)
	}
	return names
}

func renameIndex(ctx context.Context, env *stmt.Env, ex *stmt.Execution, n *pg.RenameStmt) error {
	o := indexNamed(env, n.Relation.Schemaname, n.Relation.Relname)
	if o == nil {
		return renameKeyIndex(ctx, env, ex, n)
	}
	space, old := schema.SplitSchema(o.Name)
	if isNameTaken(env, space, n.Newname) {
		return ddl.DuplicateRelationError(n.Newname)
	}
	return env.Txn.Atomically(ctx, func() error {
		if rel := env.Catalog().ByTableID(o.Uses[0]); rel != nil && rel.Table != nil {
			// The name of a unique index is also stored in the table's schema, so rename it there
			// too.
			err := object.EditTable(ctx, env, ex, rel, func(t *ddl.Table) error { _, err := t.RenameConstraint(old, n.Newname); return err })
			if err != nil {
				return err
			}
		}
		return object.Put(ctx, env, ex, ddl.CopyObject(o, schema.JoinSchema(space, n.Newname)), json.RawMessage(o.Definition), sqlerr.DuplicateTable)
	})
}

// renameKeyIndex executes ALTER INDEX … RENAME for the index of a PRIMARY KEY or UNIQUE constraint,
// which has the name of the constraint.
func renameKeyIndex(ctx context.Context, env *stmt.Env, ex *stmt.Execution, n *pg.RenameStmt) error {
	name := n.Relation.Relname
	if rel := tableOfKeyIndex(env, n.Relation); rel != nil {
		if space, _ := schema.SplitSchema(rel.Raw); isNameTaken(env, cmp.Or(space, schema.PublicSchema), n.Newname) {
			return ddl.DuplicateRelationError(n.Newname)
		}
		return object.EditTable(ctx, env, ex, rel, func(t *ddl.Table) error { _, err := t.RenameConstraint(name, n.Newname); return err })
	}
	if n.MissingOk {
		ex.NoticeSkipped("relation", name, false)
		return nil
	}
	return sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", name)
}
