package constraint

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/rel"
)

// A foreign key is enforced from both sides. A statement that writes referencing rows looks up the
// referenced keys, and one that deletes referenced keys searches for referencing rows. Both list the
// hashes of these keys in their commit, and the controllers reject the second of two commits that
// share one. Package dml implements the deleting side.

// ForeignKeyViolation is the SQLSTATE both for a reference to a missing row and for the deletion of
// a row that is still referenced.
const ForeignKeyViolation = "23503"

// ForeignKeyChecker collects and checks the foreign key values of new rows. The embedded KeyChecker
// has one key for each constraint.
type ForeignKeyChecker struct {
	KeyChecker
	of []schema.ForeignKey
	// kept counts, for each NOT VALID constraint and encoded value, the new rows that have the same value
	// as the row that they replace.
	kept []map[string]int
}

// NewForeignKeyChecker returns a checker for the foreign keys that involve a column in set, or for
// all if set is nil. It returns nil if there is no such key.
func NewForeignKeyChecker(env *stmt.Env, ex *stmt.Execution, t *schema.Table, set []string) *ForeignKeyChecker {
	var k *ForeignKeyChecker
	for _, f := range t.Schema.ForeignKeys {
		if set != nil && !slices.ContainsFunc(f.Columns, func(c string) bool { return slices.Contains(set, c) }) {
			continue
		}
		if k == nil {
			k = &ForeignKeyChecker{KeyChecker: KeyChecker{table: t, rows: &column.Batch{}, memory: ex.FnCtx.Memory}}
			k.Written, k.Index = env.Txn.Writer.Written(t.ID), env.Txn.CatalogIndex()
		}
		k.AddKey(schema.Unique{Name: f.Name, Columns: f.Columns})
		k.of, k.kept = append(k.of, f), append(k.kept, map[string]int{})
	}
	return k
}

// NotValidColumns returns the columns of the NOT VALID foreign keys of t.
func NotValidColumns(t *schema.Table) (names []string) {
	for _, f := range t.Schema.ForeignKeys {
		if f.NotValid {
			names = append(names, f.Columns...)
		}
	}
	return names
}

// NoteUpdated records which updated rows keep the value of a NOT VALID foreign key. As in PostgreSQL, such
// a row may go on violating the constraint. rows has all columns of the table, and old starts with the
// previous values of its NotValidColumns. k may be nil.
func (k *ForeignKeyChecker) NoteUpdated(old []*column.Vector, rows *column.Batch) {
	if k == nil {
		return
	}
	names := NotValidColumns(k.table)
	var was, now []byte
	for i, f := range k.of {
		if !f.NotValid {
			continue
		}
		var before, after []*column.Vector
		for _, name := range f.Columns {
			before, after = append(before, old[slices.Index(names, name)]), append(after, rows.Cols[k.table.Schema.Index(name)])
		}
		for row := range rows.N {
			if was, now = rel.AppendRowKey(was[:0], before, row), rel.AppendRowKey(now[:0], after, row); bytes.Equal(was, now) {
				k.kept[i][string(now)]++
			}
		}
	}
}

// KeyRows are the distinct values of a key among the rows of a statement.
type KeyRows struct {
	Cols    []*column.Vector // the key columns, cast to the types of the referenced columns
	N       int
	First   []int    // for each distinct key, the index of the first input row that has it
	Encoded []string // the comparable encoding of each value
	counts  []int    // the number of input rows with each value; set only by DistinctKeys
}

// DistinctKeys returns the distinct keys in cols that contain no NULL. It casts them to the types
// of the named columns in the referenced table.
func DistinctKeys(ctx *fn.Context, cols []*column.Vector, n int, to *schema.Table, names []string) (*KeyRows, error) {
	cols = slices.Clone(cols)
	for i, v := range cols {
		if ignoresPadding(v.Type, to.Schema.Fields[to.Schema.Index(names[i])].Type) {
			cols[i] = trimPadding(v)
		}
	}
	as, err := CastKeys(ctx, cols, to, names)
	if err != nil {
		return nil, err
	}
	out := &KeyRows{}
	for _, v := range as {
		out.Cols = append(out.Cols, column.New(v.Type, 0))
	}
	seen := map[string]int{}
	var buf []byte
	for row := range n {
		if slices.ContainsFunc(cols, func(v *column.Vector) bool { return v.IsNull(row) }) {
			continue
		}
		buf = rel.AppendRowKey(buf[:0], as, row)
		if at, again := seen[string(buf)]; again {
			out.counts[at]++
			continue
		}
		seen[string(buf)], out.counts = out.N, append(out.counts, 1)
		for i, v := range as {
			out.Cols[i].AppendFrom(v, row)
		}
		out.N++
		out.First, out.Encoded = append(out.First, row), append(out.Encoded, string(buf))
	}
	return out, nil
}

