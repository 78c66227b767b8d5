// Package scatter sends the leaves of a query to the servers that hold their
// segments and gathers the partial results: all of them, or an error that
// names what is missing. It knows routes, fragments and servers; what the
// batches mean is the business of the operators above.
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

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/peers"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/metering"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/stats"
)

// Server runs fragments and stores written blocks. It is implemented by the server role itself
// (one process) and by a gRPC client.
type Server interface {
	// Execute runs a fragment and hands every batch, which is the receiver's
	// to keep, to emit, never concurrently. A server that lacks segments
	// returns an error with a MissingSegments method before anything was
	// emitted. With an error the figures are those of the work until then.
	Execute(ctx context.Context, queryID string, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error)
	// SystemTable returns the server's rows of a system table.
	SystemTable(ctx context.Context, name string) (*column.Batch, error)
	// StageBlock stores a block of rows that a transaction has written.
	StageBlock(ctx context.Context, b *pb.WriteBlock, data []byte) error
	// DropBlocks discards staged blocks.
	DropBlocks(ctx context.Context, ids []string) error
}

// Servers finds the server of an instance.
type Servers interface {
	Server(st *clusterview.State, instance string) (Server, error)
}

// Scatter runs leaves. It is safe for concurrent use.
type Scatter struct {
	view    *clusterview.View
	router  *routing.Router
	servers Servers
	fleet   *peers.Fleet
	pasts   pasts
	quotas  quotas
	meter   *metering.Meter
	seen    seen
	gathers atomic.Uint64 // numbers attempts at exchanges
	eager   bool

	closedTime closedTime
}

// New returns a Scatter over the servers that a view of the cluster names. reg may be
// nil.
func New(view *clusterview.View, servers Servers, reg prometheus.Registerer) *Scatter {
	s := &Scatter{view: view, servers: servers}
	s.fleet = peers.New(s.ping, reg)
	s.router = &routing.Router{Health: s.fleet.Health, Load: s.fleet.Load}
	return s
}

// DisableHedging calls peers.Fleet.DisableHedging.
func (s *Scatter) DisableHedging() { s.fleet.DisableHedging() }

// ShareQuotas has quotas of tables shared by all brokers, of which the function returns
// the number. It must be called before the first query.
func (s *Scatter) ShareQuotas(brokers func() int) { s.quotas.brokers = brokers }

// CountBy has the queries of each table counted. It must be called before the first one.
func (s *Scatter) CountBy(m *metering.Meter) { s.meter = m }

// Eager has servers share work however little there is, for tests. It must be called before the
// first query.
func (s *Scatter) Eager() { s.eager = true }

// Close ends what runs beside queries.
func (s *Scatter) Close() { s.fleet.Close() }

// Peers tells what was seen of the servers.
func (s *Scatter) Peers() []peers.State {
	st := s.view.State()
	s.fleet.Keep(func(id string) bool { return st.Instances[id] != nil })
	for id, inst := range st.Instances {
		if inst.Role == pb.Role_ROLE_SERVER {
			s.fleet.Peer(id)
		}
	}
	h := s.fleet.Health()
	out := s.fleet.States()
	for i := range out {
		out[i].Grade = h.Of(st.Instances[out[i].Instance])
	}
	return out
}

// pinger is implemented by servers of another process.
type pinger interface {
	Ping(ctx context.Context) error
}

func (s *Scatter) ping(ctx context.Context, instance string) error {
	st := s.view.State()
	if st.Instances[instance] == nil {
		return peers.ErrGone
	}
	srv, err := s.servers.Server(st, instance)
	if err != nil {
		return err
	}
	if p, ok := srv.(pinger); ok {
		return p.Ping(ctx)
	}
	return peers.ErrNoPing
}

