package temporal

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// batchEvents is the average number of events that are replayed at once. eventBytes is the memory per
// event.
const (
	batchEvents = 1 << 20
	eventBytes  = 64
)

// replay resolves a query by applying each key's events in sequence order. It is the general
// strategy, used for key lookups and system-time ranges.
func (r *resolver) replay() (*result, error) {
	res := &result{of: make([]sourceResult, len(r.sources))}
	rp := replay{r: r, cuts: make([][]fragment, len(r.sources))}
	rp.now.forward, rp.now.forever = r.t.cols.Forward(), r.t.cols.forever()
	rp.before = rp.now
	if r.q.System != nil {
		rp.now.ended, rp.now.perCommit = rp.emit, r.q.System.PerCommit
		rp.before.ended = func(cell, uint64) {}
	}
	err := r.eachBatch(func(events []event) error {
		for len(events) > 0 && rp.err == nil {
			n := 1
			for n < len(events) && events[n].key == events[0].key {
				n++
			}
			rp.key(events[:n])
			events = events[n:]
		}
		rp.reserve()
		return rp.err
	})
	if err != nil {
		return nil, err
	}
	for i, cuts := range rp.cuts {
		slices.SortFunc(cuts, byDoc)
		res.of[i].cuts = cuts
	}
	return res, nil
}

// replay is the working state of resolver.replay, which computes a query's result by applying each
// key's events in write order.
type replay struct {
	r           *resolver
	now, before fold
	cuts        [][]fragment // output fragments, indexed by source
	// emitted is the number of fragments emitted. reserved is the number of fragments for which
	// memory has been reserved.
	emitted, reserved int
	// err is the first failure to reserve memory, or the query's cancellation. No event is applied after it.
	err error
}

// apply applies event i to a timeline. One key can have any number of events, so the limits are checked here.
func (rp *replay) apply(timeline *fold, i int) {
	const maxUnreserved = 1 << 14 // fragments
	if rp.emitted-rp.reserved > maxUnreserved {
		rp.reserve()
	}
	if rp.err == nil {
		timeline.apply(i)
		rp.err = rp.r.poll()
	}
}

// reserve reserves the memory of the fragments that were emitted since its last call.
func (rp *replay) reserve() {
	if rp.err == nil {
		rp.err, rp.reserved = rp.r.reserve(int64(rp.emitted-rp.reserved)*fragmentBytes), rp.emitted
	}
}

func (rp *replay) key(events []event) {
	rp.now.reset(events)
	if rp.r.q.System != nil {
		rp.history(events)
		return
	}
	unlike := rp.r.q.Except
	for i := range events {
		if unlike == nil || within(rp.r.q.Seen, uint64(events[i].seq)) {
			rp.apply(&rp.now, i)
		}
	}
	if unlike == nil {
		for _, c := range coalesce(rp.now.cells) {
			rp.emit(c, 0)
		}
		return
	}
	rp.before.reset(events)
	for i := range events {
		if within(unlike, uint64(events[i].seq)) {
			rp.apply(&rp.before, i)
		}
	}
	other := coalesce(rp.before.cells)
	for _, c := range coalesce(rp.now.cells) {
		for len(other) > 0 && other[0].from < c.from {
			other = other[1:]
		}
		if len(other) == 0 || other[0].from != c.from || other[0].to != c.to || other[0].event != c.event {
			rp.emit(c, 0)
		}
	}
}

// coalesce merges adjacent timeline intervals (cells) that belong to the same event, in place.
func coalesce(cells []cell) []cell {
	out := cells[:0]
	for _, c := range cells {
		if n := len(out); n > 0 && out[n-1].event == c.event && out[n-1].to == c.from {
			out[n-1].to = c.to
			continue
		}
		out = append(out, c)
	}
	return out
}

// history applies the events of one key for a system-time query, one Epoch (the commits between two
// rollbacks) at a time.
func (rp *replay) history(events []event) {
	sys := rp.r.q.System
	for e := range sys.Epochs {
		epoch, end := &sys.Epochs[e], sys.To
		if rp.err == nil {
			rp.err = rp.r.poll() // an epoch passes over all events, even if it applies none
		}
		if epoch.Commit >= sys.To || rp.err != nil {
			break
		}
		if e+1 < len(sys.Epochs) {
			end = min(end, sys.Epochs[e+1].Commit)
		}
		if epoch.Commit > 0 {
			rp.before.reset(events)
			for i := range events {
				if within(epoch.Seen, uint64(events[i].seq)) {
					rp.apply(&rp.before, i)
				}
			}
			// An event's interval may have been split into adjacent pieces by other events. Merge
			// the pieces, so that the result does not depend on whether those events have been
			// garbage-collected.
			rp.before.cells = coalesce(rp.before.cells)
			rp.now.rollBack(&rp.before, epoch.Commit)
		}
		for i := range events {
			if ev := &events[i]; uint64(ev.seq) >= epoch.Next && ev.commit < end {
				rp.apply(&rp.now, i)
			}
		}
	}
	for _, c := range rp.now.cells {
		rp.emit(c, 0)
	}
}

