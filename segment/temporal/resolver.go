package temporal

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// resolver executes one query.
type resolver struct {
	t       *Table
	q       *Query
	work    *workspace
	sources []*source // the segments that the query reads, newest first
	// mixed is true if the sequence ranges of the sources overlap.
	mixed bool
	keys  int
	polls uint // the number of calls of poll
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
	res, err := r.run()
	if err == nil && q.Known != (Span{}) && q.clips() {
		res, err = r.clipToHorizon(res)
	}
	if err != nil {
		return nil, err
	}
	return r.outputSegments(res)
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
	if res := r.t.find(of, q); res != nil {
		return res, nil
	}
	res, err := r.resolve(of)
	if err == nil {
		r.t.cacheResult(of, q, res)
	}
	return res, err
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
	res, err := always.run()
	switch {
	case err != nil:
		return nil, err
	case forward:
		return r.forwardWithin(res)
	}
	return r.within(res)
}

func (r *resolver) reserve(bytes int64) error { return r.q.reserve(bytes) }

// pollEvents is the number of events between two checks for cancellation. An event can take a millisecond,
// because it may move all the intervals of its key.
const pollEvents = 64

// poll is called for each event. It fails if the query has been canceled.
func (r *resolver) poll() error {
	if r.polls++; r.polls%pollEvents != 0 {
		return nil
	}
	return r.canceled()
}

func (r *resolver) canceled() error {
	if r.q.Canceled == nil {
		return nil
	}
	return r.q.Canceled()
}

// eachBlock calls f with the ascending documents of each block that has any in set. A list of a whole segment
// would take more memory than many concurrent queries can have. f may clear those documents, but must not retain the list.
func (r *resolver) eachBlock(set column.Bitmap, f func(docs []uint32) error) error {
	var docs []uint32
	from := uint32(0)
	for block := range slices.Chunk(set, column.Words(segment.BlockRows)) {
		if docs = block.Positions(from, docs[:0]); len(docs) > 0 {
			if err := cmp.Or(r.canceled(), f(docs)); err != nil {
				return err
			}
		}
		from += segment.BlockRows
	}
	return nil
}

// beginBlock returns scratch bitmaps for a block of n documents. It fails if the query has been canceled.
func (r *resolver) beginBlock(n int) (sel, tmp column.Bitmap, err error) {
	return r.sel[:column.Words(n)], r.tmp[:column.Words(n)], r.canceled()
}

// rows returns the number of documents in the sources.
func (r *resolver) rows() (n int) {
	for _, s := range r.sources {
		n += int(s.docs)
	}
	return n
}
