//go:build integration

package clustertest

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// fault is something that befalls one process, or the deep store when role is "".
type fault struct {
	name, role string
	begin, end func(t *testing.T, victim string)
}

func faultsOf(c *Cluster) []fault {
	return []fault{
		{"kill -9", "server", c.Kill, c.Start},
		{"cut off", "server", c.CutOff, func(t *testing.T, _ string) { c.Connect(t) }},
		{"kill -9", "controller", c.Kill, c.Start},
		{"freeze", "server", c.Freeze, c.Thaw},
		{"kill -9", "broker", c.Kill, c.Start},
		{"full disk", "server", c.FillDisk, c.EmptyDisk},
		{"freeze", "controller", c.Freeze, c.Thaw},
		{"deep store away", "", func(t *testing.T, _ string) { c.StopDeepStore(t) }, func(t *testing.T, _ string) { c.StartDeepStore(t) }},
		{"cut off", "controller", c.CutOff, func(t *testing.T, _ string) { c.Connect(t) }},
		{"freeze", "broker", c.Freeze, c.Thaw},
	}
}

// clockFaults put the wall clock of one machine wrong.
func clockFaults(c *Cluster) []fault {
	right := func(t *testing.T, victim string) { c.StepClock(t, victim, 0) }
	var out []fault
	for _, role := range []string{"server", "controller", "broker"} {
		for what, by := range map[string]time.Duration{"clock an hour ahead": time.Hour, "clock ten minutes behind": -10 * time.Minute} {
			out = append(out, fault{what, role, func(t *testing.T, victim string) { c.StepClock(t, victim, by) }, right})
		}
	}
	return out
}

// TestChaos injects one fault at a time into a cluster with two replicas, under ingestion and query
// load. It checks that no query fails, that no broker's row count decreases, and that the table
// finally holds exactly the acknowledged records. Every kind of fault is injected at least once.
// The long form runs for 4 minutes; CHAOS_TIME sets another duration.
//
// The test does not run in parallel with others, because it asserts that replicas are at most
// replicasApart behind each other, which only holds while they get enough CPU time.
func TestChaos(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("cutting processes off needs root")
	}
	length := scale(0, 4*time.Minute)
	if v := os.Getenv("CHAOS_TIME"); v != "" {
		var err error
		length, err = time.ParseDuration(v)
		must(t, err)
	}
	settings, clocks := []string{Apart}, os.Getenv("CHAOS_CLOCKS") == "1"
	if clocks {
		settings = append(settings, SteppableClocks(t)...)
	}
	c := Up(t, settings...)
	t.Cleanup(func() { c.Connect(t) })
	var ledger Ledger
	stopProducer := startProducer(t, createKillTable(t, c, `"replication":"1"`, `"replication":"2"`), 1000, &ledger)
	waitRows(t, c, 5000, time.Minute)
	w := &watcher{c: c, ledger: &ledger, counts: counts{of: map[int]int64{}}}
	nothing := "nothing yet"
	w.now.Store(&nothing)
	var watchers []func(context.Context)
	for i := range 4 {
		watchers = append(watchers, func(ctx context.Context) { w.watch(ctx, t, i) })
	}
	stopQueries := background(t, watchers...)

	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	faults := faultsOf(c)
	if clocks {
		faults = append(faults, clockFaults(c)...)
	}
	for i, end := 0, time.Now().Add(length); i < len(faults) || time.Now().Before(end); i++ {
		w.suffer(t, faults[i%len(faults)], rng)
	}
	stopQueries()
	stopProducer()
	t.Logf("%d records; %d queries, %d failed", ledger.Records.Load(), w.asked.Load(), w.failed.Load())
	verify(t, c, &ledger)
}

// watcher asks for the count all the time.
type watcher struct {
	c             *Cluster
	ledger        *Ledger
	asked, failed atomic.Int64
	now           atomic.Pointer[string] // what fails at the moment
	counts        counts
}

// counts are the highest counts that queries have seen. Replicas are a fetch apart: what
// one broker has shown it never takes back, another one may be that much behind.
type counts struct {
	mu   sync.Mutex
	of   map[int]int64 // by the process of a broker
	all  int64
	aged [2]int64 // all, as of one to two seconds ago, and since
	at   time.Time
}

const replicasApart = time.Second

// before returns what a query that begins now must see at least: of each broker, and of
// all that are not among them.
func (c *counts) before() (of map[int]int64, others int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); now.Sub(c.at) > replicasApart {
		c.aged, c.at = [2]int64{c.aged[1], c.all}, now
	}
	return maps.Clone(c.of), c.aged[0]
}

func (c *counts) note(pid int, n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.of[pid], c.all = max(c.of[pid], n), max(c.all, n)
}

func (w *watcher) suffer(t *testing.T, f fault, rng *rand.Rand) {
	victim := ""
	if f.role != "" {
		ps := w.c.Role(f.role)
		victim = ps[rng.IntN(len(ps))].Name
	}
	what := f.name + " " + victim
	t.Logf("%s after %d records", what, w.ledger.Records.Load())
	w.now.Store(&what)
	f.begin(t, victim)
	time.Sleep(time.Duration(2000+rng.IntN(6000)) * time.Millisecond)
	f.end(t, victim)
	w.whole(t)
}

// whole waits until every segment is served by two servers again: only then may the
// next one fail.
func (w *watcher) whole(t *testing.T) {
	t.Helper()
	until(t, "every segment has two replicas", func() error {
		var segments int64
		var lacking string
		err := w.c.Query(t.Context(), `SELECT count(*), coalesce(string_agg(segment_name, ' ') FILTER (WHERE online_replicas < 2), '')
			FROM system.segments WHERE table_name = 'kills_REALTIME'`, &segments, &lacking)
		if err != nil || segments > 0 && lacking == "" {
			return err
		}
		return fmt.Errorf("after %s, of %d segments these have fewer: %s", *w.now.Load(), segments, lacking)
	})
}

func (w *watcher) watch(ctx context.Context, t *testing.T, first int) {
	for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		of, least := w.counts.before()
		var n int64
		broker, err := w.c.QueryFrom(ctx, first, "SELECT count(*) FROM kills", &n)
		if ctx.Err() != nil {
			return
		}
		w.asked.Add(1)
		if err != nil {
			w.failed.Add(1)
			w.c.Errorf(t, "a query failed while one node did (%s): %v", *w.now.Load(), err)
			continue
		}
		if least = max(least, of[broker.PID]); n < least {
			w.c.Errorf(t, "count(*) = %d of %s after %d (%s)", n, broker.Name, least, *w.now.Load())
		}
		w.counts.note(broker.PID, n)
	}
}
