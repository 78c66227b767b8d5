package define

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// resolveForeignKeys resolves the tables that t's new foreign keys reference, and checks the
// REFERENCES privilege. raw is the stored name of t, which is needed to recognize self-references.
func resolveForeignKeys(ctx context.Context, env *stmt.Env, t *ddl.Table, raw string) error {
	t.ReferencedIDs = map[string]uint32{}
	for _, ref := range t.References {
		f, loc := t.Foreign(ref.Name), int(ref.To.Location)
		keys, other := t.Keys(), t.Schema
		rel, err := object.FindRelation(ctx, env, ref.To)
		if err != nil {
			return err
		}
		switch {
		case rel != nil && rel.Raw == raw, rel == nil && ref.To.Relname == catalog.BaseName(raw):
		case rel == nil:
			return sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", ref.To.Relname).At(loc)
		case rel.Temporary || rel.Table == nil || rel.Offline != nil || rel.Table.Source().HasStream():
			return sqlerr.New(sqlerr.WrongObjectType, "a foreign key cannot reference relation %q because it is not a regular table", ref.To.Relname).At(loc).
				WithDetail("Views, temporary tables and tables that ingest from a stream cannot be referenced.")
		default:
			f.Table, keys, other = rel.Raw, rel.Table.Keys(), rel.Table.Schema
			t.ReferencedIDs[rel.Raw] = rel.Table.ID
		}
		if err := matchKey(f, keys, other, t.Schema); err != nil {
			return err
		}
		if f.Table != "" {
			if err := env.Authz.CheckReferences(rel, f.Keys); err != nil {
				return err
			}
		}
	}
	return nil
}

// matchKey puts the columns of a foreign key in the order of the unique key that it refers to.
func matchKey(f *schema.ForeignKey, keys []schema.Unique, other, own *schema.Schema) error {
	if len(f.Keys) == 0 {
		f.Keys = other.PrimaryKey
	}
	if len(f.Keys) != len(f.Columns) {
		return sqlerr.New(ddl.InvalidForeignKey, "number of referencing and referenced columns for foreign key disagree")
	}
	for _, u := range keys {
		if len(u.Columns) != len(f.Keys) || slices.ContainsFunc(u.Columns, func(c string) bool { return !slices.Contains(f.Keys, c) }) {
			continue
		}
		columns := make([]string, len(u.Columns))
		for i, c := range u.Columns {
			columns[i] = f.Columns[slices.Index(f.Keys, c)]
			from, to := own.Fields[own.Index(columns[i])].Type, other.Fields[other.Index(c)].Type
			if from.IsNumeric() != to.IsNumeric() || !from.IsNumeric() && from.IsText() != to.IsText() ||
				!from.IsNumeric() && !from.IsText() && from.ID != to.ID {
				return sqlerr.New(sqlerr.DatatypeMismatch, "foreign key constraint %q cannot be implemented", f.Name).
					WithDetail("Key columns %q and %q are of incompatible types: %s and %s.", columns[i], c, from, to)
			}
		}
		f.Columns, f.Keys = columns, u.Columns
		return nil
	}
	return sqlerr.New(ddl.InvalidForeignKey, "there is no unique constraint matching given keys for referenced table %q", catalog.BaseName(other.Name))
}

// checkKeysRemain rejects dropping or converting a unique key that a foreign key references. t is the
// new definition of the table.
func checkKeysRemain(env *stmt.Env, rel *catalog.ResolvedRelation, t *ddl.Table) error {
	old := rel.Table.Schema
	for _, ref := range env.Catalog().Referring(rel.Raw) {
		if ref.Key.Table == "" && t.Foreign(ref.Key.Name) == nil {
			continue // the statement drops the foreign key too
		}
		remains := slices.ContainsFunc(t.Keys(), func(u schema.Unique) bool { return slices.Equal(u.Columns, ref.Key.Keys) })
		for _, name := range ref.Key.Keys {
			id := old.Fields[old.Index(name)].ID
			if t.Converts(id) {
				return ddl.ConvertedForeignKey()
			}
			remains = remains && t.Schema.IndexID(id) >= 0
		}
		if !remains {
			return referencedKeyError(rel, ref)
		}
	}
	return nil
}

// checkIndexUnreferenced rejects dropping a unique index that a foreign key needs.
func checkIndexUnreferenced(env *stmt.Env, rel *catalog.ResolvedRelation, index string) error {
	for _, ref := range env.Catalog().Referring(rel.Raw) {
		other := func(u schema.Unique) bool {
			return slices.Equal(u.Columns, ref.Key.Keys) && (!u.Index || u.Name != index)
		}
		if !slices.ContainsFunc(rel.Table.Keys(), other) {
			return referencedKeyError(rel, ref)
		}
	}
	return nil
}

func referencedKeyError(rel *catalog.ResolvedRelation, ref catalog.Referrer) error {
	return sqlerr.New(ddl.DependentObjects, "cannot drop a key of table %s because other objects depend on it", rel.Raw).
		WithDetail("constraint %s on table %s depends on it", ref.Key.Name, ref.Table.Name).WithHint("Drop that constraint first.")
}

// setTakenNames sets t.NameTaken and t.IsRelation for the table named raw. old is its definition before
// the statement, or nil. The names of its own keys are free again if the statement drops them.
func setTakenNames(env *stmt.Env, t *ddl.Table, raw string, old *schema.Table) {
	space, table := schema.SplitSchema(raw)
	t.IsRelation = func(name string) bool { return name == table || env.Catalog().HasRelation(space, name) }
	t.NameTaken = func(name string) bool {
		own := old != nil && slices.ContainsFunc(old.Keys(), func(u schema.Unique) bool { return u.Name == name })
		return !own && isNameTaken(env, space, name)
	}
}

// editReferencingKeys returns the commands that apply change to every foreign key in another table
// that references the table named raw.
func editReferencingKeys(env *stmt.Env, ex *stmt.Execution, raw string, change func(*schema.ForeignKey)) (cmds []*pb.Command, err error) {
	seen := map[uint32]bool{}
	for _, ref := range env.Catalog().Referring(raw) {
		if ref.Table.Name == raw || seen[ref.Table.ID] {
			continue
		}
		seen[ref.Table.ID] = true
		rel, err := object.TableByID(env, ref.Table.ID, ref.Table.Name)
		if err != nil {
			return nil, err
		}
		cmd, err := object.EditCommand(env, ex, rel, func(t *ddl.Table) error {
			for i := range t.Schema.ForeignKeys {
				if f := &t.Schema.ForeignKeys[i]; f.Table == raw {
					change(f)
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		if cmd != nil {
			cmds = append(cmds, cmd)
		}
	}
	return cmds, nil
}
