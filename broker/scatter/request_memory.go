package scatter

import (
	"cmp"
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
)

const (
	// encodingCopies is how often the encoder of a fragment copies a constant, as its buffers grow.
	encodingCopies = 3
	// minReservedBytes keeps typical requests from waiting for requestSlots.
	minReservedBytes = 1 << 20
)

// requestSlots makes large requests take turns, so that a statement does not reserve memory for all servers at once.
var requestSlots resource.KeyedSlots

// withMemory reserves n bytes while encode copies a request. A statement pays for its constants and build sides
// once, but each request has its own copy. gRPC does not report when it has sent that copy, so the reservation ends
// early. Later reservations still fail if unsent requests fill the heap.
func (r *remote) withMemory(ctx context.Context, n int, encode func() error) (err error) {
	if n < minReservedBytes {
		return encode()
	}
	canceled := requestSlots.Run(ctx, r.memory.User(), func() {
		memory := r.memory.Pool().OpenFor(ctx, r.memory.User(), 0, func(error) {}) // encode cannot be interrupted
		defer memory.Close()
		if err = memory.Reserve(int64(n)); err == nil {
			err = encode()
		}
	})
	return cmp.Or(canceled, err)
}

// send is like r.c.Execute, but reserves memory for the encoded request. It connects first, because a server that hangs
// must not occupy requestSlots.
func (r *remote) send(ctx context.Context, req *pb.QueryRequest) (grpc.ServerStreamingClient[pb.QueryChunk], error) {
	stream, err := r.conn.NewStream(ctx, &grpc.StreamDesc{StreamName: "Execute", ServerStreams: true}, pb.Server_Execute_FullMethodName, grpc.StaticMethod())
	if err != nil {
		return nil, err
	}
	if err := r.withMemory(ctx, proto.Size(req), func() error { return stream.SendMsg(req) }); err != nil {
		return nil, err
	}
	return &grpc.GenericClientStream[pb.QueryRequest, pb.QueryChunk]{ClientStream: stream}, stream.CloseSend()
}
