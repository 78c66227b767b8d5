package scatter

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/broker/peers"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/clusterview"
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
	r    *runner
	st   *clusterview.State
	id   string
	emit func(b *column.Batch, finished bool) error
	// done, if not nil, receives each operator's statistics over all servers.
	done func(n plan.Node, s rel.Stats)

	// stages lists the exchange stages. stages[0] sends the result to the broker. If there are no
	// stages, the top table scan does.
	stages  []*stage
	scans   []*scan
	servers []string

	ctx    *fn.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu          sync.Mutex // guards the fields below and the statistics of stages and scans
	err         error      // first failure
	exchangeErr error      // a failed connection between servers; reported only if err stays nil
	complete    bool       // the result is complete
	scanning    []string   // instances with a running scan

	out       sync.Mutex // guards the fields below, serialises emit
	buffered  []bufferedBatch
	bytes     int64
	streaming bool // output has started, so no retry is possible
}

// stage is the part of a plan between exchanges.
type stage struct {
	root  plan.Node
	to    *stage             // the parent stage, which receives the output; nil if the broker does
	by    *plan.Redistribute // how rows are distributed to the parent stage
	at    []plan.Receiver
	split *plan.Split      // key ranges for range partitioning; nil for hash partitioning
	stats []stats.Operator // per-operator statistics, merged over all servers
}

// run executes the prepared stages and scans.
func (x *gatherRun) run(ctx *fn.Context) error {
	if len(x.servers) == 0 {
		return nil // no segments to read
	}
	slices.Sort(x.servers)
	for i, s := range x.stages {
		for k, instance := range x.servers {
			s.at = append(s.at, plan.Receiver{Instance: instance, Stage: fmt.Sprintf("%s.%d.%d", x.id, i, k)})
		}
	}
	for _, s := range x.stages {
		if !x.partitionByBucket(s) {
			s.split = x.split(s)
		}
	}
	for _, s := range x.scans {
		// Route each scan that produces a join's build side to match the servers of the probe side.
		// x.scans lists probe sides first, so their assignments are already final.
		if s.to != nil && s.to.stage == nil {
			s.followProbeSide()
		}
	}
	x.ctx, x.cancel = withCancel(ctx)
	defer x.cancel()
	x.begin()
	x.wg.Wait()
	switch { // no lock is needed, because all goroutines have exited
	case x.err != nil:
		return x.err
	case x.exchangeErr != nil:
		return x.exchangeErr
	}
	return x.flushBuffered()
}

