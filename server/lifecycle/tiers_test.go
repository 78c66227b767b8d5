package lifecycle

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
)

func TestObjectKeeper(t *testing.T) {
	st := &clusterview.State{Instances: map[string]*pb.Instance{
		"a": {Role: pb.Role_ROLE_BROKER}, "b": {Role: pb.Role_ROLE_SERVER}, "c": {Role: pb.Role_ROLE_SERVER},
	}}
	f := func(want string, replicas ...string) {
		t.Helper()
		if got := objectKeeper(st, &pb.Segment{Replicas: replicas}); got != want {
			t.Errorf("%v: %q, want %q", replicas, got, want)
		}
	}
	f("c", "c", "b")
	f("c", "gone", "c")
	f("b", "gone")
	f("b")
}
