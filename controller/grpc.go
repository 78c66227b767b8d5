package controller

import (
	"context"
	"net/http"
	"slices"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/proposer"
)

// RegisterGRPC adds the controller's service to a gRPC server, which must have
// been made with api.ServerOptions.
func (c *Controller) RegisterGRPC(s *grpc.Server) {
	service, admitted := pb.Controller_ServiceDesc, semaphore.NewWeighted(admittedBytes)
	service.Methods = slices.Clone(service.Methods)
	for i, m := range service.Methods {
		service.Methods[i].Handler = admitCommands(admitted, m.Handler)
	}
	s.RegisterService(&service, &grpcService{c: c})
}

// grpcService adapts a Controller to gRPC.
type grpcService struct {
	pb.UnimplementedControllerServer
	c *Controller
}

// maxBacklog is the number of unapplied log entries beyond which a follower sends its clients elsewhere.
const maxBacklog = 1000

// checkBacklog fails on a follower that is far behind, such as one that replays its log after a restart. A call that
// waits for the local state would use up its timeout there, although the client has other controllers to try.
func (g *grpcService) checkBacklog() error {
	if node := g.c.cluster.Node; node != nil && !node.IsLeader() && node.Backlog() > maxBacklog {
		return api.ToStatus(api.Errorf(http.StatusServiceUnavailable, "this controller is still applying the Raft log"))
	}
	return nil
}

// serveChange serves a request that proposes a command, and therefore waits until this controller has applied it.
func serveChange[Req, Res any](ctx context.Context, g *grpcService, handle func(context.Context, Req) (*Res, error), r Req) (*Res, error) {
	if err := g.checkBacklog(); err != nil {
		return nil, err
	}
	res, err := handle(ctx, r)
	return res, api.ToStatus(err)
}

// Register implements pb.ControllerServer.
func (g *grpcService) Register(ctx context.Context, r *pb.RegisterRequest) (*pb.RegisterResponse, error) {
	res, err := g.c.Register(ctx, r)
	return res, api.ToStatus(err)
}

// Heartbeat implements pb.ControllerServer.
func (g *grpcService) Heartbeat(ctx context.Context, r *pb.HeartbeatRequest) (*pb.HeartbeatResponse, error) {
	if proposer.WasForwarded(ctx) && !g.c.cluster.IsLeader() {
		return nil, api.ToStatus(apierr.NotLeader())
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
	return serveChange(ctx, g, g.c.ProposePartitions, r)
}

// EndSegment implements pb.ControllerServer.
func (g *grpcService) EndSegment(ctx context.Context, r *pb.EndSegmentRequest) (*pb.EndSegmentResponse, error) {
	return serveChange(ctx, g, g.c.EndSegment, r)
}

// PublishSegment implements pb.ControllerServer.
func (g *grpcService) PublishSegment(ctx context.Context, r *pb.PublishSegmentRequest) (*pb.SegmentResponse, error) {
	return serveChange(ctx, g, g.c.PublishSegment, r)
}

// DurableSegment implements pb.ControllerServer.
func (g *grpcService) DurableSegment(ctx context.Context, r *pb.DurableSegmentRequest) (*pb.SegmentResponse, error) {
	return serveChange(ctx, g, g.c.DurableSegment, r)
}

// StopPartition implements pb.ControllerServer.
func (g *grpcService) StopPartition(ctx context.Context, r *pb.StopPartitionRequest) (*pb.ApplyResponse, error) {
	return serveChange(ctx, g, g.c.StopPartition, r)
}

// ServeSegments implements pb.ControllerServer.
func (g *grpcService) ServeSegments(ctx context.Context, r *pb.ServeSegmentsRequest) (*pb.ApplyResponse, error) {
	return serveChange(ctx, g, g.c.ServeSegments, r)
}

// ApplyDDL implements pb.ControllerServer.
func (g *grpcService) ApplyDDL(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	return serveChange(ctx, g, g.c.ApplyDDL, r)
}

// ReadCommits implements pb.ControllerServer.
func (g *grpcService) ReadCommits(ctx context.Context, r *pb.CommitRecordsRequest) (*pb.CommitRecords, error) {
	res, err := g.c.ReadCommits(ctx, r)
	return res, api.ToStatus(err)
}

// PurgeSegments implements pb.ControllerServer.
func (g *grpcService) PurgeSegments(ctx context.Context, r *pb.PurgeSegmentsRequest) (*pb.ApplyResponse, error) {
	return serveChange(ctx, g, g.c.PurgeSegments, r)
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
	r.Command = nil // frees a copy of a large command
	return serveChange(ctx, g, g.c.Propose, cmd)
}

// Apply implements pb.ControllerServer. It applies a command that a follower has forwarded to the
// leader.
func (g *grpcService) Apply(ctx context.Context, r *pb.ApplyRequest) (*pb.ApplyResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, api.ToStatus(err)
	}
	if !g.c.cluster.IsLeader() {
		return nil, api.ToStatus(apierr.NotLeader())
	}
	cmd := &pb.Command{}
	if err := proto.Unmarshal(r.GetCommand(), cmd); err != nil {
		return nil, api.ToStatus(api.Errorf(http.StatusBadRequest, "could not decode command: %v", err))
	}
	r.Command = nil // as in Propose
	res, err := g.c.cluster.ApplyAsLeader(ctx, cmd)
	if err != nil && proposer.IsRetryable(err) {
		err = api.Errorf(http.StatusServiceUnavailable, "%v", err)
	}
	// Announce the commit index right away, because the follower that forwarded the command is
	// waiting to apply it.
	g.c.cluster.Node.AnnounceCommit(res.GetIndex())
	return res, api.ToStatus(err)
}

