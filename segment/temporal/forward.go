package temporal

import (
	"cmp"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// latest is the event of a key with the greatest start time up to the queried instant.
type latest struct {
	at     int64
	source int // index of the event's source, or -1 if none was found
	doc    uint32
	closed bool
}

// forwardWithin restricts a FORWARD table's result to Query.Valid: the events in effect at the
// start of the span, plus those that start within it.
func (r *resolver) forwardWithin(all *result) (*result, error) {
	out, err := r.begunBefore(all, r.q.Valid.From)
	if err != nil {
		return nil, err
	}
	res := &result{of: make([]sourceResult, len(r.sources))}
	for i, s := range r.sources {
		if all.of[i].whole != nil && !r.q.Valid.instant() {
			in, err := r.inSpan(s, all.of[i].whole) // events that start before the span ends
			if err != nil {
				return nil, err
			}
			if err := r.addLaterStarts(s, in, out[i]); err != nil {
				return nil, err
			}
		}
		res.of[i].whole = bitmapOf(out[i])
	}
	return res, nil
}

// addLaterStarts sets in dst the documents of set whose events start after the start of Query.Valid.
func (r *resolver) addLaterStarts(s *source, set, dst column.Bitmap) error {
	var starts []int64
	return r.eachBlock(set, func(docs []uint32) error {
		starts = sized(starts, len(docs))
		if err := s.from.gather(docs, starts); err != nil {
			return err
		}
		for j, d := range docs {
			if starts[j] > r.q.Valid.From {
				dst.Set(int(d))
			}
		}
		return nil
	})
}

// blockStart identifies a block and the latest relevant start time of its events.
type blockStart struct {
	source, block int
	last          int64
}

// A scan can switch to index lookups when at most 1/fewLeft of the keys are unresolved.
const fewLeft = 64

// begunBefore returns the events of a FORWARD table that are in effect at the time at, as one
// document bitmap per source. For each key, that is the last event to start at or before that time.
// It scans blocks by descending start time until most keys are found, and looks up the remaining
// keys in the index.
func (r *resolver) begunBefore(all *result, at int64) ([]column.Bitmap, error) {
	best, err := temporary[latest](r, r.keys)
	if err != nil {
		return nil, err
	}
	for i := range best {
		best[i] = latest{at: math.MinInt64, source: -1}
	}
	sets, blocks := r.liveEvents(all), r.blocksBefore(at)
	var docs, left []uint32
	read := 0
	for _, b := range blocks {
		if read >= r.keys {
			if left, read = undecided(best, left[:0], b.last), 0; len(left) <= r.keys/fewLeft {
				break
			}
		}
		s := r.sources[b.source]
		from, n := s.block(b.block)
		sel, _, err := r.beginBlock(n)
		if err != nil {
			return nil, err
		}
		if err := s.from.match(from, n, math.MinInt64, at, sel); err != nil {
			return nil, err
		}
		for i, w := range sets[b.source][0][from>>6:][:len(sel)] {
			sel[i] &= w | sets[b.source][1][int(from>>6)+i]
		}
		docs = sel.Positions(from, docs[:0])
		if err := r.updateLatest(best, b.source, docs, at, sets[b.source][1]); err != nil {
			return nil, err
		}
		read += len(docs)
		left = nil
	}
	if err := r.lookUp(best, left, at, sets); err != nil {
		return nil, err
	}
	out := make([]column.Bitmap, len(r.sources))
	for i, s := range r.sources {
		out[i] = column.NewBitmap(int(s.docs))
	}
	for _, b := range best {
		if b.source >= 0 && !b.closed {
			out[b.source].Set(int(b.doc))
		}
	}
	return out, nil
}

// liveEvents returns two bitmaps per source: the Put events and the Close events that have not been
// superseded.
func (r *resolver) liveEvents(all *result) [][2]column.Bitmap {
	out := make([][2]column.Bitmap, len(r.sources))
	for i, s := range r.sources {
		out[i] = [2]column.Bitmap{column.NewBitmap(int(s.docs)), column.NewBitmap(int(s.docs))}
		putBits(out[i][0], all.of[i].whole)
		putBits(out[i][1], all.of[i].closed)
	}
	return out
}

// blocksBefore returns the blocks with events that start no later than at, latest first.
func (r *resolver) blocksBefore(at int64) (out []blockStart) {
	for i, s := range r.sources {
		for b := range s.blocks() {
			if z := s.times[b]; z.minStart <= at {
				out = append(out, blockStart{i, b, min(z.maxStart, at)})
			}
		}
	}
	slices.SortStableFunc(out, func(a, b blockStart) int { return cmp.Compare(b.last, a.last) })
	return out
}

// undecided appends to dst each key whose candidate event in best is missing or starts before last.
// It stops early once dst has too many keys for index lookups to be worthwhile.
func undecided(best []latest, dst []uint32, last int64) []uint32 {
	for k := 0; k < len(best) && len(dst) <= len(best)/fewLeft; k++ {
		if best[k].source < 0 || best[k].at < last {
			dst = append(dst, uint32(k))
		}
	}
	return dst
}

// updateLatest updates best, which holds the latest-starting event of each key, with the events in docs
// that start no later than at. docs must be sorted.
func (r *resolver) updateLatest(best []latest, source int, docs []uint32, at int64, closed column.Bitmap) error {
	s, starts := r.sources[source], make([]int64, len(docs))
	if err := s.from.gather(docs, starts); err != nil {
		return err
	}
	for j, d := range docs {
		if b := &best[s.keys[d]]; starts[j] <= at && (b.source < 0 || starts[j] > b.at) {
			*b = latest{starts[j], source, d, closed.Get(int(d))}
		}
	}
	return nil
}

// lookUp uses the key index to find each given key's latest event that starts at or before at, and
// stores it in best.
func (r *resolver) lookUp(best []latest, keys []uint32, at int64, sets [][2]column.Bitmap) error {
	if len(keys) == 0 {
		return nil
	}
	var docs []uint32
	for i, s := range r.sources {
		lo, hi, err := s.ix.prepareKeys(keys)
		if err != nil {
			return err
		}
		docs = docs[:0]
		for _, k := range keys[lo:hi] {
			docs = s.ix.appendDocs(docs, k, s.docs)
		}
		docs = slices.DeleteFunc(docs, func(d uint32) bool { return !sets[i][0].Get(int(d)) && !sets[i][1].Get(int(d)) })
		slices.Sort(docs)
		for part := range slices.Chunk(docs, segment.BlockRows) { // one key can have all rows of the segment
			if err := cmp.Or(r.canceled(), r.updateLatest(best, i, part, at, sets[i][1])); err != nil {
				return err
			}
		}
	}
	return nil
}
