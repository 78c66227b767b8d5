package controller

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/raft"
)

type member = raft.Member

// maxVoters is how many voters make sense: more of them make each change slower and
// survive no likelier failure.
const maxVoters = 5

// The states of a controller in lists.
const (
	memberLeader     = "LEADER"
	memberVoter      = "VOTER"
	memberCatchingUp = "CATCHING_UP"
	memberWaiting    = "WAITING"
)

// guests are controllers with an empty disk that want to be added.
type guests struct {
	mu sync.Mutex
	m  map[string]guest
}

type guest struct {
	r  *pb.JoinRequest
	at time.Time
}

// guestExpiry is after how long a guest that is silent is forgotten.
const guestExpiry = 15 * time.Second

func (g *guests) seen(r *pb.JoinRequest, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.m == nil {
		g.m = map[string]guest{}
	}
	g.m[r.Id] = guest{r, now}
}

// all returns those that still wait, by id.
func (g *guests) all(now time.Time) []*pb.JoinRequest {
	g.mu.Lock()
	defer g.mu.Unlock()
	var out []*pb.JoinRequest
	for id, x := range g.m {
		if now.Sub(x.at) > guestExpiry {
			delete(g.m, id)
			continue
		}
		out = append(out, x.r)
	}
	slices.SortFunc(out, func(a, b *pb.JoinRequest) int { return strings.Compare(a.Id, b.Id) })
	return out
}

func (g *guests) forget(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.m, id)
}

// keepMembers gives a vote to members that have caught up, and has the log know
// this controller's address, as long as it leads.
func (c *Controller) keepMembers(ctx context.Context) {
	before := c.State().Index
	for sleep(ctx, ctx, min(time.Second, c.cfg.Lease/8)) {
		now := c.State().Index
		for _, m := range c.node.Members() {
			if err := c.keepMember(ctx, m, before); err != nil && ctx.Err() == nil {
				c.log.Warn("could not change voters", "controller", m.ID, "err", err)
			}
		}
		before = now
	}
}

// keepMember brings one member further; it has caught up when it has the state of
// an index.
func (c *Controller) keepMember(ctx context.Context, m member, index uint64) error {
	addr := m.Address
	switch {
	case m.ID == c.cfg.ID:
		if addr == c.cfg.AdvertiseRaft {
			return nil
		}
		addr = c.cfg.AdvertiseRaft
	case m.Voter:
		return nil
	default:
		if o := c.leases.all()[m.ID]; !o.alive || o.beat.GetAppliedIndex() < index {
			return nil
		}
	}
	if _, err := c.node.AddVoter(ctx, m.ID, addr); err != nil {
		return err
	}
	c.log.Info("controller promoted to voter", "controller", m.ID, "address", addr, "voters", len(c.node.Voters()))
	return nil
}

// Controllers lists the controllers, or changes who votes, by way of the leader.
func (c *Controller) Controllers(ctx context.Context, r *pb.ControllersRequest) (*pb.ControllersResponse, error) {
	if _, has := ctx.Deadline(); !has {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, changeWithin)
		defer cancel()
	}
	r.ProtocolVersion = api.ProtocolVersion
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		res, err := c.controllersOnce(ctx, r)
		if err == nil || !tryAgain(err) {
			return res, err
		}
		if !sleep(ctx, c.ctx, backoff) {
			return nil, api.Errorf(http.StatusServiceUnavailable, "timed out changing controller membership; retry the request: %v", err)
		}
	}
}

func (c *Controller) controllersOnce(ctx context.Context, r *pb.ControllersRequest) (*pb.ControllersResponse, error) {
	if c.leads() {
		return c.changeControllers(ctx, r)
	}
	leader, err := c.leaderClient()
	if err != nil {
		return nil, err
	}
	res, err := leader.Controllers(ctx, r)
	if err != nil {
		return nil, afterForward(ctx, err)
	}
	return res, nil
}

// changeWithin bounds one change: a new voter gets the whole state first.
const changeWithin = 50 * time.Second

// changeControllers adds one controller, removes one, or both: the new one votes
// before the old one goes, so that a majority is there all the time. All that can be
// refused is refused before anything is changed, and each step may be repeated.
func (c *Controller) changeControllers(ctx context.Context, r *pb.ControllersRequest) (*pb.ControllersResponse, error) {
	var done []string
	if err := c.checkChange(r); err != nil {
		return nil, err
	}
	if r.Add != "" {
		voter, err := c.addController(ctx, r.Add)
		if err != nil {
			return nil, err
		}
		if !voter {
			if r.Remove != "" {
				return nil, api.Errorf(http.StatusServiceUnavailable, "new controller %s has not caught up yet, so controller %s was not removed: retry the request later", r.Add, r.Remove)
			}
			return c.listControllers(fmt.Sprintf("controller %s is catching up and will then become a voter", r.Add)), nil
		}
		done = append(done, fmt.Sprintf("controller %s is a voter", r.Add))
	}
	if r.Remove != "" {
		text := "controller %s was removed; its process can be stopped"
		if _, there := c.memberOf(r.Remove); !there {
			text = "controller %s is not a member of the cluster"
		}
		if err := c.removeController(ctx, r.Remove); err != nil {
			return nil, err
		}
		done = append(done, fmt.Sprintf(text, r.Remove))
	}
	return c.listControllers(strings.Join(done, ", ")), nil
}

func (c *Controller) memberOf(id string) (m member, known bool) {
	members := c.node.Members()
	if i := slices.IndexFunc(members, func(m member) bool { return m.ID == id }); i >= 0 {
		return members[i], true
	}
	return m, false
}

