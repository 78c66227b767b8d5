package resource

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Pool is the memory that all statements of a process share. It is safe for
// concurrent use; a nil pool has no end.
//
// When it is used up the statement that holds most of it fails, not the one
// that happens to ask: one that asks for little waits until the large one is
// gone.
type Pool struct {
	size int64
	used atomic.Int64

	mu       sync.Mutex
	accounts map[*Account]struct{}
	freed    chan struct{} // closed when something was given back while others wait
	waiting  atomic.Int32
	// patience is how long a small statement waits for the end of a large one.
	patience time.Duration
}

// NewPool returns a pool of size bytes.
func NewPool(size int64) *Pool {
	return &Pool{size: size, accounts: map[*Account]struct{}{}, freed: make(chan struct{}), patience: 5 * time.Second}
}

// Open begins the account of a statement. limit bounds it, 0 by the pool alone.
// end is called with an error if the statement must make room for others; it must
// stop the statement and may be called from any goroutine. done ends waiting.
func (p *Pool) Open(done <-chan struct{}, limit int64, end func(error)) *Account {
	a := &Account{pool: p, limit: limit, end: end, done: done}
	if p != nil {
		p.mu.Lock()
		p.accounts[a] = struct{}{}
		p.mu.Unlock()
	}
	return a
}

// Size returns the bytes of the pool.
func (p *Pool) Size() int64 {
	if p == nil {
		return 0
	}
	return p.size
}

// Used returns the bytes that statements hold together.
func (p *Pool) Used() int64 {
	if p == nil {
		return 0
	}
	return p.used.Load()
}

func (p *Pool) take(a *Account, n int64) error {
	if p == nil {
		return nil
	}
	if p.used.Add(n) <= p.size {
		return nil
	}
	p.used.Add(-n)
	return p.makeRoom(a, n)
}

// makeRoom ends the largest statement and waits for its memory, or fails if that
// is the one that asks.
func (p *Pool) makeRoom(a *Account, n int64) error {
	if a.Used() > p.size { // with the n bytes that it asks for
		return p.overPool(a.Used())
	}
	p.waiting.Add(1)
	defer p.waiting.Add(-1)
	deadline := time.NewTimer(p.patience)
	defer deadline.Stop()
	for {
		freed, largest := p.largest()
		if p.used.Add(n) <= p.size {
			return nil
		}
		p.used.Add(-n)
		if largest == a || largest == nil || a.ended.Load() {
			return p.overPool(a.Used())
		}
		if !largest.ended.Swap(true) {
			largest.end(p.overPool(largest.Used()))
		}
		select {
		case <-freed:
		case <-a.done:
			return p.overPool(a.Used() + n)
		case <-deadline.C:
			return p.overPool(a.Used() + n)
		}
	}
}

// largest returns the account that holds most, with the channel that tells of
// memory given back after this moment.
func (p *Pool) largest() (<-chan struct{}, *Account) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var most *Account
	for a := range p.accounts {
		if most == nil || a.Used() > most.Used() {
			most = a
		}
	}
	return p.freed, most
}

func (p *Pool) give(n int64) {
	if p == nil {
		return
	}
	p.used.Add(-n)
	if p.waiting.Load() == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.freed)
	p.freed = make(chan struct{})
}

func (p *Pool) leave(a *Account) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.accounts, a)
}

func (p *Pool) overPool(need int64) error {
	return sqlerr.New(sqlerr.OutOfMemory, "out of memory: the query needs %s, but the limit for all queries in this process is %s", Bytes(need), Bytes(p.size)).
		WithHint("Reduce the amount of data that the query holds in memory, retry when the load is lower, or give the process more memory.")
}