// NewRunner begins a query.
func (s *Scatter) NewRunner(o leaf.Options) leaf.Runner {
	r := &runner{s: s, opt: o, reading: o.Reading}
	r.charged = r.chargedRoom[:0]
	if r.reading == nil {
		r.reading = &snapshot.Reading{}
	}
	r.reading.Again()
	return r
}

// runner runs the leaves of one query.
type runner struct {
	s   *Scatter
	opt leaf.Options
	// reading is what was read so far, by the whole transaction where it is to see the same.
	reading *snapshot.Reading
	// repeated are tables that several leaves read, which are to see the same rows.
	repeated []uint32
	// done is told of leaves whose rows servers send each other; nil: nobody asks.
	done func(n plan.Node, s rel.Stats)

	mu        sync.Mutex // guards the fields below
	counted   []uint32   // tables whose quota has this query
	stats     stats.Leaf
	pruned    int
	servers   []string // distinct, as responded
	responded []string
	missing   []string
	stopped   []string
	erased    []string                // as in leaf.Stats
	lines     map[*plan.Leaf][]string // nil without trace

	charged     []string  // tables that were charged for this query
	chargedRoom [2]string // for most queries
	commit      uint64    // that temporal tables were read as of
	timeless    bool      // a table that was read is not temporal
}

// pinned returns the state that the query's first leaf was routed with: the others
// see the same segments, whatever a load changes meanwhile.
func (r *runner) pinned() *clusterview.State {
	return r.reading.State(func() (*clusterview.State, error) {
		var err error
		if r.opt.CatchUp != nil {
			err = r.opt.CatchUp()
		}
		return r.s.view.State(), err
	})
}

// Repeats implements leaf.Runner.
func (r *runner) Repeats(tables []uint32) { r.repeated = tables }

// Stats implements leaf.Runner.
func (r *runner) Stats() leaf.Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := leaf.Stats{
		Leaf: r.stats, ServersQueried: len(r.servers), ServersResponded: len(r.responded), PrunedByBroker: r.pruned,
		Missing: slices.Clone(r.missing), Stopped: r.stopped, Erased: r.erased, Leaves: maps.Clone(r.lines),
		Tables: slices.Clip(r.charged), Commit: r.commit, AllTemporal: r.commit > 0 && !r.timeless,
	}
	if len(r.missing) == 0 {
		out.Snapshot = r.reading.Snapshot()
	}
	return out
}

// Rows implements leaf.Runner.
func (r *runner) Rows(leaf *plan.Leaf) (rows int64) {
	halves, err := r.halves(leaf)
	if err != nil {
		return 0 // it is told when the leaf runs
	}
	for _, half := range halves {
		rows += r.s.router.Rows(r.pinned(), half)
	}
	return rows
}

// FragmentVersion implements leaf.Runner.
func (r *runner) FragmentVersion(tables []uint32) uint32 {
	version := plan.FragmentVersion
	for _, instance := range r.s.router.Asked(r.pinned(), tables) {
		srv, err := r.s.servers.Server(r.pinned(), instance)
		if old, ok := srv.(*remote); ok && err == nil {
			version = min(version, plan.CommonFragment(old.inst.FragmentVersion))
		}
	}
	return version
}

// Statistics implements plan.StatisticsOf with what the segments of a table tell.
func (s *Scatter) Statistics(table uint32) plan.Statistics {
	return s.router.Statistics(s.view.State(), table)
}

// patience is how long a leaf waits for the state to move on, or a server to
// come back, before it gives up: a segment that moves, a partition that was just
// found and has no server yet, a server that restarts.
const patience = 3 * time.Second

// RunLeaf implements rel.Leaves.
func (r *runner) RunLeaf(ctx *fn.Context, leaf *plan.Leaf, emit func(*column.Batch) error) error {
	return r.run(ctx, leaf, nil, func(b *column.Batch, _ bool) error { return emit(b) })
}

