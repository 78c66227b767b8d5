// Package members tracks the instances of the cluster.
//
// Tracker records heartbeats: which instances are alive, and what they report about their segments
// and consumers. This is soft state of the leader. It is not replicated, so a new leader waits one
// lease before it treats any instance as dead.
//
// Voters manages the Raft membership of controllers: bootstrap, join requests, promotion to voter
// and removal. It rejects changes that would lose the quorum.
package members

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/retry"
)

// Voters adds and removes Raft members.
// Set its exported fields before use; options are documented in controller.Config.
type Voters struct {
	Cluster  *proposer.Proposer
	Liveness *Tracker

	Log           *slog.Logger
	Ctx           context.Context // cancelled at shutdown
	ID            string
	AdvertiseHTTP string
	AdvertiseGRPC string
	AdvertiseRaft string
	Peers         map[string]string
	Others        []string
	DeepStore     objstore.Store
	Lease         time.Duration
	Now           func() time.Time

	candidates candidates
	removing   sync.Mutex             // serializes removals
	leaderless atomic.Pointer[string] // why this controller has no leader
	refusal    error                  // the latest result of CheckBootstrap in the join loop
	refusedAt  time.Time
}

type member = raft.Member

// maxVoters limits the voters. More would slow every commit for little gain in availability.
const maxVoters = 5

// The membership states shown in the list of controllers.
const (
	StateLeader     = "LEADER"
	StateVoter      = "VOTER"
	stateCatchingUp = "CATCHING_UP"
	StateWaiting    = "WAITING"
)

// candidates tracks the controllers without a Raft log that have requested to join the cluster.
type candidates struct {
	mu sync.Mutex
	m  map[string]candidate
}

type candidate struct {
	r  *pb.JoinRequest
	at time.Time
}

// candidateExpiry is how long a join request stays valid.
const candidateExpiry = 15 * time.Second

func (c *candidates) seen(r *pb.JoinRequest, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.m == nil {
		c.m = map[string]candidate{}
	}
	c.m[r.Id] = candidate{r, now}
}

// all returns the unexpired join requests, sorted by controller ID.
func (c *candidates) all(now time.Time) []*pb.JoinRequest {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []*pb.JoinRequest
	for id, x := range c.m {
		if now.Sub(x.at) > candidateExpiry {
			delete(c.m, id)
			continue
		}
		out = append(out, x.r)
	}
	slices.SortFunc(out, func(a, b *pb.JoinRequest) int { return strings.Compare(a.Id, b.Id) })
	return out
}

func (c *candidates) remove(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.m, id)
}

// Run promotes non-voters that have caught up, and updates the leader's own Raft address,
// until ctx is done.
func (v *Voters) Run(ctx context.Context) {
	before := v.Cluster.State().Index
	for v.Cluster.Sleep(ctx, min(time.Second, v.Lease/8)) {
		now := v.Cluster.State().Index
		for _, m := range v.Cluster.Node.Members() {
			if err := v.reconcileMember(ctx, m, before); err != nil && ctx.Err() == nil {
				v.Log.Warn("could not change Raft membership", "controller", m.ID, "err", err)
			}
		}
		before = now
	}
}

// reconcileMember promotes a non-voter to voter once it has applied the log up to index. If m is
// the leader itself, it updates the leader's Raft address if that has changed.
func (v *Voters) reconcileMember(ctx context.Context, m member, index uint64) error {
	addr := m.Address
	switch {
	case m.ID == v.ID:
		if addr == v.AdvertiseRaft {
			return nil
		}
		addr = v.AdvertiseRaft
	case m.Voter:
		return nil
	default:
		if o := v.Liveness.Leases.All()[m.ID]; !o.Alive || o.Heartbeat.GetAppliedIndex() < index {
			return nil
		}
	}
	if _, err := v.Cluster.Node.AddVoter(ctx, m.ID, addr); err != nil {
		return err
	}
	v.Log.Info("controller promoted to voter", "controller", m.ID, "address", addr, "voters", len(v.Cluster.Node.Voters()))
	return nil
}

// Controllers lists or changes the membership through the leader, retrying across leader changes.
func (v *Voters) Controllers(ctx context.Context, r *pb.ControllersRequest) (*pb.ControllersResponse, error) {
	if _, has := ctx.Deadline(); !has {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, changeTimeout)
		defer cancel()
	}
	r.ProtocolVersion = api.ProtocolVersion
	backoff := retry.Backoff{Min: proposer.MinBackoff, Max: proposer.MaxBackoff}
	for {
		res, err := v.controllersOnce(ctx, r)
		if err == nil || !proposer.IsRetryable(err) {
			return res, err
		}
		if !v.Cluster.Sleep(ctx, backoff.Next()) {
			return nil, api.Errorf(http.StatusServiceUnavailable, "timed out changing controller membership; retry the request: %v", err)
		}
	}
}

