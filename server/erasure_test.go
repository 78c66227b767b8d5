package server

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A table that drops a segment every second always has files that are being deleted.
func TestErasureEndsWhileSegmentsAreDropped(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const segments = 100
		c := newCluster(t, 1, 1, "")
		c.startMinion()
		for i := range segments {
			c.add(0, i, 1)
			c.awaitDurable(i + 1)
		}
		sealed := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)
		c.propose(&pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: "alluvium.snapshot.retention", Value: "1m"}}})
		id, dirty := sealed[0].TableId, sealed[0]
		c.post("/v1/tables/events/purge", `{"where":"n = 0"}`, http.StatusOK)
		eventually(t, "the segment is replaced", func() bool { return !clusterstate.Visible(c.ctl.State().Segment(dirty.Name)) })
		wiping := false
		for _, seg := range sealed[1 : segments-1] {
			cmd := &pb.DeleteSegments{TableId: id, Segments: []string{seg.Name}, Reason: clusterstate.ReasonRetention, Retain: true}
			c.propose(&pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: cmd}})
			time.Sleep(time.Second)
			switch st := c.ctl.State(); {
			case st.Purging(id):
			case st.Segment(dirty.Name) != nil || st.FileRetained(dirty.Uri):
				t.Fatal("the purge has left a file with purged rows")
			case !wiping:
				wiping = true
				c.call("POST", "/v1/wipe", nil)
			case clusterstate.RunningWipeJob(st.Jobs()) == nil:
				return
			}
		}
		t.Errorf("a job is still running: purge %t, wipe %t", !wiping, wiping)
	})
}

// A purge rewrites a partition of an upsert table in one subtask, which starts over if an input expires.
func TestRetentionDoesNotRestartPurge(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1)
		c.start()
		config := strings.NewReplacer(`"tenants":{}`, `"tenants":{},`+keyedFull,
			`"replication"`, `"timeColumnName":"at","retentionTimeUnit":"MINUTES","retentionTimeValue":"20","replication"`).Replace(string(eventTable(1, 2, "")))
		const columns = `{"schemaName":"events","primaryKeyColumns":["user"],
 "dimensionFieldSpecs":[{"name":"user","dataType":"STRING"},{"name":"gone","dataType":"BOOLEAN"}],"metricFieldSpecs":[{"name":"n","dataType":"LONG"}],
 "dateTimeFieldSpecs":[{"name":"at","dataType":"LONG","format":"1:MILLISECONDS:EPOCH","granularity":"1:MILLISECONDS"}]}`
		if _, err := c.ctl.EnsureTable(t.Context(), []byte(columns), []byte(config)); err != nil {
			t.Fatal(err)
		}
		const segments = 12
		for i := range 2 * segments { // a segment expires every minute
			c.stream.Add(0, fmt.Sprintf(`{"user":"u%d","n":%d,"at":%d}`, i, i, time.Now().Add(time.Duration(i/2-19)*time.Minute).UnixMilli()))
			c.awaitDurable((i + 1) / 2)
		}
		oldest := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
		c.post("/v1/tables/events/purge", `{"where":"n = 23"}`, http.StatusOK)
		var rewrite *pb.Job
		eventually(t, "the rewrite is planned", func() bool {
			for job := range c.ctl.State().Jobs() {
				if job.Parent != 0 {
					rewrite = job
				}
			}
			return rewrite != nil
		})
		resume := c.deep.slow.hold(t)
		c.startMinion()
		time.Sleep(150 * time.Second)
		resume()
		eventually(t, "the rewrite has ended", func() bool { return c.ctl.State().Job(rewrite.Id).Status != pb.JobStatus_JOB_RUNNING })
		if progress := string(c.ctl.State().Job(rewrite.Id).Progress); !strings.Contains(progress, `"DONE"`) {
			t.Fatalf("the rewrite was not committed: %s", progress)
		}
		time.Sleep(90 * time.Second)
		if st := c.ctl.State(); st.Purging(oldest.TableId) || st.Segment(oldest.Name) != nil {
			t.Error("the purge has not ended, or retention has not resumed")
		}
	})
}

// A DELETE in one of its input segments aborts an attempt at a purge. Steady ones must not abort all attempts.
func TestPurgeOutlastsSteadyDeletes(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1)
		c := f.first
		const rows = 1000
		f.exec("CREATE TABLE busy (n int)")
		f.exec(fmt.Sprintf("INSERT INTO busy SELECT generate_series(1, %d)", rows))
		c.startMinion()
		c.post("/v1/tables/busy/purge", `{"where":"n = 1"}`, http.StatusOK)
		purge := func() *pb.Job {
			jobs := slices.Collect(c.ctl.State().Jobs())
			return jobs[slices.IndexFunc(jobs, func(j *pb.Job) bool { return j.Kind == clusterstate.JobPurge })]
		}
		left := rows - 1
		for n := 2; n < rows && purge().Status == pb.JobStatus_JOB_RUNNING; n++ {
			release := c.deep.slow.hold(t) // the minion's upload is still in progress at the next DELETE
			time.Sleep(2 * time.Second)
			if _, err := f.conn.Exec(t.Context(), fmt.Sprint("DELETE FROM busy WHERE n = ", n)); err == nil {
				left--
			} else if !strings.Contains(err.Error(), "40001") {
				t.Fatal(err)
			}
			release()
			time.Sleep(time.Millisecond)
		}
		if job := purge(); job.Status != pb.JobStatus_JOB_DONE {
			t.Fatalf("the purge is %s: %s", job.Status, job.Error)
		}
		awaitResult(t, f.conn, "SELECT count(*) FROM busy", fmt.Sprintln(left))
	})
}