// stage adds the stage that computes root, and recursively the stages and scans that feed it. The
// arguments "to" and "by" are the parent stage and the exchange that leads to it. Both are nil for
// the top stage.
func (x *gatherRun) stage(ctx *fn.Context, g *rel.Gathering, root plan.Node, to *stage, by *plan.Redistribute) error {
	s := &stage{root: root, to: to, by: by}
	x.stages = append(x.stages, s)
	for _, p := range plan.Ports(root) {
		var err error
		if leaf, ok := p.Input.(*plan.Leaf); ok {
			err = x.leaf(ctx, g.Leaves[leaf], nil, &target{stage: s, by: p})
		} else {
			err = x.stage(ctx, g, p.Input, s, p)
		}
		if err != nil {
			return err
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
func (x *gatherRun) begin() {
	list := x.launches()
	slices.SortStableFunc(list, func(a, b launch) int { return cmp.Compare(a.depth, b.depth) })
	var ready, top, work sync.WaitGroup
	safego.Daemon(&x.wg, x.watch)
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
		safego.Go(&x.wg, func() error { l.run(began); return nil }, func(err error) {
			if err != nil {
				x.fail(err, false)
			}
			began()
			if l.result {
				top.Done()
			}
			work.Done()
		})
	}
	safego.Daemon(&x.wg, func() {
		top.Wait()
		x.finish(&work)
	})
}

// launches lists the plan fragments to start: one per server for each exchange stage, and one per
// assignment for each table scan.
func (x *gatherRun) launches() (list []launch) {
	for i, s := range x.stages {
		for k, at := range s.at {
			list = append(list, launch{s.depth(), i == 0, func(began func()) { x.runStage(s, at.Instance, x.fragment(s, k), began) }})
		}
	}
	for _, s := range x.scans {
		depth := s.depth()
		if len(s.inputs) == 0 {
			depth = math.MaxInt // a scan that receives no build sides is only a sender, so it starts last
		}
		for i := range s.parts {
			list = append(list, launch{depth, s.to == nil, func(began func()) { x.runScan(s, i, began) }})
		}
	}
	return list
}

// depth returns the number of exchanges between the stage and the root stage.
func (s *stage) depth() int {
	if s.to == nil {
		return 0
	}
	return s.to.depth() + 1
}

// statsGracePeriod is how long the remaining fragments may take to report statistics after the
// result is complete.
const statsGracePeriod = 100 * time.Millisecond

// finish waits for the remaining fragments, and cancels them after statsGracePeriod.
func (x *gatherRun) finish(work *sync.WaitGroup) {
	x.mu.Lock()
	x.complete = x.err == nil && x.exchangeErr == nil
	x.mu.Unlock()
	timer := time.AfterFunc(statsGracePeriod, x.cancel)
	defer timer.Stop()
	work.Wait()
	x.cancel()
}

// runStage runs a stage on a server. The server signals readiness with an empty first batch.
func (x *gatherRun) runStage(s *stage, instance string, f *plan.Fragment, ready func()) {
	st, err := x.execute(instance, f, func(b *column.Batch) error {
		if len(b.Cols) == 0 {
			ready()
			return nil
		}
		return x.put(b, false)
	})
	if err == nil {
		x.mergeOperatorStats(s, st.Operators)
	}
}

// fragment returns the fragment of a stage for one of its receivers.
func (x *gatherRun) fragment(s *stage, receiver int) *plan.Fragment {
	f := x.r.baseFragment(x.ctx, x.st)
	f.Stage = &plan.Stage{ID: s.at[receiver].Stage, Root: s.root}
	for _, p := range plan.Ports(s.root) {
		senders := len(x.servers)
		if _, ok := p.Input.(*plan.Leaf); ok {
			senders = x.senders(receiver, func(t *target) bool { return t.stage == s && t.by == p })
		}
		f.Stage.Senders = append(f.Stage.Senders, senders)
	}
	if s.to != nil {
		f.Send = s.to.send(s.by)
	}
	return f
}

// send returns the plan.Send that instructs a producer to deliver its rows to this stage through
// the given exchange.
func (s *stage) send(by *plan.Redistribute) *plan.Send {
	return &plan.Send{Port: by.Port, Keys: by.Keys, To: s.at, Split: s.split}
}

// execute runs a fragment on a server. Its error ends the attempt.
func (x *gatherRun) execute(instance string, f *plan.Fragment, emit func(*column.Batch) error) (st stats.Leaf, err error) {
	peer := x.r.s.fleet.Peer(instance)
	peer.Begin()
	srv, err := x.r.s.servers.Server(x.st, instance)
	if err == nil {
		st, err = x.r.execute(x.ctx, srv, f, emit)
	}
	exchangeErr := isExchangeError(err)
	if err != nil && x.ctx.Err() == nil && !exchangeErr {
		err = wrapServerError(x.ctx, instance, err)
	}
	if err != nil && x.ctx.Err() == nil && !exchangeErr && (isOutage(err) || isReplicaSpecific(err)) {
		peer.Failed(err, sqlerr.Code(err) == sqlerr.ConnectionFailure)
	} else {
		peer.Released()
	}
	if err != nil {
		x.fail(err, exchangeErr)
	}
	return st, err
}

// rootCauseWait is how long the broker waits, after a connection between two servers has failed,
// for the other server to report the root cause.
const rootCauseWait = time.Second

// fail records an error and cancels the attempt. The first error wins. The exception is a broken
// connection between two servers (exchangeErr), which is usually only a symptom, and is reported
// only if no other error arrives within rootCauseWait.
func (x *gatherRun) fail(err error, exchangeErr bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	ended := x.ctx.Err() != nil
	switch {
	case x.err != nil || x.complete || ended && x.exchangeErr != nil:
	case !exchangeErr || ended:
		x.err = err
		x.cancel()
	case x.exchangeErr == nil:
		x.exchangeErr = err
		time.AfterFunc(rootCauseWait, x.cancel)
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
func (x *gatherRun) watch() {
	silent := map[string]time.Time{}
	for retry.Sleep(x.ctx, 2*peers.PingAfter) {
		for _, instance := range x.servers {
			if x.r.s.fleet.Peer(instance).Alive(x.ctx) {
				delete(silent, instance)
				continue
			}
			since, known := silent[instance]
			if !known {
				silent[instance] = time.Now()
			} else if time.Since(since) >= x.silenceTimeout(instance) {
				x.fail(sqlerr.New(sqlerr.IOError, "server %s is not responding", instance), false)
				return
			}
		}
	}
}

func (x *gatherRun) silenceTimeout(instance string) time.Duration {
	for _, s := range x.scans {
		if slices.ContainsFunc(s.parts, func(p routing.Assignment) bool { return p.Instance == instance && !p.Replicated }) {
			return soleReplicaSilenceTimeout
		}
	}
	return replicaSilenceTimeout
}

// put buffers a result batch so that the attempt can be retried. Above bufferLimit it switches to
// streaming.
func (x *gatherRun) put(b *column.Batch, finished bool) error {
	x.out.Lock()
	defer x.out.Unlock()
	if x.streaming {
		return x.emit(b, finished)
	}
	x.buffered = append(x.buffered, bufferedBatch{b, finished})
	x.bytes += column.MemoryBytes(b.Cols)
	if x.bytes <= x.bufferLimit() {
		return nil
	}
	return x.flushBuffered()
}

// bufferLimit returns how many bytes of the result may be buffered.
func (x *gatherRun) bufferLimit() int64 {
	if len(x.stages) == 0 {
		return x.scans[0].run.bufferLimit()
	}
	return maxBufferedRowBytes
}

// flushBuffered emits the buffered batches. The caller holds x.out, unless all goroutines have exited.
func (x *gatherRun) flushBuffered() error {
	held := x.buffered
	x.streaming, x.buffered = true, nil
	for _, p := range held {
		if err := x.emit(p.batch, p.finished); err != nil {
			return err
		}
	}
	return nil
}

func (x *gatherRun) emitted() bool {
	x.out.Lock()
	defer x.out.Unlock()
	return x.streaming
}
