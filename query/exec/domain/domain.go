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

// Key names a column as leaves see it.
type Key struct {
	Table, Column uint32
	Type          schema.Type
}

// Cache keeps, for dictionary columns that queries group or count by, one
// numbering of the values of all segments. Without it each query would look up
// the values of each segment's dictionary anew, which for a hundred thousand of
// them takes longer than the scan. It is safe for concurrent use.
type Cache struct {
	room  *cache.Cache
	mu    sync.Mutex
	byKey map[Key]*domain
}

// New returns numberings that share room with other things.
func New(room *cache.Cache) *Cache { return &Cache{room: room, byKey: map[Key]*domain{}} }

// bound is the memory that one numbering may take.
func (ds *Cache) bound() int64 { return ds.room.Room() / 4 }

// domain numbers the values of one column. Numbers are only ever added, so that
// a reader's copy of the dictionary's header stays true.
type domain struct {
	mu     sync.Mutex
	dict   *Dict
	tables map[*segment.Identity]*Codes
	shares uint64 // calls of share so far
	sorted int    // the first values, which ascend
	// merged numbers dictionaries of which dict would take too much memory;
	// refused is the number of values of dictionaries that proved to, 0 for none.
	merged  *dictUnion
	refused int
	item    *cache.Item
}

// Codes is the code of each dictionary id of one segment, with that of NULL
// rows last. It is read-only.
type Codes struct {
	ByID []uint32
	// ascends tells that the code of every id is one more than the id.
	Ascends bool
	used    uint64 // domain.shares at the last use
	// open tells that the code of NULL is left out, for a Source without any. Those of further ids can then be appended
	// while others read these.
	open bool
}

// ids returns the codes without that of NULL.
func (t *Codes) ids() []uint32 {
	if t.open {
		return t.ByID
	}
	return slices.Clip(t.ByID[:len(t.ByID)-1])
}

// NewCodes makes a table of the code of each id and, last, that of NULL.
func NewCodes(codes []uint32) *Codes {
	t := &Codes{ByID: codes, Ascends: true}
	for id, c := range codes[:len(codes)-1] {
		if c != uint32(id)+1 {
			t.Ascends = false
			break
		}
	}
	return t
}

// Source is the dictionary of one segment for a domain.
type Source struct {
	Identity *segment.Identity
	Values   *segment.Values
	Ordered  bool // values ascend with the id, bytewise
	NoNulls  bool // no row is NULL, and the code of NULL may be left out
}

// Share returns a dictionary of at least the values of all dicts and the codes
// of their ids. Codes that are not known yet are looked up only if build is
// set. It returns nil when they are not, when a dictionary has no identity, when
// the domain would take too much memory, or when stop, which is asked now and
// then, says so.
func (ds *Cache) Share(key Key, dicts []Source, build bool, stop func() bool) (*Dict, []*Codes) {
	total := 0
	for i := range dicts {
		if dicts[i].Identity == nil {
			return nil, nil
		}
		total += dicts[i].Values.N
	}
	d := ds.domain(key)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.shares++
	if !d.knows(dicts) {
		if !build || estimatedBytes(dicts) > ds.bound() || d.refused > 0 && total >= d.refused {
			return nil, nil
		}
		d.forget(total)
		if !d.build(dicts, ds.bound(), stop) {
			if !stop() {
				d.refused = total
			}
			ds.account(d)
			return nil, nil
		}
	}
	tables := make([]*Codes, len(dicts))
	for i := range dicts {
		tables[i] = d.table(&dicts[i])
	}
	d.expire(len(dicts))
	ds.account(d)
	return d.snapshot(), tables
}

// estimatedBytes is the least that the codes and values of dictionaries may take
// while they are numbered.
func estimatedBytes(dicts []Source) int64 {
	var values, codes int64
	for i := range dicts {
		values = max(values, dicts[i].Values.MemoryBytes()+int64(dicts[i].Values.N)*16)
		codes += int64(dicts[i].Values.N) * 4
	}
	return 2*values + codes
}

