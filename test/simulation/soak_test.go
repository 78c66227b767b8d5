package simulation

import (
	"context"
	"flag"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	_ "unsafe" // for go:linkname

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/test/workload"
)

var (
	soakDays  = flag.Int("sim-soak-days", 0, "instead of injecting faults, run the soak test for this many days")
	soakAwake = flag.Duration("sim-soak-awake", 20*time.Second, "how long the cluster runs after each shift's work before the soak test suspends it")
)

// suspension is added to the next step of the virtual clock. All timers that fall due meanwhile fire
// late and once, as on machines that were suspended.
//
//go:linkname suspension runtime.simSuspension
var suspension time.Duration

const (
	shiftsPerDay = 4
	shiftLength  = 24 * time.Hour / shiftsPerDay
	rowsPerShift = 16
	soakKeys     = 10
	// warmUpDays covers the life of a row: its retention, the restore window, and the passes in between.
	// The levels of the next comparedDays are compared with those of the last comparedDays.
	warmUpDays, comparedDays = 4, 2
)

// soak runs the same work day after day, and checks that the cluster's use of resources stops growing.
func soak(t *testing.T, seed uint64, log *slog.Logger, trace *trace) {
	if least := warmUpDays + 3*comparedDays; *soakDays < least {
		t.Fatalf("the soak test needs at least %d days", least)
	}
	// With more controllers, a suspension would change the leader, and so discard what the leader has leaked.
	c := startCluster(t, seed, settings{controllers: 1, brokers: 1, servers: 2}, log, trace)
	ctx, began := t.Context(), time.Now()
	earlyPeak, lateSum := levels{}, levels{}
	var objectsBefore levels
	var heapBefore int64
	for shift := range *soakDays * shiftsPerDay {
		day := shift / shiftsPerDay
		// Record every allocation of the first day after the warm-up. What is left of them at the end has leaked.
		if runtime.MemProfileRate = 0; shift == warmUpDays*shiftsPerDay {
			objectsBefore, heapBefore = profiledObjects(), testutil.LiveBytes()
		}
		if day == warmUpDays {
			runtime.MemProfileRate = 1
		}
		c.eventually(func() error { return c.Ready(ctx) })
		c.runShift(ctx, shift)
		time.Sleep(*soakAwake)
		for name, n := range c.measureLevels(ctx) {
			if day >= *soakDays-comparedDays {
				lateSum[name] += n
			} else if day >= warmUpDays && day < warmUpDays+comparedDays {
				earlyPeak[name] = max(earlyPeak[name], n)
			}
		}
		suspension = max(time.Until(began.Add(time.Duration(shift+1)*shiftLength)), 0)
		time.Sleep(5 * time.Second)
	}
	fmt.Printf("simulated %d days, and after the warm-up the heap grew by %d kB\n", *soakDays, (testutil.LiveBytes()-heapBefore)/1000)
	// Most levels rise and fall during a day, so compare the late mean with the early peak.
	for _, name := range slices.Sorted(maps.Keys(lateSum)) {
		if early, late := earlyPeak[name], lateSum[name]/(comparedDays*shiftsPerDay); late > early+early/10+2 {
			t.Errorf("VIOLATION: %s grew from at most %d to %d", name, early, late)
		}
	}
	// A stale pointer can retain an object or two, but a leak retains some for every shift.
	objects := profiledObjects()
	for _, site := range slices.Sorted(maps.Keys(objects)) {
		if left := objects[site] - objectsBefore[site]; left >= shiftsPerDay {
			t.Errorf("VIOLATION: %d objects from day %d are still in use: %s", left, warmUpDays+1, site)
		}
	}
	if !strings.Contains(c.exportState(ctx), `"MergeRollupTask"`) {
		t.Error("no merge has run")
	}
}

