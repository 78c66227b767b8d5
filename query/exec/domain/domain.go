package domain

import (
	"maps"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/segment"
)

// Key identifies a column and the type as which it is read.
type Key struct {
	Table, Column uint32
	// Path is set for a JSON path of a jsonb column that segments store as a separate sub-column.
	// The key uses the path because the sub-column's ID differs between segments.
	Path string
	Type schema.Type
}

// Cache holds one global dictionary per column. Without it, each query would rehash every segment
// dictionary, which for large dictionaries takes longer than the scan. It is safe for concurrent
// use.
type Cache struct {
	shared *cache.Cache
	mu     sync.Mutex
	byKey  map[Key]*domain
}

// New returns a Cache that charges its entries to the shared cache.
func New(shared *cache.Cache) *Cache { return &Cache{shared: shared, byKey: map[Key]*domain{}} }

// maxDomainBytes returns the maximum bytes of one global dictionary.
func (c *Cache) maxDomainBytes() int64 { return c.shared.Capacity() / 4 }

// domain is the global dictionary of one column: it gives each value an integer code that is the
// same in all segments. Values are only appended, so a query can keep reading a shallow copy while
// other queries add values.
type domain struct {
	mu     sync.Mutex
	dict   *Dict
	tables map[*segment.Identity]*Codes
	shares uint64 // number of Share calls, used as a logical clock
	widest int    // most segment dictionaries in one Share call
	sorted int    // number of leading values of dict that are known to be in ascending order
	// merged is used instead of dict when dict would take too much memory. It points into the
	// segment dictionaries instead of copying their values.
	merged *dictUnion
	// tooLarge is the number of values at which dict last exceeded its memory limit, and exceeded is that limit in
	// bytes, which changes with the capacity of the cache. Both are 0 if dict has always fit.
	tooLarge int
	exceeded int64
	item     *cache.Item
}

// Codes maps one segment's dictionary IDs to global codes, followed by the code of NULL. It is
// read-only.
type Codes struct {
	ByID []uint32
	// Ascends is true if the mapping is trivial: ByID[id] == id+1 for every dictionary ID.
	Ascends bool
	used    uint64 // value of domain.shares at the last use, for evicting unused mappings
	// open is true if ByID lacks its usual last entry, the code of NULL. When the segment's
	// dictionary grows, new codes can then be appended without overwriting an entry that running
	// queries read.
	open bool
}

// ids returns the code of each dictionary ID, without the trailing entry for NULL.
func (codes *Codes) ids() []uint32 {
	if codes.open {
		return codes.ByID
	}
	return slices.Clip(codes.ByID[:len(codes.ByID)-1])
}

// NewCodes wraps codes, which holds one code per ID followed by the code of NULL.
func NewCodes(codes []uint32) *Codes {
	cs := &Codes{ByID: codes, Ascends: true}
	for id, c := range codes[:len(codes)-1] {
		if c != uint32(id)+1 {
			cs.Ascends = false
			break
		}
	}
	return cs
}

// Source is one segment's dictionary.
type Source struct {
	Identity *segment.Identity
	Values   *segment.Values
	Ordered  bool // true if the dictionary is sorted in bytewise order
	NoNulls  bool // true if the column has no NULLs, so its Codes need no entry for NULL
}

// Share returns a read-only global dictionary that contains all values of the segment dictionaries
// dicts, and an ID-to-code table for each of them. Values that have no code yet are added only if
// build is set. Share returns nil if codes remain missing, a dictionary has no identity, the global
// dictionary would be too large, or stop, which is polled periodically, returns true. stop must not wait, because it
// runs under a lock that all queries of the column need.
func (c *Cache) Share(key Key, dicts []Source, build bool, stop func() bool) (*Dict, []*Codes) {
	total := 0
	for i := range dicts {
		if dicts[i].Identity == nil {
			return nil, nil
		}
		total += dicts[i].Values.N
	}
	d := c.domain(key)
	d.mu.Lock()
	defer d.mu.Unlock()
	defer c.account(key, d)
	defer func() {
		if p := recover(); p != nil { // such as a refusal of memory, which can leave a value half added
			d.clear()
			panic(p)
		}
	}()
	d.shares++
	if !d.covers(dicts) {
		limit := c.maxDomainBytes()
		if !build || estimatedBytes(dicts) > limit || total >= d.tooLarge && limit <= d.exceeded {
			return nil, nil
		}
		d.resetIfStale(total)
		if !d.build(dicts, limit, stop) {
			if !stop() {
				d.tooLarge, d.exceeded = total, limit
			}
			return nil, nil
		}
	}
	tables := make([]*Codes, len(dicts))
	for i := range dicts {
		tables[i] = d.table(&dicts[i])
	}
	d.expire(len(dicts))
	return d.snapshot(), tables
}

