package txn

import (
	"bytes"
	"context"
	"encoding/json"
	"math"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// SequencePosition is the state of a sequence that the transaction has created or altered. The controllers cannot
// allocate values from a definition that is not committed, so nextval and setval change this position instead, and
// the commit stores it in the definition. Last and Called are as in catalog.Sequence.
type SequencePosition struct {
	Last   int64
	Called bool
}

// UncommittedSequence returns the position of seq if this transaction has created or altered seq, and nil
// otherwise. Calls, and uses of the result, must not be concurrent.
func (tx *Txn) UncommittedSequence(seq *catalog.ResolvedSequence) *SequencePosition {
	c := tx.Writes.latestRedefinition(seq.Object.Id)
	if c == nil {
		return nil
	}
	if c.position == nil {
		c.position = &SequencePosition{seq.Last, seq.Called}
	}
	return c.position
}

// RedefineSequence prepares a setval of seq, if this transaction has renamed seq or changed its column. A setval outside
// the transaction would conflict with that change, so the change becomes an ALTER SEQUENCE, with a position of its own.
// Calls must not be concurrent with each other or with UncommittedSequence.
func (tx *Txn) RedefineSequence(ctx context.Context, seq *catalog.ResolvedSequence) error {
	put := tx.Writes.latestPut(seq.Object.Id)
	if put == nil || tx.Writes.latestRedefinition(seq.Object.Id) != nil {
		return nil
	}
	// The commit fails if another session allocates more values, because the new position could repeat them.
	now, err := tx.DDLApplier.AllocateSequence(ctx, seq.Object.Id, 1)
	if err != nil {
		return AllocationError(err)
	}
	put.KeepAllocated, put.Object.Allocated = false, now.Allocated
	return nil
}

// latestPut returns the transaction's last command that stores an object, or nil.
func (s *WriteSet) latestPut(id uint32) *pb.PutObject {
	for i := len(s.changes) - 1; s.hasDDL && i >= 0; i-- {
		if put := s.changes[i].Command.GetPutObject(); put != nil && put.Object.Id == id {
			return put
		}
	}
	return nil
}

// latestRedefinition returns the latest CREATE SEQUENCE or ALTER SEQUENCE of a sequence, or nil. A rename, or a
// type change of the sequence's column, leaves its position as it is and does not count.
func (s *WriteSet) latestRedefinition(id uint32) (latest *Change) {
	var previous *pb.PutObject
	for i := range s.changes {
		put := s.changes[i].Command.GetPutObject()
		if put == nil || put.Object.Id != id {
			continue
		}
		// ALTER SEQUENCE of a committed sequence states how many values have been allocated.
		first := put.ExpectedVersion == 0 || put.Object.Allocated != 0
		if first || latest != nil && !put.KeepAllocated && !bytes.Equal(put.Object.Definition, previous.Object.Definition) {
			latest = &s.changes[i]
		}
		previous = put
	}
	return latest
}

// storeSequencePositions writes each SequencePosition into its command and into the last one for its sequence.
// Only the commit may call it, because latestRedefinition then no longer tells a rename from a redefinition.
func (s *WriteSet) storeSequencePositions() error {
	for i := range s.changes {
		c := &s.changes[i]
		id := c.Command.GetPutObject().GetObject().GetId()
		if c.position == nil || s.latestRedefinition(id) != c {
			continue
		}
		for _, put := range []*pb.PutObject{c.Command.GetPutObject(), s.latestPut(id)} {
			def, err := catalog.ReadSequence(put.Object)
			if err != nil {
				return err
			}
			// Only a different definition resets the count of allocated values.
			def.Last, def.Called, def.Set = c.position.Last, c.position.Called, def.Set+1
			if put.Object.Definition, err = json.Marshal(catalog.Definition{Sequence: def}); err != nil {
				return err
			}
		}
	}
	return nil
}

// Writers take no lock, so TRUNCATE … RESTART IDENTITY cannot wait for rows that have their numbers but are not
// committed. The restarted sequence would repeat those numbers. Such rows therefore conflict with a later restart.

// NoteNextValue records that the running statement is about to take a value from a sequence. It must be
// called before the sequence is looked up, and is safe for concurrent use.
func (tx *Txn) NoteNextValue() {
	if tx.numberedAt.Load() == 0 {
		tx.numberedAt.CompareAndSwap(0, tx.CatalogIndex())
	}
}

// ForgetNextValues undoes NoteNextValue, for a statement that starts or starts again.
func (tx *Txn) ForgetNextValues() { tx.numberedAt.Store(0) }

// SequenceClaim returns the condition that no TRUNCATE has restarted a sequence of t since the running statement took its
// first value from any sequence, or nil if there is no such value. The controllers record a restart among the freed keys.
func (tx *Txn) SequenceClaim(t *schema.Table) *pb.KeyWrites {
	index := tx.numberedAt.Load()
	if index == 0 || !t.Model().SupportsTruncate() {
		return nil
	}
	return &pb.KeyWrites{ReferencedIndex: index, Written: math.MaxUint64} // MergeKeys keeps the Written of other claims
}
