package txn

import (
	"context"
	"slices"
	"unsafe"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// writeBuffer accumulates the rows that small statements of a transaction write to one table, so
// that they are staged as one block.
//
// INVARIANT: servers cannot see buffered rows. FlushWrites must run before a read, before any other
// change, at a savepoint and at commit.
type writeBuffer struct {
	table *schema.Table
	rows  *column.Batch
	bytes int64 // estimated size of rows and keys
	// keys holds the encoded unique key values of the buffered rows, to detect duplicates within
	// the transaction. claims holds the key hashes that the commit sends to detect conflicts with
	// other transactions.
	keys   map[string]struct{}
	claims []*pb.KeyWrites
}

// BufferRows adds rows to the write buffer and takes ownership of them. eachKey yields their
// encoded unique keys. claim holds their key hashes for conflict detection at commit, and may be
// nil.
func (tx *Txn) BufferRows(ctx context.Context, t *schema.Table, rows *column.Batch, eachKey func(func([]byte)), claim *pb.KeyWrites) error {
	at := slices.IndexFunc(tx.buffers, func(l *writeBuffer) bool { return l.table == t })
	if at >= 0 && tx.buffers[at].rows.N+rows.N > MaxBufferedRows || tx.BufferedBytes() > BlockBytes {
		if err := tx.FlushWrites(ctx); err != nil {
			return err
		}
		at = -1
	}
	if at < 0 {
		tx.buffers = append(tx.buffers, &writeBuffer{table: t, rows: rows})
		at = len(tx.buffers) - 1
	} else {
		tx.buffers[at].rows.Extend(rows)
	}
	l := tx.buffers[at]
	l.bytes += BatchSize(rows)
	// claim holds the hashes for conflict detection at commit. It is needed even if the table has
	// no unique keys, because it also covers the rows' foreign key references.
	if claim != nil {
		l.claims = append(l.claims, claim)
	}
	eachKey(func(text []byte) {
		if l.keys == nil {
			l.keys = map[string]struct{}{}
		}
		l.keys[string(text)] = struct{}{}
		l.bytes += int64(len(text))
	})
	return nil
}

// BufferMayConflict reports whether a buffered row of t may have one of the keys that eachKey
// yields.
func (tx *Txn) BufferMayConflict(t *schema.Table, eachKey func(func([]byte))) (found bool) {
	for _, l := range tx.buffers {
		if l.table.ID != t.ID {
			continue
		}
		if l.table != t {
			// The rows were buffered under another schema version, whose unique keys may differ, so
			// assume a conflict.
			return true
		}
		eachKey(func(text []byte) {
			_, known := l.keys[string(text)]
			found = found || known
		})
	}
	return found
}

// FlushWrites stages all buffered rows and adds them to the write set.
func (tx *Txn) FlushWrites(ctx context.Context) error {
	for len(tx.buffers) > 0 {
		l := tx.buffers[0]
		blocks, err := tx.Writer.Stage(ctx, l.table, l.rows, blockstore.Rejected{}, tx.Writes.InlineBudget())
		if err != nil {
			return err
		}
		tx.buffers = slices.Delete(tx.buffers, 0, 1) // reslicing would keep the rows reachable
		keys, longValues := MergeKeys(l.claims...), MergesLongValues(l.table, l.rows)
		for _, b := range blocks {
			tx.Writes.add(tx.WriteIndex, Change{Table: l.table.ID, Name: l.table.Schema.Name, Block: b, Merged: l.table.MergesRows(), LongValues: longValues, Keys: keys})
			keys = nil
		}
	}
	return nil
}

// BufferedBytes estimates the memory of the write buffers of all tables.
func (tx *Txn) BufferedBytes() (n int64) {
	for _, l := range tx.buffers {
		n += l.bytes
	}
	return n
}

// HasBufferedRows reports whether the write buffer needs a flush.
func (tx *Txn) HasBufferedRows() bool { return len(tx.buffers) > 0 }

// BufferHasKey reports whether a buffered row of a table has an encoded unique key.
func (tx *Txn) BufferHasKey(table uint32, key string) bool {
	for _, l := range tx.buffers {
		if _, has := l.keys[key]; has && l.table.ID == table {
			return true
		}
	}
	return false
}

// BatchSize estimates the memory of a batch in bytes.
func BatchSize(b *column.Batch) (n int64) {
	for _, v := range b.Cols {
		n += int64(len(v.Data)) + 16*int64(v.N)
		if v.Elems != nil {
			n += int64(len(v.Elems.Data)) + 16*int64(v.Elems.N)
		}
	}
	return n
}

// keptBytes estimates the memory of a batch that is kept as it is, instead of being appended to another. If it has
// many columns and few rows, the vectors themselves take far more than their values.
func keptBytes(b *column.Batch) int64 {
	n := max(BatchSize(b), column.MemoryBytes(b.Cols))
	for _, v := range b.Cols {
		for ; v != nil; v = v.Elems {
			n += int64(unsafe.Sizeof(*v))
		}
	}
	return n
}

// Size limits of staged and buffered rows.
const (
	// BlockRows and BlockBytes are the sizes at which a block is staged and a new one begins.
	BlockRows  = 64 << 10
	BlockBytes = 16 << 20
	// MaxBufferedRows is the capacity of a table's write buffer.
	MaxBufferedRows = 10_000
)
