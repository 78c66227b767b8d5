package server

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A server keeps its copy of a consuming segment until the new replica serves it. If the partition
// is assigned back in that time, the copy must still have a working primary-key index.
func TestUpsertPartitionAssignedBack(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		a := startKeyed(t, 1, 100, keyedFull)[0]
		rows := &keyedRows{rng: rand.New(rand.NewPCG(8, 1)), rows: map[string][2]int64{}}
		add := func(n int) {
			for range n {
				a.stream.Add(0, rows.record(60))
			}
		}
		add(150)
		a.awaitTotal(rows.total())
		a.awaitDurable(1)
		b := a.second()
		b.kill()
		a.move(b.id, all)
		time.Sleep(2 * reconcileInterval)
		a.move(a.id, all)
		add(100)
		a.awaitTotal(rows.total())
		a.awaitDurable(2)
		eventually(t, "the server is ready", func() bool {
			_, ready := a.srv.Health()
			return ready
		})
	})
}

// Two replicas propose different end offsets for a segment, and the later offset wins. The losing
// replica learns of the next segment from the controller's response. It must serve that segment's
// rows even if its copy of the cluster state is stale.
func TestLosingEndProposalWithStaleView(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		r := newReplicas(t, 2, 1, 100, "")
		winner, loser := r[0], r[1]
		winner.add(0, 0, 50)
		loser.awaitEvents(50)
		time.Sleep(2 * reconcileInterval)

		defer loser.link.lag.hold(t)()
		responses := make(chan struct{})
		loser.link.frozen.Store(&responses)
		winner.link.down.Store(true)
		winner.add(0, 50, 50)
		eventually(t, "the loser proposes an end", func() bool { return loser.link.proposed.Load() != nil })
		loser.replica.held.Store(true)
		time.Sleep(1200 * time.Millisecond) // let the fetch in progress time out
		winner.add(0, 100, 20)
		winner.awaitEvents(120)
		winner.link.down.Store(false)
		eventually(t, "the winner ends the segment", func() bool {
			return winner.srv.View().State().TableByName("events").NumSegments() == 2
		})
		close(responses)
		time.Sleep(time.Second)

		loser.replica.held.Store(false)
		winner.add(0, 120, 30)
		loser.awaitEvents(150)
	})
}
