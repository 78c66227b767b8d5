package constraint

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Validate fails if a row of t violates one of the listed constraints of t. The commit must also
// require that t is unchanged, because writers do not enforce the constraints before it.
func Validate(env *stmt.Env, ex *stmt.Execution, t *schema.Table, list *ddl.Constraints) error {
	for _, name := range list.NotNull {
		err := sqlerr.New(sqlerr.NotNullViolation, "column %q of relation %q contains null values", name, catalog.BaseName(t.Name))
		if err := rejectRows(env, ex, t, new(sql.Builder), sql.IsNull(sql.Column(name)), err.On(ErrorFields(t, name, ""))); err != nil {
			return err
		}
	}
	for _, k := range list.Checks {
		if err := validateCheck(env, ex, t, k); err != nil {
			return err
		}
	}
	for _, u := range list.Keys {
		if err := validateUnique(env, ex, t, u); err != nil {
			return err
		}
	}
	for i := range list.UniqueIndexes {
		if err := validateUniqueIndex(env, ex, t, &list.UniqueIndexes[i]); err != nil {
			return err
		}
	}
	var held txn.ReadSet
	for i := range list.ForeignKeys {
		if err := validateForeignKey(env, ex, t, &list.ForeignKeys[i], &held); err != nil {
			return err
		}
	}
	changes := held.Changes()
	if len(changes) == 0 {
		return nil
	}
	return env.Txn.Apply(ex.Ctx, changes...)
}

func validateCheck(env *stmt.Env, ex *stmt.Execution, t *schema.Table, k schema.Check) error {
	var b sql.Builder
	check, err := b.Expression(k.Expression)
	if err != nil {
		return err
	}
	violation := sqlerr.New(sqlerr.CheckViolation, "check constraint %q of relation %q is violated by some row", k.Name, catalog.BaseName(t.Name))
	return rejectRows(env, ex, t, &b, sql.Not(check), violation.On(ErrorFields(t, "", k.Name)))
}

// rejectRows returns violation if a row of t satisfies a condition that was built with b.
func rejectRows(env *stmt.Env, ex *stmt.Execution, t *schema.Table, b *sql.Builder, where *pg.Node, violation error) error {
	q := sql.Select{Columns: []*pg.Node{sql.Int(1)}, From: sql.From(env.TableRef(t, "")), Where: []*pg.Node{where}, Limit: sql.Int(1)}
	if row, err := env.FirstRow(ex, b.Statement(q.Node())); err != nil || row == nil {
		return err
	}
	return violation
}

func validateUniqueIndex(env *stmt.Env, ex *stmt.Execution, t *schema.Table, x *schema.UniqueIndex) error {
	var b sql.Builder
	parts, where, err := indexExpressions(&b, x)
	if err != nil {
		return err
	}
	return rejectDuplicates(env, ex, b.Statement(duplicateKey(env, t, parts, where)), x.Name, x.Parts)
}

// validateForeignKey fails if an existing row violates a new foreign key. It adds the referenced
// rows to a read set (the argument held), so that the commit fails if they are deleted
// concurrently.
func validateForeignKey(env *stmt.Env, ex *stmt.Execution, t *schema.Table, f *schema.ForeignKey, held *txn.ReadSet) error {
	to, err := referencedTable(ex.Ctx, env, t, f)
	if err != nil {
		return err
	}
	var b sql.Builder
	child, parent := b.Alias("child"), b.Alias("parent")
	children, parents := sql.From(syntax.PermanentTableRef(t, child)), sql.From(syntax.PermanentTableRef(to, parent))
	orphans := sql.Select{From: children, Limit: sql.Int(1)}
	var same []*pg.Node
	for i, c := range f.Columns {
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
	if orphan == nil && f.Table == "" {
		return nil // the commit requires all rows of t to be unchanged
	}
	if orphan == nil {
		referred := sql.Select{
			Columns: []*pg.Node{sql.Column(parent, "_segment"), sql.Column(parent, "_row")},
			From:    parents, Where: []*pg.Node{matchIn(children)},
		}
		return addReferencedRows(env, ex, to, syntax.Unguarded(b.Statement(referred.Node())), held)
	}
	return sqlerr.New(ForeignKeyViolation, "insert or update on table %q violates foreign key constraint %q", catalog.BaseName(t.Name), f.Name).
		WithDetail("%s is not present in table %q.", DescribeKey(ex.FnCtx, f.Columns, orphan.Cols, 0), catalog.BaseName(to.Name))
}

// addReferencedRows runs a query that returns the segment and row number of each referenced row of the table to,
// and adds these rows to the read set held.
func addReferencedRows(env *stmt.Env, ex *stmt.Execution, to *schema.Table, query *sql.Statement, held *txn.ReadSet) error {
	q, err := env.Prepare(ex.Ctx, query, nil)
	if err != nil {
		return err
	}
	return env.ForEachBatch(ex, q, nil, func(b *column.Batch) error {
		held.Add(to.ID, b.Cols[0], b.Cols[1])
		return nil
	})
}

func validateUnique(env *stmt.Env, ex *stmt.Execution, t *schema.Table, u schema.Unique) error {
	key := make([]*pg.Node, len(u.Columns))
	for i, k := range u.Columns {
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
