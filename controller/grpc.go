package controller

import (
	"context"
	"net/http"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// forwardedKey is the gRPC metadata key that prevents forwarding loops between controllers.
const forwardedKey = "alluvium-forwarded"

func forwarded(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, forwardedKey, "1")
}

func wasForwarded(ctx context.Context) bool {
	md, _ := metadata.FromIncomingContext(ctx)
	return len(md.Get(forwardedKey)) > 0
}

// RegisterGRPC adds the controller's service to a gRPC server, which must have
// been made with api.ServerOptions.
func (c *Controller) RegisterGRPC(s *grpc.Server) {
	pb.RegisterControllerServer(s, &grpcService{c: c})
}

// grpcService adapts a Controller to gRPC.
type grpcService struct {
	pb.UnimplementedControllerServer
	c *Controller
}

// Register implements pb.ControllerServer.
func (g *grpcService) Register(ctx context.Context, r *pb.RegisterRequest) (*pb.RegisterResponse, error) {
	res, err := g.c.Register(ctx, r)
	return res, api.ToStatus(err)
}

// Heartbeat implements pb.ControllerServer.
func (g *grpcService) Heartbeat(ctx context.Context, r *pb.HeartbeatRequest) (*pb.HeartbeatResponse, error) {
	if wasForwarded(ctx) && !g.c.cluster.leads() {
		return nil, api.ToStatus(errNotLeader())
	}
	res, err := g.c.Heartbeat(ctx, r)
	return res, api.ToStatus(err)
}

// Watch implements pb.ControllerServer.
func (g *grpcService) Watch(r *pb.WatchRequest, s grpc.ServerStreamingServer[pb.WatchEvent]) error {
	ctx, cancel := context.WithCancel(s.Context())
	defer cancel()
	defer context.AfterFunc(g.c.ctx, cancel)()
	err := g.c.Watch(ctx, r, s.Send)
	if g.c.ctx.Err() != nil {
		err = api.Errorf(http.StatusServiceUnavailable, "the controller is shutting down")
	}
	return api.ToStatus(err)
}

// ProposePartitions implements pb.ControllerServer.
func (g *grpcService) ProposePartitions(ctx context.Context, r *pb.ProposePartitionsRequest) (*pb.ApplyResponse, error) {
	res, err := g.c.ProposePartitions(ctx, r)
	return res, api.ToStatus(err)
}

// EndSegment implements pb.ControllerServer.
func (g *grpcService) EndSegment(ctx context.Context, r *pb.EndSegmentRequest) (*pb.EndSegmentResponse, error) {
	res, err := g.c.EndSegment(ctx, r)
	return res, api.ToStatus(err)
}

// PublishSegment implements pb.ControllerServer.
func (g *grpcService) PublishSegment(ctx context.Context, r *pb.PublishSegmentRequest) (*pb.SegmentResponse, error) {
	res, err := g.c.PublishSegment(ctx, r)
	return res, api.ToStatus(err)
}

// DurableSegment implements pb.ControllerServer.
func (g *grpcService) DurableSegment(ctx context.Context, r *pb.DurableSegmentRequest) (*pb.SegmentResponse, error) {
	res, err := g.c.DurableSegment(ctx, r)
	return res, api.ToStatus(err)
}

// StopPartition implements pb.ControllerServer.
func (g *grpcService) StopPartition(ctx context.Context, r *pb.StopPartitionRequest) (*pb.ApplyResponse, error) {
	res, err := g.c.StopPartition(ctx, r)
	return res, api.ToStatus(err)
}

// ServeSegments implements pb.ControllerServer.
func (g *grpcService) ServeSegments(ctx context.Context, r *pb.ServeSegmentsRequest) (*pb.ApplyResponse, error) {
	res, err := g.c.ServeSegments(ctx, r)
	return res, api.ToStatus(err)
}

// Define implements pb.ControllerServer.
func (g *grpcService) Define(ctx context.Context, r *pb.DefineRequest) (*pb.DefineResponse, error) {
	res, err := g.c.Define(ctx, r)
	return res, api.ToStatus(err)
}

// ReadCommits implements pb.ControllerServer.
func (g *grpcService) ReadCommits(ctx context.Context, r *pb.CommitRecordsRequest) (*pb.CommitRecords, error) {
	res, err := g.c.ReadCommits(ctx, r)
	return res, api.ToStatus(err)
}

// PurgeSegments implements pb.ControllerServer.
func (g *grpcService) PurgeSegments(ctx context.Context, r *pb.PurgeSegmentsRequest) (*pb.ApplyResponse, error) {
	res, err := g.c.PurgeSegments(ctx, r)
	return res, api.ToStatus(err)
}

// Propose implements pb.ControllerServer.
func (g *grpcService) Propose(ctx context.Context, r *pb.ApplyRequest) (*pb.ApplyResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, api.ToStatus(err)
	}
	cmd := &pb.Command{}
	if err := proto.Unmarshal(r.GetCommand(), cmd); err != nil {
		return nil, api.ToStatus(api.Errorf(http.StatusBadRequest, "could not decode command: %v", err))
	}
	res, err := g.c.Propose(ctx, cmd)
	return res, api.ToStatus(err)
}

