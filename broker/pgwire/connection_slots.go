package pgwire

import (
	"cmp"
	"sync"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/auth"
)

// reservedConnections is the number of slots that only administrators can take, so that they can
// log in to a full broker. It is PostgreSQL's default for superuser_reserved_connections.
const reservedConnections = 3

// connectionSlots counts authenticated connections. It is safe for concurrent use.
type connectionSlots struct {
	mu     sync.Mutex
	total  int
	byUser map[string]int // an application token counts for its user and for the role of its key
}

// acquire takes a slot for a user, or fails with SQLSTATE 53300.
func (s *connectionSlots) acquire(cfg *Config, p *auth.Principal, admin bool) error {
	user, role := p.User, cmp.Or(p.SigningRole(), p.User)
	limit := -1
	if !admin && cfg.ConnectionLimit != nil {
		limit = cfg.ConnectionLimit(role)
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
	case !admin && s.total >= cfg.MaxConnections-cfg.MaxConnections/20 && s.byUser[role] > s.total/2:
		// Nor must one signing key, which can name any number of users.
		return sqlerr.New(sqlerr.TooManyConnections, "remaining connection slots are reserved for roles other than %q", role)
	case limit >= 0 && s.byUser[role] >= limit:
		return sqlerr.New(sqlerr.TooManyConnections, "too many connections for role %q", role)
	}
	if s.byUser == nil {
		s.byUser = map[string]int{}
	}
	s.add(p, 1)
	return nil
}

// release returns a slot that acquire gave to a user.
func (s *connectionSlots) release(p *auth.Principal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.add(p, -1)
}

// add counts n connections of p. The caller holds mu.
func (s *connectionSlots) add(p *auth.Principal, n int) {
	s.total += n
	names := []string{p.User}
	if role := p.SigningRole(); role != "" {
		names = append(names, role)
	}
	for _, name := range names {
		if s.byUser[name] += n; s.byUser[name] == 0 {
			delete(s.byUser, name)
		}
	}
}
