// Package scatter implements scatter-gather execution. It routes each leaf of a query (the scan of
// one table, with the operators pushed into it), sends one fragment (a serialized piece of the
// plan) per part (a server's share of the segments), and passes the resulting batches to the
// broker's operators. It also coordinates exchanges, in which servers send rows to each other. A
// query's pinned state is the cluster state at its first read, which all its leaves start from.
//
// Each row is returned exactly once, despite retries, hedged requests and resumed results. If a
// segment is unavailable, the query fails with an error that names the segment or its server, unless
// partial results are allowed.
//
// Lock order: responseBuffer.mu, then hedgeRace.mu, leafRun.mu, runner.mu or readWatermarks.mu.
package scatter

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/metering"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/peers"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/stats"
)

// Server executes query fragments. It is implemented by a gRPC client and, in a standalone process,
// directly by the server.
type Server interface {
	// Execute runs a fragment and calls emit serially for each batch, passing ownership. A server
	// that lacks segments returns an error with a MissingSegments method before it emits anything.
	// On error, the statistics cover the work done so far.
	Execute(ctx context.Context, queryID string, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error)
	// SystemTable returns the server's rows of a system table. For a table that describes the
	// contents of segments, they cover only the named segments.
	SystemTable(ctx context.Context, name string, segments ...string) (*column.Batch, error)
	// Progress reports how current the server's stream partitions and cluster state are.
	Progress(ctx context.Context) (*pb.ProgressResponse, error)
}

// Servers resolves instance IDs to Server clients.
type Servers interface {
	Server(st *clusterview.State, instance string) (Server, error)
	// Ping checks that the server is alive. It returns peers.ErrNoPing for a server in this process.
	Ping(ctx context.Context, st *clusterview.State, instance string) error
}

// Scatter executes the leaves (table scans) of query plans on the servers. It is safe for
// concurrent use.
type Scatter struct {
	view          *clusterview.View
	router        *routing.Router
	servers       Servers
	fleet         *peers.Fleet
	snapshots     snapshotCache
	quotas        quotas
	sampler       *columnSampler
	meter         *metering.Meter
	watermarks    readWatermarks
	streamSizes   streamSizes
	progress      progressMonitor
	gathers       atomic.Uint64       // counter that gives each exchange attempt a unique number
	fragmentSlots resource.KeyedSlots // see maxFragmentsPerUser
	eager         bool
	awaitBlocks   func(context.Context, []*pb.WriteBlock) error

	closedTime closedTime
}

// New returns a Scatter that queries the servers in the given view of the cluster. reg may be nil.
func New(view *clusterview.View, servers Servers, reg prometheus.Registerer) *Scatter {
	s := &Scatter{view: view, servers: servers, snapshots: newSnapshotCache(), fragmentSlots: resource.KeyedSlots{PerKey: maxFragmentsPerUser}}
	s.sampler = newColumnSampler()
	s.fleet = peers.New(s.ping, reg)
	s.router = &routing.Router{Health: s.fleet.Health, Load: s.fleet.Load}
	return s
}

// DisableHedging calls peers.Fleet.DisableHedging.
func (s *Scatter) DisableHedging() { s.fleet.DisableHedging() }

// ShareQuotas sets the function that returns the number of live brokers. Each broker enforces an
// equal share of a table's queries-per-second limit. ShareQuotas must be called before the first
// query.
func (s *Scatter) ShareQuotas(brokers func() int) { s.quotas.brokers = brokers }

// SetMeter enables per-table query counts. It must be called before the first query.
func (s *Scatter) SetMeter(m *metering.Meter) { s.meter = m }

// AwaitBlocksWith sets the function that waits until servers can read a transaction's uncommitted
// blocks. It must be called before the first query.
func (s *Scatter) AwaitBlocksWith(await func(context.Context, []*pb.WriteBlock) error) {
	s.awaitBlocks = await
}

