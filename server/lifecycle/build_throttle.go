package lifecycle

import (
	"runtime"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
)

const (
	// throttleFactor is the maximum ratio of a build's waiting time to its working time.
	throttleFactor = 3
	// maxThrottleWait limits one wait; throttlePoll is the polling interval within it.
	maxThrottleWait, throttlePoll = 100 * time.Millisecond, time.Millisecond
)

// buildThrottle slows a segment build while queries run. Go has no goroutine priorities, so a build
// on a small server would multiply query latency. The delay is harmless, because the rows are
// served from memory meanwhile.
type buildThrottle struct {
	// shouldYield reports whether queries are running and the build is not urgent.
	shouldYield func() bool
	// urgent reports whether the build must finish quickly. If it returns true or is nil, yield skips
	// resource.YieldToQueries.
	urgent func() bool

	since  time.Time // start of the current unit of work
	credit time.Duration
	waited time.Duration // total time spent yielding
}

// newBuildThrottle returns the throttle for a build that starts now. A build is urgent if unsealed rows are
// over budget, statements lack the memory that builds hold, or the server is draining.
func (s *Service) newBuildThrottle() *buildThrottle {
	urgent := func() bool {
		return s.segments.Memory.Held.Load() > s.segments.Memory.Budget() || s.env.Memory.BuildsDisplaceStatements() || s.env.Draining.Load()
	}
	wanted := func() bool { return s.env.RunningLeaves.Load() > 0 && !urgent() }
	return &buildThrottle{shouldYield: wanted, urgent: urgent, since: time.Now()}
}

// yield is called between units of work.
func (bt *buildThrottle) yield() {
	from := time.Now()
	bt.credit = min(bt.credit+throttleFactor*from.Sub(bt.since), maxThrottleWait)
	runtime.Gosched() // let consumers and new queries run
	for bt.shouldYield() && time.Since(from) < bt.credit {
		time.Sleep(throttlePoll)
	}
	if bt.urgent != nil && !bt.urgent() {
		resource.YieldToQueries()
	}
	bt.since = time.Now()
	bt.waited += bt.since.Sub(from)
	bt.credit -= min(bt.since.Sub(from), bt.credit)
}
