package temporal

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/temporal/keydict"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// Table resolves queries on one temporal table. It caches key IDs, per-segment indexes and recent
// results. All of that is derived state, so the owner may release a Table at any time. It is safe
// for concurrent use.
type Table struct {
	cols  Columns
	keys  *keydict.Keys
	alloc *offheap.Allocator
	batch int // events per batch of key lookups; keyBatchEvents except in tests
	share int // threshold for updating a cached result incrementally; advanceShare except in tests
	few   int // threshold for switching from a scan to key lookups; fewLeft except in tests

	mu      sync.Mutex
	indexes map[indexKey]*indexed
	results []*cacheEntry // cached query results, least recently used first
	clock   uint64
	refs    int
}

// NewTable returns a Table for a table whose rows have these columns. Its state is on the heap and
// is charged to the queries that build it. The caller does not have to call Release.
func NewTable(cols Columns) *Table { return NewTableIn(nil, cols) }

// NewTableIn is like NewTable, but allocates large arrays from m, unless m is nil. The Table has
// one reference. Callers must hold a reference while they use the Table or its Keys, but not while
// they use the results.
func NewTableIn(m *offheap.Memory, cols Columns) *Table {
	a := &offheap.Allocator{Memory: m}
	return &Table{
		cols: cols, keys: keydict.New(a, len(cols.Key)), alloc: a, indexes: map[indexKey]*indexed{}, refs: 1,
		batch: keyBatchEvents, share: advanceShare, few: fewLeft,
	}
}

// Retain adds a reference. It returns false if the last reference has been released.
func (t *Table) Retain() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.refs == 0 {
		return false
	}
	t.refs++
	return true
}

// Release drops a reference. The last one frees the Table's memory.
func (t *Table) Release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.refs--; t.refs == 0 {
		t.evict(func(indexKey, *indexed) bool { return true })
		t.keys.Free()
	}
}

// Keys returns the key dictionary, which covers all segments indexed so far.
func (t *Table) Keys() *keydict.Keys { return t.keys }

// Index indexes segs and adds their keys to the key dictionary. It uses only q.Own and q.Reserve.
func (t *Table) Index(segs []segment.Segment, q *Query) error {
	r := t.newResolver(q)
	defer r.close()
	for _, seg := range segs {
		if m, ok := seg.(*segment.Masked); ok {
			seg = m.Segment
		}
		seqs, err := seg.Column(segment.SeqColumnID)
		if err != nil {
			return fmt.Errorf("segment %s: %w", seg.Metadata().Name, err)
		}
		p, cacheable := indexKeyOf(seg, identityOf(seg), seqs != nil, q.Own)
		if _, err := r.index(seg, p, cacheable, seg.NumDocs()); err != nil {
			return err
		}
	}
	return nil
}

// Bytes returns the heap memory that the Table holds.
func (t *Table) Bytes() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.alloc.HeapBytes() + offheap.BytesOf[indexed](len(t.indexes))
	for _, x := range t.indexes {
		n += x.overhead.Load()
	}
	for _, k := range t.results {
		n += k.bytes
	}
	return n
}

// MappedBytes returns the bytes that the Table holds in its Memory.
func (t *Table) MappedBytes() int64 { return t.alloc.MappedBytes() }

// Shrink frees the heap memory that is cheap to rebuild: cached results, and the indexes of small
// segments that no query is using.
func (t *Table) Shrink() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.results = nil
	t.evict(func(_ indexKey, x *indexed) bool { return !t.alloc.Maps(x.keys.Mem.Bytes()) })
}

// resolver executes one query.
type resolver struct {
	t       *Table
	q       *Query
	work    *workspace
	sources []*source // the segments that the query reads, newest first
	// mixed is true if the sequence ranges of the sources overlap.
	mixed bool
	keys  int
	// sel and tmp are scratch bitmaps with one bit per row of a block.
	sel, tmp column.Bitmap
}

// Resolve returns segments that contain the rows visible to q. They read from segs, which the
// caller must retain while it uses the result. The result itself needs no release. Only the
// valid-time columns and q.Extra differ from the underlying segments.
func (t *Table) Resolve(segs []segment.Segment, q *Query) ([]segment.Segment, error) {
	r := t.newResolver(q)
	defer r.close()
	if err := r.openAll(segs); err != nil || len(r.sources) == 0 {
		return nil, err
	}
	a, err := r.run()
	if err == nil && q.Known != (Span{}) && q.clips() {
		a, err = r.clipToHorizon(a)
	}
	if err != nil {
		return nil, err
	}
	return r.outputSegments(a)
}

// newResolver returns a resolver without sources. The caller must close it.
func (t *Table) newResolver(q *Query) *resolver { return &resolver{t: t, q: q, work: &workspace{}} }

// openAll opens the segments that have relevant rows as sources.
func (r *resolver) openAll(segs []segment.Segment) error {
	for _, seg := range segs {
		s, err := r.open(seg)
		if err != nil {
			return err
		}
		if s == nil {
			continue
		}
		if len(r.sources) > 0 && s.seg.Metadata().Partition != r.sources[0].seg.Metadata().Partition {
			return ErrPartitions
		}
		r.sources = append(r.sources, s)
	}
	slices.SortFunc(r.sources, func(a, b *source) int { return cmp.Compare(b.lo, a.lo) })
	for i := 1; i < len(r.sources); i++ {
		r.mixed = r.mixed || r.sources[i].hi >= r.sources[i-1].lo
	}
	r.keys = r.t.keys.Len()
	r.sel, r.tmp = column.NewBitmap(segment.BlockRows), column.NewBitmap(segment.BlockRows)
	return nil
}

// run picks a strategy and uses the result cache where possible.
func (r *resolver) run() (*result, error) {
	q, forward := r.q, r.t.cols.Forward()
	if q.Keys != nil || q.System != nil || r.mixed || forward && q.needsEnds() {
		return r.replay() // the general strategy; not cached
	}
	of := r.cacheKey()
	if a := r.t.find(of, q); a != nil {
		return a, nil
	}
	a, err := r.resolve(of)
	if err == nil {
		r.t.cacheResult(of, q, a)
	}
	return a, err
}

// resolve computes the result for all keys after a cache miss. Its argument is the cache key, or
// nil if the input is not cacheable.
func (r *resolver) resolve(of []sourceKey) (*result, error) {
	forward := r.t.cols.Forward()
	switch {
	case r.q.Valid.instant() && !forward:
		return r.asOf(r.q.Valid.From)
	case r.q.Valid == Always:
		if base := r.t.findBase(of); base != nil {
			return r.advance(base, of)
		}
		return r.state()
	}
	always, whole := *r, *r.q
	whole.Valid = Always
	always.q = &whole
	a, err := always.run()
	switch {
	case err != nil:
		return nil, err
	case forward:
		return r.forwardWithin(a)
	}
	return r.within(a)
}

func (r *resolver) reserve(bytes int64) error { return r.q.reserve(bytes) }

// scratch returns bitmaps for n documents.
func (r *resolver) scratch(n int) (sel, tmp column.Bitmap) {
	return r.sel[:column.Words(n)], r.tmp[:column.Words(n)]
}

// rows returns the number of documents in the sources.
func (r *resolver) rows() (n int) {
	for _, s := range r.sources {
		n += int(s.docs)
	}
	return n
}
