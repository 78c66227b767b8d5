package auth

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// lockTime is how long the attempt that locks a user out waits for that.
const lockTime = 2 * time.Second

// Lock shuts out users for whom too many wrong passwords were given in a row. Its functions are safe for concurrent use.
type Lock struct {
	// Limit returns how many that are; 0 for who is never locked out, or may not log in anyway.
	Limit func(user string) int
	// Shut keeps a user from logging in anywhere. After an error it is called again at the next wrong password.
	Shut func(ctx context.Context, user string) error
}

// LockBy makes the gate count wrong passwords. Observers are told of a user who is locked out as of an ended session.
func (g *Gate) LockBy(l Lock) {
	f := &failures{inRow: map[string]int{}}
	g.Observe(func(a Attempt) error {
		if a.Method != ByPassword || a.Ended || a.Again {
			return nil
		}
		if a.Err == nil {
			f.forget(a.User)
		}
		if !errors.Is(a.Err, ErrBadLogin) {
			return nil
		}
		limit := l.Limit(a.User)
		if limit == 0 || f.add(a.User) < limit {
			return nil
		}
		ctx, cancel := context.WithTimeout(context.Background(), lockTime)
		defer cancel()
		if l.Shut(ctx, a.User) == nil {
			f.forget(a.User)
			a.Ended, a.Err = true, fmt.Errorf("the user is locked out after %d failed logins", limit)
			_ = g.tell(a) // it is so all the same
		}
		return nil
	})
}

// failures counts for users who have a limit, so that strangers cannot fill it with names.
type failures struct {
	mu    sync.Mutex
	inRow map[string]int
}

func (f *failures) add(user string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.inRow[user]++
	return f.inRow[user]
}

func (f *failures) forget(user string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.inRow, user)
}
