package controller

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// introducePeriod is how often a leaderless controller contacts its peers.
const introducePeriod = time.Second

// electionGrace is how long a controller may be without a leader before the log warns about it.
const electionGrace = 10 * time.Second

// introduce sends join requests whenever this controller has no leader, until shutdown. The causes
// include an empty disk, removal, a changed address and a copied data directory. If all peers are
// empty too, it bootstraps a new cluster.
func (c *Controller) introduce() {
	lastLeader, warned := time.Now(), ""
	for {
		if c.node.Leader() != "" && !c.node.Waiting() {
			c.outside.Store(nil)
			lastLeader, warned = time.Now(), ""
		} else if others := c.others(); len(others) > 0 {
			why := c.introduceTo(others)
			c.outside.Store(&why)
			if why != "" && why != warned && time.Since(lastLeader) > electionGrace {
				warned = why
				c.log.Warn("no contact with a leader", "reason", why)
			}
		}
		if !c.sleep(c.ctx, min(introducePeriod, c.cfg.Lease/4)) {
			return
		}
	}
}

// others returns the gRPC addresses of the other controllers, as far as they are
// known.
func (c *Controller) others() []string {
	out := slices.Clone(c.cfg.Others)
	for in := range c.State().Instances() {
		if in.Role == pb.Role_ROLE_CONTROLLER && in.GrpcAddr != "" {
			out = append(out, in.GrpcAddr)
		}
	}
	out = slices.DeleteFunc(out, func(a string) bool { return a == c.cfg.AdvertiseGRPC })
	slices.Sort(out)
	return slices.Compact(out)
}

// introduceTo contacts the other controllers and returns why this one has no leader, if they know.
func (c *Controller) introduceTo(others []string) (why string) {
	empty := 0
	for _, addr := range others {
		res, err := c.introduceOne(addr)
		switch {
		case errors.Is(err, api.ErrUnavailable):
			why = "the controller at " + addr + " is not responding"
			continue
		case err != nil:
			why = err.Error()
			if errors.Is(err, api.ErrFenced) {
				c.exclude()
			}
		case res.Index > 0 && c.node.Waiting():
			if err := c.node.Admit(res.Index); err != nil {
				c.log.Error("could not write to data directory", "err", err)
				continue
			}
			c.log.Info("joined cluster", "cluster", res.ClusterId, "index", res.Index)
		case res.Empty:
			empty++
			continue
		default:
			why = res.Note
		}
		break
	}
	if empty == len(others) && c.node.Waiting() && c.empty() && len(c.cfg.Peers) > 0 {
		if err := c.node.Bootstrap(c.cfg.Peers); err != nil {
			why = err.Error()
		}
	}
	return why
}

// exclude stops this controller from voting, because it was removed or another process has its ID.
func (c *Controller) exclude() {
	if err := c.node.Exclude(); err != nil {
		c.log.Error("could not suspend voting on this controller", "err", err)
	}
}

func (c *Controller) introduceOne(addr string) (*pb.JoinResponse, error) {
	client, err := c.peers.client(addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(c.ctx, forwardTimeout)
	defer cancel()
	res, err := client.Join(ctx, &pb.JoinRequest{
		ProtocolVersion: api.ProtocolVersion, Id: c.cfg.ID, ClusterId: c.node.Cluster(), Empty: c.empty(),
		RaftAddr: c.cfg.AdvertiseRaft, GrpcAddr: c.cfg.AdvertiseGRPC, HttpAddr: c.cfg.AdvertiseHTTP,
	})
	if err != nil && ctx.Err() != nil {
		return nil, api.ErrUnavailable
	}
	return res, api.FromStatus(err)
}

// empty reports whether this controller has never been part of a cluster: its log has at most the
// initial configuration.
func (c *Controller) empty() bool { return c.node.Cluster() == "" && c.node.Stats().LastIndex <= 1 }

// join handles a join request. A follower forwards it, unless passed shows that it was forwarded
// already.
func (c *Controller) join(ctx context.Context, r *pb.JoinRequest, passed bool) (*pb.JoinResponse, error) {
	if c.node == nil {
		return nil, api.ErrUnavailable
	}
	here := c.node.Cluster()
	switch {
	case here == "":
		return &pb.JoinResponse{Empty: c.empty(), Note: "the cluster is not initialized yet"}, nil
	case r.ClusterId != "" && r.ClusterId != here:
		return nil, api.Errorf(http.StatusConflict, "the data directory of controller %s belongs to cluster %s, but its peers belong to cluster %s: start it with an empty data directory to join them", r.Id, r.ClusterId, here)
	case c.leads():
		index, note, err := c.admit(ctx, r)
		return &pb.JoinResponse{ClusterId: here, Index: index, Note: note}, err
	case passed:
		return nil, errNotLeader()
	}
	leader, err := c.leaderClient()
	if err != nil {
		return &pb.JoinResponse{ClusterId: here, Note: "the cluster has no leader"}, nil
	}
	res, err := leader.Join(forwarded(ctx), r)
	return res, api.FromStatus(err)
}

// admit handles a join request on the leader. A voter with an empty disk is demoted first, so that
// it cannot help elect a leader that lacks entries it once acknowledged. keepMembers promotes it
// again.
func (c *Controller) admit(ctx context.Context, r *pb.JoinRequest) (index uint64, note string, err error) {
	members := c.node.Members()
	i := slices.IndexFunc(members, func(m member) bool { return m.ID == r.Id })
	if i < 0 {
		if !r.Empty {
			return 0, "", api.Errorf(http.StatusPreconditionFailed, "controller %s was removed from the cluster: stop it, or start it with an empty data directory to add it again", r.Id)
		}
		c.guests.seen(r, c.cfg.Now())
		return 0, "waiting to be added: run alluvium controller add " + r.Id, nil
	}
	m := members[i]
	known := c.State().Instance(r.Id)
	moved := m.Address != r.RaftAddr || known != nil && known.GrpcAddr != r.GrpcAddr
	if silent := c.leases.silent(r.Id); (moved || r.Empty && m.Voter) && silent <= c.cfg.Lease {
		return 0, "", api.Errorf(http.StatusPreconditionFailed, "controller %s is already running at %s (last heartbeat %.0f s ago): a second controller cannot use the same id or a copy of its data directory",
			r.Id, m.Address, silent.Seconds())
	}
	switch {
	case r.Empty && m.Voter:
		c.log.Warn("voter rejoined with an empty disk; it will vote again after replicating the log", "controller", r.Id)
		if m.Address != r.RaftAddr {
			if _, err := c.node.AddVoter(ctx, r.Id, r.RaftAddr); err != nil {
				return 0, "", err
			}
		}
		index, err = c.node.Demote(ctx, r.Id)
	case m.Voter && m.Address != r.RaftAddr:
		index, err = c.node.AddVoter(ctx, r.Id, r.RaftAddr)
	case m.Address != r.RaftAddr:
		index, err = c.node.AddNonvoter(ctx, r.Id, r.RaftAddr)
	default:
		index = c.node.Stats().LastIndex
	}
	return index, strings.TrimSpace(note), err
}

// leaderlessReason returns why this controller has no leader, or nil if it has one or has not asked.
func (c *Controller) leaderlessReason() *string { return c.outside.Load() }
