package dml

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/sql"
)

// freedKey is a key that rows of another table may refer to, and that a DELETE or UPDATE may end.
type freedKey struct {
	catalog.Referrer
	from int // where the query has its columns
}

// freedKeys are those of the rows that one execution takes away.
type freedKeys struct {
	of      []freedKey
	rows    []*column.Batch // for each, the keys
	written []uint64        // for each, how many rows of the other table were committed before
	next    []*column.Batch // for each, the keys that an UPDATE puts in their places
	// deferred are actions that need the new rows to be there.
	deferred []func() error
}

// selectReferencedKeys has the query of a DELETE or UPDATE give the keys that others may refer to: name is what the
// query calls the table.
func (x *updatePlan) selectReferencedKeys(env *stmt.Env, name string, sel *pg.SelectStmt) {
	if env.Txn.Temps.Of(x.table) != nil {
		return
	}
	for _, ref := range env.Catalog().Referring(x.table.Name) {
		if x.verb == "UPDATE" && !slices.ContainsFunc(ref.Key.Keys, func(c string) bool { return slices.Contains(x.set, c) }) {
			continue
		}
		x.frees = append(x.frees, freedKey{ref, len(sel.TargetList) + 2})
		for _, c := range ref.Key.Keys {
			sel.TargetList = append(sel.TargetList, syntax.ResTarget(syntax.InternalColumn(name, c)))
		}
	}
}

// checkMergeable refuses clauses of MERGE that end keys which others may refer to.
func (x *updatePlan) checkMergeable(env *stmt.Env) error {
	if x.selectReferencedKeys(env, "", &pg.SelectStmt{}); len(x.frees) > 0 {
		return sqlerr.Unsupported("MERGE that deletes or updates keys referenced by a foreign key").WithHint("Use DELETE or UPDATE instead.")
	}
	return nil
}

// newFreed begins to gather the keys; nil where nobody refers to any.
func (x *updatePlan) newFreed(env *stmt.Env) *freedKeys {
	if len(x.frees) == 0 {
		return nil
	}
	f := &freedKeys{of: x.frees}
	for _, key := range x.frees {
		rows := &column.Batch{}
		for _, c := range key.Key.Keys {
			rows.Cols = append(rows.Cols, column.New(x.table.Schema.Fields[x.table.Schema.Index(c)].Type, 0))
		}
		next := &column.Batch{}
		for _, v := range rows.Cols {
			next.Cols = append(next.Cols, column.New(v.Type, 0))
		}
		f.next = append(f.next, next)
		f.rows, f.written = append(f.rows, rows), append(f.written, env.Txn.Writer.Written(key.Table.ID))
	}
	return f
}

// add notes the keys of rows that go.
func (f *freedKeys) add(b *column.Batch) {
	if f == nil {
		return
	}
	for i, key := range f.of {
		for c, v := range f.rows[i].Cols {
			v.Extend(b.Cols[key.from+c])
		}
		f.rows[i].N += b.N
	}
}

// addNew notes the rows of the table that come in the place of those that were added last.
func (f *freedKeys) addNew(t *schema.Table, rows *column.Batch) {
	if f == nil {
		return
	}
	for i, key := range f.of {
		for c, name := range key.Key.Keys {
			f.next[i].Cols[c].Extend(rows.Cols[t.Schema.Index(name)])
		}
		f.next[i].N += rows.N
	}
}

// nextOf returns what some keys become.
func (f *freedKeys) nextOf(i int, values *constraint.KeyRows) (out []*column.Vector) {
	for _, v := range f.next[i].Cols {
		next := column.New(v.Type, 0)
		for _, row := range values.First {
			next.AppendFrom(v, row)
		}
		out = append(out, next)
	}
	return out
}

// runDeferred carries out the actions that were put off until the new rows are there.
func (f *freedKeys) runDeferred() error {
	if f == nil {
		return nil
	}
	for _, do := range f.deferred {
		if err := do(); err != nil {
			return err
		}
	}
	return nil
}

// enforce refuses the end of keys that rows refer to, or does with these what the constraint says, and
// returns what the commit has to tell. again are the keys of the rows that come in the place of those
// that go.
func (f *freedKeys) enforce(env *stmt.Env, r *stmt.Execution, x *updatePlan, gone *txn.RowSet, again *constraint.KeyChecker) (changes []txn.Change, err error) {
	if f == nil {
		return nil, nil
	}
	stay := map[string]struct{}{}
	again.EachEncoded(func(text []byte) { stay[string(text)] = struct{}{} })
	for i := range f.of {
		ref := &f.of[i]
		values, err := constraint.DistinctKeys(r.FnCtx, f.rows[i].Cols, f.rows[i].N, x.table, ref.Key.Keys)
		if err != nil {
			return nil, err
		}
		action, prefix := x.action(ref), constraint.KeyPrefixOf(x.table, ref.Key.Keys)
		ended := values.Where(func(k int) bool { _, stays := stay[prefix+values.Encoded[k]]; return !stays })
		if x.verb != "UPDATE" || action == "" {
			values = ended
		} else { // a row that gets the key of another one takes along those that refer to it
			values = values.Where(func(k int) bool { return f.changes(i, values.First[k]) })
		}
		if values.N == 0 {
			continue
		}
		others := gone
		if x.verb == "UPDATE" && !slices.ContainsFunc(ref.Key.Columns, func(c string) bool { return slices.Contains(x.set, c) }) {
			others = nil // rows of the same table refer to the keys still
		}
		found, err := findReferencedKey(env, r, ref, values, x.table, others)
		if err != nil {
			return nil, err
		}
		switch {
		case found < 0:
		case action == "":
			return nil, f.stillReferred(r, x.table, ref, values, found)
		case x.verb == "UPDATE":
			next := f.nextOf(i, values)
			f.deferred = append(f.deferred, func() error { return runAction(env, r, ref, action, values, next, nil) })
		case action == setDefault: // to a row that may be gone
			f.deferred = append(f.deferred, func() error { return runAction(env, r, ref, action, values, nil, nil) })
		default:
			if err := runAction(env, r, ref, action, values, nil, gone); err != nil {
				return nil, err
			}
		}
		if ended.N == 0 {
			continue
		}
		hashes := make([]uint64, ended.N)
		for k, text := range ended.Encoded {
			hashes[k] = constraint.ReferenceHash(&ref.Key, text)
		}
		changes = append(changes, txn.Change{Table: ref.Table.ID, Keys: &pb.KeyWrites{Written: f.written[i], Freed: txn.SortedHashes(hashes)}})
	}
	return changes, nil
}