// Eager disables the size thresholds of partition-wise aggregation, for tests. It must be called
// before the first query.
func (s *Scatter) Eager() { s.eager = true }

// FollowState applies the changes of the cluster state to the routing until ctx ends. Without it, the
// first query after a change does that work, and the listings of dropped tables are never released.
func (s *Scatter) FollowState(ctx context.Context) {
	for ctx.Err() == nil {
		st := s.view.State()
		s.router.Follow(st)
		s.snapshots.retain(st)
		for _, t := range st.Tables {
			t.Totals() // updates the summaries that snapshots and the catalog use
		}
		steady, version := st.Steady, st.TablesVersion
		_, _ = s.view.WaitFor(ctx, func(st *clusterview.State) bool { return st.Steady != steady || st.TablesVersion != version })
	}
}

// Close stops the background health probes and sampling.
func (s *Scatter) Close() {
	s.sampler.close()
	s.fleet.Close()
}

// Peers returns the health and latency of each server.
func (s *Scatter) Peers() []peers.State {
	st := s.view.State()
	s.fleet.Retain(func(id string) bool { return st.Instances[id] != nil })
	for id, inst := range st.Instances {
		if inst.Role == pb.Role_ROLE_SERVER {
			s.fleet.Peer(id)
		}
	}
	h := s.fleet.Health()
	out := s.fleet.States()
	for i := range out {
		out[i].Rank = h.Of(st.Instances[out[i].Instance])
	}
	return out
}

func (s *Scatter) ping(ctx context.Context, instance string) error {
	st := s.view.State()
	if st.Instances[instance] == nil {
		return peers.ErrGone
	}
	return s.servers.Ping(ctx, st, instance)
}

// NewRunner returns the leaf runner for one query.
func (s *Scatter) NewRunner(o leaf.Options) leaf.Runner {
	r := &runner{s: s, opt: o, reading: o.Reading}
	if r.reading == nil {
		r.reading = &snapshot.Tracker{}
	}
	r.reading.ResetIfStale()
	return r
}

// runner runs the leaves of one query.
type runner struct {
	s   *Scatter
	opt leaf.Options
	// reading tracks the table versions read so far. The statements of a repeatable-read
	// transaction share it.
	reading *snapshot.Tracker
	// repeated lists the tables that several leaves read. Those leaves must see the same rows.
	repeated []uint32
	// done, if not nil, receives the statistics of build sides that servers exchange.
	done func(n plan.Node, s rel.Stats)
	// traceBytes is the length of all lines that were passed to limitTrace.
	traceBytes atomic.Int64

	mu        sync.Mutex // guards the fields below
	counted   []uint32   // tables whose rate limit has admitted this query
	stats     stats.Leaf
	pruned    int
	servers   []string // distinct servers queried
	responded []string
	missing   []string
	stopped   []string
	erased    []string                // warnings about reads that predate an ERASE
	clamped   []uint32                // IDs of tables whose history retention may have limited the result
	lines     map[*plan.Leaf][]string // EXPLAIN ANALYZE output by leaf; nil unless tracing

	stale       []string // warnings that the result may be stale
	staleTables []uint32 // the table of each such warning

	charged         []string // names of the tables for which quotas have already counted this query
	commit          uint64   // commit at which temporal tables were read
	readNonTemporal bool     // the query read a non-temporal table

	named map[string]*namedSnapshot // the results of explicitSnapshot, by identifier
}

// pinned returns the cluster state captured at the query's first read, so that all leaves see the
// same segments despite concurrent loads.
func (r *runner) pinned() *clusterview.State {
	return r.reading.State(func() (_ *clusterview.State, staleness time.Duration, err error) {
		if r.opt.CatchUp != nil {
			staleness, err = r.opt.CatchUp()
		}
		return r.s.view.State(), staleness, err
	})
}

// Reading implements leaf.Runner.
func (r *runner) Reading() *snapshot.Tracker { return r.reading }

