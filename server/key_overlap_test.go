package server

import (
	"fmt"
	"hash/crc32"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/ingest"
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

// A table takes no record if its topic has grown since the table's first record was produced.
func TestTopicThatGrewEarlierPausesNewTable(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 3)
		c.start()
		c.serveController()
		conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
		produce := func(partitions uint32) {
			for id := range 300 {
				key := fmt.Append(nil, id)
				c.stream.AddRecord(crc32.ChecksumIEEE(key)%partitions, ingest.Record{Key: key, Value: fmt.Appendf(nil, `{"id":%d}`, id)})
			}
		}
		create := func(name, mode string) {
			t.Helper()
			if _, err := conn.Exec(t.Context(), "CREATE TABLE "+name+" (id int PRIMARY KEY) WITH (mode = "+mode+
				", replication = 1, stream = kafka, stream.brokers = 'none:1', stream.topic = 'orders', stream.start = smallest)"); err != nil {
				t.Fatal(err)
			}
		}
		produce(2)
		produce(3)
		create("latest", "upsert")
		create("earliest", "dedup")
		awaitResult(t, conn, "SELECT state, count(*) FROM system.consumers GROUP BY 1", "PAUSED 6\n")
		awaitResult(t, conn, "SELECT count(*) FROM (TABLE latest UNION ALL TABLE earliest) AS t", "0\n")
		if notice := c.srv.View().State().TableByName("latest").Stopped; !strings.Contains(notice, "has gained partitions") {
			t.Errorf("the notice for queries is %q", notice)
		}
		c.call("POST", "/tables/latest/resumeConsumption?force=true", nil)
		awaitResult(t, conn, "SELECT count(DISTINCT id) FROM latest", "300\n")

		c.stream.Recreate(3)
		produce(3)
		produce(3)
		create("unmoved", "upsert")
		awaitResult(t, conn, "SELECT count(*) FROM unmoved", "300\n")
	})
}