// checkChange refuses what would leave the cluster without a majority, and names
// that nobody has.
func (c *Controller) checkChange(r *pb.ControllersRequest) error {
	voters := c.node.Voters()
	_, added := c.memberOf(r.Add)
	_, there := c.memberOf(r.Remove)
	waits := slices.ContainsFunc(c.guests.all(c.cfg.Now()), func(g *pb.JoinRequest) bool { return g.Id == r.Add })
	switch {
	case r.Add != "" && r.Add == r.Remove:
		return conflict("controller %s cannot replace itself: restart it with an empty data directory to replicate the log from its peers", r.Add)
	case r.Add != "" && !added && !waits:
		return notFound("cannot add controller %s because it has not asked to join: start it with an empty data directory and --join", r.Add)
	case r.Add != "" && !added && r.Remove == "" && len(voters) >= maxVoters:
		return conflict("cannot add a controller: the cluster already has the maximum of %d voters; replace one instead", len(voters))
	case r.Remove == "" || !there && (r.Add == "" || added):
		return nil // it is gone: asking twice is asking once
	case !there:
		return notFound("controller %s is not a member of the cluster", r.Remove)
	}
	if r.Add != "" {
		voters[r.Add] = ""
	}
	delete(voters, r.Remove)
	return c.checkMajority(r.Remove, voters)
}

// checkMajority refuses a removal after which the rest could not decide anything.
func (c *Controller) checkMajority(gone string, rest map[string]string) error {
	var silent []string
	for id := range rest {
		if _, member := c.memberOf(id); member && id != c.cfg.ID && c.leases.silent(id) > c.cfg.Lease {
			silent = append(silent, id)
		}
	}
	slices.Sort(silent)
	switch {
	case len(rest) == 0:
		return conflict("cannot remove controller %s: it is the only voter", gone)
	case 2*(len(rest)-len(silent)) <= len(rest):
		return conflict("removing controller %s would lose quorum: %s is not responding", gone, strings.Join(silent, ", "))
	}
	return nil
}

// addController takes in a guest and waits until it votes; false means that it
// takes longer than ctx has time.
func (c *Controller) addController(ctx context.Context, id string) (voter bool, err error) {
	if _, known := c.memberOf(id); !known {
		for _, g := range c.guests.all(c.cfg.Now()) {
			if g.Id == id {
				if _, err := c.node.AddNonvoter(ctx, id, g.RaftAddr); err != nil {
					return false, err
				}
			}
		}
		c.guests.forget(id)
		c.log.Info("replicating log to controller", "controller", id)
	}
	wait, cancel := context.WithTimeout(ctx, timeLeft(ctx)*4/5)
	defer cancel()
	for {
		if m, _ := c.memberOf(id); m.Voter {
			return true, nil
		}
		if !sleep(wait, c.ctx, currentPause) {
			return false, nil
		}
		if !c.leads() {
			return false, raft.ErrNotLeader
		}
	}
}

func timeLeft(ctx context.Context) time.Duration {
	if d, ok := ctx.Deadline(); ok {
		return time.Until(d)
	}
	return changeWithin
}

// removeController takes out a member. The leader hands over before that, and the
// next one does it.
func (c *Controller) removeController(ctx context.Context, id string) error {
	if id == c.cfg.ID {
		if err := c.node.StepAside(); err != nil {
			return fmt.Errorf("%w: %w", raft.ErrNotLeader, err)
		}
		return raft.ErrNotLeader
	}
	c.removing.Lock()
	defer c.removing.Unlock()
	// Others may have gone since the request was checked.
	if err := c.checkChange(&pb.ControllersRequest{Remove: id}); err != nil {
		return err
	}
	if _, there := c.memberOf(id); there {
		if _, err := c.node.Remove(ctx, id); err != nil {
			return err
		}
		c.log.Info("controller removed", "controller", id, "voters", len(c.node.Voters()))
	}
	if c.State().Instance(id).GetRole() != pb.Role_ROLE_CONTROLLER {
		return nil
	}
	_, err := c.propose(ctx, &pb.Command{Body: &pb.Command_RemoveInstance{RemoveInstance: &pb.RemoveInstance{Id: id}}})
	return err
}

// listControllers describes the members and those that want to be.
func (c *Controller) listControllers(status string) *pb.ControllersResponse {
	res := &pb.ControllersResponse{Status: status}
	st, seen := c.State(), c.leases.all()
	for _, m := range c.node.Members() {
		in := st.Instance(m.ID)
		x := &pb.ControllerMember{Id: m.ID, RaftAddr: m.Address, HttpAddr: in.GetHttpAddr(), Build: in.GetBuild(), State: memberCatchingUp,
			Index: seen[m.ID].beat.GetAppliedIndex(), Alive: seen[m.ID].alive}
		if m.Voter {
			x.State = memberVoter
		}
		if m.ID == c.cfg.ID {
			x.State, x.Index, x.Alive = memberLeader, st.Index, true
		}
		res.Controllers = append(res.Controllers, x)
	}
	for _, g := range c.guests.all(c.cfg.Now()) {
		res.Controllers = append(res.Controllers, &pb.ControllerMember{Id: g.Id, RaftAddr: g.RaftAddr, HttpAddr: g.HttpAddr, State: memberWaiting, Alive: true})
	}
	slices.SortFunc(res.Controllers, func(a, b *pb.ControllerMember) int { return cmp.Compare(a.Id, b.Id) })
	if n := len(c.node.Voters()); n%2 == 0 {
		res.Warnings = append(res.Warnings, fmt.Sprintf("the cluster has %d voters but tolerates only as many failures as a cluster of %d: add or remove one to get an odd number", n, n-1))
	}
	return res
}