// ignoresPadding reports whether a foreign key must trim trailing spaces from the referencing
// values. As in PostgreSQL, the text 'a ' references the char(3) value 'a'.
func ignoresPadding(referencing, referenced schema.Type) bool {
	return referenced.ID == schema.TypeChar && referencing.ID != schema.TypeChar
}

func trimPadding(v *column.Vector) *column.Vector {
	out := column.New(v.Type, v.N)
	for row := range v.N {
		value := v.Value(row)
		value.B = bytes.TrimRight(value.B, " ")
		out.Append(value)
	}
	return out
}

// CastKeys casts key values to the types of the named columns of t. A value that the column cannot
// hold exactly becomes NULL, so that it matches no row.
func CastKeys(ctx *fn.Context, cols []*column.Vector, t *schema.Table, names []string) ([]*column.Vector, error) {
	out := slices.Clone(cols)
	for i, v := range cols {
		to := t.Schema.Fields[t.Schema.Index(names[i])].Type
		if v.Type == to {
			continue
		}
		out[i] = column.New(to, v.N)
		if err := appendExact(ctx, out[i], v); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// appendExact appends the values of v to out, and NULL for each value that the cast to the type of
// out would reject, round or truncate.
func appendExact(ctx *fn.Context, out, v *column.Vector) error {
	var cast, back column.Vector
	err := castfn.Cast(ctx, v, out.Type, nil, &cast)
	if err == nil {
		err = castfn.Cast(ctx, &cast, v.Type, nil, &back)
	}
	switch {
	case err == nil:
		var before, after []byte
		original, restored := []*column.Vector{v}, []*column.Vector{&back}
		for row := range v.N {
			before, after = rel.AppendRowKey(before[:0], original, row), rel.AppendRowKey(after[:0], restored, row)
			if bytes.Equal(before, after) {
				out.AppendFrom(&cast, row)
			} else {
				out.AppendNull()
			}
		}
	case !isValueError(err):
		return err
	case v.N == 1:
		out.AppendNull()
	default:
		for row := range v.N {
			if err := appendExact(ctx, out, v.Gather([]int{row})); err != nil {
				return err
			}
		}
	}
	return nil
}

// isValueError reports whether a cast rejected its input. That is a data exception (class 22), or
// 0A000 for a numeric NaN or infinity.
func isValueError(err error) bool {
	code := sqlerr.Code(err)
	return strings.HasPrefix(code, "22") || code == sqlerr.FeatureNotSupported
}

// ReferencesAny reports whether a new row references one of keys through the self-referencing
// foreign key with the given name. k may be nil.
func (k *ForeignKeyChecker) ReferencesAny(ctx *fn.Context, name string, keys *KeyRows) (bool, error) {
	if k == nil {
		return false, nil
	}
	i := slices.IndexFunc(k.of, func(f schema.ForeignKey) bool { return f.Name == name })
	if i < 0 {
		return false, nil
	}
	values, err := DistinctKeys(ctx, k.Keys[i].cols, k.rows.N, k.table, k.of[i].Keys)
	if err != nil {
		return false, err
	}
	referenced := make(map[string]bool, values.N)
	for _, key := range values.Encoded {
		referenced[key] = true
	}
	return slices.ContainsFunc(keys.Encoded, func(key string) bool { return referenced[key] }), nil
}

// Check rejects new rows whose referenced row does not exist. It returns the key hashes and the
// referenced rows for the commit to validate. own holds the unique keys of the new rows, because
// in a self-referencing table they may reference each other. deleted holds the rows that the
// statement replaces. k, own and deleted may be nil.
func (k *ForeignKeyChecker) Check(env *stmt.Env, ex *stmt.Execution, own *KeyChecker, deleted *txn.RowSet) (*pb.KeyWrites, txn.ReadSet, error) {
	if k == nil || k.rows.N == 0 {
		return nil, nil, nil
	}
	defer env.ReadLatest(ex)()
	var held txn.ReadSet
	var hashes []uint64
	for i := range k.of {
		f := &k.of[i]
		to, err := referencedTable(ex.Ctx, env, k.table, f)
		if err != nil {
			return nil, nil, err
		}
		values, err := DistinctKeys(ex.FnCtx, k.Keys[i].cols, k.rows.N, to, f.Keys)
		if err != nil {
			return nil, nil, err
		}
		found, freed := make([]bool, values.N), make([]bool, values.N)
		markPendingKeys(env, to, f.Keys, values, found, own)
		// If the statement assigns the referenced key, the rows that it replaces no longer provide
		// their old values. markPendingKeys has covered their new values. A reference to an old value
		// is still valid if an ON UPDATE action will replace it.
		assigned := own != nil && own.table.ID == to.ID &&
			slices.ContainsFunc(own.Keys, func(u UniqueKey) bool { return u.prefix == KeyPrefixOf(to, f.Keys) })
		err = env.LookUpKeys(ex, to, f.Keys, values.Cols, values.N, func(segment []byte, row int64, place int) error {
			if assigned && deleted.Has(segment, row) {
				found[place], freed[place] = found[place] || schema.ChangesRows(f.OnUpdate), true
				return nil
			}
			found[place] = true
			held.AddRow(to.ID, segment, row)
			return nil
		})
		if err != nil {
			return nil, nil, err
		}
		if len(k.kept[i]) > 0 && slices.Contains(found, false) {
			added, err := k.addedKeys(ex, i, to)
			if err != nil {
				return nil, nil, err
			}
			for place, key := range values.Encoded {
				found[place] = found[place] || !freed[place] && !added[key]
			}
		}
		switch at := slices.Index(found, false); {
		case at < 0:
		case env.Txn.Defers(f):
			// A value that the referenced column cannot hold has become NULL. It can never be valid,
			// and could not be found again later.
			if at = values.firstNull(); at < 0 {
				Defer(env, catalog.Referrer{Table: k.table, Key: *f}, values.Where(func(i int) bool { return !found[i] }))
				break
			}
			fallthrough
		default:
			return nil, nil, missingKeyError(k.table, to, f, DescribeKey(ex.FnCtx, f.Columns, k.Keys[i].cols, values.First[at]))
		}
		if hashes, err = AppendReferenceHashes(ex.FnCtx, hashes, to, values); err != nil {
			return nil, nil, err
		}
	}
	claim := &pb.KeyWrites{Written: k.Written, Referenced: txn.SortedHashes(hashes)}
	if len(hashes) > 0 {
		claim.ReferencedIndex = k.Index
	}
	return claim, held, nil
}

// addedKeys returns the values of foreign key i that some row has newly received, encoded as keys of the
// referenced table to.
func (k *ForeignKeyChecker) addedKeys(ex *stmt.Execution, i int, to *schema.Table) (map[string]bool, error) {
	f := &k.of[i]
	own, err := DistinctKeys(ex.FnCtx, k.Keys[i].cols, k.rows.N, k.table, f.Columns)
	if err != nil {
		return nil, err
	}
	more := own.Where(func(place int) bool { return own.counts[place] > k.kept[i][own.Encoded[place]] })
	values, err := DistinctKeys(ex.FnCtx, more.Cols, more.N, to, f.Keys)
	if err != nil {
		return nil, err
	}
	added := make(map[string]bool, values.N)
	for _, key := range values.Encoded {
		added[key] = true
	}
	return added, nil
}

// missingKeyError reports that a row of t references a key that is not in the table to. key is a
// result of DescribeKey.
func missingKeyError(t, to *schema.Table, f *schema.ForeignKey, key string) error {
	return sqlerr.New(ForeignKeyViolation, "insert or update on table %q violates foreign key constraint %q", catalog.BaseName(t.Name), f.Name).
		WithDetail("%s is not present in table %q.", key, catalog.BaseName(to.Name)).On(ErrorFields(t, "", f.Name))
}

// PaddedColumns returns the columns of a foreign key whose trailing spaces are ignored. to is the
// referenced table.
func PaddedColumns(ref catalog.Referrer, to *schema.Table) (names []string) {
	child, parent := ref.Table.Schema, to.Schema
	for i, name := range ref.Key.Columns {
		if ignoresPadding(child.Fields[child.Index(name)].Type, parent.Fields[parent.Index(ref.Key.Keys[i])].Type) {
			names = append(names, name)
		}
	}
	return names
}

// FindReferenced returns the index of a key that some row references in the latest data, or -1. It
// ignores the rows for which skip, which may be nil, returns true. padded is a result of
// PaddedColumns.
func FindReferenced(
	env *stmt.Env, ex *stmt.Execution, ref catalog.Referrer, padded []string, values *KeyRows, skip func(segment []byte, row int64) bool,
) (found int, err error) {
	defer env.ReadLatest(ex)()
	if err := env.Txn.FlushWrites(ex.Ctx); err != nil {
		return -1, err
	}
	cols, err := CastKeys(ex.FnCtx, values.Cols, ref.Table, ref.Key.Columns)
	if err != nil {
		return -1, err
	}
	found = -1
	err = env.LookUpKeys(ex, ref.Table, ref.Key.Columns, cols, values.N, func(segment []byte, row int64, place int) error {
		if skip == nil || !skip(segment, row) {
			found = place
		}
		return nil
	}, padded...)
	return found, err
}

// AppendReferenceHashes appends the hashes of keys of the referenced table to. The controllers compare
// these hashes at commit, to detect that one transaction references a key which another has
// concurrently deleted. The two may use different definitions of the tables, so a hash depends neither
// on the name of the foreign key nor on a type that ALTER TABLE can widen.
func AppendReferenceHashes(ctx *fn.Context, hashes []uint64, to *schema.Table, keys *KeyRows) (_ []uint64, err error) {
	cols := make([]*column.Vector, len(keys.Cols))
	for i, v := range keys.Cols {
		if cols[i], err = asNumeric(ctx, v); err != nil {
			return nil, err
		}
	}
	buf := binary.LittleEndian.AppendUint32(nil, to.ID)
	prefix := len(buf)
	for row := range keys.N {
		buf = rel.AppendRowKey(buf[:prefix], cols, row)
		hashes = append(hashes, xxhash.Sum64(buf))
	}
	return hashes, nil
}

// asNumeric casts numbers to numeric, and returns other values unchanged. A float without an exact
// counterpart becomes NULL.
func asNumeric(ctx *fn.Context, v *column.Vector) (*column.Vector, error) {
	out := column.New(schema.Numeric, v.N)
	switch {
	case v.Type == schema.Float32 || v.Type == schema.Float64:
		var double column.Vector
		if err := castfn.Cast(ctx, v, schema.Float64, nil, &double); err != nil {
			return nil, err
		}
		return out, appendExact(ctx, out, &double)
	case v.Type != schema.Numeric && schema.Widens(v.Type, schema.Numeric):
		return out, castfn.Cast(ctx, v, schema.Numeric, nil, out)
	}
	return v, nil
}

// markPendingKeys sets found[i] if key i belongs to a row that a lookup query cannot see yet: a row
// in the transaction's write buffer, or one of the current statement's own rows.
func markPendingKeys(env *stmt.Env, t *schema.Table, columns []string, values *KeyRows, found []bool, own *KeyChecker) {
	prefix := KeyPrefixOf(t, columns)
	here := map[string]struct{}{}
	if own != nil && own.table.ID == t.ID {
		own.each(func(_ *UniqueKey, _ int, text []byte) { here[string(text)] = struct{}{} })
	}
	for i, text := range values.Encoded {
		_, inStatement := here[prefix+text]
		found[i] = inStatement || env.Txn.HasBufferedRows() && env.Txn.BufferHasKey(t.ID, prefix+text)
	}
}

func referencedTable(ctx context.Context, env *stmt.Env, of *schema.Table, f *schema.ForeignKey) (*schema.Table, error) {
	if f.Table == "" {
		return of, nil
	}
	space, name := schema.SplitSchema(f.Table)
	if space == "" {
		space = schema.PublicSchema
	}
	rel, err := env.Catalog().Find(ctx, nil, space, name)
	if err == nil && (rel == nil || rel.Table == nil) {
		err = sqlerr.New(sqlerr.UndefinedTable, "relation %q referenced by foreign key %q does not exist", f.Table, f.Name)
	}
	if err != nil {
		return nil, err
	}
	// The foreign key was read when the statement began, and another table may have taken the referenced name since.
	if !slices.ContainsFunc(env.Catalog().Referring(rel.Table.Name), func(r catalog.Referrer) bool { return r.Table.ID == of.ID && r.Key.Name == f.Name }) {
		return nil, sqlerr.New(sqlerr.SerializationFailure, "foreign key %q was changed concurrently", f.Name)
	}
	return rel.Table, nil
}

// firstNull returns the position of the first key that contains a NULL, or -1.
func (k *KeyRows) firstNull() int {
	for i := range k.N {
		if slices.ContainsFunc(k.Cols, func(v *column.Vector) bool { return v.IsNull(i) }) {
			return i
		}
	}
	return -1
}

// Where returns the subset of keys for which keep(i) is true, where i is the key's position in k.
func (k *KeyRows) Where(keep func(i int) bool) *KeyRows {
	rest := (&column.Batch{N: k.N, Cols: k.Cols}).Where(keep)
	out := &KeyRows{Cols: rest.Cols, N: rest.N}
	for i := range k.N {
		if keep(i) {
			out.First, out.Encoded = append(out.First, k.First[i]), append(out.Encoded, k.Encoded[i])
		}
	}
	return out
}
