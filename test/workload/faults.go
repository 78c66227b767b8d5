package workload

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// Fault is a kind of failure or disruptive operation.
type Fault struct {
	Name string
	// Victims are the nodes or services that the fault can affect. Broker i is named "broker-i".
	Victims []string
	// Destructive marks a fault that destroys one of the copies of data that the deep store lacks. At
	// most one such fault is injected before the cluster has recovered.
	Destructive bool
	// Exclusive marks a fault that needs an otherwise healthy cluster and is therefore never
	// combined with other faults.
	Exclusive bool
	// Outage marks a fault that affects several nodes, so that any statement may fail.
	Outage bool
	// ResumesIngestion marks a fault during which stream records must become visible within
	// writeRecoveryTime.
	ResumesIngestion bool
	// Inject starts the fault and returns the function that ends it. Neither may wait for the cluster
	// to recover unless the fault is exclusive, because other faults can prevent that.
	Inject func(victim string) (heal func())
}

// DeepStore is the victim of the faults that make the deep store unavailable.
const DeepStore = "deep-store"

// phase describes the guarantees that the cluster must meet under the currently active faults.
type phase struct {
	// available is true if at most one node has been faulty since the cluster last converged.
	available bool
	victim    string
	// ingestionResumes is true if stream records must become visible within writeRecoveryTime.
	ingestionResumes bool
	// strict is true if statements may fail only because of transaction conflicts.
	strict bool
	// since is when the latest fault began or ended.
	since time.Time
	// busy names the workload that runs faster during this round, if any.
	busy string
}

// writeRecoveryTime is how long writes may fail after a fault of one node.
const writeRecoveryTime = 10 * time.Second

func (p *phase) promisesWrites(broker int) bool {
	return p.strict || p.promisesReads(broker) && time.Since(p.since) > writeRecoveryTime
}

func (p *phase) promisesReads(broker int) bool {
	return p.available && p.victim != fmt.Sprintf("broker-%d", broker)
}

// MaxOverlap is the largest number of faults that are active at the same time.
const MaxOverlap = 3

// injection is one scheduled fault and its target. start and end are relative to the start of the
// round, a group of overlapping faults.
type injection struct {
	fault      Fault
	victim     string
	start, end time.Duration
}

// Schedule generates rounds of faults from a seed. It cycles through the faults in random order, so
// that a long enough run injects each of them.
type Schedule struct {
	faults  []Fault
	rng     *rand.Rand
	pending []Fault
	cycles  int
}

// NewSchedule returns the schedule for a seed.
func NewSchedule(faults []Fault, seed uint64) *Schedule {
	return &Schedule{faults: faults, rng: rand.New(rand.NewPCG(seed, 1))}
}

// Covered reports whether every fault has been scheduled at least once.
func (s *Schedule) Covered() bool { return s.cycles > 1 || s.cycles == 1 && len(s.pending) == 0 }

// nextRound returns up to MaxOverlap faults with different victims. All of them start before the
// first one ends.
func (s *Schedule) nextRound(maxDuration time.Duration) []injection {
	if len(s.pending) == 0 {
		s.pending = slices.Clone(s.faults)
		s.rng.Shuffle(len(s.pending), func(i, j int) { s.pending[i], s.pending[j] = s.pending[j], s.pending[i] })
		s.cycles++
	}
	var round []injection
	var lastStart time.Duration
	for size := 1 + s.rng.IntN(MaxOverlap); len(round) < size && len(s.pending) > 0; s.pending = s.pending[1:] {
		next := injection{fault: s.pending[0], start: randomDuration(s.rng, maxDuration/8)}
		next.victim = next.fault.Victims[s.rng.IntN(len(next.fault.Victims))]
		if slices.ContainsFunc(round, next.conflictsWith) {
			break
		}
		round, lastStart = append(round, next), max(lastStart, next.start)
	}
	for i := range round {
		// Most faults are short, like a restart. Some outlast leases and grace periods.
		limit := (maxDuration - lastStart) >> (2 * s.rng.IntN(2))
		round[i].end = lastStart + 1 + randomDuration(s.rng, limit)
	}
	return round
}

func (inj injection) conflictsWith(b injection) bool {
	return inj.victim == b.victim || inj.fault.Exclusive || b.fault.Exclusive || inj.fault.Destructive && b.fault.Destructive
}

// RunRound injects the next round of faults, ends them, and waits until the cluster has converged.
func (r *Runner) RunRound(ctx context.Context, schedule *Schedule) error {
	round := schedule.nextRound(r.cfg.MaxFaultDuration)
	workloads := r.workloads()
	busy := workloads[r.rng.IntN(len(workloads))].name()
	r.cfg.Logf("round with busy workload %s", busy)
	type event struct {
		at  time.Duration
		run func()
	}
	var events []event
	for _, in := range round {
		var heal func()
		events = append(events, event{in.start, func() {
			r.cfg.Logf("inject %s: %s", in.victim, in.fault.Name)
			heal = in.fault.Inject(in.victim)
		}}, event{in.end, func() {
			r.cfg.Logf("heal   %s: %s", in.victim, in.fault.Name)
			heal()
		}})
	}
	slices.SortFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	available := len(round) == 1 && !round[0].fault.Outage && r.cfg.Replication != 1
	beginPhase := func() {
		r.phase.Store(&phase{available: available, victim: round[0].victim, ingestionResumes: round[0].fault.ResumesIngestion,
			since: time.Now(), busy: busy})
	}
	var elapsed time.Duration
	for _, e := range events {
		if !r.Failed() {
			sleep(ctx, e.at-elapsed)
		}
		elapsed = e.at
		beginPhase()
		e.run()
		// Begin the phase again, so that the allowed recovery time counts from now. Injecting or
		// healing a fault can be slow, and may disrupt the cluster only at the end.
		beginPhase()
	}
	r.healedRounds.Add(1)
	if err := r.AwaitConvergence(ctx); err != nil {
		return err
	}
	r.cfg.Logf("converged")
	return nil
}

// ExpectOutage allows reads to fail until the cluster has converged again. Call it before a fault
// that is not part of a round.
func (r *Runner) ExpectOutage() { r.phase.Store(&phase{}) }

// ExpectNoFailures makes every failed statement a violation, except for conflicts between
// transactions, until the next call of AwaitConvergence returns. Call it before planned maintenance,
// such as a rolling restart. Cluster.Connect must then return sessions on a broker that is running.
func (r *Runner) ExpectNoFailures() {
	r.phase.Store(&phase{available: true, strict: true, since: time.Now()})
}
