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
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/stats"
)

// gatherRun is one attempt at something for which servers send each other rows: a Gather, or a leaf
// that is joined with others. Each stage of a Gather, which is what lies between exchanges, runs on
// all servers that read a table for it. Who gets rows begins before those who send them, so that a
// receiver that a sender does not find is over.
type gatherRun struct {
	r    *runner
	st   *clusterview.State
	id   string
	emit func(b *column.Batch, finished bool) error
	// done is told what the operators did, all servers together; nil: nobody asks.
	done func(n plan.Node, s rel.Stats)

	stages  []*stage // the first one gives the result; none: the first leaf does
	scans   []*scan
	servers []string

	ctx    *fn.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu     sync.Mutex // guards the fields below, and what stages and scans were told
	err    error      // the reason for the end
	late   error      // one that another server may know more about
	over   bool       // the result is there
	atWork []string   // instances that read leaves

	out   sync.Mutex // guards the fields below, serialises emit
	held  []piece
	bytes int64
	open  bool // rows are given on
}

// stage is what servers compute of rows that they are sent.
type stage struct {
	root    plan.Node
	to      *stage             // nil: the broker
	by      *plan.Redistribute // says how the rows are sent to to
	senders []int              // by port; 0 for another stage until servers are known
	at      []plan.Receiver
	split   *plan.Split      // see plan.Send
	told    []stats.Operator // all servers together
}

// run does what was prepared.
func (x *gatherRun) run(ctx *fn.Context) error {
	if len(x.servers) == 0 {
		return nil // no segment, no row
	}
	slices.Sort(x.servers)
	for i, s := range x.stages {
		for k, instance := range x.servers {
			s.at = append(s.at, plan.Receiver{Instance: instance, Stage: fmt.Sprintf("%s.%d.%d", x.id, i, k)})
		}
	}
	for _, s := range x.stages {
		s.split = x.split(s)
	}
	x.ctx, x.cancel = within(ctx)
	defer x.cancel()
	x.begin()
	x.wg.Wait()
	switch { // nothing else runs any more
	case x.err != nil:
		return x.err
	case x.late != nil:
		return x.late
	}
	return x.release()
}

