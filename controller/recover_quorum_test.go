package controller

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/objstore"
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

// logOfTerm is an archive.Log whose entries all have one term. It only supports snapshots.
type logOfTerm struct {
	archive.Log
	term uint64
}

func (l logOfTerm) Term(uint64) uint64 { return l.term }

// When recovering from quorum loss, the archived state must win if it has a later Raft term, even
// though the surviving controller's log is longer. The survivor's extra entries came from a deposed
// leader.
func TestRecoverQuorumComparesTerms(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		dir, ctx := t.TempDir(), t.Context()
		n := startSingleNode(t, func(cfg *Config) { cfg.DataDir = dir })
		archived := n.State()
		term := n.cluster.Node.Term(archived.Index)
		put := &pb.PutSetting{Key: "alluvium.tasks", Value: "off"}
		if _, err := n.cluster.Propose(ctx, &pb.Command{Body: &pb.Command_PutSetting{PutSetting: put}}); err != nil {
			t.Fatal(err)
		}
		n.stop()

		for _, tc := range []struct {
			name        string
			term        uint64
			at          time.Time
			wantArchive bool
		}{
			{"same term", term, time.Unix(1000, 0), false},
			{"later term", term + 1, time.Unix(1000, 0), true},
			{"unknown term and time", 0, time.Time{}, false},
		} {
			deep, err := objstore.Open(ctx, "file://"+t.TempDir(), objstore.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer deep.Close()
			w := archive.NewWriter(deep, archived.ClusterID, "test", vfs.OS, t.TempDir())
			if err := w.Write(ctx, archived, tc.at, logOfTerm{term: tc.term}); err != nil {
				t.Fatal(err)
			}
			var rec recovery.QuorumRecovery
			st, err := rec.NewestState(ctx, recovery.QuorumRecoveryConfig{DataDir: dir, DeepStore: deep, Secret: "test"})
			if err != nil {
				t.Fatal(err)
			}
			if usedArchive := st.Setting(put.Key) == ""; usedArchive != tc.wantArchive {
				t.Errorf("%s: used the archive: %t; %+v", tc.name, usedArchive, rec)
			}
			if at := rec.Archive.Time; at.IsZero() || !tc.at.IsZero() && !at.Equal(tc.at) {
				t.Errorf("%s: the archive's time is %v, and it records %v", tc.name, at, tc.at)
			}
		}
	})
}
