package constraint

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/rel"
)

// Unique keys are enforced optimistically. A statement looks up the keys of its rows before it
// writes them, and its commit lists their hashes (pb.KeyWrites). The controllers reject the commit
// if another one has added the same hash since the lookup.

// KeyChecker collects the unique keys of the rows that a statement writes, and checks them. It must
// be released.
type KeyChecker struct {
	table *schema.Table
	Keys  []UniqueKey
	cols  []int         // fields that are part of some key
	rows  *column.Batch // the new rows, reduced to the key columns listed in cols
	// env and ctx evaluate index expressions.
	env *stmt.Env
	ctx *fn.Context
	// Written is the number of rows that had been committed to the table before the statement's
	// first read. The statement's key lookups see at least these rows, so the commit only needs to
	// be validated against later ones.
	Written uint64
	// Index is a log index up to which the statement's lookups see all deletes.
	Index uint64
	// Checked names the unique constraints that ON CONFLICT has already checked against stored
	// rows, so that Check need not do so again. The first Fresh rows are inserts, which add new
	// values for these constraints. The remaining rows are updates, which keep the key of the
	// stored row that they replace.
	Checked  []string
	Fresh    int
	memory   *resource.Account
	reserved int64 // bytes charged to memory
	// encoded lists the table column of each part of each key. A column is encoded once per occurrence.
	encoded []int
}

// UniqueKey is a unique constraint with its values in the new rows.
type UniqueKey struct {
	schema.Unique
	cols   []*column.Vector
	prefix string              // prepended to encoded values, so that different constraints do not collide
	index  *schema.UniqueIndex // the expression index or partial index; nil for a key on plain columns
}

// NewKeyChecker returns a checker for the unique keys that involve a column in set, or for all if
// set is nil. It returns nil if there is no such key.
func NewKeyChecker(env *stmt.Env, ex *stmt.Execution, t *schema.Table, set []string) *KeyChecker {
	all := t.Keys()
	if len(all)+len(t.Schema.UniqueIndexes) == 0 {
		return nil
	}
	k := &KeyChecker{table: t, rows: &column.Batch{}, memory: ex.FnCtx.Memory, env: env, ctx: ex.FnCtx}
	for _, u := range all {
		if set == nil || slices.ContainsFunc(u.Columns, func(c string) bool { return slices.Contains(set, c) }) {
			k.AddKey(u)
		}
	}
	isSet := func(field int) bool { return slices.Contains(set, t.Schema.Fields[field].Name) }
	for i := range t.Schema.UniqueIndexes {
		x := &t.Schema.UniqueIndexes[i]
		if set == nil || slices.ContainsFunc(storedexpr.ReferencedFields(t.Schema, x.Expressions()...), isSet) {
			k.addIndex(x)
		}
	}
	if len(k.Keys) == 0 {
		return nil
	}
	k.Written, k.Index = env.Txn.Writer.Written(t.ID), env.Txn.CatalogIndex()
	return k
}

// AddKey adds a key on plain columns. It must be called before Add.
func (k *KeyChecker) AddKey(u schema.Unique) {
	key := UniqueKey{Unique: u, prefix: keyPrefix(k.table, u.Name)}
	for _, name := range u.Columns {
		field := k.table.Schema.Index(name)
		at := slices.Index(k.cols, field)
		if at < 0 {
			at = len(k.cols)
			k.cols = append(k.cols, field)
			k.rows.Cols = append(k.rows.Cols, column.New(k.table.Schema.Fields[field].Type, 0))
		}
		key.cols = append(key.cols, k.rows.Cols[at])
		k.encoded = append(k.encoded, field)
	}
	k.Keys = append(k.Keys, key)
}

// keyBytes estimates the fixed memory overhead per key. String values are charged in addition, at
// twice their size.
const keyBytes = 100

// Add collects the keys of the rows in b, which must contain all of the table's columns.
func (k *KeyChecker) Add(b *column.Batch) error {
	n := keyBytes * int64(b.N*len(k.Keys))
	for _, c := range k.encoded {
		n += 2 * int64(fn.TextBytes(b.Cols[c], 0, b.N))
	}
	if err := k.Reserve(n); err != nil {
		return err
	}
	for i, c := range k.cols {
		k.rows.Cols[i].Extend(b.Cols[c])
	}
	k.rows.N += b.N
	for i := range k.Keys {
		if key := &k.Keys[i]; key.index != nil {
			if err := k.compute(key, b); err != nil {
				return err
			}
		}
	}
	return nil
}

// Reserve charges n bytes to the statement until Release.
func (k *KeyChecker) Reserve(n int64) error {
	if err := k.memory.Reserve(n); err != nil {
		return err
	}
	k.reserved += n
	return nil
}

// Release returns the reserved memory. k may be nil.
func (k *KeyChecker) Release() {
	if k != nil {
		k.memory.Release(k.reserved)
		k.reserved = 0
	}
}