// stage finds the stages below a Gather or Redistribute, and the segments of their leaves.
func (x *gatherRun) stage(ctx *fn.Context, g *rel.Gathering, root plan.Node, to *stage, by *plan.Redistribute) error {
	s := &stage{root: root, to: to, by: by}
	x.stages = append(x.stages, s)
	for _, p := range plan.Ports(root) {
		s.senders = append(s.senders, 0)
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

// launch is a fragment that is to begin; began tells that it takes rows.
type launch struct {
	depth  int
	result bool // it gives a part of the result
	run    func(began func())
}

// begin starts the fragments: who gets rows before those who send them, for one that has nothing to
// wait for is done at once.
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

// launches lists the fragments of all stages and leaves.
func (x *gatherRun) launches() (list []launch) {
	for i, s := range x.stages {
		f := x.fragment(s)
		for _, at := range s.at {
			list = append(list, launch{s.depth(), i == 0, func(began func()) {
				own := *f
				own.Stage = &plan.Stage{ID: at.Stage, Root: s.root, Senders: f.Stage.Senders}
				x.compute(s, at.Instance, &own, began)
			}})
		}
	}
	for _, s := range x.scans {
		depth := s.depth()
		if len(s.inputs) == 0 {
			depth = math.MaxInt // nobody waits for it to begin
		}
		for i := range s.parts {
			list = append(list, launch{depth, s.to == nil, func(began func()) { x.read(s, i, began) }})
		}
	}
	return list
}

// depth is how often rows are sent on from a stage to the broker.
func (s *stage) depth() int {
	if s.to == nil {
		return 0
	}
	return s.to.depth() + 1
}

// restTime is how long servers have to tell what they did once nobody wants more of them.
const restTime = 100 * time.Millisecond

// finish ends what still runs when the result is there.
func (x *gatherRun) finish(work *sync.WaitGroup) {
	x.mu.Lock()
	x.over = x.err == nil && x.late == nil
	x.mu.Unlock()
	timer := time.AfterFunc(restTime, x.cancel)
	defer timer.Stop()
	work.Wait()
	x.cancel()
}

// compute runs a stage on a server, which is ready with its first, empty batch.
func (x *gatherRun) compute(s *stage, instance string, f *plan.Fragment, ready func()) {
	st, err := x.execute(instance, f, func(b *column.Batch) error {
		if len(b.Cols) == 0 {
			ready()
			return nil
		}
		return x.put(b, false)
	})
	if err == nil {
		x.told(s, st.Operators)
	}
}

// fragment returns what all servers of a stage have in common.
func (x *gatherRun) fragment(s *stage) *plan.Fragment {
	f := x.r.surroundings(x.ctx, x.st)
	senders := slices.Clone(s.senders)
	for i, p := range plan.Ports(s.root) {
		if _, ok := p.Input.(*plan.Leaf); !ok {
			senders[i] = len(x.servers)
		}
	}
	f.Stage = &plan.Stage{Senders: senders}
	if s.to != nil {
		f.Send = s.to.send(s.by)
	}
	return f
}

// send says how rows are sent to a port of the stage.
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
	about := broken(err)
	if err != nil && x.ctx.Err() == nil && !about {
		err = named(x.ctx, instance, err)
	}
	if err != nil && x.ctx.Err() == nil && !about && (isOutage(err) || isLocal(err)) {
		peer.Failed(err, sqlerr.Code(err) == sqlerr.ConnectionFailure)
	} else {
		peer.Left()
	}
	if err != nil {
		x.fail(err, about)
	}
	return st, err
}

// betterTime is how long an error about another server waits for what that one says.
const betterTime = time.Second

// fail ends the attempt. Of several errors the first counts, but one about the connection
// between two servers only if there is no other.
func (x *gatherRun) fail(err error, about bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	ended := x.ctx.Err() != nil
	switch {
	case x.err != nil || x.over || ended && x.late != nil:
	case !about || ended:
		x.err = err
		x.cancel()
	case x.late == nil:
		x.late = err
		time.AfterFunc(betterTime, x.cancel)
	}
}

// A server that answers no pings for so long is given up: soon if others have its segments,
// and late if it is the only one and may merely be overrun.
const (
	silentTime = time.Second
	aloneTime  = 10 * time.Second
)

// watch ends the attempt when one of its servers does not answer any more.
func (x *gatherRun) watch() {
	silent := map[string]time.Time{}
	for {
		select {
		case <-x.ctx.Done():
			return
		case <-time.After(2 * peers.PingAfter):
		}
		for _, instance := range x.servers {
			if x.r.s.fleet.Peer(instance).Alive(x.ctx) {
				delete(silent, instance)
				continue
			}
			since, known := silent[instance]
			if !known {
				silent[instance] = time.Now()
			} else if time.Since(since) >= x.patienceWith(instance) {
				x.fail(sqlerr.New(sqlerr.IOError, "server %s is not responding", instance), false)
				return
			}
		}
	}
}

func (x *gatherRun) patienceWith(instance string) time.Duration {
	for _, s := range x.scans {
		if slices.ContainsFunc(s.parts, func(p routing.Assignment) bool { return p.Instance == instance && !p.Spare }) {
			return aloneTime
		}
	}
	return silentTime
}

// put takes a batch of the result. So that an attempt can be repeated, it is held back
// until all is there or too much.
func (x *gatherRun) put(b *column.Batch, finished bool) error {
	x.out.Lock()
	defer x.out.Unlock()
	if x.open {
		return x.emit(b, finished)
	}
	x.held = append(x.held, piece{b, finished})
	for _, v := range b.Cols {
		x.bytes += v.MemoryBytes()
	}
	if x.bytes <= x.mayHold() {
		return nil
	}
	return x.release()
}

// mayHold is how much of the result may be held back.
func (x *gatherRun) mayHold() int64 {
	if len(x.stages) == 0 {
		return x.scans[0].run.mayHold()
	}
	return heldRows
}

// release gives on what was held back; out is held, or nothing runs.
func (x *gatherRun) release() error {
	held := x.held
	x.open, x.held = true, nil
	for _, p := range held {
		if err := x.emit(p.batch, p.finished); err != nil {
			return err
		}
	}
	return nil
}

func (x *gatherRun) given() bool {
	x.out.Lock()
	defer x.out.Unlock()
	return x.open
}
