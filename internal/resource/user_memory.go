package resource

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// userMemory holds the open accounts of one user in a Pool. Accounts without a user share the name "".
//
// Each user has a separate lock. In an overloaded process, every handoff of a contended lock waits for the Go
// scheduler, so a lock that one user's hundreds of statements search under would stall everyone else.
type userMemory struct {
	name string
	used atomic.Int64 // the sum of Account.used
	open int          // the number of accounts, guarded by Pool.mu
	// application is shared by the subjects of an application, and nil for other users.
	application *applicationMemory
	// awaited is the part of used that the user's sessions are still waiting for.
	awaited atomic.Int64

	mu       sync.Mutex
	accounts map[*Account]struct{}
}

type applicationMemory struct {
	used     atomic.Int64
	subjects int // those with open accounts, guarded by Pool.mu
}

// count adds n to the bytes of the user and of the user's application.
func (u *userMemory) count(n int64) {
	if u.used.Add(n); u.application != nil {
		u.application.used.Add(n)
	}
}

// groupUsed returns the bytes of the user's application, or else those of the user.
func (u *userMemory) groupUsed() int64 {
	if u.application != nil {
		return u.application.used.Load()
	}
	return u.used.Load()
}

func (u *userMemory) add(a *Account) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.accounts[a] = struct{}{}
}

func (u *userMemory) remove(a *Account) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.accounts, a)
}

// each calls f for every account. f must not block.
func (u *userMemory) each(f func(*Account)) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for a := range u.accounts {
		f(a)
	}
}

// largest returns nil if the user's last account has just been closed.
func (u *userMemory) largest() (largest *Account) {
	u.each(func(a *Account) {
		if largest == nil || a.Used() > largest.Used() {
			largest = a
		}
	})
	return largest
}

// share returns the bytes by which users are ranked for cancellation: first those of the user's group (see groupOf), and
// then the user's own. Accounts without a user are unrelated, so only the largest one counts.
func (u *userMemory) share() [2]int64 {
	if u.name == "" {
		return [2]int64{u.largest().Used()}
	}
	return [2]int64{u.groupUsed(), u.used.Load()}
}

// open adds a to the pool, which may be nil.
func (p *Pool) open(a *Account) *Account {
	if a.ctx != nil {
		a.observer, _ = a.ctx.Value(activityKey{}).(*Activity)
	}
	if p == nil {
		return a
	}
	p.mu.Lock()
	u := p.byUser[a.user]
	if u == nil {
		u = p.addUser(a.user)
	}
	u.open++
	p.mu.Unlock()
	a.pool, a.owner, a.opened = p, u, uptime()
	u.add(a)
	return a
}

func (p *Pool) leave(a *Account) {
	if p == nil {
		return
	}
	a.owner.remove(a)
	p.mu.Lock()
	defer p.mu.Unlock()
	if a.owner.open--; a.owner.open == 0 {
		p.removeUser(a.owner)
	}
}

// addUser registers a user who has no open accounts. The caller holds p.mu.
func (p *Pool) addUser(name string) *userMemory {
	u := &userMemory{name: name, accounts: map[*Account]struct{}{}}
	p.byUser[name] = u
	if app := application(name); app != "" {
		if p.byApplication[app] == nil {
			p.byApplication[app] = &applicationMemory{}
		}
		u.application = p.byApplication[app]
		u.application.subjects++
	}
	return u
}

// removeUser undoes addUser. The caller holds p.mu.
func (p *Pool) removeUser(u *userMemory) {
	delete(p.byUser, u.name)
	if u.application != nil {
		if u.application.subjects--; u.application.subjects == 0 {
			delete(p.byApplication, application(u.name))
		}
	}
}

// users returns the users who have open accounts.
func (p *Pool) users() []*userMemory {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Values(p.byUser))
}
