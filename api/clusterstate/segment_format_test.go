package clusterstate

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestSegmentFormatIsThatOfTheOldest(t *testing.T) {
	server := func(format uint32) *pb.Instance {
		return &pb.Instance{Role: pb.Role_ROLE_SERVER, SegmentFormat: format}
	}
	gone := server(0)
	gone.Removed = true
	for _, c := range []struct {
		all  []*pb.Instance
		want uint32
	}{
		{nil, 1},
		{[]*pb.Instance{server(2), server(3)}, 2},
		{[]*pb.Instance{server(2), server(0)}, 1},
		{[]*pb.Instance{server(2), gone, {Role: pb.Role_ROLE_BROKER}, {Role: pb.Role_ROLE_CONTROLLER}}, 2},
		{[]*pb.Instance{server(2), {Role: pb.Role_ROLE_MINION}}, 1},
	} {
		if got := SegmentFormat(slices.Values(c.all)); got != c.want {
			t.Errorf("%v: format %d, want %d", c.all, got, c.want)
		}
	}
}
