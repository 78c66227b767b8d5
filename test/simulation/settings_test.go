package simulation

import (
	"math/rand/v2"
	"time"

	"github.com/alluviumdb/alluvium/test/workload"
)

// workloadsPerSeed is the number of workloads that a seed runs. It bounds the CPU time of a seed.
const workloadsPerSeed = 7

// settings are the choices of one seed. Seeds that differ in what they leave out find more bugs than
// seeds that all do a little of everything (Groce et al., "Swarm Testing", ISSTA 2012).
type settings struct {
	controllers, brokers, servers int

	workloads []string
	// replication is 1, or 0 for the cluster's default of two replicas.
	replication             int
	segmentRows, maxBuckets int
	largeRows               int64
	cluster                 map[string]string // cluster settings
	hedging, encrypted      bool
	deepStoreLatency        time.Duration
	linkFaults              bool
	// trimsStreams lets faults delete records that are not sealed yet. Their rows then depend on the
	// servers' disks, so a round destroys at most one of those.
	trimsStreams bool
	disaster     string // a key of disasters
	// openSegmentBytes is node.Config.OpenSegmentBytes. A small value makes servers close and reopen segments.
	openSegmentBytes int64
	// lagFactor scales the lag of streams. Without it, consumers never fall far enough behind to have a backlog.
	lagFactor int
}

func chooseSettings(seed uint64) settings {
	rng := rand.New(rand.NewPCG(seed, 3))
	names := workload.Names()
	rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	s := settings{
		controllers: 3, brokers: 2, servers: 3,
		workloads:   names[:workloadsPerSeed],
		replication: pick(rng, 0, 0, 1),
		segmentRows: 50 + rng.IntN(300),
		maxBuckets:  pick(rng, 2, 3),
		largeRows:   pick[int64](rng, 100, 500, 2000),
		cluster: map[string]string{
			"alluvium.reassign.grace":  pick(rng, "2s", "30s"),
			"alluvium.rebalance.delay": pick(rng, "2s", "30s"),
			"alluvium.merge.age":       pick(rng, "10s", "10s", "1h"),
		},
		hedging:          pick(rng, true, true, false) && *hedging,
		deepStoreLatency: pick(rng, 0, 30*time.Millisecond),
		linkFaults:       pick(rng, true, false) || *faultFilter != "",
		disaster:         pick(rng, disasterNames()...),
	}
	s.trimsStreams = s.replication != 1 && pick(rng, true, false)
	s.encrypted = pick(rng, true, false, false)
	s.openSegmentBytes = pick[int64](rng, 0, 64<<10)
	s.lagFactor = pick(rng, 1, 1000)
	return s
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }
