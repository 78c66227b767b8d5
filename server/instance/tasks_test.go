package instance

import (
	"context"
	"errors"
	"io"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/server/metrics"
)

func TestTaskBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := newTaskSet()
		if !ts.Begin("a") || ts.Begin("a") || !ts.Busy("a") {
			t.Fatal("two tasks of one segment")
		}
		boom := errors.New("boom")
		var last time.Duration
		for range 12 {
			ts.End("a", boom)
			start := time.Now()
			for !ts.Begin("a") {
				time.Sleep(10 * time.Millisecond)
			}
			last = time.Since(start)
		}
		if last < lastRetry/2 || last > 2*lastRetry {
			t.Errorf("the last backoff was %v", last)
		}
		ts.End("a", boom)
		keep := func(string) bool { return true }
		if f := ts.Failures(keep); !errors.Is(f["a"], boom) {
			t.Errorf("failures %v", f)
		}
		ts.Clear("a")
		if !ts.Begin("a") {
			t.Error("a cleared task is still backing off")
		}
		ts.End("a", boom)
		unreported := func(string) bool { return false }
		if ts.Failures(unreported); ts.Begin("a") {
			t.Error("a task whose failure is not reported has lost its backoff")
		}
		time.Sleep(3 * lastRetry)
		if ts.Failures(unreported); len(ts.m) != 0 {
			t.Error("the failure of a segment that is gone is kept")
		}
		ts.Begin("a")
		ts.End("a", nil)
		if len(ts.m) != 0 {
			t.Error("a finished task is kept")
		}
	})
}

func TestManyTasksShareFewGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := NewEnv(t.Context(), Config{}, metrics.New(nil))
		var started atomic.Int64
		proceed := make(chan struct{})
		wait := func(context.Context) error { started.Add(1); <-proceed; return nil }
		for i := range 3 * maxWorkers {
			env.QueueTask(metrics.StepLoad, strconv.Itoa(i), wait)
		}
		env.QueueTask(metrics.StepBuild, "other step", wait)
		synctest.Wait()
		if n := started.Load(); n != maxWorkers+1 || !env.Tasks.Busy(strconv.Itoa(3*maxWorkers-1)) {
			t.Errorf("%d tasks started, or a queued one does not count as busy", n)
		}
		close(proceed)
		env.WG.Wait()
		if n := started.Load(); n != 3*maxWorkers+1 {
			t.Errorf("%d tasks ran", n)
		}
	})
}

func TestStepErrors(t *testing.T) {
	inner := StepFailed(metrics.StepBuild, io.ErrUnexpectedEOF)
	outer := StepFailed(metrics.StepCommit, inner)
	var e *stepError
	if !errors.As(outer, &e) || e.step != metrics.StepBuild || !errors.Is(outer, io.ErrUnexpectedEOF) || outer.Error() != "build: unexpected EOF" {
		t.Errorf("error %v", outer)
	}
	if StepFailed(metrics.StepBuild, nil) != nil {
		t.Error("success became a failure")
	}
}
