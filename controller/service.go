package controller

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Register implements api.Controller.
func (c *Controller) Register(ctx context.Context, r *pb.RegisterRequest) (*pb.RegisterResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	if err := c.encryption.CheckInstance(r.GetInstance()); err != nil {
		return nil, err
	}
	_, err := c.cluster.Propose(ctx, &pb.Command{Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{Instance: r.GetInstance()}}})
	if err != nil {
		return nil, err
	}
	return &pb.RegisterResponse{}, nil
}

// Watch implements api.Controller. The messages in the events are shared with
// the state: f must not change them.
func (c *Controller) Watch(ctx context.Context, r *pb.WatchRequest, f func(*pb.WatchEvent) error) error {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return err
	}
	if c.cluster.Node == nil {
		return api.ErrUnavailable
	}
	if r.GetFromIndex() == 0 {
		if err := c.liveness.AwaitCurrent(ctx); err != nil {
			return err
		}
	}
	c.metrics.watchers.Inc()
	defer c.metrics.watchers.Dec()
	if !r.GetSecrets() {
		send := f
		f = func(ev *pb.WatchEvent) error { return send(withoutSecrets(ev)) }
	}
	of := state.Interest{}
	if r.GetOwnSegmentsOnly() {
		of.Server = r.GetInstanceId()
	}
	if r.GetBroker() != nil {
		of.Broker = state.NewBrokerFilter(r.GetBroker(), r.GetTables())
	}
	return c.cluster.Node.Watch(ctx, r.GetFromIndex(), of, f)
}

// withoutSecrets returns ev with table secrets removed. It does not modify ev.
func withoutSecrets(ev *pb.WatchEvent) *pb.WatchEvent {
	out := ev
	for i, change := range ev.Changes {
		shown := tables.RedactChange(change)
		if shown == change {
			continue
		}
		if out == ev {
			out = &pb.WatchEvent{}
			ev.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
				out.ProtoReflect().Set(f, v)
				return true
			})
			out.Changes = slices.Clone(ev.Changes)
		}
		out.Changes[i] = shown
	}
	return out
}

// ProposePartitions implements api.Controller.
func (c *Controller) ProposePartitions(ctx context.Context, r *pb.ProposePartitionsRequest) (*pb.ApplyResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	if err := c.offsets.PauseIfRepartitioned(ctx, r); err != nil {
		return nil, err
	}
	// A table's first write opens a segment in every bucket, even if it is rolled back. Servers open the segments of
	// streams, which are paused instead.
	st := c.cluster.State()
	opensWrites := func(p *pb.Partition) bool {
		return schema.IsWritePartition(p.Id) && st.Partition(r.TableId, p.Id) == nil
	}
	if r.InstanceId == "" && slices.ContainsFunc(r.Partitions, opensWrites) {
		if err := c.tables.Records.CheckOwner(st, st.Table(r.TableId)); err != nil {
			return nil, err
		}
	}
	return c.cluster.Propose(ctx, &pb.Command{
		TimeMicros: r.TimeMicros,
		Body:       &pb.Command_ProposePartitions{ProposePartitions: &pb.ProposePartitions{Request: r}},
	})
}

// EndSegment implements api.Controller.
func (c *Controller) EndSegment(ctx context.Context, r *pb.EndSegmentRequest) (*pb.EndSegmentResponse, error) {
	out := &pb.EndSegmentResponse{}
	err := c.complete(ctx, r.GetProtocolVersion(), &pb.Command{
		TimeMicros: r.TimeMicros,
		Body:       &pb.Command_EndSegment{EndSegment: &pb.EndSegment{Request: r}},
	}, out)
	if err != nil {
		return nil, err
	}
	return out, nil
}

// PublishSegment implements api.Controller. A file that differs from the committed one is rejected
// with api.ErrConflict, and recorded as a conflict unless its star-trees explain the difference.
func (c *Controller) PublishSegment(ctx context.Context, r *pb.PublishSegmentRequest) (*pb.SegmentResponse, error) {
	out := &pb.SegmentResponse{}
	err := c.complete(ctx, r.GetProtocolVersion(), &pb.Command{
		TimeMicros: r.TimeMicros,
		Body:       &pb.Command_PublishSegment{PublishSegment: r},
	}, out)
	if err != nil {
		return nil, err
	}
	if s := out.Segment; s.Crc != r.Crc || s.Bytes != r.Bytes {
		if !clusterstate.DiffersByOptionalParts(s, r) {
			c.metrics.conflicts.Inc()
			c.log.Error("replica built a segment file that differs from the committed file", "segment", s.Name, "replica", r.InstanceId,
				"crc", r.Crc, "committed", s.Crc, "bytes", r.Bytes, "committedBytes", s.Bytes)
		}
		return nil, api.Errorf(http.StatusConflict, "segment %s was committed with checksum %08x (%d bytes), but this file has checksum %08x (%d bytes)",
			s.Name, s.Crc, s.Bytes, r.Crc, r.Bytes)
	}
	return out, nil
}

// DurableSegment implements api.Controller.
func (c *Controller) DurableSegment(ctx context.Context, r *pb.DurableSegmentRequest) (*pb.SegmentResponse, error) {
	out := &pb.SegmentResponse{}
	err := c.complete(ctx, r.GetProtocolVersion(), &pb.Command{Body: &pb.Command_DurableSegment{DurableSegment: r}}, out)
	if errors.Is(err, api.ErrNotFound) && c.archive.Forked() {
		return out, nil // "not found" would make the server delete a file that the other history may need
	}
	if err != nil {
		return nil, err
	}
	return out, nil
}

