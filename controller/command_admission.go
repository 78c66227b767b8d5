package controller

import (
	"context"
	"net/http"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api"
)

const (
	// admittedBytes limits the large commands that a controller handles at a time. It copies each several times, and
	// every broker can send one. The largest command leaves room for those of other users.
	admittedBytes = api.MaxCommandBytes + api.MaxCommandBytes/4
	// maxAdmissionWait leaves an admitted command most of its client's timeout. If the client gave up while the
	// command was being replicated, the command would keep its memory without counting.
	maxAdmissionWait = time.Second
)

// admitCommands makes calls that announce a large command take turns. It wraps the handler, because an interceptor
// runs only after gRPC has read the request. The client retries a call that is not admitted.
func admitCommands(admitted *semaphore.Weighted, handle grpc.MethodHandler) grpc.MethodHandler {
	return func(srv any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor) (any, error) {
		if n := api.AnnouncedBytes(ctx); n > 0 {
			waiting, cancel := context.WithTimeout(ctx, maxAdmissionWait)
			defer cancel()
			if admitted.Acquire(waiting, n) != nil {
				return nil, api.ToStatus(api.Errorf(http.StatusServiceUnavailable, "the controller is busy with other large changes"))
			}
			defer admitted.Release(n)
		}
		return handle(srv, ctx, decode, interceptor)
	}
}
