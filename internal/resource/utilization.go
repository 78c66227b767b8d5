package resource

import (
	"math"
	"sync"
	"time"
)

// usageWindow is the time constant of Usage's exponential moving averages.
const usageWindow = time.Minute

// Usage measures CPU utilization and queueing. It is safe for concurrent use. The zero value is
// ready, and has results from the second Read.
type Usage struct {
	// Scheduler supplies wait times. It may be nil.
	Scheduler *CPUScheduler

	mu          sync.Mutex // guards the fields below
	at          time.Time
	cpu, waited time.Duration // cumulative CPU and wait time at the last sample
	known       bool
	busy, queue float64
}

// Read returns the CPU utilization, from 0 to 1, and the number of waiting queries per core. Both
// are averaged over the last minute, and are -1 until they have been measured.
func (u *Usage) Read() (busy, queue float64) {
	return u.read(time.Now(), processorTime(), u.Scheduler.waitedFor())
}

func (u *Usage) read(now time.Time, cpu, waited time.Duration) (busy, queue float64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	passed := now.Sub(u.at)
	if u.at.IsZero() {
		u.at, u.cpu, u.waited = now, cpu, waited
		return -1, -1
	}
	if passed >= 10*time.Millisecond {
		all := passed.Seconds() * float64(Cores())
		u.average(passed, min((cpu-u.cpu).Seconds()/all, 1), (waited-u.waited).Seconds()/all)
		u.at, u.cpu, u.waited = now, cpu, waited
	}
	if !u.known {
		return -1, -1
	}
	return u.busy, u.queue
}

// average adds one interval to the moving averages.
func (u *Usage) average(passed time.Duration, busy, queue float64) {
	weight := 1.0
	if u.known {
		weight = 1 - math.Exp(-float64(passed)/float64(usageWindow))
	}
	u.busy += weight * (busy - u.busy)
	u.queue += weight * (queue - u.queue)
	u.known = true
}
