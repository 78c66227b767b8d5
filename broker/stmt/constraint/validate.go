package constraint

import (
	"cmp"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// ValidateUniqueIndex fails if existing rows violate a new unique index.
func ValidateUniqueIndex(env *stmt.Env, ex *stmt.Execution, t *schema.Table, x *schema.UniqueIndex) error {
	var b sql.Builder
	parts, where, err := indexExpressions(&b, x)
	if err != nil {
		return err
	}
	return rejectDuplicates(env, ex, b.Statement(duplicateKey(env, t, parts, where)), x.Name, x.Parts)
}

// ValidateForeignKey fails if an existing row violates a new foreign key. It adds the referenced
// rows to a read set (the argument held), so that the commit fails if they are deleted
// concurrently. A foreign key on a column that is being added is skipped here and checked during
// the column's backfill.
func ValidateForeignKey(env *stmt.Env, ex *stmt.Execution, t *schema.Table, f *schema.ForeignKey, held *txn.ReadSet) error {
	to := cmp.Or(f.Table, t.Name)
	var b sql.Builder
	child, parent := b.Alias("child"), b.Alias("parent")
	children, parents := sql.From(syntax.PermanentTableRef(t.Name, child)), sql.From(syntax.PermanentTableRef(to, parent))
	orphans := sql.Select{From: children, Limit: sql.Int(1)}
	var same []*pg.Node
	for i, c := range f.Columns {
		if t.Schema.Index(c) < 0 {
			return nil
		}
		value := sql.Column(child, c)
		orphans.Columns, orphans.Where = append(orphans.Columns, value), append(orphans.Where, sql.IsNotNull(value))
		same = append(same, sql.Equal(sql.Column(parent, f.Keys[i]), value))
	}
	matchIn := func(from []*pg.Node) *pg.Node {
		return sql.Select{Columns: []*pg.Node{sql.Int(1)}, From: from, Where: same}.Exists()
	}
	orphans.Where = append(orphans.Where, sql.Not(matchIn(parents)))
	orphan, err := env.FirstRow(ex, syntax.Unguarded(b.Statement(orphans.Node())))
	if err != nil {
		return err
	}
	if orphan == nil {
		referred := sql.Select{
			Columns: []*pg.Node{sql.Column(parent, "_segment"), sql.Column(parent, "_row")},
			From:    parents, Where: []*pg.Node{matchIn(children)},
		}
		return addReferencedRows(env, ex, t, f, syntax.Unguarded(b.Statement(referred.Node())), held)
	}
	return sqlerr.New(ForeignKeyViolation, "insert or update on table %q violates foreign key constraint %q", catalog.BaseName(t.Name), f.Name).
		WithDetail("%s is not present in table %q.", DescribeKey(ex.FnCtx, f.Columns, orphan.Cols, 0), catalog.BaseName(to))
}

// addReferencedRows runs a query that returns the segment and row number of each referenced row,
// and adds these rows to the read set held.
func addReferencedRows(env *stmt.Env, ex *stmt.Execution, t *schema.Table, f *schema.ForeignKey, query *sql.Statement, held *txn.ReadSet) error {
	to, err := referencedTable(ex.Ctx, env, t, f)
	if err != nil {
		return err
	}
	q, err := env.Prepare(ex.Ctx, query, nil)
	if err != nil {
		return err
	}
	return env.ForEachBatch(ex, q, nil, func(b *column.Batch) error {
		held.Add(to.ID, b.Cols[0], b.Cols[1])
		return nil
	})
}

// ValidateUnique fails if existing rows violate a new unique key. A key on a column that is being
// added is skipped here and checked during the column's backfill.
func ValidateUnique(env *stmt.Env, ex *stmt.Execution, t *schema.Table, u schema.Unique) error {
	key := make([]*pg.Node, len(u.Columns))
	for i, k := range u.Columns {
		if t.Schema.Index(k) < 0 {
			return nil
		}
		key[i] = sql.Column(k)
	}
	return rejectDuplicates(env, ex, new(sql.Builder).Statement(duplicateKey(env, t, key, nil)), u.Name, u.Columns)
}

// duplicateKey builds a query that returns one duplicated value of a key, if there is any. The
// query ignores keys that contain a NULL, and rows that do not satisfy the optional predicate
// where.
func duplicateKey(env *stmt.Env, t *schema.Table, key []*pg.Node, where *pg.Node) *pg.Node {
	q := sql.Select{
		Columns: key, From: sql.From(env.TableRef(t, "")), GroupBy: key,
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
func rejectDuplicates(env *stmt.Env, ex *stmt.Execution, duplicates *sql.Statement, index string, names []string) error {
	duplicate, err := env.FirstRow(ex, duplicates)
	if err != nil || duplicate == nil {
		return err
	}
	return sqlerr.New(sqlerr.UniqueViolation, "could not create unique index %q", index).
		WithDetail("%s is duplicated.", DescribeKey(ex.FnCtx, names, duplicate.Cols, 0))
}
