// Package executor runs query fragments on a server. It waits until the server has caught up with
// the broker, acquires the segments, applies the filters of package visibility, runs the leaf with
// query/exec, and sends the rows to the broker or to other servers.
package executor

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/exchange"
	"github.com/alluviumdb/alluvium/query/exec"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/query/subcolumn"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/lifecycle"
	"github.com/alluviumdb/alluvium/server/peer"
	"github.com/alluviumdb/alluvium/server/segstore"
	"github.com/alluviumdb/alluvium/server/visibility"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// Config holds the query engine and its resources.
type Config struct {
	Engine  *exec.Engine
	Filters *visibility.Filters
	Memory  *resource.Pool  // nil means unlimited
	Spill   *resource.Spill // nil disables spilling
}

// Consumers reports ingestion progress. Package consume implements it.
type Consumers interface {
	// Freshness returns the Unix ms up to which all consuming segments in segs have rows, or 0.
	Freshness(segs []segment.Segment) int64
	// Staleness returns how far this server is behind the stream in a partition.
	Staleness(table, partition uint32) time.Duration
	// AtEnd reports whether a partition had no more records at some point after the given time.
	AtEnd(table, partition uint32, after time.Time) bool
	// ExpectsWrites reports whether the committed rows up to seq are worth waiting for.
	ExpectsWrites(table uint32, seq uint64) bool
}

// Service runs query fragments. It is safe for concurrent use.
type Service struct {
	// Stages routes the rows that other servers send to the fragments running here.
	Stages exchange.Hub

	cfg         Config
	env         *instance.Env
	segments    *segstore.Set
	peers       *peer.Pool
	writes      *writelog.Store
	consumers   Consumers
	sealed      *lifecycle.Service
	uncommitted *visibility.Uncommitted
	queries     *queryList
	replaced    *replacedSegments
}

// New returns a service that runs fragments over the segments in set.
func New(env *instance.Env, set *segstore.Set, pool *peer.Pool, writes *writelog.Store, consumers Consumers, sealed *lifecycle.Service, cfg Config) *Service {
	return &Service{
		cfg: cfg, env: env, segments: set, peers: pool, writes: writes, consumers: consumers, sealed: sealed,
		uncommitted: visibility.NewUncommitted(env, writes), queries: newQueryList(),
		replaced: &replacedSegments{set: set, pool: cfg.Memory, charged: map[*segment.Identity]bool{}},
	}
}

// Execute runs a fragment and passes its result batches to emit, which takes ownership of them. If
// any segment is unavailable, it emits nothing and returns a *segstore.MissingError.
func (s *Service) Execute(ctx context.Context, queryID string, f *plan.Fragment, emit func(*column.Batch) error) (st stats.Leaf, err error) {
	if limit := time.Duration(f.TimeoutMicros) * time.Microsecond; limit > 0 && !endsWithin(ctx, limit) {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, limit)
		defer stop()
	}
	ctx, running := s.queries.begin(ctx, queryID)
	defer s.queries.done(running)
	evict := func(why error) { s.queries.evict(running, f.Abandon, why) }
	start := time.Now()
	// A broker in this process calls from an abortable operator. An abort would leak references to segments, and could
	// leave half a block in the cache of uncommitted rows.
	resource.Unabortable(func() { st, err = s.runFragment(ctx, evict, f, emit) })
	if _, coded := errors.AsType[*sqlerr.Error](err); !coded && ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		// The context's own error omits the reason, such as an eviction, and the broker would take it for a failure of this server.
		err = sqlerr.Canceled(ctx)
	}
	s.env.Metrics.QueryTime.Observe(time.Since(start).Seconds())
	if err == nil {
		s.env.Metrics.QueriesOK.Inc()
	} else {
		s.env.Metrics.Queries.WithLabelValues(sqlerr.Code(err)).Inc()
	}
	return st, err
}

// endsWithin reports whether ctx already expires within limit, as it does with an in-process
// broker.
func endsWithin(ctx context.Context, limit time.Duration) bool {
	d, ok := ctx.Deadline()
	return ok && time.Until(d) <= limit+time.Millisecond
}

