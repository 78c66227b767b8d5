package controller

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/gc"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// An instance that was created through the API but has never started must not block a wipe job,
// which removes leftover copies of purged rows.
func TestWipeIgnoresUnstartedInstances(t *testing.T) {
	testutil.VirtualTime(t, testWipeIgnoresUnstartedInstances)
}

func testWipeIgnoresUnstartedInstances(t *testing.T) {
	n := startSingleNode(t, nil)
	n.checkRequests(t, []requestCase{
		{"POST", "/instances", `{"host":"later","port":1,"type":"SERVER"}`, 200, ""},
		{"POST", "/v1/wipe", "", 200, `"wipe"`},
	})
}

// A wipe deletes the Raft log, from which the journals are written, so it must wait for the archive.
func TestWipeKeepsTheRestoreWindow(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		store := newObservedStore(t)
		n := startSingleNode(t, func(c *Config) { c.DeepStore, c.DataDir = store, t.TempDir() })
		n.awaitArchived(t)
		store.down.Store(true)
		n.setGrace(t, "1m")
		time.Sleep(time.Second)
		beforeMistake := time.Now()
		time.Sleep(time.Second)
		n.setGrace(t, "2m")
		begun, err := n.jobs.Begin(t.Context(), &pb.Job{Kind: clusterstate.JobWipe, Subject: "cluster"})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		store.down.Store(false)
		testutil.EventuallyWithin(t, gc.WipeTimeout, func() error {
			if job := n.State().Job(begun.Id); job.GetStatus() != pb.JobStatus_JOB_DONE {
				return fmt.Errorf("the job is %v", job)
			}
			return nil
		})
		past, err := archive.ReadAt(t.Context(), store, "", beforeMistake, time.Now(), "")
		if err != nil {
			t.Fatal(err)
		}
		if got := past.State.Setting(settings.ReassignGrace); got != "1m" {
			t.Errorf("the restored setting is %q", got)
		}
	})
}

// If a restored cluster shares the deep store with the original cluster, the files that the other
// cluster needs are not deleted. A wipe must then fail instead of reporting that the rows are
// erased.
func TestWipeFailsInSharedDeepStore(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		deep, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
		if err != nil {
			t.Fatal(err)
		}
		n := startSingleNode(t, func(c *Config) { c.DeepStore = deep })
		wipe := func(want pb.JobStatus, wantError string) {
			t.Helper()
			begun, err := n.jobs.Begin(t.Context(), &pb.Job{Kind: clusterstate.JobWipe, Subject: "cluster"})
			if err != nil {
				t.Fatal(err)
			}
			testutil.EventuallyWithin(t, gc.WipeTimeout, func() error {
				if job := n.State().Job(begun.Id); job.GetStatus() != want || !strings.Contains(job.GetError(), wantError) {
					return fmt.Errorf("the job is %v, want status %v", job, want)
				}
				return nil
			})
		}
		wipe(pb.JobStatus_JOB_DONE, "")
		if err := deep.Put(t.Context(), clusterstate.BlockObject{Cluster: "trial", Name: "a"}.Key(), strings.NewReader("x"), 1); err != nil {
			t.Fatal(err)
		}
		wipe(pb.JobStatus_JOB_FAILED, "writes/trial/")
		if err := deep.Put(t.Context(), "state/original/0000000000000001.snapshot", strings.NewReader("x"), 1); err != nil {
			t.Fatal(err)
		}
		wipe(pb.JobStatus_JOB_FAILED, "original")
	})
}

// Purges do not rewrite the files that a server set aside in a quorum recovery.
func TestWipeFailsWhileDiscardedFilesExist(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		server := serverInstance("Server_a_1", 1)
		server.Build = "test"
		register(t, n, server)
		beat := &pb.HeartbeatRequest{InstanceId: "Server_a_1", Wiped: math.MaxUint64, Health: map[string]string{clusterstate.DiscardedHealth: "delete the files"}}
		if _, err := n.Heartbeat(t.Context(), beat); err != nil {
			t.Fatal(err)
		}
		begun, err := n.jobs.Begin(t.Context(), &pb.Job{Kind: clusterstate.JobWipe, Subject: "cluster"})
		if err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, func() error {
			if job := n.State().Job(begun.Id); job.GetStatus() != pb.JobStatus_JOB_FAILED || !strings.Contains(job.GetError(), "delete the files") {
				return fmt.Errorf("the job is %v, want a failure that names the files", job)
			}
			return nil
		})
	})
}

// A cluster that keeps dropping tables always has some tombstones.
func TestWipeIgnoresLaterDrops(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		server := serverInstance("Server_a_1", 1)
		server.Build = "test"
		register(t, n, server)
		begun, err := n.jobs.Begin(t.Context(), &pb.Job{Kind: clusterstate.JobWipe, Subject: "cluster"})
		if err != nil {
			t.Fatal(err)
		}
		for i := 0; i < 30 && n.State().Job(begun.Id).Status == pb.JobStatus_JOB_RUNNING; i++ {
			tab := n.createTable(t)
			propose(t, n, tab.Id, 0)
			n.addDurableSegment(t, tab.Id, fmt.Sprint("segments/events/", i))
			if _, err := n.Propose(t.Context(), &pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: "events", Permanent: true}}}); err != nil {
				t.Fatal(err)
			}
			if _, err := n.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: server.Id, AppliedIndex: n.State().Index, Wiped: begun.Number}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if job := n.State().Job(begun.Id); job.Status != pb.JobStatus_JOB_DONE {
			t.Errorf("the job is %s: %s", job.Status, job.Progress)
		}
	})
}
