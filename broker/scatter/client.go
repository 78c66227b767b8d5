package scatter

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/peers"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/fragcodec"
	"github.com/alluviumdb/alluvium/query/stats"
)

// Dialer holds one connection per server address. It implements Servers.
type Dialer struct {
	options []grpc.DialOption

	mu    sync.Mutex
	conns map[string]*grpc.ClientConn
	// known is the cluster state's instance map as of when conns was last pruned.
	// The map is replaced whenever instances change, so an unchanged address means that there is
	// nothing to prune.
	known map[string]*pb.Instance
}

// reconnect caps gRPC's reconnection backoff at one second, so that the broker reconnects quickly
// even after a long server outage.
var reconnect = grpc.WithConnectParams(grpc.ConnectParams{
	Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
	MinConnectTimeout: 2 * time.Second,
})

// NewDialer returns a dialer that authenticates with the cluster secret.
func NewDialer(secret string, more ...grpc.DialOption) *Dialer {
	return &Dialer{options: append(api.QueryDialOptions(secret, more...), reconnect), conns: map[string]*grpc.ClientConn{}}
}

// Server implements Servers.
func (d *Dialer) Server(st *clusterview.State, instance string) (Server, error) {
	inst := st.Instances[instance]
	if inst == nil || inst.GrpcAddr == "" {
		return nil, fmt.Errorf("instance %s has no known address", instance)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closeGone(st)
	c := d.conns[inst.GrpcAddr]
	if c == nil {
		var err error
		// passthrough resolves the name on each connection attempt. gRPC's DNS resolver caches it
		// for 30 s or more, but a pod gets a new address on every restart.
		if c, err = grpc.NewClient("passthrough:///"+inst.GrpcAddr, d.options...); err != nil {
			return nil, err
		}
		d.conns[inst.GrpcAddr] = c
	}
	return &remote{conn: c, c: pb.NewServerClient(c), inst: inst}, nil
}

// closeGone closes the connections to servers that are no longer in the cluster.
func (d *Dialer) closeGone(st *clusterview.State) {
	if reflect.ValueOf(st.Instances).Pointer() == reflect.ValueOf(d.known).Pointer() {
		return
	}
	d.known = st.Instances
	there := map[string]bool{}
	for _, i := range st.Instances {
		there[i.GrpcAddr] = true
	}
	for addr, c := range d.conns {
		if !there[addr] {
			c.Close() // fails any remaining calls
			delete(d.conns, addr)
		}
	}
}

// Close closes all connections.
func (d *Dialer) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	var errs []error
	for _, c := range d.conns {
		errs = append(errs, c.Close())
	}
	clear(d.conns)
	return errors.Join(errs...)
}

// remote implements Server over gRPC.
type remote struct {
	conn grpc.ClientConnInterface
	c    pb.ServerClient
	inst *pb.Instance
	// memory is the account of the statement that receives the batches, or nil.
	memory *resource.Account
}

// missingError is a server's report of segments that it lacks.
type missingError struct {
	text     string
	segments []string
	behind   bool // true if the cause is a replica whose ingestion lags
}

func (e *missingError) Error() string { return e.text }

func (e *missingError) MissingSegments() []string { return e.segments }

// Behind implements behindPartition.
func (e *missingError) Behind() string {
	if !e.behind {
		return ""
	}
	return e.text
}

// Execute implements Server.
func (r *remote) Execute(ctx context.Context, queryID string, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
	req, err := r.request(ctx, queryID, f)
	if err != nil {
		return stats.Leaf{}, err
	}
	return r.receive(ctx, req, f.OnStart, emit)
}

