// Package proposer commits commands to the replicated state from any controller. It forwards them
// to the leader, retries them idempotently, and rejects commands that a node does not support.
// Every other service reads and changes the state through a Proposer.
package proposer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/certs"
)

// Config holds the dependencies of Proposer. Options are documented in controller.Config.
type Config struct {
	Ctx context.Context // cancelled at shutdown
	// BeforeAppend runs on the leader. It may modify the command.
	BeforeAppend func(*pb.Command)
	// AfterApply runs on the leader, with the result code and the latency.
	AfterApply func(cmd *pb.Command, code uint32, took time.Duration)

	ID      string
	Secret  string
	Dial    certs.Dialer
	Version string
	Now     func() time.Time
}

// Proposer is a controller's access to the replicated state.
// It is safe for concurrent use.
type Proposer struct {
	Config
	// Node is the local Raft node. It is nil until the controller starts.
	Node *raft.Node
	// CaughtUp is set once the local state has caught up with the cluster. See Synced.
	CaughtUp atomic.Bool
	// Peers caches gRPC connections. The owner closes it.
	Peers      *ConnPool
	closedTime closedTime
	combiner   commitCombiner
	limiter    resource.LogLimiter
}

// New returns a Proposer for cfg. It starts no goroutines.
func New(cfg Config) *Proposer {
	p := &Proposer{Config: cfg, Peers: newConnPool(api.DialOptions(cfg.Secret, api.WithDialer(cfg.Dial)))}
	p.closedTime.lock = semaphore.NewWeighted(exclusive)
	p.combiner = commitCombiner{apply: p.applyCombined, tables: map[uint32]*feederSet{}}
	return p
}

// Timeouts and the backoff range of calls to the leader.
const (
	proposeTimeout = 15 * time.Second
	ForwardTimeout = 5 * time.Second
	MinBackoff     = 10 * time.Millisecond
	MaxBackoff     = 500 * time.Millisecond
)

// idempotent lists the commands that are safe to apply twice, whatever happens in between. Others
// get an idempotency key: a retried PutSetting, for example, could undo a concurrent change.
var idempotent = map[string]bool{
	"bootstrap": true, "put_instance": true, "propose_partitions": true, "end_segment": true, "publish_segment": true,
	"durable_segment": true, "assign_segments": true, "purge_segments": true, "stage_segment": true, "mark_loads_cleaned": true,
	"mark_writes_persisted": true, "archive_commits": true, "record_usage": true, "record_audit": true, "maintain_audit": true,
	"update_locks": true,
}

// NewKey returns an idempotency key for a command.
func NewKey() string { return uuid.NewString() }

// Propose commits a command through the leader and returns once the local state reflects it. It
// fills in the key, user, timestamp and version of cmd.
//
// It retries across leader changes until ctx is done, or for proposeTimeout if ctx has no deadline.
// Idempotency keys make that safe. A rejection is an *api.Error.
func (p *Proposer) Propose(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
	if _, has := ctx.Deadline(); !has {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, proposeTimeout)
		defer cancel()
	}
	if cmd.Key == "" && !idempotent[cmdversion.Kind(cmd)] && cmd.GetCommitWrites().GetWriter() == "" {
		cmd.Key = NewKey()
	}
	cmd.Proposer = p.ID
	cmd.User = cmp.Or(cmd.User, auth.User(ctx))
	hasTime := cmd.TimeMicros != 0
	backoff := retry.Backoff{Min: MinBackoff, Max: MaxBackoff}
	for uncertain := false; ; {
		// Give each attempt a fresh timestamp. A new leader does not know the old leader's closed
		// timestamp, so a stale one could commit at a time that readers have already queried.
		if !hasTime {
			cmd.TimeMicros = p.Now().UnixMicro()
		}
		err := p.checkAuthority(ctx, uncertain)
		if err == nil {
			var res *pb.ApplyResponse
			if res, err = p.proposeOnce(ctx, cmd); err == nil {
				return res, rejectionError(res)
			}
			uncertain = uncertain || !errors.Is(err, raft.ErrNotLeader)
		}
		if !IsRetryable(err) {
			return nil, err
		}
		if !p.Sleep(ctx, backoff.Next()) {
			return nil, api.Errorf(http.StatusServiceUnavailable, "timed out waiting for a leader to accept the change: %v", err)
		}
	}
}