// estimatedBytes returns a low estimate of the peak memory needed to encode dicts.
func estimatedBytes(dicts []Source) int64 {
	var values, codes int64
	for i := range dicts {
		values = max(values, dicts[i].Values.MemoryBytes()+int64(dicts[i].Values.N)*16)
		codes += int64(dicts[i].Values.N) * 4
	}
	return 2*values + codes
}

// domain returns the global dictionary of a column, creating it if needed. The caller must call account, or
// a new entry is never evicted.
func (c *Cache) domain(key Key) *domain {
	c.mu.Lock()
	defer c.mu.Unlock()
	d := c.byKey[key]
	if d == nil {
		d = &domain{dict: NewDict(key.Type), tables: map[*segment.Identity]*Codes{}}
		d.item = cache.NewItem(cache.Dictionaries, func() { c.drop(key, d) })
		c.byKey[key] = d
	}
	return d
}

// account updates the size of d in the shared cache. The caller holds d.mu. Eviction does not
// invalidate snapshots in use.
func (c *Cache) account(key Key, d *domain) {
	const entryBytes = 1 << 10
	held := entryBytes + int64(len(key.Path)) + d.bytes()
	if d.merged != nil {
		held += d.merged.memoryBytes()
	}
	c.shared.Put(d.item, held)
}

func (c *Cache) drop(key Key, d *domain) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byKey[key] == d {
		delete(c.byKey, key)
	}
}

// Dictionaries returns the number of segment dictionaries whose mapping from dictionary IDs to
// global codes is cached.
func (c *Cache) Dictionaries() int {
	c.mu.Lock()
	all := slices.Collect(maps.Values(c.byKey))
	c.mu.Unlock()
	n := 0
	for _, d := range all { // the lock order forbids holding c.mu here
		d.mu.Lock()
		n += len(d.tables)
		d.mu.Unlock()
	}
	return n
}

// covers reports whether all values of dicts have codes.
func (d *domain) covers(dicts []Source) bool {
	for i := range dicts {
		codes := d.tables[dicts[i].Identity]
		if codes == nil || len(codes.ids()) < dicts[i].Values.N {
			return false
		}
	}
	return true
}

// staleFactor is the ratio of cached to live values above which a global dictionary is rebuilt.
const staleFactor = 4

// resetIfStale clears the global dictionary if most of its values appear to belong to dropped
// segments. total is the number of values in the queried segments' dictionaries.
func (d *domain) resetIfStale(total int) {
	if d.dict.Values.N > 4096 && d.dict.Values.N > staleFactor*total {
		d.clear()
	}
}

func (d *domain) clear() {
	d.dict, d.tables, d.sorted = NewDict(d.dict.Values.Type), map[*segment.Identity]*Codes{}, 0
}

// table returns the ID-to-code mapping of a segment dictionary, encoding any new values.
func (d *domain) table(of *Source) *Codes {
	n := of.Values.N
	codes := d.tables[of.Identity]
	switch {
	case codes == nil:
		codes = NewCodes(append(d.lookUp(make([]uint32, 0, n+1), of.Values), 0))
	case len(codes.ids()) < n: // a consuming segment's dictionary has grown
		codes = &Codes{ByID: d.lookUp(codes.ids(), of.Values), open: true}
	}
	codes.used = d.shares
	d.tables[of.Identity] = codes
	switch {
	case !codes.open && len(codes.ids()) == n:
		return codes
	case of.NoNulls:
		return &Codes{ByID: codes.ByID[:n:n], open: true}
	}
	return NewCodes(append(codes.ByID[:n:n], 0))
}

// lookUp extends codes, which covers a prefix of vals, with the codes of the remaining values.
func (d *domain) lookUp(codes []uint32, vals *segment.Values) []uint32 {
	// Each cannot fail here, because the callback always returns nil.
	_ = vals.Each(len(codes), vals.N, func(_ int, v *column.Vector) error {
		for i := range v.N {
			codes = append(codes, d.dict.Code(v, i))
		}
		return nil
	})
	return codes
}

// spareMappings leaves room for many small queries that each read different segments.
const spareMappings = 4096

// expire evicts the ID-to-code mappings of segments that have not been queried for a long time. It
// does nothing unless the number of mappings far exceeds inUse, the number of segments in the
// current query.
//
// A segment that is open for only one query has a new identity each time. Such mappings arrive
// faster than they age, so beyond a limit only those of the current query stay.
func (d *domain) expire(inUse int) {
	n := len(d.tables)
	d.widest = max(d.widest, inUse)
	if n <= 4*inUse+64 {
		return
	}
	maxAge := uint64(n)
	if n > 4*d.widest+spareMappings {
		maxAge = 0
	}
	for id, codes := range d.tables {
		if codes.used+maxAge < d.shares {
			delete(d.tables, id)
		}
	}
}

// snapshot returns a read-only view of the dictionary's current values.
func (d *domain) snapshot() *Dict {
	vals := *d.dict.Values
	return &Dict{Values: &vals, borrowed: true, Ascends: vals.N > 0 && vals.N == d.sorted}
}
