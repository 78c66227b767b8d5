package constraint

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
)

// A table may have unique keys: PRIMARY KEY, UNIQUE, unique indexes. A statement looks for the keys of
// its rows in the table before it writes them (keylookup.go). The log then finds what was committed
// in between, by hashes of the keys (pb.KeyWrites), and the statement looks again.

// KeyChecker are the keys of rows that a statement writes to a table with unique keys.
type KeyChecker struct {
	table *schema.Table
	Keys  []UniqueKey
	cols  []int         // the fields that are in some key
	rows  *column.Batch // these columns
	// session and ctx compute the values of unique indexes.
	env *stmt.Env
	ctx *fn.Context
	// Written is how many rows of the table were committed before the statement looked at
	// anything: all of its queries see these at least.
	Written uint64
	// Checked are keys that were looked for already. Of the rows behind the first fresh ones, rows that
	// they replace have had them.
	Checked  []string
	Fresh    int
	memory   *resource.Account
	reserved int64 // of it, in bytes
}

// UniqueKey is one by which no two rows are alike.
type UniqueKey struct {
	schema.Unique
	cols   []*column.Vector    // its columns, of KeyChecker.rows
	prefix string              // of what tells its values from those of other keys
	index  *schema.UniqueIndex // whose values cols has then, nil for a key of columns
}

// NewKeyChecker returns nil for a table without unique keys. An UPDATE that sets some columns needs only
// the keys with one of them; nil are all.
func NewKeyChecker(env *stmt.Env, r *stmt.Execution, t *schema.Table, set []string) *KeyChecker {
	all := t.Keys()
	if len(all)+len(t.Schema.UniqueIndexes) == 0 {
		return nil
	}
	k := &KeyChecker{table: t, rows: &column.Batch{}, memory: r.FnCtx.Memory, env: env, ctx: r.FnCtx}
	for _, u := range all {
		if set == nil || slices.ContainsFunc(u.Columns, func(c string) bool { return slices.Contains(set, c) }) {
			k.AddKey(u)
		}
	}
	for i := range t.Schema.UniqueIndexes {
		x := &t.Schema.UniqueIndexes[i]
		if set == nil || slices.ContainsFunc(set, func(name string) bool { return plan.ReferencesColumn(name, x.Expressions()...) }) {
			k.addIndex(x)
		}
	}
	if len(k.Keys) == 0 {
		return nil
	}
	k.Written = env.Txn.Writer.Written(t.ID)
	return k
}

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
	}
	k.Keys = append(k.Keys, key)
}

// keyBytes is about what is held for a key beside its texts, which are there twice.
const keyBytes = 100

