package scale

import (
	"cmp"
	"slices"
	"time"
)

const (
	// sampleEvery is the interval between disk usage samples.
	sampleEvery = time.Minute
	// Disk growth is measured over at most growthWindow and at least minGrowthWindow.
	growthWindow    = 6 * time.Hour
	minGrowthWindow = 10 * time.Minute
)

// History holds recent disk usage samples and recommendations. The zero value is ready to use, and
// allows no scale-down until Policy.Hold has passed. It is not safe for concurrent use.
type History struct {
	groups map[key]*groupHistory
}

type key struct{ role, tenant string }

type groupHistory struct {
	began   time.Time
	disks   []point // total segment bytes over time, oldest first
	desired []point
	actual  []point // number of live instances over time
}

// point is a timestamped sample.
type point struct {
	at    time.Time
	value float64
}

func (h *History) of(g Group, now time.Time) *groupHistory {
	k := key{g.Role, g.Tenant}
	p := h.groups[k]
	if p == nil {
		if h.groups == nil {
			h.groups = map[key]*groupHistory{}
		}
		p = &groupHistory{began: now}
		h.groups[k] = p
	}
	return p
}

// Growth records the size of a group's segment files and returns their growth in bytes per second.
// It uses the group's total, which does not change when segments move between instances.
func (h *History) Growth(g Group, now time.Time) float64 {
	if len(g.Instances) == 0 {
		return 0
	}
	used := 0.0
	for _, i := range g.Instances {
		used += i.segmentBytes()
	}
	p := h.of(g, now)
	if n := len(p.disks); n == 0 || now.Sub(p.disks[n-1].at) >= sampleEvery {
		p.disks = append(since(p.disks, now.Add(-growthWindow)), point{now, used})
	}
	if now.Sub(p.disks[0].at) < minGrowthWindow {
		return 0
	}
	// The total dips while a server restarts or is replaced. Measuring from such a sample would count the recovery as
	// growth, so the baseline is the highest of the oldest samples.
	base := slices.MaxFunc(p.disks[:(len(p.disks)+3)/4], func(a, b point) int { return cmp.Compare(a.value, b.value) })
	return (used - base.value) / now.Sub(base.at).Seconds()
}

// Hold applies the scale-down stabilization window to the advice a. It recommends fewer replicas
// only after the lower count has been sufficient for p.Hold.
func (h *History) Hold(g Group, a *Advice, p Policy, now time.Time) {
	past := h.of(g, now)
	past.desired = append(since(past.desired, now.Add(-p.Hold)), point{now, float64(a.Desired)})
	past.actual = append(since(past.actual, now.Add(-p.Hold)), point{now, float64(a.Current)})
	highest := largest(past.desired)
	if now.Sub(past.began) < p.Hold {
		highest = max(highest, a.Current) // too little history to justify a scale-down
	}
	// While a scale-down is delayed, recommend no more instances than were recently alive. The cap
	// is the recent peak instead of the current count, so that failed instances are replaced.
	if highest = min(highest, largest(past.actual)); a.Desired < highest {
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
