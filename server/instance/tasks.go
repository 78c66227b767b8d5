package instance

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/metrics"
)

// TaskSet allows one background task per name, usually a segment's, at a time. It remembers
// failures for backoff and reporting. It is safe for concurrent use.
type TaskSet struct {
	mu     sync.Mutex
	m      map[string]*task
	queues map[string]*taskQueue // by step
}

// taskQueue holds the tasks of one step that have begun but have no goroutine yet. A start, a dropped
// table or a new index begins a task for every segment, and a goroutine for each would cost too much.
type taskQueue struct {
	workers int
	waiting []func()
}

// maxWorkers limits the goroutines of each queue. Most of them wait for one of their step's few slots.
const maxWorkers = 256

// task is a running or failed task. Success removes it.
type task struct {
	running bool
	fails   int
	retryAt time.Time
	err     error
}

func newTaskSet() *TaskSet { return &TaskSet{m: map[string]*task{}, queues: map[string]*taskQueue{}} }

// enqueue adds a task to the queue of a step, and reports whether the caller must start a worker.
func (t *TaskSet) enqueue(step string, run func()) (startWorker bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.queues[step]
	if q == nil {
		q = &taskQueue{}
		t.queues[step] = q
	}
	q.waiting = append(q.waiting, run)
	if startWorker = q.workers < maxWorkers; startWorker {
		q.workers++
	}
	return startWorker
}

// dequeue returns a worker's next task, or nil if the worker must end.
func (t *TaskSet) dequeue(step string) func() {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.queues[step]
	if len(q.waiting) == 0 {
		if q.workers, q.waiting = q.workers-1, nil; q.workers == 0 {
			delete(t.queues, step) // some queues are named after users
		}
		return nil
	}
	run := q.waiting[0]
	q.waiting[0], q.waiting = nil, q.waiting[1:]
	return run
}

// Begin marks the named task as running. It returns false if that task is already running or is
// backing off after a failure.
func (t *TaskSet) Begin(name string) bool {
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

// End marks the named task as finished. A non-nil err starts or extends the task's backoff.
func (t *TaskSet) End(name string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		if delete(t.m, name); len(t.m) == 0 {
			t.m = map[string]*task{} // Failures would keep scanning the capacity of the old map
		}
		return
	}
	x := t.m[name]
	pause := retry.Delay(x.fails, firstRetry, lastRetry)
	x.running, x.err = false, err
	x.fails++
	x.retryAt = time.Now().Add(retry.Jitter(pause))
}

// Clear discards the failure and backoff of a task that is not running.
func (t *TaskSet) Clear(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if x := t.m[name]; x != nil && !x.running {
		delete(t.m, name)
	}
}

// Failed reports whether the last attempt of a task failed.
func (t *TaskSet) Failed(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.m[name] != nil && t.m[name].err != nil
}

// ClearStep discards the named task's failure if it occurred in the given step, and reports whether
// it did. Call it when that step is no longer needed.
func (t *TaskSet) ClearStep(name, step string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if x := t.m[name]; x == nil || x.running || StepOf(x.err) != step {
		return false
	}
	delete(t.m, name)
	return true
}

// Busy reports whether a task is running.
func (t *TaskSet) Busy(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.m[name] != nil && t.m[name].running
}

// Failures returns the last error of each failed task that keep accepts. It discards the other
// failures once it is clear that their tasks are not being retried.
func (t *TaskSet) Failures(keep func(name string) bool) map[string]error {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := map[string]error{}
	for name, x := range t.m {
		switch {
		case x.err == nil:
		case keep(name):
			out[name] = x.err
		case !x.running && time.Since(x.retryAt) > lastRetry:
			delete(t.m, name)
		}
	}
	return out
}

// stepError labels an error with the step of segment processing that failed, such as the build or
// the upload.
type stepError struct {
	step string
	err  error
}

func (e *stepError) Error() string { return e.step + ": " + e.err.Error() }

func (e *stepError) Unwrap() error { return e.err }

// StepOf returns the step that err is labeled with, or "task".
func StepOf(err error) string {
	var e *stepError
	if errors.As(err, &e) {
		return e.step
	}
	return "task"
}

// StepFailed labels err with a step. It returns nil and already labeled errors unchanged.
func StepFailed(step string, err error) error {
	if err == nil {
		return nil
	}
	var already *stepError
	if errors.As(err, &already) {
		return err
	}
	return &stepError{step, err}
}

// StartTask runs f in the background, unless a task with that name is running or backing off.
// Success triggers a reconcile pass.
func (e *Env) StartTask(name string, f func(context.Context) error) { e.QueueTask("", name, f) }

// QueueTask is like StartTask, for work of which many tasks can be due at once. The task waits only
// behind other tasks of the same step.
func (e *Env) QueueTask(step, name string, f func(context.Context) error) {
	if !e.Tasks.Begin(name) || !e.Tasks.enqueue(step, func() { e.runTask(name, f) }) {
		return
	}
	safego.Daemon(&e.WG, func() {
		for run := e.Tasks.dequeue(step); run != nil; run = e.Tasks.dequeue(step) {
			run()
		}
	})
}

func (e *Env) runTask(name string, f func(context.Context) error) {
	err := safego.Call(func() error { return segment.Guard(func() error { return f(e.Ctx) }) })
	e.Tasks.End(name, err)
	switch {
	case e.Ctx.Err() != nil:
	case err != nil:
		e.TaskFailed(name, err)
	default:
		e.RequestReconcile()
	}
}

// StartSegmentTask runs f in the background like QueueTask, for work that is needed only while the
// segment exists. DROP TABLE, TRUNCATE or a merge can delete the segment at any step, and the
// segment can move to other servers. Errors with those causes do not count as failures.
func (e *Env) StartSegmentTask(step string, seg *pb.Segment, f func(context.Context) error) {
	e.QueueTask(step, seg.Name, func(ctx context.Context) error {
		if err := ctx.Err(); err != nil {
			return err // the server has closed while the task was queued
		}
		err := f(ctx)
		if err == nil || StepOf(err) == metrics.StepDelete {
			return err
		}
		// ErrFenced can mean that the segment was reassigned to other servers, which is not a
		// failure. Wait until this server's cluster view shows the reassignment before reporting
		// success. There is no backoff after a success, so a stale view would make the reconcile
		// loop restart the task immediately.
		moved := func(now *pb.Segment) bool { return now == nil || !e.Assigned(now) }
		if errors.Is(err, api.ErrFenced) && e.Assigned(seg) && e.awaitSegment(ctx, seg, moved) {
			e.Log.Info("segment moved to other servers during an operation", "segment", seg.Name, "step", StepOf(err))
			return nil
		}
		deleted := func(now *pb.Segment) bool { return now == nil }
		// The controller can know of the deletion before this server's view does.
		st, _ := e.LatestState(ctx)
		if deleted(st.Segment(seg.TableId, seg.Name)) || errors.Is(err, api.ErrNotFound) && e.awaitSegment(ctx, seg, deleted) {
			return nil
		}
		return err
	})
}

// TaskFailed counts and logs the failure of a task.
func (e *Env) TaskFailed(name string, err error) {
	step := StepOf(err)
	e.Metrics.StepErrors.WithLabelValues(step).Inc()
	e.Log.Error("segment operation failed; retrying", "segment", name, "step", step, "err", err)
}

// AcquireSlot acquires a slot of a semaphore. It fails only if ctx is done.
func AcquireSlot(ctx context.Context, pool chan struct{}) (release func(), err error) {
	select {
	case pool <- struct{}{}:
		return func() { <-pool }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
