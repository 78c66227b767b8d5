package controller

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// Each collection reads an old state from the archive, so an object that cannot be deleted must wait for the next
// regular one. It must not hold back a wipe either, which can overwrite its rows instead.
func TestUndeletableBlockObject(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		var deletes atomic.Int32
		deep := objstore.WithHooks(newDeepStore(t), objstore.Hooks{Before: func(_ context.Context, op objstore.Op, key string) error {
			if op == objstore.OpDelete && strings.HasPrefix(key, clusterstate.BlockObjectPrefix) {
				deletes.Add(1)
				return errors.New("access denied")
			}
			return nil
		}})
		n := startSingleNode(t, func(c *Config) { c.DeepStore, c.DataDir = deep, t.TempDir() })
		window := &pb.PutSetting{Key: clusterstate.SettingRestoreWindow, Value: "2m"}
		if _, err := n.cluster.Propose(t.Context(), &pb.Command{Body: &pb.Command_PutSetting{PutSetting: window}}); err != nil {
			t.Fatal(err)
		}
		object := blockstore.NewObject(n.State().ClusterID, n.State().Index)
		object.Add(&pb.WriteBlock{TableId: n.createTable(t).Id}, []byte("rows"))
		if err := object.Put(t.Context(), deep); err != nil {
			t.Fatal(err)
		}
		const sweeps = 8
		time.Sleep(sweeps * clusterstate.UploadLeaseTime)
		if got := deletes.Load(); got < 2 || got > sweeps {
			t.Errorf("%d collections have tried to delete the object in %d sweeps", got, sweeps)
		}
		begun, err := n.jobs.Begin(t.Context(), &pb.Job{Kind: clusterstate.JobWipe, Subject: "cluster"})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if job := n.State().Job(begun.Id); job.Status != pb.JobStatus_JOB_DONE {
			t.Errorf("the wipe is %s: %s", job.Status, job.Progress)
		}
	})
}
