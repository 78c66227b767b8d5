package blockcache

import "context"

// Session groups the reads of one query. It is safe for concurrent use.
type Session struct {
	// Counters tracks the session's cache hits and the requests it initiated.
	Counters
	cache *Cache
	ctx   context.Context
	now   int64
}

// Session starts a session whose reads stop waiting when ctx is done.
func (c *Cache) Session(ctx context.Context) *Session {
	return &Session{cache: c, ctx: ctx, now: c.clock.Add(1)}
}

// Cache returns the cache that the session reads through.
func (s *Session) Cache() *Cache { return s.cache }

// count adds to the counters of the session and to those of an object.
func (s *Session) count(o *Object, add func(*Counters)) {
	add(&s.Counters)
	add(o.Counters)
}

// use records a memory hit on a cached or in-flight entry.
func (s *Session) use(e *entry) {
	if s.cache.use(e.object, e.piece, s.now) {
		s.count(e.object, func(c *Counters) { c.FromMemory.Add(e.piece.Length) })
	}
}

// Peek returns the decoded value of p (see Pin.Open), or nil if it is not in memory. Only the
// session's first use of p takes a lock.
func (s *Session) Peek(p *Piece) any {
	e := p.entry.Load()
	if e == nil || !e.opened.Load() || e.openErr != nil {
		return nil
	}
	if c := s.cache; p.used.Load() < s.now {
		c.mu.Lock()
		if s.use(e); e.link.listed() {
			c.place(e)
			c.shrink()
		}
		c.unlock()
	}
	return e.value
}

// Pin pins pieces in memory until Release and starts fetching the missing ones. Nearby pieces are
// coalesced, and in-flight fetches are shared between sessions.
func (s *Session) Pin(o *Object, pieces ...*Piece) *Pin {
	c, pin := s.cache, &Pin{session: s, entries: make([]*entry, len(pieces))}
	var missing []*entry
	c.mu.Lock()
	defer c.unlock()
	for i, p := range pieces {
		e := p.entry.Load()
		if e == nil {
			e = &entry{object: o, piece: p, done: make(chan struct{})}
			p.entry.Store(e)
			c.bytes += e.size()
			o.memory += e.size()
			c.use(o, p, s.now)
			missing = append(missing, e)
		}
		s.use(e)
		c.pin(e)
		pin.entries[i] = e
		pin.bytes += p.Length
	}
	s.launch(o, missing)
	c.shrink()
	return pin
}

// Pin is a set of pieces that cannot be evicted from memory. It is safe for concurrent use.
type Pin struct {
	session  *Session
	entries  []*entry
	bytes    int64
	released bool // true once Release has been called; guarded by Cache.mu
}

// Bytes returns the total size of the pinned byte ranges.
func (pin *Pin) Bytes() int64 { return pin.bytes }

// Ready reports whether Wait would return immediately.
func (pin *Pin) Ready() bool {
	for _, e := range pin.entries {
		if !e.fetched() {
			return false
		}
	}
	return true
}

func (e *entry) fetched() bool {
	select {
	case <-e.done:
		return true
	default:
		return false
	}
}

// Wait blocks until all pieces are fetched. It fails with the cause of the session's context, with SQLSTATE
// 53200 if the heap is full, or with a *SourceError, which wraps segment.ErrCorrupt on a checksum mismatch.
func (pin *Pin) Wait() error {
	for _, e := range pin.entries {
		if err := pin.wait(e); err != nil {
			return err
		}
	}
	return nil
}

func (pin *Pin) wait(e *entry) error {
	if e.fetched() {
		return e.err
	}
	select {
	case <-e.done:
		return e.err
	case <-pin.session.ctx.Done():
		return context.Cause(pin.session.ctx)
	}
}

// Open waits for piece i and decodes it with open, which receives verified, 8-byte-aligned,
// read-only bytes. The result is cached instead of the bytes until eviction. It is accounted at the
// raw size, so it should not be much larger.
func (pin *Pin) Open(i int, open func(raw []byte) (any, error)) (any, error) {
	e := pin.entries[i]
	if err := pin.wait(e); err != nil {
		return nil, err
	}
	e.once.Do(func() {
		e.openErr = errOpening // if open panics, later callers get this error
		e.value, e.openErr = open(e.raw)
		e.raw = nil
		e.opened.Store(true)
	})
	return e.value, e.openErr
}

// Release unpins the pieces. It is idempotent.
func (pin *Pin) Release() {
	c := pin.session.cache
	c.mu.Lock()
	defer c.unlock()
	if pin.released {
		return
	}
	pin.released = true
	for _, e := range pin.entries {
		c.unpin(e)
	}
	c.shrink()
}
