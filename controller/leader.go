package controller

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/gc"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/controller/subtasks"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/auth"
)

// Intervals of the leader's periodic work.
const (
	repairPeriod    = time.Second
	retentionPeriod = time.Minute
	keyCheckPeriod  = 10 * time.Second // a third of pkindex.sampleRound
)

// watchLeadership runs Controller.lead whenever this controller is the Raft leader, and stops it
// when leadership is lost.
func (c *Controller) watchLeadership() {
	stop := func() {}
	defer func() { stop() }()
	for {
		select {
		case leading := <-c.cluster.Node.Leadership():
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

// startLeading runs Controller.lead in a goroutine. It returns a function that stops the goroutine
// and waits for it.
func (c *Controller) startLeading() (stop func()) {
	ctx, cancel := context.WithCancel(c.ctx)
	var leading sync.WaitGroup
	c.liveness.Leases.Reset()
	c.subtasks.Leases.Begin(c.cfg.Now())
	safego.Supervise(ctx, &leading, c.lead)
	return func() {
		cancel()
		leading.Wait()
	}
}

// lead takes over as leader and runs the leader's loops until ctx is done.
func (c *Controller) lead(ctx context.Context) {
	backoff := retry.Backoff{Min: proposer.MinBackoff, Max: proposer.MaxBackoff}
	for {
		err := c.takeOver(ctx)
		if err == nil {
			break
		}
		if ctx.Err() != nil {
			return
		}
		c.log.Warn("could not take over as leader; retrying", "err", err)
		if !c.cluster.Sleep(ctx, backoff.Next()) {
			return
		}
	}
	c.log.Info("became leader", "index", c.State().Index)
	var loops sync.WaitGroup
	defer loops.Wait()
	safego.Supervise(ctx, &loops, c.advisor.Run)
	safego.Supervise(ctx, &loops, c.reporter.RunActivitySampler)
	safego.Supervise(ctx, &loops, c.members.Run)
	safego.Supervise(ctx, &loops, c.archive.Run)
	safego.Supervise(ctx, &loops, c.subtasks.Run)
	safego.Supervise(ctx, &loops, c.gc.RunCommitArchiver)
	safego.Supervise(ctx, &loops, c.gc.RunInlineUploader)
	safego.Supervise(ctx, &loops, c.gc.RunObjectCollector)
	safego.Supervise(ctx, &loops, c.encryption.Run)
	safego.Supervise(ctx, &loops, c.usage.Run)
	safego.Supervise(ctx, &loops, c.auditLog.Run)
	safego.Supervise(ctx, &loops, c.loads.RunScheduler)
	safego.Supervise(ctx, &loops, c.runReconcileLoop)
}

// takeOver prepares a newly elected leader. It waits for all committed Raft entries to be applied,
// bootstraps the cluster if it is new, and registers this controller.
func (c *Controller) takeOver(ctx context.Context) error {
	if err := c.cluster.Node.Barrier(ctx); err != nil {
		return err
	}
	if err := c.cluster.Node.Halted(); err != nil {
		// This controller has stopped applying Raft entries, so it gives up leadership. It may
		// treat its cluster state as up to date only if it is the sole voter, because then no other
		// controller can be ahead.
		c.cluster.CaughtUp.Store(len(c.cluster.Node.Voters()) == 1)
		return errors.Join(err, c.cluster.Node.TransferLeadership())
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
	c.cluster.CaughtUp.Store(true)
	_, err := c.cluster.Propose(ctx, &pb.Command{Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{Instance: c.self()}}})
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
	_, err := c.cluster.Propose(ctx, &pb.Command{Body: &pb.Command_Bootstrap{Bootstrap: b}})
	return err
}

func (c *Controller) admin() (*pb.User, error) {
	v, err := auth.NewVerifier(c.cfg.AdminPassword)
	if err != nil {
		return nil, err
	}
	return &pb.User{Name: auth.LoopbackUser, ScramVerifier: v, Admin: true}, nil
}

// hasAdmin reports whether an administrator can log in. That is not the case after importing a
// cluster state without its secrets.
func hasAdmin(st *state.State) bool {
	for u := range st.Users() {
		if u.Admin && u.ScramVerifier != "" {
			return true
		}
	}
	return false
}

// putAdmin sets the password of the user admin in a cluster where no administrator can log in.
func (c *Controller) putAdmin(ctx context.Context) error {
	admin, err := c.admin()
	if err != nil {
		return err
	}
	_, err = c.cluster.Propose(ctx, &pb.Command{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: admin}}})
	return err
}

// runReconcileLoop repairs segment placement, advances jobs and collects garbage until ctx is done.
// All of this work runs on one goroutine, so the state that it keeps during a leadership term needs
// no locks.
func (c *Controller) runReconcileLoop(ctx context.Context) {
	repair := time.NewTicker(min(repairPeriod, c.cfg.Lease/4))
	defer repair.Stop()
	retention := time.NewTicker(retentionPeriod)
	defer retention.Stop()
	loads := time.NewTicker(loads.Period)
	defer loads.Stop()
	jobs := time.NewTicker(min(jobs.Period, c.cfg.Lease/4))
	defer jobs.Stop()
	keys := time.NewTicker(keyCheckPeriod)
	defer keys.Stop()
	c.placement.Reset()
	c.boundaries.Reset()
	var lastScanned *state.State
	pruneDeleted := func(ctx context.Context) (err error) {
		lastScanned, err = c.gc.PruneDeleted(ctx, lastScanned)
		return err
	}
	var lastExpired time.Time
	var rewrites <-chan time.Time // nil unless a rewrite needs its next step soon
	for {
		var err error
		select {
		case <-repair.C:
			err = runDuties(ctx, c.placement.Reconcile)
		case <-c.wake:
			err = runDuties(ctx, c.placement.Reconcile)
		case <-retention.C:
			if time.Since(lastExpired) >= state.ScanInterval(c.State().NumSegments()) {
				lastExpired, err = time.Now(), runDuties(ctx, c.gc.Expire)
			}
			err = errors.Join(err, runDuties(ctx, c.usage.EnforceQuotas, c.gc.AdvanceHorizons, c.liveness.RemoveUnresponsive,
				c.backups.ExpireDroppedTables))
		case <-loads.C:
			err = runDuties(ctx, c.reconcileLoads, c.tables.DropPending, pruneDeleted)
		case <-keys.C:
			err = runDuties(ctx, c.offsets.PauseIfKeysOverlap)
		case <-rewrites:
			rewrites, err = c.hurryRewrites(ctx)
		case <-jobs.C:
			rewrites = time.After(0)
			if err = runDuties(ctx, c.jobs.StepAll, c.boundaries.Reconcile); gc.IsErasing(c.State()) {
				err = errors.Join(err, runDuties(ctx, c.gc.DropRetired, pruneDeleted))
			}
		case <-ctx.Done():
			return
		}
		if err != nil && ctx.Err() == nil {
			c.log.Warn("cluster reconciliation failed; retrying", "err", err)
		}
		if sqlerr.Cause(err) != "" { // a panic may have left the incremental state half updated
			c.placement.Reset()
			c.boundaries.Reset()
		}
	}
}

// runDuties runs each duty, and returns their errors and panics. Restarting the reconcile loop instead would reset its
// tickers, so a duty that always panics would starve the less frequent ones.
func runDuties(ctx context.Context, duties ...func(context.Context) error) (err error) {
	for _, duty := range duties {
		err = errors.Join(err, safego.Call(func() error { return duty(ctx) }))
	}
	return err
}

// runHeartbeatLoop registers this controller and sends its heartbeats until shutdown.
func (c *Controller) runHeartbeatLoop() {
	for {
		c.loads.Rejected.Prune(func(id uint32, name string) bool { return c.State().Table(id).GetName() == name })
		if err := c.reportOnce(); err != nil && c.ctx.Err() == nil {
			c.log.Debug("heartbeat failed", "err", err)
		}
		period := min(time.Second, c.cfg.Lease/4)
		if !c.cluster.VersionRegistered() {
			// Retry sooner, because the controller is not ready until it has registered.
			period /= 10
		}
		if !c.cluster.Sleep(c.ctx, period) {
			return
		}
	}
}

func (c *Controller) reportOnce() error {
	c.cluster.Node.RetryDisk()
	if err := c.cluster.Node.SaveMembership(); err != nil {
		c.log.Warn("could not record the cluster id in the data directory", "err", err)
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.cfg.Lease)
	defer cancel()
	health, _ := c.Health()
	res, err := c.Heartbeat(ctx, &pb.HeartbeatRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: c.cfg.ID, AppliedIndex: c.State().Index, Health: health, Wiped: c.gc.LastLogWipe(),
	})
	if err != nil {
		return err
	}
	if c.State().ClusterID != "" && (res.UnknownInstance || c.cluster.Synced() && !c.registered()) {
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

// afterApply records a command's metrics on the leader, and starts the lease of a new instance.
func (c *Controller) afterApply(cmd *pb.Command, code uint32, took time.Duration) {
	c.metrics.applied(cmdversion.Kind(cmd), code, took)
	if in := cmd.GetPutInstance().GetInstance(); in != nil && code == 0 {
		c.liveness.Leases.Touch(in.Id)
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

// reconcileLoads moves stalled stream consumers to other servers, finishes or aborts uncommitted
// batch loads, and deletes replaced segments and leftover files.
func (c *Controller) reconcileLoads(ctx context.Context) error {
	return runDuties(ctx, c.placement.MoveStuck, c.subtasks.AbortAbandoned, c.loads.FinishRereads,
		c.loads.AbortIdle, c.gc.DropRetired, c.loads.DeleteLeftovers)
}

// periodicTasks returns the leader's recurring tasks, keyed by their names in Pinot, so that the
// HTTP API can trigger them on demand. Most can be triggered on any controller.
func (c *Controller) periodicTasks() map[string]func(context.Context) error {
	return map[string]func(context.Context) error{
		"RetentionManager": func(ctx context.Context) error {
			return errors.Join(c.gc.Expire(ctx), c.gc.AdvanceHorizons(ctx), c.backups.ExpireDroppedTables(ctx))
		},
		"SegmentReplacementManager": c.reconcileLoads,
		"StorageQuotaChecker":       c.usage.EnforceQuotas,
		"RealtimeSegmentValidationManager": func(context.Context) error {
			if !c.cluster.IsLeader() { // only the leader receives heartbeats
				return api.Errorf(http.StatusServiceUnavailable, "this operation requires the leader: send the request to %s",
					c.State().Instance(c.cluster.Node.Leader()).GetHttpAddr())
			}
			c.wakeReconciler()
			return nil
		},
	}
}

// hurryRewrites steps the urgent rewrites. It returns the timer for their next step, or nil.
func (c *Controller) hurryRewrites(ctx context.Context) (<-chan time.Time, error) {
	found, err := c.subtasks.HurryRewrites(ctx)
	if !found {
		return nil, err
	}
	return time.After(subtasks.RewritePeriod), err
}
