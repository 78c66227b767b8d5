package tables

import (
	"errors"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/security/keyring"
)

func TestLockCommand(t *testing.T) {
	locked := &pb.TablePause{Code: clusterstate.TableLocked, Key: "k", KeyState: string(keyring.Disabled)}
	for name, tc := range map[string]struct {
		disabled *pb.TablePause
		key      keyring.State
		action   string
	}{
		"revoked":                 {nil, keyring.Disabled, "lock"},
		"still revoked":           {locked, keyring.Disabled, ""},
		"restored":                {locked, keyring.Usable, "unlock"},
		"outage":                  {nil, keyring.Unreachable, ""},
		"outage while locked":     {locked, keyring.Unreachable, ""},
		"disabled by an operator": {&pb.TablePause{}, keyring.Usable, ""},
	} {
		t.Run(name, func(t *testing.T) {
			mon, action := &KeyMonitor{}, ""
			mon.keys.statuses.Store("k", keyring.Status{State: tc.key, Err: &keyring.Error{Key: "k", State: tc.key, Err: errors.New("denied")}})
			if cmd := mon.lockCommand(&pb.Table{Disabled: tc.disabled}, []string{"k"}); cmd.GetDisabled() {
				action = "lock"
			} else if cmd != nil {
				action = "unlock"
			}
			if got, want := action, tc.action; got != want {
				t.Errorf("got %v, want %v", got, want)
			}
		})
	}
}

// A new leader has not seen the config with which a table's older segments were written.
func TestKeysOfOldSegmentsAreTrackedAfterALeaderChange(t *testing.T) {
	st, err := state.FromRecords(func(yield func(*pb.SnapshotRecord) bool) {
		yield(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Header{Header: &pb.SnapshotHeader{Version: 1, Index: 1, ClusterId: "c"}}})
		for _, c := range []*pb.Change{
			{Entity: &pb.Change_Table{Table: &pb.Table{Id: 1, Version: 2, Name: "was_encrypted", ConfigJson: []byte("{}")}}},
			{Entity: &pb.Change_Table{Table: &pb.Table{Id: 2, Version: 1, Name: "plain", ConfigJson: []byte("{}")}}},
			{Entity: &pb.Change_Segment{Segment: &pb.Segment{Name: "s", TableId: 1, Status: pb.SegmentStatus_SEGMENT_DURABLE, Uri: "s3://b/s", KmsKey: "k"}}},
		} {
			yield(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entity{Entity: c}})
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	var c keyCache
	c.update(st, "", false)
	if len(c.tables) != 1 || c.tables[1] == nil || !slices.Equal(c.tables[1].requiredKeys(""), []string{clusterstate.S3Key + "k"}) {
		t.Errorf("the tracked tables are %v", c.tables)
	}
}
