package simulation

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/test/workload"
)

var (
	duration    = flag.Duration("sim-time", 0, "start new random seeds for this long; 0 runs one fixed seed")
	firstSeed   = flag.Uint64("sim-seed", 0, "run this seed, or with -sim-time start at this seed")
	rounds      = flag.Int("sim-rounds", 3, "rounds of overlapping faults before the disaster; one more follows the restore")
	hedging     = flag.Bool("sim-hedging", true, "let some seeds hedge slow requests, which can hide a replica that hangs")
	overlap     = flag.Bool("sim-overlap", true, "let faults overlap; availability is checked only in rounds with one fault")
	faultTime   = flag.Duration("sim-fault-time", time.Minute, "the longest duration of a fault, in virtual time")
	faultFilter = flag.String("sim-faults", "", "inject only the faults whose \"victim: name\" matches this regular expression")
)

// Environment variables that TestSimulation passes to the process of a seed.
const (
	seedEnv = "ALLUVIUM_SIMULATION_SEED"
	logEnv  = "ALLUVIUM_SIMULATION_LOG"
)

// TestSimulation runs each seed in a process of its own. That way a panic or a hang in a node is
// also reported with its seed and fault history, and no process-wide state crosses synctest bubbles.
func TestSimulation(t *testing.T) {
	if value := os.Getenv(seedEnv); value != "" {
		seed, err := strconv.ParseUint(value, 10, 64)
		must(t, err)
		logFile, err := os.Create(os.Getenv(logEnv))
		must(t, err)
		t.Cleanup(func() { logFile.Close() })
		tick := startWatchdog(logFile)
		testutil.VirtualTime(t, func(t *testing.T) {
			go tick(t.Context())
			simulate(t, seed, slog.New(slog.NewTextHandler(logFile, nil)))
		})
		return
	}
	testutil.Slow(t)
	first, workers := max(*firstSeed, 1), 1
	if *duration > 0 {
		workers = runtime.GOMAXPROCS(0)
		if *firstSeed == 0 {
			first = 1 + rand.Uint64N(1e9)
		}
	}
	var started atomic.Uint64
	var mu sync.Mutex // guards failures
	var failures []string
	var wg sync.WaitGroup
	deadline := time.Now().Add(*duration)
	for range workers {
		wg.Go(func() {
			for more := true; more; more = time.Now().Before(deadline) {
				seed := first + started.Add(1) - 1
				if err := runSeed(t, seed); err != nil {
					t.Error(err)
					mu.Lock()
					failures = append(failures, fmt.Sprintf("seed %d failed: %s", seed, summarizeFailure(err.Error())))
					mu.Unlock()
				}
			}
		})
	}
	wg.Wait()
	for _, failure := range failures { // repeat the failures last, because CI shows only the end of the output
		t.Log(failure)
	}
	t.Logf("simulated %d seeds (%d to %d), of which %d failed", started.Load(), first, first+started.Load()-1, len(failures))
}

// runSeed runs one seed in a child process. It keeps the log of the nodes if the seed fails.
func runSeed(t *testing.T, seed uint64) error {
	scratch, err := os.MkdirTemp(scratchRoot(), "alluvium-simulation-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	logPath := filepath.Join(os.TempDir(), fmt.Sprintf("%s-seed-%d.log", filepath.Base(scratch), seed))
	args := []string{fmt.Sprint("-sim-rounds=", *rounds), fmt.Sprint("-sim-hedging=", *hedging), "-sim-faults=" + *faultFilter,
		fmt.Sprint("-sim-overlap=", *overlap), fmt.Sprint("-sim-fault-time=", *faultTime)}
	cmd := exec.CommandContext(t.Context(), os.Args[0],
		slices.Concat(args, []string{"-test.run=^TestSimulation$", "-test.v"})...)
	// A simulation in virtual time has little parallelism, so each seed gets one core.
	cmd.Env = append(os.Environ(), fmt.Sprint(seedEnv, "=", seed), logEnv+"="+logPath, "TMPDIR="+scratch, "GOMAXPROCS=1", "GOGC=200")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("seed %d failed (%w):\n%s\nThe log of the nodes is in %s. To repeat the seed, pass -sim-seed=%d %q",
			seed, err, out, logPath, seed, args)
	}
	t.Logf("seed %d: %s, in %v of CPU time", seed, summaryPattern.Find(out), cmd.ProcessState.UserTime().Round(time.Second))
	return os.Remove(logPath)
}

var summaryPattern = regexp.MustCompile(`simulated .*`)

// scratchRoot returns the directory for temporary files. It prefers /dev/shm, where syncing the
// Raft logs costs no time, but only with 1 GiB free: containers often limit it to 64 MiB, which the
// logs would fill.
func scratchRoot() string {
	if used, total := resource.DiskBytes("/dev/shm"); total-used >= 1<<30 {
		return "/dev/shm"
	}
	return os.TempDir()
}

