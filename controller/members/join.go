package members

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/proposer"
)

// joinPeriod is how often a leaderless controller contacts its peers.
const joinPeriod = time.Second

// electionGrace is how long a controller may be without a leader before the log warns about it.
const electionGrace = 10 * time.Second

const solePeerWait = "waiting for the leader of an existing cluster before starting a new one"

// noLeader is the note in the response of a controller that cannot forward a join request.
const noLeader = "the cluster has no leader"

// RunJoinLoop sends join requests to the other controllers whenever this controller has no leader,
// until shutdown. A controller can be without a leader because its disk is empty, it was removed,
// its address changed or its data directory is a copy. If no controller has a Raft log yet, the
// loop bootstraps a new cluster.
func (v *Voters) RunJoinLoop() {
	lastLeader, warned := time.Now(), ""
	for {
		if v.Cluster.Node.Leader() != "" && !v.Cluster.Node.Waiting() {
			v.leaderless.Store(nil)
			lastLeader, warned = time.Now(), ""
		} else if others := v.others(); len(others) == 0 && v.isNewSolePeer() && time.Since(lastLeader) <= electionGrace {
			// The cluster may have grown since Peers was set, and this controller may have lost its disk.
			if why := solePeerWait; v.leaderless.Swap(&why) == nil {
				v.Log.Info(why)
			}
		} else if len(others) > 0 || v.isNewSolePeer() {
			why := v.requestJoin(others)
			v.leaderless.Store(&why)
			if why != "" && why != warned && time.Since(lastLeader) > electionGrace {
				warned = why
				v.Log.Warn("no contact with a leader", "reason", why)
			}
		}
		if !v.Cluster.Sleep(v.Ctx, min(joinPeriod, v.Lease/4)) {
			return
		}
	}
}

// isNewSolePeer reports whether this controller is its only peer, and has neither a Raft log nor a leader.
func (v *Voters) isNewSolePeer() bool {
	return len(v.Peers) == 1 && v.Cluster.Node.Waiting() && v.Cluster.Node.Leader() == ""
}

// others returns the gRPC addresses of the other controllers, as far as they are
// known.
func (v *Voters) others() []string {
	out := slices.Clone(v.Others)
	for in := range v.Cluster.State().Instances() {
		if in.Role == pb.Role_ROLE_CONTROLLER && in.GrpcAddr != "" {
			out = append(out, in.GrpcAddr)
		}
	}
	out = slices.DeleteFunc(out, func(a string) bool { return a == v.AdvertiseGRPC })
	slices.Sort(out)
	return slices.Compact(out)
}

// requestJoin sends a join request to the other controllers. It returns the reason that this
// controller has no leader, if their responses give one.
func (v *Voters) requestJoin(others []string) (why string) {
	empty := 0
	for _, addr := range others {
		res, err := v.sendJoinRequest(addr)
		switch {
		case errors.Is(err, api.ErrUnavailable):
			why = "the controller at " + addr + " is not responding"
			continue
		case err != nil:
			why = err.Error()
			if errors.Is(err, api.ErrFenced) {
				v.exclude()
			}
		case res.Index > 0 && v.Cluster.Node.Waiting():
			if err := v.Cluster.Node.Admit(res.Index); err != nil {
				v.Log.Error("could not write to data directory", "err", err)
				continue
			}
			v.Log.Info("joined cluster", "cluster", res.ClusterId, "index", res.Index)
		case res.Empty:
			empty++
			continue
		case res.ClusterId == "" || res.Note == noLeader:
			why = res.Note // that controller may have been removed or cut off, while the next one has a leader
			continue
		default:
			why = res.Note
		}
		break
	}
	if empty == len(others) && v.Cluster.Node.Waiting() && v.empty() && len(v.Peers) > 0 {
		if err := v.bootstrap(); err != nil {
			why = err.Error()
		}
	}
	return why
}

// exclude stops this controller from voting, because it was removed or another process has its ID.
func (v *Voters) exclude() {
	if err := v.Cluster.Node.Exclude(); err != nil {
		v.Log.Error("could not suspend voting on this controller", "err", err)
	}
}

