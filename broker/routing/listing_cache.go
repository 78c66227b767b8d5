package routing

import (
	"maps"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/alluviumdb/alluvium/api/clusterview"
)

// listingCache holds the listings of the tables in use. It is safe for concurrent use.
type listingCache struct {
	mu       sync.RWMutex // guards the fields below
	tables   map[uint32]*tableListings
	retained uint64 // log index of the state that was last passed to retain
}

// get returns a table's entry, or nil.
func (c *listingCache) get(id uint32) *tableListings {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.tables[id]
}

// of returns the listing of a table, which must exist in st.
func (c *listingCache) of(st *clusterview.State, id uint32) *listing {
	l := c.get(id)
	if l == nil {
		l = c.add(id, st.Index)
	}
	return l.of(st.Tables[id], st.Index)
}

// add returns an entry for a table that exists at a log index. It does not store a new entry if retain
// has seen a later state, in which the table may have been dropped.
func (c *listingCache) add(id uint32, index uint64) *tableListings {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.tables[id]; l != nil {
		return l
	}
	l := &tableListings{}
	if index >= c.retained {
		if c.tables == nil {
			c.tables = map[uint32]*tableListings{}
		}
		c.tables[id] = l
	}
	return l
}

// retain evicts the tables that do not exist in st.
func (c *listingCache) retain(st *clusterview.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retained = st.Index
	maps.DeleteFunc(c.tables, func(id uint32, _ *tableListings) bool { return st.Tables[id] == nil })
}

// tableListings holds the latest listing of a table, from which it derives the listing of any other
// version, newer or older.
type tableListings struct {
	latest atomic.Pointer[listing] // written under mu

	mu    sync.Mutex // guards the fields below; held during an update, so that concurrent queries share it
	index uint64     // log index of the state from which latest was built
	// older serves the queries that pinned their state before the last change. It is weak, so that it
	// keeps no deleted segments alive.
	older weak.Pointer[listing]
}

// of returns the listing of t, which is the table's version at a log index.
func (l *tableListings) of(t *clusterview.Table, index uint64) *listing {
	if latest := l.latest.Load(); latest.describes(t) {
		return latest
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	latest := l.latest.Load()
	if latest.describes(t) {
		return latest
	}
	lst := l.older.Value()
	if !lst.describes(t) {
		lst = latest.updated(t)
	}
	if index < l.index {
		l.older = weak.Make(lst)
		return lst
	}
	l.index, l.older = index, weak.Make(latest)
	l.latest.Store(lst)
	return lst
}