// Join implements pb.ControllerServer.
func (g *grpcService) Join(ctx context.Context, r *pb.JoinRequest) (*pb.JoinResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, api.ToStatus(err)
	}
	res, err := g.c.members.Join(ctx, r, proposer.WasForwarded(ctx))
	return res, api.ToStatus(err)
}

// Controllers implements pb.ControllerServer.
func (g *grpcService) Controllers(ctx context.Context, r *pb.ControllersRequest) (*pb.ControllersResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, api.ToStatus(err)
	}
	if !g.c.cluster.IsLeader() {
		return nil, api.ToStatus(apierr.NotLeader())
	}
	res, err := g.c.members.Change(ctx, r)
	if err != nil && proposer.IsRetryable(err) {
		err = api.Errorf(http.StatusServiceUnavailable, "%v", err)
	}
	return res, api.ToStatus(err)
}

// Status implements pb.ControllerServer.
func (g *grpcService) Status(ctx context.Context, r *pb.StatusRequest) (*pb.StatusResponse, error) {
	if proposer.WasForwarded(ctx) && !g.c.cluster.IsLeader() {
		return nil, api.ToStatus(apierr.NotLeader())
	}
	if r.GetLatest() {
		if err := g.checkBacklog(); err != nil {
			return nil, err
		}
		index, err := g.c.LatestIndex(ctx)
		if err != nil {
			return nil, api.ToStatus(api.Errorf(http.StatusServiceUnavailable, "%v", err))
		}
		if proposer.WasForwarded(ctx) {
			g.c.cluster.Node.AnnounceCommit(index)
		}
		return &pb.StatusResponse{Index: index}, nil
	}
	res, err := g.c.SelectedStatus(ctx, r.GetOnly())
	return res, api.ToStatus(err)
}

// Scale implements pb.ControllerServer.
func (g *grpcService) Scale(ctx context.Context, r *pb.ScaleRequest) (*pb.ScaleResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, api.ToStatus(err)
	}
	if proposer.WasForwarded(ctx) && !g.c.cluster.IsLeader() {
		return nil, api.ToStatus(apierr.NotLeader())
	}
	res, err := g.c.advisor.Scale(ctx)
	return res, api.ToStatus(err)
}

// ListDroppedTables implements pb.ControllerServer.
func (g *grpcService) ListDroppedTables(ctx context.Context, r *pb.DroppedTablesRequest) (*pb.DroppedTableList, error) {
	res, err := g.c.ListDroppedTables(ctx, r)
	return res, api.ToStatus(err)
}

// ReadUsage implements pb.ControllerServer.
func (g *grpcService) ReadUsage(ctx context.Context, r *pb.UsageRequest) (*pb.UsageRows, error) {
	res, err := g.c.ReadUsage(ctx, r)
	return res, api.ToStatus(err)
}

// LeaseSubtasks implements pb.ControllerServer.
func (g *grpcService) LeaseSubtasks(ctx context.Context, r *pb.LeaseSubtasksRequest) (*pb.LeaseSubtasksResponse, error) {
	if proposer.WasForwarded(ctx) && !g.c.cluster.IsLeader() {
		return nil, api.ToStatus(apierr.NotLeader())
	}
	res, err := g.c.LeaseSubtasks(ctx, r)
	return res, api.ToStatus(err)
}

// ReportSubtask implements pb.ControllerServer.
func (g *grpcService) ReportSubtask(ctx context.Context, r *pb.ReportSubtaskRequest) (*pb.ReportSubtaskResponse, error) {
	if proposer.WasForwarded(ctx) && !g.c.cluster.IsLeader() {
		return nil, api.ToStatus(apierr.NotLeader())
	}
	res, err := g.c.ReportSubtask(ctx, r)
	return res, api.ToStatus(err)
}

// ReadAudit implements pb.ControllerServer.
func (g *grpcService) ReadAudit(ctx context.Context, r *pb.AuditRequest) (*pb.AuditPage, error) {
	res, err := g.c.ReadAudit(ctx, r)
	return res, api.ToStatus(err)
}
