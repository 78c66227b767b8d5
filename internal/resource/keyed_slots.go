package resource

import (
	"cmp"
	"context"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// KeyedSlots is a semaphore for each key, which is usually a user's name. It limits work that can be neither interrupted
// nor throttled, such as a pass of the SQL parser. Each key has one slot per core, so its requests cannot pile up as
// runnable goroutines. The subjects of an application together have two per core, so that one subject cannot take them all.
// It is safe for concurrent use, and the zero value is ready to use.
type KeyedSlots struct {
	// PerKey, if not 0, replaces the number of slots of each key. Applications then have no limit of their own.
	PerKey int

	mu    sync.Mutex // guards byKey and slotSet.callers
	byKey map[slotKey]*slotSet
}

type slotKey struct{ scope, key string }

type slotSet struct {
	taken   *semaphore.Weighted
	callers int // running or waiting
}

// Run waits for one of the key's slots and calls work, which must not call Run. If ctx ends first, Run
// returns its cause instead.
func (s *KeyedSlots) Run(ctx context.Context, key string, work func()) error {
	return s.RunIn(ctx, "", key, work)
}

// RunIn is like Run, but each scope has slots of its own for every key.
func (s *KeyedSlots) RunIn(ctx context.Context, scope, key string, work func()) error {
	release, err := s.acquireIn(ctx, scope, key, 1)
	if err != nil {
		return err
	}
	defer release()
	work()
	return nil
}

// Acquire waits in FIFO order for n of the key's slots, or for all of them if there are fewer. The caller must call
// release, and may do so repeatedly. If ctx ends first, Acquire returns its cause.
func (s *KeyedSlots) Acquire(ctx context.Context, key string, n int) (release func(), err error) {
	return s.acquireIn(ctx, "", key, n)
}

func (s *KeyedSlots) acquireIn(ctx context.Context, scope, key string, n int) (release func(), err error) {
	size := cmp.Or(s.PerKey, Cores())
	n = min(n, size)
	releaseOwn, err := s.acquire(ctx, slotKey{scope, key}, n, size)
	app := application(key)
	if err != nil || app == "" || s.PerKey != 0 {
		return releaseOwn, err
	}
	releaseShared, err := s.acquire(ctx, slotKey{scope, app}, n, 2*size)
	if err != nil {
		releaseOwn()
		return nil, err
	}
	return func() {
		releaseShared()
		releaseOwn()
	}, nil
}

// acquire waits for n slots of a key that has size slots.
func (s *KeyedSlots) acquire(ctx context.Context, key slotKey, n, size int) (release func(), err error) {
	slots := s.count(key, 1, size)
	if slots.taken.Acquire(ctx, int64(n)) != nil {
		s.count(key, -1, size)
		return nil, context.Cause(ctx)
	}
	return sync.OnceFunc(func() {
		slots.taken.Release(int64(n))
		s.count(key, -1, size)
	}), nil
}

// count adds n callers to a key's slots, which exist only while they have any.
func (s *KeyedSlots) count(key slotKey, n, size int) *slotSet {
	s.mu.Lock()
	defer s.mu.Unlock()
	slots := s.byKey[key]
	if slots == nil {
		if s.byKey == nil {
			s.byKey = map[slotKey]*slotSet{}
		}
		slots = &slotSet{taken: semaphore.NewWeighted(int64(size))}
		s.byKey[key] = slots
	}
	if slots.callers += n; slots.callers == 0 {
		delete(s.byKey, key)
	}
	return slots
}

// turns has the slots of Account.InTurn, by user.
var turns KeyedSlots

// InTurn waits for one of the slots of a's user and calls work, which must not call InTurn. It is for a step of a
// statement that can take seconds and cannot be interrupted, because dozens of those would hold up all other users. It
// fails only if the statement is canceled first. Work without a user does not wait, because it has few goroutines and
// serves many users. a may be nil.
func (a *Account) InTurn(work func()) error {
	if a.User() == "" {
		work()
		return nil
	}
	if turns.Run(a.ctx, a.user, work) != nil {
		return sqlerr.Canceled(a.ctx)
	}
	return nil
}
