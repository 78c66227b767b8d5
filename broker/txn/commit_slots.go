package txn

import (
	"context"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// A commit is copied several times on its way into the Raft log, where no account covers it, and all later commits
// wait while it is applied. The costly commits of a user therefore take turns.
const (
	slotsPerUser = 64
	// keysPerSlot key hashes take one slot, and so do up to segmentsPerSlot segments with deleted, read or referenced rows.
	keysPerSlot     = MaxListedKeys / slotsPerUser
	segmentsPerSlot = 4
	// bitmapBytesPerSlot makes a commit with 16 MiB of row positions run alone. A few segments can have that much.
	bitmapBytesPerSlot = 256 << 10
	// rowSetsPerSlot covers long transactions, which send a set of rows for each statement and segment.
	rowSetsPerSlot = 1024
	// maxSlotWait is needed because a client cannot cancel a COMMIT. It is long, because a timeout rolls back the transaction.
	maxSlotWait = 2 * time.Minute
)

// commitSlots are taken after the slots of CheckMerges, and a holder waits only for the controllers.
var commitSlots = resource.KeyedSlots{PerKey: slotsPerUser}

// awaitTurn waits until the commit of s may be sent. A small insert without foreign keys never waits. After
// maxSlotWait, awaitTurn fails with SQLSTATE 53400.
func (tx *Txn) awaitTurn(ctx context.Context, s *WriteSet) (release func(), _ error) {
	slots := s.countSlots()
	if slots == 0 {
		return func() {}, nil
	}
	if err := tx.Writer.AwaitBlocks(ctx, blocksOf(s.changes)); err != nil { // a slow deep store must not occupy slots
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, maxSlotWait,
		sqlerr.QuotaExceeded("timed out waiting for the controllers to finish this user's other commits"))
	defer cancel()
	return commitSlots.Acquire(ctx, tx.User, slots)
}

func (s *WriteSet) countSlots() int {
	keys, rowSets, bitmapBytes, segments := 0, 0, 0, map[string]bool{}
	for i := range s.changes {
		c := &s.changes[i]
		keys += countKeys(c.Keys)
		for _, rows := range slices.Concat(c.Deletes, c.ReadRows, c.ReferencedRows) {
			segments[rows.Segment] = true
			rowSets++
			bitmapBytes += len(rows.Rows)
		}
	}
	// Even a single row makes the controllers read all delete bitmaps of its segment.
	return keys/keysPerSlot + (len(segments)+segmentsPerSlot-1)/segmentsPerSlot + rowSets/rowSetsPerSlot + bitmapBytes/bitmapBytesPerSlot
}
