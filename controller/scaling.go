package controller

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/scale"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// scalingPeriod is the interval between scaling recommendations.
const scalingPeriod = 15 * time.Second

// scaling holds the latest recommendation and its history. It is soft state, so a new leader
// recommends no scale-down until it has observed the load for a while.
type scaling struct {
	mu      sync.Mutex // guards the fields below
	history *scale.History
	advice  scaleAdvice
}

// scaleAdvice is the response to GET /v1/scale.
type scaleAdvice struct {
	AsOf   time.Time      `json:"asOf"`
	Groups []scale.Advice `json:"groups"`
}

func (h *placementapiService) scaleRoutes() []route {
	return []route{{
		method: "GET", path: "/v1/scale", summary: "Get the recommended replica count for each role and tenant, with the reason",
		params: [][2]string{{"role", "filter by role: broker, server or minion"}, {"tenant", "filter by tenant"}}, out: scaleAdvice{}, handle: h.getScale,
	}}
}

func (h *placementapiService) getScale(r *http.Request) (any, error) {
	res, err := h.Advisor.Scale(r.Context())
	if err != nil {
		return nil, err
	}
	var all scaleAdvice
	if err := json.Unmarshal(res.Advice, &all); err != nil {
		return nil, err
	}
	role, tenant := r.URL.Query().Get("role"), r.URL.Query().Get("tenant")
	out := scaleAdvice{AsOf: all.AsOf, Groups: []scale.Advice{}}
	for _, a := range all.Groups {
		if (role == "" || strings.EqualFold(role, a.Role)) && (tenant == "" || tenant == a.Tenant) {
			out.Groups = append(out.Groups, a)
		}
	}
	if len(out.Groups) == 0 && role+tenant != "" {
		return nil, notFound("no scaling group has role %q and tenant %q", role, tenant)
	}
	return out, nil
}

// Scale returns the leader's advice.
func (adv *advisorService) Scale(ctx context.Context) (*pb.ScaleResponse, error) {
	if !adv.Cluster.leads() {
		leader, err := adv.Cluster.leaderClient()
		if err != nil {
			return nil, api.Errorf(http.StatusServiceUnavailable, "%v", err)
		}
		res, err := leader.Scale(forwarded(ctx), &pb.ScaleRequest{ProtocolVersion: api.ProtocolVersion})
		return res, api.FromStatus(err)
	}
	s := &adv.scaling
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.advice.AsOf.IsZero() {
		return nil, api.Errorf(http.StatusServiceUnavailable, "the leader was just elected and has not measured the load yet")
	}
	raw, err := json.Marshal(s.advice)
	return &pb.ScaleResponse{Advice: raw}, err
}

// Scale implements pb.ControllerServer.
func (g *grpcService) Scale(ctx context.Context, r *pb.ScaleRequest) (*pb.ScaleResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, api.ToStatus(err)
	}
	if wasForwarded(ctx) && !g.c.cluster.leads() {
		return nil, api.ToStatus(errNotLeader())
	}
	res, err := g.c.advisor.Scale(ctx)
	return res, api.ToStatus(err)
}

// keepScaling updates the recommendation until ctx is done. It runs on the leader.
func (adv *advisorService) keepScaling(ctx context.Context) {
	adv.scaling.mu.Lock()
	adv.scaling.history, adv.scaling.advice = &scale.History{}, scaleAdvice{}
	adv.scaling.mu.Unlock()
	// Wait one lease first. Before all instances have reported, the cluster looks too small.
	for wait := adv.Lease; adv.Cluster.sleep(ctx, wait); wait = scalingPeriod {
		adv.lookAtLoad(adv.Cluster.State(), adv.Liveness.leases.all())
	}
}

