package session

import (
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// newKeysIn returns the unique keys that a definition has and the table before it has not.
func newKeysIn(t *ddl.Table, old *schema.Table) []schema.Unique {
	before := old.Keys()
	return slices.DeleteFunc(slices.Clone(t.Keys()), func(u schema.Unique) bool {
		return slices.ContainsFunc(before, func(b schema.Unique) bool { return slices.Equal(b.Columns, u.Columns) })
	})
}

// addKeys gives a table that may have rows further unique and foreign keys, if its rows allow it. unchanged is
// the result of requireUnchanged.
func addKeys(ctx context.Context, env *Env, r *Execution, old *schema.Table, unchanged Change, t *ddl.Table, carryOut func() error) error {
	return env.txn.atomically(ctx, func() error {
		for _, u := range newKeysIn(t, old) {
			if err := validateUnique(env, r, old, u); err != nil {
				return err
			}
		}
		for _, x := range newIndexesIn(t, old) {
			if err := validateUniqueIndex(env, r, old, &x); err != nil {
				return err
			}
		}
		var held ReadSet
		for _, ref := range t.References {
			if err := validateForeignKey(env, r, old, t.Foreign(ref.Name), &held); err != nil {
				return err
			}
		}
		changes, err := held.changes()
		if err != nil {
			return err
		}
		if err := env.txn.apply(ctx, append(changes, unchanged)...); err != nil {
			return err
		}
		return carryOut()
	})
}

// validateUnique refuses a unique key that two rows of a table have. One with a new column is looked at when that
// is filled.
func validateUnique(env *Env, r *Execution, t *schema.Table, u schema.Unique) error {
	key := make([]*pg.Node, len(u.Columns))
	for i, k := range u.Columns {
		if t.Schema.Index(k) < 0 {
			return nil
		}
		key[i] = sql.Column(k)
	}
	return rejectDuplicates(env, r, new(sql.Builder).Statement(duplicateKey(env, t, key, nil)), u.Name, u.Columns)
}

// duplicateKey returns a query for one value of a key that several rows have. It ignores keys with
// a NULL, and rows that do not satisfy where, which may be nil.
func duplicateKey(env *Env, t *schema.Table, key []*pg.Node, where *pg.Node) *pg.Node {
	q := sql.Select{
		Columns: key, From: sql.From(env.tableRef(t, "")), GroupBy: key,
		Having: sql.Op(sql.CountAll(), ">", sql.Int(1)), Limit: sql.Int(1),
	}
	for _, part := range key {
		q.Where = append(q.Where, sql.IsNotNull(part))
	}
	q.Where = append(q.Where, where)
	return q.Node()
}

// rejectDuplicates rejects a unique index if its duplicateKey query returns a row. names label the key's
// values in the error.
func rejectDuplicates(env *Env, r *Execution, duplicates *sql.Statement, index string, names []string) error {
	twin, err := env.firstRow(r, duplicates)
	if err != nil || twin == nil {
		return err
	}
	return sqlerr.New(sqlerr.UniqueViolation, "could not create unique index %q", index).WithDetail("%s is duplicated.", describeKey(r.fnCtx, names, twin.Cols, 0))
}
