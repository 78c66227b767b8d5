package temporal

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// A key's state during a valid-time span depends only on the events that overlap the span. The
// visible interval of each such event depends in turn only on the events that overlap that event.
// This file uses both facts to avoid reading a key's full history.

// relevantSpans returns the valid-time spans to read for each of Query.Keys[lo:hi], or nil to read
// all events.
func (r *resolver) relevantSpans(lo, hi int) [][]Span {
	q := r.q
	switch {
	case r.t.cols.Forward() || q.System != nil && q.System.Changes && len(q.System.Epochs) > 1:
		return nil
	case q.Parts != nil:
		return q.Parts[lo:hi]
	case q.Valid == Always || q.System != nil:
		return nil
	}
	out, one := make([][]Span, hi-lo), []Span{q.Valid}
	for i := range out {
		out[i] = one
	}
	return out
}

// queriedEvents reads the events needed to resolve Query.Keys[lo:hi].
func (r *resolver) queriedEvents(lo, hi int) ([]event, error) {
	keys, parts := r.q.Keys[lo:hi], r.relevantSpans(lo, hi)
	events, err := r.eventsOf(keys, parts)
	// A query for the changes between commits does not need each event's full visible interval, so
	// it skips the second read below.
	changes := r.q.System != nil && r.q.System.Changes
	if err != nil || parts == nil || changes || r.q.Except == nil && !r.q.clips() {
		return events, err
	}
	// An event found above may extend beyond the queried valid-time spans, and a newer event may
	// overwrite it there. To compute its visible interval, read all events that overlap any part of
	// it.
	wider := newKeySpans(keys, len(events))
	for i := range events {
		e := &events[i]
		if anyOverlaps(parts[wider.indexOf(e.key)], e.from, e.to) {
			wider.add(e.key, Span{e.from, e.to})
		}
	}
	return r.eventsOf(keys, wider.list())
}

func anyOverlaps(parts []Span, from, to int64) bool {
	for _, p := range parts {
		if p.overlaps(from, to) {
			return true
		}
	}
	return false
}

// appendNear appends the documents of key that, according to the zone maps, may overlap any of the
// valid-time spans in parts.
func (s *source) appendNear(dst []uint32, key uint32, parts []Span) []uint32 {
	at := len(dst)
	dst = s.ix.appendDocs(dst, key, s.docs)
	near := dst[:at]
	for _, d := range dst[at:] {
		m := s.times[d/segment.BlockRows]
		z := &m.zone
		if m.order == nil {
			z = &m.parts[d%segment.BlockRows/partRows]
		}
		for _, p := range parts {
			if w := touching(p); s.mayMatch(z, &w) {
				near = append(near, d)
				break
			}
		}
	}
	return near
}

// keySpans collects valid-time spans per key.
type keySpans struct {
	keys []uint32
	// places maps key - keys[0] to the key's index. It is nil for sparse keys, which use binary
	// search.
	places []uint32
	of     []uint32 // spans[i] belongs to keys[of[i]]
	spans  []Span
}

// newKeySpans returns a collector for sorted keys, with capacity for n spans.
func newKeySpans(keys []uint32, n int) *keySpans {
	ks := &keySpans{keys: keys, of: make([]uint32, 0, n), spans: make([]Span, 0, n)}
	if n := len(keys); n > 0 && int(keys[n-1]-keys[0]) < sparse*n {
		ks.places = make([]uint32, keys[n-1]-keys[0]+1)
		for i, k := range keys {
			ks.places[k-keys[0]] = uint32(i)
		}
	}
	return ks
}

// indexOf returns the index of key, which must be in ks.keys.
func (ks *keySpans) indexOf(key uint32) int {
	if ks.places != nil {
		return int(ks.places[key-ks.keys[0]])
	}
	i, _ := slices.BinarySearch(ks.keys, key)
	return i
}

func (ks *keySpans) add(key uint32, s Span) {
	ks.of, ks.spans = append(ks.of, uint32(ks.indexOf(key))), append(ks.spans, s)
}

// maxSpansPerKey is the number of spans beyond which a key's spans are replaced by their bounding
// span.
const maxSpansPerKey = 16

// list returns the spans of each key.
func (ks *keySpans) list() [][]Span {
	ends := make([]uint32, len(ks.keys)+1)
	for _, i := range ks.of {
		ends[i+1]++
	}
	for i := range ks.keys {
		ends[i+1] += ends[i]
	}
	all, next := make([]Span, len(ks.spans)), slices.Clone(ends)
	for i, s := range ks.spans {
		at := &next[ks.of[i]]
		all[*at] = s
		*at++
	}
	out := make([][]Span, len(ks.keys))
	for i := range out {
		list := all[ends[i]:ends[i+1]:ends[i+1]]
		if len(list) > maxSpansPerKey {
			whole := list[0]
			for _, s := range list {
				whole = Span{min(whole.From, s.From), max(whole.To, s.To)}
			}
			list = append(list[:0], whole)
		}
		out[i] = list
	}
	return out
}

// partsOf reads the valid-time intervals of the given documents and groups them by key, in the
// order of the sorted keys. docs has one list per source, with n documents in total. The table must
// not be a FORWARD table, whose events have no end time.
func (r *resolver) partsOf(keys []uint32, docs [][]uint32, n int) ([][]Span, error) {
	out := newKeySpans(keys, n)
	for i, list := range docs {
		s, from, to := r.sources[i], make([]int64, len(list)), make([]int64, len(list))
		if err := s.from.gather(list, from); err != nil {
			return nil, err
		}
		if err := s.to.gather(list, to); err != nil {
			return nil, err
		}
		for j, d := range list {
			out.add(s.keys[d], Span{from[j], to[j]})
		}
	}
	return out.list(), nil
}

// maxSpanRows limits the number of rows whose intervals Table.Changed reads.
const maxSpanRows = 100_000

// ProbeSpans converts n probe rows to values for Query.Keys and Query.Parts: the sorted key IDs and
// the instants probed for each. It skips rows with a NULL or an unknown key. cols must have the
// key's types, except for integer width, and at must have the valid-time type.
func (t *Table) ProbeSpans(cols []*column.Vector, at *column.Vector, n int) ([]uint32, [][]Span, error) {
	numbers, err := t.keys.Find(cols, n)
	if err != nil {
		return nil, nil, err
	}
	set, when := column.NewBitmap(t.keys.Len()), at.Flatten()
	for i, k := range numbers {
		if when.IsNull(i) {
			numbers[i] = noKey
		} else if k != noKey {
			set.Set(int(k))
		}
	}
	out := newKeySpans(set.Positions(0, []uint32{}), n)
	for i, k := range numbers {
		if k != noKey {
			out.add(k, At(numberAt(when, i)))
		}
	}
	return out.keys, out.list(), nil
}
