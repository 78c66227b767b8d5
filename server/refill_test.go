package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/peers"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/streams"
)

// replicatedWrites is a cluster with a broker and a table "w" that has two replicas.
type replicatedWrites struct {
	t       *testing.T
	servers []*cluster
	conn    *pgx.Conn
	running sync.Map // maps instance id to *Server
}

// rowsPerInsert is large enough that the rows are uploaded instead of being inlined in the commit.
const rowsPerInsert = 10_001

func newReplicatedWrites(t *testing.T, servers int) *replicatedWrites {
	w := &replicatedWrites{t: t}
	w.servers = startServers(t, servers, 1, func(c *cluster) { c.makeReplicated("w", 2) })
	for _, c := range w.servers {
		w.running.Store(c.id, c.srv)
	}
	w.conn = connectTo(t, w.servers[0].ctl, w)
	w.copyRows()
	w.awaitServing(2)
	// A replica that began with an empty table serves before it has read the first write.
	for _, c := range w.replicas() {
		eventually(t, c.id+" has the rows", func() bool {
			consumer := c.srv.consumers.Consumer(w.segment().Name)
			return consumer != nil && consumer.Describe().Rows == rowsPerInsert
		})
	}
	return w
}

// Ping implements scatter.Servers.
func (*replicatedWrites) Ping(context.Context, *clusterview.State, string) error {
	return peers.ErrNoPing
}

// Server implements scatter.Servers.
func (w *replicatedWrites) Server(_ *clusterview.State, id string) (scatter.Server, error) {
	if s, ok := w.running.Load(id); ok {
		return s.(*Server), nil
	}
	return nil, sqlerr.New(sqlerr.ConnectionFailure, "server %s is stopped", id)
}

func (w *replicatedWrites) stop(c *cluster) {
	w.running.Delete(c.id)
	c.disconnect()
	c.srv.Close()
}

func (w *replicatedWrites) start(c *cluster) {
	c.start()
	w.running.Store(c.id, c.srv)
}

func (w *replicatedWrites) copyRows() {
	w.t.Helper()
	if _, err := w.conn.Exec(w.t.Context(), insertVaried("w", rowsPerInsert)); err != nil {
		w.t.Fatal(err)
	}
}

func (w *replicatedWrites) segment() *pb.Segment {
	st := w.servers[0].ctl.State()
	return slices.Collect(st.TableSegments(st.TableByName("w").GetId()))[0]
}

func (w *replicatedWrites) replicas() []*cluster {
	return slices.DeleteFunc(slices.Clone(w.servers), func(c *cluster) bool { return !slices.Contains(w.segment().Replicas, c.id) })
}

func (w *replicatedWrites) awaitServing(n int) {
	w.t.Helper()
	eventually(w.t, fmt.Sprint(n, " replicas serve"), func() bool { return len(w.segment().Serving) == n })
}

func (w *replicatedWrites) checkCount(want int) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), 20*time.Second)
	defer cancel()
	var got int
	if err := w.conn.QueryRow(ctx, "SELECT count(*) FROM w").Scan(&got); err != nil || got != want {
		w.t.Fatalf("got %d rows, %v; want %d", got, err, want)
	}
}

func (c *cluster) isReady() bool {
	_, ready := c.srv.Health()
	return ready
}

// A server must not report readiness before it has registered, because controllers cannot place
// replicas on it until then.
func TestReadyOnlyAfterRegistration(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1)
		c.link.rejectRegistration.Store(true)
		c.start()
		eventually(t, "the server has the cluster state", func() bool { return c.srv.View().State().Synced })
		if c.isReady() {
			t.Error("the server is ready before it has registered")
		}
		c.link.rejectRegistration.Store(false)
		eventually(t, "the server is ready", c.isReady)
	})
}

// A server with an empty disk counts as a replica only once it has read the committed rows.
func TestReadyOnlyAfterRefill(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		w := newReplicatedWrites(t, 2)
		first, second := w.servers[0], w.servers[1]
		w.stop(first)
		w.stop(second)
		mustRemove(t, first.data)
		first.deep.failReads.Store(true)
		w.start(first)
		for range 100 {
			if time.Sleep(100 * time.Millisecond); first.isReady() {
				t.Fatal("the server is ready without the committed rows")
			}
		}
		if slices.Contains(w.segment().Serving, first.id) {
			t.Error("the server counts as a replica without the committed rows")
		}
		first.deep.failReads.Store(false)
		eventually(t, "the server is ready", first.isReady)
		w.checkCount(rowsPerInsert)
	})
}

func TestRefillAfterBothReplicasWereReplaced(t *testing.T) {
	testutil.SlowUnlessRace(t)
	testutil.VirtualTime(t, func(t *testing.T) {
		w := newReplicatedWrites(t, 4)
		for _, c := range w.replicas() {
			w.stop(c)
			testutil.EventuallyWithin(t, 10*time.Minute, func() error {
				if seg := w.segment(); slices.Contains(seg.Replicas, c.id) || slices.Contains(seg.Serving, c.id) || len(seg.Serving) != 2 {
					return fmt.Errorf("after %s stopped: replicas %v, serving %v", c.id, seg.Replicas, seg.Serving)
				}
				return nil
			})
		}
		for _, c := range w.replicas() {
			if rows := c.srv.consumers.Consumer(w.segment().Name).Describe().Rows; rows != rowsPerInsert {
				t.Errorf("%s serves %d rows, want %d", c.id, rows, rowsPerInsert)
			}
		}
	})
}

