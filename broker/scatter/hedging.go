package scatter

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/peers"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// attemptResult is the outcome of a possibly hedged request for one server's assigned segments.
type attemptResult struct {
	err error
	// retryable is true if no rows were emitted and a retry may succeed.
	retryable bool
	tried     []string // servers that failed
}

// sendHedged sends the request for the segments in asg to their assigned server. If the server is
// unusually slow or misses a ping, the request is also sent to other replicas, and the first
// complete response wins.
func (l *leafRun) sendHedged(ctx *fn.Context, st *clusterview.State, asg *routing.Assignment, pushdown *plan.GroupPushdown, tried []string) attemptResult {
	rb := &responseBuffer{l: l, memory: &bufferMemory{account: ctx.Memory}}
	defer rb.memory.close()
	if !asg.Replicated {
		return l.runPrimary(ctx, st, asg, pushdown, rb)
	}
	fctx, cancel := withCancel(ctx)
	defer cancel()
	r := &hedgeRace{memory: rb.memory, done: make(chan struct{}), first: cancel}
	rb.race = r
	hedgeDelay := l.r.s.fleet.HedgeDelay(l.kind(asg))
	parent := ctx.Context
	timer := time.AfterFunc(min(hedgeDelay, peers.PingAfter), func() {
		defer close(r.done)
		hedgeCtx := *fctx // copy fctx, because the caller may have modified *ctx before the timer fires
		hedgeCtx.Context = parent
		err := safego.Call(func() error {
			l.runHedge(&hedgeCtx, asg, pushdown, tried, r, hedgeDelay)
			return nil
		})
		if err != nil {
			r.err, r.retryable = err, false
		}
	})
	a := l.runPrimary(fctx, st, asg, pushdown, rb)
	if timer.Stop() || !r.leave(rb, a.err != nil && a.retryable) {
		return a
	}
	<-r.done
	return attemptResult{err: r.err, retryable: r.retryable, tried: append(a.tried, r.tried...)}
}

// withCancel returns a cancelable copy of ctx.
func withCancel(ctx *fn.Context) (*fn.Context, context.CancelFunc) {
	own := *ctx
	inner, cancel := context.WithCancel(ctx.Context)
	own.Context = inner
	return &own, cancel
}

func (l *leafRun) kind(asg *routing.Assignment) peers.Kind {
	return peers.KindOf(l.leaf.Table.ID, asg.Rows, l.leaf.Aggregate)
}

// runPrimary sends the original request, as opposed to the hedged one, to the assigned server.
func (l *leafRun) runPrimary(ctx *fn.Context, st *clusterview.State, asg *routing.Assignment, pushdown *plan.GroupPushdown, rb *responseBuffer) attemptResult {
	err, again := l.try(ctx, st, asg, pushdown, rb)
	if err == nil {
		err = rb.finish()
	} else {
		rb.fail()
	}
	if err == nil {
		return attemptResult{}
	}
	return attemptResult{err, again, []string{asg.Instance}}
}

// runHedge waits until the original request is overdue, and then requests the same segments from
// other replicas.
func (l *leafRun) runHedge(ctx *fn.Context, asg *routing.Assignment, pushdown *plan.GroupPushdown, tried []string, r *hedgeRace, hedgeDelay time.Duration) {
	fctx, cancel := withCancel(ctx)
	defer cancel()
	if !r.watch(cancel) {
		return
	}
	why, ok := l.overdue(fctx, asg.Instance, hedgeDelay)
	if !ok {
		return
	}
	avoid := append(slices.Clip(tried), asg.Instance)
	st := l.r.s.view.State()
	parts, missing, gone := l.place(ctx, st, *asg, avoid)
	_, stuck := untried(parts, avoid)
	if gone || len(missing)+len(stuck) > 0 || l.anyUnfit(st, parts, why) || !r.enter() {
		return
	}
	l.r.s.fleet.RecordRetry(why)
	rb := &responseBuffer{l: l, memory: r.memory, race: r, why: fmt.Sprintf("%s is %s", asg.Instance, why)}
	if r.err, r.retryable = l.tryAll(fctx, st, parts, pushdown, rb); r.err == nil {
		r.err = rb.finish()
	}
	if r.err == nil {
		l.r.s.fleet.RecordHedgeWin()
		return
	}
	rb.fail()
	for i := range parts {
		r.tried = append(r.tried, parts[i].Instance)
	}
}

