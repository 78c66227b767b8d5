package resource

import (
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Account counts what one statement holds in this process. It is safe for
// concurrent use. The zero value and nil count without any limit.
//
// Whoever is about to allocate much announces it by Take first. The error of
// Take says that the statement is over its share: who can do with less memory,
// by writing to disk or by dropping what can be computed again, does so, gives
// back and asks again; everyone else returns the error, which is 53200 and
// tells the user what would help.
type Account struct {
	pool  *Pool
	limit int64 // 0: the pool's alone
	used  atomic.Int64
	peak  atomic.Int64
	// end stops the statement when another needs the memory that it has most of.
	end     func(error)
	done    <-chan struct{} // the statement is over
	ended   atomic.Bool
	closing atomic.Bool
}

// NewAccount returns an account that no pool stands behind.
func NewAccount(limit int64) *Account { return &Account{limit: limit} }

// Take counts n more bytes, or fails and counts none.
func (a *Account) Take(n int64) error {
	if a == nil || n <= 0 {
		a.Give(-n)
		return nil
	}
	now := a.used.Add(n)
	if a.limit > 0 && now > a.limit {
		a.used.Add(-n)
		return overLimit(now, a.limit)
	}
	if err := a.pool.take(a, n); err != nil {
		a.used.Add(-n)
		return err
	}
	for p := a.peak.Load(); now > p && !a.peak.CompareAndSwap(p, now); p = a.peak.Load() {
	}
	return nil
}

// Give takes back n bytes.
func (a *Account) Give(n int64) {
	if a == nil || n <= 0 {
		return
	}
	a.used.Add(-n)
	a.pool.give(n)
}

// Used returns the bytes that are held.
func (a *Account) Used() int64 {
	if a == nil {
		return 0
	}
	return a.used.Load()
}

// Peak returns the most bytes that were held at once.
func (a *Account) Peak() int64 {
	if a == nil {
		return 0
	}
	return a.peak.Load()
}

// Limit returns the statement's own limit, 0 for none.
func (a *Account) Limit() int64 {
	if a == nil {
		return 0
	}
	return a.limit
}

// smallShare is what a statement holds in peace though all together hold much.
const smallShare = 16 << 20

// Pressed tells whether n bytes more would take the account beyond half of what it may
// hold, or all statements beyond three quarters of theirs: who can write to disk does so
// from there on, while there is memory left to do it with.
func (a *Account) Pressed(n int64) bool {
	if a == nil {
		return false
	}
	now := a.used.Load() + n
	if a.limit > 0 && now > a.limit/2 {
		return true
	}
	return a.pool != nil && now > smallShare && (now > a.pool.size/2 || a.pool.used.Load()+n > a.pool.size/4*3)
}

// Close gives back all that is still held. The account is not used afterwards.
func (a *Account) Close() {
	if a == nil || a.closing.Swap(true) {
		return
	}
	a.pool.leave(a)
	a.Give(a.used.Load())
}

func overLimit(need, limit int64) error {
	return sqlerr.New(sqlerr.OutOfMemory, "out of memory: the query needs %s, but its limit is %s (memory_limit)", Bytes(need), Bytes(limit)).
		WithHint("Reduce the amount of data that the query holds in memory, or increase memory_limit.")
}

// Share is the part of an account that one goroutine answers for by its total.
type Share struct {
	Account *Account
	held    int64
}

// Held returns the part's bytes.
func (s *Share) Held() int64 { return s.held }

// Set replaces the part by n bytes, or fails and leaves it.
func (s *Share) Set(n int64) error {
	if n <= s.held {
		s.Account.Give(s.held - n)
		s.held = n
		return nil
	}
	if err := s.Account.Take(n - s.held); err != nil {
		return err
	}
	s.held = n
	return nil
}
