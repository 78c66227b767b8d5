package resource

import "sync"

// FairShare returns how much of limit a user may hold while the other users hold others: three quarters of what they
// have left, so that some always remains for the next user. This is the dynamic threshold of Choudhury and Hahne,
// "Dynamic Queue Length Thresholds for Shared-Memory Packet Switches" (1998).
func FairShare(limit, others int64) int64 {
	left := max(limit-others, 0)
	return left - left/4
}

// SharedLimit divides a resource that cannot be reclaimed among users, by FairShare. An application gets the
// share of one user, which its subjects divide by the same rule. It is safe for concurrent use.
type SharedLimit struct {
	Limit int64 // must not change after the first Take

	mu     sync.Mutex // guards the fields below
	used   int64
	byUser map[string]int64 // also has the sum of each application
}

// shareDetail explains a failure of Take to the client.
const shareDetail = "A user can use three quarters of the part of this limit that other users are not using."

// Take takes n units if they fit in the user's share. The user "" may take all free units.
func (l *SharedLimit) Take(user string, n int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byUser[user]+n > l.share(user) {
		return false
	}
	l.add(user, n)
	return true
}

// add adds n units to a user. The caller holds l.mu.
func (l *SharedLimit) add(user string, n int64) {
	if l.byUser == nil {
		l.byUser = map[string]int64{}
	}
	l.used += n
	for name := range userAndApplication(user) {
		if l.byUser[name] += n; l.byUser[name] == 0 {
			delete(l.byUser, name)
		}
	}
}

// share returns how much a user may hold. The caller holds l.mu.
func (l *SharedLimit) share(user string) int64 {
	limit, used := l.Limit, l.used
	if app := application(user); app != "" {
		limit, used = FairShare(limit, used-l.byUser[app]), l.byUser[app]
	}
	others := used - l.byUser[user]
	if user == "" {
		return limit - others
	}
	return FairShare(limit, others)
}

// NearlyFull reports whether a user holds more than seven eighths of the user's share.
func (l *SharedLimit) NearlyFull(user string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	share := l.share(user)
	return l.byUser[user] > share-share/8
}

// Release undoes Take.
func (l *SharedLimit) Release(user string, n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.add(user, -n)
}

// Used returns the units that all users hold.
func (l *SharedLimit) Used() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.used
}
