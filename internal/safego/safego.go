// Package safego starts goroutines whose panics do not terminate the process.
//
// Go has no way to catch the panic of another goroutine, so a bug that one query or one record
// triggers would stop every table of the process. All goroutines in broker, ingest, query, segment,
// server and controller (except for Raft) therefore start here, and a test in internal/importrules
// enforces that.
//
// A recovered panic becomes an error with SQLSTATE XX000 and a random id. The panic's value and
// stack are logged under that id. Stack overflows and out-of-memory conditions are not panics:
// recursion needs a depth limit, and large allocations need a memory reservation.
package safego

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// LogMessage is the message with which a recovered panic is logged. Tests of whole processes search for it.
const LogMessage = "recovered from a panic"

// Call runs f on the calling goroutine. It returns the error of f, or its panic as an error.
func Call(f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = sqlerr.Panic(p)
			if cause := sqlerr.Cause(err); cause != "" { // sqlerr.Abort is an ordinary error
				slog.Error(LogMessage, "err", err, "cause", cause)
			}
		}
	}()
	return f()
}

// Go runs work in a new goroutine and then passes its error or panic to done, on the same
// goroutine. done is called exactly once, also with a nil error, so it is the place to wake the
// goroutines that wait for the result. done must not panic. If wg is not nil, it counts the
// goroutine until done has returned.
func Go(wg *sync.WaitGroup, work func() error, done func(error)) {
	Daemon(wg, func() { done(Call(work)) })
}

// BestEffort starts a goroutine for work that has no error to report, such as a prefetch or a
// cleanup request. A panic is only logged.
func BestEffort(wg *sync.WaitGroup, work func()) {
	Go(wg, func() error { work(); return nil }, func(error) {})
}

// Daemon runs f in a new goroutine without recovering from panics. It is for goroutines that the
// process cannot do without, such as the heartbeat loop, and for those that only coordinate others.
// f must use Call for any work on behalf of a query or a table. wg may be nil.
func Daemon(wg *sync.WaitGroup, f func()) {
	if wg == nil {
		go f()
		return
	}
	wg.Go(f)
}

// restartDelay keeps a loop that always panics from filling the log.
const restartDelay = 5 * time.Second

// Supervise runs loop in a new goroutine, and starts it again after each panic until ctx is done.
// loop must release its locks and stop its own goroutines in deferred calls.
func Supervise(ctx context.Context, wg *sync.WaitGroup, loop func(context.Context)) {
	Daemon(wg, func() {
		for {
			if err := Call(func() error { loop(ctx); return nil }); err == nil || !retry.Sleep(ctx, restartDelay) {
				return
			}
		}
	})
}

// Group runs functions concurrently and collects the first error or panic. The zero value is
// ready to use. It has the semantics of errgroup.Group.
type Group struct {
	group  errgroup.Group
	once   sync.Once
	err    error
	cancel context.CancelCauseFunc
}

// NewGroup returns a group and a context that is canceled when a function of the group fails or
// when Wait returns. The context's cause is the first error.
func NewGroup(ctx context.Context) (*Group, context.Context) {
	ctx, cancel := context.WithCancelCause(ctx)
	return &Group{cancel: cancel}, ctx
}

// SetLimit makes Start block while n functions are running. It must be called before Start.
func (g *Group) SetLimit(n int) { g.group.SetLimit(n) }

// Start runs f in a new goroutine.
func (g *Group) Start(f func() error) {
	g.group.Go(func() error {
		g.Run(f)
		return nil
	})
}

// Run runs f on the calling goroutine, as a member of the group.
func (g *Group) Run(f func() error) {
	if err := Call(f); err != nil {
		g.finish(err)
	}
}

// Wait waits for the functions that were started and returns the first error.
func (g *Group) Wait() error {
	g.finish(g.group.Wait())
	return g.err
}

func (g *Group) finish(err error) {
	g.once.Do(func() {
		if g.err = err; g.cancel != nil {
			g.cancel(err)
		}
	})
}
