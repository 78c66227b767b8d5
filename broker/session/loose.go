package session

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// looseRows are those that small statements of a block have written to one table. They are staged
// together, when somebody reads them or the transaction does something else.
type looseRows struct {
	table *schema.Table
	rows  *column.Batch
	// keys are the unique keys of the rows, and claims what the commit has to tell of them.
	keys   map[string]struct{}
	claims []*pb.KeyWrites
}

// gather keeps a few rows with the transaction. keys are theirs, nil for a table without any.
func (tx *Txn) gather(ctx context.Context, t *schema.Table, rows *column.Batch, eachKey func(func([]byte)), claim *pb.KeyWrites) error {
	at := slices.IndexFunc(tx.loose, func(l *looseRows) bool { return l.table == t })
	if at >= 0 {
		if l := tx.loose[at]; l.rows.N+rows.N > looseMost || batchSize(l.rows) > blockBytes {
			if err := tx.stageLoose(ctx); err != nil {
				return err
			}
			at = -1
		}
	}
	if at < 0 {
		tx.loose = append(tx.loose, &looseRows{table: t, rows: rows})
		at = len(tx.loose) - 1
	} else {
		tx.loose[at].rows.Extend(rows)
	}
	l := tx.loose[at]
	if claim != nil { // also of what the rows refer to
		l.claims = append(l.claims, claim)
	}
	eachKey(func(text []byte) {
		if l.keys == nil {
			l.keys = map[string]struct{}{}
		}
		l.keys[string(text)] = struct{}{}
	})
	return nil
}

// looseMeets tells whether a row that was gathered may have one of some keys.
func (tx *Txn) looseMeets(t *schema.Table, eachKey func(func([]byte))) (found bool) {
	for _, l := range tx.loose {
		if l.table.ID != t.ID {
			continue
		}
		if l.table != t { // its keys may be others
			return true
		}
		eachKey(func(text []byte) {
			_, known := l.keys[string(text)]
			found = found || known
		})
	}
	return found
}

// stageLoose brings gathered rows to servers: before anybody reads them, and before whatever
// the transaction does next.
func (tx *Txn) stageLoose(ctx context.Context) error {
	for len(tx.loose) > 0 {
		l := tx.loose[0]
		b, err := tx.Writer.Stage(ctx, l.table, l.rows, tx.writes.room())
		if err != nil {
			return err
		}
		tx.loose = tx.loose[1:]
		tx.writes.add(tx.writeIndex, Change{Table: l.table.ID, Block: b, Keys: mergeKeys(l.claims...)})
	}
	return nil
}

// hasBufferedRows reports whether the write buffer needs a flush.
func (tx *Txn) hasBufferedRows() bool { return len(tx.loose) > 0 }

// bufferHasKey reports whether a buffered row of a table has an encoded unique key.
func (tx *Txn) bufferHasKey(table uint32, key string) bool {
	for _, l := range tx.loose {
		if _, has := l.keys[key]; has && l.table.ID == table {
			return true
		}
	}
	return false
}
