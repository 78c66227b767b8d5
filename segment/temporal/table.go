package temporal

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// Table resolves queries on one temporal table. It caches key IDs, per-segment indexes and recent
// results. All of that is derived state, so the owner may drop a Table at any time. It is safe for
// concurrent use.
type Table struct {
	cols  Columns
	keys  *Keys
	share int // advanceShare; overridden in tests
	few   int // fewLeft; overridden in tests

	mu      sync.Mutex
	indexes map[indexKey]*indexed
	results []*cacheEntry // least recently used first
	clock   uint64
}

// indexed is the index of a segment and when it was last used.
type indexed struct {
	index
	used uint64
}

// NewTable returns a Table for a table whose rows have these columns.
func NewTable(cols Columns) *Table {
	return &Table{cols: cols, keys: NewKeys(len(cols.Key)), share: advanceShare, few: fewLeft, indexes: map[indexKey]*indexed{}}
}

// Keys returns the key dictionary, which covers all segments indexed so far.
func (t *Table) Keys() *Keys { return t.keys }

// Index indexes segs and adds their keys to the key dictionary. It uses only q.Own and q.Reserve.
func (t *Table) Index(segs []segment.Segment, q *Query) error {
	for _, seg := range segs {
		if m, ok := seg.(*segment.Masked); ok {
			seg = m.Segment
		}
		seqs, err := seg.Column(segment.SeqColumnID)
		if err != nil {
			return fmt.Errorf("segment %s: %w", seg.Metadata().Name, err)
		}
		id := identityOf(seg)
		if err := t.indexOf(indexKeyOf(seg, id, seqs != nil, q.Own)).extend(seg, id, &t.cols, t.keys, seg.NumDocs(), q.reserve); err != nil {
			return err
		}
	}
	return nil
}

// staleAfter is the number of index accesses after which an unused index can be evicted.
const staleAfter = 10_000

// indexOf returns the cached index for p, or a temporary index if known is false.
func (t *Table) indexOf(p indexKey, known bool) *index {
	if !known {
		return &index{}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clock++
	x := t.indexes[p]
	if x == nil {
		for old, o := range t.indexes {
			if o.used+staleAfter < t.clock {
				delete(t.indexes, old)
			}
		}
		x = &indexed{}
		t.indexes[p] = x
	}
	x.used = t.clock
	return &x.index
}

// Bytes returns the memory that the Table holds.
func (t *Table) Bytes() int64 {
	t.mu.Lock()
	list := make([]*indexed, 0, len(t.indexes))
	for _, x := range t.indexes {
		list = append(list, x)
	}
	n := int64(0)
	for _, k := range t.results {
		n += k.bytes
	}
	t.mu.Unlock()
	for _, x := range list {
		n += x.bytes()
	}
	return n + t.keys.bytes()
}

// resolver executes one query.
type resolver struct {
	t       *Table
	q       *Query
	sources []*source // the newest first
	// mixed is true if the sequence ranges of the sources overlap.
	mixed bool
	keys  int
	// scratch bitmaps of a block
	sel, tmp column.Bitmap
}

// Resolve returns segments that contain the rows visible to q. They read from segs, which the
// caller must retain while it uses the result. The result itself needs no release. Only the
// valid-time columns and q.Extra differ from the underlying segments.
func (t *Table) Resolve(segs []segment.Segment, q *Query) ([]segment.Segment, error) {
	r, err := t.resolver(segs, q)
	if err != nil || len(r.sources) == 0 {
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

func (t *Table) resolver(segs []segment.Segment, q *Query) (*resolver, error) {
	r := &resolver{t: t, q: q}
	for _, seg := range segs {
		s, err := t.open(seg, q)
		if err != nil {
			return nil, err
		}
		if s == nil {
			continue
		}
		if len(r.sources) > 0 && s.seg.Metadata().Partition != r.sources[0].seg.Metadata().Partition {
			return nil, ErrPartitions
		}
		r.sources = append(r.sources, s)
	}
	slices.SortFunc(r.sources, func(a, b *source) int { return cmp.Compare(b.lo, a.lo) })
	for i := 1; i < len(r.sources); i++ {
		r.mixed = r.mixed || r.sources[i].hi >= r.sources[i-1].lo
	}
	r.keys = t.keys.Len()
	r.sel, r.tmp = column.NewBitmap(segment.BlockRows), column.NewBitmap(segment.BlockRows)
	return r, nil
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

// resolve computes an all-keys result after a cache miss. of is nil if the input is not cacheable.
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