// Apply implements pb.ControllerServer: a command that another controller
// passes to the leader.
func (g *grpcService) Apply(ctx context.Context, r *pb.ApplyRequest) (*pb.ApplyResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, api.ToStatus(err)
	}
	if !g.c.cluster.leads() {
		return nil, api.ToStatus(errNotLeader())
	}
	cmd := &pb.Command{}
	if err := proto.Unmarshal(r.GetCommand(), cmd); err != nil {
		return nil, api.ToStatus(api.Errorf(http.StatusBadRequest, "could not decode command: %v", err))
	}
	res, err := g.c.cluster.applyHere(ctx, cmd)
	if err != nil && tryAgain(err) {
		err = api.Errorf(http.StatusServiceUnavailable, "%v", err)
	}
	g.c.cluster.node.Spread(res.GetIndex()) // the forwarding controller waits for this index
	return res, api.ToStatus(err)
}

// Join implements pb.ControllerServer.
func (g *grpcService) Join(ctx context.Context, r *pb.JoinRequest) (*pb.JoinResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, api.ToStatus(err)
	}
	res, err := g.c.members.join(ctx, r, wasForwarded(ctx))
	return res, api.ToStatus(err)
}

// Controllers implements pb.ControllerServer.
func (g *grpcService) Controllers(ctx context.Context, r *pb.ControllersRequest) (*pb.ControllersResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, api.ToStatus(err)
	}
	if !g.c.cluster.leads() {
		return nil, api.ToStatus(errNotLeader())
	}
	res, err := g.c.members.changeControllers(ctx, r)
	if err != nil && tryAgain(err) {
		err = api.Errorf(http.StatusServiceUnavailable, "%v", err)
	}
	return res, api.ToStatus(err)
}

// Status implements pb.ControllerServer.
func (g *grpcService) Status(ctx context.Context, r *pb.StatusRequest) (*pb.StatusResponse, error) {
	if wasForwarded(ctx) && !g.c.cluster.leads() {
		return nil, api.ToStatus(errNotLeader())
	}
	if r.GetLatest() {
		index, err := g.c.LatestIndex(ctx)
		if err != nil {
			return nil, api.ToStatus(api.Errorf(http.StatusServiceUnavailable, "%v", err))
		}
		if wasForwarded(ctx) {
			g.c.cluster.node.Spread(index)
		}
		return &pb.StatusResponse{Index: index}, nil
	}
	res, err := g.c.Status(ctx)
	return res, api.ToStatus(err)
}

func errNotLeader() error {
	return api.Errorf(http.StatusServiceUnavailable, "this controller is not the leader")
}

func (p *clusterService) leads() bool { return p.node != nil && p.node.IsLeader() }

// Status returns the leader's identity and the latest heartbeats. A follower forwards the call.
func (t *livenessService) Status(ctx context.Context) (*pb.StatusResponse, error) {
	if !t.Cluster.leads() {
		leader, err := t.Cluster.leaderClient()
		if err != nil {
			return nil, api.Errorf(http.StatusServiceUnavailable, "%v", err)
		}
		res, err := leader.Status(forwarded(ctx), &pb.StatusRequest{})
		return res, api.FromStatus(err)
	}
	res := &pb.StatusResponse{LeaderId: t.ID, LeaderGrpc: t.AdvertiseGRPC, Index: t.Cluster.State().Index,
		LeaseMillis: t.Lease.Milliseconds(), LeadingMillis: t.leases.leading().Milliseconds()}
	for id, o := range t.leases.all() {
		beat := o.beat
		if beat == nil {
			beat = &pb.HeartbeatRequest{InstanceId: id}
		}
		res.Heartbeats = append(res.Heartbeats, beat)
		res.HeartbeatAgeMillis = append(res.HeartbeatAgeMillis, o.age.Milliseconds())
	}
	return res, nil
}

// observed returns the leader's view of every instance, by ID. On a follower it costs an RPC; if
// that fails, no instance is alive.
func (t *livenessService) observed(ctx context.Context) map[string]observation {
	var out map[string]observation
	var leading time.Duration
	lease := t.Lease
	if t.Cluster.leads() {
		out, leading = t.leases.all(), t.leases.leading()
	} else if res, err := t.Status(ctx); err == nil {
		leading, lease = millis(res.LeadingMillis), millis(res.LeaseMillis)
		out = make(map[string]observation, len(res.Heartbeats))
		for i, h := range res.Heartbeats {
			out[h.InstanceId] = observe(h, true, millis(res.HeartbeatAgeMillis[i]), lease)
		}
	} else {
		out = map[string]observation{}
	}
	for in := range t.Cluster.State().Instances() {
		if _, heard := out[in.Id]; !heard {
			out[in.Id] = observe(nil, false, leading, lease)
		}
	}
	return out
}