func TestWriteWhileAReplicaIsStopped(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		w := newReplicatedWrites(t, 2)
		replicas := w.replicas()
		w.stop(replicas[0])
		w.copyRows()
		w.checkCount(2 * rowsPerInsert)
		w.stop(replicas[1])
		w.start(replicas[0])
		eventually(t, "the restarted replica is ready", replicas[0].isReady)
		w.checkCount(2 * rowsPerInsert)
	})
}

func TestQueryNamesTheDeepStoreThatItNeeds(t *testing.T) {
	for name, fault := range map[string]func(*replicatedWrites){
		"unread write": func(*replicatedWrites) {},
		"lost disks": func(w *replicatedWrites) {
			for _, c := range w.replicas() {
				w.stop(c)
				mustRemove(w.t, c.data)
				w.start(c)
			}
			time.Sleep(time.Second)
		},
		"replaced replicas": func(w *replicatedWrites) {
			testutil.Slow(w.t)
			for _, c := range w.replicas() {
				w.stop(c)
			}
			time.Sleep(10 * time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				w := newReplicatedWrites(t, 4)
				w.checkCount(rowsPerInsert)
				time.Sleep(5 * time.Second) // the heartbeats report how many rows queries have seen
				w.servers[0].deep.failReads.Store(true)
				w.copyRows()
				fault(w)
				if _, err := w.conn.Exec(t.Context(), "SELECT count(*) FROM w"); !strings.Contains(fmt.Sprint(err), "could not read the latest commits") {
					t.Errorf("a query returned %v", err)
				}
				w.servers[0].deep.failReads.Store(false)
				time.Sleep(time.Minute)
				w.checkCount(2 * rowsPerInsert)
			})
		})
	}
}

func TestQueriesAvoidAReplicaWithoutControllers(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		w := newReplicatedWrites(t, 2)
		defer w.servers[0].link.lag.hold(t)()
		w.copyRows()
		for range 10 {
			w.checkCount(2 * rowsPerInsert)
		}
	})
}

func TestMonotonicReadsAfterDiskLoss(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 1000, "")
		c.add(0, 0, 150)
		c.awaitEvents(150)
		eventually(t, "the server serves", func() bool { return len(c.segments(pb.SegmentStatus_SEGMENT_CONSUMING)[0].Serving) == 1 })
		c.srv.Close()
		mustRemove(t, c.data)
		c.stream.Fail(errors.New("stream is unreachable"))
		c.start()
		for began := time.Now(); time.Since(began) < streams.SilenceTimeout/2; {
			time.Sleep(100 * time.Millisecond)
			if count, _, err := c.total(); err == nil || c.isReady() {
				t.Fatalf("before the stream was read again: count %d, error %v, ready %t", count, err, c.isReady())
			}
		}
		time.Sleep(streams.SilenceTimeout) // an unreachable stream does not block readiness
		if count, _, err := c.total(); err == nil || !c.isReady() {
			t.Fatalf("after the server has given up waiting: count %d, error %v, ready %t", count, err, c.isReady())
		}
		c.stream.Fail(nil)
		c.awaitEvents(150)
	})
}

// A replica has lost its disk, and the stream has expired the records. It must not treat them as
// lost while the replica that still has the rows is unreachable, but wait and copy them.
func TestExpiredRowsAreRefilledFromAPeer(t *testing.T) {
	testutil.SlowUnlessRace(t)
	for _, policy := range []string{"stop", "resume"} {
		t.Run(policy, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				r := newReplicas(t, 2, 1, 1000, `,"alluvium.on.gap":"`+policy+`"`)
				intact, wiped := r[0], r[1]
				loseDiskAndRecords(t, intact, wiped)
				intact.disconnect()
				wiped.start()
				for range 200 {
					time.Sleep(100 * time.Millisecond)
					if count, _, err := wiped.total(); err == nil || wiped.isReady() {
						t.Fatalf("before the rows were copied: count %d, error %v, ready %t", count, err, wiped.isReady())
					}
				}
				intact.srv.Close()
				intact.start()
				time.Sleep(time.Minute) // wait for the next attempt to copy the peer's journal
				intact.awaitEvents(50)
				wiped.awaitEvents(50)
			})
		})
	}
}

// Replicas that have both lost their rows report the gap instead of waiting for each other.
func TestGapIsReportedIfNoPeerHasTheRows(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		r := newReplicas(t, 2, 1, 1000, "")
		loseDiskAndRecords(t, r[0], r[1])
		r[0].srv.Close()
		mustRemove(t, r[0].data)
		r[0].start()
		r[1].start()
		for _, c := range r {
			c.awaitStopped()
			eventually(t, "the server is ready", c.isReady)
		}
	})
}

