package resource

import "sync"

// SharedLimit divides a resource that cannot be reclaimed among users. A user may hold three quarters of
// what the other users have left, so some of the resource always remains for the next user. This is the
// dynamic threshold of Choudhury and Hahne, "Dynamic Queue Length Thresholds for Shared-Memory Packet
// Switches" (1998). It is safe for concurrent use.
type SharedLimit struct {
	Limit int64 // must not change after the first Take

	mu     sync.Mutex // guards the fields below
	used   int64
	byUser map[string]int64
}

// shareDetail explains a failure of Take to the client.
const shareDetail = "A user can use three quarters of the part of this limit that other users are not using."

// Take takes n units if they fit in the user's share. The user "" may take all free units.
func (l *SharedLimit) Take(user string, n int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	own := l.byUser[user]
	share := l.Limit - (l.used - own)
	if user != "" {
		share -= share / 4
	}
	if own+n > share {
		return false
	}
	if l.byUser == nil {
		l.byUser = map[string]int64{}
	}
	l.byUser[user] += n
	l.used += n
	return true
}

// Release undoes Take.
func (l *SharedLimit) Release(user string, n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.used -= n
	if l.byUser[user] == n {
		delete(l.byUser, user)
	} else {
		l.byUser[user] -= n
	}
}

// Used returns the units that all users hold.
func (l *SharedLimit) Used() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.used
}