// request encodes a fragment and its build sides.
func (r *remote) request(ctx context.Context, queryID string, f *plan.Fragment) (*pb.QueryRequest, error) {
	var raw []byte
	err := r.withMemory(ctx, encodingCopies*f.ConstantBytes(), func() (err error) {
		raw, err = fragcodec.Encode(f)
		return err
	})
	if err != nil {
		return nil, err
	}
	room := api.MaxMessageBytes - len(raw) - 1<<10
	if room < 0 {
		return nil, sqlerr.New(sqlerr.ConfigLimitExceeded, "the query is too large to send to the servers: %s, but the limit is %s",
			resource.Bytes(int64(len(raw))), resource.Bytes(api.MaxMessageBytes)).
			WithDetail("Servers receive the values of constants, parameters and scalar subqueries with the query.")
	}
	var sides [][]byte
	if f.EncodeBuildSides != nil {
		if sides, err = f.EncodeBuildSides(room); err != nil {
			return nil, err
		}
	}
	return &pb.QueryRequest{
		ProtocolVersion:    api.ProtocolVersion,
		QueryId:            queryID,
		Fragment:           raw,
		BuildSides:         sides,
		PlanIndex:          f.Fence.Index,
		DeleteIndex:        f.Fence.DeleteIndex,
		ClusterId:          f.Fence.Cluster,
		UncommittedBlocks:  uncommittedBlocks(f),
		UncommittedDeletes: uncommittedDeletes(f),
	}, nil
}

// receive sends a request and streams the response to emit. start is the fragment's OnStart.
func (r *remote) receive(ctx context.Context, req *pb.QueryRequest, start func([]plan.ReadPosition), emit func(*column.Batch) error) (st stats.Leaf, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := r.send(ctx, req)
	if err != nil {
		return st, r.classifyError(err)
	}
	for received := 0; ; {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return st, errors.New("the server's response ended unexpectedly")
		}
		if err != nil {
			return st, r.classifyError(err)
		}
		if len(chunk.ReadPositions) > 0 && start != nil {
			start(decodeReadPositions(chunk.ReadPositions))
		}
		switch {
		case chunk.Error != nil:
			json.Unmarshal(chunk.Stats, &st) // the query error matters more than unreadable statistics
			return st, decodeQueryError(chunk.Error)
		case chunk.Stats != nil:
			if err := json.Unmarshal(chunk.Stats, &st); err != nil || chunk.Batch == nil {
				return st, err
			}
		case chunk.Batch == nil && len(chunk.ReadPositions) > 0:
			continue
		}
		received += len(chunk.Batch)
		if err := r.emitChunk(ctx, chunk, received, emit); err != nil || chunk.Stats != nil {
			return st, err
		}
	}
}

// emitChunk decodes the batch of a chunk and passes it to emit. emit blocks for as long as a cursor is idle, and gRPC
// buffers the stream's later chunks meanwhile. emitChunk estimates their size from the bytes received so far, so that
// a short stream is not charged for a whole window.
func (r *remote) emitChunk(ctx context.Context, chunk *pb.QueryChunk, received int, emit func(*column.Batch) error) error {
	b, err := batchcodec.DecodeCharged(chunk.Batch, r.memory)
	if err != nil {
		return err
	}
	chunk.Batch = nil // frees the encoded batch while emit blocks
	const expectedGrowth = 4
	if buffered, last := min(expectedGrowth*received, api.StreamWindowBytes), chunk.Stats != nil; buffered >= api.MinChargedMessageBytes && !last {
		defer r.memory.Pool().Track(ctx, r.memory.User(), int64(buffered), r.memory.Evict).Close()
	}
	return emit(b)
}

func decodeReadPositions(list []*pb.PartitionProgress) []plan.ReadPosition {
	out := make([]plan.ReadPosition, len(list))
	for i, p := range list {
		out[i] = plan.ReadPosition{Partition: p.Partition, Seq: p.Rows, Staleness: time.Duration(p.StalenessMillis) * time.Millisecond}
	}
	return out
}

