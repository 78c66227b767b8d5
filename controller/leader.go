package controller

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/auth"
)

// Periods of the leader's work.
const (
	repairPeriod    = time.Second
	retentionPeriod = time.Minute
)

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// leadership starts and stops lead as leadership changes.
func (c *Controller) leadership() {
	stop := func() {}
	defer func() { stop() }()
	for {
		select {
		case leading := <-c.cluster.node.Leadership():
			stop()
			stop = func() {}
			c.metrics.leadershipChanges.Inc()
			if leading {
				stop = c.startLeading()
			} else {
				c.log.Info("lost leadership")
			}
		case <-c.ctx.Done():
			return
		}
	}
}

// startLeading starts lead and returns a function that stops it and waits.
func (c *Controller) startLeading() (stop func()) {
	ctx, cancel := context.WithCancel(c.ctx)
	done := make(chan struct{})
	c.liveness.leases.begin()
	c.subtasks.units.Begin(c.cfg.Now())
	go func() {
		defer close(done)
		c.lead(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}

// lead takes over as leader and runs the leader's loops until ctx is done.
func (c *Controller) lead(ctx context.Context) {
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		err := c.takeOver(ctx)
		if err == nil {
			break
		}
		if ctx.Err() != nil {
			return
		}
		c.log.Warn("could not take over as leader; retrying", "err", err)
		if !c.cluster.sleep(ctx, backoff) {
			return
		}
	}
	c.log.Info("became leader", "index", c.State().Index)
	var beside sync.WaitGroup
	defer beside.Wait()
	beside.Go(func() { c.advisor.keepScaling(ctx) })
	beside.Go(func() { c.reporter.keepActivity(ctx) })
	beside.Go(func() { c.members.keepMembers(ctx) })
	beside.Go(func() { c.archive.keepArchive(ctx) })
	beside.Go(func() { c.subtasks.keepTasks(ctx) })
	beside.Go(func() { c.gc.keepCommits(ctx) })
	beside.Go(func() { c.encryption.keepKeys(ctx) })
	beside.Go(func() { c.usage.keepUsage(ctx) })
	beside.Go(func() { c.auditLog.keepAudit(ctx) })
	beside.Go(func() { c.loads.keepBatches(ctx) })
	c.keepOrder(ctx)
}

// takeOver waits for all committed entries to be applied, and bootstraps a new cluster.
func (c *Controller) takeOver(ctx context.Context) error {
	if err := c.cluster.node.Barrier(ctx); err != nil {
		return err
	}
	if err := c.cluster.node.Halted(); err != nil {
		c.cluster.caughtUp.Store(len(c.cluster.node.Voters()) == 1) // a single voter has the newest state
		return errors.Join(err, c.cluster.node.StepAside())
	}
	st := c.State()
	if st.ClusterID == "" {
		if err := c.bootstrap(ctx); err != nil {
			return fmt.Errorf("could not initialize cluster: %w", err)
		}
	} else if c.cfg.AdminPassword != "" && !hasAdmin(st) {
		if err := c.putAdmin(ctx); err != nil {
			return err
		}
	}
	c.cluster.caughtUp.Store(true)
	_, err := c.cluster.propose(ctx, &pb.Command{Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{Instance: c.self()}}})
	return err
}

func (c *Controller) bootstrap(ctx context.Context) error {
	id := make([]byte, 12)
	rand.Read(id) // crypto/rand.Read never fails
	b := &pb.Bootstrap{ClusterId: hex.EncodeToString(id)}
	if c.cfg.AdminPassword != "" {
		admin, err := c.admin()
		if err != nil {
			return err
		}
		b.Admin = admin
	}
	_, err := c.cluster.propose(ctx, &pb.Command{Body: &pb.Command_Bootstrap{Bootstrap: b}})
	return err
}

func (c *Controller) admin() (*pb.User, error) {
	v, err := auth.NewVerifier(c.cfg.AdminPassword)
	if err != nil {
		return nil, err
	}
	return &pb.User{Name: auth.LoopbackUser, ScramVerifier: v, Admin: true}, nil
}

// hasAdmin reports whether an administrator can log in. After an import without secrets, none can.
func hasAdmin(st *state.State) bool {
	for u := range st.Users() {
		if u.Admin && u.ScramVerifier != "" {
			return true
		}
	}
	return false
}

// putAdmin gives the user admin a password in a cluster that nobody can administer.
func (c *Controller) putAdmin(ctx context.Context) error {
	admin, err := c.admin()
	if err != nil {
		return err
	}
	_, err = c.cluster.propose(ctx, &pb.Command{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: admin}}})
	return err
}

