package blockcache

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	// maxGap is the largest gap in bytes across which two reads are coalesced.
	maxGap = 128 << 10
	// maxRequest limits the bytes of one request. At this size the transfer takes about as long as
	// the store's latency, so larger reads are faster as parallel requests.
	maxRequest = 4 << 20
)

var errOpening = errors.New("could not open a cached block")

// fetch is an in-flight read of one or more entries. Sessions share it, and it continues as long as
// any of its entries is pinned.
type fetch struct {
	session *Session // the session that started the fetch; its counters are charged
	object  *Object
	entries []*entry // sorted by offset
	end     int64    // end offset of the entries
	file    *file    // disk cache file to read, or nil; if set, there is only one entry
	cancel  context.CancelFunc
	pinned  int // entries that a reader still needs; the fetch is canceled at 0; guarded by Cache.mu
}

// abandon records that one entry is no longer pinned, and cancels the fetch after the last one.
func (f *fetch) abandon() {
	if f.pinned--; f.pinned == 0 {
		f.cancel()
	}
}

// launch starts fetches for the missing entries, coalescing nearby ranges. The caller holds
// Cache.mu.
func (s *Session) launch(o *Object, missing []*entry) {
	slices.SortFunc(missing, func(a, b *entry) int { return cmp.Compare(a.piece.Offset, b.piece.Offset) })
	var fetches []*fetch
	var remote *fetch // the latest fetch from the source, into which nearby ranges are coalesced
	for _, e := range missing {
		p := e.piece
		f := &fetch{session: s, object: o, file: s.cache.disk.find(o, p)}
		if f.file == nil && remote != nil && remote.canCoalesce(p) {
			f = remote
		} else {
			fetches = append(fetches, f)
		}
		if f.file == nil {
			remote = f
		}
		f.entries, f.end, e.fetch = append(f.entries, e), max(f.end, p.Offset+p.Length), f
		f.pinned++
	}
	for _, f := range fetches {
		var ctx context.Context
		ctx, f.cancel = context.WithCancel(context.Background())
		safego.Go(&s.cache.fetching, func() error { return resource.Abortable(func() error { return f.run(ctx) }) }, f.finish)
	}
}

// canCoalesce reports whether p, which follows the current entries, fits in the same request.
func (f *fetch) canCoalesce(p *Piece) bool {
	return p.Offset <= f.end+maxGap && p.Offset+p.Length-f.entries[0].piece.Offset <= maxRequest
}

func (f *fetch) run(ctx context.Context) error {
	defer f.cancel()
	c := f.session.cache
	if f.file != nil && f.fromDisk(ctx) {
		return nil
	}
	err := f.fromSource(ctx)
	if errors.Is(err, segment.ErrCorrupt) { // retry once, in case the data was corrupted in transit
		err = f.fromSource(ctx)
	}
	if err == nil {
		// Write to the disk tier before waking the readers, so that they cannot fetch data faster
		// than the disk can store it.
		for _, e := range f.entries {
			c.store(f.object, e.piece, e.raw)
		}
	}
	return err
}

// finish wakes the waiters. Errors are not cached, so the next reader retries.
func (f *fetch) finish(err error) {
	c := f.session.cache
	c.mu.Lock()
	defer c.unlock()
	for _, e := range f.entries {
		if e.fetch, e.err = nil, err; err != nil {
			e.raw = nil
			c.drop(e)
		}
		close(e.done)
	}
}

// aligned allocates n bytes at an 8-byte-aligned address. Pinned pieces can exceed the cache's limit, so it aborts if the
// heap is full.
func aligned(n int64) []byte { return resource.Make[byte](int((n + 7) &^ 7))[:n] }

// fromDisk reads the single entry from its cache file and reports whether it succeeded.
func (f *fetch) fromDisk(ctx context.Context) bool {
	c, e := f.session.cache, f.entries[0]
	select {
	case c.reads <- struct{}{}:
		defer func() { <-c.reads }()
	case <-ctx.Done():
		return false
	}
	e.raw = aligned(e.piece.Length)
	if !c.load(f.file, e.piece, e.raw) {
		return false
	}
	f.session.count(f.object, func(c *Counters) { c.FromDisk.Add(e.piece.Length) })
	return true
}

