package scale

import (
	"slices"
	"time"
)

const (
	// sampleEvery thins out what is kept of the disks.
	sampleEvery = time.Minute
	// growthWindow is over how long the growth of disks is measured, growthLeast from
	// when on it means anything.
	growthWindow = 6 * time.Hour
	growthLeast  = 10 * time.Minute
)

// History remembers what a decision needs of the past: how the disks filled, and what
// was asked for lately. It is not safe for concurrent use. The zero value is one that
// begins now: until a policy's hold has passed no group shrinks.
type History struct {
	groups map[key]*past
}

type key struct{ role, tenant string }

type past struct {
	began time.Time
	disks []point // oldest first
	asked []point
	had   []point // instances that were alive
}

// point is a figure at a time.
type point struct {
	at    time.Time
	value float64
}

func (h *History) of(g Group, now time.Time) *past {
	k := key{g.Role, g.Tenant}
	p := h.groups[k]
	if p == nil {
		if h.groups == nil {
			h.groups = map[key]*past{}
		}
		p = &past{began: now}
		h.groups[k] = p
	}
	return p
}

// Growth records the size of a group's segment files and returns their growth in bytes per second.
// It uses the mean per instance, so that instances that join or leave do not look like growth.
func (h *History) Growth(g Group, now time.Time) float64 {
	if len(g.Instances) == 0 {
		return 0
	}
	used := 0.0
	for _, i := range g.Instances {
		used += i.segmentBytes()
	}
	mean := used / float64(len(g.Instances))
	p := h.of(g, now)
	if n := len(p.disks); n == 0 || now.Sub(p.disks[n-1].at) >= sampleEvery {
		p.disks = append(since(p.disks, now.Add(-growthWindow)), point{now, mean})
	}
	first := p.disks[0]
	if now.Sub(first.at) < growthLeast {
		return 0
	}
	return (mean - first.value) * float64(len(g.Instances)) / now.Sub(first.at).Seconds()
}

// Hold keeps a group from shrinking until a smaller number has been enough for as long
// as the policy says.
func (h *History) Hold(g Group, a *Advice, p Policy, now time.Time) {
	past := h.of(g, now)
	past.asked = append(since(past.asked, now.Add(-p.Hold)), point{now, float64(a.Desired)})
	past.had = append(since(past.had, now.Add(-p.Hold)), point{now, float64(a.Current)})
	highest := largest(past.asked)
	if now.Sub(past.began) < p.Hold {
		highest = max(highest, a.Current) // what was asked for before is not known
	}
	// Instances that fell silent are no reason to want fewer.
	if highest = min(highest, largest(past.had)); a.Desired < highest {
		a.Desired = highest
		a.first(Reason{signalHold, highest, "scale-down is delayed until load has stayed low for " + p.Hold.String()})
	}
}

func largest(points []point) (n int) {
	for _, x := range points {
		n = max(n, int(x.value))
	}
	return n
}

func since(points []point, from time.Time) []point {
	return slices.DeleteFunc(points, func(p point) bool { return p.at.Before(from) })
}
