package temporal

import (
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

// asOf finds the event in effect for every key at one instant of valid time.
func (r *resolver) asOf(at int64) (*result, error) {
	res := &result{of: make([]sourceResult, len(r.sources))}
	won, err := r.winners(At(at))
	if err != nil {
		return nil, err
	}
	for i, s := range r.sources {
		if s.op == nil || won[i] == nil {
			continue
		}
		if err := r.dropOthers(s, won[i], Put); err != nil {
			return nil, err
		}
	}
	if r.q.clips() {
		if err := r.clip(at, won, res); err != nil {
			return nil, err
		}
	}
	for i := range won {
		res.of[i].whole = bitmapOf(won[i])
	}
	return res, nil
}

// winners finds each key's newest event that overlaps span, and returns these events as one
// document bitmap per source. A bitmap may be nil.
//
// It scans newest first, tracks resolved keys in a bitmap and prunes blocks with zone maps. Once
// few keys remain, it switches to index lookups, because a single stale or absent key would
// otherwise force a scan of all older open-ended events.
func (r *resolver) winners(span Span) ([]column.Bitmap, error) {
	won, seen, left, ahead := make([]column.Bitmap, len(r.sources)), column.NewBitmap(r.keys), r.keys, -1
	wanted, rivals := touching(span), newestTracker{}
	if slices.ContainsFunc(r.sources, (*source).reordered) {
		var err error
		if rivals.best, err = temporary[candidate](r, r.keys); err != nil {
			return nil, err
		}
	}
	for i, s := range r.sources {
		for b := s.blocks() - 1; b >= 0 && left > 0; b-- {
			if len(rivals.keys) == 0 && left <= r.keys/r.t.few {
				if ahead < 0 {
					ahead = r.ahead(i, b, &wanted)
				}
				if r.worthLookingUp(left, ahead) {
					return won, r.lookUpNewest(span, seen, won)
				}
				ahead -= s.near(b, &wanted)
			}
			from, n := s.block(b)
			sel, tmp, err := r.beginBlock(n)
			if err != nil {
				return nil, err
			}
			any, err := s.find(b, &wanted, sel, tmp)
			if err != nil {
				return nil, err
			}
			if !any || !sel.Any() {
				continue
			}
			if won[i] == nil {
				won[i] = column.NewBitmap(int(s.docs))
			}
			if !s.reordered() {
				left -= s.newest(from, sel, seen, won[i])
			} else if err := rivals.enter(s, from, sel, seen); err != nil {
				return nil, err
			}
		}
		left -= rivals.end(seen, won[i])
	}
	return won, nil
}

// newest finds the newest document of each key among sel, a bitmap that starts at document from. It
// skips the keys that are already in seen. It sets each found document in won and its key in seen,
// and returns how many it found.
func (s *source) newest(from uint32, sel, seen, won column.Bitmap) (met int) {
	for wi := len(sel) - 1; wi >= 0; wi-- {
		base := from + uint32(wi)<<6
		for w := sel[wi]; w != 0; {
			bit := 63 - bits.LeadingZeros64(w)
			w &^= 1 << bit
			doc := base + uint32(bit)
			if k := int(s.keys[doc]); !seen.Get(k) {
				seen.Set(k)
				won.Set(int(doc))
				met++
			}
		}
	}
	return met
}

// dropOthers clears the documents whose operation is not op.
func (r *resolver) dropOthers(s *source, docs column.Bitmap, op int64) error {
	var ops []int64
	return r.eachBlock(docs, func(list []uint32) error {
		ops = sized(ops, len(list))
		if err := s.op.gather(list, ops); err != nil {
			return err
		}
		for i, d := range list {
			if ops[i] != op {
				docs.Clear(int(d))
			}
		}
		return nil
	})
}
