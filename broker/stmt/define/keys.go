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
		case rel.Temporary || rel.Table == nil || rel.Offline != nil || rel.Table.Source().HasStream() || rel.Table.Model().KeepsHistory():
			return sqlerr.New(sqlerr.WrongObjectType, "a foreign key cannot reference relation %q because it is not a regular table", ref.To.Relname).At(loc).
				WithDetail("Views, temporary tables, temporal tables and tables that ingest from a stream cannot be referenced.")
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

// cascadeToReferrers applies CASCADE to other tables: it returns the commands that drop their foreign keys to the unique
// keys in t.CascadedKeys. It fails if a referenced key is dropped without CASCADE, or if its values are converted.
// t is the new definition of the table rel.
func cascadeToReferrers(env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, t *ddl.Table) ([]*pb.Command, error) {
	old := rel.Table.Schema
	var dropped []catalog.Referrer
	for _, ref := range env.Catalog().Referring(rel.Raw) {
		own := ref.Key.Table == ""
		if own && t.Foreign(ref.Key.Name) == nil {
			continue // the statement drops the foreign key too
		}
		if t.CascadesTo(&ref.Key) {
			if !own { // otherwise the statement has added a new foreign key of the same name
				dropped = append(dropped, ref)
			}
			continue
		}
		remains := t.HasKey(ref.Key.Keys)
		for _, name := range ref.Key.Keys {
			id := old.Fields[old.Index(name)].ID
			if t.Converts(id) {
				return nil, ddl.ConvertedForeignKey()
			}
			remains = remains && t.Schema.IndexID(id) >= 0
		}
		if !remains {
			return nil, dependentError("a key of table "+rel.Raw, describeReferrer(ref))
		}
	}
	return dropForeignKeys(env, ex, dropped)
}

// dropForeignKeys returns the commands that drop foreign keys as a result of CASCADE.
func dropForeignKeys(env *stmt.Env, ex *stmt.Execution, refs []catalog.Referrer) ([]*pb.Command, error) {
	return editForeignKeys(env, ex, refs, func(t *ddl.Table, name string) {
		ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, "drop cascades to constraint "+name+" on table "+t.Schema.Name)
		t.Schema.ForeignKeys = slices.DeleteFunc(t.Schema.ForeignKeys, func(f schema.ForeignKey) bool { return f.Name == name })
	})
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
func editReferencingKeys(env *stmt.Env, ex *stmt.Execution, raw string, change func(*schema.ForeignKey)) ([]*pb.Command, error) {
	refs := slices.DeleteFunc(slices.Clone(env.Catalog().Referring(raw)), func(ref catalog.Referrer) bool { return ref.Table.Name == raw })
	return editForeignKeys(env, ex, refs, func(t *ddl.Table, name string) { change(t.Foreign(name)) })
}

// editForeignKeys calls change with the table and the name of each foreign key, and returns one command for each
// table that has changed.
func editForeignKeys(env *stmt.Env, ex *stmt.Execution, refs []catalog.Referrer, change func(t *ddl.Table, name string)) (cmds []*pb.Command, err error) {
	names := map[uint32][]string{} // by table
	for _, ref := range refs {
		names[ref.Table.ID] = append(names[ref.Table.ID], ref.Key.Name)
	}
	for _, ref := range refs {
		if names[ref.Table.ID][0] != ref.Key.Name {
			continue // the table was edited for its first foreign key
		}
		// If this definition is outdated, the command fails its version check.
		cmd, err := object.EditCommand(env, ex, &catalog.ResolvedRelation{Table: ref.Table}, func(t *ddl.Table) error {
			for _, name := range names[ref.Table.ID] {
				change(t, name)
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
