package pgwire

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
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
		err := slots.acquire(cfg, user, user == "admin")
		if (err == nil) != admitted || err != nil && sqlerr.Code(err) != sqlerr.TooManyConnections {
			t.Fatalf("%s: %v", user, err)
		}
	}
	f("ann", true)
	f("ann", false)
	slots.release("ann")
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
	for slots.acquire(cfg, "ann", false) == nil {
		taken++
	}
	if err := slots.acquire(cfg, "bob", false); taken != 90 || err != nil {
		t.Errorf("ann has %d connections, and bob gets %v", taken, err)
	}
}
