package resource

import (
	"cmp"
	"context"
	"sync"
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
	taken   chan struct{} // a FIFO semaphore
	callers int           // running or waiting
}

// Run waits for one of the user's slots and calls work, which must not call Run. If ctx ends first, Run
// returns its cause instead.
func (s *UserSlots) Run(ctx context.Context, user string, work func()) error {
	slots := s.count(user, 1)
	defer s.count(user, -1)
	select {
	case slots.taken <- struct{}{}:
		defer func() { <-slots.taken }()
	case <-ctx.Done():
	}
	if err := context.Cause(ctx); err != nil {
		return err
	}
	work()
	return nil
}

// count adds n callers to a user's slots, which exist only while they have any.
func (s *UserSlots) count(user string, n int) *slotSet {
	s.mu.Lock()
	defer s.mu.Unlock()
	slots := s.byUser[user]
	if slots == nil {
		if s.byUser == nil {
			s.byUser = map[string]*slotSet{}
		}
		slots = &slotSet{taken: make(chan struct{}, cmp.Or(s.PerUser, Cores()))}
		s.byUser[user] = slots
	}
	if slots.callers += n; slots.callers == 0 {
		delete(s.byUser, user)
	}
	return slots
}
