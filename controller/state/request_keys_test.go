package state

import (
	"errors"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

func TestRequests(t *testing.T) {
	var rs requestKeys
	claim := func(at time.Duration, key, digest string, checkOnly bool, want int) {
		t.Helper()
		err := rs.Claim(logEntry{Command: &pb.Command{TimeMicros: at.Microseconds()}}, &pb.RequestKey{
			Key:       []byte(key),
			Digest:    []byte(digest),
			CheckOnly: checkOnly,
		})
		if e, _ := errors.AsType[*api.Error](err); (e == nil) != (want == 0) || e != nil && e.Code != want {
			t.Errorf("got %v, want code %d", err, want)
		}
		var restored requestKeys
		rs.Snapshot(func(r *pb.SnapshotRecord) bool { restored.Restore(r.GetRequestKey()); return true })
		rs = restored
	}
	claim(0, "a", "x", true, 0)
	claim(0, "a", "x", false, 0)
	claim(requestRetention, "b", "x", false, 0)
	claim(requestRetention, "a", "x", true, clusterstate.CodeDuplicateRequest)
	claim(requestRetention, "a", "y", false, clusterstate.CodeTokenReused)
	claim(requestRetention+time.Second, "c", "x", false, 0)
	claim(requestRetention+time.Second, "a", "y", false, 0)
	claim(requestRetention+time.Second, "b", "x", false, clusterstate.CodeDuplicateRequest)
}