func (v *Voters) controllersOnce(ctx context.Context, r *pb.ControllersRequest) (*pb.ControllersResponse, error) {
	if v.Cluster.IsLeader() {
		return v.Change(ctx, r)
	}
	leader, err := v.Cluster.LeaderClient()
	if err != nil {
		return nil, err
	}
	res, err := leader.Controllers(ctx, r)
	if err != nil {
		return nil, proposer.ForwardError(ctx, err)
	}
	return res, nil
}

// changeTimeout limits a Raft membership change. It is long enough for a new voter to receive the
// whole state.
const changeTimeout = 50 * time.Second

// Change adds a controller, removes a controller, or replaces one with another. It runs on the
// leader. In a replacement, the new controller becomes a voter before the old one is removed, which
// preserves the quorum. The request is validated first, and each step is idempotent.
func (v *Voters) Change(ctx context.Context, r *pb.ControllersRequest) (*pb.ControllersResponse, error) {
	var done []string
	if err := v.checkChange(r); err != nil {
		return nil, err
	}
	if r.Add != "" {
		voter, err := v.addController(ctx, r.Add)
		if err != nil {
			return nil, err
		}
		if !voter {
			if r.Remove != "" {
				return nil, api.Errorf(http.StatusServiceUnavailable,
					"new controller %s has not caught up yet, so controller %s was not removed: retry the request later",
					r.Add, r.Remove)
			}
			return v.listControllers(fmt.Sprintf("controller %s is catching up and will then become a voter", r.Add)), nil
		}
		done = append(done, fmt.Sprintf("controller %s is a voter", r.Add))
	}
	if r.Remove != "" {
		text := "controller %s was removed; its process can be stopped"
		if _, there := v.memberOf(r.Remove); !there {
			text = "controller %s is not a member of the cluster"
		}
		if err := v.removeController(ctx, r.Remove); err != nil {
			return nil, err
		}
		done = append(done, fmt.Sprintf(text, r.Remove))
	}
	return v.listControllers(strings.Join(done, ", ")), nil
}

func (v *Voters) memberOf(id string) (m member, known bool) {
	members := v.Cluster.Node.Members()
	if i := slices.IndexFunc(members, func(m member) bool { return m.ID == id }); i >= 0 {
		return members[i], true
	}
	return m, false
}

// checkChange rejects unknown IDs and changes that would lose the quorum.
func (v *Voters) checkChange(r *pb.ControllersRequest) error {
	voters := v.Cluster.Node.Voters()
	_, added := v.memberOf(r.Add)
	_, there := v.memberOf(r.Remove)
	waits := slices.ContainsFunc(v.candidates.all(v.Now()), func(g *pb.JoinRequest) bool { return g.Id == r.Add })
	switch {
	case r.Add != "" && r.Add == r.Remove:
		return apierr.Conflict("controller %s cannot replace itself: restart it with an empty data directory to replicate the log from its peers", r.Add)
	case r.Add != "" && !added && !waits:
		return apierr.NotFound("cannot add controller %s because it has not asked to join: start it with an empty data directory and --join", r.Add)
	case r.Add != "" && !added && r.Remove == "" && len(voters) >= maxVoters:
		return apierr.Conflict("cannot add a controller: the cluster already has the maximum of %d voters; replace one instead", len(voters))
	case r.Remove == "" || !there && (r.Add == "" || added):
		return nil // nothing to remove, or already removed
	case !there:
		return apierr.NotFound("controller %s is not a member of the cluster", r.Remove)
	}
	if r.Add != "" {
		voters[r.Add] = ""
	}
	delete(voters, r.Remove)
	return v.checkMajority(r.Remove, voters)
}

