package temporal

import (
	"errors"
	"math"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
)

// clipToHorizon clips a result to Query.Known. Intervals outside that span are unreliable because
// the events that superseded them may have expired.
func (r *resolver) clipToHorizon(res *result) (*result, error) {
	if r.t.cols.Forward() {
		return res, nil // events of FORWARD tables have only a start time, so there is nothing to clip
	}
	out := &result{of: make([]sourceResult, len(r.sources))}
	for i, s := range r.sources {
		x := &res.of[i]
		whole, crossing, err := r.splitAtHorizon(s, x.whole)
		if err != nil {
			return nil, err
		}
		cuts, err := r.clippedFragments(s, x.cuts, crossing)
		if err != nil {
			return nil, err
		}
		out.of[i] = sourceResult{whole: whole, closed: x.closed, cuts: cuts}
	}
	return out, nil
}

// clip returns the part of an interval that lies in the span.
func (s Span) clip(from, to int64) (int64, int64) { return max(from, s.From), min(to, s.To) }

// splitAtHorizon divides the events in docs into those whose intervals are entirely within the retained
// range of valid time (Query.Known), and the others. Either result may be nil.
func (r *resolver) splitAtHorizon(s *source, docs *roaring.Bitmap) (within *roaring.Bitmap, crossing column.Bitmap, err error) {
	if docs == nil {
		return nil, nil, nil
	}
	all, known := column.NewBitmap(int(s.seg.NumDocs())), r.q.Known
	docs.WriteDenseTo(all)
	crossing = column.NewBitmap(int(s.docs))
	for b := range s.blocks() {
		if z := s.times[b]; z.minStart >= known.From && z.maxEnd <= known.To {
			continue
		}
		from, n := s.block(b)
		sel, tmp, err := r.beginBlock(n)
		if err != nil {
			return nil, nil, err
		}
		if known.From == math.MinInt64 {
			clear(sel)
		} else if err := s.from.match(from, n, math.MinInt64, known.From-1, sel); err != nil {
			return nil, nil, err
		}
		if known.To < math.MaxInt64 {
			if err := s.to.match(from, n, known.To+1, math.MaxInt64, tmp); err != nil {
				return nil, nil, err
			}
			for i := range sel {
				sel[i] |= tmp[i]
			}
		}
		part := all[from>>6:][:len(sel)]
		for i := range sel {
			sel[i] &= part[i]
			part[i] &^= sel[i]
		}
		copy(crossing[from>>6:], sel)
	}
	if !crossing.Any() {
		return docs, nil, nil
	}
	return bitmapOf(all), crossing, nil
}

// clippedFragments trims valid-time intervals to the retained range (Query.Known). It takes a list of fragments and a
// bitmap of whole events that extend beyond that range. The list and the result are both sorted by document.
func (r *resolver) clippedFragments(s *source, cuts []fragment, crossing column.Bitmap) ([]fragment, error) {
	n := len(cuts) + crossing.Count()
	if err := r.reserve(int64(n) * fragmentBytes); err != nil {
		return nil, err
	}
	out := make([]fragment, 0, n)
	add := func(c fragment) {
		if c.from, c.to = r.q.Known.clip(c.from, c.to); c.from < c.to {
			out = append(out, c)
		}
	}
	var from, to []int64
	err := r.eachBlock(crossing, func(docs []uint32) error {
		from, to = sized(from, len(docs)), sized(to, len(docs))
		if err := errors.Join(s.from.gather(docs, from), s.to.gather(docs, to)); err != nil {
			return err
		}
		for i, d := range docs {
			for ; len(cuts) > 0 && cuts[0].doc < d; cuts = cuts[1:] {
				add(cuts[0])
			}
			add(fragment{doc: d, from: from[i], to: to[i]})
		}
		return nil
	})
	for _, c := range cuts {
		add(c)
	}
	return out, err
}
