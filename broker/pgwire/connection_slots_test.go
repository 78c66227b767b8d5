package pgwire

import (
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/auth"
)

func TestConnectionSlots(t *testing.T) {
	var slots connectionSlots
	cfg := &Config{MaxConnections: reservedConnections + 2, ConnectionLimit: func(user string) int {
		if user == "bob" {
			return -1
		}
		return 1
	}}
	f := func(user string, admitted bool) {
		t.Helper()
		err := slots.acquire(cfg, &auth.Principal{User: user}, user == "admin")
		if (err == nil) != admitted || err != nil && sqlerr.Code(err) != sqlerr.TooManyConnections {
			t.Fatalf("%s: %v", user, err)
		}
	}
	f("ann", true)
	f("ann", false)
	slots.release(&auth.Principal{User: "ann"})
	f("ann", true)
	f("bob", true)
	f("bob", false)
	for range reservedConnections {
		f("admin", true)
	}
	f("admin", false)
}

func TestOneUserCannotTakeAllConnections(t *testing.T) {
	var slots connectionSlots
	cfg, taken := &Config{MaxConnections: 100}, 0
	for slots.acquire(cfg, &auth.Principal{User: "ann"}, false) == nil {
		taken++
	}
	if err := slots.acquire(cfg, &auth.Principal{User: "bob"}, false); taken != 90 || err != nil {
		t.Errorf("ann has %d connections, and bob gets %v", taken, err)
	}
}

func TestApplicationTokensCountForTheirRole(t *testing.T) {
	for limit, want := range map[int]int{5: 5, -1: 950} {
		cfg := &Config{MaxConnections: 1000, ConnectionLimit: func(role string) int { return map[string]int{"shop": limit}[role] }}
		var slots connectionSlots
		for i := range cfg.MaxConnections {
			if slots.acquire(cfg, &auth.Principal{User: "app:shop:" + strconv.Itoa(i), External: true, Roles: []string{"shop"}}, false) != nil {
				break
			}
		}
		if slots.total != want {
			t.Errorf("limit %d: the role has %d connections, want %d", limit, slots.total, want)
		}
	}
}
