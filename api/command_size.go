package api

import (
	"context"
	"strconv"

	"google.golang.org/grpc/metadata"
)

const (
	// commandBytesKey is the gRPC header that announces the size of a large command.
	commandBytesKey = "alluvium-command-bytes"
	// largeCommandBytes is the size above which a command is announced.
	largeCommandBytes = 1 << 20
)

// AnnounceCommand returns the context for a call that sends the encoded command raw. If raw is large, the
// controller learns its size first, and can wait for memory before it reads the request.
func AnnounceCommand(ctx context.Context, raw []byte) context.Context {
	if len(raw) <= largeCommandBytes {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, commandBytesKey, strconv.Itoa(len(raw)))
}

// AnnouncedBytes returns the command size in an incoming call's gRPC header, capped at MaxCommandBytes, or 0 without that header.
func AnnouncedBytes(ctx context.Context) int64 {
	values := metadata.ValueFromIncomingContext(ctx, commandBytesKey)
	if len(values) == 0 {
		return 0
	}
	n, _ := strconv.ParseUint(values[0], 10, 32)
	return min(int64(n), MaxCommandBytes)
}
