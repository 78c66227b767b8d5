// Package remotebuild lets a controller have a server build the segments of a file load.
//
// The controller's [Client] sends a [Job] to a server's [Service]. The server reads the input files
// back from that controller, because uploads are on its disk and S3 inputs need its credentials,
// and returns each segment file. The server stores nothing and proposes nothing, so a build that
// fails at any point leaves only an open load, which the controller aborts.
package remotebuild

import (
	"bytes"
	"context"
	"encoding/gob"
	"slices"

	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// Job describes the segments to build. The field names of Job, Result and file.Input are part of
// the wire format.
type Job struct {
	Inputs []file.Input
	// Load is a load ID that is included in segment names. Name, if set, puts all rows in one
	// segment of that name.
	Load, Name string
	// Delimiter, Null and Header are as in file.Options.
	Delimiter byte
	Null      string
	Header    []string
}

// Result is the result of a successful build.
type Result struct {
	Segments []string
	Warnings []string // messages about unused columns and rejected rows
}

// Env holds the resources of one build in the calling process.
type Env struct {
	Stores *file.Stores
	FS     vfs.FS // file system for local inputs and Dir; nil means vfs.OS
	Dir    string // a temporary directory, which the caller creates and removes
	// Emit is called with each finished segment file, and is responsible for deleting it. Calls are
	// never concurrent.
	Emit func(ctx context.Context, name, path string, crc uint32) error
}

// BuildFunc runs a job in this process.
type BuildFunc func(ctx context.Context, table *pb.Table, job Job, env Env) (Result, error)

// outcome is the content of pb.BuildChunk.Outcome.
type outcome struct {
	Result Result
	Error  string
}

func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(v)
	return b.Bytes(), err
}

func decode(data []byte, v any) error { return gob.NewDecoder(bytes.NewReader(data)).Decode(v) }

const chunkBytes = 256 << 10

// chunkWriter sends bytes as chunks.
type chunkWriter struct {
	stream grpc.ServerStreamingServer[pb.BuildChunk]
}

func (w chunkWriter) Write(p []byte) (n int, err error) {
	for part := range slices.Chunk(p, chunkBytes) {
		// Clone the data, because gRPC may still use a message after Send returns.
		if err := w.stream.Send(&pb.BuildChunk{Data: bytes.Clone(part)}); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}