// runShift does the work of one shift. Three tables live forever. Another one is created, with a name
// and a model that change, and that of the previous shift is dropped.
func (c *cluster) runShift(ctx context.Context, shift int) {
	conn, err := c.Connect(ctx, 0)
	must(c.t, err)
	defer conn.Close()
	exec := func(format string, args ...any) {
		c.t.Helper()
		if _, err := conn.Exec(ctx, fmt.Sprintf(format, args...)); err != nil {
			c.t.Fatalf("shift %d: %s: %v", shift, fmt.Sprintf(format, args...), err)
		}
	}
	const columns, expiring = "ts timestamp, shift int", "time_column = ts, retention = '2 days'"
	if shift == 0 {
		exec("CREATE TABLE events (id int, %s) WITH (%s, tiers = '1 day: s3', stream.flush_rows = 4, %s)", columns, expiring, c.CreateTopic("events", 1))
		exec("CREATE TABLE devices (id int PRIMARY KEY, %s) WITH (mode = upsert, %s, stream.flush_rows = 16, %s)", columns, expiring, c.CreateTopic("devices", 1))
		exec("CREATE TABLE orders (id int PRIMARY KEY, %s)", columns)
	}
	now := time.Now().UTC().Format(time.DateTime)
	var records []string
	for i := range rowsPerShift {
		records = append(records, fmt.Sprintf(`{"id": %d, "ts": %q, "shift": %d}`, i%soakKeys, now, shift))
	}
	rows := fmt.Sprintf("SELECT %d + i, '%s', %d FROM generate_series(1, %d) i", shift*rowsPerShift, now, shift, rowsPerShift)
	must(c.t, c.Produce("events", 0, records))
	must(c.t, c.Produce("devices", 0, records))
	exec("INSERT INTO orders %s", rows)
	exec("UPDATE orders SET ts = '%s' WHERE shift = %d", now, shift-1)
	exec("DELETE FROM orders WHERE shift < %d", shift-1)

	scratch := fmt.Sprint("scratch_", shift)
	if model := shift % shiftsPerDay; model == 0 {
		exec("CREATE TABLE %s (id int, %s) WITH (%s)", scratch, columns, c.CreateTopic("scratch", 1))
		must(c.t, c.Produce("scratch", 0, records))
	} else {
		exec("CREATE TABLE %s "+[]string{"(id int, %s)", "(id int PRIMARY KEY, %s)", "(id int PRIMARY KEY, %s) WITH SYSTEM VERSIONING"}[model-1], scratch, columns)
		exec("INSERT INTO %s (id, ts, shift) %s", scratch, rows)
	}
	if shift > 0 {
		exec("DROP TABLE scratch_%d", shift-1)
	}

	c.awaitCount(ctx, conn, scratch, rowsPerShift)
	c.awaitCount(ctx, conn, "devices WHERE shift = "+fmt.Sprint(shift), soakKeys)
	c.awaitCount(ctx, conn, "orders", min(shift+1, 2)*rowsPerShift)
	const unexpired = 2*shiftsPerDay - 1
	c.awaitCount(ctx, conn, "events WHERE id >= 0 AND shift > "+fmt.Sprint(shift-unexpired), min(shift+1, unexpired)*rowsPerShift)
}

// awaitCount waits until a FROM clause has the given number of rows.
func (c *cluster) awaitCount(ctx context.Context, conn workload.Conn, from string, want int) {
	c.t.Helper()
	c.eventually(func() error {
		res, err := conn.Exec(ctx, "SELECT count(*) FROM "+from)
		if err == nil && res.Rows[0][0] != int64(want) {
			err = fmt.Errorf("%s has %d rows, want %d", from, res.Rows[0][0], want)
		}
		return err
	})
}

// levels holds the amount of each resource that the cluster uses, by name.
type levels map[string]int64

// cappedRecords are the kinds of record in the cluster state that form a history with a fixed limit,
// which this workload does not reach within days. The tests of package state check these limits.
var cappedRecords = []string{"usage", "job", "writtenKeys", "commit"}

