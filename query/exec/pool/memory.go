package pool

import (
	"fmt"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Memory enforces a byte limit on the total usage that a leaf's workers report. It is safe for
// concurrent use.
type Memory struct {
	Limit int64 // in bytes; 0 means unlimited
	// Account is the statement's account, which is also charged.
	Account *resource.Account
	used    atomic.Int64
	peak    atomic.Int64
	taken   atomic.Int64 // bytes reserved from Account
}

// MinReserve is the size in bytes below which an allocation needs no advance reservation.
const MinReserve = 64 << 10

// Share is one worker's reservation. It is not safe for concurrent use.
type Share struct {
	m    *Memory
	last int64
	// taken is the number of bytes reserved in m.Account. It can be less than last, the most
	// recently reported usage, after Set has failed.
	taken int64
}

// Share returns a handle through which one worker reports its memory usage to m, starting at zero
// bytes.
func (m *Memory) Share() Share { return Share{m: m} }

// Used returns the total bytes in use.
func (m *Memory) Used() int64 { return m.used.Load() }

// UnderPressure reports whether usage exceeds half the limit or the statement's account is under
// pressure. Operators that can flush should then do so.
func (m *Memory) UnderPressure() bool {
	return m.Limit > 0 && m.used.Load() > m.Limit/2 || m.Account.UnderPressure(0)
}

// Peak returns the highest usage in bytes.
func (m *Memory) Peak() int64 { return m.peak.Load() }

// Reserve reserves n bytes, or releases them if n is negative. On error, nothing is reserved.
func (m *Memory) Reserve(n int64) error {
	s := Share{m: m}
	err := s.Set(n)
	if err != nil {
		m.used.Add(-n)
		m.Account.Release(s.taken)
	}
	return err
}

// ReleaseAll returns all of a finished leaf's memory to the statement's account.
func (m *Memory) ReleaseAll() { m.Account.Release(m.taken.Swap(0)) }

// Held returns the worker's usage in bytes.
func (s *Share) Held() int64 { return s.last }

// Set sets the worker's usage to n bytes. It fails with SQLSTATE 53200 if the total exceeds the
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
	if err := s.m.Account.Reserve(n - s.taken); err != nil {
		return err
	}
	if n != s.taken {
		s.m.taken.Add(n - s.taken)
	}
	s.taken = n
	return nil
}

// byteSize formats a number of bytes in the largest unit that divides it evenly.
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