// checkMajority rejects a removal that leaves no live majority. Only voters that this leader has heard from
// count as alive. The rejection is retryable while a new leader may still hear from the others.
func (v *Voters) checkMajority(gone string, rest map[string]string) error {
	var silent []string
	observed, code := v.Liveness.Leases.All(), http.StatusConflict
	if v.Liveness.Leases.TermAge() <= v.Lease {
		code = http.StatusServiceUnavailable
	}
	for id := range rest {
		if _, member := v.memberOf(id); member && id != v.ID && !observed[id].Alive {
			silent = append(silent, id)
		}
	}
	slices.Sort(silent)
	switch {
	case len(rest) == 0:
		return apierr.Conflict("cannot remove controller %s: it is the only voter", gone)
	case 2*(len(rest)-len(silent)) <= len(rest):
		return api.Errorf(code, "removing controller %s would lose quorum: %s is not responding", gone, strings.Join(silent, ", "))
	}
	return nil
}

// addController adds a controller that has asked to join as a non-voter, and waits until it is
// promoted to voter. It returns false if that has not happened shortly before the deadline of ctx.
func (v *Voters) addController(ctx context.Context, id string) (voter bool, err error) {
	if _, known := v.memberOf(id); !known {
		for _, g := range v.candidates.all(v.Now()) {
			if g.Id == id {
				if _, err := v.Cluster.Node.AddNonvoter(ctx, id, g.RaftAddr); err != nil {
					return false, err
				}
			}
		}
		v.candidates.remove(id)
		v.Log.Info("replicating log to controller", "controller", id)
	}
	wait, cancel := context.WithTimeout(ctx, timeLeft(ctx)*4/5)
	defer cancel()
	for {
		if m, _ := v.memberOf(id); m.Voter {
			return true, nil
		}
		if !v.Cluster.Sleep(wait, 10*time.Millisecond) {
			return false, nil
		}
		if !v.Cluster.IsLeader() {
			return false, raft.ErrNotLeader
		}
	}
}

func timeLeft(ctx context.Context) time.Duration {
	if d, ok := ctx.Deadline(); ok {
		return time.Until(d)
	}
	return changeTimeout
}

// removeController removes a member. A leader that is to be removed transfers leadership, and the
// caller retries on its successor.
func (v *Voters) removeController(ctx context.Context, id string) error {
	if id == v.ID {
		if err := v.Cluster.Node.TransferLeadership(); err != nil {
			return fmt.Errorf("%w: %w", raft.ErrNotLeader, err)
		}
		return raft.ErrNotLeader
	}
	v.removing.Lock()
	defer v.removing.Unlock()
	// Another removal may have completed since the first check.
	if err := v.checkChange(&pb.ControllersRequest{Remove: id}); err != nil {
		return err
	}
	if _, there := v.memberOf(id); there {
		if _, err := v.Cluster.Node.Remove(ctx, id); err != nil {
			return err
		}
		v.Log.Info("controller removed", "controller", id, "voters", len(v.Cluster.Node.Voters()))
	}
	if v.Cluster.State().Instance(id).GetRole() != pb.Role_ROLE_CONTROLLER {
		return nil
	}
	_, err := v.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_RemoveInstance{RemoveInstance: &pb.RemoveInstance{Id: id}}})
	return err
}

// listControllers lists the Raft members and the controllers that are waiting to be added.
func (v *Voters) listControllers(status string) *pb.ControllersResponse {
	res := &pb.ControllersResponse{Status: status}
	st, seen := v.Cluster.State(), v.Liveness.Leases.All()
	for _, m := range v.Cluster.Node.Members() {
		in := st.Instance(m.ID)
		x := &pb.ControllerMember{Id: m.ID, RaftAddr: m.Address, HttpAddr: in.GetHttpAddr(), Build: in.GetBuild(), State: stateCatchingUp,
			Index: seen[m.ID].Heartbeat.GetAppliedIndex(), Alive: seen[m.ID].Alive}
		if m.Voter {
			x.State = StateVoter
		}
		if m.ID == v.ID {
			x.State, x.Index, x.Alive = StateLeader, st.Index, true
		}
		res.Controllers = append(res.Controllers, x)
	}
	for _, g := range v.candidates.all(v.Now()) {
		res.Controllers = append(res.Controllers, &pb.ControllerMember{Id: g.Id, RaftAddr: g.RaftAddr, HttpAddr: g.HttpAddr, State: StateWaiting, Alive: true})
	}
	slices.SortFunc(res.Controllers, func(a, b *pb.ControllerMember) int { return cmp.Compare(a.Id, b.Id) })
	if n := len(v.Cluster.Node.Voters()); n%2 == 0 {
		res.Warnings = append(res.Warnings, fmt.Sprintf(
			"the cluster has %d voters, which is no more fault-tolerant than %d: add or remove a controller to get an odd number", n, n-1))
	}
	return res
}
