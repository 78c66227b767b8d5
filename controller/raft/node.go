// Package raft replicates the cluster state across controllers using hashicorp/raft, called "the
// library" here (Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm",
// 2014). It provides the log and snapshot stores, the transport, recovery from corruption, and the
// change stream for watchers. Package state interprets the commands.
//
// Lock order: diskGuard.writer, logStore.writing. fsm.mu may be acquired under diskGuard.writer.
package raft

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/disk"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/security/crypt"
)

// Errors of Apply, checked with errors.Is. After each of them the command may
// be proposed again: commands are idempotent.
var (
	// ErrNotLeader means that the command was not proposed, because this node is not the leader.
	ErrNotLeader = errors.New("this controller is not the leader")
	// ErrUncertain means that the command may or may not be applied: it timed out or leadership was
	// lost.
	ErrUncertain = errors.New("the outcome of the Raft command is unknown: it may have been applied")
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("the controller has shut down")
)

const (
	// walSegmentBytes is the preallocated size of a log file.
	walSegmentBytes = 8 << 20
	// retainSnapshots is how many snapshots are kept.
	retainSnapshots = 2
	electionTimeout = time.Second
	transportPool   = 3
	transportWait   = 5 * time.Second
	// drainTimeout bounds how long Close waits for proposals.
	drainTimeout = 5 * time.Second
)

// Config configures a Node.
type Config struct {
	ID string
	// Dir holds log and snapshots; empty keeps them in memory.
	Dir string
	// Box, if not nil, encrypts commands and snapshots at rest.
	Box *crypt.LogCipher
	// Listener accepts connections from the other nodes; the Node takes ownership of it. Advertise
	// is the address that the other nodes dial, and defaults to the listener's address.
	Listener  net.Listener
	Advertise string
	// Peers maps the IDs of a new cluster's voters to their addresses. If it is empty, this node is
	// the only voter.
	Peers map[string]string
	// Join makes a node with an empty Dir wait for Bootstrap or for a leader to add it, instead of
	// creating a cluster.
	Join bool
	// Secret authenticates the nodes to each other.
	Secret string
	// Timeout is the election timeout; zero means 1 s. A single voter does not wait.
	Timeout time.Duration
	// Dial connects to another node; nil means TCP. Tests use it to inject partitions.
	Dial   func(addr string, timeout time.Duration) (net.Conn, error)
	Logger *slog.Logger
	// CompactBytes is the number of bytes of commands after which the log is compacted; zero means
	// 256 MiB. The library counts only entries and retains thousands of them, which for large commands
	// would be many gigabytes.
	CompactBytes int
	// Disk monitors the disk of Dir. It may be nil.
	Disk *disk.Monitor
}

// Node is one member of the cluster of controllers. It is safe for concurrent use.
type Node struct {
	id               string
	advertise        string
	raft             *raft.Raft
	fsm              *fsm
	stream           *streamLayer
	transport        *raft.NetworkTransport
	votes            *guardedTransport
	catchUp          *catchUp
	loadedMembership membership // cluster ID and voter count read from disk at startup
	savedMembership  membership // cluster ID and voter count last written to disk
	closers          []io.Closer
	disk             *diskGuard
	isolation        *isolation
	logs             raft.LogStore
	lazy             *lazyLog // wraps disk, which wraps logs; all changes of the log go through it
	snaps            raft.SnapshotStore
	watchers         atomic.Int64
	announced        atomic.Uint64 // highest log index to announce to followers as committed
	expected         atomic.Uint64 // highest log index that a broker waits for; see Expect
	lead             chan bool
	pending          pending

	closing      chan struct{}  // closed by Close
	workers      sync.WaitGroup // goroutines that exit when closing is closed
	normalConfig raft.ReloadableConfig
	closeOnce    sync.Once
	closeErr     error
}