// LimitRate waits until the user of a request may make a change of the given size. Routes that are open to
// ordinary users call it before they propose a command. Administrators never wait.
func (p *Proposer) LimitRate(ctx context.Context, bytes int) error {
	if !auth.IsAdmin(ctx) && p.limiter.Wait(ctx, auth.User(ctx), resource.CatalogChangeBytes+bytes) != nil {
		return api.Errorf(http.StatusTooManyRequests, "too many changes by user %q: %v", auth.User(ctx), context.Cause(ctx))
	}
	return nil
}

// ProposeAll proposes cmds atomically. An empty list is a no-op.
func (p *Proposer) ProposeAll(ctx context.Context, cmds []*pb.Command) error {
	if len(cmds) == 0 {
		return nil
	}
	cmd := cmds[0]
	if len(cmds) > 1 {
		cmd = &pb.Command{Key: NewKey(), Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: cmds}}}
	}
	_, err := p.Propose(ctx, cmd)
	return err
}

func rejectionError(res *pb.ApplyResponse) error {
	if res.Code == 0 {
		return nil
	}
	return &api.Error{Code: int(res.Code), Message: res.Error}
}

// IsRetryable reports whether err may be caused by a leader change or a timeout.
func IsRetryable(err error) bool {
	return errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrUncertain) || errors.Is(err, api.ErrUnavailable) ||
		errors.Is(err, context.DeadlineExceeded)
}

func (p *Proposer) proposeOnce(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
	if p.Node == nil {
		return nil, raft.ErrNotLeader
	}
	if p.Node.IsLeader() {
		return p.ApplyAsLeader(ctx, cmd)
	}
	// Set the version before forwarding the command, so that a leader that does not know one of the
	// command's features rejects it.
	if _, res := p.stampVersion(cmd); res != nil {
		return res, nil
	}
	return p.forward(ctx, cmd)
}

// ApplyAsLeader checks, completes and applies a command, without retrying or forwarding.
func (p *Proposer) ApplyAsLeader(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
	if res := p.checkVersion(cmd); res != nil {
		return res, nil
	}
	if clusterstate.IsTimeBarrier(cmd) {
		return p.closeTime(ctx, cmd.TimeMicros)
	}
	if c := cmd.GetCommitWrites(); c.GetCombine() != nil {
		hint := c.Combine
		if c.Combine = nil; isCombinable(c) {
			return p.combiner.propose(cmd, hint)
		}
	}
	start := time.Now()
	p.BeforeAppend(cmd)
	res, err := p.applyAfterClosedTime(ctx, cmd)
	if err != nil {
		return nil, err
	}
	p.AfterApply(cmd, res.Code, time.Since(start))
	return &pb.ApplyResponse{Index: res.Index, Code: res.Code, Error: res.Error, Result: res.Response}, nil
}

// forward sends a command to the leader and waits until it is applied locally.
func (p *Proposer) forward(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
	leader, err := p.LeaderClient()
	if err != nil {
		return nil, err
	}
	raw, err := api.Marshal(cmd)
	if err != nil {
		return nil, fmt.Errorf("could not encode command: %w", err)
	}
	actx, cancel := context.WithTimeout(ctx, ForwardTimeout)
	defer cancel()
	res, err := leader.Apply(api.AnnounceCommand(actx, raw), &pb.ApplyRequest{ProtocolVersion: api.ProtocolVersion, Command: raw})
	if err != nil {
		return nil, ForwardError(actx, err)
	}
	if err := p.Node.WaitIndex(actx, res.Index); err != nil {
		return res, cmp.Or(p.Halted(), err) // a client retries at another controller if this one has halted
	}
	return res, nil
}

