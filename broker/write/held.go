package write

import (
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/clusterview"
)

// inlineBudget limits the rows that commits store inline in the cluster state. Servers normally
// persist such rows within seconds. If they fall behind, new rows are staged on servers instead.
type heldRows struct {
	mu     sync.Mutex // guards the fields below
	looked time.Time
	full   bool // the cluster-wide limit is reached
}

// inlineCheckInterval is how often the total over all tables is recomputed.
const lookAtHeld = time.Second

func (h *heldRows) room(st *clusterview.State, table uint32) bool {
	return st.Tables[table].HeldBytes() < api.HeldBytes && !h.isFull(st)
}

func (h *heldRows) isFull(st *clusterview.State) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now := time.Now(); now.Sub(h.looked) >= lookAtHeld {
		held := uint64(0)
		for _, t := range st.Tables {
			held += t.HeldBytes()
		}
		h.looked, h.full = now, held >= api.HeldInAll
	}
	return h.full
}
