package auth

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// lockoutTimeout bounds a call to Lockout.Disable.
const lockoutTimeout = 2 * time.Second

// Lockout configures account lockout after consecutive wrong passwords. Its functions must be safe
// for concurrent use.
type Lockout struct {
	// Limit returns the user's failure limit, or 0 if lockout does not apply.
	Limit func(user string) int
	// Disable blocks the user cluster-wide. After an error it is retried on the next wrong
	// password.
	Disable func(ctx context.Context, user string) error
}

// EnableLockout locks users out after too many consecutive wrong passwords. A lockout is reported
// to observers (see Observe) as an Attempt with Ended set.
func (g *Gate) EnableLockout(l Lockout) {
	f := &failures{consecutive: map[string]int{}}
	g.Observe(func(a Attempt) error {
		if a.Method != ByPassword || a.Ended || a.Repeated {
			return nil
		}
		if a.Err == nil {
			f.reset(a.User)
		}
		if !errors.Is(a.Err, ErrBadLogin) {
			return nil
		}
		limit := l.Limit(a.User)
		if limit == 0 || f.add(a.User) < limit {
			return nil
		}
		ctx, cancel := context.WithTimeout(context.Background(), lockoutTimeout)
		defer cancel()
		if l.Disable(ctx, a.User) == nil {
			f.reset(a.User)
			a.Ended, a.Err = true, fmt.Errorf("the user is locked out after %d failed logins", limit)
			_ = g.notify(a) // the user stays locked out even if an observer fails
		}
		return nil
	})
}

// failures counts consecutive wrong passwords per user. It tracks only users with a failure limit,
// so attackers cannot grow it with arbitrary names.
type failures struct {
	mu          sync.Mutex
	consecutive map[string]int
}

func (f *failures) add(user string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.consecutive[user]++
	return f.consecutive[user]
}

func (f *failures) reset(user string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.consecutive, user)
}