// StopPartition implements api.Controller.
func (c *Controller) StopPartition(ctx context.Context, r *pb.StopPartitionRequest) (*pb.ApplyResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	return c.cluster.Propose(ctx, &pb.Command{Body: &pb.Command_StopPartition{StopPartition: r}})
}

// Propose implements api.Controller.
func (c *Controller) Propose(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
	res, err := c.tables.ProposeWithinLimit(ctx, cmd)
	if err == nil && len(cmd.GetUpdateLocks().GetSession().GetRequested()) > 0 {
		// A broker that requests locks waits until its state watch reaches this Raft index. Request
		// a notification explicitly, because a log entry that changes nothing does not wake
		// watchers.
		c.cluster.Node.Expect(res.Index)
	}
	return res, err
}

// ServeSegments implements api.Controller.
func (c *Controller) ServeSegments(ctx context.Context, r *pb.ServeSegmentsRequest) (*pb.ApplyResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	return c.cluster.Propose(ctx, &pb.Command{Body: &pb.Command_ServeSegments{ServeSegments: &pb.ServeSegments{
		InstanceId: r.InstanceId, On: r.On, Off: r.Off,
	}}})
}

// complete proposes a segment completion command and decodes its result into out.
func (c *Controller) complete(ctx context.Context, version uint32, cmd *pb.Command, out proto.Message) error {
	if err := api.CheckVersion(version); err != nil {
		return err
	}
	res, err := c.cluster.Propose(ctx, cmd)
	if err != nil {
		return err
	}
	return proto.Unmarshal(res.Result, out)
}

// PurgeSegments records that the deep store files of deleted segments have been removed.
func (c *Controller) PurgeSegments(ctx context.Context, r *pb.PurgeSegmentsRequest) (*pb.ApplyResponse, error) {
	return c.cluster.Propose(ctx, &pb.Command{Body: &pb.Command_PurgeSegments{PurgeSegments: r}})
}

var (
	_ api.Controller = (*Controller)(nil)
	_ api.Tasks      = (*Controller)(nil)
)

// State returns the latest local state, which is immutable.
func (c *Controller) State() *state.State {
	return c.cluster.State()
}

// LatestIndex implements api.Controller.
func (c *Controller) LatestIndex(ctx context.Context) (uint64, error) {
	return c.cluster.LatestIndex(ctx)
}

// SelectedStatus implements api.Controller.
func (c *Controller) SelectedStatus(ctx context.Context, only *pb.ReportSelection) (*pb.StatusResponse, error) {
	return c.liveness.SelectedStatus(ctx, only)
}

// Heartbeat implements api.Controller.
func (c *Controller) Heartbeat(ctx context.Context, r *pb.HeartbeatRequest) (*pb.HeartbeatResponse, error) {
	return c.liveness.Heartbeat(ctx, r)
}

// ReadAudit implements api.Controller.
func (c *Controller) ReadAudit(ctx context.Context, r *pb.AuditRequest) (*pb.AuditPage, error) {
	return c.auditLog.ReadAudit(ctx, r)
}

// ReadCommits implements api.Controller.
func (c *Controller) ReadCommits(ctx context.Context, r *pb.CommitRecordsRequest) (*pb.CommitRecords, error) {
	return c.gc.ReadCommits(ctx, r)
}

// LeaseSubtasks implements api.Tasks.
func (c *Controller) LeaseSubtasks(ctx context.Context, r *pb.LeaseSubtasksRequest) (*pb.LeaseSubtasksResponse, error) {
	return c.subtasks.LeaseSubtasks(ctx, r)
}

// ReportSubtask implements api.Tasks.
func (c *Controller) ReportSubtask(ctx context.Context, r *pb.ReportSubtaskRequest) (*pb.ReportSubtaskResponse, error) {
	return c.subtasks.ReportSubtask(ctx, r)
}

// ListDroppedTables implements api.Controller.
func (c *Controller) ListDroppedTables(ctx context.Context, r *pb.DroppedTablesRequest) (*pb.DroppedTableList, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	if err := c.cluster.CatchUp(ctx); err != nil {
		return nil, err
	}
	return c.backups.ListDroppedTables(r.Names), nil
}

// ReadUsage implements api.Controller.
func (c *Controller) ReadUsage(ctx context.Context, r *pb.UsageRequest) (*pb.UsageRows, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	if err := c.liveness.AwaitCurrent(ctx); err != nil {
		return nil, err
	}
	return &pb.UsageRows{Rows: slices.Collect(c.State().Usage().Rows())}, nil
}

// ApplyDDL implements api.Controller. It validates a broker's DDL commands and applies them
// atomically.
func (c *Controller) ApplyDDL(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	if err := c.cluster.CatchUp(ctx); err != nil {
		return nil, err
	}
	if len(r.Commands) == 1 && r.Commands[0].GetBeginJob() != nil {
		return c.gc.Erase(ctx, r, r.Commands[0].GetBeginJob().GetJob())
	}
	if len(r.Commands) > 0 && r.Commands[0].GetUndropTable() != nil {
		return c.backups.Undrop(ctx, r)
	}
	if len(r.Commands) == 1 && r.Commands[0].GetChangeTable().GetRewrite() {
		tab, layout, err := c.tables.PlanRewrite(r.Commands[0].GetChangeTable())
		if err != nil || layout == nil {
			return &pb.ApplyDDLResponse{}, err
		}
		var job *pb.Job
		err = c.tables.RewriteWithinLimit(ctx, tab, layout, r.User, func() (err error) {
			job, err = c.subtasks.BeginRewrite(ctx, tab, layout, r.User)
			return err
		})
		return &pb.ApplyDDLResponse{Index: job.GetNumber()}, err
	}
	return c.tables.ApplyDDL(ctx, r)
}
