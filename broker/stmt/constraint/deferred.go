package constraint

import (
	"context"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Defer records keys that violate a deferred foreign key. When the statement ends or the transaction
// commits, each of them must exist or no longer be referenced.
func Defer(env *stmt.Env, ref catalog.Referrer, keys *KeyRows) {
	env.Txn.Deferred.Add(txn.PendingKeys{Referrer: ref, Keys: &column.Batch{N: keys.N, Cols: keys.Cols}})
}

// SetConstraints is the statement SET CONSTRAINTS.
type SetConstraints struct{}

// Execute implements stmt.Statement.
func (SetConstraints) Execute(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, _ []column.Value) error {
	n := p.Parsed.Node.GetConstraintsSetStmt()
	ex.Tag = "SET CONSTRAINTS"
	if !env.Txn.InBlock() {
		ex.Notice("WARNING", sqlerr.NoActiveTransaction, "SET CONSTRAINTS can only be used in transaction blocks")
	}
	if len(n.Constraints)+len(env.Txn.Deferred.Pending) > 0 {
		env.BeginWithRunner(ctx, ex, p.Text(), false)
	}
	var names []string
	for _, c := range n.Constraints {
		name := c.GetRangeVar().GetRelname()
		deferrable, err := env.Scalar(ex, sql.Select{
			Columns: []*pg.Node{sql.Call("bool_or", sql.Column("condeferrable"))},
			From:    sql.From(sql.Table("pg_catalog", "pg_constraint", "")),
			Where:   []*pg.Node{sql.Equal(sql.Column("conname"), sql.String(name))},
		})
		switch {
		case err != nil:
			return err
		case deferrable.Null:
			return sqlerr.New(sqlerr.UndefinedObject, "constraint %q does not exist", name)
		case n.Deferred && deferrable.I == 0:
			return sqlerr.New(sqlerr.WrongObjectType, "constraint %q is not deferrable", name)
		}
		names = append(names, strings.Clone(name)) // the transaction must not keep the whole text alive
	}
	if !env.Txn.IsOpen() {
		return nil
	}
	env.Txn.Deferred.SetMode(n.Deferred, names)
	return CheckImmediate(env, ex)
}

// CheckAlterable rejects ALTER TABLE on a table whose foreign keys have pending checks, because it could
// convert the referencing values. name is nil for other statements.
func CheckAlterable(ctx context.Context, env *stmt.Env, name *pg.RangeVar) error {
	if name == nil || len(env.Txn.Deferred.Pending) == 0 {
		return nil
	}
	rel, err := env.Catalog().Find(ctx, env.Settings.SearchPath(), name.Schemaname, name.Relname)
	if err != nil || rel == nil || !slices.ContainsFunc(env.Txn.Deferred.Pending, func(p txn.PendingKeys) bool { return p.Table.ID == rel.ID }) {
		return err
	}
	return sqlerr.New(objectInUse, "cannot ALTER TABLE %q because it has pending foreign key checks", name.Relname).
		WithHint("Run SET CONSTRAINTS ALL IMMEDIATE first.")
}

const objectInUse = "55006"

// currentReferrer returns the current definition of a foreign key, which DDL may have renamed together
// with its tables and columns. ok is false if it has been dropped.
func currentReferrer(env *stmt.Env, old catalog.Referrer) (_ catalog.Referrer, ok bool) {
	rel := env.Catalog().ByID(old.Table.ID)
	if rel == nil || rel.Table == nil {
		return old, false
	}
	keys := rel.Table.Schema.ForeignKeys
	at := slices.IndexFunc(keys, func(f schema.ForeignKey) bool { return f.ID == old.Key.ID })
	if at < 0 {
		return old, false
	}
	return catalog.Referrer{Table: rel.Table, Key: keys[at]}, true
}

// CheckImmediate checks and removes the pending keys of the foreign keys that are not deferred until
// the commit.
func CheckImmediate(env *stmt.Env, ex *stmt.Execution) error {
	var deferred, due []txn.PendingKeys
	for _, p := range env.Txn.Deferred.Pending {
		at := slices.IndexFunc(due, func(d txn.PendingKeys) bool { return d.Table == p.Table && d.Key.Name == p.Key.Name })
		switch {
		case env.Txn.DefersToCommit(&p.Key):
			deferred = append(deferred, p)
		case at < 0:
			due = append(due, txn.PendingKeys{Referrer: p.Referrer, Keys: p.Keys.CloneFlat()})
		default:
			due[at].Keys.Extend(p.Keys)
		}
	}
	for _, p := range due {
		if err := checkPending(env, ex, p); err != nil {
			return err
		}
	}
	env.Txn.Deferred.Pending = deferred
	return nil
}

// checkPending fails if one of the keys is still referenced and missing. The statements that deferred
// the keys have listed their hashes, so the commit detects concurrent changes.
func checkPending(env *stmt.Env, ex *stmt.Execution, p txn.PendingKeys) error {
	var exists bool
	if p.Referrer, exists = currentReferrer(env, p.Referrer); !exists {
		return nil
	}
	defer env.ReadLatest(ex)()
	to, err := referencedTable(ex.Ctx, env, p.Table, &p.Key)
	if err != nil {
		return err
	}
	values, err := DistinctKeys(ex.FnCtx, p.Keys.Cols, p.Keys.N, to, p.Key.Keys)
	if err != nil {
		return err
	}
	found := make([]bool, values.N)
	markPendingKeys(env, to, p.Key.Keys, values, found, nil)
	var held txn.ReadSet
	err = env.LookUpKeys(ex, to, p.Key.Keys, values.Cols, values.N, func(segment []byte, row int64, place int) error {
		found[place] = true
		held.AddRow(to.ID, segment, row)
		return nil
	})
	env.Txn.Referenced.Merge(held)
	missing := values.Where(func(i int) bool { return !found[i] })
	if err != nil || missing.N == 0 {
		return err
	}
	at, err := FindReferenced(env, ex, p.Referrer, PaddedColumns(p.Referrer, to), missing, nil)
	if err != nil || at < 0 {
		return err
	}
	err = missingKeyError(p.Table, to, &p.Key, DescribeKey(ex.FnCtx, p.Key.Columns, missing.Cols, at))
	for _, id := range []uint32{p.Table.ID, to.ID} {
		if o, ok := env.Catalog().Protected(catalog.OID(id)); ok && !env.Authz.Privileges().ReadsAll(o) {
			stmt.RedactRow(err)
		}
	}
	return err
}
