package lifecycle

import (
	"runtime"
	"time"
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
	now         func() time.Time
	sleep       func(time.Duration)

	since  time.Time // start of the current unit of work
	credit time.Duration
	waited time.Duration // total
}

// newBuildThrottle returns the throttle for a build that starts now. A build is urgent if memory is
// over budget or the server is draining.
func (s *Service) newBuildThrottle() *buildThrottle {
	wanted := func() bool {
		return s.env.RunningLeaves.Load() > 0 && s.segments.Memory.Held.Load() <= s.segments.Memory.Budget() && !s.env.Draining.Load()
	}
	return &buildThrottle{shouldYield: wanted, now: time.Now, sleep: time.Sleep, since: time.Now()}
}

// yield is called between units of work.
func (d *buildThrottle) yield() {
	from := d.now()
	d.credit = min(d.credit+throttleFactor*from.Sub(d.since), maxThrottleWait)
	runtime.Gosched() // let consumers and new queries run
	for d.shouldYield() && d.now().Sub(from) < d.credit {
		d.sleep(throttlePoll)
	}
	d.since = d.now()
	d.waited += d.since.Sub(from)
	d.credit -= min(d.since.Sub(from), d.credit)
}
