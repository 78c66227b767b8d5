package node

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// fakeWatchStream is a fake watch stream that reports a given cluster ID.
type fakeWatchStream struct {
	grpc.ClientStream
	cluster string
}

func (w fakeWatchStream) RecvMsg(m any) error {
	m.(*pb.WatchEvent).ClusterId = w.cluster
	return nil
}

func TestClusterFence(t *testing.T) {
	fence := &clusterFence{}
	call := func(cluster string) error {
		return fence.sendID(t.Context(), "", nil, nil, nil, func(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
			md, _ := metadata.FromOutgoingContext(ctx)
			_, err := rejectOtherClusters(func() string { return cluster })(metadata.NewIncomingContext(ctx, md), nil, nil,
				func(context.Context, any) (any, error) { return nil, nil })
			return api.FromStatus(err)
		})
	}
	if err := call("old"); err != nil {
		t.Errorf("before the first watch: %v", err)
	}
	for _, cluster := range []string{"old", "recovered"} {
		if err := (&firstWatch{fakeWatchStream{cluster: cluster}, fence}).RecvMsg(&pb.WatchEvent{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := call("old"); err != nil {
		t.Errorf("call to its own cluster: %v", err)
	}
	if err := call("recovered"); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("call to the recovered cluster: got %v, want 503", err)
	}
}
