package server

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/exchange"
	"github.com/alluviumdb/alluvium/query/exec"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// defaultWait is how long a fragment waits for segments that the broker knows of
// already and this server does not: the watch is on its way.
const defaultWait = time.Second

// Execute runs a fragment over the named segments, all or none: a segment that
// is not here is a *MissingError and nothing was emitted. Batches are the
// receiver's to keep.
func (s *Server) Execute(ctx context.Context, queryID string, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
	if limit := time.Duration(f.TimeoutMicros) * time.Microsecond; limit > 0 && !endsWithin(ctx, limit) {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, limit)
		defer stop()
	}
	ctx, running := s.queries.begin(ctx, queryID)
	defer s.queries.done(running)
	start := time.Now()
	st, err := s.execute(ctx, running.end, f, emit)
	s.metrics.queryTime.Observe(time.Since(start).Seconds())
	if err == nil {
		s.metrics.queriesOK.Inc()
	} else {
		s.metrics.queries.WithLabelValues(sqlerr.Code(err)).Inc()
	}
	return st, err
}

// endsWithin tells that ctx has a deadline no later than a limit from now would
// be, as it has when the broker is in this process.
func endsWithin(ctx context.Context, limit time.Duration) bool {
	d, ok := ctx.Deadline()
	return ok && time.Until(d) <= limit+time.Millisecond
}

// execute is Execute for a context that end cancels.
func (s *Server) execute(ctx context.Context, end context.CancelCauseFunc, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
	if err := s.fence(ctx, f); err != nil {
		return stats.Leaf{}, err
	}
	if f.Stage != nil {
		return s.runStage(ctx, end, f, emit)
	}
	// A segment is here only after its table is known, however new it is.
	segs, shown, err := s.acquireSeen(ctx, f)
	if err != nil {
		return stats.Leaf{}, err
	}
	if len(f.Private) > 0 {
		own, err := s.private(ctx, f)
		if err != nil {
			releaseAll(segs)
			return stats.Leaf{}, err
		}
		segs = append(segs, own...)
	}
	far := s.viewRemote(ctx, segs)
	if s.decrypted.tight.Load() && f.Leaf != nil && f.Leaf.Table != nil {
		defer s.fitDecrypted(ctx, f, segs)()
	}
	defer releaseAll(segs)
	s.leaves.Add(1)
	defer s.leaves.Add(-1)
	var st stats.Leaf
	err = segment.Guard(func() (err error) {
		st, err = s.runLeaf(ctx, end, f, segs, emit)
		return err
	})
	st.MinConsumingFreshnessMillis, st.Shown, st.Remote = s.freshness(segs), shown, far.stats()
	if far.session != nil {
		if failure := s.remoteFailure(ctx, f.Leaf.Table.ID, err); failure != nil {
			return st, failure
		}
	}
	if errors.Is(err, segment.ErrCorrupt) {
		s.checkCorrupt(segs, err)
		return st, sqlerr.New(sqlerr.DataCorrupted, "%w", err)
	}
	return st, err
}

// runLeaf runs the leaf of a fragment over its segments.
func (s *Server) runLeaf(ctx context.Context, end context.CancelCauseFunc, f *plan.Fragment, segs []segment.Segment, emit func(*column.Batch) error) (stats.Leaf, error) {
	leaf, err := s.resolve(f)
	if err != nil {
		return stats.Leaf{}, err
	}
	seen, err := s.standing(ctx, f, segs)
	if err == nil {
		seen, err = s.visible(f, seen)
	}
	if err == nil && leaf.Temporal == nil { // else commits say which rows count
		seen, err = committed(f, seen)
	}
	if err != nil {
		return stats.Leaf{}, err
	}
	s.hot.used(leaf, s.cfg.Now())
	fctx := f.Context()
	fctx.Context = ctx
	fctx.Memory = s.cfg.Memory.Open(ctx.Done(), f.MemoryLimit, end)
	defer fctx.Memory.Close()
	if err := openSides(fctx, leaf, f.Sides); err != nil {
		return stats.Leaf{}, err
	}
	if f.Inputs != nil {
		leaf.Joins = slices.Clone(leaf.Joins)
		if err := s.stages.OpenSides(fctx, f, leaf.Joins, s.cfg.Spill, emit); err != nil {
			return stats.Leaf{}, err
		}
	}
	to, err := exchange.NewSink(fctx, f.Send, s.ways(fctx), emit)
	if err != nil {
		return stats.Leaf{}, err
	}
	var st stats.Leaf
	table, begun, handed := leaf.Table, time.Now(), int64(0)
	put := func(b *column.Batch) error {
		for _, v := range b.Cols {
			handed += valueBytes(v)
		}
		return to.Put(b)
	}
	err = to.End(segment.Guard(func() (err error) {
		if leaf.Temporal != nil {
			if leaf, seen, err = s.resolveTimes(fctx, leaf, seen); err != nil {
				return err
			}
		}
		st, err = s.engine.RunLeaf(fctx, leaf, seen, exec.Options{MemoryLimit: f.MemoryLimit, Trace: f.Trace, Settings: f.Settings, Wanted: f.Pushdown}, put)
		return err
	}))
	st.AnswerBytes = handed
	s.cfg.Meter.AddFor(table, resource.Payer{User: f.User}, usageOf(&st, time.Since(begun)))
	if f.Trace && f.Send != nil {
		st.Operators = []stats.Operator{{Rows: to.Rows()}}
	}
	return st, err
}

