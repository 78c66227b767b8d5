package api

import (
	"context"
	"errors"
	"net"
	"testing"

	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api/pb"
)

// partitionedController fails calls if it is isolated, but keeps its watches alive.
type partitionedController struct {
	pb.UnimplementedControllerServer
	isolated bool
}

func (c *partitionedController) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	if c.isolated {
		return nil, ToStatus(ErrUnavailable)
	}
	return &pb.StatusResponse{}, nil
}

func (c *partitionedController) Watch(_ *pb.WatchRequest, stream pb.Controller_WatchServer) error {
	for {
		if err := stream.Send(&pb.WatchEvent{}); err != nil {
			return err
		}
	}
}

func TestWatchFollowsFailover(t *testing.T) {
	var addrs []string
	for _, isolated := range []bool{true, false} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := grpc.NewServer()
		pb.RegisterControllerServer(server, &partitionedController{isolated: isolated})
		go server.Serve(l)
		defer server.Stop()
		addrs = append(addrs, l.Addr().String())
	}
	client, err := Dial(addrs, "")
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	// The first watch must leave the isolated controller, and the second must stay with the other.
	errStayed := errors.New("the watch stayed")
	for _, want := range []error{ErrUnavailable, errStayed} {
		events := 0
		err := client.Watch(t.Context(), &pb.WatchRequest{}, func(*pb.WatchEvent) error {
			if events++; events > 3 {
				return errStayed
			}
			_, err := client.LatestIndex(t.Context())
			return err
		})
		if !errors.Is(err, want) {
			t.Fatalf("Watch returned %v, want %v", err, want)
		}
	}
}

// succeed makes a call that runs during and then returns an empty response of type R.
func succeed[R any](t *testing.T, c *Client, during func()) {
	t.Helper()
	_, err := call(t.Context(), c, func(context.Context, pb.ControllerClient) (*R, error) {
		during()
		return new(R), nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestLateResponseDoesNotUndoFailover(t *testing.T) {
	c := &Client{conns: make([]*grpc.ClientConn, 3)}
	succeed[pb.StatusResponse](t, c, func() {
		c.failOver(0)
		succeed[pb.StatusResponse](t, c, func() {})
	})
	if !c.failedOverFrom(0) {
		t.Error("the watch would stay at the first controller")
	}
}

func TestLocalReadsDoNotMoveWatch(t *testing.T) {
	c := &Client{conns: make([]*grpc.ClientConn, 3)}
	c.failOver(0)
	succeed[pb.CommitRecords](t, c, func() {})
	succeed[pb.UsageRows](t, c, func() {})
	if c.failedOverFrom(0) {
		t.Error("the watch would move to a controller that may be isolated")
	}
}
