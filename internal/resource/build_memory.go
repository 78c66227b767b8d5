package resource

import (
	"context"
	"errors"
	"time"
)

// The segment builds of a process share a budget of three quarters of the pool. A build that needs more than the
// whole budget takes all of it, and therefore runs alone. No build waits for the budget while it holds a part of it, so
// builds cannot deadlock.

// A build of up to 1/smallBuildShare of the pool bypasses the budget. Callers limit the number of their builds.
const smallBuildShare = 16

var (
	// ErrBuildDeadline means that other builds have kept the budget until Build.Deadline.
	ErrBuildDeadline = errors.New("other segment builds are using the memory")
	errBuildOutgrown = errors.New("the segment build needs more memory than it has reserved")
)

// Build describes a segment build to Pool.RunBuild.
type Build struct {
	// Bytes is the predicted peak memory.
	Bytes int64
	// Deadline, if not zero, ends the wait for other builds with ErrBuildDeadline.
	Deadline time.Time
	// AwaitsRestart exempts a build that has outgrown Bytes from Deadline. It is for a caller that would otherwise
	// try again with the same prediction, and repeat the work in vain.
	AwaitsRestart bool
	// Urgent is for a build that holds up ingestion, ends within seconds, and does not outgrow Bytes. Other builds can
	// take hours, so it does not wait for them. Instead, one urgent build at a time may exceed the budget.
	Urgent bool
	// TakesTurns is for a build that no writer waits for. It starts and awaits a statementTurn, regardless of Deadline.
	TakesTurns bool
}

// buildBudget returns the bytes that background work may reserve together.
func (p *Pool) buildBudget() int64 { return p.size / 4 * 3 }

// RunBuild waits in FIFO order until b fits beside the other builds, takes its memory as Hold does, and calls work.
//
// work calls grow, from one goroutine, with the total memory that it needs if that may exceed the prediction. grow does not
// wait for other builds. If it fails, work must return an error, and RunBuild calls work again once more memory is free.
func (p *Pool) RunBuild(ctx context.Context, b Build, work func(grow func(bytes int64) error) error) error {
	if p == nil {
		return work(func(int64) error { return nil })
	}
	for {
		r := &buildReservation{pool: p, done: ctx.Done(), takesTurns: b.TakesTurns}
		err := r.run(ctx, b, work)
		if err == nil || r.refused == 0 || ctx.Err() != nil {
			return err
		}
		b.Bytes = 2 * r.refused // ends the loop, because a build that has the whole budget can always grow
		if b.AwaitsRestart {
			b.Deadline = time.Time{}
		}
	}
}

// buildReservation is the memory of one attempt at a build.
type buildReservation struct {
	pool     *Pool
	done     <-chan struct{}
	bytes    int64
	share    int64 // taken from the budget
	refused  int64 // the size that grow could not provide, or 0
	releases []func()

	takesTurns bool
	// largeSince is when a build that takes turns began to hold more than a small build, or zero.
	largeSince time.Time
}

func (r *buildReservation) run(ctx context.Context, b Build, work func(grow func(int64) error) error) error {
	defer r.release()
	if err := r.admit(ctx, b); err != nil {
		return err
	}
	r.hold(b.Bytes)
	return work(r.grow)
}

// shareOf returns the part of the budget that a build of n bytes takes.
func (r *buildReservation) shareOf(n int64) int64 {
	if n <= r.pool.size/smallBuildShare {
		return 0
	}
	return min(n, r.pool.buildBudget())
}

// tryShare raises the share to that of a build of n bytes, if that needs no wait.
func (r *buildReservation) tryShare(n int64) bool {
	share := r.shareOf(n)
	if share > r.share && !r.pool.builds.TryAcquire(share-r.share) {
		return false
	}
	r.share = share
	return true
}

func (r *buildReservation) admit(ctx context.Context, b Build) error {
	// Two urgent builds that each exceed the budget must not run together, so neither takes the budget.
	if (!b.Urgent || b.Bytes <= r.pool.buildBudget()) && r.tryShare(b.Bytes) {
		return nil
	}
	if !b.Deadline.IsZero() {
		var cancel func()
		ctx, cancel = context.WithDeadlineCause(ctx, b.Deadline, ErrBuildDeadline)
		defer cancel()
	}
	if b.Urgent {
		if r.pool.urgentBuild.Acquire(ctx, 1) != nil {
			return context.Cause(ctx)
		}
		r.releases = append(r.releases, func() { r.pool.urgentBuild.Release(1) })
		return nil
	}
	if r.pool.builds.Acquire(ctx, r.shareOf(b.Bytes)) != nil {
		return context.Cause(ctx)
	}
	r.share = r.shareOf(b.Bytes)
	return nil
}

// hold raises the memory that the build has taken from the pool to n bytes.
func (r *buildReservation) hold(n int64) {
	if r.takesTurns && r.largeSince.IsZero() && r.shareOf(n) > 0 {
		r.pool.turn.await(r.done)
		r.largeSince = time.Now()
	}
	r.releases, r.bytes = append(r.releases, r.pool.Hold(r.done, n-r.bytes)), n
}

func (r *buildReservation) grow(n int64) error {
	if n > r.bytes && r.refused == 0 {
		if n += n / 8; r.tryShare(n) { // an index builder calls grow for each word
			r.hold(n)
		} else {
			r.refused = n
		}
	}
	if r.refused > 0 {
		return errBuildOutgrown
	}
	return nil
}

func (r *buildReservation) release() {
	if !r.largeSince.IsZero() {
		r.pool.turn.startAfterBuild(r.largeSince) // before the next build is admitted
	}
	for _, release := range r.releases {
		release()
	}
	r.pool.builds.Release(r.share)
}
