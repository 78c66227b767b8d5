package server

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/exchange"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/fragcodec"
	"github.com/alluviumdb/alluvium/server/executor"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// grpcServer is the query service over the network: fragments in, batches out.
type grpcServer struct {
	pb.UnimplementedServerServer
	s *Server
}

// RegisterGRPC adds the query service to g.
func (s *Server) RegisterGRPC(g *grpc.Server) { pb.RegisterServerServer(g, grpcServer{s: s}) }

func checkVersion(v uint32) error {
	if v > api.ProtocolVersion {
		return status.Errorf(codes.FailedPrecondition,
			"the request uses protocol version %d, but this server supports only versions up to %d", v, api.ProtocolVersion)
	}
	return nil
}

// decodeFragment fails with a gRPC status. It can be canceled, because it compiles each call of filterMv.
func decodeFragment(ctx context.Context, raw []byte) (f *plan.Fragment, err error) {
	if bytes.Contains(raw, []byte(plan.FilterMVPrefix)) { // Interruptible takes microseconds
		err = plan.Interruptible(&fn.Context{Context: ctx}, func() (err error) { f, err = fragcodec.Decode(raw); return err })
	} else {
		f, err = fragcodec.Decode(raw)
	}
	switch {
	case ctx.Err() != nil:
		return nil, status.FromContextError(ctx.Err()).Err()
	case err != nil:
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	return f, nil
}

// maxConstantExpansion bounds the ratio of a constant's memory to its encoded size. An array of NULLs comes closest.
const maxConstantExpansion = 32

// Execute implements pb.ServerServer.
func (g grpcServer) Execute(r *pb.QueryRequest, stream grpc.ServerStreamingServer[pb.QueryChunk]) error {
	if err := checkVersion(r.ProtocolVersion); err != nil {
		return err
	}
	f, err := decodeFragment(stream.Context(), r.Fragment)
	if err != nil {
		return err
	}
	f.BuildSides = r.BuildSides
	f.Fence = plan.Fence{Cluster: r.ClusterId, Index: r.PlanIndex, DeleteIndex: r.DeleteIndex}
	for _, d := range r.UncommittedDeletes {
		f.UncommittedDeletes = append(f.UncommittedDeletes, plan.DeletedRows{Segment: d.Segment, Rows: d.Rows})
	}
	for _, b := range r.UncommittedBlocks {
		f.UncommittedBlocks = append(f.UncommittedBlocks, plan.UncommittedBlock{
			ID:            b.Id,
			Bucket:        schema.Bucket(b.Bucket),
			SchemaVersion: b.SchemaVersion,
			Schema:        b.Schema,
			Bytes:         b.Bytes,
			Data:          b.Data,
			Object:        b.Location.GetObject(),
			Offset:        b.Location.GetOffset(),
			StoredBytes:   b.Location.GetBytes(),
			CRC:           b.Location.GetCrc(),
		})
	}
	out := &resultStream{ServerStreamingServer: stream, immediate: f.Sends != nil, groups: f.Leaf != nil && f.Leaf.Aggregate}
	f.OnStart = out.start
	out.abandoned, f.Abandon = context.WithCancelCause(context.Background())
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	evict := func(why error) {
		cancel(why)
		time.AfterFunc(executor.AbandonDelay, func() { f.Abandon(why) })
	}
	out.track = func(bytes int64) *resource.Account { return g.s.cfg.Memory.Track(ctx, f.User, bytes, evict) }
	size := proto.Size(r)
	if len(r.Fragment) >= api.MinChargedMessageBytes/maxConstantExpansion {
		size += max(f.ConstantBytes()-len(r.Fragment), 0)
	}
	if size >= api.MinChargedMessageBytes {
		memory := g.s.cfg.Memory.OpenFor(ctx, f.User, 0, evict)
		defer memory.Close()
		if err := memory.Reserve(int64(size)); err != nil {
			return out.Send(&pb.QueryChunk{Error: queryError(err)})
		}
	}
	r.Fragment = nil // the reservation covers the decoded constants instead
	st, err := g.s.Execute(ctx, r.QueryId, f, out.put)
	raw, bad := json.Marshal(&st)
	if bad != nil {
		return status.Error(codes.Internal, bad.Error())
	}
	if err != nil {
		if cause := sqlerr.Cause(err); cause != "" {
			g.s.env.Log.Error("internal error", "query", r.QueryId, "err", err, "cause", cause)
		}
		// Send the statistics with the error, because failed queries also count toward resource
		// usage.
		return out.Send(&pb.QueryChunk{Error: queryError(err), Stats: raw})
	}
	return out.Send(&pb.QueryChunk{Batch: out.held, Stats: raw})
}

// resultStream adds a fragment's read positions to the first chunk of its result, and a small last batch
// of groups to the last chunk. A typical dashboard query thus gets one message from each server.
type resultStream struct {
	grpc.ServerStreamingServer[pb.QueryChunk]
	// immediate sends the positions in a chunk of their own, for a fragment whose rows go to other servers.
	immediate bool
	positions []*pb.PartitionProgress
	// groups is true for an aggregation, whose batches mostly come at its end, so that holding one back delays nothing.
	groups bool
	held   []byte
	// abandoned ends when the server needs the fragment's memory, and the broker does not read. It may be nil.
	abandoned context.Context
	// track, if not nil, charges bytes to the fragment's user until the returned account is closed.
	track         func(bytes int64) *resource.Account
	previousBytes int // size of the last encoded batch
	sentBytes     int
}

// maxHeldBytes is the size of the largest encoded batch that waits for the next chunk.
const maxHeldBytes = 16 << 10

// put sends b, or holds it until the next call. An empty batch is a signal, and is never held.
func (s *resultStream) put(b *column.Batch) error {
	raw, err := batchcodec.Encode(b)
	if err == nil && s.held != nil {
		err = s.Send(&pb.QueryChunk{Batch: s.held})
	}
	if s.held = nil; err != nil {
		return err
	}
	if s.groups && b.N > 0 && len(raw) <= maxHeldBytes {
		s.held = raw
		return nil
	}
	// A Send blocks for as long as a cursor is idle. It holds raw, gRPC's copy, and the copy of the previous batch.
	if inTransit := 2*len(raw) + s.previousBytes; s.track != nil && inTransit >= api.MinChargedMessageBytes {
		defer s.track(int64(inTransit)).Close()
	}
	s.previousBytes = len(raw)
	return s.Send(&pb.QueryChunk{Batch: raw})
}

// start implements plan.Fragment.OnStart.
func (s *resultStream) start(positions []plan.ReadPosition) {
	for _, p := range positions {
		s.positions = append(s.positions, &pb.PartitionProgress{Partition: p.Partition, Rows: p.Seq, StalenessMillis: p.Staleness.Milliseconds()})
	}
	if s.immediate {
		_ = s.Send(&pb.QueryChunk{}) // a broken stream also cancels the fragment
	}
}

// bufferedBytes is less than what gRPC queues for a stream before a further Send can block.
const bufferedBytes = 16 << 10

// Send implements grpc.ServerStreamingServer. It fails with codes.Aborted once the fragment is abandoned.
func (s *resultStream) Send(chunk *pb.QueryChunk) error {
	chunk.ReadPositions, s.positions = s.positions, nil
	if s.abandoned == nil || s.sentBytes < bufferedBytes {
		s.sentBytes += proto.Size(chunk)
		return s.ServerStreamingServer.Send(chunk)
	}
	// Only the return of the handler interrupts gRPC's Send, so another goroutine has to call it.
	sent := make(chan error, 1)
	if s.abandoned.Err() == nil {
		safego.Go(nil, func() error { return s.ServerStreamingServer.Send(chunk) }, func(err error) { sent <- err })
	}
	select {
	case err := <-sent:
		return err
	case <-s.abandoned.Done():
		return status.Error(codes.Aborted, context.Cause(s.abandoned).Error())
	}
}

func queryError(err error) *pb.QueryError {
	e := &pb.QueryError{Sqlstate: sqlerr.Code(err), Message: err.Error(), Fenced: errors.Is(err, plan.ErrFenced)}
	var se *sqlerr.Error
	if errors.As(err, &se) {
		e.Hint, e.Position = se.Hint, int32(se.Position)
	}
	var missing *segstore.MissingError
	if errors.As(err, &missing) {
		e.MissingSegments = missing.Segments
		if missing.Behind() != "" {
			e.Sqlstate = sqlerr.IOError
		}
	}
	return e
}

// CheckStream implements pb.ServerServer.
func (g grpcServer) CheckStream(ctx context.Context, r *pb.CheckStreamRequest) (*pb.CheckStreamResponse, error) {
	if err := checkVersion(r.ProtocolVersion); err != nil {
		return nil, err
	}
	return g.s.CheckStream(ctx, r.ConfigJson, r.Sample), nil
}

// StreamOffsets implements pb.ServerServer.
func (g grpcServer) StreamOffsets(ctx context.Context, r *pb.StreamOffsetsRequest) (*pb.StreamOffsetsResponse, error) {
	if err := checkVersion(r.ProtocolVersion); err != nil {
		return nil, err
	}
	res, err := g.s.StreamOffsets(ctx, r)
	return res, api.ToStatus(err)
}

// Cancel implements pb.ServerServer.
func (g grpcServer) Cancel(_ context.Context, r *pb.CancelRequest) (*pb.CancelResponse, error) {
	return &pb.CancelResponse{Found: g.s.Cancel(r.QueryId)}, nil
}

// Progress implements pb.ServerServer.
func (g grpcServer) Progress(ctx context.Context, r *pb.ProgressRequest) (*pb.ProgressResponse, error) {
	if err := checkVersion(r.ProtocolVersion); err != nil {
		return nil, err
	}
	return g.s.Progress(ctx)
}

// CopySegment implements pb.ServerServer.
func (g grpcServer) CopySegment(r *pb.CopySegmentRequest, out grpc.ServerStreamingServer[pb.CopySegmentChunk]) error {
	if err := checkVersion(r.ProtocolVersion); err != nil {
		return err
	}
	return api.ToStatus(g.s.sendCopy(out.Context(), r, out.Send))
}

// SystemTable implements pb.ServerServer.
func (g grpcServer) SystemTable(ctx context.Context, r *pb.SystemTableRequest) (*pb.SystemTableResponse, error) {
	if err := checkVersion(r.ProtocolVersion); err != nil {
		return nil, err
	}
	b, err := g.s.SystemTable(ctx, r.Table, r.Args...)
	if err != nil {
		s := status.New(codes.NotFound, err.Error())
		if _, ok := errors.AsType[*sqlerr.Error](err); ok {
			detailed, _ := s.WithDetails(queryError(err)) // nil if the message is not valid UTF-8
			s = cmp.Or(detailed, s)
		}
		return nil, s.Err()
	}
	raw, err := batchcodec.Encode(b)
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &pb.SystemTableResponse{Batch: raw}, nil
}

// ExchangeFeederStatus implements pb.ServerServer.
func (g grpcServer) ExchangeFeederStatus(_ context.Context, r *pb.FeederStatusRequest) (*pb.FeederStatus, error) {
	if err := checkVersion(r.ProtocolVersion); err != nil {
		return nil, err
	}
	return g.s.consumers.ExchangeFeederStatus(r.Status), nil
}

// ReadBucket implements pb.ServerServer.
func (g grpcServer) ReadBucket(r *pb.ReadBucketRequest, out grpc.ServerStreamingServer[pb.QueryChunk]) error {
	if err := checkVersion(r.ProtocolVersion); err != nil {
		return err
	}
	// A restored cluster reuses table IDs and commit numbers, and may reuse the secret and addresses.
	if own := g.s.env.View.State().ClusterID; r.ClusterId != own {
		return api.ToStatus(api.Errorf(api.ErrFenced.Code, "server %s belongs to cluster %q, but the caller belongs to cluster %q",
			g.s.env.Instance.Id, own, r.ClusterId))
	}
	f, err := decodeFragment(out.Context(), r.Fragment)
	if err != nil {
		return err
	}
	rows := &resultStream{ServerStreamingServer: out}
	return api.ToStatus(g.s.feeds.ReadBucket(out.Context(), f.Leaf, schema.Bucket(r.Bucket), r.Index, rows.put))
}

// Exchange implements pb.ServerServer.
func (g grpcServer) Exchange(from grpc.ClientStreamingServer[pb.ExchangeChunk, pb.ExchangeReply]) error {
	c, err := from.Recv()
	if err != nil {
		return err
	}
	if err := checkVersion(c.ProtocolVersion); err != nil {
		return err
	}
	in, err := g.s.fragments.Stages.Inlet(from.Context(), c.Stage, int(c.Port), "server "+c.From)
	if err == nil {
		err = deliverChunks(in, c, from.Recv)
	}
	if err != nil && !errors.Is(err, exchange.ErrReceiverDone) {
		return api.ToStatus(err)
	}
	return from.SendAndClose(&pb.ExchangeReply{})
}

// deliverChunks passes the rows of c and of the following chunks to in, and ends in.
func deliverChunks(in *exchange.Inlet, c *pb.ExchangeChunk, next func() (*pb.ExchangeChunk, error)) (err error) {
	for ; err == nil; c, err = next() {
		if len(c.Batch) > 0 {
			err = in.Put(exchange.Rows{Encoded: c.Batch, DictionaryOf: c.DictionaryOf})
		}
		if err != nil || c.Last {
			break
		}
	}
	if errors.Is(err, exchange.ErrReceiverDone) {
		in.End(nil)
	} else {
		in.End(err) // the rows are incomplete, for example because the stream broke while Put was waiting
	}
	return err
}