// within reports whether one of the ascending ranges in rows contains seq.
func within(rows []Rows, seq uint64) bool {
	for len(rows) > 1 {
		if mid := len(rows) / 2; seq < rows[mid].From {
			rows = rows[:mid]
		} else {
			rows = rows[mid:]
		}
	}
	return len(rows) == 1 && rows[0].From <= seq && seq < rows[0].To
}

// emit adds c, an interval in which one event is in effect, to the result if it passes the query's
// time filters. until is the commit that superseded c, or 0 if c is still current.
func (rp *replay) emit(c cell, until uint64) {
	q, e := rp.r.q, &rp.now.events[c.event]
	if !q.Valid.overlaps(c.from, c.to) {
		return
	}
	if sys := q.System; sys != nil {
		switch {
		case until == 0:
		case until <= sys.From:
			return
		case until <= c.since && !(sys.Shadowed && (!rp.now.forward || c.from == e.from)):
			// The interval was superseded within the commit that wrote it, so it was never visible.
			// Output it only if the query requests such shadowed events. In a FORWARD table, where
			// a value holds until the key's next event, the part cut off by that next event does
			// not count as shadowed.
			return
		}
		if sys.Changes && c.since <= sys.From {
			if c.since = 0; until == 0 {
				return // the row did not change in the queried commit range
			}
		}
	}
	rp.cuts[e.source] = append(rp.cuts[e.source], fragment{doc: e.doc, from: c.from, to: c.to, since: c.since, until: until})
	rp.emitted++
}

// eachBatch calls f with batches of events sorted by key and sequence number. A key never spans
// batches.
func (r *resolver) eachBatch(f func([]event) error) error {
	if r.q.Keys != nil {
		return r.eachKeyRange(len(r.q.Keys), func(lo, hi int) error {
			events, err := r.queriedEvents(lo, hi)
			if err != nil {
				return err
			}
			return f(sortEvents(events))
		})
	}
	batches := r.rows()/(r.t.batch*(batchEvents/keyBatchEvents)) + 1
	width, perPass := r.keys/batches+1, (batches-1)/maxKeyPasses+1
	sizes, reserved := r.countByKey(uint32(width)), r.work.reserved
	for first := 0; first < len(sizes); first += perPass {
		if err := r.replayPass(uint32(first*width), uint32(width), sizes[first:min(first+perPass, len(sizes))], f); err != nil {
			return err
		}
		r.releaseTo(reserved)
	}
	return nil
}

// countByKey returns the number of rows in each range of width key IDs. The average would not do for a
// reservation, because one key can have all the rows.
func (r *resolver) countByKey(width uint32) []int {
	sizes := make([]int, (r.keys+int(width)-1)/int(width))
	for _, s := range r.sources {
		for _, k := range s.keys {
			sizes[k/width]++
		}
	}
	return sizes
}

// replayPass calls f with the events of consecutive ranges of width key IDs, starting at lo. sizes holds the
// number of rows in each range. The caller must release the temporary reservations.
func (r *resolver) replayPass(lo, width uint32, sizes []int, f func([]event) error) error {
	var listed int64
	for _, n := range sizes {
		listed += offheap.BytesOf[uint32](n)
	}
	if err := r.reserveTemporary(listed + 2*int64(slices.Max(sizes))*eventBytes); err != nil {
		return err
	}
	lists := make([][][]uint32, len(r.sources))
	for i, s := range r.sources {
		lists[i] = s.partitionByKey(lo, width, len(sizes))
	}
	for b, n := range sizes {
		events := make([]event, 0, n)
		for i := range slices.Backward(r.sources) { // oldest source first
			var err error
			if events, err = r.load(events, i, lists[i][b], nil); err != nil {
				return err
			}
		}
		if err := f(sortEvents(events)); err != nil {
			return err
		}
	}
	return nil
}

// maxKeyPasses limits how often eachBatch scans the key IDs of all rows. Each pass lists the
// documents of several batches, so fewer passes need more memory.
const maxKeyPasses = 8

// partitionByKey splits the key IDs starting at lo into n consecutive ranges of width IDs each. For
// each range it returns the documents with a key in that range, in ascending order.
func (s *source) partitionByKey(lo, width uint32, n int) [][]uint32 {
	lists, total := make([][]uint32, n), uint64(width)*uint64(n)
	for d, k := range s.keys {
		if uint64(k)-uint64(lo) < total {
			list := &lists[(k-lo)/width]
			*list = append(*list, uint32(d))
		}
	}
	return lists
}

// keyBatchEvents is the expected number of events in a batch of index lookups.
const keyBatchEvents = 1 << 18

