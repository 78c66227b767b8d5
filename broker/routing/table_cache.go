package routing

import (
	"maps"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterview"
)

// tableCache holds one immutable value per table ID. It is safe for concurrent use.
type tableCache[T any] struct {
	mu sync.RWMutex
	m  map[uint32]*T
}

// get returns a table's value, or nil.
func (c *tableCache[T]) get(id uint32) *T {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.m[id]
}

// put stores a table's value, and evicts the values of tables that no longer exist in st.
func (c *tableCache[T]) put(st *clusterview.State, id uint32, v *T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.m == nil {
		c.m = map[uint32]*T{}
	}
	maps.DeleteFunc(c.m, func(other uint32, _ *T) bool { return st.Tables[other] == nil })
	c.m[id] = v
}
