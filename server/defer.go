package server

import (
	"runtime"
	"time"
)

const (
	// deferFactor is how many times as long as it has worked a build waits for queries, at most.
	deferFactor = 3
	// deferMost bounds one such wait, deferStep is how often it looks whether they are done.
	deferMost, deferStep = 100 * time.Millisecond, time.Millisecond
)

// deference lets a build give way to queries. Go has no priorities, and on a server of few cores queries would else take several times
// as long while it runs. Nobody waits for a build: its rows answer from memory meanwhile.
type deference struct {
	// wanted tells that there are queries, and that the build is not urgent.
	wanted func() bool
	now    func() time.Time
	sleep  func(time.Duration)

	since  time.Time // of the piece of work at hand
	credit time.Duration
	waited time.Duration // in all
}

// newDeference returns that of a build which begins now. It is urgent when its memory is needed, or the server is to stop.
func (s *Server) newDeference() *deference {
	wanted := func() bool {
		return s.leaves.Load() > 0 && s.memory.held.Load() <= s.memory.room() && !s.draining.Load()
	}
	return &deference{wanted: wanted, now: time.Now, sleep: time.Sleep, since: time.Now()}
}

// yield is called between two pieces of work.
func (d *deference) yield() {
	from := d.now()
	d.credit = min(d.credit+deferFactor*from.Sub(d.since), deferMost)
	runtime.Gosched() // to consumers, and to queries that are yet to begin
	for d.wanted() && d.now().Sub(from) < d.credit {
		d.sleep(deferStep)
	}
	d.since = d.now()
	d.waited += d.since.Sub(from)
	d.credit -= min(d.since.Sub(from), d.credit)
}