// stallTimeout is how much real time one virtual second may take.
const stallTimeout = 2 * time.Minute

// recoveryAllowance is how much virtual time the watchdog allows for the setup, for the recovery
// from each round, and for the restore.
const recoveryAllowance = 4 * time.Minute

// startWatchdog ends the process and writes all stacks to log if the virtual clock stands still, or
// if the seed hangs while the clock runs. It must be called outside the synctest bubble, and tick
// must run inside.
func startWatchdog(log io.Writer) (tick func(context.Context)) {
	abort := func(reason string) {
		fmt.Printf("watchdog: %s; the log of the nodes ends with all stacks\n", reason)
		if err := pprof.Lookup("goroutine").WriteTo(log, 2); err != nil {
			fmt.Println(err)
		}
		os.Exit(1)
	}
	var advanced atomic.Bool
	go func() {
		for range time.Tick(stallTimeout) {
			if !advanced.Swap(false) {
				abort("the virtual clock stands still")
			}
		}
	}()
	return func(ctx context.Context) {
		limit := time.Duration(*rounds+3) * (*faultTime + recoveryAllowance)
		for began := time.Now(); ctx.Err() == nil; time.Sleep(time.Second) {
			advanced.Store(true)
			if time.Since(began) > limit {
				abort(fmt.Sprintf("the seed has not finished after %v of virtual time", limit))
			}
		}
	}
}

func simulate(t *testing.T, seed uint64, log *slog.Logger) {
	ctx, began := t.Context(), time.Now()
	// record writes an event of the fault history to the log and to stdout. The unbuffered output
	// survives a panic.
	record := func(format string, args ...any) {
		line := fmt.Sprintf(format, args...)
		fmt.Println(time.Now().Format("15:04:05.000"), line)
		log.Info("SIMULATION: " + line)
	}

	c := startCluster(t, seed, log)
	s := c.settings
	record("settings: %+v", s)
	runner, err := workload.New(ctx, c, workload.Config{
		Seed: seed, Brokers: len(c.role("broker")), Interval: 1500 * time.Millisecond,
		Workloads: s.workloads, Replication: s.replication, LargeRows: s.largeRows, Settings: s.cluster,
		SegmentRows: s.segmentRows, MaxBuckets: s.maxBuckets, MaxFaultDuration: *faultTime, FindInDeepStore: c.findInDeepStore, Logf: record,
		Errorf: func(format string, args ...any) {
			record("VIOLATION: "+format, args...)
			t.Fail()
		},
	})
	must(t, err)
	defer runner.Stop()

	runner.Start(ctx)
	model := startTemporalModel(ctx, c, seed)
	defer model.abort()
	record("move the buckets off one server")
	c.moveBuckets(ctx)
	must(t, runner.AwaitConvergence(ctx))
	schedule := workload.NewSchedule(selectFaults(t, c.faults(ctx)), seed)
	for range *rounds {
		must(t, runner.RunRound(ctx, schedule))
	}
	runner.Stop()
	must(t, runner.Verify(ctx))
	record("compared %d histories with the temporal model", model.finish())

	recoverFromDisaster(ctx, c, runner, record)
	// A restored cluster must be as sound as a new one.
	runner.Start(ctx)
	must(t, runner.AwaitConvergence(ctx))
	must(t, runner.RunRound(ctx, schedule))
	runner.Stop()
	must(t, runner.Verify(ctx))
	record("simulated %v with %s", time.Since(began).Round(time.Second), runner.Summary())
}

// recoverFromDisaster lets the seed's disaster strike, and checks the restored cluster.
func recoverFromDisaster(ctx context.Context, c *cluster, runner *workload.Runner, record func(string, ...any)) {
	runner.Start(ctx)
	time.Sleep(recoveryPointObjective + time.Duration(c.rng.Int64N(int64(5*time.Second))))
	if c.settings.trimsStreams {
		// A restore could not re-ingest the records that a fault has deleted from the streams. Wait
		// until the segments that hold those records are sealed.
		time.Sleep(20 * time.Second)
	}
	record("%s, and restore", c.settings.disaster)
	lostAt := disasters[c.settings.disaster](ctx, c, runner)
	must(c.t, runner.VerifyRestoredStreams(ctx))
	must(c.t, runner.VerifyRestoredTables(ctx, lostAt.Add(-recoveryPointObjective)))
}

func selectFaults(t *testing.T, faults []workload.Fault) []workload.Fault {
	pattern, err := regexp.Compile(*faultFilter)
	must(t, err)
	faults = slices.DeleteFunc(faults, func(f workload.Fault) bool { return !pattern.MatchString(f.Victims[0] + ": " + f.Name) })
	if len(faults) == 0 {
		t.Fatalf("no fault matches %q", *faultFilter)
	}
	for i := range faults {
		faults[i].Exclusive = faults[i].Exclusive || !*overlap
	}
	return faults
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
