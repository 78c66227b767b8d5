// Package blockcache is a bounded two-tier (memory and local disk) cache of checksummed byte
// ranges, called pieces, of immutable remote objects such as segment files in the deep store. It
// coalesces and deduplicates range requests. Callers supply the function that reads an object and
// interpret the bytes.
//
// Cached data is on the Go heap, so an evicted piece stays valid for readers that still reference
// it. Cache.mu is the only mutex. Fetches, file removal and eviction callbacks run without it.
package blockcache

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/vfs"
)

// Config configures a Cache.
type Config struct {
	// MemoryBytes limits the memory tier. Only pinned pieces can exceed it.
	MemoryBytes int64
	// DiskBytes limits the files in Dir; zero disables the disk tier.
	DiskBytes int64
	FS        vfs.FS
	Dir       string
	// Requests limits concurrent source requests; zero means DefaultRequests.
	Requests int
	// Timeout bounds one request; zero means 20 s.
	Timeout time.Duration
	// Transient reports whether a failed request should be retried once; nil disables the retry.
	Transient func(error) bool
}

// DefaultRequests is the default for Config.Requests. Ten scattered rows of ten columns take up to
// 200 small requests at once.
const DefaultRequests = 256

// Cache is a scan-resistant block cache. It is safe for concurrent use.
//
// The logical clock ticks once per Session, so all reads of one query count as a single use. Both
// tiers admit everything until they are full. After that, a piece is admitted only if its previous
// use is more recent than the last use of the LRU victim. A one-off scan therefore evicts no
// admitted piece, and a repeated scan larger than the cache keeps hitting the same subset, whereas
// plain LRU would never hit.
//
// A quarter of the memory is an LRU window for pieces that were not admitted, so that a prompt
// second use still hits.
type Cache struct {
	cfg      Config // mu guards MemoryBytes
	clock    atomic.Int64
	requests chan struct{}
	reads    chan struct{} // semaphore for disk reads
	fetching sync.WaitGroup

	mu sync.Mutex // guards the fields below, and other fields where noted
	// main and window are LRU lists of the unpinned entries in memory. main has the entries that
	// the admission policy accepted, and window has the rest.
	main, window list[entry]
	// Memory use in bytes: of all entries, of the entries that the admission policy accepted, and
	// of the pinned entries.
	bytes, admitted, pinned int64
	disk                    disk
	evictions               int64
	dropped                 trash
}

// diskReads limits concurrent file reads.
const diskReads = 16

// New returns a cache that reuses the files already in cfg.Dir.
func New(cfg Config) *Cache {
	if cfg.Requests <= 0 {
		cfg.Requests = DefaultRequests
	}
	if cfg.Timeout <= 0 {
		cfg.Timeout = 20 * time.Second
	}
	c := &Cache{cfg: cfg, requests: make(chan struct{}, cfg.Requests), reads: make(chan struct{}, diskReads)}
	c.openDisk()
	return c
}

// SetMemoryBytes changes Config.MemoryBytes, and evicts the pieces that no longer fit.
func (c *Cache) SetMemoryBytes(n int64) {
	c.mu.Lock()
	defer c.unlock()
	c.cfg.MemoryBytes = n
	c.shrink()
}

// Close waits for in-flight fetches. Every Pin must have been released.
func (c *Cache) Close() { c.fetching.Wait() }

// Source reads len(p) bytes of an object into p, starting at offset off.
type Source func(ctx context.Context, off int64, p []byte) error

// Object is an immutable remote byte sequence.
type Object struct {
	// Name is the object's cache directory name. It must never be reused for different content.
	Name string
	Read Source
	// Local is true if the object is on a local disk, in which case it bypasses the disk tier.
	Local bool
	// Counters receives the request and cache hit counts for this object. Several objects may share
	// one Counters.
	Counters *Counters

	// memory is the size in bytes of the object's entries in memory. evicted is set by Cache.Evict
	// and prevents further caching. Both are guarded by Cache.mu.
	memory  int64
	evicted bool
}

