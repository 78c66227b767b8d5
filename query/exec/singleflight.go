package exec

import (
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// Identical concurrent leaves, as from many users opening one dashboard, are deduplicated
// (singleflight): a leader computes the result and the waiters get copies. Sharing requires exactly
// the same immutable segments, so each waiter gets the result it would have computed. Nothing is
// retained afterwards.

const (
	// sharedWorkOff is the shared_work value that disables deduplication.
	sharedWorkOff = "off"
	// flightRows is the minimum input size for which deduplication is worth its overhead.
	flightRows = 1 << 18
	// flightBytes limits the size of a shared result.
	flightBytes = 4 << 20
	// otherUserWait limits how long a leaf waits for the leaders of other users. A leader competes with its
	// user's other queries for slots and memory, so that user can delay it for any time.
	otherUserWait = time.Second
)

// flightGroup tracks in-flight leaves by cache key. It is safe for concurrent use.
type flightGroup struct {
	rows  int   // row threshold; see flightRows
	bytes int64 // result size limit; see flightBytes

	mu    sync.Mutex
	byKey map[string]*flight
}

func (g *flightGroup) init() {
	g.rows, g.bytes, g.byKey = flightRows, flightBytes, map[string]*flight{}
}

// flight is an in-flight execution of a leaf.
type flight struct {
	segs segmentSet
	user string // of the leader
	// waiters is guarded by flightGroup.mu.
	waiters int
	// done is closed once the fields below are set.
	done    chan struct{}
	batches []*column.Batch // the leader's result; waiters must not modify it
	stats   stats.Leaf
	end     flightOutcome
}

type flightOutcome uint8

const (
	// flightFailed means that the leader failed or its result was too large to share or had
	// dictionary codes. Each waiter then executes the leaf itself.
	flightFailed flightOutcome = iota
	// flightCanceled means the leader was canceled. A waiter takes over.
	flightCanceled
	// flightSucceeded means the result is available.
	flightSucceeded
)

// join joins the flight for key, or starts one with the caller as leader. It returns nil if the
// existing flight reads different segments.
func (g *flightGroup) join(key, user string, segs *segmentSet) (f *flight, leads bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if f = g.byKey[key]; f == nil {
		f = &flight{segs: *segs, user: user, done: make(chan struct{})}
		g.byKey[key] = f
		return f, true
	}
	if !f.segs.same(segs) {
		return nil, false
	}
	f.waiters++
	return f, false
}

// close stops accepting waiters and reports whether there are any.
func (g *flightGroup) close(key string, f *flight) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.byKey[key] == f {
		delete(g.byKey, key)
	}
	return f.waiters > 0
}

// complete wakes the waiters. Only the first call has an effect.
func (f *flight) complete(end flightOutcome) {
	select {
	case <-f.done:
	default:
		f.end = end
		close(f.done)
	}
}

// shares reports whether deduplication is enabled and the leaf is large enough for it.
func (g *flightGroup) shares(leaf *plan.Leaf, segs []segment.Segment, o *Options) bool {
	if o.Trace || o.Settings["shared_work"] == sharedWorkOff {
		return false
	}
	rows := 0
	for _, s := range segs {
		rows += int(s.NumDocs())
	}
	if i := pointLookupColumn(leaf); i >= 0 && rows >= g.rows {
		// Estimate the rows per value from the first segment.
		if c := segs[0].Metadata().Column(leaf.Cols[i].ID); c != nil {
			rows /= int(max(c.Cardinality, 1))
		}
	}
	return rows >= g.rows
}

// runShared computes the leaf or waits for an identical one in flight.
func (r *cachedRun) runShared(emit func(*column.Batch) error) (stats.Leaf, error) {
	key := string(r.key) + string(r.pushdownKey)
	if r.uncached {
		// This query has the result cache disabled, so it must not share the execution of a query
		// that may use the cache.
		key += "\x00" + resultCacheOff
	}
	var user string
	if r.ctx != nil {
		user = r.ctx.Memory.User()
	}
	deadline := time.Now().Add(otherUserWait)
	for {
		f, leads := r.e.flights.join(key, user, &r.segs)
		switch {
		case f == nil:
			return r.compute(emit)
		case leads:
			return r.lead(key, f, emit)
		}
		var expired <-chan time.Time
		if f.user != user {
			expired = time.After(time.Until(deadline))
		}
		if completed, err := r.wait(f, expired); err != nil {
			return stats.Leaf{}, err
		} else if !completed {
			return r.compute(emit)
		}
		switch f.end {
		case flightSucceeded:
			return f.stats, emitCopies(f.batches, emit)
		case flightFailed:
			return r.compute(emit)
		}
	}
}

// wait blocks until the flight completes, expired fires or this statement is canceled.
func (r *cachedRun) wait(f *flight, expired <-chan time.Time) (completed bool, _ error) {
	var done <-chan struct{}
	if r.ctx != nil && r.ctx.Context != nil {
		done = r.ctx.Done()
	}
	select {
	case <-f.done:
		return true, nil
	case <-expired:
		return false, nil
	case <-done:
		return false, r.ctx.Canceled()
	}
}

// lead executes the leaf on behalf of all identical concurrent queries (the waiters). Waiters can
// join until the first batch is ready. If any did, the whole result is buffered, so that the
// leader's slow client cannot stall them.
func (r *cachedRun) lead(key string, f *flight, emit func(*column.Batch) error) (stats.Leaf, error) {
	defer func() {
		r.e.flights.close(key, f)
		f.complete(flightFailed)
	}()
	closed, shared, held := false, false, int64(0)
	st, err := r.compute(func(b *column.Batch) error {
		if !closed {
			closed, shared = true, r.e.flights.close(key, f)
		}
		if !shared {
			return emit(b)
		}
		f.batches = append(f.batches, b)
		if held += column.MemoryBytes(b.Cols); held <= r.e.flights.bytes && !returnsCodes(r.codes) {
			return nil
		}
		shared = false
		f.complete(flightFailed)
		return emitAll(f.batches, emit)
	})
	if !closed {
		// The flight normally stops accepting waiters at the first batch. There was no batch, so
		// close it now.
		shared = r.e.flights.close(key, f)
	}
	switch {
	case err != nil:
		if r.ctx.Canceled() != nil {
			f.complete(flightCanceled)
		}
		return st, err
	case !shared:
		return st, nil
	}
	f.stats = st
	// Only the leader reports resource usage.
	f.stats.Work, f.stats.PeakBytes, f.stats.Segments = 0, 0, nil
	f.complete(flightSucceeded)
	return st, emitCopies(f.batches, emit)
}

func emitAll(batches []*column.Batch, emit func(*column.Batch) error) error {
	for _, b := range batches {
		if err := emit(b); err != nil {
			return err
		}
	}
	return nil
}

// emitCopies emits deep copies, because receivers may modify batches.
func emitCopies(batches []*column.Batch, emit func(*column.Batch) error) error {
	for _, b := range batches {
		if err := emit(b.Clone()); err != nil {
			return err
		}
	}
	return nil
}
