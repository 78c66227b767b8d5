package pgwire

import (
	"sync"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// reservedConnections is the number of slots that only administrators can take, so that they can
// log in to a full broker. It is PostgreSQL's default for superuser_reserved_connections.
const reservedConnections = 3

// connectionSlots counts authenticated connections. It is safe for concurrent use.
type connectionSlots struct {
	mu     sync.Mutex
	total  int
	byUser map[string]int
}

// acquire takes a slot for a user, or fails with SQLSTATE 53300.
func (s *connectionSlots) acquire(cfg *Config, user string, admin bool) error {
	limit := -1
	if !admin && cfg.ConnectionLimit != nil {
		limit = cfg.ConnectionLimit(user)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.total >= cfg.MaxConnections:
		return sqlerr.New(sqlerr.TooManyConnections, "sorry, too many clients already")
	case !admin && s.total >= cfg.MaxConnections-reservedConnections:
		return sqlerr.New(sqlerr.TooManyConnections, "remaining connection slots are reserved for administrators")
	case !admin && s.total >= cfg.MaxConnections-cfg.MaxConnections/10 && s.byUser[user] > s.total/2:
		// One user must not be able to lock out all others.
		return sqlerr.New(sqlerr.TooManyConnections, "remaining connection slots are reserved for users other than %q", user)
	case limit >= 0 && s.byUser[user] >= limit:
		return sqlerr.New(sqlerr.TooManyConnections, "too many connections for role %q", user)
	}
	if s.byUser == nil {
		s.byUser = map[string]int{}
	}
	s.total++
	s.byUser[user]++
	return nil
}

// release returns a slot that acquire gave to a user.
func (s *connectionSlots) release(user string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total--
	if s.byUser[user]--; s.byUser[user] == 0 {
		delete(s.byUser, user)
	}
}
