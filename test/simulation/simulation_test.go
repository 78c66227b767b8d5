package simulation

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"iter"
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
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"
	_ "unsafe" // for go:linkname

	"golang.org/x/sync/errgroup"

	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/test/workload"
)

var (
	seeds       = flag.String("sim-seeds", "1", "run these comma-separated seeds; the runs of a repeated seed must have the same trace")
	duration    = flag.Duration("sim-time", 0, "instead of -sim-seeds, start fresh seeds for this long")
	traceDir    = flag.String("sim-trace", "", "keep the trace and the log of every run in this directory")
	rounds      = flag.Int("sim-rounds", 3, "rounds of overlapping faults before the disaster; one more follows the restore")
	hedging     = flag.Bool("sim-hedging", true, "let some seeds hedge slow requests, which can hide a replica that hangs")
	overlap     = flag.Bool("sim-overlap", true, "let faults overlap; availability is checked only in rounds with one fault")
	faultTime   = flag.Duration("sim-fault-time", time.Minute, "the longest duration of a fault, in virtual time")
	faultFilter = flag.String("sim-faults", "", "inject only the faults whose \"victim: name\" matches this regular expression")
)

// seedEnv passes a seed from TestSimulation to the process that runs it.
const seedEnv = "ALLUVIUM_SIMULATION_SEED"

// seedRuntime derives all further choices of the runtime in a synctest bubble from a seed. It is nil
// unless the command in ./run has built the test.
//
//go:linkname seedRuntime runtime.simStart
var seedRuntime func(seed uint64)

// TestSimulation runs each seed in a process of its own. That way a panic or a hang in a node is
// also reported with its seed and fault history, and no process-wide state crosses synctest bubbles.
func TestSimulation(t *testing.T) {
	if seedRuntime == nil {
		t.Skip("needs a patched runtime: use `make simulation`")
	}
	if value := os.Getenv(seedEnv); value != "" {
		runChild(t, parseSeed(t, value))
		return
	}
	var mu sync.Mutex // guards the variables below
	var failures []string
	hashes, runs := map[uint64]string{}, 0
	var group errgroup.Group
	group.SetLimit(runtime.GOMAXPROCS(0))
	for seed := range selectSeeds(t) {
		runs++
		name := fmt.Sprintf("alluvium-simulation-%d-run-%d-seed-%d", os.Getpid(), runs, seed)
		group.Go(func() error {
			hash, err := runSeed(t, seed, name)
			mu.Lock()
			defer mu.Unlock()
			if earlier := hashes[seed]; err == nil && earlier != "" && earlier != hash {
				err = fmt.Errorf("two runs have the trace hashes %s and %s; repeat them with -sim-trace and compare the files", earlier, hash)
			}
			if hashes[seed] = hash; err != nil {
				t.Errorf("seed %d failed: %v", seed, err)
				failures = append(failures, fmt.Sprintf("seed %d failed: %s\nreplay: %s", seed, summarizeFailure(err.Error()), replayCommand(seed)))
			}
			return nil
		})
	}
	must(t, group.Wait())
	for _, failure := range failures { // repeat the failures last, because CI shows only the end of the output
		t.Log(failure)
	}
	t.Logf("%d of %d runs failed", len(failures), runs)
}

func parseSeed(t *testing.T, text string) uint64 {
	seed, err := strconv.ParseUint(text, 10, 64)
	must(t, err)
	return seed
}

// selectSeeds yields the seeds that the flags ask for.
func selectSeeds(t *testing.T) iter.Seq[uint64] {
	if *duration == 0 {
		var list []uint64
		for text := range strings.SplitSeq(*seeds, ",") {
			list = append(list, parseSeed(t, text))
		}
		return slices.Values(list)
	}
	return func(yield func(uint64) bool) {
		began := time.Now() // math/rand has a fixed seed in the patched runtime
		for seed := uint64(began.UnixMicro() % 1e9); time.Since(began) < *duration && yield(seed); seed++ {
		}
	}
}

// scheduleFlags returns the flags that were set and that change what a seed does.
func scheduleFlags() (args []string) {
	flag.Visit(func(f *flag.Flag) {
		if strings.HasPrefix(f.Name, "sim-") && !slices.Contains([]string{"sim-seeds", "sim-time", "sim-trace"}, f.Name) {
			args = append(args, fmt.Sprintf("-%s=%s", f.Name, f.Value))
		}
	})
	return args
}

func replayCommand(seed uint64) string {
	command := fmt.Sprint("make simulation TESTFLAGS=\"-sim-seeds=", seed)
	for _, arg := range scheduleFlags() {
		command += " '" + strings.ReplaceAll(arg, "$", `\$\$`) + "'" // the shell and make each remove one level
	}
	return command + `"`
}

