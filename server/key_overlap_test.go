package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestKeyInTwoPartitionsPausesTable(t *testing.T) {
	t.Run("upsert with replicas", func(t *testing.T) {
		testutil.VirtualTime(t, func(t *testing.T) { testKeyOverlap(t, 2, keyedFull) })
	})
	t.Run("dedup with a server per partition", func(t *testing.T) {
		testutil.VirtualTime(t, func(t *testing.T) { testKeyOverlap(t, 1, `"dedupConfig":{"dedupEnabled":true}`) })
	})
}

func testKeyOverlap(t *testing.T, replicas int, how string) {
	servers := startServers(t, 2, 2, func(c *cluster) { c.makeKeyed(replicas, 10_000, how) })
	c, stored := servers[0], 0
	// produce sends keys that are new to the partition, and waits until all replicas have them.
	produce := func(partition uint32, from, to int) {
		t.Helper()
		for key := from; key < to; key++ {
			c.stream.Add(partition, fmt.Sprintf(`{"user":"u%d","n":1,"at":1}`, key))
		}
		stored += (to - from) * replicas
		testutil.Eventually(t, func() error {
			keys := 0
			for _, s := range servers {
				for _, part := range s.srv.keys.All() {
					keys += part.Index().Stats().Keys
				}
			}
			if keys != stored {
				return fmt.Errorf("the servers have %d keys, want %d", keys, stored)
			}
			return nil
		})
	}
	checkNoPause := func(when string) {
		t.Helper()
		time.Sleep(25 * time.Second) // two checks by the leader
		if p := c.ctl.State().TableByName("events").Pause; p != nil {
			t.Fatalf("%s, the table is paused: %v", when, p)
		}
	}
	produce(0, 0, 150)
	produce(1, 150, 300)
	if n := len(c.srv.keys.All()); n != replicas {
		t.Fatalf("the first server has %d partitions, want %d", n, replicas)
	}
	checkNoPause("with each key in one partition")

	produce(1, 0, 50)
	testutil.Eventually(t, func() error {
		tab := c.srv.View().State().TableByName("events")
		if tab.Pause().GetCode() != clusterstate.TableDuplicateKeys || !strings.Contains(tab.Stopped, "partitions 0 and 1 have records with the same primary key") {
			return fmt.Errorf("the pause is %v, and the notice for queries is %q", tab.Pause(), tab.Stopped)
		}
		return nil
	})
	c.awaitPaused()

	c.callJSON("POST", "/tables/events/resumeConsumption?force=true", "", new(pauseStatus))
	produce(1, 50, 100)
	checkNoPause("after an operator resumed it")
}
