package session

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/api/pb"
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

// maxListedKeys is how many keys a commit tells one by one. One with more conflicts with every
// other that brings rows.
const maxListedKeys = 100_000

// KeyChecker are the keys of rows that a statement writes to a table with unique keys.
type KeyChecker struct {
	table *schema.Table
	keys  []uniqueKey
	cols  []int         // the fields that are in some key
	rows  *column.Batch // these columns
	// session and ctx compute the values of unique indexes.
	env *Env
	ctx *fn.Context
	// written is how many rows of the table were committed before the statement looked at
	// anything: all of its queries see these at least.
	written uint64
	// checked are keys that were looked for already. Of the rows behind the first fresh ones, rows that
	// they replace have had them.
	checked  []string
	fresh    int
	memory   *resource.Account
	reserved int64 // of it, in bytes
}

// uniqueKey is one by which no two rows are alike.
type uniqueKey struct {
	schema.Unique
	cols   []*column.Vector    // its columns, of KeyChecker.rows
	prefix string              // of what tells its values from those of other keys
	index  *schema.UniqueIndex // whose values cols has then, nil for a key of columns
}

// newKeyChecker returns nil for a table without unique keys. An UPDATE that sets some columns needs only
// the keys with one of them; nil are all.
func newKeyChecker(env *Env, r *Execution, t *schema.Table, set []string) *KeyChecker {
	all := t.Keys()
	if len(all)+len(t.Schema.UniqueIndexes) == 0 {
		return nil
	}
	k := &KeyChecker{table: t, rows: &column.Batch{}, memory: r.fnCtx.Memory, env: env, ctx: r.fnCtx}
	for _, u := range all {
		if set == nil || slices.ContainsFunc(u.Columns, func(c string) bool { return slices.Contains(set, c) }) {
			k.addKey(u)
		}
	}
	for i := range t.Schema.UniqueIndexes {
		x := &t.Schema.UniqueIndexes[i]
		if set == nil || slices.ContainsFunc(set, func(name string) bool { return plan.ReferencesColumn(name, x.Expressions()...) }) {
			k.addIndex(x)
		}
	}
	if len(k.keys) == 0 {
		return nil
	}
	k.written = env.txn.Writer.Written(t.ID)
	return k
}

func (k *KeyChecker) addKey(u schema.Unique) {
	key := uniqueKey{Unique: u, prefix: keyPrefix(k.table, u.Name)}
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
	k.keys = append(k.keys, key)
}

// keyBytes is about what is held for a key beside its texts, which are there twice.
const keyBytes = 100

// add notes the keys of rows with the columns of the table.
func (k *KeyChecker) add(b *column.Batch) error {
	n := keyBytes * int64(b.N*len(k.keys))
	for _, c := range k.cols {
		n += 2 * int64(len(b.Cols[c].Data))
	}
	if err := k.reserve(n); err != nil {
		return err
	}
	for i, c := range k.cols {
		k.rows.Cols[i].Extend(b.Cols[c])
	}
	k.rows.N += b.N
	for i := range k.keys {
		if key := &k.keys[i]; key.index != nil {
			if err := k.compute(key, b); err != nil {
				return err
			}
		}
	}
	return nil
}

// reserve counts memory that is held until the rows are written.
func (k *KeyChecker) reserve(n int64) error {
	if err := k.memory.Take(n); err != nil {
		return err
	}
	k.reserved += n
	return nil
}

