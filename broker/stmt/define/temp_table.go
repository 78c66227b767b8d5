package define

import (
	"cmp"
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/security/access"
)

// createTemporaryIndex executes CREATE INDEX on a temporary table. It builds nothing and only
// records the name for DROP INDEX. A unique index is rejected, because it would have to be
// enforced.
func createTemporaryIndex(env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, x *pg.IndexStmt) error {
	if x.Unique {
		return sqlerr.Unsupported("a unique index on a temporary table").WithHint("Declare a UNIQUE constraint in CREATE TEMPORARY TABLE.")
	}
	ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, "indexes on temporary tables have no effect")
	if t := env.Txn.Temps.Find(x.Relation.Relname); t != nil {
		env.Txn.SaveTemps()
		t.Indexes = append(slices.Clip(t.Indexes), cmp.Or(x.Idxname, indexName(env, rel, x)))
	}
	return nil
}

// maxTemporaryColumns is PostgreSQL's limit. It bounds the memory of a batch of rows.
const maxTemporaryColumns = 1600

// limitTemporary is like limitTable, but also limits the columns of administrators.
func limitTemporary(ctx context.Context, env *stmt.Env, ex *stmt.Execution, t *ddl.Table) {
	limitTable(ctx, env, ex, t)
	interrupt := t.Interrupt
	t.Interrupt = func() error {
		if len(t.Schema.Fields) > maxTemporaryColumns {
			return sqlerr.New("54011", "temporary tables can have at most %d columns", maxTemporaryColumns)
		}
		return interrupt()
	}
}

// createTemporary executes CREATE TEMPORARY TABLE.
func createTemporary(ctx context.Context, env *stmt.Env, ex *stmt.Execution, c *pg.CreateStmt, like func(*pg.RangeVar) (*schema.Table, error)) error {
	if taken, err := tempNameTaken(env, ex, c.Relation, c.IfNotExists); taken || err != nil {
		return err
	}
	t := ddl.New(c.Relation.Relname)
	t.Temporary, t.UnenforcedKeys = true, !env.Settings.Bool("enforce_constraints")
	limitTemporary(ctx, env, ex, t)
	if err := t.Create(c, like); err != nil {
		return err
	}
	if len(t.References) > 0 {
		return sqlerr.Unsupported("a foreign key on a temporary table").
			WithHint("Use SET enforce_constraints = off to create the table without the constraint.")
	}
	if len(t.SerialColumns) > 0 {
		return sqlerr.Unsupported("a serial or identity column in a temporary table").WithHint("Use row_number() to number the rows when you insert them.")
	}
	if err := bindDefinition(ctx, env, t, nil); err != nil {
		return err
	}
	object.ReportNotices(ex, t)
	return makeTemporary(env, t, c.Oncommit)
}

func tempNameTaken(env *stmt.Env, ex *stmt.Execution, v *pg.RangeVar, ifNot bool) (bool, error) {
	if v.Schemaname != "" && v.Schemaname != catalog.TempSchema {
		return false, sqlerr.New("42P16", "cannot create temporary relation in non-temporary schema").At(int(v.Location))
	}
	switch {
	case !env.Txn.Temps.Has(v.Relname):
		return false, nil
	case ifNot:
		ex.NoticeSkipped("relation", v.Relname, true)
		return true, nil
	}
	return false, ddl.DuplicateRelationError(v.Relname).At(int(v.Location))
}

// makeTemporary checks the TEMPORARY privilege and creates an empty temporary table. With ON COMMIT
// DROP outside a transaction it creates nothing, because the table would be dropped immediately.
func makeTemporary(env *stmt.Env, t *ddl.Table, onCommit pg.OnCommitAction) error {
	if !env.Authz.Privileges().On(access.Cluster, 0).Has(access.Temporary) {
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to create temporary tables in database %q", env.Authz.Database)
	}
	if err := t.CheckTemporary(); err != nil {
		return err
	}
	if onCommit == pg.OnCommitAction_ONCOMMIT_DROP && !env.Txn.IsOpen() {
		return nil
	}
	if len(t.Schema.Fields) == 0 {
		return sqlerr.Unsupported("a table without columns")
	}
	return env.Txn.AddTempTable(t, onCommit)
}

