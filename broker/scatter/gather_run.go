package scatter

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/peers"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/stats"
)

// gatherRun is one attempt to execute a plan in which servers exchange rows: a Gather, or a leaf
// whose join build sides come from other servers. Each stage (the operators between two exchanges)
// runs on every server that scans a table for the plan. Receivers start before their senders, so a
// sender that cannot find its receiver knows that the receiver has finished.
type gatherRun struct {
	r       *runner
	st      *clusterview.State
	id      string
	number  uint64   // counts the broker's attempts
	resumer *resumer // receives the result
	avoid   []string // the servers on which earlier attempts have failed
	// done, if not nil, receives each operator's statistics over all servers.
	done func(n plan.Node, s rel.Stats)

	// stages lists the exchange stages. Either stages[0] or the top table scan sends the result to the
	// broker.
	stages    []*stage
	scans     []*scan
	scattered []*scattered
	servers   []string
	// If ordered is set, the result has the rows of each server in turn. delivered[i] is closed after
	// the last row of servers[i].
	ordered   bool
	delivered []chan struct{}

	queued       time.Duration // how long the attempt has waited for its slots
	releaseSlots func()

	ctx    *fn.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu          sync.Mutex // guards the fields below and the statistics of stages and scans
	err         error      // first failure
	exchangeErr error      // a failed connection between servers; reported only if err stays nil
	failed      string     // the server that caused err, or else the one that reported exchangeErr
	complete    bool       // the result is complete
	scanning    []string   // instances with a running scan

	out       sync.Mutex // guards the fields below, serialises the output
	buffered  []bufferedBatch
	memory    bufferMemory
	bytes     int64
	streaming bool // output has started, so a retry has to resume it
}

// stage is the part of a plan between exchanges.
type stage struct {
	root     plan.Node
	resolved plan.Node // the form of root that servers get
	// to lists the inputs of stages and scans that receive the output. It is empty if the broker does, and
	// has an entry for each scan of a shared CTE.
	to     []*target
	level  int // caches the result of depth
	at     []plan.Receiver
	single int              // index in at of the receiver of plan.Single exchanges
	split  *plan.Split      // key ranges for range partitioning; nil for hash partitioning
	stats  []stats.Operator // per-operator statistics, merged over all servers
}

// run executes the prepared stages and scans.
func (r *gatherRun) run(ctx *fn.Context) error {
	if len(r.servers) == 0 { // no segments to read
		if len(r.scattered) == 0 && !slices.ContainsFunc(r.stages, (*stage).mattersWithoutInput) {
			return nil
		}
		if r.servers = []string{r.anyServer()}; r.servers[0] == "" {
			return sqlerr.New(sqlerr.ConnectionFailure, "no server is available to run the query")
		}
	}
	r.addIdleServers()
	slices.Sort(r.servers)
	for r.ordered && len(r.delivered) < len(r.servers) {
		r.delivered = append(r.delivered, make(chan struct{}))
	}
	for i, s := range r.stages {
		s.single = (int(r.number%uint64(len(r.servers))) + i) % len(r.servers)
		for k, instance := range r.servers {
			s.at = append(s.at, plan.Receiver{Instance: instance, Stage: fmt.Sprintf("%s.%d.%d", r.id, i, k)})
		}
	}
	for _, s := range r.stages {
		// A bucket goes to a single receiver, which rules out splitting its heavy keys.
		splitsKeys := slices.ContainsFunc(plan.Ports(s.root), func(p *plan.Redistribute) bool { return p.Heavy != nil })
		if splitsKeys || !r.partitionByBucket(s) {
			s.split = r.split(ctx, s)
		}
	}
	for _, s := range r.scans {
		switch {
		case s.to == nil:
		case s.to.stage == nil:
			// Route a scan that produces a join's build side to match the servers of the probe side.
			// r.scans lists probe sides first, so their assignments are already final.
			s.followProbeSide()
		case s.to.by.Mode == plan.Local:
			for _, asg := range s.parts {
				s.receivers = append(s.receivers, slices.Index(r.servers, asg.Instance))
			}
		}
	}
	if err := r.acquireSlots(ctx); err != nil {
		return err
	}
	defer r.releaseSlots()
	r.ctx, r.cancel = withCancel(ctx)
	defer r.cancel()
	r.memory.account = ctx.Memory
	defer r.memory.close()
	r.begin()
	r.wg.Wait()
	switch { // no lock is needed, because all goroutines have exited
	case r.err != nil:
		return r.err
	case r.exchangeErr != nil:
		return r.exchangeErr
	}
	return r.flushBuffered()
}

// maxFragmentsPerUser limits the stages and scans of exchanges that a broker runs for one user on each server. One statement
// can have hundreds, and thousands keep a server from answering other users and pings.
const maxFragmentsPerUser = 512

