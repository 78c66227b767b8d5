package resource

import (
	"cmp"
	"context"
	"sync"

	"golang.org/x/sync/semaphore"
)

// UserSlots limits work that can be neither interrupted nor throttled, such as a pass of the SQL parser.
// Each user has one slot per core, so a user's requests cannot pile up as runnable goroutines. It is safe
// for concurrent use, and the zero value is ready to use.
type UserSlots struct {
	// PerUser, if not 0, replaces the number of slots of each user.
	PerUser int

	mu     sync.Mutex // guards byUser and slotSet.callers
	byUser map[string]*slotSet
}

type slotSet struct {
	taken   *semaphore.Weighted
	callers int // running or waiting
}

// Run waits for one of the user's slots and calls work, which must not call Run. If ctx ends first, Run
// returns its cause instead.
func (s *UserSlots) Run(ctx context.Context, user string, work func()) error {
	release, err := s.Acquire(ctx, user, 1)
	if err != nil {
		return err
	}
	defer release()
	work()
	return nil
}

// Acquire waits in FIFO order for n of the user's slots, or for all of them if there are fewer. The caller must call
// release, and may do so repeatedly. If ctx ends first, Acquire returns its cause.
func (s *UserSlots) Acquire(ctx context.Context, user string, n int) (release func(), err error) {
	slots := s.count(user, 1)
	weight := int64(min(n, s.size()))
	if slots.taken.Acquire(ctx, weight) != nil {
		s.count(user, -1)
		return nil, context.Cause(ctx)
	}
	return sync.OnceFunc(func() {
		slots.taken.Release(weight)
		s.count(user, -1)
	}), nil
}

func (s *UserSlots) size() int { return cmp.Or(s.PerUser, Cores()) }

// count adds n callers to a user's slots, which exist only while they have any.
func (s *UserSlots) count(user string, n int) *slotSet {
	s.mu.Lock()
	defer s.mu.Unlock()
	slots := s.byUser[user]
	if slots == nil {
		if s.byUser == nil {
			s.byUser = map[string]*slotSet{}
		}
		slots = &slotSet{taken: semaphore.NewWeighted(int64(s.size()))}
		s.byUser[user] = slots
	}
	if slots.callers += n; slots.callers == 0 {
		delete(s.byUser, user)
	}
	return slots
}