// resolve returns the leaf with its table, which a fragment names by id. The
// fragment's own leaf stays as it is: in one process it belongs to a plan that
// other queries use at the same time.
func (s *Server) resolve(f *plan.Fragment) (*plan.Leaf, error) {
	if f.Leaf == nil || f.Leaf.Table == nil {
		return nil, sqlerr.New(sqlerr.InternalError, "query fragment has no table")
	}
	t := s.view.State().Tables[f.Leaf.Table.ID]
	if t == nil || t.Def == nil {
		return nil, sqlerr.New(sqlerr.UndefinedTable, "table %q is not known to this server", f.Leaf.Table.Name)
	}
	leaf := *f.Leaf
	leaf.Table = t.Def
	return &leaf, nil
}

// acquire retains the segments, waiting a moment for those still on their way.
func (s *Server) acquire(ctx context.Context, names, open []string) ([]segment.Segment, error) {
	segs, grown, err := s.set.acquire(names, open)
	if err == nil || s.draining.Load() {
		return segs, err // what is missing here does not come any more
	}
	deadline := time.NewTimer(s.waitForSegments)
	defer deadline.Stop()
	for ; err != nil; segs, grown, err = s.set.acquire(names, open) {
		select {
		case <-grown:
		case <-deadline.C:
			return nil, err
		case <-ctx.Done():
			return nil, interruption(ctx)
		}
	}
	return segs, nil
}

// interruption explains the end of a fragment's ctx: cancelled by the user, out
// of time, or left by its broker.
func interruption(ctx context.Context) error {
	cause := context.Cause(ctx)
	var se *sqlerr.Error
	switch {
	case errors.As(cause, &se):
		return cause
	case errors.Is(cause, context.DeadlineExceeded):
		return sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to statement timeout: %w", cause)
	}
	return sqlerr.New(sqlerr.QueryCanceled, "canceling statement: %w", cause)
}

// freshness returns the oldest stream timestamp, in ms, up to which all
// consuming segments of the query have rows; 0 when there is none.
func (s *Server) freshness(segs []segment.Segment) int64 {
	oldest := int64(0)
	for _, seg := range segs {
		m := seg.Metadata()
		if !m.Consuming {
			continue
		}
		c := s.tables.consumer(m.Name)
		if c == nil {
			continue
		}
		c.mu.Lock()
		ms := c.newest / 1000
		c.mu.Unlock()
		if ms > 0 && (oldest == 0 || ms < oldest) {
			oldest = ms
		}
	}
	return oldest
}

// checkCorrupt finds which of the segments are corrupt and takes them out of
// service.
func (s *Server) checkCorrupt(segs []segment.Segment, cause error) {
	for _, seg := range segs {
		if isCorrupt(seg, cause) {
			s.Quarantine(seg.Metadata().Name, cause)
		}
	}
}

// isCorrupt tells whether an error of a query over several segments is about
// this one.
func isCorrupt(seg segment.Segment, cause error) bool {
	var fault *segment.FaultError
	if mapped, ok := seg.(interface{ Holds(uintptr) bool }); ok && errors.As(cause, &fault) {
		return mapped.Holds(fault.Addr)
	}
	checker, ok := seg.(interface{ Check() error })
	return ok && errors.Is(segment.Guard(checker.Check), segment.ErrCorrupt)
}

// queryList holds the running fragments, for cancellation.
type queryList struct {
	mu sync.Mutex
	m  map[*running]struct{}
}

// running is a fragment of a query.
type running struct {
	query string
	end   context.CancelCauseFunc
}

func newQueryList() *queryList { return &queryList{m: map[*running]struct{}{}} }

var errCancelled = sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to user request")

// begin notes a fragment and returns a context that ends with it; done must be called
// when it has.
func (q *queryList) begin(ctx context.Context, id string) (context.Context, *running) {
	f := &running{query: id}
	ctx, f.end = context.WithCancelCause(ctx)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.m[f] = struct{}{}
	return ctx, f
}

func (q *queryList) done(f *running) {
	f.end(nil)
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.m, f)
}

// Cancel ends the fragments of a query; false means that none runs.
func (s *Server) Cancel(queryID string) (found bool) {
	s.queries.mu.Lock()
	defer s.queries.mu.Unlock()
	for f := range s.queries.m {
		if f.query == queryID {
			f.end(errCancelled)
			found = true
		}
	}
	return found
}
