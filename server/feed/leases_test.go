package feed

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Every stream partition must have a lease holder, even if some feeders cannot reach each other.
// Once the network heals, the leases must be exclusive and evenly distributed.
func TestLeasesWithDisagreeingViews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(5, 6))
		for trial := range uint32(100) {
			partitions, feeders := make([]uint32, 1+r.IntN(12)), make([]*leaseTable, 2+r.IntN(4))
			for i := range partitions {
				partitions[i] = uint32(i)
			}
			for i := range feeders {
				feeders[i] = newLeaseTable(trial, fmt.Sprint("server", i), time.Second)
			}
			for _, cuts := range []uint64{r.Uint64(), r.Uint64() | r.Uint64(), 0} {
				held := settleLeases(feeders, partitions, cuts)
				if !slices.Equal(slices.Compact(slices.Clone(held)), partitions) || cuts == 0 && len(held) != len(partitions) {
					t.Fatalf("trial %d, cuts %x: partitions %v of %v are held", trial, cuts, held, partitions)
				}
			}
			for _, l := range feeders {
				if extra := len(l.status().Leased) - len(partitions)/len(feeders); extra != 0 && extra != 1 {
					t.Fatalf("trial %d: one of %d feeders holds %v of %v", trial, len(feeders), l.status().Leased, partitions)
				}
			}
		}
	})
}

// settleLeases runs the protocol for a while and returns all held partitions, sorted. Feeder i cannot
// call feeder j if bit 8i+j of cuts is set.
func settleLeases(feeders []*leaseTable, partitions []uint32, cuts uint64) (held []uint32) {
	for range 12 {
		time.Sleep(time.Second)
		for i, l := range feeders {
			l.want(partitions, pb.FeederHealth_FEEDER_HEALTHY)
			for j, peer := range feeders {
				cut := cuts>>(8*i+j)&1 != 0
				if l.setUnreachable(peer.status().Server, cut); !cut && i != j {
					peer.observe(l.status())
					l.observe(peer.status())
				}
			}
			_, surplus, _ := l.decide(0)
			for _, p := range surplus {
				l.release(p, 0)
			}
		}
	}
	for _, l := range feeders {
		held = append(held, l.status().Leased...)
	}
	slices.Sort(held)
	return held
}

func TestLeaseWaitsForLastCommitOfPreviousHolder(t *testing.T) {
	l := newLeaseTable(1, "a", time.Second)
	l.observe(&pb.FeederStatus{Server: "b", ReleasedIndex: 9})
	l.want([]uint32{0}, pb.FeederHealth_FEEDER_HEALTHY)
	for index, want := range []int{0, 1} {
		if acquired, _, _ := l.decide(uint64(8 + index)); len(acquired) != want {
			t.Errorf("acquired %v at index %d", acquired, 8+index)
		}
	}
}

func TestBackpressureNeedsAllLiveReplicas(t *testing.T) {
	l := newLeaseTable(1, "a", time.Second)
	l.observe(&pb.FeederStatus{Server: "slow", Backlogged: true})
	for replicas, want := range map[string]bool{"slow": true, "slow dead": true, "slow a": false, "a slow": false, "dead": false} {
		if got := l.allBacklogged(strings.Fields(replicas)); got != want {
			t.Errorf("replicas %s: backlogged is %t", replicas, got)
		}
	}
}