// keepOrder repairs placement, steps jobs and collects garbage until ctx is done. It runs them on
// one goroutine, so their per-term state needs no locks.
func (c *Controller) keepOrder(ctx context.Context) {
	repair := time.NewTicker(min(repairPeriod, c.cfg.Lease/4))
	defer repair.Stop()
	retention := time.NewTicker(retentionPeriod)
	defer retention.Stop()
	loads := time.NewTicker(loadsPeriod)
	defer loads.Stop()
	jobs := time.NewTicker(min(jobPeriod, c.cfg.Lease/4))
	defer jobs.Stop()
	c.placement.resetPlacement()
	c.boundaries.resetBoundaries()
	var lastLook *state.State
	for {
		var err error
		select {
		case <-repair.C:
			err = c.placement.tend(ctx)
		case <-c.wake:
			err = c.placement.tend(ctx)
		case <-retention.C:
			err = errors.Join(c.gc.expire(ctx), c.usage.keepQuotas(ctx), c.gc.keepHorizons(ctx), c.liveness.forgetSilent(ctx))
		case <-loads.C:
			if err = errors.Join(c.keepLoads(ctx), c.tables.dropPending(ctx), c.tables.keepLenience(ctx)); err == nil {
				lastLook, err = c.gc.purge(ctx, lastLook)
			}
		case <-jobs.C:
			if err = errors.Join(c.jobs.runJobs(ctx), c.boundaries.keepBoundaries(ctx)); err == nil && erases(c.State()) {
				if err = c.gc.dropRetired(ctx); err == nil {
					lastLook, err = c.gc.purge(ctx, lastLook)
				}
			}
		case <-ctx.Done():
			return
		}
		if err != nil && ctx.Err() == nil {
			c.log.Warn("cluster reconciliation failed; retrying", "err", err)
		}
	}
}

// decide chooses servers for the new partitions or segments in cmd. The leader does so before it
// appends cmd, because liveness is not part of the replicated state.
func (mgr *placementService) decide(cmd *pb.Command) {
	st := mgr.Cluster.State()
	switch b := cmd.Body.(type) {
	case *pb.Command_ProposePartitions:
		p := b.ProposePartitions
		if tab := st.Table(p.GetRequest().GetTableId()); tab != nil && len(p.Placements) == 0 {
			p.Placements = mgr.place(st, tab, append(st.Waiting(tab.Id), p.Request.Partitions...))
		}
	case *pb.Command_StageSegment:
		mgr.placeStaged(st, b.StageSegment)
	case *pb.Command_StageSwap:
		mgr.placeSwapped(st, b.StageSwap)
	case *pb.Command_EndSegment:
		e := b.EndSegment
		seg := st.Segment(e.GetRequest().GetSegment())
		if seg == nil || !e.Request.PartitionDone || len(e.Placements) > 0 {
			return
		}
		if tab := st.Table(seg.TableId); tab != nil {
			e.Placements = mgr.place(st, tab, st.Waiting(tab.Id))
		}
	}
}

// reportSelf registers this controller and sends its heartbeats until shutdown.
func (c *Controller) reportSelf() {
	for {
		if err := c.reportOnce(); err != nil && c.ctx.Err() == nil {
			c.log.Debug("heartbeat failed", "err", err)
		}
		period := min(time.Second, c.cfg.Lease/4)
		if !c.cluster.versionRegistered() {
			period /= 10 // readiness depends on the registration
		}
		if !c.cluster.sleep(c.ctx, period) {
			return
		}
	}
}

func (c *Controller) reportOnce() error {
	c.cluster.node.RetryDisk()
	if err := c.cluster.node.Remember(); err != nil {
		c.log.Warn("could not record the cluster id in the data directory", "err", err)
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.cfg.Lease)
	defer cancel()
	health, _ := c.Health()
	res, err := c.Heartbeat(ctx, &pb.HeartbeatRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: c.cfg.ID, AppliedIndex: c.State().Index, Health: health, Wiped: c.gc.lastLogWipe(),
	})
	if err != nil {
		return err
	}
	if c.State().ClusterID != "" && (res.UnknownInstance || c.cluster.synced() && !c.registered()) {
		_, err = c.Register(ctx, &pb.RegisterRequest{ProtocolVersion: api.ProtocolVersion, Instance: c.self()})
	}
	return err
}

// registered reports whether the cluster state has this controller's current addresses and version.
func (c *Controller) registered() bool {
	self, known := c.self(), c.State().Instance(c.cfg.ID)
	self.JoinedMicros, self.Tags, self.TagsSet = known.GetJoinedMicros(), known.GetTags(), known.GetTagsSet()
	return proto.Equal(self, known)
}

// beforeAppend rejects or completes a command on the leader.
func (c *Controller) beforeAppend(cmd *pb.Command) *pb.ApplyResponse {
	if res := c.tooEarly(cmd); res != nil {
		return res
	}
	c.placement.decide(cmd)
	return nil
}

// afterApply records a command's metrics on the leader, and starts the lease of a new instance.
func (c *Controller) afterApply(cmd *pb.Command, code uint32, took time.Duration) {
	c.metrics.applied(state.Kind(cmd), code, took)
	if in := cmd.GetPutInstance().GetInstance(); in != nil && code == 0 {
		c.liveness.leases.touch(in.Id)
		c.wakeReconciler()
	}
}

// wakeReconciler requests an immediate placement pass. It does not block.
func (c *Controller) wakeReconciler() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}
