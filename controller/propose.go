package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/auth"
)

const (
	proposeTimeout = 15 * time.Second
	forwardTimeout = 5 * time.Second
	minBackoff     = 10 * time.Millisecond
	maxBackoff     = 500 * time.Millisecond
)

// repeatable lists the commands that are safe to apply twice, whatever happens in between. Others
// get an idempotency key: a retried PutSetting, for example, could undo a concurrent change.
var repeatable = map[string]bool{
	"bootstrap": true, "put_instance": true, "propose_partitions": true, "end_segment": true, "publish_segment": true,
	"durable_segment": true, "assign_segments": true, "purge_segments": true, "stage_segment": true, "tidy_loads": true,
	"keep_writes": true, "archive_commits": true, "record_usage": true, "record_audit": true, "tend_audit": true,
	"update_locks": true,
}

// newKey returns an idempotency key for a command.
func newKey() string { return uuid.NewString() }

// propose commits a command through the leader and returns once the local state reflects it. It
// fills in the key, user, timestamp and version of cmd.
//
// It retries across leader changes until ctx is done, or for proposeTimeout if ctx has no deadline.
// Idempotency keys make that safe. A rejection is an *api.Error.
func (p *clusterService) propose(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
	if _, has := ctx.Deadline(); !has {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, proposeTimeout)
		defer cancel()
	}
	if cmd.Key == "" && !repeatable[state.Kind(cmd)] && cmd.GetCommitWrites().GetWriter() == "" {
		cmd.Key = newKey()
	}
	cmd.Proposer = p.ID
	cmd.User = cmp.Or(cmd.User, auth.User(ctx))
	hasTime := cmd.TimeMicros != 0
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		if !hasTime { // set for each attempt, see closedTime
			cmd.TimeMicros = p.Now().UnixMicro()
		}
		res, err := p.proposeOnce(ctx, cmd)
		if err == nil {
			return res, refused(res)
		}
		if !tryAgain(err) {
			return nil, err
		}
		if !p.sleep(ctx, backoff) {
			return nil, api.Errorf(http.StatusServiceUnavailable, "timed out waiting for a leader to accept the change: %v", err)
		}
	}
}

// proposeAll proposes cmds atomically. An empty list is a no-op.
func (p *clusterService) proposeAll(ctx context.Context, cmds []*pb.Command) error {
	if len(cmds) == 0 {
		return nil
	}
	cmd := cmds[0]
	if len(cmds) > 1 {
		cmd = &pb.Command{Key: newKey(), Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: cmds}}}
	}
	_, err := p.propose(ctx, cmd)
	return err
}

func refused(res *pb.ApplyResponse) error {
	if res.Code == 0 {
		return nil
	}
	return &api.Error{Code: int(res.Code), Message: res.Error}
}

func tryAgain(err error) bool {
	return errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrUncertain) || errors.Is(err, api.ErrUnavailable) ||
		errors.Is(err, context.DeadlineExceeded)
}

func (p *clusterService) proposeOnce(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
	if p.node == nil {
		return nil, raft.ErrNotLeader
	}
	if !p.node.IsLeader() && cmd.GetPutInstance() == nil && p.hasUnregisteredVoter() {
		// The registration may be committed but not applied here yet. Without it the voter would
		// count as a controller of the first release.
		if err := p.catchUp(ctx); err != nil {
			return nil, err
		}
	}
	// Check here too, because an older leader may not.
	if res := p.tooNew(cmd); res != nil {
		return res, nil
	}
	if p.node.IsLeader() {
		return p.applyHere(ctx, cmd)
	}
	return p.forward(ctx, cmd)
}

// applyHere checks, completes and applies a command, without retrying or forwarding.
func (p *clusterService) applyHere(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
	if api.IsTimeBarrier(cmd) {
		return p.closeTime(ctx, cmd.TimeMicros)
	}
	start := time.Now()
	if res := p.tooNew(cmd); res != nil {
		return res, nil
	}
	if res := p.BeforeAppend(cmd); res != nil {
		return res, nil
	}
	res, err := p.applyAfterClosedTime(ctx, cmd)
	if err != nil {
		return nil, err
	}
	p.AfterApply(cmd, res.Code, time.Since(start))
	return &pb.ApplyResponse{Index: res.Index, Code: res.Code, Error: res.Error, Result: res.Answer}, nil
}

// forward sends a command to the leader and waits until it is applied locally.
func (p *clusterService) forward(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
	leader, err := p.leaderClient()
	if err != nil {
		return nil, err
	}
	raw, err := proto.Marshal(cmd)
	if err != nil {
		return nil, fmt.Errorf("could not encode command: %w", err)
	}
	actx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	res, err := leader.Apply(actx, &pb.ApplyRequest{ProtocolVersion: api.ProtocolVersion, Command: raw})
	if err != nil {
		return nil, afterForward(actx, err)
	}
	return res, p.node.WaitIndex(actx, res.Index)
}

// catchUp waits until the local state includes everything committed before the call.
func (p *clusterService) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		index, err := p.LatestIndex(ctx)
		if err == nil {
			err = p.node.WaitIndex(ctx, index)
		}
		if err == nil || !p.sleep(ctx, backoff) {
			return stale(err)
		}
	}
}

func stale(err error) error {
	if err == nil {
		return nil
	}
	return api.Errorf(http.StatusServiceUnavailable, "could not confirm that this controller is up to date: timed out waiting for the leader")
}

// LatestIndex returns the leader's commit index, and notifies local watchers as soon as it is
// applied.
func (p *clusterService) LatestIndex(ctx context.Context) (uint64, error) {
	index, err := p.latestIndex(ctx)
	if err == nil && p.node != nil {
		p.node.Expect(index)
	}
	return index, err
}

// latestIndex gets the commit index from the leader.
func (p *clusterService) latestIndex(ctx context.Context) (uint64, error) {
	if p.leads() {
		return p.node.LatestIndex(ctx)
	}
	leader, err := p.leaderClient()
	if err != nil {
		return 0, err
	}
	res, err := leader.Status(forwarded(ctx), &pb.StatusRequest{Latest: true})
	return res.GetIndex(), err
}

// afterForward converts the error of a forwarded call. After a timeout, the outcome is uncertain.
func afterForward(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", raft.ErrUncertain, ctx.Err())
	}
	return api.FromStatus(err)
}

// leaderClient returns a client of the leader.
func (p *clusterService) leaderClient() (pb.ControllerClient, error) {
	if p.node == nil {
		return nil, raft.ErrNotLeader
	}
	id := p.node.Leader()
	in := p.State().Instance(id)
	if id == "" || id == p.ID || in.GetGrpcAddr() == "" {
		return nil, fmt.Errorf("%w, and the leader (%q) or its address is not known yet", raft.ErrNotLeader, id)
	}
	return p.peers.client(in.GrpcAddr)
}

// sleep waits for d. It returns false if ctx is done or the controller shuts down first.
func (p *clusterService) sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
	case <-p.Ctx.Done():
	}
	return false
}