// release gives the memory back; nil is fine.
func (k *KeyChecker) release() {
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

// keyPrefixOf is keyPrefix for the key with some columns.
func keyPrefixOf(t *schema.Table, columns []string) string {
	for _, u := range t.Keys() {
		if slices.Equal(u.Columns, columns) {
			return keyPrefix(t, u.Name)
		}
	}
	return ""
}

// checkNotNull refuses rows that lack a part of their primary key.
func (k *KeyChecker) checkNotNull() error {
	for i := range k.keys {
		if k.keys[i].prefix != "" {
			continue
		}
		for c, v := range k.keys[i].cols {
			for row := range k.rows.N {
				if v.IsNull(row) {
					return notNullError(k.table, &k.table.Schema.Fields[k.table.Schema.Index(k.keys[i].Columns[c])])
				}
			}
		}
	}
	return nil
}

// encode appends what tells the key of a row from others, of this key or another one. ok is false for a
// row that is like none, since a part of it is NULL.
func (k *KeyChecker) encode(dst []byte, key *uniqueKey, row int) (_ []byte, ok bool) {
	for _, v := range key.cols {
		if v.IsNull(row) {
			return dst, false
		}
	}
	return rel.AppendRowKey(append(dst, key.prefix...), key.cols, row), true
}

// eachDuplicate calls f with each row that has a key of an earlier one. Rows that left has, or for which f
// returns nil, are as if they were not there.
func (k *KeyChecker) eachDuplicate(left func(row int) bool, f func(key *uniqueKey, row int) error) error {
	seen := make(map[string]struct{}, k.rows.N)
	var buf []byte
rows:
	for row := range k.rows.N {
		if left != nil && left(row) {
			continue
		}
		var own [][]byte
		for i := range k.keys {
			from := len(buf)
			var ok bool
			if buf, ok = k.encode(buf, &k.keys[i], row); !ok {
				continue
			}
			text := buf[from:]
			if _, again := seen[string(text)]; again {
				if err := f(&k.keys[i], row); err != nil {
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
func (k *KeyChecker) each(f func(key *uniqueKey, row int, text []byte)) {
	var buf []byte
	for i := range k.keys {
		for row := range k.rows.N {
			var ok bool
			if buf, ok = k.encode(buf[:0], &k.keys[i], row); ok {
				f(&k.keys[i], row, buf)
			}
		}
	}
}

// keyWrites is what the commit of the rows has to tell.
func (k *KeyChecker) keyWrites() *pb.KeyWrites {
	out := &pb.KeyWrites{Written: k.written, Any: k.rows.N*len(k.keys) > maxListedKeys}
	if !out.Any {
		var hashes []uint64
		k.each(func(key *uniqueKey, row int, text []byte) {
			if row < k.fresh || !slices.Contains(k.checked, key.Name) {
				hashes = append(hashes, xxhash.Sum64(text))
			}
		})
		out.Hashes = sortedHashes(hashes)
	}
	return out
}

// sortedHashes writes hashes as a commit has them.
func sortedHashes(hashes []uint64) []byte {
	slices.Sort(hashes)
	out := make([]byte, 0, 8*len(hashes))
	for _, h := range hashes {
		out = binary.LittleEndian.AppendUint64(out, h)
	}
	return out
}

// describeKey names the values that a row has in some columns as error messages do.
func describeKey(ctx *fn.Context, columns []string, cols []*column.Vector, row int) string {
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
func (k *KeyChecker) duplicateError(ctx *fn.Context, key *uniqueKey, row int) error {
	return sqlerr.New(sqlerr.UniqueViolation, "duplicate key value violates unique constraint %q", key.Name).
		WithDetail("%s already exists.", describeKey(ctx, key.Columns, key.cols, row)).On(errorFields(k.table, "", key.Name))
}

// mergeKeys returns what a commit tells of the keys of several statements, of which some may be nil.
func mergeKeys(list ...*pb.KeyWrites) *pb.KeyWrites {
	list = slices.DeleteFunc(list, func(k *pb.KeyWrites) bool { return k == nil })
	if len(list) < 2 {
		return append(list, nil)[0]
	}
	out, n := &pb.KeyWrites{Written: list[0].Written}, 0
	for _, k := range list {
		out.Written, out.Any, out.Still = min(out.Written, k.Written), out.Any || k.Any, out.Still || k.Still
		n += (len(k.Hashes) + len(k.Refers) + len(k.Freed)) / 8
	}
	if out.Any = out.Any || n > maxListedKeys; out.Any {
		return out
	}
	out.Hashes = mergeHashes(list, (*pb.KeyWrites).GetHashes)
	out.Refers = mergeHashes(list, (*pb.KeyWrites).GetRefers)
	out.Freed = mergeHashes(list, (*pb.KeyWrites).GetFreed)
	return out
}

func mergeHashes(list []*pb.KeyWrites, of func(*pb.KeyWrites) []byte) []byte {
	var hashes []uint64
	for _, k := range list {
		for h := of(k); len(h) > 0; h = h[8:] {
			hashes = append(hashes, binary.LittleEndian.Uint64(h))
		}
	}
	return sortedHashes(hashes)
}

// check refuses rows that have a key which is there, but for those that the statement takes away, and
// returns what the commit has to tell.
func (k *KeyChecker) check(env *Env, r *Execution, gone *RowSet) (*pb.KeyWrites, error) {
	if k == nil || k.rows.N == 0 {
		return nil, nil
	}
	taken := func(key *uniqueKey, row int) error { return k.duplicateError(r.fnCtx, key, row) }
	if err := k.checkNotNull(); err != nil {
		return nil, err
	}
	if err := k.eachDuplicate(nil, taken); err != nil {
		return nil, err
	}
	for i := range k.keys {
		key := &k.keys[i]
		if slices.Contains(k.checked, key.Name) {
			continue
		}
		if err := k.find(env, r, key, gone, func(row int, _ []byte) error { return taken(key, row) }); err != nil {
			return nil, err
		}
	}
	return k.keyWrites(), nil
}

// eachEncoded calls f with every encoded key, which is valid during the call. k may be nil.
func (k *KeyChecker) eachEncoded(f func([]byte)) {
	if k != nil {
		k.each(func(_ *uniqueKey, _ int, text []byte) { f(text) })
	}
}

// newKeyCollector returns a KeyChecker without keys, which charges its memory to an account.
func newKeyCollector(t *schema.Table, memory *resource.Account) *KeyChecker {
	return &KeyChecker{table: t, rows: &column.Batch{}, memory: memory}
}

// Len returns the number of rows that have been added.
func (k *KeyChecker) Len() int { return k.rows.N }
