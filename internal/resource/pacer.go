package resource

import (
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"
)

// Pacing keeps the number of busy goroutines at or below the number of cores, so that the spare P
// (see SpareProcessor) is free to poll the network and to run short queries. runtime.Gosched cannot
// do that: the runtime resumes a yielded goroutine before it polls the network.
//
// Unlike a CPUScheduler slot, pacing has nothing to release, so code that blocks on its input or
// on a client can use it without risking a deadlock.
const (
	// paceInterval is how often a P checks for overload.
	paceInterval = 250 * time.Microsecond
	// A goroutine pauses for at most maxPause and then runs for guaranteedRun, so work that never
	// yields cannot starve it.
	maxPause, guaranteedRun = 16 * time.Millisecond, 4 * time.Millisecond
	// contentionWindow is how long pacing stays enabled after long work has overlapped with another
	// statement. A pause can leave a core idle briefly, so a query that runs alone never pauses.
	contentionWindow = 2 * time.Second
	// Pacer.Yield does not pause until the work has run for paceGrace. It estimates the run time
	// from the intervals between its calls. Each interval is capped at maxPaceCharge, because the
	// caller may have been blocked instead of computing.
	paceGrace, maxPaceCharge = 10 * time.Millisecond, 2 * time.Millisecond
)

// pacing holds the state that decides when long-running work pauses. It is process-wide, like the
// Go scheduler. Its timestamps are nanoseconds as returned by uptime.
var pacing struct {
	allowed         atomic.Bool
	latestStatement atomic.Int64
	latestStart     atomic.Int64
	contendedUntil  atomic.Int64
	// busy is the number of running and runnable goroutines at time sampledAt. It is cached because
	// reading it takes a lock in the Go runtime.
	busy, sampledAt atomic.Int64
}

// AllowPacing lets long work pause from now on. Only the main program calls it: pauses depend on
// process-wide state and on real time, so they would deadlock a test in virtual time.
func AllowPacing() { pacing.allowed.Store(true) }

// pauseQueue is a FIFO lock for paused goroutines. Only the goroutine that holds it polls for a
// free core.
var pauseQueue = make(chan struct{}, 1)

// nextChecks holds the time of each P's next overload check. A sync.Pool is the only per-P storage.
var nextChecks = sync.Pool{New: func() any { return new(time.Duration) }}

var processStart = time.Now()

func uptime() time.Duration { return time.Since(processStart) }

// Pacer makes query work of unknown duration share the CPU. The work calls Yield regularly, which
// has no effect at first and may pause once the work has proved to be long. A Pacer is safe for
// concurrent use after Start.
type Pacer struct {
	statement    int64
	last, worked atomic.Int64 // time of the last call and total work so far, in ns
}

// Start marks the beginning of the work. statement identifies the SQL statement, so that its Pacers
// do not treat each other as competing work. An ID collision is harmless: the two statements then
// do not yield the CPU to each other.
func (p *Pacer) Start(statement int64) {
	now := int64(uptime())
	p.statement = statement
	p.last.Store(now)
	pacing.latestStatement.Store(statement)
	pacing.latestStart.Store(now)
}

// Yield is like the package-level Yield, but does nothing until this Pacer has seen paceGrace of
// work.
func (p *Pacer) Yield() {
	now := uptime()
	if p.worked.Load() < int64(paceGrace) {
		p.worked.Add(min(int64(now)-p.last.Swap(int64(now)), int64(maxPaceCharge)))
		return
	}
	if pacing.latestStatement.Load() != p.statement {
		noteContention()
	}
	yieldAt(now)
}

// noteContention records that work is competing for the CPU. Long-running work may then pause until
// contentionWindow has passed since the latest statement started.
func noteContention() {
	start := pacing.latestStart.Load()
	if until := start + int64(contentionWindow); start > 0 && until > pacing.contendedUntil.Load() {
		pacing.contendedUntil.Store(until)
	}
}

// Yield is a preemption point for query work that is known to be long, such as a large sort. It
// pauses briefly if statements compete for the cores. Call it about once per millisecond, without
// holding a lock that short queries need.
func Yield() { yieldAt(uptime()) }

// YieldToQueries is the variant of Yield for background work. It treats any recently started
// statement as competition for the cores.
func YieldToQueries() {
	noteContention()
	Yield()
}

func yieldAt(now time.Duration) {
	if int64(now) >= pacing.contendedUntil.Load() || !pacing.allowed.Load() {
		return
	}
	next := nextChecks.Get().(*time.Duration)
	due := now >= *next
	if due {
		*next = now + paceInterval
	}
	nextChecks.Put(next)
	if !due || busyGoroutines() <= Cores() {
		return
	}
	// This goroutine is about to pause. Update the cached count, so that others do not also pause
	// for the same overload.
	pacing.busy.Add(-1)
	if !awaitCore(func() bool { return sampleBusyGoroutines() <= Cores() }) {
		next = nextChecks.Get().(*time.Duration) // the goroutine may have moved to another P
		*next = uptime() + guaranteedRun
		nextChecks.Put(next)
	}
}

// awaitCore waits in FIFO order until free returns true. It returns false after maxPause.
func awaitCore(free func() bool) bool {
	limit := time.NewTimer(maxPause)
	defer limit.Stop()
	select {
	case pauseQueue <- struct{}{}:
		defer func() { <-pauseQueue }()
	case <-limit.C:
		return false
	}
	for !free() {
		select {
		case <-time.After(paceInterval):
		case <-limit.C:
			return false
		}
	}
	return true
}

// busyGoroutines returns a recent result of sampleBusyGoroutines.
func busyGoroutines() int {
	now, at := int64(uptime()), pacing.sampledAt.Load()
	if now-at >= int64(paceInterval) && pacing.sampledAt.CompareAndSwap(at, now) {
		pacing.busy.Store(int64(sampleBusyGoroutines()))
	}
	return int(pacing.busy.Load())
}

// sampleBusyGoroutines counts the running and runnable goroutines, including the caller.
func sampleBusyGoroutines() int {
	samples := []metrics.Sample{{Name: "/sched/goroutines/running:goroutines"}, {Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(samples)
	return int(samples[0].Value.Uint64() + samples[1].Value.Uint64())
}
