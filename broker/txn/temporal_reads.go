package txn

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// A transaction conflicts with a commit that writes a key of a temporal table after the transaction
// has read that key in order to change it. The check has two steps:
//
//  1. The controllers compare key hashes, which they have for small, recent commits.
//  2. If that is inconclusive, the broker searches the rows written since the read for the keys. If
//     it finds none, the read is also valid at the latest commit, so the broker rebases the read to
//     that commit and returns to step 1.
//
// Large commits therefore pay nothing, and a hash collision never aborts a transaction.

const (
	// maxReadKeyBytes limits the memory for the keys in a transaction's temporal read set. Beyond
	// the limit, a read records no keys and conflicts with any later write to its table.
	maxReadKeyBytes = 32 << 20
	// maxRebases limits how often a transaction revalidates its reads against the latest commit and
	// then retries its own commit. Each large commit that arrives in the meantime forces another
	// round.
	maxRebases = 32
)

// ErrKeysMayConflict is returned by Writer.Publish if the controllers, which have only key hashes,
// cannot rule out a concurrent write to a key that the transaction read from a temporal table. The
// broker then searches the table itself for such writes (see rebase).
var ErrKeysMayConflict = sqlerr.New(sqlerr.SerializationFailure, "could not serialize access: a temporal table was modified concurrently").
	WithHint("The transaction might succeed if retried.")

// KeySearch looks for concurrent writes. It reports whether temporal table t has a row that has one
// of the given keys and a sequence number in the range given by rows. The batch keys holds the
// table's key columns, followed by a column with the lowest sequence number to consider for each
// key.
type KeySearch func(ctx context.Context, t *schema.Table, keys *column.Batch, rows clusterview.SeqRange) (bool, error)

// TemporalRead records which keys of a temporal table a statement has read, so that the commit can
// detect concurrent writes to them.
type TemporalRead struct {
	table *schema.Table
	base  uint64        // number of a commit that the read saw; only later commits can conflict
	keys  *column.Batch // key values that were read; nil if the read covers the whole table
	bytes *int64        // memory used for the keys of all the transaction's TemporalReads
}

// NewTemporalRead starts recording which keys a statement reads from temporal table t. Call it
// before the statement queries the table, because only commits after this call's BaseCommit are
// checked for conflicts.
func (tx *Txn) NewTemporalRead(t *schema.Table) *TemporalRead {
	r := &TemporalRead{table: t, base: tx.BaseCommit(), keys: &column.Batch{}, bytes: new(int64)}
	if tx.open {
		r.bytes = &tx.readKeyBytes
		tx.readKeyVectors += int64(len(t.Temporal().Key))
	}
	for _, name := range t.Temporal().Key {
		r.keys.Cols = append(r.keys.Cols, column.New(t.Schema.Fields[t.Schema.Index(name)].Type, 0))
	}
	return r
}

// AddRows records the keys of the given rows, which must have all columns of the table. r may be
// nil.
func (r *TemporalRead) AddRows(rows *column.Batch) {
	if r != nil {
		r.AddKeys(rowblock.KeyColumns(r.table, rows))
	}
}

// AddKeys records that the statement has read the given keys. The batch must consist of the table's
// key columns. r covers the whole table instead if the transaction's recorded keys exceed maxReadKeyBytes,
// or if the statement has read a snapshot from before a key column was widened.
func (r *TemporalRead) AddKeys(keys *column.Batch) {
	if r.keys == nil {
		return
	}
	if !slices.EqualFunc(r.keys.Cols, keys.Cols, func(a, b *column.Vector) bool { return a.Kind() == b.Kind() }) {
		r.AddWholeTable()
		return
	}
	before := BatchSize(r.keys)
	r.keys.Extend(keys)
	if *r.bytes += BatchSize(r.keys) - before; *r.bytes > maxReadKeyBytes {
		r.AddWholeTable()
	}
}

// Keys returns the key columns that were added, or nil if the read covers the whole table.
func (r *TemporalRead) Keys() *column.Batch { return r.keys }

// AddWholeTable makes the read conflict with every later commit to the table.
func (r *TemporalRead) AddWholeTable() { r.keys = nil }

// tableReads is a non-empty list of a transaction's reads of one temporal table.
type tableReads []*TemporalRead

// temporalReads returns the reads of temporal tables that must be validated when s commits, grouped
// by table.
func (tx *Txn) temporalReads(s *WriteSet) (tables []tableReads) {
	reads := slices.Clone(tx.TemporalReads)
	for i := range s.changes {
		if r := s.changes[i].DependsOn; r != nil {
			reads = append(reads, r)
		}
	}
	for _, r := range slices.Compact(reads) {
		if r.keys != nil && r.keys.N == 0 {
			continue
		}
		i := slices.IndexFunc(tables, func(reads tableReads) bool { return reads[0].table.ID == r.table.ID })
		if i < 0 {
			i, tables = len(tables), append(tables, nil)
		}
		tables[i] = append(tables[i], r)
	}
	return tables
}

func (reads tableReads) base() uint64 {
	return slices.MinFunc(reads, func(a, b *TemporalRead) int { return cmp.Compare(a.base, b.base) }).base
}

