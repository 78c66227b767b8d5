package api

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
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

	// The first watch connects to the isolated controller and must end when LatestIndex fails over.
	// The second watch connects to the healthy controller and must stay open.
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

// succeed performs a fake RPC through c that returns an empty response of type R. It calls the
// function during while the RPC is in flight.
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

// frozenController accepts watches, but sends no event.
type frozenController struct {
	pb.UnimplementedControllerServer
}

func (frozenController) Watch(_ *pb.WatchRequest, stream pb.Controller_WatchServer) error {
	<-stream.Context().Done()
	return stream.Context().Err()
}

func TestWatchFollowsFailoverBeforeFirstEvent(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		var addrs []string
		for _, controller := range []pb.ControllerServer{frozenController{}, &partitionedController{}} {
			l, server := memnet.Listen(), grpc.NewServer()
			pb.RegisterControllerServer(server, controller)
			go server.Serve(l)
			defer server.Stop()
			addrs = append(addrs, l.Addr().String())
		}
		client, err := Dial(addrs, "", grpc.WithContextDialer(memnet.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		ended := make(chan error, 1)
		go func() {
			ended <- client.Watch(t.Context(), &pb.WatchRequest{}, func(*pb.WatchEvent) error { return nil })
		}()

		time.Sleep(5 * time.Second)
		if len(ended) > 0 {
			t.Fatalf("the watch ended without a failover: %v", <-ended)
		}
		client.failOver(0)
		if _, err := client.LatestIndex(t.Context()); err != nil {
			t.Fatal(err)
		}
		select {
		case err := <-ended:
			if !errors.Is(err, ErrUnavailable) {
				t.Errorf("Watch returned %v, want %v", err, ErrUnavailable)
			}
		case <-time.After(2 * time.Second):
			t.Error("the watch stayed at the frozen controller")
		}
	})
}