// Counters tracks source requests and cache hits.
type Counters struct {
	// Requests and Failures count source requests. Fetched is the bytes returned by successful
	// requests.
	Requests, Failures, Fetched atomic.Int64
	// FromDisk and FromMemory count the bytes served from each cache tier. Repeated reads of a
	// Piece within one Session count once.
	FromDisk, FromMemory atomic.Int64
}

// Piece is a range of an object and the unit of fetching, verification and caching. It must not be
// copied after first use.
type Piece struct {
	Sum
	// Parts optionally lists subranges that have their own checksums. If there are any, they are
	// verified instead of Sum.CRC.
	Parts []Sum

	entry atomic.Pointer[entry] // the in-memory cache entry, or nil; written under Cache.mu
	// used and before are the logical times (Cache.clock) of the last and the second-to-last use,
	// or 0. The admission policy compares before with the LRU victim's used. Both are written under
	// Cache.mu.
	used   atomic.Int64
	before int64
}

// Sum is a range of an object with the CRC32C of its bytes.
type Sum struct {
	Offset, Length int64
	CRC            uint32
}

// entry is a piece that is in memory or being fetched.
type entry struct {
	link   link[entry]
	object *Object
	piece  *Piece
	// done is closed when raw or err is set.
	done chan struct{}
	raw  []byte
	err  error

	once    sync.Once
	opened  atomic.Bool // true once Pin.Open has decoded raw into value and openErr
	value   any
	openErr error

	// pins is a reference count that prevents eviction. It and the fields below are guarded by
	// Cache.mu.
	pins     int
	fetch    *fetch // the in-flight read that fills raw; nil once it has finished
	admitted bool
	dropped  bool
}

// entryOverhead estimates the bytes used by an entry and its decoded reader, excluding the data.
const entryOverhead = 512

func (e *entry) size() int64 { return e.piece.Length + entryOverhead }

// EvictionListener is implemented by decoded values that need a callback when their piece is evicted from
// memory. A query may still read the value afterwards. Decoded values include types of libraries, so the method
// needs a name that none of them has by accident.
type EvictionListener interface{ OnBlockCacheEviction() }

// trash collects the entries and files that were dropped under the lock, for cleanup after
// unlocking.
type trash struct {
	entries []*entry
	files   []string
}

// unlock releases c.mu, then runs eviction callbacks and removes dropped files.
func (c *Cache) unlock() {
	t := c.dropped
	c.dropped = trash{}
	c.mu.Unlock()
	for _, e := range t.entries {
		if !e.opened.Load() {
			continue
		}
		if f, ok := e.value.(EvictionListener); ok {
			f.OnBlockCacheEviction()
		}
	}
	for _, name := range t.files {
		_ = c.cfg.FS.RemoveAll(name) // on failure, openDisk finds the file again at the next startup
	}
}

// mainBytes returns the memory limit for entries that the admission policy accepted (see Cache).
// The remaining quarter briefly caches rejected entries, so that a prompt second read still hits.
func (c *Cache) mainBytes() int64 { return c.cfg.MemoryBytes / 4 * 3 }

// use records a read of p at the logical time now. It returns false if the same or a later Session
// has already read p.
func (c *Cache) use(o *Object, p *Piece, now int64) bool {
	last := p.used.Load()
	if last >= now {
		return false
	}
	p.before = last
	p.used.Store(now)
	c.disk.use(o, p, now)
	return true
}

// pin prevents eviction of e until unpin.
func (c *Cache) pin(e *entry) {
	if e.pins++; e.pins > 1 {
		return
	}
	e.link.remove()
	c.pinned += e.size()
}

