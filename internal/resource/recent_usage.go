package resource

import (
	"math/bits"
	"time"
)

// tenant identifies a group that shares CPU time: one user's queries, or all stream consumers with a backlog.
type tenant struct {
	backlog bool
	user    string
}

// usageHalfLife is how fast recentUsage forgets. A newcomer can keep other users from the slots for about this long.
const usageHalfLife = 250 * time.Millisecond

// recentUsage records how long tenants have worked, with exponential decay. It compares time and not
// morsels, because a user controls how long a morsel takes. It is not safe for concurrent use, and the zero value
// is ready to use.
type recentUsage struct {
	backlogs, queries time.Duration            // the work of each class that held a slot
	byUser            map[string]time.Duration // all work of queries, and the sum of each application
	decayed           time.Time
}

// add records that t has held a slot for the given time, until now.
func (r *recentUsage) add(t tenant, work time.Duration, now time.Time) {
	r.decay(now)
	if t.backlog {
		r.backlogs += work
		return
	}
	r.queries += work
	r.addForUser(t.user, work, now)
}

// addForUser records work of a user's query, but not for the class of queries. Work without a slot counts only here.
// It can exceed the time of all slots, so consumers would otherwise outrank the waiting queries forever.
func (r *recentUsage) addForUser(user string, work time.Duration, now time.Time) {
	r.decay(now)
	if r.byUser == nil {
		r.byUser = map[string]time.Duration{}
	}
	for name := range userAndApplication(user) {
		r.byUser[name] += work
	}
}

func (r *recentUsage) decay(now time.Time) {
	halvings := now.Sub(r.decayed) / usageHalfLife
	if halvings < 1 {
		return
	}
	r.decayed, r.backlogs, r.queries = now, r.backlogs>>halvings, r.queries>>halvings
	for user := range r.byUser {
		if r.byUser[user] >>= halvings; r.byUser[user] < time.Millisecond {
			delete(r.byUser, user)
		}
	}
}

// isHeavy reports whether the user of t, or its application, has recently kept more than about one core busy.
func (r *recentUsage) isHeavy(t tenant) bool { return r.byUser[groupOf(t.user)] > 2*usageHalfLife }

// rank orders tenants: the lowest should run next. Consumers never have the same rank as queries. Users are
// bucketed by powers of two, so that the shorter query wins among users with similar usage. An application ranks
// as one user, and its subjects by their own usage within that rank.
func (r *recentUsage) rank(t tenant) int {
	const buckets = 64
	const first, last = -1, buckets * buckets
	switch {
	case !t.backlog:
		return r.bucket(groupOf(t.user))*buckets + r.bucket(t.user)
	case r.backlogs < r.queries:
		return first
	default:
		return last
	}
}

func (r *recentUsage) bucket(name string) int {
	return bits.Len64(uint64(r.byUser[name] / time.Millisecond))
}
