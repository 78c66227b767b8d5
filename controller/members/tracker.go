package members

import (
	"context"
	"iter"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// Config holds the dependencies of Tracker. Options are documented in controller.Config.
type Config struct {
	Cluster *proposer.Proposer

	Log          *slog.Logger
	Lease        time.Duration
	DeepStoreURI string
	ForgetAfter  time.Duration
	Now          func() time.Time
	// ArchivedIndex returns, on the leader, the last log entry that is archived.
	ArchivedIndex func() uint64
}

// Tracker receives heartbeats and reports which instances are alive.
// It is safe for concurrent use.
type Tracker struct {
	Config
	// Leases holds the last heartbeat of each instance. It is meaningful only on the leader,
	// because followers forward heartbeats.
	Leases     *Leases
	dataDirs   dataDirs
	superseded supersededRows
}

// NewTracker returns a Tracker for cfg. It starts no goroutines.
func NewTracker(cfg Config) *Tracker {
	return &Tracker{Config: cfg, Leases: newLeases(cfg.Lease, cfg.Now)}
}

// CountPeerBrokers returns the number of live brokers that share a tenant with the given broker,
// including that broker. Table query quotas are divided among them. It returns 0 if id is not a
// broker.
func (t *Tracker) CountPeerBrokers(id string) (n uint32) {
	st := t.Cluster.State()
	self := st.Instance(id)
	if self.GetRole() != pb.Role_ROLE_BROKER {
		return 0
	}
	own := assign.Tenants(self)
	for inst := range st.Instances() {
		beside := slices.ContainsFunc(assign.Tenants(inst), func(tenant string) bool { return slices.Contains(own, tenant) })
		if inst.Role == pb.Role_ROLE_BROKER && (inst == self || beside) && t.Leases.Alive(inst.Id) {
			n++
		}
	}
	return n
}

// Status returns the latest heartbeats, without their segment reports. A follower forwards the call.
func (t *Tracker) Status(ctx context.Context) (*pb.StatusResponse, error) {
	return t.SelectedStatus(ctx, nil)
}

// SelectedStatus is like Status. If only is not nil, it reduces the heartbeats as pb.StatusRequest describes.
func (t *Tracker) SelectedStatus(ctx context.Context, only *pb.ReportSelection) (*pb.StatusResponse, error) {
	if !t.Cluster.IsLeader() {
		leader, err := t.Cluster.LeaderClient()
		if err != nil {
			return nil, api.Errorf(http.StatusServiceUnavailable, "%v", err)
		}
		res, err := leader.Status(proposer.Forwarded(ctx), &pb.StatusRequest{Only: only})
		return res, api.FromStatus(err)
	}
	res := &pb.StatusResponse{Index: t.Cluster.State().Index,
		LeaseMillis: t.Lease.Milliseconds(), LeadingMillis: t.Leases.TermAge().Milliseconds(), ArchivedIndex: t.ArchivedIndex()}
	observed := t.Leases.All()
	for id, o := range observed {
		heartbeat := o.Heartbeat
		if heartbeat == nil {
			heartbeat = &pb.HeartbeatRequest{InstanceId: id}
		}
		res.Heartbeats = append(res.Heartbeats, heartbeat)
		res.HeartbeatAgeMillis = append(res.HeartbeatAgeMillis, o.Age.Milliseconds())
	}
	if only != nil {
		selectReports(res.Heartbeats, observed, only)
	}
	if only.GetSupersededRows() {
		res.SupersededRows = t.superseded.totals(t.Cluster.State(), observed)
	}
	return res, nil
}

// Observe returns the leader's view of every instance, by ID. On a follower it makes an RPC to the
// leader; if the RPC fails, all instances are reported as not alive.
func (t *Tracker) Observe(ctx context.Context) map[string]Observation {
	return t.ObserveSegments(ctx, func(func(*pb.Segment) bool) {})
}

// ObserveSegments is like Observe, and includes what the replicas of segs report on them. Only a follower
// iterates over segs.
func (t *Tracker) ObserveSegments(ctx context.Context, segs iter.Seq[*pb.Segment]) map[string]Observation {
	var out map[string]Observation
	var leading time.Duration
	lease := t.Lease
	if t.Cluster.IsLeader() {
		out, leading = t.Leases.All(), t.Leases.TermAge()
	} else if res, err := t.Status(ctx); err == nil {
		leading, lease = millis(res.LeadingMillis), millis(res.LeaseMillis)
		out = make(map[string]Observation, len(res.Heartbeats))
		for i, h := range res.Heartbeats {
			out[h.InstanceId] = NewObservation(h, true, millis(res.HeartbeatAgeMillis[i]), lease)
		}
		if err := t.fetchReports(ctx, segs, out); err != nil {
			clear(out)
		}
	} else {
		out = map[string]Observation{}
	}
	for in := range t.Cluster.State().Instances() {
		if _, heard := out[in.Id]; !heard {
			out[in.Id] = NewObservation(nil, false, leading, lease)
		}
	}
	return out
}

// reportsPerRequest bounds the size of a request for segment reports, and of its response.
const reportsPerRequest = 10_000

// fetchReports adds the leader's reports on the replicas of segs to observed.
func (t *Tracker) fetchReports(ctx context.Context, segs iter.Seq[*pb.Segment], observed map[string]Observation) error {
	var replicas []*pb.ReportSelection_Replica
	for seg := range segs {
		for _, id := range seg.Replicas {
			replicas = append(replicas, &pb.ReportSelection_Replica{InstanceId: id, Segment: seg.Name})
		}
	}
	for page := range slices.Chunk(replicas, reportsPerRequest) {
		res, err := t.SelectedStatus(ctx, &pb.ReportSelection{Replicas: page})
		if err != nil {
			return err
		}
		for _, h := range res.Heartbeats {
			if o, ok := observed[h.InstanceId]; ok {
				observed[h.InstanceId] = o.WithReports(h.Segments)
			}
		}
	}
	return nil
}

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// Heartbeat records a heartbeat. A follower forwards it to the leader.
func (t *Tracker) Heartbeat(ctx context.Context, r *pb.HeartbeatRequest) (*pb.HeartbeatResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	if t.Cluster.Node == nil || !t.Cluster.Node.IsLeader() {
		leader, err := t.Cluster.LeaderClient()
		if err != nil {
			return nil, api.Errorf(http.StatusServiceUnavailable, "%v", err)
		}
		res, err := leader.Heartbeat(proposer.Forwarded(ctx), r)
		return res, api.FromStatus(err)
	}
	if err := t.dataDirs.claim(r, t.Now()); err != nil {
		return nil, err
	}
	if err := t.removeIfReplaced(ctx, r); err != nil {
		return nil, err
	}
	return t.recordHeartbeat(r), nil
}

func (t *Tracker) recordHeartbeat(r *pb.HeartbeatRequest) *pb.HeartbeatResponse {
	known := t.Cluster.State().Instance(r.InstanceId) != nil
	res := &pb.HeartbeatResponse{
		UnknownInstance: !known, Brokers: t.CountPeerBrokers(r.InstanceId), DeepStore: t.DeepStoreURI,
	}
	if known {
		res.Acknowledged, res.SuspectObjects = t.Leases.record(r), t.Leases.takeSuspects(r.InstanceId)
	}
	return res
}

// StreamTimeout limits the total time spent asking servers about a stream, including retries on
// other servers.
const StreamTimeout = 10 * time.Second

// hedgeDelay is how long TryServers waits for a server before it also asks the next one.
const hedgeDelay = 2 * time.Second

// TryServers calls ask on one live server after another, and returns the first result without an error. Calls
// overlap if a server is slow, so that one that hangs does not use up the deadline of ctx.
func TryServers[T any](ctx context.Context, t *Tracker, ask func(context.Context, pb.ServerClient) (*T, error)) (*T, error) {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		res *T
		err error
	}
	addrs := t.liveServerAddrs(ctx)
	answers := make(chan answer, len(addrs))
	last := answer{err: api.Errorf(http.StatusServiceUnavailable, "no server is available")}
	for running := 0; last.err != nil && running+len(addrs) > 0; {
		var hedge <-chan time.Time
		if len(addrs) > 0 {
			addr := addrs[0]
			addrs, running, hedge = addrs[1:], running+1, time.After(hedgeDelay)
			var res *T
			safego.Go(&calls, func() error {
				conn, err := t.Cluster.Peers.Conn(addr)
				if err == nil {
					res, err = ask(ctx, pb.NewServerClient(conn))
				}
				return api.FromStatus(err)
			}, func(err error) { answers <- answer{res, err} })
		}
		select {
		case last = <-answers:
			running--
		case <-hedge:
		}
	}
	return last.res, last.err
}

// liveServerAddrs returns the gRPC addresses of the live servers.
func (t *Tracker) liveServerAddrs(ctx context.Context) (addrs []string) {
	observed := t.Observe(ctx)
	for in := range t.Cluster.State().Instances() {
		if in.Role == pb.Role_ROLE_SERVER && in.GrpcAddr != "" && observed[in.Id].Alive {
			addrs = append(addrs, in.GrpcAddr)
		}
	}
	return addrs
}
