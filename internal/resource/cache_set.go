package resource

import (
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/safego"
)

// The capacities of a process's caches add up to more than its statements, unsealed rows and cluster state leave, because
// few workloads fill them all. The caches therefore give way: all of their capacities are halved whenever the heap is
// crowded, and doubled again once it has room.

const (
	// maxHalvings leaves each cache a sixteenth of its capacity.
	maxHalvings = 4
	// cacheGrowthDelay is how long the heap must have had room before the capacities double.
	cacheGrowthDelay = 10 * time.Second
	// cacheShrinkTimeout bounds a statement's wait for the caches. An eviction can need a lock that the statement holds.
	cacheShrinkTimeout = time.Second
)

// cacheSet holds the caches of a pool. It is safe for concurrent use.
type cacheSet struct {
	mu       sync.Mutex
	caches   []*resizableCache
	halvings int
	// resized is closed once all caches have applied the last change of halvings, and is nil from then on.
	resized chan struct{}
}

type resizableCache struct {
	capacity int64
	mu       sync.Mutex // serializes the calls of resize
	resize   func(capacity int64)
}

// AddCache registers a cache of data that can be recomputed, and whose full capacity is the given number of bytes.
// AddCache calls resize with the current capacity, which is the full one if p is nil. p calls it again from other
// goroutines whenever the capacity changes, but never concurrently. resize must evict what no longer fits, now or soon.
func (p *Pool) AddCache(capacity int64, resize func(capacity int64)) {
	if p == nil {
		resize(capacity)
		return
	}
	c := &resizableCache{capacity: capacity, resize: resize}
	p.caches.mu.Lock()
	p.caches.caches = append(p.caches.caches, c)
	p.caches.mu.Unlock()
	p.caches.applyHalvings(c)
}

// CacheShare returns the part of their full capacities that the caches may use now, between 1/16 and 1.
func (p *Pool) CacheShare() float64 {
	if p == nil {
		return 1
	}
	return 1 / float64(int(1)<<p.caches.currentHalvings())
}

func (s *cacheSet) currentHalvings() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.halvings
}

// halve halves the capacities n times, or doubles them if n is negative, as far as their bounds allow. It does not wait
// for the caches. It returns a channel that is closed when they have been resized, or nil if they already have been.
func (s *cacheSet) halve(n int) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if halvings := min(max(s.halvings+n, 0), maxHalvings); halvings != s.halvings && len(s.caches) > 0 {
		s.halvings, s.resized = halvings, make(chan struct{})
		caches, done := slices.Clone(s.caches), s.resized
		safego.Daemon(nil, func() { s.resize(caches, done) })
	}
	return s.resized
}

func (s *cacheSet) resize(caches []*resizableCache, done chan struct{}) {
	var wg sync.WaitGroup
	for _, c := range caches {
		safego.BestEffort(&wg, func() { s.applyHalvings(c) }) // one cache that waits for a lock must not delay the others
	}
	wg.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if close(done); s.resized == done {
		s.resized = nil
	}
}

func (s *cacheSet) applyHalvings(c *resizableCache) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resize(c.capacity >> s.currentHalvings())
}

// makeRoom halves the capacities until n more bytes fit in the heap or the caches are as small as they get. heap is the
// state after a collection, and so is the result. Closing done ends a wait for the caches.
func (s *cacheSet) makeRoom(done <-chan struct{}, heap heapState, n uint64) heapState {
	timeout := time.NewTimer(cacheShrinkTimeout)
	defer timeout.Stop()
	for !heap.hasRoom(n) {
		resized := s.halve(2) // each step costs a collection, so it is larger than a step of the guard
		if resized == nil {
			break
		}
		select {
		case <-resized:
		case <-done:
			return heap
		case <-timeout.C:
			return collect()
		}
		heap = collect()
	}
	return heap
}