// runFragment acquires the fragment's segments and runs it. end cancels ctx to reclaim memory.
func (s *Service) runFragment(ctx context.Context, end context.CancelCauseFunc, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
	if err := s.fence(ctx, f); err != nil {
		return stats.Leaf{}, err
	}
	if f.Stage != nil {
		return s.runStage(ctx, end, f, emit)
	}
	positions := s.measureStaleness(f)
	// Acquire the segments before looking up the table. Acquiring waits for them to arrive, and by
	// then this server's cluster view also contains their table.
	segs, watermarks, err := s.acquireMonotonic(ctx, f)
	if err != nil {
		return stats.Leaf{}, err
	}
	memory := s.cfg.Memory.OpenFor(ctx, f.User, f.MemoryLimit, end)
	defer memory.Close()
	defer s.replaced.watch(ctx, f.User, end, segs)()
	reportStart(f, positions, watermarks)
	if len(f.UncommittedBlocks) > 0 {
		own, done, err := s.uncommitted.Segments(ctx, end, f)
		defer done()
		if err != nil {
			segstore.ReleaseAll(segs)
			return stats.Leaf{}, err
		}
		segs = append(segs, own...)
	}
	var st stats.Leaf
	if waves := planWaves(s.env.View.State(), f, segs); waves != nil {
		st, err = s.runWaves(ctx, memory, f, waves, segs, emit)
	} else {
		st, err = s.runSegments(ctx, memory, f, segs, emit)
	}
	st.ReadWatermarks = watermarks
	return st, err
}

// runSegments opens acquired segments, runs the fragment's leaf on them, and releases them.
func (s *Service) runSegments(
	ctx context.Context, memory *resource.Account, f *plan.Fragment, segs []segment.Segment, emit func(*column.Batch) error,
) (stats.Leaf, error) {
	if err := s.segments.OpenAcquired(ctx, segs, memory); err != nil {
		segstore.ReleaseAll(segs)
		return stats.Leaf{}, s.openFailure(ctx, f, err)
	}
	remote := s.sealed.ViewRemote(ctx, segs)
	defer s.sealed.EndRemote(remote)
	if s.sealed.DecryptionLimited() && f.Leaf != nil && f.Leaf.Table != nil {
		defer s.sealed.ReserveDecrypted(ctx, f, segs)()
	}
	defer segstore.ReleaseAll(segs)
	s.env.RunningLeaves.Add(1)
	defer s.env.RunningLeaves.Add(-1)
	var st stats.Leaf
	err := segment.Guard(func() (err error) {
		st, err = s.runLeaf(ctx, memory, f, segs, emit)
		return err
	})
	st.MinConsumingFreshnessMillis, st.Remote = s.consumers.Freshness(segs), remote.Stats()
	if remote.Used() {
		if failure := s.sealed.RemoteFailure(ctx, f.Leaf.Table.ID, err); failure != nil {
			return st, failure
		}
	}
	if errors.Is(err, segment.ErrCorrupt) {
		s.sealed.QuarantineCorrupt(segs, err)
		return st, sqlerr.New(sqlerr.DataCorrupted, "%w", err)
	}
	return st, err
}

// openFailure converts an error from opening a fragment's closed segments to the error of the fragment.
func (s *Service) openFailure(ctx context.Context, f *plan.Fragment, err error) error {
	var known *sqlerr.Error
	switch {
	case ctx.Err() != nil:
		return sqlerr.Canceled(ctx)
	case errors.As(err, &known):
		return err
	}
	if failure := s.sealed.RemoteFailure(ctx, f.Leaf.Table.ID, err); failure != nil {
		return failure
	}
	return err
}