// classifyError separates a rejected request from a transport failure. Retrying a rejected request
// on the same server is pointless.
func (r *remote) classifyError(err error) error {
	s, ok := status.FromError(err)
	if !ok {
		return err
	}
	switch s.Code() {
	case codes.InvalidArgument, codes.FailedPrecondition, codes.Unimplemented:
		return r.unsupported(s.Message())
	case codes.ResourceExhausted:
		// A message is too large, usually because of one group's aggregate state. After this SQLSTATE, the
		// broker fetches the rows instead.
		return sqlerr.New(sqlerr.OutOfMemory, "out of memory: a message from or to the server at %s is too large: %s", r.inst.GrpcAddr, s.Message())
	case codes.Aborted: // see plan.Fragment.Abandon
		return sqlerr.New(sqlerr.OutOfMemory, "%s", s.Message())
	case codes.Unauthenticated, codes.PermissionDenied:
		return sqlerr.New(sqlerr.InternalError, "the server at %s rejected the query fragment: %s", r.inst.GrpcAddr, s.Message())
	}
	return api.Plain(err)
}

// unsupportedFragmentError means that a server cannot run a fragment. A replica on another release
// may be able to.
type unsupportedFragmentError struct{ err *sqlerr.Error }

func (e *unsupportedFragmentError) Error() string { return e.err.Error() }

func (e *unsupportedFragmentError) Unwrap() error { return e.err }

func (r *remote) unsupported(why string) error {
	release := r.inst.Build
	if release == "" {
		release = "unknown"
	}
	return &unsupportedFragmentError{sqlerr.New(sqlerr.FeatureNotSupported, "server %s at %s (release %s) does not support this query: %s",
		r.inst.Id, r.inst.GrpcAddr, release, why).
		WithHint("During a rolling upgrade, new features are unavailable until all servers have been upgraded.")}
}

func decodeQueryError(e *pb.QueryError) error {
	if len(e.MissingSegments) > 0 {
		return &missingError{e.Message, e.MissingSegments, e.Sqlstate == sqlerr.IOError}
	}
	err := &sqlerr.Error{Code: e.Sqlstate, Message: e.Message, Hint: e.Hint, Position: int(e.Position)}
	if e.Fenced {
		err.Err = plan.ErrFenced
	}
	return err
}

// Ping checks liveness with an empty Cancel request, which every release supports.
func (d *Dialer) Ping(ctx context.Context, st *clusterview.State, instance string) error {
	srv, err := d.Server(st, instance)
	if err != nil {
		return err
	}
	_, err = srv.(*remote).c.Cancel(ctx, &pb.CancelRequest{})
	return err
}

// SystemTable implements Server.
func (r *remote) SystemTable(ctx context.Context, name string, segments ...string) (*column.Batch, error) {
	res, err := r.c.SystemTable(ctx, &pb.SystemTableRequest{ProtocolVersion: api.ProtocolVersion, Table: name, Args: segments})
	if err != nil {
		for _, detail := range status.Convert(err).Details() {
			if e, ok := detail.(*pb.QueryError); ok {
				return nil, decodeQueryError(e)
			}
		}
		return nil, api.Plain(err)
	}
	return batchcodec.Decode(res.Batch)
}

// Progress implements Server.
func (r *remote) Progress(ctx context.Context) (*pb.ProgressResponse, error) {
	return r.c.Progress(ctx, &pb.ProgressRequest{ProtocolVersion: api.ProtocolVersion})
}

// Local implements Servers for a standalone process. It calls the server in the same process
// directly, and dials any other server that has joined the cluster.
type Local struct {
	ID     string // instance ID of the in-process server S
	S      Server
	Others *Dialer
}

// Server implements Servers.
func (l Local) Server(st *clusterview.State, instance string) (Server, error) {
	if instance != l.ID {
		return l.Others.Server(st, instance)
	}
	return l.S, nil
}

// Ping implements Servers.
func (l Local) Ping(ctx context.Context, st *clusterview.State, instance string) error {
	if instance != l.ID {
		return l.Others.Ping(ctx, st, instance)
	}
	return peers.ErrNoPing
}
