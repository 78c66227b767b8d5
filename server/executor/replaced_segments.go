package executor

import (
	"context"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// replacedCheckInterval is how often a running fragment looks for replaced segments. Most fragments end sooner.
const replacedCheckInterval = time.Second

// replacedSegments charges fragments for the in-memory segments that the server has replaced with a file or dropped.
// segstore.Memory no longer counts such a segment, but an open cursor can keep it alive for any time.
//
// Each segment is charged to one of its fragments at a time, outside that fragment's memory_limit. The charge never
// fails, but the pool considers it when it chooses a statement to cancel.
type replacedSegments struct {
	set  *segstore.Set
	pool *resource.Pool

	mu      sync.Mutex // guards charged and the fields of every segmentWatch
	charged map[*segment.Identity]bool
}

// segmentWatch is the state of replacedSegments.watch for one fragment.
type segmentWatch struct {
	timer    *time.Timer // nil after the fragment has ended
	accounts map[*segment.Identity]*resource.Account
}

// watch charges a fragment for those of segs that get replaced, until stop is called. end cancels the fragment.
func (r *replacedSegments) watch(ctx context.Context, user string, end func(error), segs []segment.Segment) (stop func()) {
	var views []*mutable.View
	for _, seg := range segs {
		if view, ok := seg.(*mutable.View); ok {
			views = append(views, view)
		}
	}
	if views == nil {
		return func() {}
	}
	w := &segmentWatch{}
	r.mu.Lock()
	defer r.mu.Unlock()
	w.timer = time.AfterFunc(replacedCheckInterval, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if w.timer == nil {
			return
		}
		for _, view := range views {
			if id := view.Growth(); !r.charged[id] && r.isReplaced(view) {
				if w.accounts == nil {
					w.accounts = map[*segment.Identity]*resource.Account{}
				}
				r.charged[id], w.accounts[id] = true, r.pool.Track(ctx, user, view.SegmentBytes(), end)
			}
		}
		w.timer.Reset(replacedCheckInterval)
	})
	return func() { r.stop(w) }
}

func (r *replacedSegments) stop(w *segmentWatch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w.timer.Stop()
	w.timer = nil
	for id, account := range w.accounts {
		account.Close()
		delete(r.charged, id)
	}
}

func (r *replacedSegments) isReplaced(view *mutable.View) bool {
	h := r.set.Get(view.Metadata().Name)
	if h == nil {
		return true
	}
	current, ok := h.Acquire()
	if !ok {
		return true
	}
	defer current.Release()
	growing, ok := current.(segment.Growing)
	return !ok || growing.Growth() != view.Growth()
}
