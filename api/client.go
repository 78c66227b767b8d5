package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/certs"
)

const (
	// callTimeout bounds a call whose context has no deadline.
	callTimeout = 15 * time.Second
	// watchGrace is how late an event on a cluster state watch may be before the client abandons
	// the watch. Each event promises the next one within WatchEvent.WithinMillis. That interval
	// plus watchGrace must stay below the three seconds that a query waits for a server with a
	// stale cluster state. Otherwise queries fail when all replicas watch a controller that has
	// become unreachable.
	watchGrace = 1250 * time.Millisecond
	// attemptTimeout bounds one attempt at one controller.
	attemptTimeout = 5 * time.Second
	// minFailoverWait is how long a call must have waited for its timeout to count against the controller. A
	// caller may have had almost no time left, and each failover also interrupts the cluster state watch.
	minFailoverWait = 200 * time.Millisecond
	minBackoff      = 20 * time.Millisecond
	maxBackoff      = time.Second
	// MaxMessageBytes limits the size of one gRPC message between the processes of a cluster.
	MaxMessageBytes = 64 << 20
)

// Client calls the controllers over gRPC. Any up-to-date controller accepts any call and forwards writes to
// the leader, so the client sticks to one and fails over to the next. Calls are idempotent and are
// retried until their context ends. Client is safe for concurrent use.
type Client struct {
	conns   []*grpc.ClientConn
	current atomic.Uint32 // counts failovers; calls go to conns[current%len(conns)]
	// working is the highest failover count (see current) at which a call has succeeded. Watch uses
	// it to detect that calls have moved to another controller.
	working atomic.Uint32
}

var (
	_ Controller = (*Client)(nil)
	_ Tasks      = (*Client)(nil)
)

// Dial returns a client of the controllers at the gRPC addresses. It does not
// wait for a connection. Secret is the cluster secret, "" for none.
func Dial(addrs []string, secret string, more ...grpc.DialOption) (*Client, error) {
	if len(addrs) == 0 {
		return nil, errors.New("no controller address was specified")
	}
	c := &Client{}
	for _, a := range addrs {
		conn, err := grpc.NewClient("passthrough:///"+a, DialOptions(secret, more...)...)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("controller %s: %w", a, err), c.Close())
		}
		c.conns = append(c.conns, conn)
	}
	return c, nil
}

// DialOptions returns the options of every connection between roles: the
// cluster secret, message limits, keepalive.
func DialOptions(secret string, more ...grpc.DialOption) []grpc.DialOption {
	opts := []grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		// Cap the reconnect backoff, which by default grows to two minutes. Otherwise, during a
		// rolling restart, the client would not yet have reconnected to one controller when the
		// next one stops.
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: time.Second, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 2 * time.Second},
			MinConnectTimeout: 10 * time.Second,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 20 * time.Second, Timeout: 5 * time.Second}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(MaxMessageBytes), grpc.MaxCallSendMsgSize(MaxMessageBytes)),
	}
	if secret != "" {
		opts = append(opts, grpc.WithPerRPCCredentials(auth.ClusterToken(secret)))
	}
	return append(opts, more...)
}

// WithDialer returns an option that dials with d, if it is not nil. TLS is layered below gRPC, as
// for Raft and HTTP, so that a port can accept both TLS and plaintext during a migration.
func WithDialer(d certs.Dialer) grpc.DialOption {
	if d == nil {
		return grpc.EmptyDialOption{}
	}
	return grpc.WithContextDialer(d)
}

// ServerOptions returns the options of every gRPC server of a role, matching
// DialOptions.
func ServerOptions(secret string) []grpc.ServerOption {
	return append(auth.ServerOptions(secret), grpc.UnknownServiceHandler(rejectUnknownMethod),
		grpc.MaxRecvMsgSize(MaxMessageBytes), grpc.MaxSendMsgSize(MaxMessageBytes),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 10 * time.Second}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 30 * time.Second, Timeout: 10 * time.Second}))
}

