package temporal

import (
	"context"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// RetainedRange is a range of commits that must remain queryable.
type RetainedRange struct {
	// States and Written together contain every row that is visible at some commit of the range.
	// States has one snapshot, as visible sequence ranges, for the first commit and one for the
	// target of each rollback in the range. Written holds the rows that the range's commits wrote.
	States  [][]Rows
	Written Rows
	Valid   Span
	// Of, if not nil, restricts retention to the keys that occur in the given documents. Of[i] is a
	// set of documents of the i-th segment passed to Expired.
	Of []*roaring.Bitmap
	// Whole keeps the range's Delete events even after all older events that they deleted have
	// expired.
	Whole bool
}

// Expired returns, per segment, the documents that affect no state in the retained ranges. segs
// must hold a complete prefix of the table, so that dropping a Delete cannot resurrect an older
// row. reserve is as in Query.
//
// Expired alone decides which rows of a temporal table can be garbage-collected. Removing them
// preserves all query results in the retained ranges, and a second call finds nothing more.
func (t *Table) Expired(ctx context.Context, segs []segment.Segment, kept []RetainedRange, reserve func(bytes int64) error) ([]*roaring.Bitmap, error) {
	r := t.newResolver(&Query{Seen: []Rows{{To: 1 << 63}}, Valid: Always, Reserve: reserve, Canceled: ctx.Err})
	defer r.close()
	if err := r.openAll(segs); err != nil {
		return nil, err
	}
	col := collector{r: r, kept: kept, expired: make([]*roaring.Bitmap, len(r.sources)), keys: make([]column.Bitmap, len(kept))}
	at := make([]int, len(r.sources)) // r.sources[i] reads segs[at[i]]
	for i, s := range r.sources {
		col.expired[i] = roaring.New()
		at[i] = slices.IndexFunc(segs, func(seg segment.Segment) bool { return unmask(seg) == s.seg })
	}
	for i := range kept {
		if kept[i].Of != nil {
			col.keys[i] = r.keysOf(kept[i].Of, at)
		}
	}
	err := r.eachBatch(func(events []event) error {
		col.scanBatch(events)
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	out := make([]*roaring.Bitmap, len(segs))
	for i := range out {
		out[i] = roaring.New()
	}
	for i, gone := range col.expired {
		out[at[i]] = gone
	}
	return out, nil
}

// unmask returns a segment without its mask.
func unmask(seg segment.Segment) segment.Segment {
	if m, ok := seg.(*segment.Masked); ok {
		return m.Segment
	}
	return seg
}

// keysOf returns the set of key IDs that the given documents have. rows holds one bitmap of
// document IDs per segment, in the caller's segment order. r.sources may be ordered differently, so
// rows[at[i]] is the bitmap for r.sources[i].
func (r *resolver) keysOf(rows []*roaring.Bitmap, at []int) column.Bitmap {
	keys := column.NewBitmap(r.keys)
	for i, s := range r.sources {
		for it := rows[at[i]].Iterator(); it.HasNext(); {
			if doc := it.Next(); doc < s.docs {
				keys.Set(int(s.keys[doc]))
			}
		}
	}
	return keys
}

// collector finds expired events, one key at a time.
type collector struct {
	r       *resolver
	kept    []RetainedRange
	keys    []column.Bitmap   // key IDs that each retained range applies to; nil means all keys
	expired []*roaring.Bitmap // expired documents, indexed by source

	// stays[i] is true if event i of the current key is retained. firm[i] is true if it must be
	// retained even if it is a Delete that no longer hides any event (see dropDeletes).
	stays, firm []bool
	parts       []Span
}

func (col *collector) scanBatch(events []event) {
	for len(events) > 0 {
		n := 1
		for n < len(events) && events[n].key == events[0].key {
			n++
		}
		col.key(events[:n])
		events = events[n:]
	}
}

// key records the expired events of one key. events must be in sequence order.
func (col *collector) key(events []event) {
	col.stays, col.firm = slices.Grow(col.stays[:0], len(events))[:len(events)], slices.Grow(col.firm[:0], len(events))[:len(events)]
	clear(col.stays)
	clear(col.firm)
	for i := range col.kept {
		if col.keys[i] != nil && !col.keys[i].Get(int(events[0].key)) {
			continue
		}
		r := &col.kept[i]
		for j := range events {
			if e := &events[j]; r.Written.From <= uint64(e.seq) && uint64(e.seq) < r.Written.To && r.Valid.intersects(col.span(e)) {
				col.retain(j, r)
			}
		}
		for _, state := range r.States {
			col.retainEffective(events, state, r)
		}
	}
	col.dropDeletes(events)
	for i, stays := range col.stays {
		if !stays {
			col.expired[events[i].source].Add(events[i].doc)
		}
	}
}

func (col *collector) retain(event int, r *RetainedRange) {
	col.stays[event] = true
	col.firm[event] = col.firm[event] || r.Whole
}

// span returns the interval of an event. In a FORWARD table, that is only its start instant.
func (col *collector) span(e *event) Span {
	if col.r.t.cols.Forward() {
		return Span{e.from, e.from + 1}
	}
	return Span{e.from, e.to}
}

// retainEffective marks as retained the events of one key that a query on the snapshot state needs:
// those that newer events in the snapshot do not completely overwrite within the valid-time range
// r.Valid.
func (col *collector) retainEffective(events []event, state []Rows, r *RetainedRange) {
	var c cover
	for i, e := range slices.Backward(events) {
		if col.r.poll() != nil {
			return // Expired discards the result
		}
		if !within(state, uint64(e.seq)) {
			continue
		}
		s := col.span(&e)
		if s.From >= s.To {
			continue // defensive: stored events never have an empty interval
		}
		col.parts = c.take(s, col.parts[:0])
		if slices.ContainsFunc(col.parts, r.Valid.intersects) {
			col.retain(i, r)
		}
	}
}

// dropDeletes expires the Deletes that overlap no older retained event.
func (col *collector) dropDeletes(events []event) {
	var below cover
	for i := range events {
		if col.r.poll() != nil {
			return // Expired discards the result
		}
		e := &events[i]
		switch s := col.span(e); {
		case !col.stays[i] || s.From >= s.To:
		case e.op != Delete:
			col.parts = below.take(s, col.parts[:0])
		case !col.firm[i] && !below.intersects(s):
			col.stays[i] = false
		}
	}
}

// intersects reports whether two spans overlap.
func (s Span) intersects(o Span) bool { return s.overlaps(o.From, o.To) }

// intersects reports whether any part of s is covered.
func (c *cover) intersects(s Span) bool {
	if c.more.n == 0 {
		return c.one.From < c.one.To && c.one.intersects(s)
	}
	for i := c.find(s.From); i < c.more.n && c.more.at(i).From < s.To; i++ {
		if c.more.at(i).intersects(s) {
			return true
		}
	}
	return false
}
