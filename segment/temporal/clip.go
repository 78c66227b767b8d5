package temporal

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// winner is the event in effect for a key, with its visible interval.
type winner struct {
	Span
	seq      int64
	key, doc uint32
	source   int32
	cut      bool
}

// clipper computes the visible intervals of the events in effect at one instant.
type clipper struct {
	r  *resolver
	at int64
	// list holds the event in effect for each key, with those of the newest segment first. The
	// event of key k is list[of[k]-1]; of[k] is 0 if the key has none.
	list []winner
	of   []uint32
	left []winner // reusable buffer for the events that still need clipping; see clipper.beyond
	// known limits the search for overlapping events. It spans from the earliest end time to the
	// latest start time of all events. An interval can be shortened only at another event's start
	// or end, so nothing outside this span needs to be searched.
	known Span
	// Scratch buffers for the events being read.
	docs, all          []uint32
	starts, ends, seqs []int64
}

// clip computes the visible interval of each winner, the event in effect for a key at the given
// instant. Where newer events overlap a winner, clip shortens its interval and moves it from won to
// the fragments of res.
//
// Most visible intervals are short, so clip scans exponentially growing windows around the instant.
// When few winners extend beyond the window, it finishes them with index lookups.
func (r *resolver) clip(at int64, won []column.Bitmap, res *result) error {
	c := &clipper{r: r, at: at, known: Span{at, at}}
	if err := c.open(won); err != nil {
		return err
	}
	for reach := c.reach(); ; reach *= 8 {
		span := Always
		if at-reach < at && at+reach > at { // the window bounds do not overflow
			span = Span{at - reach, at + reach}
		}
		if err := c.within(span); err != nil {
			return err
		}
		if left, few := c.beyond(span); few {
			if err := c.lookUp(left); err != nil {
				return err
			}
			break
		}
	}
	return c.moveShortened(won, res)
}

// moveShortened moves the winners whose intervals were shortened from won to the fragments of res.
func (c *clipper) moveShortened(won []column.Bitmap, res *result) error {
	counts := make([]int, len(won))
	for _, h := range c.list {
		counts[h.source] += b2i(h.cut)
	}
	for i, n := range counts {
		if err := c.r.reserve(int64(n) * fragmentBytes); err != nil {
			return err
		}
		res.of[i].cuts = make([]fragment, 0, n)
	}
	for _, h := range c.list {
		if h.cut {
			won[h.source].Clear(int(h.doc))
			res.of[h.source].cuts = append(res.of[h.source].cuts, fragment{doc: h.doc, from: h.From, to: h.To})
		}
	}
	return nil
}

// clipLookupShare is the threshold at which clip stops scanning and uses index lookups: when at
// most 1/clipLookupShare of the intervals still need clipping.
const clipLookupShare = 8

// open loads the intervals and sequence numbers of the events in won (the event in effect for each
// key) into c.list.
func (c *clipper) open(won []column.Bitmap) error {
	n := 0
	for _, w := range won {
		n += w.Count()
	}
	all, err := temporary[winner](c.r, n+n/clipLookupShare)
	if err != nil {
		return err
	}
	c.list, c.left = all[:0:n], all[n:]
	if c.of, err = temporary[uint32](c.r, c.r.keys); err != nil {
		return err
	}
	for i, s := range c.r.sources {
		for _, m := range s.times[:s.blocks()] {
			c.known = Span{min(c.known.From, m.minEnd), max(c.known.To, m.maxStart)}
		}
		if err := c.r.eachBlock(won[i], func(docs []uint32) error { return c.add(i, docs) }); err != nil {
			return err
		}
	}
	return nil
}

// add appends events of source i to c.list.
func (c *clipper) add(i int, docs []uint32) error {
	s := c.r.sources[i]
	c.docs = append(c.docs[:0], docs...)
	if err := c.read(s); err != nil {
		return err
	}
	for j, d := range docs {
		key := s.keys[d]
		c.list = append(c.list, winner{Span: Span{c.starts[j], c.ends[j]}, seq: c.seqs[j], key: key, doc: d, source: int32(i)})
		c.of[key] = uint32(len(c.list))
	}
	return nil
}

// read loads the intervals and sequence numbers of c.docs.
func (c *clipper) read(s *source) error {
	n := len(c.docs)
	c.starts, c.ends, c.seqs = sized(c.starts, n), sized(c.ends, n), sized(c.seqs, n)
	return s.interval(c.docs, c.starts, c.ends, c.seqs)
}