func (v *Voters) sendJoinRequest(addr string) (*pb.JoinResponse, error) {
	client, err := v.Cluster.Peers.Client(addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(v.Ctx, proposer.ForwardTimeout)
	defer cancel()
	res, err := client.Join(ctx, &pb.JoinRequest{
		ProtocolVersion: api.ProtocolVersion, Id: v.ID, ClusterId: v.Cluster.Node.Cluster(), Empty: v.empty(),
		RaftAddr: v.AdvertiseRaft, GrpcAddr: v.AdvertiseGRPC, HttpAddr: v.AdvertiseHTTP,
	})
	if err != nil && ctx.Err() != nil {
		return nil, api.ErrUnavailable
	}
	return res, api.FromStatus(err)
}

// empty reports whether this controller has never been part of a cluster: its log has at most the
// initial configuration.
func (v *Voters) empty() bool {
	return v.Cluster.Node.Cluster() == "" && v.Cluster.Node.Stats().LastIndex <= 1
}

// Join handles a controller's request to join the cluster. A follower forwards the request to the
// leader, unless passed is true, which means that it has already been forwarded once.
func (v *Voters) Join(ctx context.Context, r *pb.JoinRequest, passed bool) (*pb.JoinResponse, error) {
	if v.Cluster.Node == nil {
		return nil, api.ErrUnavailable
	}
	here := v.Cluster.Node.Cluster()
	switch {
	case here == "":
		return &pb.JoinResponse{Empty: v.empty(), Note: "the cluster is not initialized yet"}, nil
	case r.ClusterId != "" && r.ClusterId != here:
		return nil, api.Errorf(http.StatusConflict,
			"the data directory of controller %s belongs to cluster %s, but its peers belong to cluster %s: start it with an empty data directory to join them",
			r.Id, r.ClusterId, here)
	case v.Cluster.IsLeader():
		index, note, err := v.admit(ctx, r)
		return &pb.JoinResponse{ClusterId: here, Index: index, Note: note}, err
	case passed:
		return nil, apierr.NotLeader()
	}
	leader, err := v.Cluster.LeaderClient()
	if err != nil {
		return &pb.JoinResponse{ClusterId: here, Note: noLeader}, nil
	}
	res, err := leader.Join(proposer.Forwarded(ctx), r)
	return res, api.FromStatus(err)
}

// admit handles a join request on the leader. A voter with an empty disk is demoted first, so that
// it cannot help elect a leader that lacks entries it once acknowledged. Run promotes it
// again.
func (v *Voters) admit(ctx context.Context, r *pb.JoinRequest) (index uint64, note string, err error) {
	members := v.Cluster.Node.Members()
	i := slices.IndexFunc(members, func(m member) bool { return m.ID == r.Id })
	if i < 0 {
		if !r.Empty {
			return 0, "", api.Errorf(http.StatusPreconditionFailed,
				"controller %s was removed from the cluster: stop it, or start it with an empty data directory to add it again", r.Id)
		}
		v.candidates.seen(r, v.Now())
		return 0, "waiting to be added: run alluvium controller add " + r.Id, nil
	}
	m := members[i]
	known := v.Cluster.State().Instance(r.Id)
	moved := m.Address != r.RaftAddr || known != nil && known.GrpcAddr != r.GrpcAddr
	if silent := v.Liveness.Leases.SinceHeartbeat(r.Id); (moved || r.Empty && m.Voter) && silent <= v.Lease {
		return 0, "", api.Errorf(http.StatusPreconditionFailed,
			"controller %s is already running at %s (last heartbeat %.0f s ago): a second controller cannot use the same id or a copy of its data directory",
			r.Id, m.Address, silent.Seconds())
	}
	switch {
	case r.Empty && m.Voter:
		v.Log.Warn("voter rejoined with an empty disk; it will vote again after replicating the log", "controller", r.Id)
		if m.Address != r.RaftAddr {
			if _, err := v.Cluster.Node.AddVoter(ctx, r.Id, r.RaftAddr); err != nil {
				return 0, "", err
			}
		}
		index, err = v.Cluster.Node.Demote(ctx, r.Id)
	case m.Voter && m.Address != r.RaftAddr:
		index, err = v.Cluster.Node.AddVoter(ctx, r.Id, r.RaftAddr)
	case m.Address != r.RaftAddr:
		index, err = v.Cluster.Node.AddNonvoter(ctx, r.Id, r.RaftAddr)
	default:
		index = v.Cluster.Node.Stats().LastIndex
	}
	return index, strings.TrimSpace(note), err
}

// LeaderlessReason returns why this controller has no leader. It returns nil if there is a leader
// or no join request has been sent yet.
func (v *Voters) LeaderlessReason() *string { return v.leaderless.Load() }