// acquireSlots waits until the attempt fits into maxFragmentsPerUser. The attempt keeps its slots only until its first
// output. Until then it depends on servers alone. Afterwards, it may wait for a client or an operator that in turn waits for slots.
func (r *gatherRun) acquireSlots(ctx *fn.Context) (err error) {
	start := time.Now()
	r.releaseSlots, err = r.r.s.fragmentSlots.Acquire(ctx, ctx.User, len(r.stages)+len(r.scans))
	r.queued = time.Since(start)
	return err
}

// addIdleServers adds servers that scan nothing, until the largest exchange has the receivers that it can use. They
// are healthy servers of the same tables, so a query stays within its tenants. Queries take turns among them.
func (r *gatherRun) addIdleServers() {
	wanted := 0
	for _, s := range r.stages {
		for _, p := range plan.Ports(s.root) {
			wanted = max(wanted, p.Receivers)
		}
	}
	if wanted <= len(r.servers) {
		return
	}
	var tables []uint32
	for _, s := range r.scans {
		if len(s.parts) > 0 {
			tables = append(tables, s.run.leaf.Table.ID)
		}
	}
	health := r.r.s.fleet.Health()
	idle := slices.DeleteFunc(r.r.s.router.Servers(r.st, tables), func(id string) bool {
		return slices.Contains(r.servers, id) || slices.Contains(r.avoid, id) || health.Of(r.st.Instances[id]) != routing.Good
	})
	for i := range min(wanted-len(r.servers), len(idle)) {
		r.servers = append(r.servers, idle[(r.number+uint64(i))%uint64(len(idle))])
	}
}

// mattersWithoutInput reports whether the stage may return a row or an error even without input. A grouping set
// without keys and plan.SplitSets return a row, and gap filling checks its arguments.
func (s *stage) mattersWithoutInput() bool {
	return slices.ContainsFunc(plan.Operators(s.root), func(n plan.Node) bool {
		switch n := n.(type) {
		case *plan.Aggregate:
			return n.GroupingSets != nil
		case *plan.DivideStates:
			return n.Step == plan.SplitSets
		case *plan.GapFill:
			return true
		}
		return false
	})
}

// anyServer returns the healthiest server on which no earlier attempt has failed.
func (r *gatherRun) anyServer() (best string) {
	health := r.r.s.fleet.Health()
	for _, id := range slices.Sorted(maps.Keys(r.st.Instances)) {
		inst := r.st.Instances[id]
		if inst.Role == pb.Role_ROLE_SERVER && !slices.Contains(r.avoid, id) && health.Of(inst) > health.Of(r.st.Instances[best]) {
			best = id
		}
	}
	return best
}