// RunGroups implements rel.Leaves: a server that has all rows of groups finishes them.
func (r *runner) RunGroups(ctx *fn.Context, leaf *plan.Leaf, want *plan.Wanted, emit func(*column.Batch, bool) error) error {
	return r.run(ctx, leaf, want, emit)
}

// run runs a leaf; one over a hybrid table runs as its halves.
func (r *runner) run(ctx *fn.Context, leaf *plan.Leaf, want *plan.Wanted, emit func(*column.Batch, bool) error) error {
	if sidesSent(leaf) {
		return r.runJoined(ctx, leaf, want, emit)
	}
	if leaf.Offline != nil {
		return r.runHalves(ctx, leaf, want, emit)
	}
	return r.runTable(ctx, leaf, leaf, want, emit)
}

// runTable routes a leaf over one table, anew as long as nothing of its answer was
// given and patience lasts. It is of, or a half of that.
func (r *runner) runTable(ctx *fn.Context, of, leaf *plan.Leaf, want *plan.Wanted, emit func(*column.Batch, bool) error) error {
	if err := r.admit(leaf.Table); err != nil {
		return err
	}
	st := r.pinned()
	run, err := r.attempt(ctx, st, of != leaf, func() *leafRun { return &leafRun{leaf: leaf, want: want, emit: emit} })
	r.count(of, leaf, &run.tally)
	if err == nil {
		r.note(of, run)
	}
	return err
}

// attempt makes and runs a leafRun, anew as long as nothing of its answer was given and patience
// lasts. It returns the last one.
func (r *runner) attempt(ctx *fn.Context, st *clusterview.State, half bool, make func() *leafRun) (*leafRun, error) {
	until := time.Now().Add(patience)
	for {
		run := make()
		run.r, run.until = r, until
		err := run.scatter(ctx, st)
		if err == nil {
			return run, nil
		}
		var none unserved
		again := errors.As(err, &none) || errors.Is(err, errStale)
		if !again || run.emitted() || !time.Now().Before(until) {
			return run, final(err)
		}
		wctx, cancel := context.WithDeadline(ctx, until)
		old := st.Index
		st, _ = r.s.view.WaitFor(wctx, func(s *clusterview.State) bool { return s.Index > old })
		cancel()
		if ctx.Err() != nil {
			return run, ctx.Err()
		}
		if half && !r.stillWhole(run.leaf, st) {
			return run, final(errStale)
		}
	}
}

// admit asks for the query's place in the quota of a table, once for all leaves. A
// table that is out of service has none, and neither has a query that is to see more than this broker knows.
func (r *runner) admit(t *schema.Table) error {
	r.pinned()
	if err := r.reading.Behind(); err != nil {
		return err
	}
	if err := r.inService(t); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.timeless = r.timeless || t.Temporal() == nil
	if !slices.Contains(r.charged, t.Name) {
		if err := r.opt.Tab.Admit(metering.PlaceOf(t)); err != nil {
			return err
		}
		r.charged = append(r.charged, t.Name)
		r.s.meter.AddFor(t, resource.Payer{User: r.opt.User, Roles: r.opt.Roles}, &pb.UsageCounts{Queries: 1})
	}
	if t.Config == nil || t.Config.Quota.QueriesPerSecond == 0 || slices.Contains(r.counted, t.ID) {
		return nil
	}
	r.counted = append(r.counted, t.ID)
	return r.s.quotas.take(t)
}

// final is the error that the client sees.
func final(err error) error {
	if errors.Is(err, errStale) {
		return sqlerr.New(sqlerr.ObjectNotInState, "%w", errStale).WithHint("Run the statement again.")
	}
	return outage(err)
}

// count adds what an attempt at a leaf, or at a half of it, cost.
func (r *runner) count(of, leaf *plan.Leaf, t *tally) {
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

// merge adds the names that a list lacks.
func merge(list, names []string) []string {
	for _, n := range names {
		if !slices.Contains(list, n) {
			list = append(list, n)
		}
	}
	return list
}
