package members

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

// A quick restart is accepted, but a second process on a copied data directory is rejected.
func TestCopiedDataDirectory(t *testing.T) {
	var d dataDirs
	now := time.Unix(1000, 0)
	beat := func(process string, refused bool) {
		t.Helper()
		now = now.Add(time.Second)
		err := d.claim(&pb.HeartbeatRequest{InstanceId: "Server_" + process, DataDirId: "f", Incarnation: process}, now)
		if (err != nil) != refused {
			t.Errorf("%s at %v: %v", process, now.Unix(), err)
		}
	}
	beat("first", false)
	for range 6 { // the process was killed and restarted
		beat("again", false)
	}
	beat("copy", false) // indistinguishable from a restart so far
	for range 3 {
		beat("again", false)
		beat("copy", true)
	}
	now = now.Add(time.Minute)
	beat("copy", false) // accepted, because the original process has stopped
	now = now.Add(time.Minute)
	if err := d.claim(&pb.HeartbeatRequest{InstanceId: "x", DataDirId: "g", Incarnation: "x"}, now); err != nil || len(d.m) != 1 {
		t.Errorf("%d data directories are tracked, %v", len(d.m), err)
	}
	if err := d.claim(&pb.HeartbeatRequest{InstanceId: "broker"}, now); err != nil {
		t.Errorf("an instance without a data directory: %v", err)
	}
}