// SetRepeatedTables implements leaf.Runner.
func (r *runner) SetRepeatedTables(tables []uint32) { r.repeated = tables }

// Stats implements leaf.Runner. The result must not point into r, because a cursor keeps it long after its query has ended.
func (r *runner) Stats() leaf.Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := leaf.Stats{
		Leaf: r.stats, ServersQueried: len(r.servers), ServersResponded: len(r.responded), PrunedByBroker: r.pruned,
		Missing: slices.Clone(r.missing), Stopped: r.stopped, Erased: r.erased, ClampedTables: slices.Clip(r.clamped), Leaves: maps.Clone(r.lines),
		Tables: slices.Clip(r.charged), Commit: r.commit, AllTemporal: r.commit > 0 && !r.readNonTemporal,
	}
	if len(r.missing) == 0 {
		out.Snapshot = r.reading.Snapshot()
	}
	return out
}

// Rows implements leaf.Runner.
func (r *runner) Rows(ctx *fn.Context, leaf *plan.Leaf) (rows int64) {
	parts, err := r.splitHybrid(leaf)
	if err != nil {
		return 0 // this is only an estimate; executing the scan reports the error
	}
	for _, part := range parts {
		rows += r.s.router.Rows(ctx, r.pinned(), part)
	}
	return rows
}

// Statistics implements plan.StatisticsOf from segment metadata and column samples.
func (s *Scatter) Statistics(table uint32) plan.Statistics {
	st := s.view.State()
	known := s.router.Statistics(st, table, s.streamSizes.end)
	if known == nil || !canSample(st.Tables[table]) || known.Rows() < minSampledRows {
		return known
	}
	return &sampledStatistics{Statistics: known, s: s, table: st.Tables[table].Def}
}

// retryTimeout is how long a leaf retries transient failures, such as a moving segment, an
// unassigned new partition or a restarting server.
const retryTimeout = 3 * time.Second

// RunLeaf implements rel.Leaves.
func (r *runner) RunLeaf(ctx *fn.Context, leaf *plan.Leaf, emit func(*column.Batch) error) error {
	return r.run(ctx, leaf, nil, func(b *column.Batch, _ bool) error { return emit(b) })
}

// RunGroups implements rel.Leaves. A server that has all rows of its groups finalizes them.
func (r *runner) RunGroups(ctx *fn.Context, leaf *plan.Leaf, pushdown *plan.GroupPushdown, emit func(*column.Batch, bool) error) error {
	return r.run(ctx, leaf, pushdown, emit)
}

// run selects the execution strategy for a leaf.
func (r *runner) run(ctx *fn.Context, leaf *plan.Leaf, pushdown *plan.GroupPushdown, emit func(*column.Batch, bool) error) error {
	if exchangesBuildSides(leaf) {
		return r.runJoined(ctx, leaf, pushdown, emit)
	}
	if leaf.Offline != nil {
		return r.runHybrid(ctx, leaf, pushdown, emit)
	}
	return r.runTable(ctx, leaf, leaf, pushdown, emit)
}

// runTable runs a leaf on one physical table. of is the original leaf, which differs from leaf for
// a hybrid table.
func (r *runner) runTable(ctx *fn.Context, of, leaf *plan.Leaf, pushdown *plan.GroupPushdown, emit func(*column.Batch, bool) error) error {
	if err := r.admit(leaf.Table); err != nil {
		return err
	}
	rs := r.newResumer(ctx, leaf, emit)
	defer rs.close()
	for st := r.pinned(); ; st = r.s.view.State() {
		run, err := r.attempt(ctx, st, of != leaf, func() *leafRun {
			return &leafRun{leaf: leaf, pushdown: pushdown, emit: rs.put, resumer: rs}
		})
		if err != nil && run.brokeOff.Load() && isOutage(err) && ctx.Err() == nil {
			if err = rs.restart(err); err == nil {
				err = r.pinInterrupted(ctx, of, run)
			}
			if err == nil {
				r.s.fleet.RecordRetry(peers.AfterFailure)
				continue
			}
		}
		r.addLeafStats(of, leaf, &run.tally)
		if err != nil {
			return err
		}
		r.recordSnapshot(of, run)
		return rs.finish()
	}
}

