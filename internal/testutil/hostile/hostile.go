// Package hostile generates extreme values and damaged encodings, and checks that code survives
// them. The tests named TestHostile… use it on every entry of a registry of functions or decoders.
//
// By default each entry gets a fixed set of cases. With -hostile-time, a test repeats with fresh
// seeds until the time is over; -hostile-seed replays the seed that a failure reports.
package hostile

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

var (
	duration  = flag.Duration("hostile-time", 0, "repeat each TestHostile test with fresh seeds for this long")
	firstSeed = flag.Uint64("hostile-seed", 0, "the seed of the first round of each TestHostile test")
)

const (
	// A test case is canceled after it has checked its context maxChecks times. With random seeds
	// (-hostile-time), it is also canceled at the first check after maxCPU. The default cases have
	// no CPU limit, because their allocations would then depend on the speed of the machine.
	maxChecks = 200
	maxCPU    = 200 * time.Millisecond
	// These constants limit the CPU time between two context checks, for the default cases and for
	// random seeds. The default cases must pass on any machine, so their limit detects only gross
	// violations.
	maxGapFixed = 20 * time.Second
	maxGapFresh = time.Second
	// hangTimeout is how long a case may run before the whole test binary exits. A hung goroutine
	// cannot be stopped in any other way.
	hangTimeout = 5 * time.Minute
)

// Duration returns the value of -hostile-time.
func Duration() time.Duration { return *duration }

// Seed returns the value of -hostile-seed, or a fresh seed if only -hostile-time is set.
func Seed() uint64 {
	if *duration > 0 && *firstSeed == 0 {
		return rand.Uint64()
	}
	return *firstSeed
}

// Round is one test pass over all entries of a registry of functions or decoders.
type Round struct {
	t      *testing.T
	seed   uint64
	maxGap time.Duration
	failed map[string]bool // functions or decoders whose failure has already been reported
}

// Rounds calls run once, or repeatedly with -hostile-time. The test must not be parallel, because
// allocations and CPU time are measured for the whole process.
func Rounds(t *testing.T, run func(*Round)) {
	testutil.Slow(t)
	if testutil.RaceEnabled {
		t.Skip("the race detector changes how much is allocated")
	}
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	r := &Round{t: t, seed: Seed(), maxGap: maxGapFixed, failed: map[string]bool{}}
	if r.seed != 0 {
		r.maxGap = maxGapFresh
	}
	start, rounds := time.Now(), 0
	for ; rounds == 0 || time.Since(start) < *duration; r.seed, rounds = r.seed+1, rounds+1 {
		run(r)
	}
	t.Logf("ran %d rounds", rounds)
}

// Rand returns the random number generator for the function or decoder named entry. Each name has
// its own random sequence, so adding a function does not change the test cases of the others.
func (r *Round) Rand(entry string) *rand.Rand { return NewRand(r.seed, entry) }

// NewRand returns a generator that depends only on its arguments.
func NewRand(seed uint64, entry string) *rand.Rand {
	return rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(entry)))))
}

// Check runs one test case for the function or decoder named entry. It fails the test if run
// panics, returns an error with SQLSTATE XX000, allocates more than maxBytes in total, or computes
// for too long without checking its context. input is printed with a failure. After a failure,
// further cases for the same entry are skipped.
func (r *Round) Check(entry string, input fmt.Stringer, maxBytes uint64, run func(context.Context) error) {
	r.t.Helper()
	r.CheckAgainst(entry, input, func() uint64 { return maxBytes }, run)
}

// CheckAgainst is like Check, for a limit that is known only after run, such as a multiple of what run has reserved.
func (r *Round) CheckAgainst(entry string, input fmt.Stringer, limit func() uint64, run func(context.Context) error) {
	r.t.Helper()
	if r.failed[entry] {
		return
	}
	describe := func(finding string) string {
		return fmt.Sprintf("%s %s\n\tinput: %s\n\treplay with -hostile-seed %d", entry, finding, input, r.seed)
	}
	hang := time.AfterFunc(hangTimeout, func() { panic(describe("does not end")) })
	defer hang.Stop()
	ctx := newWatchedContext(r.t.Context(), r.seed != 0)
	defer ctx.cancel()

	before := testutil.AllocatedBytes()
	crash, err := catchPanic(ctx, run)
	allocated := uint64(testutil.AllocatedBytes() - before)
	gap, maxBytes := ctx.finish(), limit()

	var finding string
	switch e := (*sqlerr.Error)(nil); {
	case crash != "":
		finding = "panics: " + crash
	case errors.As(err, &e) && sqlerr.Code(err) == "XX000":
		finding = fmt.Sprintf("fails with an internal error: %.300v", err)
	case allocated > maxBytes:
		finding = fmt.Sprintf("allocates %d MiB, more than %d MiB (error: %.100v)", allocated>>20, maxBytes>>20, err)
	case gap > r.maxGap:
		finding = fmt.Sprintf("computes for %v without checking for cancellation", gap)
	default:
		return
	}
	r.failed[entry] = true
	r.t.Error(describe(finding))
}

// AsSQLError assigns XX000 (internal error) to an error without a SQLSTATE, which is what a client
// would see.
func AsSQLError(err error) error {
	if err == nil {
		return nil
	}
	return sqlerr.New(sqlerr.Code(err), "%w", err)
}

func catchPanic(ctx context.Context, run func(context.Context) error) (crash string, err error) {
	defer func() {
		if p := recover(); p != nil {
			crash = fmt.Sprintf("%v\n%s", p, debug.Stack())
		}
	}()
	return "", run(ctx)
}

// watchedContext measures the CPU time between the checks of a context, and cancels the context
// once a case has done enough work.
type watchedContext struct {
	context.Context
	cancel context.CancelFunc
	timed  bool // whether to cancel the test case once it has used maxCPU of CPU time

	mu               sync.Mutex
	checks           int
	start, lastCheck time.Duration
	longestGap       time.Duration
}

func newWatchedContext(parent context.Context, timed bool) *watchedContext {
	ctx, cancel := context.WithCancel(parent)
	now := testutil.CPUTime()
	return &watchedContext{Context: ctx, cancel: cancel, timed: timed, start: now, lastCheck: now}
}

func (c *watchedContext) noteCheck() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Context.Err() != nil {
		// The case has been canceled and should have returned. Do not count checks that it ignores.
		return
	}
	now := testutil.CPUTime()
	c.longestGap, c.lastCheck = max(c.longestGap, now-c.lastCheck), now
	if c.checks++; c.checks >= maxChecks || c.timed && now-c.start > maxCPU {
		c.cancel()
	}
}

// finish returns the longest CPU time between two context checks. Checks after cancellation do not
// count.
func (c *watchedContext) finish() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(c.longestGap, testutil.CPUTime()-c.lastCheck)
}

// Err implements context.Context.
func (c *watchedContext) Err() error {
	c.noteCheck()
	return c.Context.Err()
}

// Done implements context.Context.
func (c *watchedContext) Done() <-chan struct{} {
	c.noteCheck()
	return c.Context.Done()
}