// coalesceBuffers pools the buffers of coalesced requests. Entries are copied out so that they can
// be evicted independently.
var coalesceBuffers = sync.Pool{New: func() any { return new([]byte) }}

func (f *fetch) fromSource(ctx context.Context) error {
	first := f.entries[0]
	from := first.piece.Offset
	if len(f.entries) == 1 {
		first.raw = aligned(first.piece.Length)
		if err := f.read(ctx, from, first.raw); err != nil {
			return err
		}
		return first.piece.check(first.object, first.raw)
	}
	run := coalesceBuffers.Get().(*[]byte)
	defer coalesceBuffers.Put(run)
	if int64(cap(*run)) < f.end-from {
		*run = aligned(f.end - from)
	}
	*run = (*run)[:f.end-from]
	if err := f.read(ctx, from, *run); err != nil {
		return err
	}
	for _, e := range f.entries {
		e.raw = aligned(e.piece.Length)
		copy(e.raw, (*run)[e.piece.Offset-from:])
		if err := e.piece.check(e.object, e.raw); err != nil {
			return err
		}
	}
	return nil
}

func (f *fetch) read(ctx context.Context, off int64, p []byte) error {
	if len(p) <= maxRequest {
		return f.session.request(ctx, f.object, off, p)
	}
	g, ctx := safego.NewGroup(ctx)
	for at := 0; at < len(p); at += maxRequest {
		g.Start(func() error {
			return f.session.request(ctx, f.object, off+int64(at), p[at:min(at+maxRequest, len(p))])
		})
	}
	return g.Wait()
}

// ReadAt reads directly from the source, without verification or caching.
func (s *Session) ReadAt(o *Object, off int64, p []byte) error { return s.request(s.ctx, o, off, p) }

// request reads from the source and retries once after a transient error.
func (s *Session) request(ctx context.Context, o *Object, off int64, p []byte) error {
	c := s.cache
	if err := ctx.Err(); err != nil || len(p) == 0 {
		return err
	}
	select {
	case c.requests <- struct{}{}:
		defer func() { <-c.requests }()
	case <-ctx.Done():
		return ctx.Err()
	}
	err := s.attempt(ctx, o, off, p)
	if err != nil && ctx.Err() == nil && c.cfg.Transient != nil && c.cfg.Transient(err) {
		err = s.attempt(ctx, o, off, p)
	}
	return err
}

func (s *Session) attempt(ctx context.Context, o *Object, off int64, p []byte) error {
	limit := s.cache.cfg.Timeout
	timed, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s.count(o, func(c *Counters) { c.Requests.Add(1) })
	err := o.Read(timed, off, p)
	switch {
	case err == nil:
		s.count(o, func(c *Counters) { c.Fetched.Add(int64(len(p))) })
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case timed.Err() != nil:
		err = fmt.Errorf("no response within %v: %v", limit, err) //nolint:errorlint // this deadline is not the query's
	}
	s.count(o, func(c *Counters) { c.Failures.Add(1) })
	return &SourceError{o, err}
}

// SourceError reports that a source request failed or returned corrupt data.
type SourceError struct {
	Object *Object
	Err    error
}

func (e *SourceError) Error() string { return e.Err.Error() }

// Unwrap returns the error of the source.
func (e *SourceError) Unwrap() error { return e.Err }

// check compares the bytes of a piece with its checksums. An error names o, which may be nil.
func (p *Piece) check(o *Object, raw []byte) error {
	parts := p.Parts
	if len(parts) == 0 {
		parts = []Sum{p.Sum}
	}
	for _, s := range parts {
		if crc32c.Sum(raw[s.Offset-p.Offset:][:s.Length]) != s.CRC {
			return &SourceError{o, segment.Corruptf("checksum mismatch in bytes %d to %d of the object", s.Offset, s.Offset+s.Length)}
		}
	}
	return nil
}