// rejectUnknownMethod answers a call of a gRPC service or method that this node does not have.
func rejectUnknownMethod(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	return ToStatus(Errorf(http.StatusUnprocessableEntity,
		"the node does not support %s: the caller runs an incompatible build of Alluvium, or has the address of another role", method))
}

// Close ends all connections.
func (c *Client) Close() error {
	var errs []error
	for _, conn := range c.conns {
		errs = append(errs, conn.Close())
	}
	return errors.Join(errs...)
}

func (c *Client) pick() (pb.ControllerClient, uint32) {
	n := c.current.Load()
	return pb.NewControllerClient(c.conns[int(n)%len(c.conns)]), n
}

// failOver switches to the next controller unless another call already has.
func (c *Client) failOver(from uint32) { c.current.CompareAndSwap(from, from+1) }

// markWorking records that a call succeeded while c.current was n. It only ever raises c.working,
// because a response from an earlier controller can arrive late.
func (c *Client) markWorking(n uint32) {
	for old := c.working.Load(); old < n; old = c.working.Load() {
		c.working.CompareAndSwap(old, n)
	}
}

// servedLocally reports whether a controller can produce the response res without contacting the
// leader. Such a response does not prove that the controller is healthy.
func servedLocally(res any) bool {
	switch res.(type) {
	case *pb.CommitRecords, *pb.UsageRows:
		return true
	}
	return false
}

// failedOverFrom reports whether calls have failed over since pick returned n, and have succeeded at
// another controller.
func (c *Client) failedOverFrom(n uint32) bool {
	working := c.working.Load()
	return working > n && int(working-n)%len(c.conns) != 0
}

// call retries f until it succeeds, fails permanently, or ctx ends.
func call[R any](ctx context.Context, c *Client, f func(context.Context, pb.ControllerClient) (R, error)) (R, error) {
	if _, has := ctx.Deadline(); !has {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callTimeout)
		defer cancel()
	}
	backoff := retry.Backoff{Min: minBackoff, Max: maxBackoff}
	for retried := false; ; retried = true {
		client, n := c.pick()
		began := time.Now()
		res, err := attempt(ctx, client, f)
		if retried && errors.Is(err, &Error{Code: http.StatusInsufficientStorage}) {
			// A controller checks limits before it proposes a command, so it can reject a retry
			// although an earlier attempt will still commit.
			return res, Errorf(http.StatusServiceUnavailable, "an earlier attempt may take effect, but its retry was rejected: %v", err)
		}
		if status.Code(err) == codes.DeadlineExceeded {
			if time.Since(began) >= minFailoverWait {
				c.failOver(n) // so that the next call does not time out on the same controller
			}
			return res, Errorf(http.StatusServiceUnavailable, "timed out waiting for a controller")
		}
		if err == nil && !servedLocally(res) {
			c.markWorking(n)
		}
		if err == nil || !retryable(ctx, err) {
			return res, err
		}
		c.failOver(n)
		if !retry.Sleep(ctx, backoff.Next()) {
			return res, Errorf(http.StatusServiceUnavailable, "timed out waiting for a controller: %v", err)
		}
	}
}

// attempt calls f once. It returns ErrUnavailable if the attempt has timed out but ctx has time left.
func attempt[R any](ctx context.Context, client pb.ControllerClient, f func(context.Context, pb.ControllerClient) (R, error)) (R, error) {
	actx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	res, err := f(actx, client)
	if err != nil && (actx.Err() != nil || status.Code(err) == codes.DeadlineExceeded) && !hasEnded(ctx) {
		return res, ErrUnavailable
	}
	return res, FromStatus(err)
}

// hasEnded reports whether ctx is done or past its deadline. gRPC sends a deadline to the controller, which can
// report that it has passed before the timer of ctx fires.
func hasEnded(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && time.Until(deadline) <= 0
}

func retryable(ctx context.Context, err error) bool {
	return ctx.Err() == nil && errors.Is(err, ErrUnavailable)
}

// Register implements Controller.
func (c *Client) Register(ctx context.Context, r *pb.RegisterRequest) (*pb.RegisterResponse, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.RegisterResponse, error) {
		return cc.Register(ctx, r)
	})
}

