package segstore

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// Memory accounts for consuming segments and ended segments that are not built yet, in bytes. Above
// the budget, the largest consuming segment is sealed early. Above the hard limit, consumers pause
// until a build frees memory.
//
// Primary-key indexes count against the same limit. Sealing does not shrink them, so a quarter of
// the limit is reserved for segments, and keys beyond the rest spill to disk.
type Memory struct {
	Arena   *resource.Arena // allocates the primary-key maps
	Limit   atomic.Int64
	Held    atomic.Int64 // bytes used by all unbuilt segments
	Pending atomic.Int64 // bytes used by ended segments that wait for their build
	Keys    atomic.Int64 // bytes used by primary-key indexes

	mu      sync.Mutex
	byOwner map[string]int64 // Held by the owner of the tables; "" stands for the administrators
}

// add changes the bytes that the segments of an owner's tables hold.
func (m *Memory) add(owner string, n int64) {
	if n == 0 {
		return
	}
	m.Held.Add(n)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byOwner == nil {
		m.byOwner = map[string]int64{}
	}
	if m.byOwner[owner] += n; m.byOwner[owner] == 0 {
		delete(m.byOwner, owner)
	}
}

// Budget returns the bytes available to segments.
func (m *Memory) Budget() int64 { return max(m.Limit.Load()-m.Keys.Load(), m.Limit.Load()/4) }

// hardLimit is 25% above the budget, which leaves time to seal before consumers must pause.
func (m *Memory) hardLimit() int64 { return m.Budget() + m.Budget()/4 }

// ShouldSeal reports whether a consuming segment should be sealed early: memory is over budget, and
// pending builds will free at most half of the memory in use.
func (m *Memory) ShouldSeal() bool {
	held := m.Held.Load()
	return held > m.Budget() && m.Pending.Load() <= held/2
}

// OverHardLimit reports whether the segments hold so much that consumers pause.
func (m *Memory) OverHardLimit() bool { return m.Held.Load() > m.hardLimit() }

// HeldBy returns the bytes that the unbuilt segments of an owner's tables use.
func (m *Memory) HeldBy(owner string) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.byOwner[owner]
}

// MustPause reports whether the consumers of an owner's tables must pause. An owner who holds little may
// exceed the hard limit, so that another owner's backlog does not keep small writes from becoming visible.
func (m *Memory) MustPause(owner string) bool {
	const lightOwnerShare, guaranteedShare, maxOverdraft = 8, 128, 2
	if !m.OverHardLimit() {
		return false
	}
	held := m.HeldBy(owner)
	if held < m.hardLimit()/guaranteedShare { // others can use up the overdraft
		return false
	}
	return held > m.hardLimit()/lightOwnerShare || m.Held.Load() > maxOverdraft*m.hardLimit()
}

// PausesOthers reports whether the consumers of an owner who holds less than the given one must pause.
func (m *Memory) PausesOthers(owner string) bool {
	m.mu.Lock()
	held, owners := m.byOwner[owner], slices.Collect(maps.Keys(m.byOwner))
	m.mu.Unlock()
	return slices.ContainsFunc(owners, func(other string) bool { return other != owner && m.HeldBy(other) < held && m.MustPause(other) })
}
