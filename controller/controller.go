// Package controller runs the cluster's control plane. It replicates metadata with Raft, streams
// changes to brokers and servers, places segments, and serves the admin API.
//
// This package wires the services in its subpackages, runs their loops on the leader, and
// implements api.Controller and its gRPC server. See DESIGN.md for the package map and lock order.
package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/balance"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/audit"
	"github.com/alluviumdb/alluvium/internal/auth"
	"github.com/alluviumdb/alluvium/internal/crypt"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/simd"
)

// ErrNoPassword is returned when a new cluster would have no way to log in.
var ErrNoPassword = errors.New("a password for user admin is required to initialize the data directory: set ALLUVIUM_ADMIN_PASSWORD, or use --demo to allow loopback connections without a password")

// Controller is one controller instance. It is safe for concurrent use.
type Controller struct {
	cfg      Config
	log      *slog.Logger
	metrics  *metrics
	gate     *auth.Gate
	recorder *audit.Recorder
	handler  http.Handler

	cluster    *clusterService
	liveness   *livenessService
	members    *membersService
	authz      *authzService
	proxy      *proxyService
	jobs       *jobsService
	placement  *placementService
	advisor    *advisorService
	reporter   *reporterService
	usage      *usageService
	boundaries *boundariesService
	tables     *tablesService
	encryption *encryptionService
	archive    *archiveService
	backups    *backupsService
	loads      *loadsService
	offsets    *offsetsService
	gc         *gcService
	subtasks   *subtasksService
	auditLog   *auditlogService

	wake         chan struct{} // requests an immediate placement pass
	finalArchive sync.Once
	begun        time.Time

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
	if err := cfg.keepIdentity(); err != nil {
		return nil, err
	}
	if cfg.AdminPassword == "" && !cfg.Demo && !cfg.joins() && (cfg.DataDir == "" || !raft.HasState(raftDir(cfg.DataDir))) {
		return nil, ErrNoPassword
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &Controller{
		cfg: cfg, log: cfg.Logger.With("instance", cfg.ID), metrics: newMetrics(),
		wake: make(chan struct{}, 1), ctx: ctx, cancel: cancel, begun: time.Now(),
	}
	c.wireServices()
	c.registerMetrics()
	for _, kind := range []string{balance.KindRebalance, balance.KindDrain} {
		c.jobs.registerStep(kind, c.placement.moveSegments)
	}
	c.jobs.registerStep(balance.KindTenant, c.placement.tenantStep)
	for _, kind := range tasks.Names() {
		c.jobs.registerStep(kind, c.subtasks.taskStep)
	}
	c.jobs.registerStep(kindPurge, c.gc.purgeStep)
	c.jobs.registerStep(api.JobWipe, c.gc.wipeStep)
	c.jobs.registerStep(schema.TaskRetention, c.gc.retentionStep)
	c.handler = c.newHandler()
	return c, nil
}

func raftDir(dataDir string) string { return filepath.Join(dataDir, "raft") }

// Recover repairs the damaged log of a single-voter cluster. See raft.Recover.
func Recover(dataDir string, box *crypt.Box, log *slog.Logger) (*raft.Recovery, error) {
	return raft.Recover(raftDir(dataDir), box, log)
}

// Start opens the Raft log and starts the background loops. It does not wait for readiness; see
// Health and WaitReady.
func (c *Controller) Start(ctx context.Context) error {
	box, err := crypt.NewBox(ctx, c.cfg.Keys)
	if err != nil {
		return err
	}
	l := c.cfg.RaftListener
	if l == nil {
		var err error
		if l, err = net.Listen("tcp", c.cfg.RaftAddr); err != nil {
			return fmt.Errorf("could not listen on the Raft address: %w", err)
		}
	}
	if err := c.clearUploads(); err != nil {
		return fmt.Errorf("could not clear the upload directory: %w", err)
	}
	dir := ""
	if c.cfg.DataDir != "" {
		dir = raftDir(c.cfg.DataDir)
	}
	node, err := raft.Open(raft.Config{
		ID: c.cfg.ID, Dir: dir, Box: box, Listener: l, Advertise: c.cfg.AdvertiseRaft, Peers: c.cfg.Peers,
		Secret: c.cfg.Secret, Timeout: c.cfg.ElectionTimeout, Logger: c.log, Dial: c.cfg.raftDial(), Guest: len(c.cfg.Others) > 0,
		CheckDisk: c.cfg.CheckDisk,
	})
	if err != nil {
		return err
	}
	c.cluster.node = node
	c.wg.Go(c.members.introduce)
	c.metrics.attach(node)
	c.wg.Go(c.leadership)
	c.wg.Go(c.reportSelf)
	c.wg.Go(c.reporter.keepSums)
	c.wg.Go(c.gc.keepWiped)
	c.recorder.Start()
	return nil
}

// Close stops the controller and waits for its goroutines.
func (c *Controller) Close() error {
	c.recorder.Close() // flush while proposals still work
	c.cancel()
	c.wg.Wait()
	var err error
	if c.cluster.node != nil {
		c.finalArchive.Do(c.archive.archiveOnClose)
		err = c.cluster.node.Close()
	}
	c.proxy.brokers.CloseIdleConnections()
	return errors.Join(err, c.cluster.peers.close())
}

// Handler serves the admin HTTP API and the UI.
func (c *Controller) Handler() http.Handler { return c.handler }

// State returns the latest state that this controller knows. It is immutable.
func (p *clusterService) State() *state.State {
	if p.node == nil {
		return state.New()
	}
	return p.node.State()
}

// Health returns the state of the controller's components. The controller is ready when the
// cluster has a leader, has been bootstrapped, and knows this controller's command version.
func (c *Controller) Health() (components map[string]string, ready bool) {
	h := map[string]string{"raft": "ok", "cluster": "ok"}
	if c.cluster.node == nil || c.cluster.node.Leader() == "" {
		h["raft"] = "no leader"
		if why := c.members.leaderlessReason(); why != nil {
			h["raft"] += ": " + *why
		}
	} else if err := c.cluster.node.Halted(); err != nil {
		h["raft"] = err.Error()
	} else if c.cluster.node.Refilling() {
		h["raft"] = "this controller has no Raft log and is replicating it from its peers"
	}
	if err := c.diskError(); err != nil {
		h["disk"] = err.Error()
	}
	if !c.cluster.synced() {
		h["cluster"] = "not initialized, or still replaying the log"
	} else if !c.cluster.versionRegistered() {
		h["cluster"] = "this controller has not registered its version yet"
	}
	if problem := c.archive.archiveProblem(); problem != "" && c.cluster.leads() {
		h["state archive"] = problem
	}
	c.auditLog.auditHealth(h)
	if text := c.gc.retentionHealth(); text != "ok" {
		h["retention"] = text
	}
	c.encryption.keyHealth(h)
	ready = h["raft"] == "ok" && h["cluster"] == "ok" && h["disk"] == ""
	var observed map[string]observation // leader only; a health check must not wait for an RPC
	if c.cluster.leads() {
		observed = c.liveness.observed(c.ctx)
	}
	for id, o := range observed {
		if s := o.silence(); s != "" && c.State().Instance(id) != nil { // else it was removed
			h["instance "+id] = s
		}
	}
	st, faults := c.State(), streamFaultsOf(observed)
	for tab := range st.Tables() {
		if s := c.reporter.problemOf(st, tab, faults); s != "" {
			h["table "+tab.Name] = strings.TrimPrefix(s, "table "+tab.Name+" ")
		}
	}
	return h, ready
}

// diskError returns why this controller cannot write to its data directory, or nil if it can.
func (c *Controller) diskError() error {
	if c.cfg.CheckDisk != nil {
		if err := c.cfg.CheckDisk(); err != nil {
			return err
		}
	}
	if c.cluster.node == nil {
		return nil
	}
	return c.cluster.node.DiskError()
}

// synced reports whether the local state has caught up with the cluster at least once since
// startup, and can therefore serve reads.
func (p *clusterService) synced() bool {
	if p.node != nil && p.node.Halted() != nil && len(p.node.Voters()) > 1 {
		return false // other controllers have a newer state
	}
	if p.caughtUp.Load() {
		return true
	}
	if p.node == nil || p.node.IsLeader() || p.node.Leader() == "" || p.State().ClusterID == "" {
		return false // a leader sets caughtUp when it takes over
	}
	if s := p.node.Stats(); s.CommitIndex > 0 && s.AppliedIndex >= s.CommitIndex {
		p.caughtUp.Store(true)
	}
	return p.caughtUp.Load()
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

// self is this controller as an instance.
func (c *Controller) self() *pb.Instance {
	in := &pb.Instance{
		Id: c.cfg.ID, Role: pb.Role_ROLE_CONTROLLER, HttpAddr: c.cfg.AdvertiseHTTP, GrpcAddr: c.cfg.AdvertiseGRPC,
		RaftAddr: c.cfg.AdvertiseRaft, ProtocolVersion: api.ProtocolVersion, Build: c.cfg.Version,
		Processor: simd.Processor(), Kernels: simd.Summary(),
		CommandVersion: state.CommandVersion, ClusterKey: c.cfg.Keys.ClusterKey(),
	}
	in.Host, in.Port = splitAddr(c.cfg.AdvertiseHTTP)
	return in
}

// Account implements auth.Accounts.
func (az *authzService) Account(user string) (auth.Account, bool) {
	return access.Account(az.Cluster.State().User(user), time.Now())
}

// open reports whether loopback requests need no password.
func (az *authzService) open() bool {
	return az.Demo && az.Cluster.synced() && !hasUsers(az.Cluster.State())
}

func hasUsers(st *state.State) bool {
	for u := range st.Users() {
		if access.Closes(u) {
			return true
		}
	}
	return false
}

// Gate returns the authenticator of the HTTP API.
func (c *Controller) Gate() *auth.Gate { return c.gate }