// runSeed runs one seed in a child process and returns its trace hash. name is the base name of the
// files that it keeps: the log of the nodes if the seed fails, and what -sim-trace asks for.
func runSeed(t *testing.T, seed uint64, name string) (hash string, err error) {
	scratch, err := os.MkdirTemp("", name)
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(scratch)
	base := filepath.Join(cmp.Or(*traceDir, os.TempDir()), name)
	logPath, tracePath := base+".log", os.DevNull
	if *traceDir != "" {
		tracePath = base + ".trace"
	}
	executable, err := os.Executable()
	if err != nil {
		return "", err
	}
	// The child sees the same arguments, environment and paths in every run.
	cmd := exec.CommandContext(t.Context(), executable, append(scheduleFlags(), "-test.run=^TestSimulation$", "-test.v")...)
	cmd.Dir, cmd.Env = scratch, []string{fmt.Sprint(seedEnv, "=", seed), "GOMAXPROCS=1", "TMPDIR=.", "TZ=UTC"}
	for _, path := range []string{logPath, tracePath} {
		f, err := os.Create(path)
		if err != nil {
			return "", err
		}
		defer f.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, f)
	}
	out, err := cmd.CombinedOutput()
	if err == nil && strings.Contains(string(out), safego.LogMessage) {
		err = fmt.Errorf("VIOLATION: a node has %s", safego.LogMessage)
	}
	if err != nil {
		return "", fmt.Errorf("%w\n%s\nThe log of the nodes is in %s", err, out, logPath)
	}
	hash = string(hashPattern.FindSubmatch(out)[1])
	t.Logf("seed %d: %s, trace hash %s, in %v of CPU time", seed, summaryPattern.Find(out), hash, cmd.ProcessState.UserTime().Round(time.Second))
	if *traceDir != "" {
		return hash, nil
	}
	return hash, os.Remove(logPath)
}

var (
	summaryPattern = regexp.MustCompile(`simulated .*`)
	hashPattern    = regexp.MustCompile(`trace hash (\w+)`)
)

// runChild runs a seed in the process that runSeed has started for it.
func runChild(t *testing.T, seed uint64) {
	logFile, trace := os.NewFile(3, "log"), newTrace(os.NewFile(4, "trace"))
	tick := startWatchdog(logFile)
	cryptotest.SetGlobalRandom(t, seed)
	onSync = func(int) {}
	seedRuntime(seed)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(earliestStart.Add(rand.N(365 * 24 * time.Hour))))
		// The virtual clock stops when the test ends. Advance it first, so that goroutines that are
		// sleeping between retries can exit.
		t.Cleanup(func() { time.Sleep(testutil.Timeout) })
		defer func() { fmt.Println("trace hash", trace.finish(t)) }()
		go tick(t.Context())
		run, gcInterval := simulate, 10*time.Second
		if *soakDays > 0 {
			run, gcInterval = soak, time.Minute
		}
		go collectGarbage(t.Context(), gcInterval)
		run(t, seed, slog.New(slog.NewTextHandler(logFile, nil)), trace)
	})
}

// earliestStart begins the year in which a seed starts.
var earliestStart = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// collectGarbage replaces the runtime's own collections, whose timing would show in pools and weak
// pointers.
func collectGarbage(ctx context.Context, interval time.Duration) {
	for retry.Sleep(ctx, interval) {
		runtime.GC()
	}
}

// stallTimeout is how much real time one virtual second may take. After the same time, the runtime
// preempts an endless loop (see simTimeSlice in run/testdata/runtime.go).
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
			if *soakDays == 0 && time.Since(began) > limit {
				abort(fmt.Sprintf("the seed has not finished after %v of virtual time", limit))
			}
		}
	}
}

func simulate(t *testing.T, seed uint64, log *slog.Logger, trace *trace) {
	ctx, began := t.Context(), time.Now()
	// record writes an event of the fault history to the trace, the log and stdout. The unbuffered
	// output survives a panic.
	record := func(format string, args ...any) {
		line := fmt.Sprintf(format, args...)
		fmt.Println(time.Now().Format("15:04:05.000"), line)
		log.Info("SIMULATION: " + line)
		trace.printf("%s", line)
	}

	c := startCluster(t, seed, chooseSettings(seed), log, trace)
	s := c.settings
	record("settings: %+v", s)
	runner, err := workload.New(ctx, c, workload.Config{
		Seed: seed, Brokers: len(c.role("broker")), Interval: 1500 * time.Millisecond,
		Workloads: s.workloads, Replication: s.replication, LargeRows: s.largeRows, Settings: s.cluster,
		SegmentRows: s.segmentRows, MaxBuckets: s.maxBuckets, MaxFaultDuration: *faultTime, FindInDeepStore: c.bucket.find, Logf: record,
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
