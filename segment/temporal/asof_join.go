package temporal

import (
	"cmp"
	"errors"
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// Probes are the probe rows of an ASOF JOIN. Each looks up one key at one instant of valid time.
type Probes struct {
	N int
	// Key holds the key columns, in the table's types except for integer width. At holds the
	// instants, in the valid-time type.
	Key []*column.Vector
	At  *column.Vector
	// If each row has its own system time, Seen[Of[i]] lists the rows visible to probe i, and
	// Query.Seen must include all of them. If Seen is nil, all probes use Query.Seen.
	Seen [][]Rows
	Of   []uint32
	// Index[i] is the value of the ProbeIndex output column for probe row i. If Index is nil, that
	// value is i.
	Index []uint32
}

// LookUp executes an ASOF JOIN. It returns segments with one row per matched probe, whose index is
// in the ProbeIndex column. Other columns are as in Resolve, but system-time intervals are not
// computed.
//
// It groups the probes by key and scans the events once, newest first. The first event that covers
// a probe's instant resolves that probe.
//
// If ok is false, the caller must use Resolve. That happens for FORWARD tables, single-instant
// queries, segments with interleaved sequence numbers, and when the comparison budget runs out.
func (t *Table) LookUp(segs []segment.Segment, q *Query, probes *Probes) (out []segment.Segment, ok bool, err error) {
	if t.cols.Forward() || q.isInstantScan() {
		return nil, false, nil
	}
	r := t.newResolver(q)
	defer r.close()
	if err := r.openAll(segs); err != nil || r.mixed {
		return nil, false, err
	}
	l, err := r.lookup(probes)
	if err != nil {
		return nil, false, err
	}
	for _, s := range r.sources {
		found, err := l.source(s)
		if err != nil || l.comparisonBudget < 0 {
			return nil, false, err
		}
		if len(found.docs) > 0 {
			v, err := r.matchesView(s, found)
			if err != nil {
				return nil, false, err
			}
			out = append(out, maskedView(v.asOutput(), nil))
		}
	}
	return out, true, nil
}

// lookup is the state of a LookUp.
type lookup struct {
	r    *resolver
	seen [][]Rows
	// groups maps a key ID to the range of probes that holds the key's unresolved probe rows.
	groups []probeGroup
	// near is a filter for skipping events that no probe row can match. The probed time range is
	// divided into 64 buckets, and bit b of near[key] is set if the key may be probed in bucket b.
	near   []uint64
	probes []probe // the join's probe rows, grouped by key
	// instants[i] is the valid time that probes[i] looks up. It is a separate slice for cache
	// locality.
	instants []int64
	// gaps holds, for each probe, the valid-time span around its instant that none of the events
	// scanned so far (all newer than the match) covers. The match's interval is clipped to this
	// span. gaps is nil if the query needs no intervals.
	gaps []Span
	// least and last are the earliest and latest valid times that any probe row looks up. That
	// range is divided into the buckets of the near filter, each 1<<shift time units wide.
	least, last      int64
	shift            int
	unresolved       int // number of unresolved probes
	comparisonBudget int // remaining comparison budget
	matches          *joinMatches
	// Buffers for the current batch of events.
	docs                [probeBatchRows]uint32
	from, to, ops, seqs []int64
}

// probeGroup locates the unresolved probes of one key.
type probeGroup struct {
	at, n uint32 // the key's probe rows are lookup.probes[at:at+n]
}

// probe is an unresolved probe row.
type probe struct {
	end uint64 // exclusive upper bound of visible sequence numbers
	row uint32
	// seen is 0 if the probe row can see all table rows before end. Otherwise, lookup.seen[seen-1]
	// lists the sequence number ranges that it can see.
	seen uint32
}

// joinMatches pairs documents of a source with probe rows and, if needed, their visible intervals.
type joinMatches struct {
	docs     []uint32
	rows     []int64
	from, to []int64
}

const (
	// probeBytes is the memory per probe row: the probe struct, its entry in lookup.gaps and its
	// key ID.
	probeBytes = 24 + 16 + 8
	// An ASOF JOIN lookup may compare events with probes testsAtLeast times, plus testsPerRow times
	// per event. Beyond that, LookUp gives up and the caller falls back to Resolve.
	testsPerRow, testsAtLeast = 16, 1 << 24
)

// lookup groups the probes by key with a counting sort.
func (r *resolver) lookup(probes *Probes) (*lookup, error) {
	l := &lookup{r: r, seen: probes.Seen, least: math.MaxInt64, last: math.MinInt64, comparisonBudget: testsAtLeast}
	for _, s := range r.sources {
		l.comparisonBudget += testsPerRow * int(s.docs)
	}
	if err := r.reserveTemporary(int64(probes.N)*probeBytes + r.maxReorderedRows()*orderBytes); err != nil {
		return nil, err
	}
	keys, err := r.t.keys.Find(probes.Key, probes.N)
	if err != nil {
		return nil, err
	}
	known, when := r.q.Known, probes.At.Flatten()
	if known == (Span{}) {
		known = Always
	}
	if l.groups, err = temporary[probeGroup](r, r.keys); err != nil {
		return nil, err
	}
	if l.near, err = temporary[uint64](r, r.keys); err != nil {
		return nil, err
	}
	for i, k := range keys {
		if k == noKey || int(k) >= r.keys || when.IsNull(i) || !known.overlaps(numberAt(when, i), numberAt(when, i)+1) {
			keys[i] = noKey
			continue
		}
		at := numberAt(when, i)
		l.least, l.last = min(l.least, at), max(l.last, at)
		l.groups[k].n++
		l.unresolved++
	}
	l.shift = max(bits.Len64(uint64(l.last)-uint64(l.least))-6, 0)
	next := uint32(0)
	for k := range l.groups {
		g := &l.groups[k]
		g.at, next, g.n = next, next+g.n, 0
	}
	l.probes, l.instants = make([]probe, l.unresolved), make([]int64, l.unresolved)
	for i, k := range keys {
		if k == noKey {
			continue
		}
		g, at := &l.groups[k], numberAt(when, i)
		p := probe{end: math.MaxUint64, row: uint32(i)}
		if probes.Index != nil {
			p.row = probes.Index[i]
		}
		if probes.Seen != nil {
			p.setVisibility(probes.Seen, probes.Of[i])
		}
		l.probes[g.at+g.n], l.instants[g.at+g.n] = p, at
		l.near[k] |= l.bits(at, at+1)
		g.n++
	}
	if r.q.clips() || r.q.Valid != Always {
		l.gaps = slices.Repeat([]Span{known}, l.unresolved)
	}
	return l, nil
}

// setVisibility lets the probe row match only table rows whose sequence numbers are in the ranges
// seen[of].
func (p *probe) setVisibility(seen [][]Rows, of uint32) {
	switch rows := seen[of]; {
	case len(rows) == 0:
		p.end = 0
	default:
		p.end = rows[len(rows)-1].To
		if len(rows) > 1 || rows[0].From > 0 {
			p.seen = of + 1
		}
	}
}

// bits returns the mask of the time buckets that overlap [from, to).
func (l *lookup) bits(from, to int64) uint64 {
	if from > l.last || to <= l.least {
		return 0
	}
	lo := (uint64(max(from, l.least)) - uint64(l.least)) >> (l.shift & 63)
	hi := (uint64(min(to-1, l.last)) - uint64(l.least)) >> (l.shift & 63)
	return math.MaxUint64 << (lo & 63) & (math.MaxUint64 >> (63 - hi&63))
}

// source matches the events of s against the unresolved probes.
func (l *lookup) source(s *source) (*joinMatches, error) {
	l.matches = &joinMatches{}
	if s.reordered() {
		return l.matches, l.reordered(s)
	}
	asked := touching(Span{l.least, l.last + 1})
	for b := s.blocks() - 1; b >= 0 && l.unresolved > 0 && l.comparisonBudget >= 0; b-- {
		if l.gaps == nil && !s.mayMatch(&s.times[b].zone, &asked) {
			continue
		}
		first, n := s.block(b)
		for hi := n; hi > 0 && l.comparisonBudget >= 0; {
			lo := (hi - 1) / probeBatchRows * probeBatchRows
			if err := cmp.Or(l.r.canceled(), l.read(s, first+uint32(lo), hi-lo)); err != nil {
				return nil, err
			}
			hi = lo
		}
	}
	slices.Reverse(l.matches.docs)
	slices.Reverse(l.matches.rows)
	slices.Reverse(l.matches.from)
	slices.Reverse(l.matches.to)
	return l.matches, nil
}

// reordered scans a source whose documents are not in sequence order.
func (l *lookup) reordered(s *source) error {
	if l.unresolved == 0 {
		return nil
	}
	order, seqs, err := s.newestFirst()
	if err != nil {
		return err
	}
	l.from, l.to, l.seqs = sized(l.from, len(order)), sized(l.to, len(order)), seqs
	if err := errors.Join(s.from.read(0, l.from), s.to.read(0, l.to)); err != nil {
		return err
	}
	if s.op != nil {
		l.ops = sized(l.ops, len(order))
		if err := s.op.read(0, l.ops); err != nil {
			return err
		}
	}
	for i := 0; i < len(order) && l.comparisonBudget >= 0; i++ {
		if err := l.r.poll(); err != nil {
			return err
		}
		l.event(s, order[i], int(order[i]))
	}
	l.matches.sort()
	return nil
}

// sort orders the matches by document.
func (m *joinMatches) sort() {
	places := make([]uint64, len(m.docs))
	for i, doc := range m.docs {
		places[i] = uint64(doc)<<32 | uint64(i)
	}
	slices.Sort(places)
	for i, p := range places {
		m.docs[i] = uint32(p >> 32)
	}
	for _, list := range [][]int64{m.rows, m.from, m.to} {
		was := slices.Clone(list)
		for i := range list {
			list[i] = was[uint32(places[i])]
		}
	}
}

// probeBatchRows is the number of events read at once.
const probeBatchRows = 4096

// read processes n events of one block, starting at document first. It decodes only events whose
// key has an unresolved probe in a nearby time bucket.
func (l *lookup) read(s *source, first uint32, n int) error {
	// Use the time buckets to skip events only if the query needs no intervals. An event in any
	// bucket can shorten a match's visible interval.
	near := uint64(math.MaxUint64)
	if l.gaps == nil {
		z := s.times[first/segment.BlockRows].around(int(first%segment.BlockRows), n)
		near = l.bits(z.minStart, z.maxEnd)
	}
	docs, m := l.docs[:n], 0
	for i, k := range s.keys[first:][:n] {
		docs[m] = first + uint32(i)
		m += b2i(l.near[k]&near != 0)
	}
	if m == 0 {
		return nil
	}
	docs = docs[:m]
	l.from, l.to, l.seqs, l.ops = sized(l.from, m), sized(l.to, m), sized(l.seqs, m), sized(l.ops, m)
	if err := s.interval(docs, l.from, l.to, l.seqs); err != nil {
		return err
	}
	if s.op != nil {
		if err := s.op.gather(docs, l.ops); err != nil {
			return err
		}
	}
	for i := m - 1; i >= 0 && l.comparisonBudget >= 0; i-- {
		l.event(s, docs[i], i)
	}
	return nil
}

// sized returns a buffer for n values.
func sized(buf []int64, n int) []int64 { return slices.Grow(buf[:0], n)[:n] }

// event resolves the probes whose instant the event covers. A Put matches them, and a Delete leaves
// them unmatched. read is the event's index in the current batch.
func (l *lookup) event(s *source, doc uint32, read int) {
	key, span := s.keys[doc], Span{l.from[read], l.to[read]}
	if l.gaps == nil && l.near[key]&l.bits(span.From, span.To) == 0 || s.live != nil && !s.live.Get(int(doc)) || s.hidden(l.seqs[read]) {
		return
	}
	g, seq, put := &l.groups[key], uint64(l.seqs[read]), s.op == nil || l.ops[read] == Put
	l.comparisonBudget -= int(g.n)
	for i := int(g.at); i < int(g.at+g.n); i++ {
		at := l.instants[i]
		covers := span.From <= at && at < span.To
		switch p := &l.probes[i]; {
		case !covers && l.gaps == nil || !l.sees(p, seq):
		case !covers:
			l.gaps[i].exclude(span, at)
		default:
			if put {
				l.addMatch(doc, p.row, i, span)
			}
			l.drop(key, i)
			i-- // drop moved another probe to index i
		}
	}
}

// drop removes probe i by overwriting it with the last probe of its key.
func (l *lookup) drop(key uint32, i int) {
	g := &l.groups[key]
	last := int(g.at+g.n) - 1
	l.probes[i], l.instants[i] = l.probes[last], l.instants[last]
	if l.gaps != nil {
		l.gaps[i] = l.gaps[last]
	}
	l.unresolved--
	if g.n--; g.n == 0 {
		l.near[key] = 0
	}
}

func (l *lookup) sees(p *probe, seq uint64) bool {
	return seq < p.end && (p.seen == 0 || within(l.seen[p.seen-1], seq))
}

// exclude shrinks s around the instant at so that it does not overlap event, which must not contain
// at.
func (s *Span) exclude(event Span, at int64) {
	switch {
	case event.From >= event.To: // defensive: stored events never have an empty interval
	case event.From > at:
		s.To = min(s.To, event.From)
	default:
		s.From = max(s.From, event.To)
	}
}

// addMatch records that the event in document doc, valid during span, matches the given probe row.
// If the query needs intervals, span is first clipped to l.gaps[place], which excludes the times
// that newer events cover.
func (l *lookup) addMatch(doc, row uint32, place int, span Span) {
	if l.gaps != nil {
		span.From, span.To = l.gaps[place].clip(span.From, span.To)
		if !l.r.q.Valid.overlaps(span.From, span.To) {
			return
		}
		l.matches.from, l.matches.to = append(l.matches.from, span.From), append(l.matches.to, span.To)
	}
	l.matches.docs, l.matches.rows = append(l.matches.docs, doc), append(l.matches.rows, int64(row))
}

// matchesView exposes join matches as a segment.
func (r *resolver) matchesView(s *source, m *joinMatches) (*view, error) {
	if err := r.reserve(int64(len(m.docs)) * (viewBytes + 8)); err != nil {
		return nil, err
	}
	v := newView(s.seg, m.docs)
	if len(m.from) > 0 {
		v = r.partsView(s, m.docs, m.from, m.to)
	}
	for _, e := range r.q.Extra {
		switch e.Kind {
		case ProbeIndex:
			meta := metaOf(e.ID(), e.Type)
			v.add(meta.ID, newIntColumn(&meta, m.rows))
		case SystemTo:
			// SystemTo is NULL for every match. Omit the column, because a missing column reads as
			// NULL.
		default:
			v.add(e.ID(), r.extra(s, e, m.docs, m.from, m.to))
		}
	}
	return v, nil
}
