package clusterapi

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
)

func TestInstanceProblems(t *testing.T) {
	heartbeat := &pb.HeartbeatRequest{Health: map[string]string{"disk": "read-only", "raft": "ok", "stream events": "reported for the table"}}
	for age, text := range map[time.Duration]string{0: "disk: read-only", time.Minute: "has sent no heartbeat for 1m0s"} {
		got := instanceProblems(&pb.Instance{Id: "s1"}, members.NewObservation(heartbeat, true, age, time.Second))
		if len(got) != 1 || got[0].Text != text || !got[0].Critical {
			t.Errorf("got %v, want one severe problem %q", got, text)
		}
	}
}