// Add notes the keys of rows with the columns of the table.
func (k *KeyChecker) Add(b *column.Batch) error {
	n := keyBytes * int64(b.N*len(k.Keys))
	for _, c := range k.cols {
		n += 2 * int64(len(b.Cols[c].Data))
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

// Reserve counts memory that is held until the rows are written.
func (k *KeyChecker) Reserve(n int64) error {
	if err := k.memory.Take(n); err != nil {
		return err
	}
	k.reserved += n
	return nil
}

// Release gives the memory back; nil is fine.
func (k *KeyChecker) Release() {
	if k != nil {
		k.memory.Give(k.reserved)
		k.reserved = 0
	}
}

// keyPrefix is what the values of a unique key begin with where they are among those of others.
func keyPrefix(t *schema.Table, name string) string {
	if t.Config.UniqueKey && name == schema.PrimaryKeyName(t.Name) {
		return ""
	}
	return name + "\x00"
}

// KeyPrefixOf is keyPrefix for the key with some columns.
func KeyPrefixOf(t *schema.Table, columns []string) string {
	for _, u := range t.Keys() {
		if slices.Equal(u.Columns, columns) {
			return keyPrefix(t, u.Name)
		}
	}
	return ""
}

// CheckNotNull refuses rows that lack a part of their primary key.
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

// encode appends what tells the key of a row from others, of this key or another one. ok is false for a
// row that is like none, since a part of it is NULL.
func (k *KeyChecker) encode(dst []byte, key *UniqueKey, row int) (_ []byte, ok bool) {
	for _, v := range key.cols {
		if v.IsNull(row) {
			return dst, false
		}
	}
	return rel.AppendRowKey(append(dst, key.prefix...), key.cols, row), true
}

// EachDuplicate calls f with each row that has a key of an earlier one. Rows that left has, or for which f
// returns nil, are as if they were not there.
func (k *KeyChecker) EachDuplicate(left func(row int) bool, f func(key *UniqueKey, row int) error) error {
	seen := make(map[string]struct{}, k.rows.N)
	var buf []byte
rows:
	for row := range k.rows.N {
		if left != nil && left(row) {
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

// KeyWrites is what the commit of the rows has to tell.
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

// DescribeKey names the values that a row has in some columns as error messages do.
func DescribeKey(ctx *fn.Context, columns []string, cols []*column.Vector, row int) string {
	var names, values string
	for i, v := range cols {
		if i > 0 {
			names, values = names+", ", values+", "
		}
		names += columns[i]
		values += fn.FormatValue(ctx, v.Value(row))
	}
	return "Key (" + names + ")=(" + values + ")"
}

// duplicateError is the error for a row whose key is there.
func (k *KeyChecker) duplicateError(ctx *fn.Context, key *UniqueKey, row int) error {
	return sqlerr.New(sqlerr.UniqueViolation, "duplicate key value violates unique constraint %q", key.Name).
		WithDetail("%s already exists.", DescribeKey(ctx, key.Columns, key.cols, row)).On(ErrorFields(k.table, "", key.Name))
}

// Check refuses rows that have a key which is there, but for those that the statement takes away, and
// returns what the commit has to tell.
func (k *KeyChecker) Check(env *stmt.Env, r *stmt.Execution, gone *txn.RowSet) (*pb.KeyWrites, error) {
	if k == nil || k.rows.N == 0 {
		return nil, nil
	}
	taken := func(key *UniqueKey, row int) error { return k.duplicateError(r.FnCtx, key, row) }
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
		if err := k.Find(env, r, key, gone, func(row int, _ []byte) error { return taken(key, row) }); err != nil {
			return nil, err
		}
	}
	return k.KeyWrites(), nil
}

// EachEncoded calls f with every encoded key, which is valid during the call. k may be nil.
func (k *KeyChecker) EachEncoded(f func([]byte)) {
	if k != nil {
		k.each(func(_ *UniqueKey, _ int, text []byte) { f(text) })
	}
}

// NewKeyCollector returns a KeyChecker without keys, which charges its memory to an account.
func NewKeyCollector(t *schema.Table, memory *resource.Account) *KeyChecker {
	return &KeyChecker{table: t, rows: &column.Batch{}, memory: memory}
}

// Len returns the number of rows that have been added.
func (k *KeyChecker) Len() int { return k.rows.N }

// keyMatch receives the number of a new row, and the segment of a stored row with the same key.
type keyMatch func(row int, segment []byte) error

// Find calls f with each row that has the key of one in the table. gone are rows that the statement
// takes away, nil for none.
func (k *KeyChecker) Find(env *stmt.Env, r *stmt.Execution, key *UniqueKey, gone *txn.RowSet, f keyMatch) error {
	defer env.ReadLatest(r)()
	return k.FindVisible(env, r, key, gone, f)
}

// FindVisible is find among the rows that the statement sees.
func (k *KeyChecker) FindVisible(env *stmt.Env, r *stmt.Execution, key *UniqueKey, gone *txn.RowSet, f keyMatch) error {
	if env.Txn.BufferMayConflict(k.table, k.EachEncoded) { // else nobody need see them for this
		if err := env.Txn.FlushWrites(r.Ctx); err != nil {
			return err
		}
	}
	var version *pb.TableRead
	if env.Txn.Serializable() && env.Txn.Temps.Of(k.table) == nil {
		version = env.Txn.TableVersion(k.table.ID)
	}
	found := func(segment []byte, row int64, place int) error {
		if version != nil {
			env.Txn.NoteKeyRead(version)
		}
		if gone.Has(segment, row) {
			return nil
		}
		return f(place, segment)
	}
	if key.index == nil {
		return env.LookUpKeys(r, k.table, key.Columns, key.cols, k.rows.N, found)
	}
	l, err := lookupByIndex(env, r, k.table, key)
	if err != nil {
		return err
	}
	return env.RunLookup(r, l, key.cols, k.rows.N, found)
}

// RequireInSnapshot fails unless the transaction's snapshot has a key of each of the given rows.
// Otherwise the transaction would skip a row and then not find its key. It modifies rows.
func (k *KeyChecker) RequireInSnapshot(env *stmt.Env, r *stmt.Execution, rows map[int]bool) error {
	for i := 0; i < len(k.Keys) && len(rows) > 0; i++ {
		if err := k.FindVisible(env, r, &k.Keys[i], nil, func(row int, _ []byte) error { delete(rows, row); return nil }); err != nil {
			return err
		}
	}
	if len(rows) > 0 {
		return ConcurrentUpdate()
	}
	return nil
}

func ConcurrentUpdate() error {
	return sqlerr.New(sqlerr.SerializationFailure, "could not serialize access due to concurrent update").WithHint("The transaction might succeed if retried.")
}