// unpin decrements the pin count of e. At zero, e becomes evictable, or is dropped at once if its
// object was evicted or its fetch has not finished. In the latter case, e abandons the fetch.
func (c *Cache) unpin(e *entry) {
	if e.pins--; e.pins > 0 {
		return
	}
	c.pinned -= e.size()
	switch {
	case e.dropped:
	case e.fetch != nil:
		e.fetch.abandon()
		c.drop(e)
	case e.object.evicted:
		c.drop(e)
	default:
		c.place(e)
	}
}

// place moves an unpinned entry to the front of an LRU list: c.main if the admission policy accepts
// the entry, and otherwise c.window.
func (c *Cache) place(e *entry) {
	e.link.remove()
	if !e.admitted && c.admits(e) {
		e.admitted = true
		c.admitted += e.size()
	}
	if e.admitted {
		c.main.push(&e.link, e)
	} else {
		c.window.push(&e.link, e)
	}
}

func (c *Cache) admits(e *entry) bool {
	if c.admitted+e.size() <= c.mainBytes() {
		return true
	}
	last := c.main.last()
	return last != nil && e.size() <= c.mainBytes()/2 && e.piece.before > last.piece.used.Load()
}

// shrink evicts entries until the limits are met or only pinned entries remain.
func (c *Cache) shrink() {
	for e := c.main.last(); e != nil && c.admitted > c.mainBytes(); e = c.main.last() {
		c.evict(e)
	}
	for _, l := range []*list[entry]{&c.window, &c.main} {
		for e := l.last(); e != nil && c.bytes > c.cfg.MemoryBytes; e = l.last() {
			c.evict(e)
		}
	}
}

func (c *Cache) evict(e *entry) {
	c.evictions++
	c.drop(e)
}

// drop removes e from the memory tier. Readers that already hold its data can keep using it.
func (c *Cache) drop(e *entry) {
	if e.dropped {
		return
	}
	e.dropped = true
	e.link.remove()
	e.piece.entry.Store(nil)
	c.bytes -= e.size()
	e.object.memory -= e.size()
	if e.admitted {
		c.admitted -= e.size()
	}
	c.dropped.entries = append(c.dropped.entries, e)
}

// Evict removes an object from both tiers and prevents it from being cached again.
func (c *Cache) Evict(o *Object) {
	c.mu.Lock()
	defer c.unlock()
	o.evicted = true
	c.dropDir(o.Name)
	if o.memory == 0 {
		return
	}
	for _, l := range []*list[entry]{&c.window, &c.main} {
		for e := range l.all {
			if e.object == o {
				c.drop(e)
			}
		}
	}
}

// Discard removes pieces from the memory tier, unless they are pinned. The disk tier keeps them.
func (c *Cache) Discard(pieces []*Piece) {
	c.mu.Lock()
	defer c.unlock()
	for _, p := range pieces {
		if e := p.entry.Load(); e != nil && e.pins == 0 {
			c.drop(e)
		}
	}
}

// CachedBytes returns the size of an object's data in memory and on disk.
func (c *Cache) CachedBytes(o *Object) (memory, disk int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.disk.dirs[o.Name]; f != nil {
		disk = f.bytes
	}
	return o.memory, disk
}

// Stats holds cache statistics.
type Stats struct {
	// MemoryBytes includes in-flight fetches. PinnedBytes is the pinned part of MemoryBytes.
	MemoryBytes, PinnedBytes, MemoryLimit int64
	DiskBytes, DiskLimit                  int64
	MemoryEvictions, DiskEvictions        int64
	// DiskErrors counts failed writes, failed reads and checksum mismatches.
	DiskErrors int64
}

// Stats returns the current statistics.
func (c *Cache) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Stats{
		MemoryBytes: c.bytes, PinnedBytes: c.pinned, MemoryLimit: c.cfg.MemoryBytes, DiskBytes: c.disk.bytes, DiskLimit: c.cfg.DiskBytes,
		MemoryEvictions: c.evictions, DiskEvictions: c.disk.evictions, DiskErrors: c.disk.errors,
	}
}