// cappedAllocators matches the stacks, as profiledObjects writes them, of allocations that may outlive the
// data. Each belongs to a history with a fixed limit that this workload does not reach, or to the test.
var cappedAllocators = regexp.MustCompile(strings.Join([]string{
	`raft\.\(\*fsm\)\.Apply`,                // the buffer of recent changes, and cappedRecords
	`^api\.\(\*Client\)\.Watch <|addCommit`, // the watchers' copies of cappedRecords
	`^(test/|server/servertest|internal/testutil|internal/vfs\.\(\*[mM]em)`,
}, "|"))

// recordKind matches the start of a record in an export of the cluster state.
var recordKind = regexp.MustCompile(`^\{(?:"entity": *\{)?"(\w+)"`)

func (c *cluster) measureLevels(ctx context.Context) levels {
	l := levels{"goroutines": int64(runtime.NumGoroutine())}
	for _, m := range c.machines {
		l["files of servers"] += countFiles(m.disk.mem, "data")
		for _, registry := range m.node.Registries() {
			families, err := registry.Gather()
			must(c.t, err)
			for _, f := range families {
				l["series of "+f.GetName()] += int64(len(f.Metric))
			}
		}
	}
	must(c.t, fs.WalkDir(os.DirFS("."), ".", func(name string, _ fs.DirEntry, err error) error {
		// This workload takes months to cause the two snapshots that Raft retains, so count each once.
		// A third one then exceeds the tolerance.
		if strings.HasSuffix(path.Dir(name), "raft/snapshots") {
			l["Raft snapshots"]++
			return fs.SkipDir
		}
		l["other files"]++
		return err
	}))
	for _, o := range c.bucket.sorted(func(object) bool { return true }) {
		prefix, _, _ := strings.Cut(o.Key, "/")
		l["objects in "+prefix]++
	}
	records, bytes := levels{}, levels{}
	for line := range strings.Lines(c.exportState(ctx)) {
		kind := recordKind.FindStringSubmatch(line)[1]
		if !slices.Contains(cappedRecords, kind) {
			records[kind]++
			bytes[kind] += int64(len(line))
		}
	}
	// A leak adds records or makes them larger. Their total size would exceed its tolerance whenever a small
	// count varies by one.
	for kind, n := range records {
		l["state records of kind "+kind], l["bytes per state record of kind "+kind] = n, bytes[kind]/n
	}
	return l
}

// profiledObjects returns the number of live objects in the memory profile by their size and stack,
// without those of cappedAllocators. A stack lists the functions of this module, as in "callee < caller".
func profiledObjects() levels {
	runtime.GC()
	runtime.GC() // the second collection empties the pools
	n, _ := runtime.MemProfile(nil, false)
	records := make([]runtime.MemProfileRecord, n+100)
	n, _ = runtime.MemProfile(records, false)
	objects := levels{}
	for _, r := range records[:n] {
		var functions []string
		for frames, more := runtime.CallersFrames(r.Stack()), true; more; {
			var frame runtime.Frame
			frame, more = frames.Next()
			if name, ok := strings.CutPrefix(frame.Function, "github.com/alluviumdb/alluvium/"); ok {
				functions = append(functions, name)
			}
		}
		// Unrelated tiny objects share blocks of 16 bytes, which any one of them keeps alive.
		if stack, size := strings.Join(functions, " < "), r.AllocBytes/max(r.AllocObjects, 1); stack != "" && size > 16 && !cappedAllocators.MatchString(stack) {
			site := fmt.Sprintf("%d bytes in %s", size, stack)
			objects[site] = max(objects[site], r.InUseObjects())
		}
	}
	return objects
}

// exportState returns the cluster state as JSON Lines.
func (c *cluster) exportState(ctx context.Context) (export string) {
	c.eventually(func() error { return c.Call(ctx, "POST", "/v1/state/export", nil, &export) })
	return export
}

// countFiles returns the number of files and directories below dir.
func countFiles(fsys vfs.FS, dir string) (n int64) {
	names, _ := fsys.List(dir) // fails for a file
	for _, name := range names {
		n += 1 + countFiles(fsys, path.Join(dir, name))
	}
	return n
}
