package remotebuild

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// Service runs the jobs of controllers on a server. It is safe for concurrent use if Run is.
type Service struct {
	pb.UnimplementedSegmentBuilderServer
	Run         BuildFunc
	DialOptions []grpc.DialOption
	// Dir is the directory for temporary files, which are written through FS.
	Dir string
	FS  vfs.FS
}

// Build implements pb.SegmentBuilderServer.
func (s *Service) Build(r *pb.BuildRequest, out grpc.ServerStreamingServer[pb.BuildChunk]) error {
	if err := api.CheckVersion(r.ProtocolVersion); err != nil {
		return api.ToStatus(err)
	}
	table, job := &pb.Table{}, Job{}
	if err := errors.Join(proto.Unmarshal(r.Table, table), decode(r.Job, &job)); err != nil {
		return err
	}
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(s.Dir, "build-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	conn, err := grpc.NewClient("passthrough:///"+r.ControllerAddr, s.DialOptions...)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := out.Send(&pb.BuildChunk{}); err != nil {
		return err
	}
	source := &inputSource{client: pb.NewBuildInputsClient(conn), id: r.Id}
	emit := func(ctx context.Context, name, path string, crc uint32) error {
		defer os.Remove(path)
		if err := file.CopyRange(ctx, chunkWriter{out}, path, 0, -1, file.Options{FS: s.FS}); err != nil {
			return err
		}
		return out.Send(&pb.BuildChunk{Segment: name, Crc: crc})
	}
	var o outcome
	o.Result, err = s.Run(out.Context(), table, job, Env{Stores: file.NewRemoteStores(source.open), FS: s.FS, Dir: dir, Emit: emit})
	if err != nil {
		if cause := source.failure.Load(); cause != nil {
			return fmt.Errorf("could not read input from the controller at %s: %w", r.ControllerAddr, api.Plain(*cause))
		}
		if errors.Is(err, api.ErrUnavailable) { // a server problem, such as lack of memory, rather than bad input
			return err
		}
		o.Error = err.Error()
	}
	data, err := encode(o)
	if err != nil {
		return err
	}
	return out.Send(&pb.BuildChunk{Outcome: data})
}

// inputSource reads the inputs of one build from its controller.
type inputSource struct {
	client pb.BuildInputsClient
	id     string
	// failure is the last transport error. It is recorded here because the file readers would
	// misreport it as an invalid file.
	failure atomic.Pointer[error]
}

func (s *inputSource) open(ctx context.Context, path string, offset, length int64) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancel(ctx)
	stream, err := s.client.Read(ctx, &pb.BuildInputRequest{Id: s.id, Path: []byte(path), Offset: offset, Length: length})
	if err != nil {
		cancel()
		return nil, s.readError(err)
	}
	return &inputReader{source: s, stream: stream, cancel: cancel}, nil
}

// readError records a transport error, and strips gRPC's prefix from any error.
func (s *inputSource) readError(err error) error {
	if code := status.Code(err); code != codes.Aborted && code != codes.Canceled && !errors.Is(err, io.EOF) {
		s.failure.Store(&err)
	}
	return api.Plain(err)
}

type inputReader struct {
	source *inputSource
	stream grpc.ServerStreamingClient[pb.BuildChunk]
	cancel context.CancelFunc
	unread []byte
	err    error // sticky, so that a failure is never followed by io.EOF
}

func (r *inputReader) Read(p []byte) (int, error) {
	for len(r.unread) == 0 && r.err == nil {
		chunk, err := r.stream.Recv()
		if r.unread = chunk.GetData(); err != nil {
			r.err = r.source.readError(err)
		}
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, r.err
}

func (r *inputReader) Close() error {
	r.cancel()
	return nil
}
