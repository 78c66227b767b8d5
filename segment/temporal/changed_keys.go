package temporal

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// Changed compares two table versions, given as their sets of visible rows a and b. It returns the
// sorted IDs of the keys that have a row in only one of the sets. All other keys have the same
// state in both versions. It also returns the affected valid-time spans of each key, or nil for all
// time. It uses only q.Own, q.Reserve and q.Canceled.
func (t *Table) Changed(segs []segment.Segment, q *Query, a, b []Rows) ([]uint32, [][]Span, error) {
	rows := differing(a, b)
	if len(rows) == 0 {
		return []uint32{}, nil, nil
	}
	r := t.newResolver(&Query{Seen: rows, Own: q.Own, Reserve: q.Reserve, Canceled: q.Canceled})
	defer r.close()
	if err := r.openAll(segs); err != nil {
		return nil, nil, err
	}
	set, docs, found := column.NewBitmap(r.keys), make([][]uint32, len(r.sources)), 0
	for i, s := range r.sources {
		live := s.live
		if live == nil {
			live = column.NewBitmap(int(s.docs))
			live.SetAll(int(s.docs))
		}
		err := r.eachBlock(live, func(list []uint32) error {
			for _, d := range list {
				set.Set(int(s.keys[d]))
			}
			if found += len(list); found <= maxSpanRows {
				docs[i] = append(docs[i], list...)
			}
			return nil
		})
		if err != nil {
			return nil, nil, err
		}
	}
	n := set.Count()
	if err := r.reserve(offheap.BytesOf[uint32](n)); err != nil {
		return nil, nil, err
	}
	keys := set.Positions(0, make([]uint32, 0, n))
	if found > maxSpanRows || t.cols.Forward() {
		return keys, nil, nil
	}
	parts, err := r.partsOf(keys, docs, found)
	return keys, parts, err
}

// differing returns the symmetric difference of a and b as sorted ranges.
func differing(a, b []Rows) []Rows {
	return combined(a, b, func(x, y bool) bool { return x != y })
}

// combined returns, as sorted ranges, the rows of a or b for which keep returns true. For example,
// inA || inB yields the union.
func combined(a, b []Rows, keep func(inA, inB bool) bool) (out []Rows) {
	var at []uint64
	for _, r := range slices.Concat(a, b) {
		at = append(at, r.From, r.To)
	}
	slices.Sort(at)
	at = slices.Compact(at)
	for i := 0; i+1 < len(at); i++ {
		switch {
		case !keep(within(a, at[i]), within(b, at[i])):
		case len(out) > 0 && out[len(out)-1].To == at[i]:
			out[len(out)-1].To = at[i+1]
		default:
			out = append(out, Rows{at[i], at[i+1]})
		}
	}
	return out
}

// reads returns the rows that the query has to read: the union of q.Seen and q.Except.
func (q *Query) reads() []Rows {
	if q.Except == nil {
		return q.Seen
	}
	return combined(q.Seen, q.Except, func(x, y bool) bool { return x || y })
}