// Heartbeat implements Controller.
func (c *Client) Heartbeat(ctx context.Context, r *pb.HeartbeatRequest) (*pb.HeartbeatResponse, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.HeartbeatResponse, error) {
		return cc.Heartbeat(ctx, r)
	})
}

// ProposePartitions implements Controller.
func (c *Client) ProposePartitions(ctx context.Context, r *pb.ProposePartitionsRequest) (*pb.ApplyResponse, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.ApplyResponse, error) {
		return cc.ProposePartitions(ctx, r)
	})
}

// EndSegment implements Controller.
func (c *Client) EndSegment(ctx context.Context, r *pb.EndSegmentRequest) (*pb.EndSegmentResponse, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.EndSegmentResponse, error) {
		return cc.EndSegment(ctx, r)
	})
}

// PublishSegment implements Controller.
func (c *Client) PublishSegment(ctx context.Context, r *pb.PublishSegmentRequest) (*pb.SegmentResponse, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.SegmentResponse, error) {
		return cc.PublishSegment(ctx, r)
	})
}

// DurableSegment implements Controller.
func (c *Client) DurableSegment(ctx context.Context, r *pb.DurableSegmentRequest) (*pb.SegmentResponse, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.SegmentResponse, error) {
		return cc.DurableSegment(ctx, r)
	})
}

// StopPartition implements Controller.
func (c *Client) StopPartition(ctx context.Context, r *pb.StopPartitionRequest) (*pb.ApplyResponse, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.ApplyResponse, error) {
		return cc.StopPartition(ctx, r)
	})
}

// ServeSegments implements Controller.
func (c *Client) ServeSegments(ctx context.Context, r *pb.ServeSegmentsRequest) (*pb.ApplyResponse, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.ApplyResponse, error) {
		return cc.ServeSegments(ctx, r)
	})
}

// Propose implements Controller.
func (c *Client) Propose(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
	raw, err := Marshal(cmd)
	if err != nil {
		return nil, err
	}
	if tooLarge := CheckCommandSize(raw); tooLarge != nil { // gRPC's own error would leave the outcome unknown
		return nil, tooLarge
	}
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.ApplyResponse, error) {
		return cc.Propose(AnnounceCommand(ctx, raw), &pb.ApplyRequest{ProtocolVersion: ProtocolVersion, Command: raw})
	})
}

// MaxCommandBytes limits an encoded command. With its headers, it must fit in a message and in an entry of the Raft log.
// The log's library stores an entry of more than 64 MiB, but cannot read it back, so the controller would never start again.
const MaxCommandBytes = 63 << 20

// CheckCommandSize returns a 507 error if an encoded command exceeds MaxCommandBytes.
func CheckCommandSize(raw []byte) *Error {
	if len(raw) <= MaxCommandBytes {
		return nil
	}
	return &Error{Code: http.StatusInsufficientStorage, Message: fmt.Sprintf(
		"the change takes %d bytes in the controllers' log, but the limit is %d MiB: split it into smaller transactions", len(raw), MaxCommandBytes>>20)}
}

// PurgeSegments reports that the deep store files of deleted segments have been removed.
func (c *Client) PurgeSegments(ctx context.Context, r *pb.PurgeSegmentsRequest) (*pb.ApplyResponse, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.ApplyResponse, error) {
		return cc.PurgeSegments(ctx, r)
	})
}

// LeaseSubtasks implements Tasks.
func (c *Client) LeaseSubtasks(ctx context.Context, r *pb.LeaseSubtasksRequest) (*pb.LeaseSubtasksResponse, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.LeaseSubtasksResponse, error) {
		return cc.LeaseSubtasks(ctx, r)
	})
}

// ReportSubtask implements Tasks.
func (c *Client) ReportSubtask(ctx context.Context, r *pb.ReportSubtaskRequest) (*pb.ReportSubtaskResponse, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.ReportSubtaskResponse, error) {
		return cc.ReportSubtask(ctx, r)
	})
}