// runLeaf runs the leaf of a fragment over its segments.
func (s *Service) runLeaf(
	ctx context.Context, memory *resource.Account, f *plan.Fragment, segs []segment.Segment, emit func(*column.Batch) error,
) (stats.Leaf, error) {
	leaf, err := s.resolve(f)
	if err != nil {
		return stats.Leaf{}, err
	}
	if err := checkStatistics(ctx, f, segs); err != nil {
		return stats.Leaf{}, err
	}
	early, late := s.cfg.Filters.For(leaf)
	scan, err := early.Apply(ctx, visibility.Scan{Fragment: f, Leaf: leaf, Segments: segs, Memory: memory})
	if err != nil {
		return stats.Leaf{}, err
	}
	s.sealed.Hot.Record(leaf, time.Now())
	fctx := f.Context()
	fctx.Context, fctx.Memory = ctx, memory
	s.env.QueriedPaths.Record(leaf.Table.ID, subcolumn.Paths(fctx, leaf), time.Now())
	if err := buildJoinTables(fctx, leaf, f.BuildSides); err != nil {
		return stats.Leaf{}, err
	}
	if f.Inputs != nil {
		leaf.Joins = slices.Clone(leaf.Joins)
		if err := s.Stages.ReceiveBuildSides(fctx, f, leaf.Joins, s.cfg.Spill.For(f.User), emit); err != nil {
			return stats.Leaf{}, err
		}
	}
	to, err := exchange.NewSink(fctx, f.Sends, s.senderFactory(fctx), emit)
	if err != nil {
		return stats.Leaf{}, err
	}
	var st stats.Leaf
	table, begun, resultBytes := leaf.Table, time.Now(), int64(0)
	put := func(b *column.Batch) error {
		for _, v := range b.Cols {
			resultBytes += valueBytes(v)
		}
		return to.Put(b)
	}
	err = to.End(segment.Guard(func() (err error) {
		scan.Eval, scan.RunTasks = fctx, s.cfg.Engine.RunTasks
		if scan, err = late.Apply(ctx, scan); err != nil {
			return err
		}
		st, err = s.cfg.Engine.RunLeaf(fctx, scan.Leaf, scan.Segments, exec.Options{
			MemoryLimit:  f.MemoryLimit,
			Trace:        f.Trace,
			Settings:     f.Settings,
			Pushdown:     f.Pushdown,
			Codes:        to.RequestCodes(f.Leaf),
			ReuseBatches: to.Copies(),
		}, put)
		return err
	}))
	st.ResultBytes = resultBytes
	s.env.Meter.AddFor(table, resource.Principal{User: f.User}, usageOf(&st, time.Since(begun)))
	if f.Trace && f.Sends != nil {
		st.Operators = []stats.Operator{{Rows: to.Rows()}}
	}
	return st, err
}

// resolve returns a copy of the fragment's leaf with this server's table definition. With an
// in-process broker, the original belongs to a plan that concurrent queries share.
func (s *Service) resolve(f *plan.Fragment) (*plan.Leaf, error) {
	if f.Leaf == nil || f.Leaf.Table == nil {
		return nil, sqlerr.New(sqlerr.InternalError, "query fragment has no table")
	}
	t := s.env.View.State().Tables[f.Leaf.Table.ID]
	if t == nil || t.Def == nil {
		return nil, sqlerr.New(sqlerr.UndefinedTable, "table %q is not known to this server", f.Leaf.Table.Name)
	}
	leaf := *f.Leaf
	leaf.Table = t.Def
	return &leaf, nil
}

// acquire pins the named segments, waiting briefly for any that are not on this server yet.
func (s *Service) acquire(ctx context.Context, f *plan.Fragment, names, open []string) ([]segment.Segment, error) {
	segs, grown, err := s.segments.Acquire(names, open)
	if err == nil || s.env.Draining.Load() {
		return segs, err // a draining server does not wait for segments
	}
	deadline := time.NewTimer(s.env.WaitForSegments)
	defer deadline.Stop()
	for ; err != nil; segs, grown, err = s.segments.Acquire(names, open) {
		expected := s.expectsBacklog(f, err)
		select {
		case <-grown:
		case <-deadline.C:
			if !expected {
				return nil, err
			}
		case <-ctx.Done():
			return nil, sqlerr.Canceled(ctx)
		}
		if expected {
			deadline.Reset(s.env.WaitForSegments)
		}
	}
	return segs, nil
}

// expectsBacklog reports whether err is about a segment that the controller has ended ahead of this server, which is
// still reading its rows. A query waits for them as it would if the segment were consuming.
func (s *Service) expectsBacklog(f *plan.Fragment, err error) (expected bool) {
	missing, ok := errors.AsType[*segstore.MissingError](err)
	if !ok || f.Leaf == nil || f.Leaf.Table == nil || s.env.Draining.Load() {
		return false
	}
	for _, name := range missing.Segments {
		seg := s.env.View.State().Segment(f.Leaf.Table.ID, name)
		if seg == nil || !s.env.Assigned(seg) || s.env.Tasks.Failed(name) {
			return false
		}
		expected = expected || clusterstate.CanSplit(seg) && s.consumers.ExpectsWrites(seg.TableId, seg.FirstSeq+seg.Rows)
	}
	return expected
}
