package sqlcompare

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// TestJoinStrategies reruns the recorded joins on the broker, with spilling, and with exchanges
// between servers.
func TestJoinStrategies(t *testing.T) {
	list := readFile(t, "testdata/joins.txt.gz")
	f := func(setting string, servers int, spills bool) {
		t.Helper()
		spill, err := resource.OpenSpill(vfs.NewMem(), "spill", 1<<30)
		if err != nil {
			t.Fatal(err)
		}
		ours := openWith(t, session.Config{Spill: spill})
		ours.c.Spread(servers, spill)
		if res := ours.query(setting); res.Error != "" {
			t.Fatal(res.Text)
		}
		refused, asked := 0, 0
		for i := 0; i < len(list); i += testutil.Scale(37, 4) {
			r := &list[i]
			if r.IsComment() {
				continue
			}
			asked++
			got := normalize(r.SQL, ours.query(r.SQL))
			if spills && got.Error == sqlerr.OutOfMemory {
				refused++
				continue
			}
			if !Same(got, &r.Result) {
				t.Errorf("%s; %s", setting, Difference(r.SQL, got, &r.Result))
			}
		}
		if asked < testutil.Scale(10, 100) || refused > asked/20 {
			t.Errorf("%s: of %d statements, %d were rejected", setting, asked, refused)
		}
		if spills && spill.Files() == 0 {
			t.Errorf("%s: no statement spilled", setting)
		}
		if n := ours.c.Exchanged(); servers > 0 && n < int64(asked/4) {
			t.Errorf("%s: only %d of %d statements used exchanges", setting, n, asked)
		}
	}
	f("SET leaf_joins = off", 0, false)
	f("SET exchange = on", 2, false)
	if testing.Short() {
		return // -short runs too few statements for any of them to spill
	}
	f("SET exchange = on", 1, false)
	f("SET exchange = auto", 2, false)
	f("SET memory_limit = '96kB'", 0, true)
	f("SET exchange = on; SET memory_limit = '128kB'", 2, true)
}

// TestWindowsOnServers reruns the recorded window queries through an exchange. It uses one server, so
// that floating-point sums do not depend on the order in which senders finish.
func TestWindowsOnServers(t *testing.T) {
	list := readFile(t, "testdata/windows.txt.gz")
	ours := openWith(t, session.Config{})
	ours.c.Spread(1, nil)
	if res := ours.query("SET exchange = on"); res.Error != "" {
		t.Fatal(res.Text)
	}
	for i := 0; i < len(list); i += testutil.Scale(7, 1) {
		r := &list[i]
		if r.IsComment() {
			continue
		}
		if got := normalize(r.SQL, ours.query(r.SQL)); !Same(got, &r.Result) {
			t.Error(Difference(r.SQL, got, &r.Result))
		}
	}
	if n := ours.c.Exchanged(); n < 10 {
		t.Errorf("only %d statements used exchanges", n)
	}
}