// domain returns the domain of a column, a new one at first.
func (ds *Cache) domain(key Key) *domain {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	d := ds.byKey[key]
	if d == nil {
		d = &domain{dict: NewDict(key.Type), tables: map[*segment.Identity]*Codes{}}
		d.item = cache.NewItem(cache.Numbers, func() { ds.drop(key, d) })
		ds.byKey[key] = d
	}
	return d
}

// account notes the memory of d, which the caller has locked. Where that is too
// much, what was not used for longest is dropped; leaves that use it keep what they
// hold.
func (ds *Cache) account(d *domain) {
	held := d.bytes()
	if d.merged != nil {
		held += d.merged.held()
	}
	ds.room.Put(d.item, held)
}

func (ds *Cache) drop(key Key, d *domain) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if ds.byKey[key] == d {
		delete(ds.byKey, key)
	}
}

// Dictionaries is the number of dictionaries that are numbered.
func (ds *Cache) Dictionaries() int {
	ds.mu.Lock()
	all := slices.Collect(maps.Values(ds.byKey))
	ds.mu.Unlock()
	n := 0
	for _, d := range all { // whose locks come before that of all
		d.mu.Lock()
		n += len(d.tables)
		d.mu.Unlock()
	}
	return n
}

// knows reports whether the codes of all dictionaries are there.
func (d *domain) knows(dicts []Source) bool {
	for i := range dicts {
		t := d.tables[dicts[i].Identity]
		if t == nil || len(t.ids()) < dicts[i].Values.N {
			return false
		}
	}
	return true
}

// staleFactor is how many times more values a domain may have than the
// segments in use before it is begun anew.
const staleFactor = 4

// forget begins anew when most values seem to be those of segments that are
// gone; total is the number of values of all dictionaries in use.
func (d *domain) forget(total int) {
	if d.dict.Values.N > 4096 && d.dict.Values.N > staleFactor*total {
		d.clear()
	}
}

func (d *domain) clear() {
	d.dict, d.tables, d.sorted = NewDict(d.dict.Values.Type), map[*segment.Identity]*Codes{}, 0
}

// table returns the codes of a dictionary's ids, looking up those that are new.
func (d *domain) table(of *Source) *Codes {
	n := of.Values.N
	t := d.tables[of.Identity]
	switch {
	case t == nil:
		t = NewCodes(append(d.lookUp(make([]uint32, 0, n+1), of.Values), 0))
	case len(t.ids()) < n: // the dictionary has grown, as that of a consuming segment does between any two queries
		t = &Codes{ByID: d.lookUp(t.ids(), of.Values), open: true}
	}
	t.used = d.shares
	d.tables[of.Identity] = t
	switch {
	case !t.open && len(t.ids()) == n:
		return t
	case of.NoNulls:
		return &Codes{ByID: t.ByID[:n:n], open: true}
	}
	return NewCodes(append(t.ByID[:n:n], 0))
}

// lookUp appends the codes of the values from len(codes) on.
func (d *domain) lookUp(codes []uint32, vals *segment.Values) []uint32 {
	_ = vals.Each(len(codes), vals.N, func(_ int, v *column.Vector) error { // never fails
		for i := range v.N {
			codes = append(codes, d.dict.Code(v, i))
		}
		return nil
	})
	return codes
}

// expire drops the codes of segments that seem to be gone, when there are many
// more than are in use.
func (d *domain) expire(inUse int) {
	n := len(d.tables)
	if n <= 4*inUse+64 {
		return
	}
	for id, t := range d.tables {
		if t.used+uint64(n) < d.shares {
			delete(d.tables, id)
		}
	}
}

// snapshot returns the dictionary as it is now, to be read only.
func (d *domain) snapshot() *Dict {
	vals := *d.dict.Values
	return &Dict{Values: &vals, borrowed: true, Ascends: vals.N > 0 && vals.N == d.sorted}
}