// ApplyDDL implements Controller.
func (c *Client) ApplyDDL(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.ApplyDDLResponse, error) {
		return cc.ApplyDDL(ctx, r)
	})
}

// ReadCommits implements Controller.
func (c *Client) ReadCommits(ctx context.Context, r *pb.CommitRecordsRequest) (*pb.CommitRecords, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.CommitRecords, error) {
		return cc.ReadCommits(ctx, r)
	})
}

// ReadAudit implements Controller.
func (c *Client) ReadAudit(ctx context.Context, r *pb.AuditRequest) (*pb.AuditPage, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.AuditPage, error) {
		return cc.ReadAudit(ctx, r)
	})
}

// ListDroppedTables implements Controller.
func (c *Client) ListDroppedTables(ctx context.Context, r *pb.DroppedTablesRequest) (*pb.DroppedTableList, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.DroppedTableList, error) {
		return cc.ListDroppedTables(ctx, r)
	})
}

// ReadUsage implements Controller.
func (c *Client) ReadUsage(ctx context.Context, r *pb.UsageRequest) (*pb.UsageRows, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.UsageRows, error) {
		return cc.ReadUsage(ctx, r)
	})
}

// SelectedStatus implements Controller.
func (c *Client) SelectedStatus(ctx context.Context, only *pb.ReportSelection) (*pb.StatusResponse, error) {
	return call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.StatusResponse, error) {
		return cc.Status(ctx, &pb.StatusRequest{Only: only})
	})
}

// LatestIndex implements Controller.
func (c *Client) LatestIndex(ctx context.Context) (uint64, error) {
	res, err := call(ctx, c, func(ctx context.Context, cc pb.ControllerClient) (*pb.StatusResponse, error) {
		return cc.Status(ctx, &pb.StatusRequest{Latest: true})
	})
	return res.GetIndex(), err
}

// Watch implements Controller. It returns the first error without retrying. The caller resumes the
// watch, which fails over to the next controller.
func (c *Client) Watch(ctx context.Context, r *pb.WatchRequest, f func(*pb.WatchEvent) error) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	client, n := c.pick()
	var silent, started atomic.Bool
	abandon := func() { silent.Store(true); cancel() }
	fail := func(err error) error {
		c.failOver(n)
		switch {
		case silent.Load():
			return Errorf(http.StatusServiceUnavailable, "the controller stopped responding")
		case errors.Is(err, io.EOF):
			return Errorf(http.StatusServiceUnavailable, "the controller closed the cluster state watch")
		}
		return FromStatus(err)
	}
	// The watch's first event has no deadline, because even a healthy controller may need time to
	// catch up with the Raft log. To detect a hung controller until then, poll whether this
	// client's other RPCs have failed over and succeeded at another controller, and abandon the
	// watch if so.
	safego.Daemon(&wg, func() {
		for retry.Sleep(ctx, watchGrace) && !started.Load() {
			if c.failedOverFrom(n) {
				abandon()
			}
		}
	})
	stream, err := client.Watch(ctx, r)
	if err != nil {
		return fail(err)
	}
	silence := time.AfterFunc(time.Hour, abandon)
	defer silence.Stop()
	silence.Stop() // started below, once an event sets WithinMillis
	replicas := replicaLists{}
	for {
		ev, err := stream.Recv()
		started.Store(true)
		silence.Stop()
		if err != nil || silent.Load() {
			return fail(err)
		}
		replicas.intern(ev)
		if err := f(ev); err != nil {
			return err
		}
		// If this client's other RPCs have failed over, end the watch so that the caller reopens it
		// at the new controller. The old controller may be cut off from the leader, in which case
		// it sends keepalives but no changes. Even if it is healthy, it can be slower: after a
		// LatestIndex call, only the controller that served the call knows to send that log index
		// on the watch immediately.
		if !ev.Snapshot && c.failedOverFrom(n) {
			return Errorf(http.StatusServiceUnavailable, "the cluster state watch was closed because the client failed over to another controller")
		}
		if ev.WithinMillis > 0 {
			silence.Reset(time.Duration(ev.WithinMillis)*time.Millisecond + watchGrace)
		}
	}
}
