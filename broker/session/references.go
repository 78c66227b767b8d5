package session

import (
	"cmp"
	"context"
	"slices"

	"github.com/cespare/xxhash/v2"
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/sql"
)

// A FOREIGN KEY is looked after from both sides. Whoever writes rows looks for the rows that they refer
// to, and holds these (held.go): the commit is refused if one of them has gone. Whoever takes such rows
// away looks for rows that refer to them, and the log finds those that were committed in between, by
// hashes of the keys that are referred to (referred.go).

// foreignKeyViolation is the SQLSTATE of both sides.
const foreignKeyViolation = "23503"

// ForeignKeyChecker are the rows of other tables that new rows of a statement refer to: KeyChecker has the columns,
// one key for each constraint.
type ForeignKeyChecker struct {
	KeyChecker
	of []schema.ForeignKey
}

// newForeignKeyChecker returns nil for a table without foreign keys. An UPDATE that sets some columns needs only
// the constraints with one of them; nil are all.
func newForeignKeyChecker(env *Env, r *Execution, t *schema.Table, set []string) *ForeignKeyChecker {
	var k *ForeignKeyChecker
	for _, f := range t.Schema.ForeignKeys {
		if set != nil && !slices.ContainsFunc(f.Columns, func(c string) bool { return slices.Contains(set, c) }) {
			continue
		}
		if k == nil {
			k = &ForeignKeyChecker{KeyChecker: KeyChecker{table: t, rows: &column.Batch{}, memory: r.fnCtx.Memory, written: env.txn.Writer.Written(t.ID)}}
		}
		k.addKey(schema.Unique{Name: f.Name, Columns: f.Columns})
		k.of = append(k.of, f)
	}
	return k
}

// keyRows are the different values that the rows of a statement have in some columns.
type keyRows struct {
	cols    []*column.Vector // of the types of the table that is referred to
	n       int
	first   []int    // for each the first row that has it
	encoded []string // which tell them apart
}

// distinctKeys returns the values of columns that have no NULL, as the types of other columns.
func distinctKeys(ctx *fn.Context, cols []*column.Vector, n int, to *schema.Table, names []string) (*keyRows, error) {
	as, err := castTo(ctx, cols, to, names)
	if err != nil {
		return nil, err
	}
	out := &keyRows{}
	for _, v := range as {
		out.cols = append(out.cols, column.New(v.Type, 0))
	}
	seen := map[string]bool{}
	var buf []byte
	for row := range n {
		if slices.ContainsFunc(as, func(v *column.Vector) bool { return v.IsNull(row) }) {
			continue
		}
		if buf = rel.AppendRowKey(buf[:0], as, row); seen[string(buf)] {
			continue
		}
		seen[string(buf)] = true
		for i, v := range as {
			out.cols[i].AppendFrom(v, row)
		}
		out.n++
		out.first, out.encoded = append(out.first, row), append(out.encoded, string(buf))
	}
	return out, nil
}

