package resource

import (
	"cmp"
	"time"
)

const (
	// growthGrace is how long canceled statements have to empty a growing heap before sessions are ended.
	growthGrace = time.Second
	// The heap is clogged if uncharged memory leaves less than 1/cloggedShare of the pool usable.
	cloggedShare = 4
	// cloggedGrace is how long the heap must have been clogged before sessions are ended. It doubles, at most
	// maxGraceDoublings times, whenever ending the same user's sessions has not helped.
	cloggedGrace, maxGraceDoublings = 5 * time.Second, 8
	// acquittalTime is how long the guard remembers, once the heap has room, whose sessions it has ended in vain.
	acquittalTime = 10 * time.Minute
	// unchargedSessionBytes is the memory that the guard assumes for each session, in addition to its charge.
	unchargedSessionBytes = 256 << 10
)

// sessionGuard is the part of the heap guard that reclaims uncharged memory which outlives statements. It ends all
// sessions and stored results of one user in two cases:
//
//   - The live objects keep growing, although they are critical and statements have been canceled.
//   - The heap has been clogged for a while, and a statement fails for that reason. The user's statements
//     are then canceled too, because on a server they hold the memory of idle cursors.
//
// The guard cannot know who holds the memory, or whether any user does. It makes a guess (see heapLayers), and then
// watches whether ending the sessions frees the memory. If it does not, the guard suspects other users first from then
// on, and waits longer each time before it ends that user's sessions again. The zero value is ready to use.
type sessionGuard struct {
	layers heapLayers
	// uncharged is the part of the live objects that the pool did not account for after collection number cycles.
	uncharged, cycles uint64
	// criticalAt is the size of the live objects when they became critical or when they last cost sessions, or 0
	// while they are not critical. lastSteady is the last time that they were within a growthStep of criticalAt.
	criticalAt uint64
	lastSteady time.Time
	// cloggedFor is how long the heap has been clogged since it last had room or sessions were ended, minus the time
	// for which charges explained its size. A brief charge that exceeds its memory thus cannot restart the wait.
	cloggedFor time.Duration
	// lastCheck is the time of the last check, and lastShort that of the last one at which the heap was clogged or critical.
	lastCheck, lastShort time.Time
	// endedInVain counts how often in a row each user's sessions were ended without freeing memory. The ending of
	// lastEnded counts as in vain until uncharged has fallen clearly below endedAt.
	endedInVain map[string]int
	lastEnded   string
	endedAt     uint64
}

// check returns the user whose sessions it has ended, if any.
func (g *sessionGuard) check(pool *Pool, heap heapState) (user string, ended bool) {
	g.observe(pool, heap)
	growing := g.keepsGrowing(heap)
	if refused := pool.heapRefused.Swap(false); !growing && !refused {
		return "", false
	}
	user, accounts := g.suspect(pool, heap, !growing) // checkStatements deals with the statements of a growing heap
	if len(accounts) == 0 || !growing && g.cloggedFor < cloggedGrace<<min(g.endedInVain[user], maxGraceDoublings) {
		return "", false
	}
	g.endedInVain[user]++
	g.lastEnded, g.endedAt, g.cloggedFor = user, g.uncharged, 0
	g.layers.disown(user)
	return user, evictAll(accounts)
}

func (g *sessionGuard) observe(pool *Pool, heap heapState) {
	if heap.cycles != g.cycles { // the pool changes all the time, but heap.live only now
		g.uncharged, g.cycles = heap.live-min(heap.live, uint64(max(pool.Used()-pool.unallocated.Load(), 0))), heap.cycles
		g.layers.resize(int(g.uncharged / max(heap.growthStep(), 1)))
		if g.uncharged+heap.limit/16 < g.endedAt {
			delete(g.endedInVain, g.lastEnded)
		}
	}
	now, needed := time.Now(), uint64(pool.size/cloggedShare)
	elapsed, clogged := now.Sub(cmp.Or(g.lastCheck, now)), g.uncharged+needed > heap.full()
	switch g.lastCheck = now; {
	case clogged:
		g.cloggedFor += elapsed
	case heap.live+needed > heap.full():
		g.cloggedFor = max(g.cloggedFor-elapsed, 0)
	default:
		g.cloggedFor = 0
	}
	if clogged || heap.live > heap.critical() {
		g.lastShort = now
	}
	if g.endedInVain == nil || len(g.endedInVain) > 0 && now.Sub(g.lastShort) > acquittalTime {
		g.endedInVain = map[string]int{}
	}
}

// keepsGrowing reports whether the critical live objects have grown by another growthStep and stayed there.
func (g *sessionGuard) keepsGrowing(heap heapState) bool {
	switch {
	case heap.live <= heap.critical():
		g.criticalAt = 0
	case g.criticalAt == 0:
		g.criticalAt, g.lastSteady = heap.live, time.Now()
	case heap.live <= g.criticalAt+heap.growthStep():
		g.lastSteady = time.Now()
	case time.Since(g.lastSteady) >= growthGrace:
		g.criticalAt, g.lastSteady = heap.live, time.Now()
		return true
	}
	return false
}

// suspect returns the user who is likely to hold the most memory, and that user's accounts. It prefers users whose
// sessions were ended in vain less often, because an innocent pool of connections is refilled at once, and must not
// shield a few sessions that leak.
func (g *sessionGuard) suspect(pool *Pool, heap heapState, withStatements bool) (user string, accounts []*Account) {
	var most int64
	for _, u := range pool.users() {
		if u.name == "" {
			continue
		}
		var own []*Account
		bytes := u.used.Load() + int64(g.layers.ownedBy(u.name))*int64(heap.growthStep())
		u.each(func(a *Account) {
			if a.isSession() {
				own, bytes = append(own, a), bytes+unchargedSessionBytes
			} else if withStatements {
				own = append(own, a)
			}
		})
		if len(own) > 0 && (accounts == nil || cmp.Or(cmp.Compare(g.endedInVain[user], g.endedInVain[u.name]), cmp.Compare(bytes, most)) > 0) {
			user, accounts, most = u.name, own, bytes
		}
	}
	return user, accounts
}

// heapLayers guesses whose uncharged memory fills the heap. It divides that memory into layers of one growthStep, and
// attributes each layer to the user who was most active when it was added. Layers are removed from the top, so
// the temporary memory of a busy user does not take over the layers of a user who has become idle.
type heapLayers struct {
	owners []string // "" if no user was active
	// activity counts each user's active accounts at the guard's checks since the last call of resize.
	activity map[string]int
}

func (l *heapLayers) recordActivity(user string) {
	if l.activity == nil {
		l.activity = map[string]int{}
	}
	l.activity[user]++
}

// resize is called after each collection with the number of layers.
func (l *heapLayers) resize(n int) {
	busiest := ""
	for user, count := range l.activity {
		if user != "" && (busiest == "" || count > l.activity[busiest]) {
			busiest = user
		}
	}
	clear(l.activity)
	for l.owners = l.owners[:min(n, len(l.owners))]; len(l.owners) < n; {
		l.owners = append(l.owners, busiest)
	}
}

func (l *heapLayers) ownedBy(user string) (n int) {
	for _, owner := range l.owners {
		if owner == user {
			n++
		}
	}
	return n
}

// disown is called when the user holds nothing any more.
func (l *heapLayers) disown(user string) {
	for i, owner := range l.owners {
		if owner == user {
			l.owners[i] = ""
		}
	}
}
