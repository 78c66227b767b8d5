package define

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// newKeysIn returns the unique keys that t adds to old.
func newKeysIn(t *ddl.Table, old *schema.Table) []schema.Unique {
	before := old.Keys()
	return slices.DeleteFunc(slices.Clone(t.Keys()), func(u schema.Unique) bool {
		return slices.ContainsFunc(before, func(b schema.Unique) bool { return slices.Equal(b.Columns, u.Columns) })
	})
}

// addKeys validates existing rows against new unique and foreign keys, and calls apply to change
// the table's definition in the same commit. unchanged comes from Txn.RequireUnchanged, and makes
// the commit fail if the table was written to during validation.
func addKeys(ctx context.Context, env *stmt.Env, ex *stmt.Execution, old *schema.Table, unchanged txn.Change, t *ddl.Table, apply func() error) error {
	return env.Txn.Atomically(ctx, func() error {
		for _, u := range newKeysIn(t, old) {
			if err := constraint.ValidateUnique(env, ex, old, u); err != nil {
				return err
			}
		}
		for _, x := range newIndexesIn(t, old) {
			if err := constraint.ValidateUniqueIndex(env, ex, old, &x); err != nil {
				return err
			}
		}
		var held txn.ReadSet
		for _, ref := range t.References {
			if err := constraint.ValidateForeignKey(env, ex, old, t.Foreign(ref.Name), &held); err != nil {
				return err
			}
		}
		changes, err := held.Changes()
		if err != nil {
			return err
		}
		if err := env.Txn.Apply(ctx, append(changes, unchanged)...); err != nil {
			return err
		}
		return apply()
	})
}

// newIndexesIn returns the unique indexes that t adds to old.
func newIndexesIn(t *ddl.Table, old *schema.Table) []schema.UniqueIndex {
	return slices.DeleteFunc(slices.Clone(t.Schema.UniqueIndexes), func(x schema.UniqueIndex) bool {
		return slices.ContainsFunc(old.Schema.UniqueIndexes, func(o schema.UniqueIndex) bool { return o.Where == x.Where && slices.Equal(o.Parts, x.Parts) })
	})
}

// resolveForeignKeys resolves the tables that t's new foreign keys reference, and checks the
// REFERENCES privilege. raw is the stored name of t, which is needed to recognize self-references.
func resolveForeignKeys(ctx context.Context, env *stmt.Env, t *ddl.Table, raw string) error {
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

// checkKeysRemain rejects dropping a unique key that a foreign key references.
func checkKeysRemain(env *stmt.Env, rel *catalog.ResolvedRelation, t *ddl.Table) error {
	keys := t.Keys()
	return checkReferencedKeys(env, rel, func(columns []string) bool {
		return slices.ContainsFunc(keys, func(u schema.Unique) bool { return slices.Equal(u.Columns, columns) })
	})
}

// checkIndexUnreferenced rejects dropping a unique index that a foreign key needs.
func checkIndexUnreferenced(env *stmt.Env, rel *catalog.ResolvedRelation, index string) error {
	if rel.Table == nil {
		return nil
	}
	return checkReferencedKeys(env, rel, func(columns []string) bool {
		return slices.ContainsFunc(rel.Table.Keys(), func(u schema.Unique) bool { return slices.Equal(u.Columns, columns) && !(u.Index && u.Name == index) })
	})
}

func checkReferencedKeys(env *stmt.Env, rel *catalog.ResolvedRelation, stays func(columns []string) bool) error {
	for _, ref := range env.Catalog().Referring(rel.Raw) {
		if !stays(ref.Key.Keys) {
			return sqlerr.New(ddl.DependentObjects, "cannot drop a key of table %s because other objects depend on it", rel.Raw).
				WithDetail("constraint %s on table %s depends on it", ref.Key.Name, ref.Table.Name).WithHint("Drop that constraint first.")
		}
	}
	return nil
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
		cmd, err := object.EditCommand(env, ex, env.Catalog().ByID(ref.Table.ID), func(t *ddl.Table) error {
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
