// Package controller runs the cluster's control plane. It replicates metadata with Raft, streams
// changes to brokers and servers, places segments, and serves the admin API.
//
// This package wires the services in its subpackages, runs their loops on the leader, and
// implements api.Controller and its gRPC server. See DESIGN.md for the package map and lock order.
package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/auditlog"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/balance"
	"github.com/alluviumdb/alluvium/controller/gc"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/placement"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/controller/status"
	"github.com/alluviumdb/alluvium/controller/subtasks"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/simd"
	"github.com/alluviumdb/alluvium/security/audit"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/crypt"
)

// ErrNoPassword is returned when a new cluster would have no way to log in.
var ErrNoPassword = errors.New("a password for user admin is required to initialize the data directory: " +
	"set ALLUVIUM_ADMIN_PASSWORD, or use --demo to allow loopback connections without a password")

// Controller is one controller instance. It is safe for concurrent use.
type Controller struct {
	cfg      Config
	log      *slog.Logger
	metrics  *metrics
	gate     *auth.Gate
	recorder *audit.Recorder
	handler  http.Handler

	cluster    *proposer.Proposer
	liveness   *members.Tracker
	members    *members.Voters
	authz      *authz.Authorizer
	proxy      *proxy.Client
	jobs       *jobs.Runner
	placement  *placement.Manager
	advisor    *placement.ScaleAdvisor
	reporter   *status.Reporter
	usage      *status.Accountant
	boundaries *tables.Boundaries
	tables     *tables.Manager
	encryption *tables.KeyMonitor
	archive    *recovery.Archive
	backups    *recovery.Backups
	loads      *loads.Manager
	offsets    *tables.OffsetMover
	gc         *gc.Collector
	subtasks   *subtasks.Scheduler
	auditLog   *auditlog.Manager

	wake         chan struct{} // requests an immediate placement pass
	finalArchive sync.Once
	started      time.Time

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// New returns a controller that does nothing until Start.
func New(cfg Config) (*Controller, error) {
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("controller: %w", err)
	}
	cfg.setDefaults()
	if err := cfg.loadIdentity(); err != nil {
		return nil, err
	}
	if cfg.AdminPassword == "" && !cfg.Demo && !cfg.joins() && !cfg.hasLog() {
		return nil, ErrNoPassword
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &Controller{
		cfg: cfg, log: cfg.Logger.With("instance", cfg.ID), metrics: newMetrics(),
		wake: make(chan struct{}, 1), ctx: ctx, cancel: cancel, started: time.Now(),
	}
	c.wireServices()
	c.registerMetrics()
	for _, kind := range []string{balance.KindRebalance, balance.KindDrain} {
		c.jobs.Register(kind, c.placement.MoveSegments)
	}
	c.jobs.Register(balance.KindTenant, c.placement.TenantStep)
	for _, kind := range tasks.Names() {
		c.jobs.Register(kind, c.subtasks.Step)
	}
	c.jobs.Register(gc.KindPurge, c.gc.PurgeStep)
	c.jobs.Register(clusterstate.JobWipe, c.gc.WipeStep)
	c.jobs.Register(schema.TaskRetention, c.gc.RetentionStep)
	c.handler = c.newHandler()
	return c, nil
}

// Start opens the Raft log and starts the background loops. It does not wait for readiness; see
// Health and WaitReady.
func (c *Controller) Start(ctx context.Context) error {
	cipher, err := crypt.NewLogCipher(ctx, c.cfg.Keys)
	if err != nil {
		return err
	}
	if len(c.cfg.Others) == 0 && !c.cfg.hasLog() { // raft.Open would bootstrap at once
		if err := c.members.CheckBootstrap(ctx); err != nil {
			return err
		}
	}
	if err := c.clearUploads(); err != nil {
		return fmt.Errorf("could not clear the upload directory: %w", err)
	}
	dir := ""
	if c.cfg.DataDir != "" {
		dir = recovery.RaftDir(c.cfg.DataDir)
	}
	node, err := raft.Open(raft.Config{
		ID: c.cfg.ID, Dir: dir, Box: cipher, Listener: c.cfg.RaftListener, Advertise: c.cfg.AdvertiseRaft, Peers: c.cfg.Peers,
		Secret: c.cfg.Secret, Timeout: c.cfg.ElectionTimeout, Logger: c.log, Dial: c.cfg.raftDial(), Join: len(c.cfg.Others) > 0,
		Disk: c.cfg.Disk,
	})
	if err != nil {
		return err
	}
	c.cluster.Node = node
	safego.Daemon(&c.wg, c.members.RunJoinLoop)
	c.metrics.attach(node)
	safego.Daemon(&c.wg, c.watchLeadership)
	safego.Daemon(&c.wg, c.runHeartbeatLoop)
	safego.Supervise(c.ctx, &c.wg, func(context.Context) { c.reporter.RunTotalsUpdater() })
	safego.Supervise(c.ctx, &c.wg, func(context.Context) { c.gc.RunLogWiper() })
	c.recorder.Start()
	return nil
}

// Close stops the controller and waits for its goroutines.
func (c *Controller) Close() error {
	c.recorder.Close() // flush audit entries while Raft still accepts proposals
	c.cancel()
	c.wg.Wait()
	var err error
	if c.cluster.Node != nil {
		c.finalArchive.Do(c.archive.ArchiveOnClose)
		err = c.cluster.Node.Close()
	}
	c.proxy.HTTP.CloseIdleConnections()
	return errors.Join(err, c.cluster.Peers.Close())
}

// Handler serves the admin HTTP API and the UI.
func (c *Controller) Handler() http.Handler { return c.handler }

// Health returns the state of the controller's components. The controller is ready when the cluster
// has a leader and has been bootstrapped, the disk is writable, and this controller has registered
// which version of Raft commands it supports.
func (c *Controller) Health() (components map[string]string, ready bool) {
	h := map[string]string{"raft": "ok", "cluster": "ok"}
	if c.cluster.Node == nil || c.cluster.Node.Leader() == "" {
		h["raft"] = "no leader"
		if why := c.members.LeaderlessReason(); why != nil {
			h["raft"] += ": " + *why
		}
	} else if err := cmp.Or(c.cluster.Node.Halted(), c.cluster.Node.Stalled()); err != nil {
		h["raft"] = err.Error()
	} else if c.cluster.Node.CatchingUp() {
		h["raft"] = "this controller has no Raft log and is replicating it from its peers"
	}
	if err := c.diskError(); err != nil {
		h[clusterstate.HealthDisk] = err.Error()
	}
	if !c.cluster.Synced() {
		h["cluster"] = "not initialized, or still replaying the log"
	} else if !c.cluster.VersionRegistered() {
		h["cluster"] = "this controller has not registered its version yet"
	}
	if problem := c.archive.Problem(); problem != "" && c.cluster.IsLeader() {
		h["state archive"] = problem
	}
	c.auditLog.AddHealth(h)
	if text := c.gc.RetentionHealth(); text != "ok" {
		h["retention"] = text
	}
	c.encryption.AddHealth(h)
	ready = h["raft"] == "ok" && h["cluster"] == "ok" && h[clusterstate.HealthDisk] == ""
	// Only the leader reports on other instances. A follower would need an RPC, which a health
	// check must not wait for.
	var observed map[string]members.Observation
	if c.cluster.IsLeader() {
		observed = c.liveness.Observe(c.ctx)
	}
	for id, o := range observed {
		if s := o.UnresponsiveReason(); s != "" && c.State().Instance(id) != nil { // skip removed instances
			h["instance "+id] = s
		}
	}
	st, faults := c.State(), status.StreamErrorsOf(observed)
	for tab := range st.Tables() {
		if s := c.reporter.IngestionProblem(st, tab, faults); s != "" {
			h["table "+tab.Name] = strings.TrimPrefix(s, "table "+tab.Name+" ")
		}
	}
	return h, ready
}

// diskError returns why this controller cannot write to its data directory, or nil if it can.
func (c *Controller) diskError() error {
	if err := c.cfg.Disk.Err(); err != nil || c.cluster.Node == nil {
		return err
	}
	return c.cluster.Node.DiskError()
}

// WaitReady waits until the controller is ready or ctx ends.
func (c *Controller) WaitReady(ctx context.Context) error {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		if _, ready := c.Health(); ready {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// self returns this controller's instance record.
func (c *Controller) self() *pb.Instance {
	in := &pb.Instance{
		Id: c.cfg.ID, Role: pb.Role_ROLE_CONTROLLER, HttpAddr: c.cfg.AdvertiseHTTP, GrpcAddr: c.cfg.AdvertiseGRPC,
		ProtocolVersion: api.ProtocolVersion, Build: c.cfg.Version,
		Processor: simd.Processor(), Kernels: simd.Summary(),
		CommandVersion: cmdversion.Newest, ClusterKey: c.cfg.Keys.ClusterKey(),
	}
	in.Host, in.Port = lookup.SplitAddr(c.cfg.AdvertiseHTTP)
	return in
}

// Gate returns the authenticator of the HTTP API.
func (c *Controller) Gate() *auth.Gate { return c.gate }

// EnsureTable creates a table and its schema from Pinot JSON documents, unless a table of that name
// and type exists.
func (c *Controller) EnsureTable(ctx context.Context, schemaJSON, tableJSON []byte) (created bool, err error) {
	if err := c.WaitReady(ctx); err != nil {
		return false, err
	}
	d, err := c.tables.Parse(tableJSON, schemaJSON)
	if err != nil {
		return false, err
	}
	if c.State().TableOfType(d.Name, string(d.Type)) != nil {
		return false, nil
	}
	_, err = c.tables.Create(ctx, d)
	if errors.Is(err, api.ErrConflict) && c.State().TableOfType(d.Name, string(d.Type)) != nil {
		return false, nil
	}
	return err == nil, err
}

// uploadDir returns the directory for temporary files.
func (c *Controller) uploadDir() string {
	if c.cfg.DataDir == "" {
		return os.TempDir()
	}
	return filepath.Join(c.cfg.DataDir, "uploads")
}

// clearUploads deletes the temporary upload files left by a crash.
func (c *Controller) clearUploads() error {
	if c.cfg.DataDir == "" {
		return nil
	}
	if err := os.RemoveAll(c.uploadDir()); err != nil {
		return err
	}
	return os.MkdirAll(c.uploadDir(), 0o700)
}

// recordLogin audits an authentication attempt. Without a leader it queues the entry instead of
// blocking, so that operators can log in to diagnose the outage.
func (c *Controller) recordLogin(a auth.Attempt) error {
	_ = c.recorder.Attempt(a, c.cluster.Node != nil && c.cluster.Node.Leader() != "")
	return nil
}
