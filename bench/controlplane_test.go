package bench

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/bench/controlplane"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestControllers runs the controller benchmark in-process at a small scale.
func TestControllers(t *testing.T) {
	testutil.Slow(t)
	o := controlplane.Options{Segments: 4000, Tables: 20, Servers: 20, Columns: 20, Changes: 20, Port: freeRange(t, 30)}
	r, err := controlplane.Run(t.Context(), t.Output(), o)
	if err != nil {
		t.Fatal(err)
	}
	r.Print(t.Output(), o)
	own := 2 * o.Segments / o.Servers
	if r.ServerSegments < own/2 || r.ServerSegments > 2*own {
		t.Errorf("a server was sent %d segments, but holds about %d", r.ServerSegments, own)
	}
	if r.Failover > 30*time.Second {
		t.Errorf("the cluster decided nothing for %v", r.Failover)
	}
}

// freeRange returns the first of n consecutive free ports. They are below the ephemeral range, so
// the kernel does not assign them to other sockets in the meantime.
func freeRange(t *testing.T, n int) int {
	t.Helper()
	free := func(port int) bool {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			return false
		}
		return l.Close() == nil
	}
	for range 100 {
		first, ok := 12_000+rand.IntN(15_000), true
		for port := first; port < first+n && ok; port++ {
			ok = free(port)
		}
		if ok {
			return first
		}
	}
	t.Fatalf("no %d free ports in a row", n)
	return 0
}
