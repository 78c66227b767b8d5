package remotebuild

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// Client runs jobs on servers and serves their inputs. It is safe for concurrent use.
type Client struct {
	pb.UnimplementedBuildInputsServer
	// Addr is the gRPC address at which the caller has registered the Client as pb.BuildInputsServer.
	Addr        string
	DialOptions []grpc.DialOption
	// Wait is how long Build retries while no server accepts a job.
	Wait time.Duration

	running sync.Map // maps the ID of each running build to the inputSet that its server may read
}

// inputSet lists the only files that the server of a build may read.
type inputSet struct {
	inputs  []file.Input
	options file.Options
}

const retryInterval = 500 * time.Millisecond

// Build runs a job on the first of servers that accepts it. It returns api.ErrUnavailable if none
// does, or if that server fails. An accepted job is not retried, because an input that has crashed
// one server would crash the other replicas too.
func (c *Client) Build(ctx context.Context, servers func(context.Context) []*pb.Instance, table *pb.Table, job Job, env Env) (res Result, err error) {
	req := &pb.BuildRequest{ProtocolVersion: api.ProtocolVersion, Id: rand.Text(), ControllerAddr: c.Addr}
	if req.Table, err = proto.Marshal(table); err != nil {
		return res, err
	}
	if req.Job, err = encode(job); err != nil {
		return res, err
	}
	c.running.Store(req.Id, inputSet{job.Inputs, file.Options{Stores: env.Stores, FS: env.FS}})
	defer c.running.Delete(req.Id)
	for deadline := time.Now().Add(c.Wait); ; {
		err = api.Errorf(http.StatusServiceUnavailable, "no server of the table's tenant is available to build segments")
		for _, server := range servers(ctx) {
			var accepted bool
			if res, accepted, err = c.buildOn(ctx, server, req, env); accepted {
				return res, err
			}
		}
		if !time.Now().Before(deadline) {
			return res, err
		}
		if err := retry.Wait(ctx, retryInterval); err != nil {
			return res, err
		}
	}
}

func (c *Client) buildOn(ctx context.Context, server *pb.Instance, req *pb.BuildRequest, env Env) (res Result, accepted bool, err error) {
	conn, err := grpc.NewClient("passthrough:///"+server.GrpcAddr, c.DialOptions...)
	if err != nil {
		return res, false, serverError(server, err)
	}
	defer conn.Close() // cancels the build
	stream, err := pb.NewSegmentBuilderClient(conn).Build(ctx, req)
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		return res, false, serverError(server, err)
	}
	path := filepath.Join(env.Dir, "received")
	for {
		end, err := receiveFile(server, stream, cmp.Or(env.FS, vfs.OS), path)
		if err != nil {
			return res, true, cmp.Or(ctx.Err(), err)
		}
		if end.Segment == "" {
			var o outcome
			if err = decode(end.Outcome, &o); err == nil && o.Error != "" {
				err = errors.New(o.Error)
			}
			return o.Result, true, err
		}
		if err := env.Emit(ctx, end.Segment, path, end.Crc); err != nil {
			return res, true, fmt.Errorf("segment %s: %w", end.Segment, err)
		}
	}
}

// receiveFile writes chunks to path, and returns the first chunk that has no data.
func receiveFile(server *pb.Instance, stream grpc.ServerStreamingClient[pb.BuildChunk], fsys vfs.FS, path string) (_ *pb.BuildChunk, err error) {
	f, err := fsys.Create(path)
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, f.Close()) }()
	for {
		chunk, err := stream.Recv()
		if err != nil {
			return nil, serverError(server, err)
		}
		if len(chunk.Data) == 0 {
			return chunk, nil
		}
		if _, err := f.Write(chunk.Data); err != nil {
			return nil, err
		}
	}
}

func serverError(server *pb.Instance, err error) error {
	return api.Errorf(http.StatusServiceUnavailable, "could not build segments on %s: %v", server.Id, api.Plain(err))
}

// Read implements pb.BuildInputsServer. It reports an unreadable file as codes.Aborted.
func (c *Client) Read(r *pb.BuildInputRequest, out grpc.ServerStreamingServer[pb.BuildChunk]) error {
	value, _ := c.running.Load(r.Id)
	set, _ := value.(inputSet)
	path := string(r.Path)
	if !slices.ContainsFunc(set.inputs, func(in file.Input) bool { return in.Path == path }) {
		return status.Error(codes.NotFound, "the requested file is not an input of any running segment build")
	}
	if err := file.CopyRange(out.Context(), chunkWriter{out}, path, r.Offset, r.Length, set.options); err != nil {
		return status.Error(codes.Aborted, err.Error())
	}
	return nil
}