// renameTemporary executes ALTER TABLE … RENAME for a temporary table.
func renameTemporary(env *stmt.Env, raw string, n *pg.RenameStmt) error {
	x := env.Txn.Temps.Find(catalog.BaseName(raw))
	t, err := ddl.Open(x.Table)
	if err != nil {
		return err
	}
	if n.RenameType != pg.ObjectType_OBJECT_COLUMN {
		if env.Txn.Temps.Has(n.Newname) {
			return ddl.DuplicateRelationError(n.Newname)
		}
		t.Schema.Name = n.Newname
		env.Txn.RedefineTemporary(x, t, x.Blocks)
		return nil
	}
	if err := env.Txn.Temps.CheckNoViews(x); err != nil {
		return err
	}
	if err := t.RenameColumn(n.Subname, n.Newname); err != nil {
		return err
	}
	env.Txn.RedefineTemporary(x, t, x.Blocks)
	return nil
}

// alterTemporary adds and drops columns of a temporary table.
func alterTemporary(ctx context.Context, env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, a *pg.AlterTableStmt) error {
	x := env.Txn.Temps.Find(catalog.BaseName(rel.Raw))
	if err := env.Txn.Temps.CheckNoViews(x); err != nil {
		return err
	}
	t, err := ddl.Open(x.Table)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(a.Cmds, func(n *pg.Node) bool { return n.GetAlterTableCmd().Subtype == pg.AlterTableType_AT_AlterColumnType }) {
		return sqlerr.Unsupported("changing the type of a column of a temporary table").
			WithHint("Use CREATE TEMPORARY TABLE … AS SELECT with a cast instead.")
	}
	limitTemporary(ctx, env, ex, t)
	if err := t.Alter(a.Cmds); err != nil {
		return err
	}
	if err := t.CheckTemporary(); err != nil {
		return err
	}
	if len(t.Unverified().Keys)+len(t.References)+len(t.SerialColumns) > 0 {
		return sqlerr.Unsupported("adding a key or a sequence to a temporary table").WithHint("Declare keys in CREATE TEMPORARY TABLE.")
	}
	if err := bindDefinition(ctx, env, t, x.Table); err != nil {
		return err
	}
	if err := storeConstantDefaults(env, ex, x.Table, t); err != nil {
		return err
	}
	if len(x.Blocks) > 0 && len(t.Fills) > 0 { // reshape does not evaluate expressions
		return sqlerr.New(sqlerr.FeatureNotSupported, "cannot add a column with a non-constant default to a temporary table that contains rows").
			WithDetail("Constant defaults of more than 1 MiB in total are not supported either.")
	}
	object.ReportNotices(ex, t)
	unverified, fields := t.Unverified(), t.Schema.Fields
	blocks, err := reshape(env, ex, x, fields)
	if err != nil {
		return err
	}
	for i := range fields {
		fields[i].ID, fields[i].Missing = uint32(i+1), ""
	}
	env.Txn.RedefineTemporary(x, t, blocks)
	return constraint.Validate(env, ex, x.Table, &unverified)
}

// reshape converts the rows of a temporary table to a new list of columns. Existing columns are
// matched by ID, and new columns get their missing value.
func reshape(env *stmt.Env, ex *stmt.Execution, x *txn.TempTable, fields []schema.Field) (_ []txn.TempBlock, err error) {
	missing, addedBytes := make([]column.Value, len(fields)), 1
	for i := range fields {
		if f := &fields[i]; f.ID == 0 {
			if missing[i], err = column.DecodeMissing(f.Missing, f.Type); err != nil {
				return nil, err
			}
			addedBytes += fn.TextBytes(column.NewConst(missing[i], 1), 0, 1)
		}
	}
	next, read := txn.TempTable{Table: x.Table}, env.Txn.Temps.Rows(x)
	for {
		block, err := read()
		if block == nil || err != nil {
			return next.Blocks, err
		}
		for from, step := 0, 1+fn.WideBytes/addedBytes; from < block.N; from += step {
			b := block.Slice(from, min(from+step, block.N))
			out := &column.Batch{N: b.N, Cols: make([]*column.Vector, len(fields))}
			for i := range fields {
				out.Cols[i] = column.NewCharged(ex.Memory, fields[i].Type, b.N)
				if id := fields[i].ID; id != 0 {
					out.Cols[i].Extend(b.Cols[x.Table.Schema.IndexID(id)])
				} else {
					out.Cols[i].Extend(column.NewConst(missing[i], b.N))
				}
				out.Cols[i].Detach()
			}
			if err := cmp.Or(env.Txn.AddTempRows(&next, out), context.Cause(ex.Ctx)); err != nil {
				return nil, err
			}
		}
	}
}
