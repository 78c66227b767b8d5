package dml

import (
	"bytes"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterstate"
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

// freedKey is a foreign key that references the table being changed by a DELETE or UPDATE. The
// statement may remove ("free") key values that rows of the referencing table still use.
type freedKey struct {
	catalog.Referrer
	from    int      // index of the key's first column in the query's output
	trimmed []string // referencing columns whose trailing spaces are ignored
}

// freedKeys collects the key values that one execution of a DELETE or UPDATE removes and that
// foreign keys may still reference. The slices rows, written and next have one element per foreign
// key.
type freedKeys struct {
	of   []freedKey
	rows []*column.Batch // for each foreign key, the referenced values before the change
	// written is the committed row count of each referencing table, recorded before the statement
	// searches that table for references to the removed keys. The commit checks the rows that were
	// added later.
	written []uint64
	next    []*column.Batch // for each foreign key, the referenced values after an UPDATE
	// deferred are the referential actions that must run after the statement's own change.
	deferred []func() error
}

// pendingDeletes is an immutable stack with one entry for each statement of a cascade. An entry
// holds the rows that its statement is about to delete, which queries still see. nil is empty.
type pendingDeletes struct {
	table uint32
	rows  *txn.RowSet
	outer *pendingDeletes
}

func (d *pendingDeletes) has(table uint32, segment []byte, row int64) bool {
	for ; d != nil; d = d.outer {
		if d.table == table && d.rows.Has(segment, row) {
			return true
		}
	}
	return false
}

// selectReferencedKeys adds the columns that foreign keys reference to the query's output. name is
// the table's alias.
func (up *updatePlan) selectReferencedKeys(env *stmt.Env, name string, sel *pg.SelectStmt) {
	if env.Txn.Temps.Of(up.table) != nil {
		return
	}
	for _, ref := range env.Catalog().Referring(up.table.Name) {
		if up.verb == "UPDATE" && !slices.ContainsFunc(ref.Key.Keys, func(c string) bool { return slices.Contains(up.set, c) }) {
			continue
		}
		env.KeepTables(ref.Table)
		key := freedKey{Referrer: ref, from: len(sel.TargetList) + 2, trimmed: constraint.PaddedColumns(ref, up.table)}
		for _, c := range ref.Key.Keys {
			sel.TargetList = append(sel.TargetList, syntax.ResTarget(syntax.InternalColumn(name, c)))
		}
		up.frees = append(up.frees, key)
	}
}

// checkMergeable rejects a MERGE action that would remove referenced keys.
func (up *updatePlan) checkMergeable(env *stmt.Env) error {
	if up.selectReferencedKeys(env, "", &pg.SelectStmt{}); len(up.frees) > 0 {
		return sqlerr.New(sqlerr.FeatureNotSupported, "MERGE cannot delete or update keys that are referenced by a foreign key").
			WithHint("Use DELETE or UPDATE instead.")
	}
	return nil
}

// newFreed returns a collector for one execution, or nil if no foreign key is affected. It must be
// called before the statement's first read, which then sees all the rows that freedKeys.written counts.
func (up *updatePlan) newFreed(env *stmt.Env, ex *stmt.Execution) *freedKeys {
	if len(up.frees) == 0 {
		return nil
	}
	f := &freedKeys{of: up.frees}
	for _, key := range up.frees {
		rows := &column.Batch{}
		for _, c := range key.Key.Keys {
			rows.Cols = append(rows.Cols, column.NewCharged(ex.Memory, up.table.Schema.Fields[up.table.Schema.Index(c)].Type, 0))
		}
		next := &column.Batch{}
		for _, v := range rows.Cols {
			next.Cols = append(next.Cols, column.NewCharged(ex.Memory, v.Type, 0))
		}
		f.next = append(f.next, next)
		f.rows, f.written = append(f.rows, rows), append(f.written, env.Txn.Writer.Written(key.Table.ID))
	}
	return f
}

// add collects the old keys of deleted or updated rows.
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

// addNew collects the key values after an UPDATE. rows must be the updated versions of the rows
// that were last passed to add.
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

// nextOf returns the new values of the given old keys.
func (f *freedKeys) nextOf(i int, values *constraint.KeyRows) (out []*column.Vector) {
	for _, v := range f.next[i].Cols {
		out = append(out, v.Gather(values.First))
	}
	return out
}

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

// enforce applies the referential action, such as CASCADE, for each removed key that is still
// referenced, or fails if there is no action. It returns the key hashes that the commit validates.
// w holds the statement's new rows, which may bring a removed key back.
func (f *freedKeys) enforce(env *stmt.Env, ex *stmt.Execution, up *updatePlan, w *tableWriter) (changes []txn.Change, err error) {
	if f == nil {
		return nil, nil
	}
	deleted := &pendingDeletes{up.table.ID, w.deleted, up.except}
	stay := map[string]struct{}{}
	w.keys.EachEncoded(func(text []byte) { stay[string(text)] = struct{}{} })
	for i := range f.of {
		ref := &f.of[i]
		values, err := constraint.DistinctKeys(ex.FnCtx, f.rows[i].Cols, f.rows[i].N, up.table, ref.Key.Keys)
		if err != nil {
			return nil, err
		}
		action, prefix := up.action(ref), constraint.KeyPrefixOf(up.table, ref.Key.Keys)
		ended := values.Where(func(k int) bool { _, stays := stay[prefix+values.Encoded[k]]; return !stays })
		if up.verb != "UPDATE" || action == "" {
			values = ended
		} else {
			// An ON UPDATE action such as CASCADE or RESTRICT applies to every referenced key that changed,
			// even if the same UPDATE gives the old key value to another row.
			values = values.Where(func(k int) bool { return f.changes(i, values.First[k]) })
		}
		if values.N == 0 {
			continue
		}
		others := deleted
		if up.verb == "UPDATE" && !slices.ContainsFunc(ref.Key.Columns, func(c string) bool { return slices.Contains(up.set, c) }) {
			// The UPDATE does not change the foreign key's own columns. If the table references
			// itself, the updated rows keep their references, so the search must not skip them as
			// deleted.
			others = up.except
		}
		found, err := constraint.FindReferenced(env, ex, ref.Referrer, ref.trimmed, values,
			func(segment []byte, row int64) bool { return others.has(ref.Table.ID, segment, row) })
		if err != nil {
			return nil, err
		}
		referenced := found >= 0
		if !referenced && schema.ChangesRows(action) && ref.Table.ID == up.table.ID {
			// The action also applies to the statement's new rows, which the lookup cannot see.
			if referenced, err = w.refs.ReferencesAny(ex.FnCtx, ref.Key.Name, ended); err != nil {
				return nil, err
			}
		}
		switch {
		case !referenced:
		case action == "" && env.Txn.Defers(&ref.Key):
			constraint.Defer(env, ref.Referrer, values)
		case !schema.ChangesRows(action):
			return nil, f.stillReferencedError(ex, up.table, ref, values, found)
		case up.verb == "UPDATE":
			next := f.nextOf(i, values)
			f.deferred = append(f.deferred, func() error { return runAction(env, ex, ref, action, values, next, nil) })
		case action == setDefault:
			// Run SET DEFAULT after the DELETE, because the default value may reference a row that
			// this statement deletes.
			f.deferred = append(f.deferred, func() error { return runAction(env, ex, ref, action, values, nil, nil) })
		default:
			// Skip the rows of all enclosing statements, or a cycle of references would never end.
			if err := runAction(env, ex, ref, action, values, nil, deleted); err != nil {
				return nil, err
			}
		}
		if ended.N == 0 {
			continue
		}
		hashes, err := constraint.AppendReferenceHashes(ex.FnCtx, nil, up.table, ended)
		if err != nil {
			return nil, err
		}
		changes = append(changes, txn.Change{Table: ref.Table.ID, Keys: &pb.KeyWrites{Written: f.written[i], Freed: txn.SortedHashes(hashes)}})
	}
	return changes, nil
}

// changes reports whether the UPDATE changes the row's values in the columns that foreign key i
// references.
func (f *freedKeys) changes(i, row int) bool {
	return string(rel.AppendRowKey(nil, f.rows[i].Cols, row)) != string(rel.AppendRowKey(nil, f.next[i].Cols, row))
}

func (f *freedKeys) stillReferencedError(ex *stmt.Execution, t *schema.Table, ref *freedKey, values *constraint.KeyRows, at int) error {
	other := catalog.BaseName(ref.Table.Name)
	return sqlerr.New(constraint.ForeignKeyViolation,
		"update or delete on table %q violates foreign key constraint %q on table %q",
		catalog.BaseName(t.Name), ref.Key.Name, other).
		WithDetail("%s is still referenced from table %q.",
			constraint.DescribeKey(ex.FnCtx, ref.Key.Keys, values.Cols, at), other).
		On(constraint.ErrorFields(ref.Table, "", ref.Key.Name))
}

// Referential actions, as stored in a foreign key's definition. The empty string is NO ACTION.
const (
	cascade    = "cascade"
	setDefault = "set default"
)

// action returns the ON DELETE or ON UPDATE action of a foreign key.
func (up *updatePlan) action(ref *freedKey) string {
	if up.verb == "DELETE" {
		return ref.Key.OnDelete
	}
	return ref.Key.OnUpdate
}

// maxCascadeDepth keeps a cascade from overflowing the stack, which would end the process. Each level takes about
// 3 kB of a stack of at most 512 MB, so a memory limit of several gigabytes does not prevent that.
const maxCascadeDepth = 100_000

// runAction executes a referential action as a nested UPDATE or DELETE. next are the new key
// values, or nil if the keys are deleted. It skips the rows in deleted.
func runAction(
	env *stmt.Env, ex *stmt.Execution, ref *freedKey, action string, values *constraint.KeyRows,
	next []*column.Vector, deleted *pendingDeletes,
) error {
	// A cascade nests one statement for each row in a chain of references.
	if ex.CascadeDepth >= maxCascadeDepth {
		return sqlerr.New(sqlerr.StatementTooComplex, "referential actions are nested more than %d levels deep", maxCascadeDepth)
	}
	ex.CascadeDepth++
	defer func() { ex.CascadeDepth-- }()
	const statementBytes, columnBytes = 16 << 10, 512
	level := int64(statementBytes + columnBytes*len(ref.Table.Schema.Fields))
	if err := ex.Memory.Reserve(level); err != nil {
		return err
	}
	defer ex.Memory.Release(level)
	cols, err := constraint.CastKeys(ex.FnCtx, values.Cols, ref.Table, ref.Key.Columns)
	if err != nil {
		return err
	}
	keys := &column.Batch{N: values.N, Cols: cols}
	var b sql.Builder
	table := b.Alias("table")
	v, where := stmt.KeyRelation(&b, ref.Table, table, ref.Key.Columns, &keys, ref.trimmed...)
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
	up, verb := &updatePlan{extra: v, except: deleted, isAction: true}, "UPDATE"
	if action == cascade && next == nil {
		verb, set = "DELETE", nil
	}
	old := ex.Runner
	defer func() { ex.Runner = old }()
	// Take a new snapshot. The commit looks for new references only in rows added after the counts
	// in freedKeys.written were recorded, so the action must see all earlier rows.
	ex.Runner = env.OpenRunnerAt(ex, false, "", nil)
	if err := checkActionInSnapshot(env, ex, ref, cols, values.N); err != nil {
		return err
	}
	own := &stmt.Prepared{Parsed: syntax.Unguarded(b.Statement(query)), CatalogVersion: env.Txn.CatalogVersion()}
	if err := up.prepare(ex.Ctx, env, own, updateClauses{verb, env.TableRef(ref.Table, table), query.GetSelectStmt(), set, nil}); err != nil {
		return err
	}
	err = up.once(env, ex, nil)
	if o, ok := env.Catalog().Protected(catalog.OID(ref.Table.ID)); ok && !env.Authz.Privileges().ReadsAll(o) {
		stmt.RedactRow(err)
	}
	return err
}

// checkActionInSnapshot fails if a referential action would change a row that the snapshot of a REPEATABLE READ
// transaction lacks. The transaction would otherwise see the action's result beside the row's older version.
// keys holds n values of the foreign key, and ex.Runner reads the latest data.
func checkActionInSnapshot(env *stmt.Env, ex *stmt.Execution, ref *freedKey, keys []*column.Vector, n int) error {
	if !env.Txn.Repeatable() {
		return nil
	}
	latest := ex.Runner
	ex.Runner = env.OpenRunner(ex, false)
	var visible txn.RowSet
	err := env.LookUpKeys(ex, ref.Table, ref.Key.Columns, keys, n, func(segment []byte, row int64, _ int) error {
		visible.AddRow(segment, row)
		return nil
	}, ref.trimmed...)
	if ex.Runner = latest; err != nil {
		return err
	}
	uncommitted := []byte(clusterstate.UncommittedSegment(""))
	return env.LookUpKeys(ex, ref.Table, ref.Key.Columns, keys, n, func(segment []byte, row int64, _ int) error {
		if !visible.Has(segment, row) && !bytes.HasPrefix(segment, uncommitted) {
			return constraint.ConcurrentUpdate()
		}
		return nil
	}, ref.trimmed...)
}

// hasActions reports whether the statement can trigger referential actions, which must commit with
// it.
func (up *updatePlan) hasActions() bool {
	return slices.ContainsFunc(up.frees, func(f freedKey) bool { return schema.ChangesRows(up.action(&f)) })
}
