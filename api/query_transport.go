package api

import (
	"runtime"

	"google.golang.org/grpc"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
)

// gRPC clears a pooled buffer before each use, and its own pool has no size between 32 KiB and 1 MiB.
// It would clear 1 MiB at each end for a typical batch of rows. Only an init function may replace the pool.
func init() {
	pool, err := mem.NewBinaryTieredBufferPool(8, 10, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22)
	if err != nil {
		panic(err) // the sizes are constants
	}
	experimental.SetDefaultBufferPool(pool)
}

// MinChargedMessageBytes is the size from which fragments and result batches in transit count toward the memory pool of
// a process. They do not count toward memory_limit, so that the limit means the same on any number of servers.
const MinChargedMessageBytes = 64 << 10

// Connections to a server's query service have fixed flow control windows. To size them itself, gRPC
// would exchange a ping for almost every response of a small query.
const (
	// StreamWindowBytes is how much of a stream gRPC buffers for a receiver that does not read.
	StreamWindowBytes     = 2 << 20
	connectionWindowBytes = 16 << 20
	// socketBufferBytes is large enough to send or receive a typical batch with one system call.
	socketBufferBytes = 128 << 10
)

// QueryDialOptions is DialOptions for a connection to a server's query service.
func QueryDialOptions(secret string, more ...grpc.DialOption) []grpc.DialOption {
	return append(DialOptions(secret, more...),
		grpc.WithStaticStreamWindowSize(StreamWindowBytes), grpc.WithStaticConnWindowSize(connectionWindowBytes),
		grpc.WithWriteBufferSize(socketBufferBytes), grpc.WithReadBufferSize(socketBufferBytes))
}

// QueryServerOptions returns what a server's query service needs in addition to ServerOptions.
func QueryServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.StaticStreamWindowSize(StreamWindowBytes), grpc.StaticConnWindowSize(connectionWindowBytes),
		grpc.WriteBufferSize(socketBufferBytes), grpc.ReadBufferSize(socketBufferBytes),
		// A worker keeps the stack that fragments have grown. If all are busy, gRPC starts a goroutine.
		grpc.NumStreamWorkers(uint32(2 * runtime.GOMAXPROCS(0))),
	}
}