// Open starts a node. If Dir is empty and Join is not set, it bootstraps a cluster of Peers.
func Open(cfg Config) (*Node, error) {
	n := &Node{
		id: cfg.ID, fsm: newFSM(cfg.Logger), lead: make(chan bool, 16), closing: make(chan struct{}),
		catchUp: &catchUp{dir: cfg.Dir}, isolation: newIsolation(),
	}
	n.fsm.disk = cfg.Disk.At(resource.DiskTemporary)
	if cfg.CompactBytes > 0 {
		n.fsm.compactBytes = cfg.CompactBytes
	}
	if err := n.open(cfg); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func (n *Node) open(cfg Config) error {
	logger := newLogger(cfg.Logger)
	n.advertise = cfg.Advertise
	if n.advertise == "" {
		n.advertise = cfg.Listener.Addr().String()
	}
	var err error
	if err = bootstrapFromSeed(cfg.Dir, cfg.ID, n.advertise, cfg.Box, cfg.Logger); err == nil {
		n.loadedMembership, err = loadMembership(cfg.Dir)
	}
	if err != nil {
		return errors.Join(err, cfg.Listener.Close())
	}
	n.stream = newStreamLayer(cfg.Listener, n.advertise, cfg.Secret, n.Cluster)
	if cfg.Dial != nil {
		n.stream.dial = cfg.Dial
	}
	n.stream.dial = n.isolation.guardDial(n.stream.dial)
	n.transport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: n.stream,
		Logger: logger, MaxPool: transportPool, Timeout: transportWait,
	})
	st, err := openVerified(cfg, len(cfg.Peers) <= 1 && !cfg.Join && n.loadedMembership.Voters <= 1, logger)
	if err != nil {
		return err
	}
	n.closers, n.logs, n.snaps = st.closers, st.logs, st.snaps
	n.disk = n.guardDisk(st, cfg.Disk)
	n.lazy = newLazyLog(n.disk)
	if err := n.catchUp.load(); err != nil {
		return err
	}
	n.votes = guardVotes(n.transport, n.catchUp, n.isolation)
	conf := raftConfig(cfg, logger)
	n.normalConfig = raft.ReloadableConfig{
		TrailingLogs: conf.TrailingLogs, SnapshotInterval: conf.SnapshotInterval, SnapshotThreshold: conf.SnapshotThreshold,
		HeartbeatTimeout: conf.HeartbeatTimeout, ElectionTimeout: conf.ElectionTimeout,
	}
	has, err := raft.HasExistingState(st.logs, st.stable, st.snaps)
	if err != nil {
		return fmt.Errorf("could not check for raft state: %w", err)
	}
	switch {
	case n.CatchingUp():
	case !has && cfg.Join:
		err = n.catchUp.begin()
	case !has:
		err = raft.BootstrapCluster(conf, st.logs, st.stable, st.snaps, n.transport, voters(cfg.Peers, cfg.ID, n.advertise))
	}
	if err != nil {
		return fmt.Errorf("could not bootstrap cluster: %w", err)
	}
	return n.run(conf, st)
}

// run starts hashicorp/raft with elections disabled, and then enables them unless the node must
// catch up first.
func (n *Node) run(conf *raft.Config, st *stores) (err error) {
	conf.HeartbeatTimeout, conf.ElectionTimeout = never, never
	elections := make(chan bool, 16)
	conf.NotifyCh = elections
	transport := &snapshotLoopDetector{guardedTransport: n.votes, past: make(chan uint64, 1)}
	n.raft, err = raft.NewRaft(conf, loadingFSM{n.fsm, n.lazy}, n.lazy, n.disk, st.snaps, loadingTransport{transport, n.lazy})
	if err != nil {
		return fmt.Errorf("could not start raft: %w", err)
	}
	n.workers.Go(func() { n.monitorProgress(elections) })
	n.workers.Go(func() { n.breakSnapshotLoops(transport.past) })
	n.workers.Go(n.runCompactionLoop)
	members := n.Members()
	if i := slices.IndexFunc(members, func(m Member) bool { return m.ID == n.id }); i >= 0 && len(members) > 1 && members[i].Address != n.advertise {
		// The node's address has changed, so its data directory was copied or moved. Do not vote
		// until the leader has admitted the node again.
		n.catchUp.guard()
	}
	if n.CatchingUp() {
		n.workers.Go(n.awaitCatchUp)
		return nil
	}
	return n.raft.ReloadConfig(n.normalConfig)
}

