package server

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/minion"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// post calls the controller's HTTP API, and expects a status.
func (c *cluster) post(path, body string, want int) {
	c.t.Helper()
	r, w := httptest.NewRequest("POST", path, strings.NewReader(body)), httptest.NewRecorder()
	r.SetBasicAuth("admin", "x")
	r.Header.Set("Content-Type", "application/json")
	if c.ctl.Handler().ServeHTTP(w, r); w.Code != want {
		c.t.Fatalf("%s: %d %s", path, w.Code, w.Body)
	}
}

func (c *cluster) startMinion() {
	c.t.Helper()
	m, err := minion.New(minion.Config{Instance: &pb.Instance{Id: "Minion_test_1", Role: pb.Role_ROLE_MINION, CommandVersion: cmdversion.Newest},
		Controller: c.ctl, DeepStore: c.deep, Dir: c.t.TempDir(), Poll: 20 * time.Millisecond, Secret: testSecret, Logger: quiet()})
	if err == nil {
		err = m.Start()
	}
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { m.Close() })
}

// TestPurgedKeys purges the rows with n = 1000 from an upsert table whose two replicas have
// checkpointed their key indexes. A row that arrives after the purge request and loses to a row
// being purged must become visible on both replicas, also after a restart.
func TestPurgedKeys(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testPurgedKeys)
}

func testPurgedKeys(t *testing.T) {
	servers := startKeyed(t, 2, 4, keyedFull)
	c := servers[0]
	add := func(count, sum int64, rows ...string) {
		t.Helper()
		for _, row := range rows {
			f := strings.Fields(row)
			c.stream.Add(0, fmt.Sprintf(`{"user":%q,"n":%s,"at":%s}`, f[0], f[1], f[2]))
		}
		for _, c := range servers {
			c.awaitTotal(count, sum)
		}
	}
	add(3, 1003, "a 1 1", "b 1000 1", "c 2 1", "a 1 2")
	add(4, 2006, "b 4 2", "d 8 1", "a 1000 5", "d 1000 5") // the purge will remove the last rows of this segment
	add(4, 2006, "a 1000 6")                               // the purge will remove this whole segment
	c.post("/v1/tables/events/purge", `{"where":"n = 1000"}`, http.StatusOK)
	eventually(t, "the task waits for a minion", func() bool { return len(c.srv.View().State().Jobs) == 2 })
	add(5, 2038, "a 16 3", "e 32 1")
	before, keys := c.srv.View().State(), c.srv.keys.All()[0]
	eventually(t, "a key checkpoint is written", func() bool { return keys.Checkpoint().End > 0 })
	old := keys.CheckpointPath()

	c.startMinion()
	add(4, 2+4+16+32)
	var missing *segstore.MissingError
	if count, _, err := c.totalOf(before); !errors.As(err, &missing) {
		t.Errorf("pre-purge segments still return %d rows: %v", count, err)
	}
	if _, err := os.Stat(old); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the pre-purge key checkpoint still exists: %v", err)
	}
	servers[1].kill()
	servers[1].start()
	add(5, 2+4+16+32+64, "d 64 0", "b 128 1")
}

// A key index without room on the disk must still forget the purged keys, or a wipe would never finish.
func TestPurgeOfPausedKeyIndex(t *testing.T) {
	arena := resource.NewArena(0, t.TempDir())
	arena.Files.Limit = 400
	testutil.VirtualTime(t, func(t *testing.T) {
		c := startKeyed(t, 1, 3, keyedFull)[0]
		c.tune = func(s *Server) { s.segments.Memory.Arena = arena }
		c.restart()
		c.stream.Add(0, `{"user":"a","n":1,"at":1}`, `{"user":"b","n":1000,"at":1}`, `{"user":"a","n":2,"at":2}`)
		c.awaitDurable(1)
		c.awaitTotal(2, 1002)
		user := c.srv.env.ArenaUser(c.srv.View().State().TableByName("events").Def.ID)
		arena.Files.Take(user, 300)
		c.post("/v1/tables/events/purge", `{"where":"n = 1000"}`, http.StatusOK)
		c.startMinion()
		eventually(t, "the index is emptied", func() bool {
			return c.srv.keys.All()[0].Index().Stats().Keys == 0 && c.srv.keys.PurgesApplied(c.srv.View().State())
		})
		arena.Files.Release(user, 300)
		c.awaitTotal(1, 2)
	})
}

// Purging a partial-upsert table requires paused ingestion, because new rows could otherwise
// inherit values from the rows being purged.
func TestPurgeOfPartialRowsNeedsAPause(t *testing.T) {
	testutil.VirtualTime(t, testPurgeOfPartialRowsNeedsAPause)
}

