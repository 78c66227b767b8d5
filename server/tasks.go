package server

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/segment"
)

// taskSet allows one background task per name, usually a segment's, at a time. It remembers
// failures for backoff and reporting. It is safe for concurrent use.
type taskSet struct {
	mu sync.Mutex
	m  map[string]*task
}

// task is a running or failed task. Success removes it.
type task struct {
	running bool
	fails   int
	retryAt time.Time
	err     error
}

func newTaskSet() *taskSet { return &taskSet{m: map[string]*task{}} }

// begin claims a name. It returns false if a task is running or backing off.
func (t *taskSet) begin(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	x := t.m[name]
	if x == nil {
		x = &task{}
		t.m[name] = x
	}
	if x.running || time.Now().Before(x.retryAt) {
		return false
	}
	x.running = true
	return true
}

// The backoff doubles from firstRetry to lastRetry, with jitter.
const (
	firstRetry = 250 * time.Millisecond
	lastRetry  = 15 * time.Second
)

func (t *taskSet) end(name string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		delete(t.m, name)
		return
	}
	x := t.m[name]
	pause := min(firstRetry<<min(x.fails, 10), lastRetry)
	x.running, x.err = false, err
	x.fails++
	x.retryAt = time.Now().Add(pause/2 + rand.N(pause))
}

// clear discards the failure and backoff of a task that is not running.
func (t *taskSet) clear(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if x := t.m[name]; x != nil && !x.running {
		delete(t.m, name)
	}
}

// failed reports whether the last attempt of a task failed.
func (t *taskSet) failed(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.m[name] != nil && t.m[name].err != nil
}

// clearStep discards a failure of the given step, which is no longer needed, and reports whether
// there was one.
func (t *taskSet) clearStep(name, step string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if x := t.m[name]; x == nil || x.running || stepOf(x.err) != step {
		return false
	}
	delete(t.m, name)
	return true
}

func (t *taskSet) busy(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.m[name] != nil && t.m[name].running
}

// failures returns the last error of each failed task that keep accepts, and discards the other
// failures.
func (t *taskSet) failures(keep func(name string) bool) map[string]error {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := map[string]error{}
	for name, x := range t.m {
		switch {
		case x.err == nil:
		case keep(name):
			out[name] = x.err
		case !x.running:
			delete(t.m, name)
		}
	}
	return out
}

// stepError is a failed step of a segment's work.
type stepError struct {
	step string
	err  error
}

func (e *stepError) Error() string { return e.step + ": " + e.err.Error() }

func (e *stepError) Unwrap() error { return e.err }

// stepOf returns the step that err is labeled with, or "task".
func stepOf(err error) string {
	var e *stepError
	if errors.As(err, &e) {
		return e.step
	}
	return "task"
}

// stepFailed labels err with a step. It returns nil and already labeled errors unchanged.
func stepFailed(step string, err error) error {
	if err == nil {
		return nil
	}
	var already *stepError
	if errors.As(err, &already) {
		return err
	}
	return &stepError{step, err}
}

// startTask runs f in the background, unless a task with that name is running or backing off.
// Success triggers a reconcile pass.
func (e *serverEnv) startTask(name string, f func(context.Context) error) {
	if !e.tasks.begin(name) {
		return
	}
	work := func() error { return segment.Guard(func() error { return f(e.ctx) }) }
	safego.Go(&e.WG, work, func(err error) {
		e.tasks.end(name, err)
		if e.ctx.Err() != nil {
			return
		}
		if err != nil {
			e.taskFailed(name, err)
			return
		}
		e.requestReconcile()
	})
}

// startSegmentTask is startTask for work that is only needed while the segment exists. DROP TABLE,
// TRUNCATE or a merge can delete the segment at any step of the work, and the resulting error is
// not a failure.
func (e *serverEnv) startSegmentTask(seg *pb.Segment, f func(context.Context) error) {
	e.startTask(seg.Name, func(ctx context.Context) error {
		err := f(ctx)
		if err == nil || stepOf(err) == stepDelete {
			return err
		}
		deleted := func(now *pb.Segment) bool { return now == nil }
		// The controller can know of the deletion before this server's view does.
		st, _ := e.latestState(ctx)
		if deleted(st.Segment(seg.TableId, seg.Name)) || errors.Is(err, api.ErrNotFound) && e.awaitSegment(ctx, seg, deleted) {
			return nil
		}
		return err
	})
}

func (e *serverEnv) taskFailed(name string, err error) {
	step := stepOf(err)
	e.metrics.stepErrors.WithLabelValues(step).Inc()
	e.log.Error("segment operation failed; retrying", "segment", name, "step", step, "err", err)
}

// acquireSlot acquires a slot of a semaphore. It fails only if ctx is done.
func acquireSlot(ctx context.Context, pool chan struct{}) (release func(), err error) {
	select {
	case pool <- struct{}{}:
		return func() { <-pool }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// viewLag limits the wait for the view to reflect this server's own proposal.
const viewLag = 5 * time.Second

// awaitStatus waits until the view shows that a segment has reached status or was deleted, so that
// the finished step is not scheduled again.
func (e *serverEnv) awaitStatus(ctx context.Context, seg *pb.Segment, status pb.SegmentStatus) error {
	if !e.awaitSegment(ctx, seg, func(now *pb.Segment) bool { return now == nil || now.Status >= status }) {
		return fmt.Errorf("timed out waiting for segment %s to reach status %s in the cluster state", seg.Name, status)
	}
	return nil
}

// awaitSegment reports whether the view's version of a segment, which is nil once the segment is
// deleted, satisfies done within viewLag.
func (e *serverEnv) awaitSegment(ctx context.Context, seg *pb.Segment, done func(*pb.Segment) bool) bool {
	wctx, cancel := context.WithTimeout(ctx, viewLag)
	defer cancel()
	changed, stop := e.view.Subscribe()
	defer stop()
	for !done(e.view.State().Segment(seg.TableId, seg.Name)) {
		select {
		case <-changed:
		case <-wctx.Done():
			return false
		}
	}
	return true
}