func raftConfig(cfg Config, logger hclog.Logger) *raft.Config {
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(cfg.ID)
	conf.Logger = logger
	conf.NoLegacyTelemetry = true
	conf.ShutdownOnRemove = false
	timeout := cfg.Timeout
	if timeout == 0 {
		timeout = electionTimeout
	}
	conf.HeartbeatTimeout, conf.ElectionTimeout = timeout, timeout
	conf.LeaderLeaseTimeout = timeout / 2
	conf.CommitTimeout = min(conf.CommitTimeout, timeout/2)
	return conf
}

// voters returns the initial Raft configuration of a new cluster.
func voters(peers map[string]string, id, advertise string) raft.Configuration {
	var out raft.Configuration
	for id, addr := range peers {
		out.Servers = append(out.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(addr)})
	}
	if len(out.Servers) == 0 {
		out.Servers = []raft.Server{{ID: raft.ServerID(id), Address: raft.ServerAddress(advertise)}}
	}
	slices.SortFunc(out.Servers, func(a, b raft.Server) int { return strings.Compare(string(a.ID), string(b.ID)) })
	return out
}

// HasState reports whether a data directory holds a cluster already.
func HasState(dir string) bool {
	entries, err := os.ReadDir(filepath.Join(dir, logDir))
	_, founded := os.Stat(filepath.Join(dir, seedFile))
	return err == nil && len(entries) > 0 || founded == nil
}

// Enqueue proposes an encoded command, which precedes all later proposals and barriers in the log.
// The caller must call wait exactly once. It returns when the command is applied here.
func (n *Node) Enqueue(ctx context.Context, command []byte) (wait func() (*state.Result, error)) {
	if !n.pending.begin() {
		return func() (*state.Result, error) { return nil, ErrClosed }
	}
	f := n.raft.Apply(command, timeoutOf(ctx))
	return func() (*state.Result, error) { return n.result(ctx, f) }
}

func (n *Node) result(ctx context.Context, f raft.ApplyFuture) (*state.Result, error) {
	if err := n.wait(ctx, f.Error); err != nil {
		return nil, err
	}
	res, ok := f.Response().(*state.Result)
	if !ok {
		return nil, fmt.Errorf("unexpected state machine response of type %T", f.Response())
	}
	return res, nil
}

// wait waits for the outcome of a pending proposal, and converts hashicorp/raft errors to
// ErrNotLeader, ErrClosed or ErrUncertain.
func (n *Node) wait(ctx context.Context, outcome func() error) error {
	connected := n.isolation.context()
	done := make(chan error, 1)
	go func() {
		defer n.pending.end()
		done <- outcome()
	}()
	var err error
	select {
	case err = <-done:
	case <-connected.Done():
		err = context.Cause(connected)
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUncertain, ctx.Err())
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	case errors.Is(err, raft.ErrRaftShutdown):
		return fmt.Errorf("%w: %w", ErrClosed, err)
	}
	return fmt.Errorf("%w: %w", ErrUncertain, err)
}

// Barrier waits until all committed entries are applied. It works only on the leader.
func (n *Node) Barrier(ctx context.Context) error {
	if !n.pending.begin() {
		return ErrClosed
	}
	return n.wait(ctx, n.raft.Barrier(timeoutOf(ctx)).Error)
}

// LatestIndex implements Raft's ReadIndex: it confirms leadership with a quorum and returns an
// index that covers every command committed before the call.
func (n *Node) LatestIndex(ctx context.Context) (uint64, error) {
	commit := n.raft.CommitIndex()
	var l raft.Log
	if err := n.lazy.GetLog(commit, &l); err != nil || l.Term != n.raft.CurrentTerm() {
		err := n.Barrier(ctx)
		// A new leader's commit index may be stale until it commits an entry in its own term, so
		// return the index applied after the barrier.
		return n.State().Index, err
	}
	if err := n.verifyLeader(ctx); err != nil {
		return 0, err
	}
	for i := commit; i > 0; i-- {
		if err := n.lazy.GetLog(i, &l); err != nil {
			// The entries up to i were compacted into a snapshot, so the state includes them.
			return n.State().Index, nil
		}
		if l.Type == raft.LogCommand {
			return i, nil
		}
	}
	return 0, nil
}