// keysOf concatenates the keys of reads. It returns nil if the reads must be treated as covering
// the whole table: either a read recorded no keys, or it used a schema version other than the
// committed one, so its keys may have different types.
func (tx *Txn) keysOf(reads tableReads) *column.Batch {
	t := tx.Writer.Log().State.Tables[reads[0].table.ID]
	if t == nil || t.Def == nil || slices.ContainsFunc(reads, func(r *TemporalRead) bool {
		return r.keys == nil || r.table.Schema.Version != t.Def.Schema.Version
	}) {
		return nil
	}
	keys := reads[0].keys.EmptyLike(0)
	for _, r := range reads {
		keys.Extend(r.keys)
	}
	return keys
}

// addTemporalReads lists in info the temporal tables and the key hashes that the transaction has
// read, so that the controllers can check them for concurrent writes.
func (tx *Txn) addTemporalReads(s *WriteSet, info *pb.CommitInfo) {
	for i, reads := range tx.temporalReads(s) {
		id, base := reads[0].table.ID, reads.base()
		if info.Reads = append(info.Reads, id); i == 0 || base < info.Base {
			info.Base = base
		}
		if keys := tx.keysOf(reads); keys != nil {
			info.ReadKeys = append(info.ReadKeys, &pb.CommitKeys{TableId: id, Commit: base, Hashes: rowblock.KeyHashes(keys, clusterstate.MaxCommitKeys)})
		}
	}
}

// sendCommitWithRebases calls sendCommit. If the controllers cannot rule out a conflict, it
// revalidates the transaction's temporal reads against the latest commit and retries.
func (tx *Txn) sendCommitWithRebases(ctx context.Context, s *WriteSet, limits []*pb.DriftLimit) error {
	for rebases := 0; ; rebases++ {
		err := tx.sendCommit(ctx, s, limits)
		if !errors.Is(err, ErrKeysMayConflict) || rebases == maxRebases {
			return err
		}
		tables := tx.temporalReads(s)
		st, waitErr := tx.Writer.AwaitCommit(ctx, slices.Concat(tables...).base()+1)
		if waitErr != nil {
			return err
		}
		for _, reads := range tables {
			if err := tx.rebase(ctx, st, reads); err != nil {
				return err
			}
		}
	}
}

// rebase revalidates a transaction's reads of one temporal table. If no other commit has written
// the keys since they were read, it marks the reads as valid at the latest commit in st. Otherwise
// it returns a serialization failure.
func (tx *Txn) rebase(ctx context.Context, st *clusterview.State, reads tableReads) error {
	def, base, keys := reads[0].table, reads.base(), tx.keysOf(reads)
	t := st.Tables[def.ID]
	if t == nil || !t.OnlyAppendedSince(base) {
		return concurrentUpdateError(def)
	}
	byBucket := reads.splitKeys(t, keys)
	for b := range t.Buckets() {
		rows := clusterview.SeqRange{From: b.RowsAt(base), To: b.RowsAt(st.Head())}
		switch {
		case rows.From >= rows.To:
			continue
		case keys == nil:
			return concurrentUpdateError(def)
		case byBucket[b.ID] == nil:
			continue
		}
		found, err := tx.SearchKeys(ctx, def, byBucket[b.ID], rows)
		if err != nil {
			return err
		}
		// Repeat the OnlyAppendedSince check. SearchKeys reads the latest data, so it would miss a
		// conflicting row that has expired since the first check.
		if now := tx.Writer.Log().State.Tables[def.ID]; found || now == nil || !now.OnlyAppendedSince(base) {
			return concurrentUpdateError(def)
		}
	}
	for _, r := range reads {
		r.base = st.Head()
	}
	return nil
}

// splitKeys groups the keys that the transaction has read (the result of keysOf) by hash bucket. It
// adds the column that KeySearch expects: for each key, the sequence number of the first row that
// may have been written to the bucket after the read.
func (reads tableReads) splitKeys(t *clusterview.Table, keys *column.Batch) map[schema.Bucket]*column.Batch {
	if keys == nil {
		return nil
	}
	out, buckets, row := map[schema.Bucket]*column.Batch{}, rowblock.BucketsOfKeys(t.Def, keys), 0
	for _, r := range reads {
		unseen := map[schema.Bucket]uint64{}
		for end := row + r.keys.N; row < end; row++ {
			b := buckets[row]
			if out[b] == nil {
				out[b] = keys.EmptyLike(0)
				out[b].Cols = append(out[b].Cols, column.New(schema.Int64, 0))
			}
			if _, known := unseen[b]; !known {
				unseen[b] = t.Bucket(b).RowsAt(r.base)
			}
			part := out[b]
			for i, v := range keys.Cols {
				part.Cols[i].AppendFrom(v, row)
			}
			part.Cols[len(keys.Cols)].Append(column.IntValue(schema.Int64, int64(unseen[b])))
			part.N++
		}
	}
	return out
}

func concurrentUpdateError(t *schema.Table) error {
	return sqlerr.New(sqlerr.SerializationFailure, "could not serialize access due to concurrent update of table %q", t.Name).
		WithHint("The transaction might succeed if retried.")
}
