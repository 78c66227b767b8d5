package txn

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Under READ COMMITTED, a statement sees the latest committed rows plus its transaction's own
// writes. Writers do not block each other, so a concurrent transaction may have committed an update
// of the same row, or an insert of the same key. The statement would then see the row twice, and
// its transaction could no longer commit anyway.
//
// Before a transaction reads a table that has changed since the transaction wrote to it, the broker
// therefore asks a controller to run the conflict checks of COMMIT early. Brokers cannot run these
// checks themselves, because they receive neither delete bitmaps nor key hashes.

// WriteVersion records how many of a table's committed deletes and inserts a statement sees. The
// transaction's own writes are checked for conflicts up to this point.
type WriteVersion struct {
	// DeleteIndex is a Raft log index up to which the statement sees all deletes.
	DeleteIndex uint64
	// Written is the number of rows that the commits visible to the statement have added to the
	// table.
	Written uint64
}

// checkedVersion is the latest WriteVersion with which a change is known not to conflict. The table
// scans of a query update it concurrently. A lost update only causes a redundant check.
type checkedVersion struct{ deleteIndex, written atomic.Uint64 }

// add appends a statement's changes to the write set. The statement saw all rows that other
// transactions had deleted up to the given Raft log index, so only later deletes can conflict.
func (s *WriteSet) add(index uint64, changes ...Change) {
	for _, c := range changes {
		if len(c.Deletes) > 0 || c.Keys != nil {
			c.checked = &checkedVersion{}
			c.checked.deleteIndex.Store(index)
			c.checked.written.Store(c.Keys.GetWritten())
		}
		memory, inline := s.totals()
		c.totalInlineBytes = inline + int32(len(c.Block.GetData()))
		c.totalBytes = memory + int64(changeBytes+8*countKeys(c.Keys)+proto.Size(c.Block)-s.shareSchema(c.Block))
		for _, d := range c.Deletes {
			c.totalBytes += int64(changeBytes + len(d.Rows))
		}
		s.changes, s.hasDDL = append(s.changes, c), s.hasDDL || c.Command != nil
	}
}

// shareSchema makes a new block, which may be nil, share its schema with the table's previous block if they are
// equal. It returns the number of shared bytes.
func (s *WriteSet) shareSchema(b *pb.WriteBlock) int {
	if len(b.GetSchema()) == 0 {
		return 0
	}
	for i := len(s.changes) - 1; i >= 0; i-- {
		if earlier := s.changes[i].Block; earlier != nil && earlier.TableId == b.TableId {
			if !bytes.Equal(earlier.Schema, b.Schema) {
				break
			}
			b.Schema = earlier.Schema
			return len(b.Schema)
		}
	}
	return 0
}

// changeBytes is the estimated memory of a change without its keys and rows.
const changeBytes = 256

// Bytes estimates the memory of the key hashes, delete bitmaps and block records in the write set.
func (s *WriteSet) Bytes() int64 {
	memory, _ := s.totals()
	return memory
}

// totals returns the running totals of the last change that has them. Each statement needs them, so a pass over
// all changes would make a long transaction take quadratic time.
func (s *WriteSet) totals() (memory int64, inline int32) {
	for i := len(s.changes) - 1; i >= 0; i-- {
		if c := &s.changes[i]; c.totalBytes > 0 {
			return c.totalBytes, c.totalInlineBytes
		}
	}
	return 0, 0
}

// checkConflicts fails with 40001 if the transaction's writes to a table conflict with a version of
// that table. It contacts no controller unless the table has changed since the last check.
func (s *WriteSet) checkConflicts(ctx context.Context, controller DDLApplier, table uint32, v WriteVersion) error {
	w := &pb.TableWrites{TableId: table}
	var keys []*pb.KeyWrites
	var checked []*checkedVersion
	ownBlocks := map[string]bool{}
	for i := range s.changes {
		c := &s.changes[i]
		if c.Table != table {
			continue
		}
		if c.Truncate {
			// After its own TRUNCATE, the transaction sees no committed rows that could conflict.
			return nil
		}
		if c.Block != nil {
			ownBlocks[c.Block.Id] = true
		}
		if c.checked == nil {
			continue
		}
		checked = append(checked, c.checked)
		if since := c.checked.deleteIndex.Load(); since < v.DeleteIndex {
			for _, d := range c.Deletes {
				if !ownBlocks[d.Segment] {
					w.Deletes = append(w.Deletes, &pb.SegmentRows{Segment: d.Segment, Rows: d.Rows, Version: since})
				}
			}
		}
		if k, since := c.Keys, c.checked.written.Load(); since < v.Written &&
			(k.GetAny() || k.GetAnyFreed() || k.GetRequireNoInserts() || len(k.GetHashes())+len(k.GetFreed()) > 0) {
			keys = append(keys, &pb.KeyWrites{
				Written: since, Hashes: k.Hashes, Freed: k.Freed, Any: k.Any, AnyFreed: k.AnyFreed, RequireNoInserts: k.RequireNoInserts,
			})
		}
	}
	if w.Keys = MergeKeys(keys...); w.Keys == nil && len(w.Deletes) == 0 {
		return nil
	}
	limitKeys([]*pb.TableWrites{w})
	// The controller checks against its own cluster state, which includes every commit in table
	// version v. A successful check therefore rules out conflicts with v.
	if _, err := controller.ApplyDDL(ctx, &pb.ApplyDDLRequest{Check: true, Uncommitted: []*pb.TableWrites{w}}); err != nil {
		return DDLError(err, sqlerr.SerializationFailure)
	}
	for _, c := range checked {
		c.deleteIndex.Store(max(c.deleteIndex.Load(), v.DeleteIndex))
		c.written.Store(max(c.written.Load(), v.Written))
	}
	return nil
}

// CheckDeletes fails with 40001 if another transaction has changed a row of a table that this one
// has deleted or updated. deleted, which may be nil, adds the rows of the running statement and must
// not be used afterwards.
func (tx *Txn) CheckDeletes(ctx context.Context, table uint32, deleted *RowSet) error {
	own := tx.Writes.Of(table)
	if deleted != nil {
		own.Deletes = append(own.Deletes, deleted.Encode(own.Blocks)...)
	}
	committed := slices.DeleteFunc(own.Deletes, func(d *pb.SegmentRows) bool {
		return slices.ContainsFunc(own.Blocks, func(b *pb.WriteBlock) bool { return b.Id == d.Segment })
	})
	if len(committed) == 0 || tx.DDLApplier == nil {
		return nil
	}
	_, err := tx.DDLApplier.ApplyDDL(ctx, &pb.ApplyDDLRequest{Check: true, Uncommitted: []*pb.TableWrites{{TableId: table, Deletes: committed}}})
	return DDLError(err, sqlerr.SerializationFailure)
}

// ConflictCheck returns the leaf.Options.CheckConflicts callback for a statement that reads the
// transaction's uncommitted writes. It returns nil under REPEATABLE READ and SERIALIZABLE, because
// the snapshot hides later commits.
func (tx *Txn) ConflictCheck(writes *WriteSet) func(context.Context, uint32, WriteVersion) error {
	if !tx.open || tx.Repeatable() || tx.DDLApplier == nil {
		return nil
	}
	return func(ctx context.Context, table uint32, v WriteVersion) error {
		return writes.checkConflicts(ctx, tx.DDLApplier, table, v)
	}
}
