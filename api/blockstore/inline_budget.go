package blockstore

import (
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
)

// InlineBudget limits the size of the rows that commits embed in the replicated cluster state.
// The leader normally moves such rows to the deep store long before they reach the limit. If it falls
// behind, new rows are uploaded instead of being embedded. The zero value is ready to use.
type InlineBudget struct {
	Limit int64 // in bytes, for all tables together; at least minInlineTotalBytes applies

	mu        sync.Mutex // guards the fields below
	checkedAt time.Time
	full      bool // the rows embedded in the cluster state have reached Limit
}

// inlineCheckInterval is how often the total size of the rows stored inline in the cluster state is
// recomputed.
const inlineCheckInterval = time.Second

// minInlineTotalBytes is above the size from which the leader moves inline blocks to the deep store.
const minInlineTotalBytes = 2 << 20

// HasCapacity reports whether the cluster state can take more inline blocks of a table.
func (b *InlineBudget) HasCapacity(st *clusterview.State, table uint32) bool {
	return st.Tables[table].InlineBytes() < clusterstate.MaxInlineTableBytes && !b.isFull(st)
}

func (b *InlineBudget) isFull(st *clusterview.State) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now := time.Now(); now.Sub(b.checkedAt) >= inlineCheckInterval {
		held := uint64(0)
		for _, t := range st.Tables {
			held += t.InlineBytes()
		}
		b.checkedAt, b.full = now, held >= uint64(max(b.Limit, minInlineTotalBytes))
	}
	return b.full
}
