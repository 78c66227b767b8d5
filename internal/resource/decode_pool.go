package resource

import (
	"context"
	"slices"
	"sync"
	"time"
)

// stallTimeout is how long the oldest request waits before it may overdraw the pool.
const stallTimeout = 30 * time.Second

// DecodePool is the memory that readers share to decompress and decode files and stream batches.
// It is safe for concurrent use.
//
// Unlike a statement, a reader must not fail because of other readers: all replicas have to derive
// the same rows from the same input. A reader therefore waits for memory. Readers grow their leases
// step by step, so all of them could end up waiting for each other. To prevent that, one lease at a
// time may overdraw the pool, and its reader never waits. The readers together hold at most the
// size of the pool plus the limit of one reader.
//
// A reader can also stop with its lease held, for example because its consumer waits for a seal.
// If the oldest request is not granted for stallTimeout, one more lease may overdraw the pool.
type DecodePool struct {
	size int64

	mu         sync.Mutex
	used       int64 // bytes leased, excluding leases that were allowed to exceed the pool
	overdrafts int
	waiters    []*leaseWaiter // requests that are waiting for memory, oldest first
	// progress is the time from which stallTimeout is measured: when the oldest waiting request
	// arrived, or when the request before it was granted.
	progress time.Time
}

type leaseWaiter struct {
	lease   *Lease
	bytes   int64
	granted chan struct{}
}

// NewDecodePool returns a pool of size bytes.
func NewDecodePool(size int64) *DecodePool { return &DecodePool{size: size} }

// Decoding returns the pool of this process.
var Decoding = sync.OnceValue(func() *DecodePool { return NewDecodePool(Process().Decoding) })

// Lease is the part of a DecodePool that one reader holds. A goroutine must not grow one lease
// while it holds another, because it could wait for itself.
type Lease struct {
	pool      *DecodePool
	bytes     int64 // memory held by the lease; guarded by pool.mu
	overdraws bool  // true if the lease may exceed the pool's size; guarded by pool.mu
}

// NewLease returns an empty lease.
func (p *DecodePool) NewLease() *Lease { return &Lease{pool: p} }

// Grow raises the lease to at least n bytes. It waits for memory, and fails only if ctx ends. The lease has then
// not grown.
func (l *Lease) Grow(ctx context.Context, n int64) error {
	p := l.pool
	p.mu.Lock()
	if p.grant(l, n, p.overdrafts == 0) {
		p.mu.Unlock()
		return nil
	}
	if len(p.waiters) == 0 {
		p.progress = time.Now()
	}
	w := &leaseWaiter{lease: l, bytes: n, granted: make(chan struct{})}
	p.waiters = append(p.waiters, w)
	p.mu.Unlock()

	ticker := time.NewTicker(stallTimeout / 4)
	defer ticker.Stop()
	for {
		select {
		case <-w.granted:
			return nil
		case <-ticker.C:
			p.admitIfStalled()
		case <-ctx.Done():
			if !p.withdraw(w) {
				return nil
			}
			return ctx.Err()
		}
	}
}

// withdraw removes a waiting request. It returns false if the request has been granted in the meantime.
func (p *DecodePool) withdraw(w *leaseWaiter) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.waiters, w)
	if i >= 0 {
		p.waiters = slices.Delete(p.waiters, i, i+1)
	}
	return i >= 0
}

// GrowNow is like Grow, but returns false instead of waiting.
func (l *Lease) GrowNow(n int64) bool {
	p := l.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.grant(l, n, p.overdrafts == 0)
}

// TryGrow raises the lease to at least n bytes if they fit in the pool and no reader waits. It is
// for memory that the reader can do without.
func (l *Lease) TryGrow(n int64) bool {
	p := l.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	return n <= l.bytes || len(p.waiters) == 0 && !l.overdraws && p.grant(l, n, false)
}

// Shrink lowers the lease to at most n bytes.
func (l *Lease) Shrink(n int64) {
	p := l.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if n >= l.bytes {
		return
	}
	if !l.overdraws {
		p.used -= l.bytes - n
	} else if p.used+n <= p.size {
		p.used, p.overdrafts, l.overdraws = p.used+n, p.overdrafts-1, false
	}
	l.bytes = n
	if len(p.waiters) > 0 {
		p.admit(false)
	}
}

// Release empties the lease, which can be grown again.
func (l *Lease) Release() { l.Shrink(0) }

// grant grows l to n bytes without waiting, and reports whether it succeeded. If mayOverdraw is
// true, l may exceed the pool's size. The caller holds mu.
func (p *DecodePool) grant(l *Lease, n int64, mayOverdraw bool) bool {
	switch {
	case n <= l.bytes:
		return true
	case l.overdraws:
	case p.used+n-l.bytes <= p.size:
		p.used += n - l.bytes
	case mayOverdraw:
		p.used, p.overdrafts, l.overdraws = p.used-l.bytes, p.overdrafts+1, true
	default:
		return false
	}
	l.bytes = n
	return true
}

// admit grants the waiting requests that can be satisfied. If stalled is true, it grants the oldest
// request even if that overdraws the pool. The caller holds mu.
func (p *DecodePool) admit(stalled bool) {
	oldest := true
	p.waiters = slices.DeleteFunc(p.waiters, func(w *leaseWaiter) bool {
		ok := p.grant(w.lease, w.bytes, stalled || p.overdrafts == 0)
		if ok && oldest {
			p.progress = time.Now()
		}
		if stalled, oldest = false, false; ok {
			close(w.granted)
		}
		return ok
	})
}

func (p *DecodePool) admitIfStalled() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.progress) >= stallTimeout {
		p.admit(true)
	}
}