func testPurgeOfPartialRowsNeedsAPause(t *testing.T) {
	c := startKeyed(t, 1, 100, keyedSums)[0]
	c.post("/v1/tables/events/purge", `{"where":"n = 1","filtered":true}`, http.StatusConflict)
	c.post("/tables/events/pauseConsumption", "", http.StatusOK)
	c.post("/v1/tables/events/purge", `{"where":"n = 1"}`, http.StatusOK)
}

func TestReplayWarnsOfPurgedRows(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 100, "")
		c.add(0, 0, 100)
		c.awaitDurable(1)
		warns := func(path, body string) bool {
			var response any
			c.callJSON("POST", path, body, &response)
			return strings.Contains(fmt.Sprint(response), "restores purged rows")
		}
		previewWarns := func() bool { return warns("/v1/tables/events/offsets?dryRun=true", `{"to":"smallest"}`) }
		if previewWarns() {
			t.Error("the preview warns before the purge")
		}
		c.startMinion()
		c.post("/v1/tables/events/purge", `{"where":"n = 7"}`, http.StatusOK)
		eventually(t, "the preview warns", previewWarns)
		time.Sleep(3 * time.Minute) // a purge that is still running also rewrites replayed segments
		c.post("/tables/events/pauseConsumption", "", http.StatusOK)
		if !warns("/tables/events/resumeConsumption?consumeFrom=smallest", "") {
			t.Error("resuming from the start does not warn")
		}
		c.awaitEvents(100)
	})
}

// A busy table has a segment to expire in every retention pass, so it always has a retired one. A purge waits
// only for those that may have purged rows.
func TestPurgeEndsWhileSegmentsExpire(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const segments = 12
		c := newCluster(t, 1, 10, "")
		c.startMinion()
		for i := range segments {
			c.add(0, 10*i, 10)
			c.awaitDurable(i + 1)
		}
		sealed := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)
		expire := func(seg *pb.Segment) {
			cmd := &pb.DeleteSegments{TableId: seg.TableId, Segments: []string{seg.Name}, Reason: clusterstate.ReasonRetention, Retain: true}
			if _, err := c.ctl.Propose(t.Context(), &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: cmd}}); err != nil {
				t.Fatal(err)
			}
		}
		expire(sealed[0])
		c.post("/v1/tables/events/purge", `{"where":"n IN (0, 119)"}`, http.StatusOK)
		var purge *pb.Job
		for _, seg := range sealed[1 : segments-1] {
			expire(seg)
			for range 50 {
				time.Sleep(time.Second)
				st := c.ctl.State()
				for job := range st.Jobs() {
					if job.Kind == clusterstate.JobPurge {
						purge = job
					}
				}
				if purge.Status == pb.JobStatus_JOB_DONE {
					if st.Segment(sealed[0].Name) != nil || st.Segment(sealed[segments-1].Name) != nil {
						t.Error("the purge has left a segment with purged rows")
					}
					return
				}
			}
		}
		t.Errorf("the purge is still %s: %s", purge.Status, purge.Progress)
	})
}

// A purge covers the records of child shards that were in the stream, but not registered, when it began.
func TestPurgeCoversUndiscoveredShards(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 100, "")
		c.startMinion()
		c.add(0, 0, 10)
		c.awaitEvents(10)
		discover := c.link.partitions.hold(t)
		c.stream.AddPartition(1, 0)
		c.add(1, 10, 10)
		c.stream.ClosePartition(0)
		time.Sleep(5 * time.Second)
		c.post("/v1/tables/events/purge", `{"where":"n >= 15"}`, http.StatusOK)
		time.Sleep(10 * time.Minute)
		discover()
		time.Sleep(10 * time.Minute)
		c.awaitEvents(15)
	})
}

func TestReplayOfCloneWarnsOfPurgedRows(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1)
		c.start()
		c.serveController()
		c.startMinion()
		conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
		create := "CREATE TABLE latest (id int PRIMARY KEY, n int) WITH (mode = upsert, stream.writable = true, " + fedStream + ")"
		if _, err := conn.Exec(t.Context(), create); err != nil {
			t.Fatal(err)
		}
		c.stream.Add(0, `{"id":0,"n":0}`, `{"id":1,"n":1}`)
		awaitResult(t, conn, "SELECT count(*) FROM latest", "2\n")
		c.post("/v1/tables/latest/purge", `{"where":"n = 1"}`, http.StatusOK)
		time.Sleep(10 * time.Minute)
		c.call("POST", "/v1/tables/latest/clone", []byte(`{"name":"twin"}`))
		time.Sleep(10 * time.Second) // the server learns of the clone
		for _, table := range []string{"latest", "twin"} {
			var plan any
			c.callJSON("POST", "/v1/tables/"+table+"/offsets?dryRun=true", `{"to":"smallest"}`, &plan)
			if !strings.Contains(fmt.Sprint(plan), "restores purged rows") {
				t.Errorf("the plan for %s has no warning: %v", table, plan)
			}
		}
	})
}
