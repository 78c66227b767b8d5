package node

import (
	"context"
	"net/http"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// A process that keeps running while the controllers are recovered from a loss of quorum holds
// state in memory that the recovered cluster lacks. Its commits and segment proposals would refer
// to rows that do not exist. To fence off such a process, every call carries the ID of the first
// cluster that the process has seen, and the controllers of any other cluster reject the call.

const clusterIDHeader = "alluvium-cluster-id"

// clusterFence attaches the cluster ID to outgoing calls, so that the controllers of another
// cluster can reject them.
type clusterFence struct{ id atomic.Pointer[string] }

// clusterID returns the cluster ID, or "" until the first Watch stream from a controller has
// delivered it.
func (f *clusterFence) clusterID() string {
	if id := f.id.Load(); id != nil {
		return *id
	}
	return ""
}

func (f *clusterFence) sendID(
	ctx context.Context, method string, req, res any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	if id := f.clusterID(); id != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, clusterIDHeader, id)
	}
	return invoke(ctx, method, req, res, conn, opts...)
}

func (f *clusterFence) learnID(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := open(ctx, desc, conn, method, opts...)
	if err != nil || f.clusterID() != "" {
		return stream, err
	}
	return &firstWatch{stream, f}, nil
}

// firstWatch wraps a Watch stream and stores the first cluster ID that it receives in fence.
type firstWatch struct {
	grpc.ClientStream
	fence *clusterFence
}

// RecvMsg implements grpc.ClientStream.
func (w *firstWatch) RecvMsg(m any) error {
	err := w.ClientStream.RecvMsg(m)
	if ev, ok := m.(*pb.WatchEvent); ok && err == nil && ev.ClusterId != "" && w.fence.clusterID() == "" {
		id := ev.ClusterId
		w.fence.id.CompareAndSwap(nil, &id)
	}
	return err
}

// rejectOtherClusters rejects calls that carry the ID of a different cluster. It responds with 503,
// so that the caller behaves as it does while its own controllers are down.
func rejectOtherClusters(own func() string) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		if ids := metadata.ValueFromIncomingContext(ctx, clusterIDHeader); len(ids) > 0 {
			if id := own(); id != "" && id != ids[0] {
				return nil, api.ToStatus(api.Errorf(http.StatusServiceUnavailable,
					"cluster ID mismatch: this process belongs to cluster %s, but the controller belongs to cluster %s; "+
						"after a cluster recovery, restart this process", ids[0], id))
			}
		}
		return handle(ctx, req)
	}
}