// CatchUp waits until the local state includes everything committed before the call.
func (p *Proposer) CatchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, ForwardTimeout)
	defer cancel()
	backoff := retry.Backoff{Min: MinBackoff, Max: MaxBackoff}
	for {
		index, err := p.LatestIndex(ctx)
		if err == nil {
			err = p.Node.WaitIndex(ctx, index)
		}
		if err == nil || !p.Sleep(ctx, backoff.Next()) {
			return catchUpError(err)
		}
	}
}

func catchUpError(err error) error {
	if err == nil {
		return nil
	}
	return api.Errorf(http.StatusServiceUnavailable, "could not confirm that this controller is up to date: timed out waiting for the leader")
}

// LatestIndex returns the leader's commit index, and notifies local watchers as soon as it is
// applied.
func (p *Proposer) LatestIndex(ctx context.Context) (uint64, error) {
	index, err := p.leaderIndex(ctx)
	if err == nil && p.Node != nil {
		p.Node.Expect(index)
	}
	return index, err
}

// leaderIndex gets the commit index from the leader.
func (p *Proposer) leaderIndex(ctx context.Context) (uint64, error) {
	if p.IsLeader() {
		return p.Node.LatestIndex(ctx)
	}
	leader, err := p.LeaderClient()
	if err != nil {
		return 0, err
	}
	res, err := leader.Status(Forwarded(ctx), &pb.StatusRequest{Latest: true})
	return res.GetIndex(), err
}

// ForwardError converts the error of a call that was forwarded to the leader. A timeout becomes
// raft.ErrUncertain, because the leader may have executed the call.
func ForwardError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", raft.ErrUncertain, ctx.Err())
	}
	return api.FromStatus(err)
}

// LeaderClient returns a client of the leader.
func (p *Proposer) LeaderClient() (pb.ControllerClient, error) {
	if p.Node == nil {
		return nil, raft.ErrNotLeader
	}
	id := p.Node.Leader()
	in := p.State().Instance(id)
	if id == "" || id == p.ID || in.GetGrpcAddr() == "" {
		return nil, fmt.Errorf("%w, and the leader's address is not known yet (leader id %q)", raft.ErrNotLeader, id)
	}
	return p.Peers.Client(in.GrpcAddr)
}

// BatchOf combines commands into one atomic command. If key is empty, it generates an idempotency
// key.
func BatchOf(cmds []*pb.Command, user, key string) *pb.Command {
	return &pb.Command{Key: cmp.Or(key, NewKey()), User: user, Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: cmds}}}
}

// ProposeLoad proposes a command that acts on a batch load, and returns the resulting load.
func (p *Proposer) ProposeLoad(ctx context.Context, cmd *pb.Command) (*pb.Load, error) {
	res, err := p.Propose(ctx, cmd)
	if err != nil {
		return nil, err
	}
	l := &pb.Load{}
	return l, proto.Unmarshal(res.Result, l)
}

// ProposeSeal starts to seal the consuming segments of a table. See pb.SealTable.
func (p *Proposer) ProposeSeal(ctx context.Context, table uint32, skipStream bool) (*pb.Seal, error) {
	res, err := p.Propose(ctx, &pb.Command{Body: &pb.Command_SealTable{SealTable: &pb.SealTable{TableId: table, SkipStream: skipStream}}})
	if err != nil {
		return nil, err
	}
	seal := &pb.Seal{}
	return seal, proto.Unmarshal(res.Result, seal)
}

// ProposeBatch proposes cmds atomically. Unlike ProposeAll, it wraps even a single command in a
// Batch.
func (p *Proposer) ProposeBatch(ctx context.Context, cmds []*pb.Command) error {
	if len(cmds) == 0 {
		return nil
	}
	_, err := p.Propose(ctx, &pb.Command{Key: NewKey(), Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: cmds}}})
	return err
}
