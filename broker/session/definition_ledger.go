package session

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/shrink"
)

// ledgerInterval is how often definitionLedger updates its charges. The rate limit on DDL bounds what
// can be replaced in that time.
const ledgerInterval = time.Second

// definitionLedger charges for the definitions that sessions keep alive although the cluster state no longer
// has them. Current definitions are free, because the broker has them anyway. A replaced definition is charged
// once, to one of the sessions that keep it.
//
// DDL replaces definitions while those sessions are idle, so the ledger runs on a timer.
type definitionLedger struct {
	pool  *resource.Pool
	state func() *clusterview.State // may be nil
	// changed is true if a holder has changed since the last update.
	changed atomic.Bool

	mu      sync.Mutex // guards the fields below
	holders map[*definitionHolder]struct{}
	running bool   // whether the timer is set
	version uint64 // TablesVersion at the last update
}

// definitionHolder lists what one session keeps alive. Only that session changes the lists, so it reads them
// without the lock.
type definitionHolder struct {
	session *Session
	listed  bool // whether the ledger knows the holder

	mu         sync.Mutex // guards the fields below
	statements map[*stmt.Prepared][]*schema.Table
	deletions  shrink.Deletions // of statements
	snapshot   *clusterview.State
	account    *resource.Account // holds bytes; nil if bytes is 0
	bytes      int64
}

// keepStatement records the definitions that the stored statement p uses now.
func (h *definitionHolder) keepStatement(p *stmt.Prepared) {
	tables := p.KeptTables()
	if old, ok := h.statements[p]; !ok || !slices.Equal(old, tables) {
		h.change(func() { h.statements[p] = tables })
	}
}

// hasStatement reports whether keepStatement was called for p, and dropStatement was not.
func (h *definitionHolder) hasStatement(p *stmt.Prepared) bool {
	_, ok := h.statements[p]
	return ok
}

func (h *definitionHolder) dropStatement(p *stmt.Prepared) {
	h.change(func() { shrink.Delete(&h.statements, p, &h.deletions) })
}

// keepSnapshot records the cluster state that the session's transaction has pinned, which may be nil.
func (h *definitionHolder) keepSnapshot(pinned *clusterview.State) {
	if pinned != h.snapshot {
		h.change(func() { h.snapshot = pinned })
	}
}

func (h *definitionHolder) change(edit func()) {
	ledger := h.session.eng.definitions
	if !h.listed {
		h.listed = true
		ledger.add(h)
	}
	h.mu.Lock()
	edit()
	h.mu.Unlock()
	ledger.changed.Store(true)
}

// close releases the holder's charge at once, because the pool may be waiting for it.
func (h *definitionHolder) close() {
	if !h.listed {
		return
	}
	h.change(func() {
		clear(h.statements)
		h.snapshot = nil
		h.charge(0)
	})
	h.session.eng.definitions.remove(h)
}

// charge replaces the holder's charge. The caller holds h.mu. The memory is in use already, so charge cannot fail:
// if the pool is overdrawn, the next reservation ends sessions of the user who holds the most.
func (h *definitionHolder) charge(bytes int64) {
	if bytes == h.bytes {
		return
	}
	h.account.Close()
	h.account, h.bytes = nil, bytes
	if s := h.session; bytes > 0 {
		h.account = s.eng.definitions.pool.Track(context.Background(), s.opt.User, bytes, s.abort)
	}
}

// update charges the holder for its definitions that are neither in now nor in counted, and adds them to counted.
func (h *definitionHolder) update(now *clusterview.State, counted map[any]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var bytes int64
	for _, tables := range h.statements {
		for _, t := range tables {
			bytes += now.ReplacedTableBytes(t, counted)
		}
	}
	if h.snapshot != nil {
		bytes += now.ReplacedBytes(h.snapshot, counted)
	}
	h.charge(bytes)
}

func (l *definitionLedger) add(h *definitionHolder) {
	if l.pool == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holders[h] = struct{}{}
	if !l.running {
		l.running = true
		time.AfterFunc(ledgerInterval, l.update)
	}
}

func (l *definitionLedger) remove(h *definitionHolder) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.holders, h)
}

// update recomputes all charges, and runs again later unless no holder is left.
func (l *definitionLedger) update() {
	// The order is fixed so that a charge does not move between sessions.
	holders, now := l.outdated()
	slices.SortFunc(holders, func(a, b *definitionHolder) int { return cmp.Compare(a.session.pid, b.session.pid) })
	counted := map[any]bool{}
	for _, h := range holders {
		h.update(now, counted)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.running = len(l.holders) > 0; l.running {
		time.AfterFunc(ledgerInterval, l.update)
	}
}

// outdated returns the holders and the current state, or no holders if their charges are up to date.
func (l *definitionLedger) outdated() ([]*definitionHolder, *clusterview.State) {
	now := &clusterview.State{}
	if l.state != nil {
		now = l.state()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.changed.Swap(false) && now.TablesVersion == l.version {
		return nil, now
	}
	l.version = now.TablesVersion
	return slices.Collect(maps.Keys(l.holders)), now
}