// changes tells whether a row of those that were added gets another key.
func (f *freedKeys) changes(i, row int) bool {
	return string(rel.AppendRowKey(nil, f.rows[i].Cols, row)) != string(rel.AppendRowKey(nil, f.next[i].Cols, row))
}

// findReferencedKey looks for rows that refer to one of some keys, and returns the number of such a key, -1 for none.
// Rows of the same table may go with them, which gone has; nil for none.
func findReferencedKey(env *stmt.Env, r *stmt.Execution, ref *freedKey, values *constraint.KeyRows, t *schema.Table, gone *txn.RowSet) (found int, err error) {
	defer env.ReadLatest(r)()
	if err := env.Txn.FlushWrites(r.Ctx); err != nil {
		return -1, err
	}
	cols, err := constraint.CastTo(r.FnCtx, values.Cols, ref.Table, ref.Key.Columns)
	if err != nil {
		return -1, nil // a value that the other column cannot have
	}
	found = -1
	return found, env.LookUpKeys(r, ref.Table, ref.Key.Columns, cols, values.N, func(segment []byte, row int64, place int) error {
		if ref.Table.ID != t.ID || gone == nil || !gone.Has(segment, row) {
			found = place
		}
		return nil
	})
}

func (f *freedKeys) stillReferred(r *stmt.Execution, t *schema.Table, ref *freedKey, values *constraint.KeyRows, at int) error {
	other := catalog.BaseName(ref.Table.Name)
	return sqlerr.New(constraint.ForeignKeyViolation, "update or delete on table %q violates foreign key constraint %q on table %q", catalog.BaseName(t.Name), ref.Key.Name, other).
		WithDetail("%s is still referenced from table %q.", constraint.DescribeKey(r.FnCtx, ref.Key.Keys, values.Cols, at), other).On(constraint.ErrorFields(ref.Table, "", ref.Key.Name))
}

// Actions of foreign keys, beside "" that refuses.
const (
	cascade    = "cascade"
	setDefault = "set default"
)

// action returns what becomes of the rows that refer to a key which the statement ends.
func (x *updatePlan) action(ref *freedKey) string {
	if x.verb == "DELETE" {
		return ref.Key.OnDelete
	}
	return ref.Key.OnUpdate
}

// runAction carries out the action of a foreign key for the rows that refer to some keys, as a statement of its
// own. next are what the keys become, nil if their rows go. gone are rows that go anyway.
func runAction(env *stmt.Env, r *stmt.Execution, ref *freedKey, action string, values *constraint.KeyRows, next []*column.Vector, gone *txn.RowSet) error {
	cols, err := constraint.CastTo(r.FnCtx, values.Cols, ref.Table, ref.Key.Columns)
	if err != nil {
		return err
	}
	keys := &column.Batch{N: values.N, Cols: cols}
	var b sql.Builder
	table := b.Alias("table")
	v, where := stmt.KeyRelation(&b, ref.Table, table, ref.Key.Columns, &keys)
	if next, err = constraint.CastTo(r.FnCtx, next, ref.Table, ref.Key.Columns); err != nil {
		return err
	}
	var set []*pg.Node
	for i, c := range ref.Key.Columns {
		to := sql.Null()
		switch {
		case action == setDefault:
			to = sql.Default()
		case action == cascade && next != nil:
			to, keys.Cols = stmt.AddColumn(&b, v, next[i].Type), append(keys.Cols, next[i])
		}
		set = append(set, sql.As(to, c))
	}
	query := sql.Select{From: sql.From(stmt.VirtualRef(v.Name)), Where: where}.Node()
	x := &updatePlan{verb: "UPDATE", extra: v, except: gone}
	if action == cascade && next == nil {
		x.verb, set = "DELETE", nil
	}
	old := r.Runner
	defer func() { r.Runner = old }()
	r.Runner = env.OpenRunnerAt(r, false, "", nil) // its first look comes behind the count of rows
	own := &stmt.Prepared{Parsed: syntax.Unguarded(b.Statement(query)), CatalogVersion: env.Txn.CatalogVersion()}
	if err := x.prepare(r.Ctx, env, own, env.TableRef(ref.Table, table), query.GetSelectStmt(), set, nil); err != nil {
		return err
	}
	err = x.once(env, r, nil)
	if o, ok := env.Catalog().Protected(catalog.OID(ref.Table.ID)); ok && !env.Authz.Rights().ReadsWholly(o) {
		stmt.RedactRow(err)
	}
	return err
}

// hasActions tells whether the end of rows may be that of others, which is one step.
func (x *updatePlan) hasActions() bool {
	return slices.ContainsFunc(x.frees, func(f freedKey) bool { return x.action(&f) != "" })
}