// castTo returns vectors as the types that some columns of a table have.
func castTo(ctx *fn.Context, cols []*column.Vector, t *schema.Table, names []string) ([]*column.Vector, error) {
	out := slices.Clone(cols)
	for i, v := range cols {
		to := t.Schema.Fields[t.Schema.Index(names[i])].Type
		if v.Type == to {
			continue
		}
		out[i] = &column.Vector{}
		if err := fn.Cast(ctx, v, to, nil, out[i]); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// check refuses rows that refer to none, holds the rows that they refer to, and returns what the commit has
// to tell. own are the unique keys of the same rows, nil for none: they may refer to each other.
func (k *ForeignKeyChecker) check(env *Env, r *Execution, own *KeyChecker) (*pb.KeyWrites, ReadSet, error) {
	if k == nil || k.rows.N == 0 {
		return nil, nil, nil
	}
	defer env.readLatest(r)()
	var held ReadSet
	var hashes []uint64
	for i := range k.of {
		f := &k.of[i]
		to, err := referencedTable(r.ctx, env, k.table, f)
		if err != nil {
			return nil, nil, err
		}
		values, err := distinctKeys(r.fnCtx, k.keys[i].cols, k.rows.N, to, f.Keys)
		if err != nil {
			return nil, nil, err
		}
		found := make([]bool, values.n)
		markPendingKeys(env, to, f.Keys, values, found, own)
		err = env.lookUpKeys(r, to, f.Keys, values.cols, values.n, func(segment []byte, row int64, place int) error {
			found[place] = true
			held.addRow(to.ID, segment, row)
			return nil
		})
		if err != nil {
			return nil, nil, err
		}
		if at := slices.Index(found, false); at >= 0 {
			return nil, nil, sqlerr.New(foreignKeyViolation, "insert or update on table %q violates foreign key constraint %q", baseName(k.table.Name), f.Name).
				WithDetail("%s is not present in table %q.", describeKey(r.fnCtx, f.Columns, k.keys[i].cols, values.first[at]), baseName(to.Name)).On(errorFields(k.table, "", f.Name))
		}
		for _, text := range values.encoded {
			hashes = append(hashes, referenceHash(f, text))
		}
	}
	claim := &pb.KeyWrites{Written: k.written, Any: len(hashes) > maxListedKeys}
	if !claim.Any {
		claim.Refers = sortedHashes(hashes)
	}
	return claim, held, nil
}

// referenceHash is by which the log knows that a row refers to a key.
func referenceHash(f *schema.ForeignKey, text string) uint64 {
	return xxhash.Sum64String(f.Name + "\x00" + text)
}

// markPendingKeys notes which values are keys of rows that the transaction has gathered for a table, or that the
// statement brings itself.
func markPendingKeys(env *Env, t *schema.Table, columns []string, values *keyRows, found []bool, own *KeyChecker) {
	prefix := keyPrefixOf(t, columns)
	here := map[string]struct{}{}
	if own != nil && own.table.ID == t.ID {
		own.each(func(_ *uniqueKey, _ int, text []byte) { here[string(text)] = struct{}{} })
	}
	for i, text := range values.encoded {
		_, inStatement := here[prefix+text]
		found[i] = inStatement || env.txn.hasBufferedRows() && env.txn.bufferHasKey(t.ID, prefix+text)
	}
}

// referencedTable returns the table that a foreign key refers to.
func referencedTable(ctx context.Context, env *Env, of *schema.Table, f *schema.ForeignKey) (*schema.Table, error) {
	if f.Table == "" {
		return of, nil
	}
	space, name := schema.SplitSchema(f.Table)
	if space == "" {
		space = schema.PublicSchema
	}
	k, err := env.catalog().Find(ctx, nil, space, name)
	if err == nil && (k == nil || k.Table == nil) {
		err = sqlerr.New(sqlerr.UndefinedTable, "relation %q referenced by foreign key %q does not exist", f.Table, f.Name)
	}
	if err != nil {
		return nil, err
	}
	return k.Table, nil
}

// resolveForeignKeys finds out what the new foreign keys of a table refer to. raw is the table's own name.
func resolveForeignKeys(ctx context.Context, env *Env, t *ddl.Table, raw string) error {
	for _, ref := range t.References {
		f, loc := t.Foreign(ref.Name), int(ref.To.Location)
		keys, other := t.Keys(), t.Schema
		k, err := findRelation(ctx, env, ref.To)
		if err != nil {
			return err
		}
		switch {
		case k != nil && k.Raw == raw, k == nil && ref.To.Relname == baseName(raw):
		case k == nil:
			return sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", ref.To.Relname).At(loc)
		case k.Temporary || k.Table == nil || k.Offline != nil || k.Table.Config.Stream != nil:
			return sqlerr.New(sqlerr.WrongObjectType, "a foreign key cannot reference relation %q because keys are not enforced on it", ref.To.Relname).At(loc)
		default:
			f.Table, keys, other = k.Raw, k.Table.Keys(), k.Table.Schema
		}
		if err := matchKey(f, keys, other, t.Schema); err != nil {
			return err
		}
		if f.Table != "" {
			if err := env.authz.checkReferences(k, f.Keys); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkReferences refuses a foreign key to columns whose values it would tell of.
func (az *Checker) checkReferences(k *catalog.Known, columns []string) error {
	o, ok := az.catalog().Protected(catalog.OID(k.ID))
	for _, name := range columns {
		if ok && !az.rights().On(o, k.Table.Schema.Fields[k.Table.Schema.Index(name)].ID).Has(access.References) {
			return denied(o)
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
		return sqlerr.New(invalidForeignKey, "number of referencing and referenced columns for foreign key disagree")
	}
	for _, u := range keys {
		if len(u.Columns) != len(f.Keys) || slices.ContainsFunc(u.Columns, func(c string) bool { return !slices.Contains(f.Keys, c) }) {
			continue
		}
		columns := make([]string, len(u.Columns))
		for i, c := range u.Columns {
			columns[i] = f.Columns[slices.Index(f.Keys, c)]
			from, to := own.Fields[own.Index(columns[i])].Type, other.Fields[other.Index(c)].Type
			if from.IsNumeric() != to.IsNumeric() || !from.IsNumeric() && from.IsText() != to.IsText() || !from.IsNumeric() && !from.IsText() && from.ID != to.ID {
				return sqlerr.New(sqlerr.DatatypeMismatch, "foreign key constraint %q cannot be implemented", f.Name).
					WithDetail("Key columns %q and %q are of incompatible types: %s and %s.", columns[i], c, from, to)
			}
		}
		f.Columns, f.Keys = columns, u.Columns
		return nil
	}
	return sqlerr.New(invalidForeignKey, "there is no unique constraint matching given keys for referenced table %q", baseName(other.Name))
}

// validateForeignKey refuses a foreign key that a row of a table breaks, and holds the rows that others refer to. One with a
// new column is looked at when that is filled.
func validateForeignKey(env *Env, r *Execution, t *schema.Table, f *schema.ForeignKey, held *ReadSet) error {
	to := cmp.Or(f.Table, t.Name)
	var b sql.Builder
	child, parent := b.Alias("child"), b.Alias("parent")
	children, parents := sql.From(permanentTableRef(t.Name, child)), sql.From(permanentTableRef(to, parent))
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
	orphan, err := env.firstRow(r, unguarded(b.Statement(orphans.Node())))
	if err != nil {
		return err
	}
	if orphan == nil {
		referred := sql.Select{
			Columns: []*pg.Node{sql.Column(parent, "_segment"), sql.Column(parent, "_row")},
			From:    parents, Where: []*pg.Node{matchIn(children)},
		}
		return addReferencedRows(env, r, t, f, unguarded(b.Statement(referred.Node())), held)
	}
	return sqlerr.New(foreignKeyViolation, "insert or update on table %q violates foreign key constraint %q", baseName(t.Name), f.Name).
		WithDetail("%s is not present in table %q.", describeKey(r.fnCtx, f.Columns, orphan.Cols, 0), baseName(to))
}

// addReferencedRows holds the rows that a query gives, of the table that a foreign key refers to.
func addReferencedRows(env *Env, r *Execution, t *schema.Table, f *schema.ForeignKey, query *sql.Statement, held *ReadSet) error {
	to, err := referencedTable(r.ctx, env, t, f)
	if err != nil {
		return err
	}
	q, err := env.Prepare(r.ctx, query, nil)
	if err != nil {
		return err
	}
	return env.forEachBatch(r, q, nil, func(b *column.Batch) error {
		held.add(to.ID, b.Cols[0], b.Cols[1])
		return nil
	})
}

// checkKeysRemain refuses the end of a key that foreign keys refer to.
func checkKeysRemain(env *Env, k *catalog.Known, t *ddl.Table) error {
	keys := t.Keys()
	return checkReferencedKeys(env, k, func(columns []string) bool {
		return slices.ContainsFunc(keys, func(u schema.Unique) bool { return slices.Equal(u.Columns, columns) })
	})
}

// checkIndexUnreferenced refuses to drop a unique index that foreign keys refer to.
func checkIndexUnreferenced(env *Env, k *catalog.Known, index string) error {
	if k.Table == nil {
		return nil
	}
	return checkReferencedKeys(env, k, func(columns []string) bool {
		return slices.ContainsFunc(k.Table.Keys(), func(u schema.Unique) bool { return slices.Equal(u.Columns, columns) && !(u.Index && u.Name == index) })
	})
}

func checkReferencedKeys(env *Env, k *catalog.Known, stays func(columns []string) bool) error {
	for _, ref := range env.catalog().Referring(k.Raw) {
		if !stays(ref.Key.Keys) {
			return sqlerr.New(dependentObjects, "cannot drop a key of table %s because other objects depend on it", k.Raw).
				WithDetail("constraint %s on table %s depends on it", ref.Key.Name, ref.Table.Name).WithHint("Drop that constraint first.")
		}
	}
	return nil
}

// references drops the foreign keys that refer to tables which go, or refuses to.
func (x *dropPlan) references() error {
	edited := map[uint32]bool{}
	for _, raw := range x.tables {
		for _, ref := range x.env.catalog().Referring(raw) {
			if slices.Contains(x.tables, ref.Table.Name) || edited[ref.Table.ID] {
				continue
			}
			what := "constraint " + ref.Key.Name + " on table " + ref.Table.Name
			if !x.cascade {
				return sqlerr.New(dependentObjects, "cannot drop table %s because other objects depend on it", raw).
					WithDetail("%s depends on table %s", what, raw).WithHint("Use DROP ... CASCADE to drop the dependent objects too.")
			}
			x.r.notice("NOTICE", sqlerr.SuccessfulCompletion, "drop cascades to "+what)
			edited[ref.Table.ID] = true
			cmd, err := editCommand(x.env, x.r, x.env.catalog().ByID(ref.Table.ID), func(t *ddl.Table) error {
				t.Schema.ForeignKeys = slices.DeleteFunc(t.Schema.ForeignKeys, func(f schema.ForeignKey) bool { return slices.Contains(x.tables, f.Table) })
				return nil
			})
			if err != nil {
				return err
			}
			x.cmds = append(x.cmds, cmd)
		}
	}
	return nil
}

// editReferencingKeys returns the commands that change the foreign keys which other tables have to a table.
func editReferencingKeys(env *Env, r *Execution, raw string, change func(*schema.ForeignKey)) (cmds []*pb.Command, err error) {
	seen := map[uint32]bool{}
	for _, ref := range env.catalog().Referring(raw) {
		if ref.Table.Name == raw || seen[ref.Table.ID] {
			continue
		}
		seen[ref.Table.ID] = true
		cmd, err := editCommand(env, r, env.catalog().ByID(ref.Table.ID), func(t *ddl.Table) error {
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