// keyPrefix returns the prefix of a key's encoded values, which is empty for the primary key.
func keyPrefix(t *schema.Table, name string) string {
	if t.Model() == schema.ModelKeyed && name == t.PrimaryKeyName() {
		return ""
	}
	return name + "\x00"
}

// KeyPrefixOf returns the prefix of the encoded values of the unique key on columns.
func KeyPrefixOf(t *schema.Table, columns []string) string {
	for _, u := range t.Keys() {
		if slices.Equal(u.Columns, columns) {
			return keyPrefix(t, u.Name)
		}
	}
	return ""
}

// CheckNotNull rejects NULL in a primary key column.
func (k *KeyChecker) CheckNotNull() error {
	for i := range k.Keys {
		if k.Keys[i].prefix != "" {
			continue
		}
		for c, v := range k.Keys[i].cols {
			for row := range k.rows.N {
				if v.IsNull(row) {
					return NotNullError(k.table, &k.table.Schema.Fields[k.table.Schema.Index(k.Keys[i].Columns[c])])
				}
			}
		}
	}
	return nil
}

// encode appends the prefixed encoding of a row's key. ok is false if the key has a NULL, and
// therefore cannot conflict.
func (k *KeyChecker) encode(dst []byte, key *UniqueKey, row int) (_ []byte, ok bool) {
	for _, v := range key.cols {
		if v.IsNull(row) {
			return dst, false
		}
	}
	return rel.AppendRowKey(append(dst, key.prefix...), key.cols, row), true
}

// EachDuplicate calls f for each row that has the same value for a unique key as an earlier row.
// Rows for which left returns true are skipped, and left may be nil. Later rows are not compared
// with skipped rows or with duplicates.
func (k *KeyChecker) EachDuplicate(left func(row int) bool, f func(key *UniqueKey, row int) error) error {
	unique, seen := k.uniqueRows(), map[string]struct{}{}
	var buf []byte
rows:
	for row := range k.rows.N {
		if unique.Get(row) || left != nil && left(row) {
			continue
		}
		var own [][]byte
		for i := range k.Keys {
			from := len(buf)
			var ok bool
			if buf, ok = k.encode(buf, &k.Keys[i], row); !ok {
				continue
			}
			text := buf[from:]
			if _, again := seen[string(text)]; again {
				if err := f(&k.Keys[i], row); err != nil {
					return err
				}
				buf = buf[:0]
				continue rows
			}
			own = append(own, text)
		}
		for _, text := range own {
			seen[string(text)] = struct{}{}
		}
		buf = buf[:0]
	}
	return nil
}

// Repeated returns the rows that have the same value for a unique key as a later row.
func (k *KeyChecker) Repeated() map[int]bool {
	unique, latest, repeated := k.uniqueRows(), map[string]int{}, map[int]bool{}
	k.each(func(_ *UniqueKey, row int, text []byte) {
		if unique.Get(row) {
			return
		}
		if earlier, again := latest[string(text)]; again {
			repeated[earlier] = true
		}
		latest[string(text)] = row
	})
	return repeated
}

// each calls f with all keys of all rows.
func (k *KeyChecker) each(f func(key *UniqueKey, row int, text []byte)) {
	var buf []byte
	for i := range k.Keys {
		for row := range k.rows.N {
			var ok bool
			if buf, ok = k.encode(buf[:0], &k.Keys[i], row); ok {
				f(&k.Keys[i], row, buf)
			}
		}
	}
}

// KeyWrites returns the key hashes for the commit to validate.
func (k *KeyChecker) KeyWrites() *pb.KeyWrites {
	out := &pb.KeyWrites{Written: k.Written, Any: k.rows.N*len(k.Keys) > txn.MaxListedKeys}
	if !out.Any {
		var hashes []uint64
		k.each(func(key *UniqueKey, row int, text []byte) {
			if row < k.Fresh || !slices.Contains(k.Checked, key.Name) {
				hashes = append(hashes, xxhash.Sum64(text))
			}
		})
		out.Hashes = txn.SortedHashes(hashes)
	}
	return out
}

// DescribeKey formats a row's key for an error, such as "Key (a, b)=(1, 2)".
func DescribeKey(ctx *fn.Context, columns []string, cols []*column.Vector, row int) string {
	values := make([]string, len(cols))
	for i, v := range cols {
		values[i] = textio.FormatValue(ctx, v.Value(row))
	}
	return "Key (" + strings.Join(columns[:len(cols)], ", ") + ")=(" + strings.Join(values, ", ") + ")"
}

func (k *KeyChecker) duplicateError(ctx *fn.Context, key *UniqueKey, row int) error {
	return sqlerr.New(sqlerr.UniqueViolation, "duplicate key value violates unique constraint %q", key.Name).
		WithDetail("%s already exists.", DescribeKey(ctx, key.Columns, key.cols, row)).On(ErrorFields(k.table, "", key.Name))
}