// loseDiskAndRecords ingests 50 records, stops and wipes one replica, and trims the stream.
func loseDiskAndRecords(t *testing.T, intact, wiped *cluster) {
	intact.add(0, 0, 50)
	intact.awaitEvents(50)
	eventually(t, "both replicas serve", func() bool { return len(intact.segments(pb.SegmentStatus_SEGMENT_CONSUMING)[0].Serving) == 2 })
	wiped.srv.Close()
	mustRemove(t, wiped.data)
	intact.stream.Trim(0, 50)
}

func TestLostDiskDoesNotOverrideAPause(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 1000, "")
		c.add(0, 0, 100)
		c.awaitEvents(100)
		c.callJSON("POST", "/tables/events/pauseConsumption", "", &pauseStatus{})
		c.awaitPaused()
		c.awaitDurableRows(100)
		c.add(0, 100, 50)
		c.srv.Close()
		mustRemove(t, c.data)
		c.start()
		eventually(t, "the server is ready", c.isReady)
		c.awaitPaused()
		c.awaitEvents(100)
	})
}

func TestReadyAfterALostDiskAndALostPartition(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 2, 1000, "")
		eventually(t, "both partitions are open", func() bool { return len(c.segments(pb.SegmentStatus_SEGMENT_CONSUMING)) == 2 })
		c.srv.Close()
		mustRemove(t, c.data)
		c.stream.Recreate(1)
		c.add(0, 0, 10)
		c.start()
		eventually(t, "the server is ready", c.isReady)
		c.awaitEvents(10)
	})
}

// A partition stays hidden if the server restarts again before it has reread the rows that queries
// have seen. Once it has them, a restart no longer depends on the stream.
func TestMonotonicReadsAcrossSecondRestart(t *testing.T) {
	stop := func(c *cluster) { c.srv.Close() }
	loseDisk := func(c *cluster) {
		c.srv.Close()
		if err := os.RemoveAll(c.data); err != nil {
			c.t.Fatal(err)
		}
	}
	for _, tc := range []struct {
		name          string
		first, second func(*cluster)
	}{
		{"disk loss, then stop", loseDisk, stop},
		{"disk loss, then crash", loseDisk, (*cluster).kill},
		{"crash, then stop", (*cluster).kill, stop},
		{"crash, then crash", (*cluster).kill, (*cluster).kill},
	} {
		t.Run(tc.name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				c := newCluster(t, 1, 1000, "")
				c.add(0, 0, 100)
				c.awaitEvents(100)
				eventually(t, "the server serves", func() bool { return len(c.segments(pb.SegmentStatus_SEGMENT_CONSUMING)[0].Serving) == 1 })
				c.add(0, 100, 50) // visible, but not journaled yet
				c.awaitEvents(150)
				unreachable := errors.New("stream is unreachable")
				for i, end := range []func(*cluster){tc.first, tc.second} {
					end(c)
					c.stream.Fail(unreachable)
					c.start()
					time.Sleep(2 * unavailableGrace)
					if count, _, err := c.total(); err == nil || c.isReady() {
						t.Fatalf("after restart %d: count %d of 150, error %v, ready %t", i+1, count, err, c.isReady())
					}
				}
				c.stream.Fail(nil)
				c.awaitEvents(150)
				c.stream.Fail(unreachable)
				c.restart()
				c.awaitEvents(150)
			})
		})
	}
}

// A server that stops after claiming its empty data directory, before any consumer has a journal,
// still knows that it has lost rows.
func TestMonotonicReadsAfterRestartBeforeRefill(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 1000, "")
		c.add(0, 0, 150)
		c.awaitEvents(150)
		list := c.srv.env.Unsettled.List()
		c.srv.Close()
		mustRemove(t, c.data)
		c.stream.Fail(errors.New("stream is unreachable"))

		release := c.link.lag.hold(t)
		c.start()
		synctest.Wait()
		if err := c.srv.persistClusterID(list); err != nil { // the first step of the reconcile loop
			t.Fatal(err)
		}
		time.AfterFunc(time.Second, release)
		c.srv.Close()
		// The last pass of the reconcile loop can find that the shutdown has made the consumer's task fail.
		name := c.segments(pb.SegmentStatus_SEGMENT_CONSUMING)[0].Name
		c.srv.env.Tasks.Begin(name)
		c.srv.env.Tasks.End(name, c.srv.env.Ctx.Err())
		c.srv.finishStartup(list)

		c.start()
		time.Sleep(2 * unavailableGrace)
		if count, _, err := c.total(); err == nil || c.isReady() {
			t.Fatalf("count %d of 150, error %v, ready %t", count, err, c.isReady())
		}
		c.stream.Fail(nil)
		c.awaitEvents(150)
		eventually(t, "startup ends", func() bool { return !c.srv.env.Starting.Load() })
		c.restart()
		if c.srv.env.EmptyAtStart {
			t.Error("the data directory still counts as new")
		}
	})
}
