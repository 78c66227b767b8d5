package pool

import (
	"fmt"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Memory accounts for what the workers of one leaf hold. Each worker reports
// its total now and then; the limit is on the sum.
type Memory struct {
	Limit int64 // 0: none
	// Account is the statement's, from which the sum is taken.
	Account *resource.Account
	used    atomic.Int64
	peak    atomic.Int64
	taken   atomic.Int64 // from Account
}

// MinReserve is the number of bytes below which an allocation need not be
// announced.
const MinReserve = 64 << 10

// Share is one worker's part.
type Share struct {
	m    *Memory
	last int64
	// taken is what the account knows of; it is less than last after a failure.
	taken int64
}

// Share returns a part for one more worker.
func (m *Memory) Share() Share { return Share{m: m} }

// Used is what the workers hold together.
func (m *Memory) Used() int64 { return m.used.Load() }

// Pressed tells that they hold more than half of what they may: who can do with less gives
// back.
func (m *Memory) Pressed() bool {
	return m.Limit > 0 && m.used.Load() > m.Limit/2 || m.Account.Pressed(0)
}

// Peak is the most that they held.
func (m *Memory) Peak() int64 { return m.peak.Load() }

// Take counts n more bytes, or fails and counts none; fewer if n is negative.
func (m *Memory) Take(n int64) error {
	s := Share{m: m}
	err := s.Set(n)
	if err != nil {
		m.used.Add(-n)
		m.Account.Give(s.taken)
	}
	return err
}

// GiveBack returns to the account all that the leaf has taken, when it has ended.
func (m *Memory) GiveBack() { m.Account.Give(m.taken.Swap(0)) }

// Held is the worker's part.
func (s *Share) Held() int64 { return s.last }

// Set replaces the worker's part by n bytes and fails when the sum passes the
// limit.
func (s *Share) Set(n int64) error {
	if s == nil {
		return nil
	}
	now := s.m.used.Add(n - s.last)
	s.last = n
	for {
		p := s.m.peak.Load()
		if now <= p || s.m.peak.CompareAndSwap(p, now) {
			break
		}
	}
	if s.m.Limit > 0 && now > s.m.Limit && n > 0 {
		return sqlerr.New(sqlerr.OutOfMemory, "out of memory: the query exceeded its limit of %s (memory_limit)", byteSize(s.m.Limit)).
			WithHint("Group or sort fewer rows, or raise memory_limit.")
	}
	if err := s.m.Account.Take(n - s.taken); err != nil {
		return err
	}
	if n != s.taken {
		s.m.taken.Add(n - s.taken)
	}
	s.taken = n
	return nil
}

// byteSize prints a number of bytes in the largest unit that divides it.
func byteSize(n int64) string {
	for _, u := range []struct {
		size int64
		name string
	}{{1 << 30, "GB"}, {1 << 20, "MB"}, {1 << 10, "kB"}} {
		if n >= u.size && n%u.size == 0 {
			return fmt.Sprintf("%d %s", n/u.size, u.name)
		}
	}
	return fmt.Sprintf("%d bytes", n)
}