// Check fails if a new row has the same unique key as another new row or as a stored row. It
// ignores the stored rows listed in deleted. It returns the hashes of the new keys, with which the
// commit detects concurrent inserts of the same keys. k may be nil.
func (k *KeyChecker) Check(env *stmt.Env, ex *stmt.Execution, deleted *txn.RowSet) (*pb.KeyWrites, error) {
	if k == nil || k.rows.N == 0 {
		return nil, nil
	}
	taken := func(key *UniqueKey, row int) error { return k.duplicateError(ex.FnCtx, key, row) }
	if err := k.CheckNotNull(); err != nil {
		return nil, err
	}
	if err := k.EachDuplicate(nil, taken); err != nil {
		return nil, err
	}
	for i := range k.Keys {
		key := &k.Keys[i]
		if slices.Contains(k.Checked, key.Name) {
			continue
		}
		err := k.Find(env, ex, key, deleted, func(row int, _ []byte) error { return taken(key, row) })
		if sqlerr.Code(err) == sqlerr.UniqueViolation && env.Txn.ReadsSnapshot() && env.Txn.Temps.Of(k.table) == nil {
			// The stored row may be a newer version of a row that the transaction has replaced in
			// its snapshot. That is a write conflict, after which a retry can succeed.
			err = cmp.Or(env.Txn.CheckDeletes(ex.Ctx, k.table.ID, deleted), err)
		}
		if err != nil {
			return nil, err
		}
	}
	return k.KeyWrites(), nil
}

// EachEncoded calls f with every encoded key. f must not retain the slice. k may be nil.
func (k *KeyChecker) EachEncoded(f func([]byte)) {
	if k != nil {
		k.each(func(_ *UniqueKey, _ int, text []byte) { f(text) })
	}
}

// NewKeyCollector returns a KeyChecker without keys, which charges its memory to an account. It
// accepts only keys on plain columns (AddKey), because it cannot evaluate index expressions.
func NewKeyCollector(t *schema.Table, memory *resource.Account) *KeyChecker {
	return &KeyChecker{table: t, rows: &column.Batch{}, memory: memory}
}

// Len returns the number of rows that have been added.
func (k *KeyChecker) Len() int { return k.rows.N }

// keyMatch is called when a new row has the same key as a stored row. It receives the index of the
// new row and the segment that contains the stored row.
type keyMatch func(row int, segment []byte) error

// Find calls f for each new row whose key exists in the latest data. It ignores the stored rows in
// deleted, which may be nil.
func (k *KeyChecker) Find(env *stmt.Env, ex *stmt.Execution, key *UniqueKey, deleted *txn.RowSet, f keyMatch) error {
	defer env.ReadLatest(ex)()
	return k.FindVisible(env, ex, key, deleted, f)
}

// FindVisible is like Find, but reads the statement's snapshot.
func (k *KeyChecker) FindVisible(env *stmt.Env, ex *stmt.Execution, key *UniqueKey, deleted *txn.RowSet, f keyMatch) error {
	if env.Txn.BufferMayConflict(k.table, k.EachEncoded) {
		// The lookup query cannot see the transaction's write buffer, so flush the buffer if it may
		// contain one of the keys.
		if err := env.Txn.FlushWrites(ex.Ctx); err != nil {
			return err
		}
	}
	var version *pb.TableRead
	if env.Txn.Serializable() && env.Txn.Temps.Of(k.table) == nil {
		version = env.Txn.TableVersion(k.table.ID)
	}
	found := func(segment []byte, row int64, place int) error {
		if version != nil {
			env.Txn.RecordKeyRead(version)
		}
		if deleted.Has(segment, row) {
			return nil
		}
		return f(place, segment)
	}
	if key.index == nil {
		return env.LookUpKeys(ex, k.table, key.Columns, key.cols, k.rows.N, found)
	}
	l, err := lookupByIndex(env, ex, k.table, key)
	if err != nil {
		return err
	}
	return env.RunLookup(ex, l, key.cols, k.rows.N, found)
}

// RequireInSnapshot returns a serialization failure unless, for each of the given new rows, the
// stored row that it conflicts with is visible in the transaction's snapshot. Otherwise ON CONFLICT
// could skip a row because of a key that the transaction cannot see. It modifies rows.
func (k *KeyChecker) RequireInSnapshot(env *stmt.Env, ex *stmt.Execution, rows map[int]bool) error {
	for i := 0; i < len(k.Keys) && len(rows) > 0; i++ {
		if err := k.FindVisible(env, ex, &k.Keys[i], nil, func(row int, _ []byte) error { delete(rows, row); return nil }); err != nil {
			return err
		}
	}
	if len(rows) > 0 {
		return ConcurrentUpdate()
	}
	return nil
}

// ConcurrentUpdate returns the serialization failure for a row that changed after the snapshot.
func ConcurrentUpdate() error {
	return sqlerr.New(sqlerr.SerializationFailure, "could not serialize access due to concurrent update").WithHint("The transaction might succeed if retried.")
}
