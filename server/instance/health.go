package instance

import (
	"context"
	"errors"
	"sync"

	"github.com/alluviumdb/alluvium/internal/objstore"
)

// HealthBoard maps component names to "ok" or an error message. It is safe for concurrent use.
type HealthBoard struct {
	mu sync.Mutex
	m  map[string]string
}

// Set records the status of a component.
func (h *HealthBoard) Set(name, state string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.m == nil {
		h.m = map[string]string{}
	}
	h.m[name] = state
}

// Remove stops reporting a component.
func (h *HealthBoard) Remove(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.m, name)
}

// Snapshot returns a copy of all statuses, which the caller may modify.
func (h *HealthBoard) Snapshot() map[string]string {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := make(map[string]string, len(h.m))
	for k, v := range h.m {
		out[k] = v
	}
	return out
}

// RecordDeepStoreResult updates the deep store's health from the result of a request.
func (e *Env) RecordDeepStoreResult(ctx context.Context, err error) {
	switch {
	case err == nil || errors.Is(err, objstore.ErrNotFound):
		e.Health.Set("deep store", "ok")
	case ctx.Err() == nil:
		e.Health.Set("deep store", err.Error())
	}
}