// verifyLeader confirms the leadership with a quorum.
func (n *Node) verifyLeader(ctx context.Context) error {
	if n.IsLeader() && len(n.Voters()) == 1 {
		return nil // the library would answer the same, but only after a pending write
	}
	if !n.pending.begin() {
		return ErrClosed
	}
	// VerifyLeader has no timeout, so even the call must happen in the background.
	return n.wait(ctx, func() error { return n.raft.VerifyLeader().Error() })
}

// State returns the latest applied state.
func (n *Node) State() *state.State { return n.fsm.state() }

// IsLeader reports whether this node believes that it is the leader.
func (n *Node) IsLeader() bool { return n.raft.State() == raft.Leader && n.isolation.err() == nil }

// Leader returns the ID of the leader, or "" if this node knows of no leader.
func (n *Node) Leader() string {
	if n.isolation.err() != nil {
		return *n.isolation.leader.Load()
	}
	_, id := n.raft.LeaderWithID()
	return string(id)
}

// Leadership returns a channel that receives true when the node gains leadership and false when it
// loses it.
func (n *Node) Leadership() <-chan bool { return n.lead }

// Stats holds a node's term and log positions.
type Stats struct {
	Term, LastIndex, CommitIndex, AppliedIndex, SnapshotIndex uint64
}

// Stats returns the node's current statistics.
func (n *Node) Stats() Stats {
	return Stats{
		Term: n.raft.CurrentTerm(), LastIndex: n.raft.LastIndex(), CommitIndex: n.raft.CommitIndex(),
		AppliedIndex: n.raft.AppliedIndex(), SnapshotIndex: n.fsm.snapshotIndex.Load(),
	}
}

// Snapshot takes a snapshot now, which lets the library compact the log.
func (n *Node) Snapshot() error {
	err := n.raft.Snapshot().Error()
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	return err
}

// Close waits up to drainTimeout for in-flight proposals and stops the node.
func (n *Node) Close() error {
	n.closeOnce.Do(func() {
		var errs []error
		close(n.closing)
		n.workers.Wait()
		n.pending.close(drainTimeout)
		if n.raft != nil {
			errs = append(errs, n.raft.Shutdown().Error())
		}
		if n.votes != nil {
			n.votes.close()
		}
		if n.transport != nil {
			n.transport.CloseStreams()
			errs = append(errs, n.transport.Close())
			n.stream.closeAccepted()
		}
		for _, c := range n.closers {
			errs = append(errs, c.Close())
		}
		n.fsm.close()
		n.closeErr = errors.Join(errs...)
	})
	return n.closeErr
}

// Commands calls f for each command in (after, to]. to must be applied. It returns
// raft.ErrLogNotFound if entries have been compacted.
func (n *Node) Commands(after, to uint64, f func(index uint64, command []byte) error) error {
	var l raft.Log
	for i := after + 1; i <= to; i++ {
		if err := n.logs.GetLog(i, &l); err != nil {
			return err
		}
		if l.Type == raft.LogCommand {
			if err := f(i, l.Data); err != nil {
				return err
			}
		}
	}
	return nil
}

// Entry returns the term of the log entry at an index and the timestamp of its command. The term is
// 0 if the log does not have the entry, and the time is zero if the entry is not a stamped command.
func (n *Node) Entry(index uint64) (term uint64, stamped time.Time) {
	var l raft.Log
	if n.logs.GetLog(index, &l) != nil {
		return 0, time.Time{}
	}
	if l.Type == raft.LogCommand {
		_, stamped = describe(l.Data)
	}
	return l.Term, stamped
}
