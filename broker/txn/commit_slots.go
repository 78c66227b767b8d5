package txn

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// A commit is copied several times on its way into the Raft log, where no account covers it, and all later commits
// wait while it is applied. The large commits of a user therefore take turns.
const (
	slotsPerUser = 16
	// keysPerSlot and rowSetsPerSlot are the key hashes, and the sets of deleted or read rows, that take one slot.
	keysPerSlot    = MaxListedKeys / slotsPerUser
	rowSetsPerSlot = 16
)

var commitSlots = resource.KeyedSlots{PerKey: slotsPerUser}

// awaitTurn waits until user may send the commit of s, or until ctx ends. A small commit never waits.
func (s *WriteSet) awaitTurn(ctx context.Context, user string) (release func(), _ error) {
	keys, rowSets := 0, 0
	for i := range s.changes {
		c := &s.changes[i]
		keys += countKeys(c.Keys)
		rowSets += len(c.Deletes) + len(c.ReadRows) + len(c.ReferencedRows)
	}
	slots := keys/keysPerSlot + rowSets/rowSetsPerSlot
	if slots == 0 {
		return func() {}, nil
	}
	return commitSlots.Acquire(ctx, user, slots)
}