// stage adds the stage that computes root, and recursively the stages and scans that feed it. to
// receives its output, and is empty for the top stage.
func (r *gatherRun) stage(ctx *fn.Context, resolved plan.Resolved, root plan.Node, to ...*target) error {
	if i := slices.IndexFunc(r.stages, func(s *stage) bool { return s.root == root }); i >= 0 {
		r.stages[i].to = append(r.stages[i].to, to...)
		return nil
	}
	s := &stage{root: root, resolved: cmp.Or(resolved.Stages[root], root), to: to}
	r.stages = append(r.stages, s)
	for _, p := range plan.Ports(root) {
		var err error
		to := &target{stage: s, by: p}
		switch in := p.Input.(type) {
		case *plan.Leaf:
			err = r.leaf(ctx, resolved, resolved.Leaves[in], pushdownOf(resolved, root, p), to)
		case *plan.Scatter:
			r.scattered = append(r.scattered, &scattered{parts: resolved.Scatters[in], to: to})
		default:
			err = r.stage(ctx, resolved, p.Source(), to)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// pushdownOf returns the pushdown for the leaf below a port of a stage, or nil if it must send partial states.
func pushdownOf(resolved plan.Resolved, root plan.Node, p *plan.Redistribute) *plan.GroupPushdown {
	for _, n := range plan.Operators(root) {
		if m, ok := n.(*plan.MergeAgg); ok && m.Input == p && p.FinalPort > 0 && !resolved.StatesOnly {
			return &m.Pushdown
		}
	}
	return nil
}

// launch is a fragment that is ready to be started. Its run function calls began as soon as the
// fragment can receive rows.
type launch struct {
	depth  int
	result bool // the fragment sends rows to the broker
	run    func(began func())
}

// begin starts the fragments level by level, and waits for the receivers to be ready before it
// starts their senders. A sender that could not find its receiver would assume that the receiver
// had already finished.
func (r *gatherRun) begin() {
	list := r.launches()
	slices.SortStableFunc(list, func(a, b launch) int { return cmp.Compare(a.depth, b.depth) })
	var ready, top, work sync.WaitGroup
	safego.Daemon(&r.wg, r.watch)
	for i, l := range list {
		if i > 0 && l.depth > list[i-1].depth {
			ready.Wait()
		}
		ready.Add(1)
		work.Add(1)
		if l.result {
			top.Add(1)
		}
		began := sync.OnceFunc(ready.Done)
		safego.Go(&r.wg, func() error { l.run(began); return nil }, func(err error) {
			if err != nil {
				r.fail("", err, false)
			}
			began()
			if l.result {
				top.Done()
			}
			work.Done()
		})
	}
	safego.Daemon(&r.wg, func() {
		top.Wait()
		r.finish(&work)
	})
}

// launches lists the plan fragments to start: one per server for each exchange stage, one per
// assignment for each table scan, and one for all parts of a plan.Scatter.
func (r *gatherRun) launches() (list []launch) {
	for _, s := range r.stages {
		for k := range s.at {
			list = append(list, launch{s.depth(), len(s.to) == 0, func(began func()) { r.runStage(s, k, began) }})
		}
	}
	for _, s := range r.scans {
		depth := s.to.depth()
		if len(s.inputs) == 0 {
			depth = math.MaxInt // a scan that receives no build sides is only a sender, so it starts last
		}
		for i := range s.parts {
			list = append(list, launch{depth, s.to == nil, func(began func()) { r.runScan(s, i, began) }})
		}
	}
	for _, s := range r.scattered {
		list = append(list, launch{math.MaxInt, false, func(func()) { r.runScattered(s) }})
	}
	return list
}

// depth returns the largest number of exchanges between the stage and the root stage.
func (s *stage) depth() int {
	if s.level == 0 {
		for _, t := range s.to {
			s.level = max(s.level, t.depth())
		}
	}
	return s.level
}

// statsGracePeriod is how long the remaining fragments may take to report statistics after the
// result is complete.
const statsGracePeriod = 100 * time.Millisecond

// finish waits for the remaining fragments, and cancels them after statsGracePeriod.
func (r *gatherRun) finish(work *sync.WaitGroup) {
	r.mu.Lock()
	r.complete = r.err == nil && r.exchangeErr == nil
	r.mu.Unlock()
	timer := time.AfterFunc(statsGracePeriod, r.cancel)
	defer timer.Stop()
	work.Wait()
	r.cancel()
}

// runStage runs a stage on r.servers[server]. The server signals readiness with an empty first batch.
func (r *gatherRun) runStage(s *stage, server int, ready func()) {
	st, err := r.execute(r.servers[server], r.fragment(s, server), func(b *column.Batch) error {
		if len(b.Cols) == 0 {
			ready()
			return nil
		}
		if err := r.awaitTurn(server); err != nil {
			return err
		}
		return r.put(b, false)
	})
	if err != nil {
		return
	}
	r.mergeOperatorStats(s, st.Operators)
	if r.ordered && s == r.stages[0] {
		close(r.delivered[server])
	}
}

// awaitTurn waits, if the result is ordered, until all earlier servers have delivered their rows. That
// holds up no other fragment, because a sort has read all its input before it returns a row.
func (r *gatherRun) awaitTurn(server int) error {
	for i := 0; r.ordered && i < server; i++ {
		select {
		case <-r.delivered[i]:
		case <-r.ctx.Done():
			return r.ctx.Err()
		}
	}
	return nil
}

// fragment returns the fragment of a stage for one of its receivers.
func (r *gatherRun) fragment(s *stage, receiver int) *plan.Fragment {
	f := r.r.baseFragment(r.ctx, r.st)
	f.Stage = &plan.Stage{ID: s.at[receiver].Stage, Root: s.resolved}
	var finalSenders []int
	for _, p := range plan.Ports(s.root) {
		if p.FinalPort > 0 {
			finalSenders = append(finalSenders, r.senders(receiver, func(t *target) bool { return t.stage == s && t.by == p && t.finalized }))
		}
		senders := len(r.servers)
		switch p.Input.(type) {
		case *plan.Leaf, *plan.Scatter:
			senders = r.senders(receiver, func(t *target) bool { return t.stage == s && t.by == p && !t.finalized })
		default:
			if p.Mode == plan.Local {
				senders = 1
			}
		}
		if p.Mode == plan.Single && receiver != s.single {
			senders = 0
		}
		f.Stage.Senders = append(f.Stage.Senders, senders)
	}
	f.Stage.Senders = append(f.Stage.Senders, finalSenders...)
	for _, t := range s.to {
		send := t.send(r.ctx)
		switch {
		case t.by != nil && t.by.Mode == plan.Local:
			send.To = send.To[receiver : receiver+1]
		case len(send.To) == 0:
			// No bucket of the probe side is read. An unknown receiver counts as finished.
			send = &plan.Send{To: []plan.Receiver{{Instance: r.servers[receiver]}}}
		}
		f.Sends = append(f.Sends, send)
	}
	return f
}

// execute runs a fragment on a server. Its error ends the attempt.
func (r *gatherRun) execute(instance string, f *plan.Fragment, emit func(*column.Batch) error) (st stats.Leaf, err error) {
	peer := r.r.s.fleet.Peer(instance)
	peer.Begin()
	srv, err := r.r.s.servers.Server(r.st, instance)
	if err == nil {
		st, err = r.r.execute(r.ctx, srv, f, emit)
	}
	exchangeErr := isExchangeError(err)
	if err != nil && r.ctx.Err() == nil && !exchangeErr {
		err = wrapServerError(r.ctx, instance, err)
	}
	if err != nil && r.ctx.Err() == nil && !exchangeErr && (isOutage(err) || isReplicaSpecific(err)) {
		peer.Failed(err, sqlerr.Code(err) == sqlerr.ConnectionFailure)
	} else {
		peer.Released()
	}
	if err != nil {
		r.fail(instance, err, exchangeErr)
	}
	return st, err
}

// rootCauseWait is how long the broker waits, after a connection between two servers has failed,
// for the other server to report the root cause.
const rootCauseWait = time.Second

// fail records an error and cancels the attempt. The first error wins. The exception is a broken
// connection between two servers (exchangeErr), which is usually only a symptom, and is reported
// only if no other error arrives within rootCauseWait.
func (r *gatherRun) fail(instance string, err error, exchangeErr bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ended := r.ctx.Err() != nil
	switch {
	case r.err != nil || r.complete || ended && r.exchangeErr != nil:
	case !exchangeErr || ended:
		r.err, r.failed = err, instance
		r.cancel()
	case r.exchangeErr == nil:
		r.exchangeErr, r.failed = err, instance
		time.AfterFunc(rootCauseWait, r.cancel)
	}
}

// These timeouts limit how long a server may miss pings before the attempt fails. The sole replica
// of a segment gets longer, because it may only be overloaded and a retry has no other server to
// use.
const (
	replicaSilenceTimeout     = time.Second
	soleReplicaSilenceTimeout = 10 * time.Second
)

// watch fails the attempt if one of its servers stops responding to pings.
func (r *gatherRun) watch() {
	silent := map[string]time.Time{}
	for retry.Sleep(r.ctx, 2*peers.PingAfter) {
		for _, instance := range r.servers {
			if r.r.s.fleet.Peer(instance).Alive(r.ctx) {
				delete(silent, instance)
				continue
			}
			since, known := silent[instance]
			if !known {
				silent[instance] = time.Now()
			} else if time.Since(since) >= r.silenceTimeout(instance) {
				r.fail(instance, sqlerr.New(sqlerr.IOError, "server %s is not responding", instance), false)
				return
			}
		}
	}
}

func (r *gatherRun) silenceTimeout(instance string) time.Duration {
	for _, s := range r.scans {
		if slices.ContainsFunc(s.parts, func(asg routing.Assignment) bool { return asg.Instance == instance && !asg.Replicated }) {
			return soleReplicaSilenceTimeout
		}
	}
	return replicaSilenceTimeout
}

// put buffers a result batch so that the attempt can be retried. Above bufferLimit, or if the statement is
// short of memory, it switches to streaming.
func (r *gatherRun) put(b *column.Batch, finished bool) error {
	r.out.Lock()
	defer r.out.Unlock()
	if r.streaming {
		return r.resumer.put(b, finished)
	}
	entry, fits := r.memory.reserve(b, finished)
	r.buffered = append(r.buffered, entry)
	r.bytes += column.MemoryBytes(b.Cols)
	if fits && r.bytes <= r.bufferLimit() {
		return nil
	}
	return r.flushBuffered()
}

// bufferLimit returns how many bytes of the result may be buffered.
func (r *gatherRun) bufferLimit() int64 {
	if r.scans[0].to == nil {
		return r.scans[0].run.bufferLimit()
	}
	return plan.MaxBufferedRowBytes
}

// flushBuffered emits the buffered batches. The caller holds r.out, unless all goroutines have
// exited.
func (r *gatherRun) flushBuffered() error {
	r.releaseSlots()
	held := r.buffered
	r.streaming, r.buffered = true, nil
	return r.memory.drain(held, r.resumer.put)
}

func (r *gatherRun) emitted() bool {
	r.out.Lock()
	defer r.out.Unlock()
	return r.streaming
}
