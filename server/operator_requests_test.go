package server

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/ledger"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// callJSON calls the controller's HTTP API, requires status 200, and decodes the response.
func (c *cluster) callJSON(method, path, body string, out any) {
	c.t.Helper()
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.SetBasicAuth("admin", "x")
	w := httptest.NewRecorder()
	c.ctl.Handler().ServeHTTP(w, r)
	if w.Code != 200 {
		c.t.Fatalf("%s %s: %d %s", method, path, w.Code, w.Body)
	}
	if err := json.Unmarshal(w.Body.Bytes(), out); err != nil {
		c.t.Fatalf("%s %s: %v in %s", method, path, err, w.Body)
	}
}

type pauseStatus struct {
	PauseFlag         bool
	ConsumingSegments []string
	Comment           string
}

// awaitPaused waits until the paused table has no consuming segments.
func (c *cluster) awaitPaused() {
	c.t.Helper()
	eventually(c.t, "the table is paused", func() bool {
		var p pauseStatus
		c.callJSON("GET", "/tables/events/pauseStatus", "", &p)
		return p.PauseFlag && len(p.ConsumingSegments) == 0
	})
}

// checkAudit requires the table's offset audit to be clean, and returns its row count.
func (c *cluster) checkAudit() (rows uint64) {
	c.t.Helper()
	var doc struct{ Partitions []ledger.Partition }
	c.callJSON("GET", "/v1/tables/events/audit", "", &doc)
	for _, p := range doc.Partitions {
		rows += p.Rows
		if len(p.Problems) > 0 {
			c.t.Errorf("partition %d: %v", p.Partition, p.Problems)
		}
	}
	return rows
}

// A paused table seals and serves its rows but reads nothing, even after a restart. It resumes at
// the same offset.
func TestPauseAndResume(t *testing.T) { testutil.VirtualTime(t, testPauseAndResume) }

func testPauseAndResume(t *testing.T) {
	c := newCluster(t, 2, 1000, "")
	c.add(0, 0, 100)
	c.awaitEvents(100)
	var p pauseStatus
	c.callJSON("POST", "/tables/events/pauseConsumption?comment=repairs", "", &p)
	if !p.PauseFlag || p.Comment != "repairs" {
		t.Errorf("pause %+v", p)
	}
	c.awaitPaused()
	c.add(0, 100, 50)
	c.awaitDurableRows(100)
	c.restart()
	c.awaitPaused()
	c.awaitEvents(100)
	c.callJSON("POST", "/tables/events/resumeConsumption", "", &p)
	if p.PauseFlag {
		t.Errorf("after the pause: %+v", p)
	}
	c.awaitEvents(150)
	c.checkAudit()
}

// Resuming at the latest offset records the skipped records as a gap.
func TestResumeAtTheEnd(t *testing.T) { testutil.VirtualTime(t, testResumeAtTheEnd) }

func testResumeAtTheEnd(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 100)
	c.awaitEvents(100)
	c.callJSON("POST", "/tables/events/pauseConsumption", "", &pauseStatus{})
	c.awaitPaused()
	c.add(0, 1000, 30)
	c.callJSON("POST", "/tables/events/resumeConsumption?consumeFrom=largest", "", &pauseStatus{})
	if g := c.gaps(1)[0]; g.Missing != 30 || g.FromText != "100" || g.ToText != "130" {
		t.Errorf("gap %v", g)
	}
	c.add(0, 100, 20)
	c.awaitEvents(120)
	c.checkAudit()
}

// A table that consumes its stream directly can seek only in the shards that it is reading.
func TestSeekNamesTheShardsThatItOmits(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 1000, "")
		previewHasNote := func(to, want string) {
			t.Helper()
			var plan struct{ Moves []struct{ Note string } }
			c.callJSON("POST", "/v1/tables/events/offsets?dryRun=true", `{"to":"`+to+`"}`, &plan)
			if len(plan.Moves) != 1 || !strings.Contains(plan.Moves[0].Note, want) {
				t.Errorf("the plan for %s is %+v, want a note with %q", to, plan, want)
			}
		}
		c.add(0, 0, 10)
		c.awaitEvents(10)
		c.callJSON("POST", "/tables/events/pauseConsumption", "", &pauseStatus{})
		c.awaitPaused()
		c.add(0, 10, 10)
		c.stream.AddPartition(1, 0)
		c.stream.ClosePartition(0)
		c.add(1, 20, 10)
		time.Sleep(time.Minute) // the server discovers the child
		previewHasNote("largest", "child shards")
		c.callJSON("POST", "/tables/events/resumeConsumption", "", &pauseStatus{})
		c.awaitEvents(30)
		time.Sleep(time.Minute) // the consumer reports its position
		previewHasNote("smallest", "parent shards")
	})
}

func TestForceCommit(t *testing.T) { testutil.VirtualTime(t, testForceCommit) }