// eachKeyRange splits a list of n keys into ranges whose events fit in memory together, assuming
// histories of average length. It releases the temporary reservations of f after each call.
func (r *resolver) eachKeyRange(n int, f func(lo, hi int) error) error {
	step, reserved := max(r.t.batch/(r.rows()/max(r.keys, 1)+1), 1), r.work.reserved
	for lo := 0; lo < n; lo += step {
		if err := f(lo, min(lo+step, n)); err != nil {
			return err
		}
		r.releaseTo(reserved)
	}
	return nil
}

// sparse is the largest ratio of key range to element count at which a direct-indexed array beats
// sorting or searching.
const sparse = 64

// sortEvents sorts by key and sequence number. The input is usually in sequence order, so a
// counting sort by key does most of the work.
func sortEvents(events []event) []event {
	if len(events) == 0 {
		return events
	}
	lo, hi := events[0].key, events[0].key
	for i := range events {
		lo, hi = min(lo, events[i].key), max(hi, events[i].key)
	}
	if int(hi-lo) > sparse*len(events) {
		slices.SortFunc(events, func(a, b event) int { return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.seq, b.seq)) })
		return events
	}
	next := make([]uint32, hi-lo+2) // where the next event of each key goes
	for i := range events {
		next[events[i].key-lo+1]++
	}
	for k := 1; k < len(next); k++ {
		next[k] += next[k-1]
	}
	out := make([]event, len(events))
	for i := range events {
		at := &next[events[i].key-lo]
		out[*at] = events[i]
		*at++
	}
	from := uint32(0)
	for _, to := range next[:len(next)-1] {
		if of := out[from:to]; !slices.IsSortedFunc(of, bySeq) {
			slices.SortFunc(of, bySeq)
		}
		from = to
	}
	return out
}

func bySeq(a, b event) int { return cmp.Compare(a.seq, b.seq) }

// eventsOf reads at least the events of keys[i] that overlap parts[i], or all of them if parts is
// nil. keys must be sorted.
func (r *resolver) eventsOf(keys []uint32, parts [][]Span) (events []event, err error) {
	var list []uint32
	var wanted func(key uint32, from, to int64) bool
	if parts != nil && !r.t.cols.Forward() {
		// Filter individual events too, because zone maps are poor at pruning corrections that are
		// scattered over time.
		places := newKeySpans(keys, 0)
		wanted = func(key uint32, from, to int64) bool { return anyOverlaps(parts[places.indexOf(key)], from, to) }
	}
	for i := len(r.sources) - 1; i >= 0; i-- { // oldest source first
		s := r.sources[i]
		lo, hi, err := s.ix.prepareKeys(keys)
		if err != nil {
			return nil, err
		}
		list = list[:0]
		for j, k := range keys[lo:hi] {
			if parts == nil {
				list = s.ix.appendDocs(list, k, s.docs)
			} else {
				list = s.appendNear(list, k, parts[lo+j])
			}
		}
		list = ascending(list, s.docs)
		if err := r.reserveTemporary(2 * int64(len(list)) * eventBytes); err != nil {
			return nil, err
		}
		if events, err = r.load(events, i, list, wanted); err != nil {
			return nil, err
		}
	}
	return events, nil
}

// ascending sorts distinct documents below n, using a bitmap if they are dense.
func ascending(docs []uint32, n uint32) []uint32 {
	if len(docs) < int(n/64/16) {
		slices.Sort(docs)
		return docs
	}
	set := column.NewBitmap(int(n))
	for _, d := range docs {
		set.Set(int(d))
	}
	return set.Positions(0, docs[:0])
}

// load appends the events of the sorted docs that are visible and pass the optional filter wanted.
func (r *resolver) load(events []event, source int, docs []uint32, wanted func(key uint32, from, to int64) bool) ([]event, error) {
	s := r.sources[source]
	if s.live != nil {
		docs = slices.DeleteFunc(docs, func(d uint32) bool { return !s.live.Get(int(d)) })
	}
	if len(docs) == 0 {
		return events, nil
	}
	n := len(docs)
	from, to, seqs, ops := make([]int64, n), make([]int64, n), make([]int64, n), []int64(nil)
	if err := s.interval(docs, from, to, seqs); err != nil {
		return nil, err
	}
	if s.op != nil {
		ops = make([]int64, n)
		if err := s.op.gather(docs, ops); err != nil {
			return nil, err
		}
	}
	if wanted == nil {
		events = slices.Grow(events, n)
	}
	for i, d := range docs {
		if s.hidden(seqs[i]) || wanted != nil && !wanted(s.keys[d], from[i], to[i]) {
			continue
		}
		e := event{key: s.keys[d], source: uint32(source), doc: d, seq: seqs[i], from: from[i], to: to[i]}
		if ops != nil {
			e.op = uint8(ops[i])
		}
		if r.q.System != nil {
			e.commit = r.q.Commits.CommitOf(uint64(e.seq))
		}
		events = append(events, e)
	}
	return events, nil
}