// attempt creates a leafRun by calling make, and executes it. If the route is stale or incomplete,
// it retries with a new leafRun until rows have been emitted or retryTimeout has passed. It returns
// the last leafRun.
func (r *runner) attempt(ctx *fn.Context, st *clusterview.State, part bool, make func() *leafRun) (*leafRun, error) {
	until := time.Now().Add(retryTimeout)
	for {
		run := make()
		run.r, run.until = r, until
		err := run.scatter(ctx, st)
		if err == nil {
			return run, nil
		}
		var none unserved
		again := errors.As(err, &none) || errors.Is(err, errStale)
		if r.followsSplit(st, err, run.leaf) {
			again, until = true, time.Now().Add(retryTimeout)
		}
		if !again || run.emitted() || !time.Now().Before(until) {
			return run, clientError(err)
		}
		wctx, cancel := context.WithDeadline(ctx, until)
		old := st.Index
		st, _ = r.s.view.WaitFor(wctx, func(s *clusterview.State) bool { return s.Index > old })
		cancel()
		if ctx.Err() != nil {
			return run, ctx.Err()
		}
		if part && !r.coversPinnedBoundary(run.leaf, st) {
			return run, clientError(errStale)
		}
	}
}

// admit charges the query to a table's quotas, once however many leaves read the table. It also
// fails if the table is disabled, or if the broker could not catch up with commits made through
// other brokers.
func (r *runner) admit(t *schema.Table) error {
	r.pinned()
	if err := r.reading.CatchUpError(); err != nil {
		return err
	}
	if err := r.checkStateStaleness(); err != nil {
		return err
	}
	if err := r.checkEnabled(t); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.readNonTemporal = r.readNonTemporal || !t.Model().KeepsHistory()
	if !slices.Contains(r.charged, t.Name) {
		if err := r.opt.Charge.Admit(metering.TableRefOf(t)); err != nil {
			return err
		}
		r.charged = append(r.charged, t.Name)
		r.s.meter.AddFor(t, resource.Principal{User: r.opt.User, Roles: r.opt.Roles}, &pb.UsageCounts{Queries: 1})
	}
	if t.Config == nil || t.Config.Quota.QueriesPerSecond == 0 || slices.Contains(r.counted, t.ID) {
		return nil
	}
	r.counted = append(r.counted, t.ID)
	return r.s.quotas.take(t)
}

// clientError converts the error of the last attempt for the client.
func clientError(err error) error {
	if errors.Is(err, errStale) {
		return sqlerr.New(sqlerr.ObjectNotInState, "%w", errStale).WithHint("Run the statement again.")
	}
	return outage(err)
}

// addLeafStats adds the statistics of a leafRun to the query's.
func (r *runner) addLeafStats(of, leaf *plan.Leaf, t *tally) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pruned += t.pruned
	r.stats.Merge(&t.stats)
	r.servers = merge(r.servers, t.queried)
	r.responded = merge(r.responded, t.responded)
	r.missing = append(r.missing, t.missing...)
	if tab := r.pinned().Tables[leaf.Table.ID]; tab != nil && tab.Stopped != "" && !slices.Contains(r.stopped, tab.Stopped) {
		r.stopped = append(r.stopped, tab.Stopped)
	}
	if len(t.lines) == 0 {
		return
	}
	if r.lines == nil {
		r.lines = map[*plan.Leaf][]string{}
	}
	r.lines[of.Planned()] = append(r.lines[of.Planned()], t.lines...)
}

// merge appends the names that are not yet in list.
func merge(list, names []string) []string {
	for _, n := range names {
		if !slices.Contains(list, n) {
			list = append(list, n)
		}
	}
	return list
}