// reach returns the radius of the first time window to scan around c.at. It is chosen so that the
// window contains the finite endpoints of most events in c.list.
func (c *clipper) reach() int64 {
	var far [65]int // histogram of distances from c.at, by bit length
	forever := c.r.t.cols.forever()
	for i := range c.list {
		h := &c.list[i]
		d := c.at - h.From
		if h.To != forever {
			d = max(d, h.To-c.at)
		}
		far[bits.Len64(uint64(d))]++
	}
	n, most := 0, len(c.list)-len(c.list)/clipLookupShare
	for b, k := range far {
		if n += k; n >= most {
			return 1 << min(b, 62)
		}
	}
	return 1
}

// within shortens the visible intervals of the winning events where newer events in span overlap
// them.
func (c *clipper) within(span Span) error {
	// An event can overwrite only older events, which are in the same segment or an older one.
	// unions[i] is therefore the bounding span of the intervals in c.list that come from source i
	// or older sources. Events of source i outside that span are irrelevant.
	unions, at := make([]Span, len(c.r.sources)), len(c.list)
	union := Span{c.at, c.at + 1}
	for i := len(unions) - 1; i >= 0; i-- {
		for ; at > 0 && int(c.list[at-1].source) >= i; at-- {
			h := &c.list[at-1]
			union.From, union.To = min(union.From, h.From), max(union.To, h.To)
		}
		unions[i] = union
	}
	for i, s := range c.r.sources {
		if len(c.list) == 0 || i > int(c.list[len(c.list)-1].source) {
			break
		}
		part := Span{max(span.From, unions[i].From), min(span.To, unions[i].To)}
		// The event in effect is the newest one that contains c.at. A newer event that shortens it
		// must therefore end before c.at or start after it.
		before := window{begin: anytime, end: [2]int64{part.From + 1, c.at}}
		behind := window{begin: [2]int64{c.at + 1, part.To - 1}, end: anytime}
		for b := range s.blocks() {
			if err := c.block(i, b, &before); err != nil {
				return err
			}
			if err := c.block(i, b, &behind); err != nil {
				return err
			}
		}
	}
	return nil
}

// block shortens the intervals in c.list where they overlap newer events in block b of source i. It
// reads only the events that match the time window w.
func (c *clipper) block(i, b int, w *window) error {
	if w.begin[0] > w.begin[1] || w.end[0] > w.end[1] {
		return nil
	}
	s := c.r.sources[i]
	from, n := s.block(b)
	sel, tmp, err := c.r.beginBlock(n)
	if err != nil {
		return err
	}
	if any, err := s.find(b, w, sel, tmp); err != nil || !any {
		return err
	}
	c.all, c.docs = sel.Positions(from, c.all[:0]), c.docs[:0]
	for _, d := range c.all {
		if h := c.of[s.keys[d]]; h != 0 && i <= int(c.list[h-1].source) {
			c.docs = append(c.docs, d)
		}
	}
	return c.applyNewerEvents(i)
}

// applyNewerEvents applies the events in c.docs, which belong to source i. Each shortens the visible interval of
// its key's winning event if it is newer than that event and overlaps it.
func (c *clipper) applyNewerEvents(i int) error {
	s := c.r.sources[i]
	if err := c.read(s); err != nil {
		return err
	}
	for j, d := range c.docs {
		h := &c.list[c.of[s.keys[d]]-1]
		if i > int(h.source) || i == int(h.source) && c.seqs[j] <= h.seq || s.hidden(c.seqs[j]) {
			continue
		}
		switch from, to := c.starts[j], c.ends[j]; {
		case to <= c.at && to > h.From:
			h.From, h.cut = to, true
		case from > c.at && from < h.To:
			h.To, h.cut = from, true
		}
	}
	return nil
}

// beyond returns the events in c.list that still need clipping after the valid-time range span has
// been scanned: their intervals extend past span, where newer events may overlap them. It returns
// false if there are too many to look up individually in the index.
func (c *clipper) beyond(span Span) ([]winner, bool) {
	out := c.left[:0]
	before, behind := c.known.From <= span.From, c.known.To >= span.To
	for _, h := range c.list {
		if before && h.From < span.From || behind && h.To > span.To {
			if len(out) == len(c.left) {
				return nil, false
			}
			out = append(out, h)
		}
	}
	return out, true
}

// lookUp shortens the intervals of the given events by finding newer events of their keys in the
// key index. The events must be ordered by source.
func (c *clipper) lookUp(of []winner) error {
	for i, s := range c.r.sources {
		for len(of) > 0 && int(of[0].source) < i {
			of = of[1:]
		}
		if len(of) == 0 {
			return nil
		}
		if err := s.ix.preparePostings(); err != nil {
			return err
		}
		c.all = s.nearKeys(c.all, of)
		for docs := range slices.Chunk(c.all, segment.BlockRows) { // one key can have all rows of the segment
			c.docs = append(c.docs[:0], docs...)
			if err := cmp.Or(c.r.canceled(), c.applyNewerEvents(i)); err != nil {
				return err
			}
		}
	}
	return nil
}