// overdue waits until a hedge is justified: the server misses a ping, or the hedge delay has passed
// and the budget allows a hedge. It returns false if ctx is done first.
func (l *leafRun) overdue(ctx context.Context, instance string, hedgeDelay time.Duration) (peers.Reason, bool) {
	f := l.r.s.fleet
	peer := f.Peer(instance)
	for waited := min(hedgeDelay, peers.PingAfter); ctx.Err() == nil; {
		if waited >= hedgeDelay && hedgeDelay <= peers.MaxHedge && f.Hedge() {
			peer.StartProbe() // check whether the server is down rather than just slow
			return peers.WhileSlow, true
		}
		if !peer.Alive(ctx) {
			return peers.WhileSilent, true
		}
		pause := 2 * peers.PingAfter
		if waited < hedgeDelay {
			pause = min(pause, hedgeDelay-waited)
		}
		retry.Sleep(ctx, pause)
		waited += pause
	}
	return 0, false
}

// anyUnfit reports whether a hedge would go to a silent server, or would trade a slow result for a stale one.
func (l *leafRun) anyUnfit(st *clusterview.State, parts []routing.Assignment, why peers.Reason) bool {
	h := l.r.s.fleet.Health()
	return slices.ContainsFunc(parts, func(asg routing.Assignment) bool {
		lags := func(name string) bool {
			return h.OfReplica(st.Instances[asg.Instance], st.Segment(l.leaf.Table.ID, name)) <= routing.Lagging
		}
		return h.Rank(asg.Instance) == routing.Silent || why == peers.WhileSlow && slices.ContainsFunc(asg.Consuming, lags)
	})
}

// tryAll sends the requests in parts concurrently, as a single attempt that fails if any request
// fails. again reports whether the attempt can be retried.
func (l *leafRun) tryAll(
	ctx *fn.Context, st *clusterview.State, parts []routing.Assignment, pushdown *plan.GroupPushdown, rb *responseBuffer,
) (err error, again bool) {
	if len(parts) == 1 {
		return l.try(ctx, st, &parts[0], pushdown, rb)
	}
	fctx, cancel := withCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	var once sync.Once
	for i := range parts {
		var retryable bool
		safego.Go(&wg, func() (e error) {
			e, retryable = l.try(fctx, st, &parts[i], nil, rb)
			return e
		}, func(e error) {
			if e != nil {
				once.Do(func() { err, again = e, retryable })
				cancel()
			}
		})
	}
	wg.Wait()
	return err, again
}

// try sends one request and records the outcome in the server's health.
func (l *leafRun) try(
	ctx *fn.Context, st *clusterview.State, asg *routing.Assignment, pushdown *plan.GroupPushdown, rb *responseBuffer,
) (err error, retryable bool) {
	l.begin(asg.Instance)
	defer l.end(asg.Instance)
	peer := l.r.s.fleet.Peer(asg.Instance)
	start := peer.Begin()
	var emitErr error // an error from the consumer of the rows, as opposed to the server
	srv, err := l.r.s.servers.Server(st, asg.Instance)
	f := l.fragment(ctx, st, asg, pushdown)
	var shared int
	f.ReadWatermarks, shared = l.marks(st, asg)
	f.OnStart = rb.start
	var cost stats.Leaf
	if err == nil {
		cost, err = l.r.execute(ctx, srv, f, func(b *column.Batch) error {
			emitErr = rb.put(b, pushdown != nil)
			return emitErr
		})
	}
	switch {
	case err == nil:
		peer.Succeeded(l.kind(asg), start)
		a := reply{instance: asg.Instance, stats: cost, marks: f.ReadWatermarks, shared: shared}
		if l.r.opt.Trace {
			a.choice = l.choice(st, asg, rb.why)
		}
		rb.addReply(a)
		return nil, false
	case rb.lostRace():
		peer.LostRace(l.kind(asg), start)
		return errLostRace, false
	case ctx.Err() != nil || timedOut(ctx, err):
		peer.Released()
		return l.interrupted(ctx, err), false
	case emitErr != nil:
		peer.Released()
		return emitErr, false
	}
	err = wrapServerError(ctx, asg.Instance, err)
	retryable = isOutage(err) || isReplicaSpecific(err)
	if retryable {
		peer.Failed(err, sqlerr.Code(err) == sqlerr.ConnectionFailure)
	} else {
		peer.Released()
	}
	if retryable && rb.emitted() {
		l.brokeOff.Store(true)
		return err, false
	}
	return err, retryable
}

// choice describes for EXPLAIN ANALYZE why a server was chosen: the reason for a hedge, or the
// health of the other replicas.
func (l *leafRun) choice(st *clusterview.State, asg *routing.Assignment, why string) string {
	if why != "" {
		return "queried because " + why
	}
	h := l.r.s.fleet.Health()
	var others []string
	for _, name := range asg.Segments {
		seg := st.Segment(l.leaf.Table.ID, name)
		for _, inst := range clusterstate.Serving(seg) {
			if text := inst + " " + strings.ToLower(h.OfReplica(st.Instances[inst], seg).String()); inst != asg.Instance && !slices.Contains(others, text) {
				others = append(others, text)
			}
		}
	}
	if len(others) == 0 {
		return "no other replica"
	}
	slices.Sort(others)
	return "other replicas: " + abbreviate(others)
}