func (adv *advisorService) lookAtLoad(st *state.State, observed map[string]observation) {
	now, settings := adv.Now(), map[string]string{}
	for k, v := range st.Settings() {
		settings[k] = v
	}
	schedules := scale.Schedules(settings)
	s := &adv.scaling
	s.mu.Lock()
	defer s.mu.Unlock()
	advice := scaleAdvice{AsOf: now.UTC()}
	for _, g := range scaleGroups(st, observed) {
		policy := scale.PolicyOf(settings, g.Role, g.Tenant)
		g.Growth = s.history.Growth(g, now)
		a := scale.Advise(g, policy, schedules, now)
		s.history.Hold(g, &a, policy, now)
		advice.Groups = append(advice.Groups, a)
	}
	s.advice = advice
}

// groupIndex finds the group of a role and tenant.
type groupIndex struct {
	at     map[[2]string]int
	groups []scale.Group
}

func (x *groupIndex) of(role, tenant string) *scale.Group {
	if tenant == "" {
		tenant = schema.DefaultTenant
	}
	k := [2]string{role, tenant}
	i, ok := x.at[k]
	if !ok {
		i = len(x.groups)
		x.at[k] = i
		x.groups = append(x.groups, scale.Group{Role: role, Tenant: tenant})
	}
	return &x.groups[i]
}

// scaleGroups aggregates observations by role and tenant. It includes tenants that have tables but
// no instances yet.
func scaleGroups(st *state.State, observed map[string]observation) []scale.Group {
	x := &groupIndex{at: map[[2]string]int{}}
	tenants := map[uint32]string{}
	for tab := range st.Tables() {
		cfg, _, _, _, err := schema.ParsePinotTable(tab.ConfigJson)
		if err != nil {
			continue
		}
		tenants[tab.Id] = cfg.ServerTenant
		x.of(scale.Broker, cfg.BrokerTenant)
		g := x.of(scale.Server, cfg.ServerTenant)
		g.Replication = max(g.Replication, cfg.Replication)
	}
	for in := range st.Instances() {
		role := roleName(in.Role)
		if in.Role == pb.Role_ROLE_CONTROLLER {
			continue
		}
		o := observed[in.Id]
		for _, tenant := range assign.Tenants(in) {
			if g := x.of(role, tenant); o.alive && !o.beat.GetDraining() {
				g.Instances = append(g.Instances, usageOf(o.beat))
			}
		}
		for _, consumer := range o.beat.GetConsumers() {
			g := x.of(scale.Server, tenants[consumer.TableId])
			g.Consuming++
			// More servers do not reduce the lag of a partition that is paused or stopped.
			if consumer.State == "CONSUMING" || consumer.State == "CATCHING_UP" {
				g.Lag = max(g.Lag, time.Duration(consumer.LagMillis)*time.Millisecond)
			}
		}
	}
	return x.groups
}

func usageOf(beat *pb.HeartbeatRequest) scale.Instance {
	u := beat.GetUsage()
	if u == nil {
		return scale.Instance{CPU: -1, Queue: -1}
	}
	in := scale.Instance{CPU: u.Cpu, Queue: u.Queue, DiskUsed: u.DiskUsed, DiskTotal: u.DiskTotal}
	if u.SegmentBytes != nil {
		in.DiskOther = u.DiskUsed - min(u.GetSegmentBytes(), u.DiskUsed)
	}
	return in
}

// desired exports the recommendation on the leader.
type desired struct{ adv *advisorService }

var desiredDesc = prometheus.NewDesc("alluvium_controller_desired_replicas",
	"Recommended number of replicas for a role and tenant, as computed by the leader.", []string{"role", "tenant"}, nil)

// Describe implements prometheus.Collector.
func (desired) Describe(out chan<- *prometheus.Desc) { out <- desiredDesc }

// Collect implements prometheus.Collector.
func (d desired) Collect(out chan<- prometheus.Metric) {
	if !d.adv.Cluster.leads() {
		return
	}
	s := &d.adv.scaling
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.advice.Groups {
		out <- prometheus.MustNewConstMetric(desiredDesc, prometheus.GaugeValue, float64(a.Desired), strings.ToLower(a.Role), a.Tenant)
	}
}

// scaleCollector returns the collector of the recommended replica counts.
func (adv *advisorService) scaleCollector() prometheus.Collector { return desired{adv} }
