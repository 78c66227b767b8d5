package temporal

import (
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
		whole, cuts, err := r.splitAtHorizon(s, x.whole)
		if err != nil {
			return nil, err
		}
		known := make([]fragment, 0, len(x.cuts))
		for _, c := range x.cuts {
			if c.from, c.to = r.q.Known.clip(c.from, c.to); c.from < c.to {
				known = append(known, c)
			}
		}
		out.of[i] = sourceResult{whole: whole, closed: x.closed, cuts: merge(known, cuts)}
	}
	return out, nil
}

// clip returns the part of an interval that lies in the span.
func (s Span) clip(from, to int64) (int64, int64) { return max(from, s.From), min(to, s.To) }

// splitAtHorizon divides the events in docs by whether their intervals are entirely within the
// retained range of valid time (Query.Known). It returns those that are as a bitmap, and the others
// as fragments trimmed to that range.
func (r *resolver) splitAtHorizon(s *source, docs *roaring.Bitmap) (*roaring.Bitmap, []fragment, error) {
	if docs == nil {
		return nil, nil, nil
	}
	all, known := column.NewBitmap(int(s.seg.NumDocs())), r.q.Known
	docs.WriteDenseTo(all)
	var out []uint32
	for b := range s.blocks() {
		if z := s.times[b]; z.minStart >= known.From && z.maxEnd <= known.To {
			continue
		}
		from, n := s.block(b)
		sel, tmp := r.scratch(n)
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
		out = sel.Positions(from, out)
	}
	if len(out) == 0 {
		return docs, nil, nil
	}
	from, to := make([]int64, len(out)), make([]int64, len(out))
	if err := s.from.gather(out, from); err != nil {
		return nil, nil, err
	}
	if err := s.to.gather(out, to); err != nil {
		return nil, nil, err
	}
	cuts := make([]fragment, 0, len(out))
	for i, d := range out {
		if f, t := known.clip(from[i], to[i]); f < t {
			cuts = append(cuts, fragment{doc: d, from: f, to: t})
		}
	}
	return bitmapOf(all), cuts, nil
}