func testForceCommit(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 100)
	c.awaitEvents(100)
	var job struct{ ForceCommitJobID string }
	c.callJSON("POST", "/tables/events/forceCommit", "", &job)
	eventually(t, "the segment is committed", func() bool {
		var s struct {
			TotalSegmentsToBeCommitted       int
			NumberOfSegmentsYetToBeCommitted int
		}
		c.callJSON("GET", "/tables/forceCommitStatus/"+job.ForceCommitJobID, "", &s)
		return s.TotalSegmentsToBeCommitted == 1 && s.NumberOfSegmentsYetToBeCommitted == 0
	})
	c.add(0, 100, 10)
	c.awaitEvents(110)
}

// Re-ingested records replace their rows atomically: no query misses or duplicates a row.
func TestReingest(t *testing.T) { testutil.VirtualTime(t, testReingest) }

func testReingest(t *testing.T) {
	c := newCluster(t, 1, 40, "")
	c.stream.Add(0, `{"user":"u0","n":"none"}`) // rejected, because n is not a number
	c.add(0, 1, 99)
	rows := func() int64 {
		n, _, err := c.total()
		if err != nil {
			return -1
		}
		return n
	}
	eventually(t, "99 rows in ended segments", func() bool { return rows() == 99 && c.ctl.State().NumSegments() == 3 })
	c.stream.Replace(0, 0, `{"user":"u0","n":0}`) // make the record valid, as if the decoder had been fixed
	var plan struct {
		Load  uint64
		Rows  uint64
		Moves []struct {
			Action   string
			Segments []string
		}
	}
	eventually(t, "the preview knows all rows", func() bool {
		// Retry, because the controller learns the row counts of consuming segments only from
		// heartbeats.
		plan.Moves = nil
		c.callJSON("POST", "/v1/tables/events/offsets?dryRun=true", `{"to":"smallest"}`, &plan)
		return plan.Rows == 99
	})
	if plan.Load != 0 || len(plan.Moves) != 1 || plan.Moves[0].Action != "reread" || len(plan.Moves[0].Segments) < 2 {
		t.Errorf("preview %+v", plan)
	}
	if n := len(c.segments(pb.SegmentStatus_SEGMENT_CONSUMING)); n != 1 || c.ctl.State().NumSegments() != len(plan.Moves[0].Segments) {
		t.Error("the preview changed something")
	}
	c.callJSON("POST", "/v1/tables/events/offsets", `{"to":"smallest"}`, &plan)
	eventually(t, "the rejected record is re-ingested", func() bool {
		n := rows()
		if n != -1 && n != 99 && n != 100 {
			t.Fatalf("%d rows during re-ingestion", n)
		}
		return n == 100
	})
	c.add(0, 100, 100)
	c.awaitEvents(200)
	if n := c.checkAudit(); n < 100 {
		t.Errorf("%d rows are accounted for", n)
	}
}

// Both replicas apply force commit, re-ingestion, pause and skip, and end with identical files.
func TestOperatorRequestsReachAllReplicas(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testOperatorRequestsReachAllReplicas)
}

func testOperatorRequestsReachAllReplicas(t *testing.T) {
	r := newReplicas(t, 2, 1, 1000, "")
	a, b := r[0], r[1]
	a.add(0, 0, 100)
	a.awaitEvents(100)
	b.awaitEvents(100)
	a.callJSON("POST", "/tables/events/forceCommit", "", &struct{}{})
	a.awaitDurable(1)
	a.add(0, 100, 50)
	b.awaitEvents(150)
	var plan struct{ Load uint64 }
	a.callJSON("POST", "/v1/tables/events/offsets", `{"to":"smallest"}`, &plan)
	eventually(t, "the re-ingested rows are visible", func() bool {
		l := a.ctl.State().Load(plan.Load)
		return l.GetStatus() == pb.LoadStatus_LOAD_COMMITTED && l.Rows == 150
	})
	a.awaitEvents(150)
	b.awaitEvents(150)
	a.callJSON("POST", "/tables/events/pauseConsumption", "", &pauseStatus{})
	a.awaitPaused()
	a.add(0, 1000, 30)
	a.callJSON("POST", "/tables/events/resumeConsumption?consumeFrom=largest", "", &pauseStatus{})
	a.gaps(1)
	a.add(0, 150, 50)
	a.awaitEvents(200)
	b.awaitEvents(200)
	awaitSameFiles(t, r)
	a.checkAudit()
}

// A replica that lags must not end the segment for a skip, because queries have seen the rows of the other replica.
func TestSkipKeepsRowsOfTheLeadingReplica(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		r := newReplicas(t, 2, 1, 1000, "")
		leading, lagging := r[0], r[1]
		leading.add(0, 0, 20)
		lagging.awaitEvents(20)
		lagging.replica.held.Store(true)
		time.Sleep(5 * time.Second) // let the current fetch time out
		leading.add(0, 20, 30)
		leading.awaitEvents(50)
		leading.replica.held.Store(true)
		time.Sleep(5 * time.Second)
		leading.add(0, 1000, 10)
		slow := make(chan struct{})
		leading.link.frozen.Store(&slow)
		leading.callJSON("POST", "/v1/tables/events/offsets", `{"to":"largest"}`, new(any))
		time.Sleep(3 * time.Second)
		close(slow)
		leading.add(0, 50, 5)
		for _, c := range r {
			c.replica.held.Store(false)
		}
		for _, c := range r {
			c.awaitEvents(55)
		}
	})
}
