package modeltest

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/node"
)

var (
	modelTime  = flag.Duration("model-time", 0, "run programs for this long, starting at -seed, or at a fresh seed if that is 0")
	firstSeed  = flag.Uint64("seed", 0, "run only the program with this seed, which -v prints; with -model-time, start at it")
	shrinkTime = flag.Duration("shrink-time", 2*time.Minute, "how long to shrink each failing program")
	logNode    = flag.Bool("log-node", false, "print the warnings of the node")
)

const (
	// batchSize is the number of random test programs that run concurrently on one node. Programs
	// mostly wait for background work, and a batch shares the cost of starting and restarting the
	// node.
	batchSize = 15
	// shortPrograms is the number of test programs that run by default. Their seeds start at 1.
	shortPrograms = 3 * batchSize
	// maxFindings is the number of failures after which a run stops. Further failures are usually
	// the same bug.
	maxFindings = 3
)

func TestModel(t *testing.T) {
	testutil.Slow(t)
	if os.Getenv("GOGC") == "" {
		// Without GOGC, the controller tunes the process to collect garbage far more often.
		t.Setenv("GOGC", "100")
	}
	cfg := nodeConfig(t)
	run := func(programs []program) []outcome { return runBatch(t, cfg, programs) }

	first, count := uint64(1), shortPrograms
	switch {
	case *firstSeed != 0:
		first, count = *firstSeed, 1
	case *modelTime > 0:
		first = 1 + rand.Uint64N(1<<40)
	}
	deadline := time.Now().Add(*modelTime)
	done, findings, coverage := 0, 0, map[string]int{}
	for findings < maxFindings && (done < count || time.Now().Before(deadline)) {
		programs := make([]program, batchSize)
		if *modelTime == 0 {
			programs = programs[:min(batchSize, count-done)]
		}
		for i := range programs {
			number := first + uint64(done+i)
			if done/batchSize%3 == 2 { // Every third batch tests JSON columns (see documentSeeds).
				number |= documentSeeds
			}
			if done/batchSize%2 == 1 {
				number |= encryptedSeeds
			}
			programs[i] = generate(number)
		}
		for i, o := range run(programs) {
			for name, n := range o.coverage {
				coverage[name] += n
			}
			if o.err == nil {
				if *firstSeed != 0 && *modelTime == 0 {
					t.Log(strings.Join(o.script, "\n"))
				}
				continue
			}
			t.Errorf("seed %d (%s): %v", programs[i].seed, programs[i].model, o.err)
			if findings++; findings <= maxFindings {
				s := &shrinker{run: run, deadline: time.Now().Add(*shrinkTime), program: programs[i], outcome: o}
				s.shrink()
				t.Logf("reproduction of -seed %d:\n%s\n%v", programs[i].seed, strings.Join(s.outcome.script, "\n"), s.outcome.err)
			}
		}
		done += len(programs)
	}
	t.Logf("%d programs from seed %d: %s", done, first, join(slices.Sorted(maps.Keys(coverage)), ", ", func(name string) string {
		return fmt.Sprint(name, " ", coverage[name])
	}))
	if done < shortPrograms || findings > 0 {
		return
	}
	// The model allows the node to reject a step as unsupported, so a node that rejected everything
	// would pass. Check that the basic operations took effect.
	for _, step := range []string{
		opInsert.name, opModify.name, opAdd.name, opRetype.name, "index inverted", opSeal.name,
		opMerge.name, opRestart.name, opQuery.name, "rewrite",
	} {
		if coverage[step] == 0 {
			t.Errorf("no %q step had an effect in %d programs", step, done)
		}
	}
}

// runBatch runs programs at the same time on a new cluster.
func runBatch(t *testing.T, cfg node.Config, programs []program) []outcome {
	cfg.DataDir = t.TempDir()
	// Remove the data after each batch. A long run would fill the disk before t.TempDir cleans up.
	defer os.RemoveAll(cfg.DataDir)
	if programs[0].seed&encryptedSeeds != 0 {
		cfg.Encryption = encryption(t)
	}
	c := &cluster{config: cfg}
	defer c.close()
	if err := c.start(programs); err != nil {
		t.Fatal(err)
	}
	outcomes := make([]outcome, len(programs))
	var wg sync.WaitGroup
	for i, p := range programs {
		wg.Go(func() { outcomes[i] = c.run(p, tableName(i)) })
	}
	wg.Wait()
	return outcomes
}

// TestShrinker shrinks a program with a fake failure, which occurs only if a seal follows the
// insertion of a particular row.
func TestShrinker(t *testing.T) {
	p := generate(1)
	inserts := filter(p.steps, func(st step) bool { return st.op == opInsert })
	culprit := inserts[0].rows[0]
	run := func(programs []program) []outcome {
		outcomes := make([]outcome, len(programs))
		for i, p := range programs {
			inserted := false
			for k, st := range p.steps {
				if inserted = inserted || slices.Contains(st.rows, culprit); inserted && st.op == opSeal {
					outcomes[i] = outcome{steps: k + 1, err: errors.New("failure")}
					break
				}
			}
		}
		return outcomes
	}
	s := &shrinker{run: run, deadline: time.Now().Add(testutil.Timeout), program: p, outcome: run([]program{p})[0]}
	s.shrink()
	if got := s.program; len(got.columns) != 0 || len(got.steps) != 2 || len(got.steps[0].rows) != 1 {
		t.Errorf("got %+v, want one row and a seal", got)
	}
}
