package controller

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// The internal setting SettingRecoveredFrom must not be listed. Clients cannot write it, so posting
// the listed settings back would fail.
func TestRecoveredFromIsNotListed(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		put := &pb.PutSetting{Key: clusterstate.SettingRecoveredFrom, Value: "old"}
		if _, err := n.cluster.Propose(t.Context(), &pb.Command{Body: &pb.Command_PutSetting{PutSetting: put}}); err != nil {
			t.Fatal(err)
		}
		var listed map[string]string
		n.get(t, "/cluster/configs", &listed)
		if _, ok := listed[clusterstate.SettingRecoveredFrom]; ok {
			t.Errorf("the settings are %v", listed)
		}
	})
}

// logAt is an archive.Log that has one position for all entries. It only supports snapshots.
type logAt struct {
	archive.Log
	position archive.Position
}

func (l logAt) Position(uint64) archive.Position { return l.position }

// The archived state must win if it has a later Raft term, even though the surviving controller's log
// is longer. The survivor's extra entries came from a deposed leader.
func TestRestoreChoosesNewerSource(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		dir, ctx := t.TempDir(), t.Context()
		n := startSingleNode(t, func(cfg *Config) { cfg.DataDir = dir })
		archived := n.State()
		term, at := n.cluster.Node.Entry(archived.Index)
		n.setGrace(t, "1m")
		n.stop()

		for _, tc := range []struct {
			name string
			term uint64
			at   time.Time
			want recovery.Source // FromNewest if the restore must stop
		}{
			{"same term", term, at, recovery.FromLog},
			{"later term", term + 1, at, recovery.FromArchive},
			{"unknown term and time", 0, time.Time{}, recovery.FromLog},
			{"later term, but earlier time", term + 1, at.Add(-time.Hour), recovery.FromNewest},
			{"shorter log, but later time", term, at.Add(time.Hour), recovery.FromNewest},
		} {
			deep := newObservedStore(t)
			log := logAt{position: archive.Position{Index: archived.Index, Term: tc.term, Time: tc.at}}
			if err := archive.NewWriter(deep, archived.ClusterID, log, "test", vfs.OS, t.TempDir()).Write(ctx, archived); err != nil {
				t.Fatal(err)
			}
			res, err := recovery.Restore(ctx, recovery.RestoreConfig{RestoreOptions: dryRun, DataDir: dir, DeepStore: deep, Secret: "test"})
			if tc.want == recovery.FromNewest {
				if !errors.Is(err, archive.ErrForked) {
					t.Errorf("%s: got %+v, %v; want a fork", tc.name, res, err)
				}
			} else if err != nil || res.Source != tc.want || (res.Index == archived.Index) != (tc.want == recovery.FromArchive) {
				t.Errorf("%s: got %+v, %v; want the state from the %s", tc.name, res, err, tc.want)
			}
		}
	})
}

// A controller that returns to an older copy of its data directory must not add its commands to the
// abandoned history, however long its log grows. A restore gives it a timeline of its own.
func TestReturnToOlderDisk(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		ctx, store, dir, older := t.Context(), newObservedStore(t), t.TempDir(), t.TempDir()
		start := func(dir string) *testNode {
			return startSingleNode(t, func(c *Config) { c.DeepStore, c.DataDir, c.Secret = store, dir, "test" })
		}
		checkArchived := func(cluster, want string) {
			t.Helper()
			if st, err := archive.Read(ctx, store, cluster, "test"); err != nil || st.Setting(settings.ReassignGrace) != want {
				t.Errorf("the archive of cluster %s lacks the setting %s (error: %v)", cluster, want, err)
			}
		}
		start(dir).stop()
		if err := os.CopyFS(older, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		n := start(dir)
		n.setGrace(t, "1m")
		n.stop()

		// Only their timestamps tell the entries of the two histories apart, and a restart can take no virtual time.
		time.Sleep(time.Second)
		n = start(older)
		for range 20 {
			n.setGrace(t, "2m")
		}
		n.awaitArchiveHealth(t, "forked")
		if orphans := n.gc.Orphans(n.State(), []string{"segments/t/abandoned-00000001.seg"}); len(orphans) > 0 {
			t.Errorf("the files of the other history count as orphans: %v", orphans)
		}
		n.stop()
		checkArchived("", "1m")
		if res, err := recovery.Restore(ctx, recovery.RestoreConfig{RestoreOptions: dryRun, DataDir: older, DeepStore: store}); !errors.Is(err, archive.ErrForked) {
			t.Errorf("a restore that does not choose a history returns %+v, %v", res, err)
		}

		res, err := recovery.Restore(ctx, recovery.RestoreConfig{RestoreOptions: recovery.RestoreOptions{From: recovery.FromLog}, DataDir: older, DeepStore: store})
		if err != nil {
			t.Fatal(err)
		}
		n = start(older)
		n.awaitArchived(t)
		n.awaitArchiveHealth(t, "")
		checkArchived(res.From, "1m")
		checkArchived(res.Cluster, "2m")
	})
}

// Both histories of a forked cluster can have a load with the same ID. The leftovers of one are the
// files of the other.
func TestForkedClusterKeepsLeftoversOfLoads(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		ctx, store, dir, older := t.Context(), newObservedStore(t), t.TempDir(), t.TempDir()
		// abortLoad reports whether a file that an aborted load did not record is kept.
		abortLoad := func(dir string) (kept bool) {
			n := startSingleNode(t, func(c *Config) { c.DeepStore, c.DataDir, c.Secret = store, dir, "test" })
			defer n.stop()
			tab := n.State().TableByName("events")
			begin := &pb.BeginLoad{TableId: tab.Id, Key: "k", Mode: pb.LoadMode_LOAD_APPEND}
			res, err := n.cluster.Propose(ctx, &pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: begin}})
			if err != nil {
				t.Fatal(err)
			}
			key := loads.KeyPrefix(tab.Name, res.Index) + "s-00000001.seg"
			if err := store.Put(ctx, key, strings.NewReader("x"), 1); err != nil {
				t.Fatal(err)
			}
			if _, err := n.loads.Abort(ctx, &pb.AbortLoad{Load: res.Index, Reason: "by test"}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * loads.Period)
			_, err = store.Head(ctx, key)
			return err == nil
		}
		n, _ := startWithOfflineTable(t, func(c *Config) { c.DeepStore, c.DataDir, c.Secret = store, dir, "test" })
		n.stop()
		if err := os.CopyFS(older, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		if abortLoad(dir) {
			t.Error("the archived history kept a leftover file")
		}
		if !abortLoad(older) {
			t.Error("the forked history deleted a file that it does not know")
		}
	})
}
