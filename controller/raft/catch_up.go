package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// catchUpFile marks a node that lost its log, and holds the index that it had reached. The node
// must not vote or campaign until it reaches that index again: it may have acknowledged entries
// that it no longer has, so its vote could elect a leader without them.
const catchUpFile = "refill"

// catchUp is the state of a node that may not vote yet, because it is joining or lost its log.
type catchUp struct {
	until        atomic.Uint64 // log index that the node must apply before it may vote
	on           atomic.Bool
	bootstrapped atomic.Bool // set by Bootstrap, because a new cluster has no log to catch up with
	dir          string
}

// notAdmitted is the target index of a node that no leader has added yet.
const notAdmitted = math.MaxUint64

// load reads catchUpFile, if it exists.
func (cu *catchUp) load() error {
	if cu.dir == "" {
		return nil
	}
	raw, err := os.ReadFile(filepath.Join(cu.dir, catchUpFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	until, err := strconv.ParseUint(strings.TrimSpace(string(raw)), 10, 64)
	if err != nil {
		return fmt.Errorf("%s: %w", filepath.Join(cu.dir, catchUpFile), err)
	}
	cu.until.Store(until)
	cu.on.Store(true)
	return nil
}

// begin disables voting until the node has caught up. Unlike guard, it also writes catchUpFile, so
// that voting stays disabled after a restart.
func (cu *catchUp) begin() error {
	cu.guard()
	return cu.save(notAdmitted)
}

// guard disables voting until a leader has admitted this node to the cluster and the node has
// applied the log up to its admission (see Node.Admit).
func (cu *catchUp) guard() {
	cu.bootstrapped.Store(false)
	cu.until.Store(notAdmitted)
	cu.on.Store(true)
}

func (cu *catchUp) save(until uint64) error {
	if cu.dir == "" {
		return nil
	}
	return writeSynced(cu.dir, catchUpFile, strconv.FormatUint(until, 10)+"\n")
}

// end enables voting.
func (cu *catchUp) end() error {
	if cu.dir != "" {
		if err := os.Remove(filepath.Join(cu.dir, catchUpFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	cu.on.Store(false)
	return nil
}

// asideDir returns a new path under which corrupt files are kept for inspection.
func asideDir(dir string) string {
	return filepath.Join(dir, "damaged-"+time.Now().UTC().Format("20060102T150405.000"))
}

// beginCatchUp moves the corrupt log and all snapshots aside, so that the leader resends
// everything. It preserves the term and vote if they are readable.
func beginCatchUp(dir string, good uint64, stable raft.StableStore, closeLog func() error) error {
	vote := readVote(stable)
	if err := closeLog(); err != nil {
		return err
	}
	if err := writeSynced(dir, catchUpFile, strconv.FormatUint(good, 10)+"\n"); err != nil {
		return err
	}
	if err := moveAside(dir, asideDir(dir)); err != nil {
		return err
	}
	return vote.save(dir)
}

// moveAside moves the log, the file that records its last index, and the snapshots from dir to the
// directory aside.
func moveAside(dir, aside string) error {
	if err := os.MkdirAll(aside, 0o700); err != nil {
		return err
	}
	for _, name := range []string{logDir, markFile, snapshotDir} {
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(aside, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("could not move the damaged Raft log aside: %w", err)
		}
	}
	return syncDir(dir)
}

// vote holds the current term and the last vote, as read from Raft's stable store.
type vote struct {
	numbers map[string]uint64
	voted   []byte
}

const (
	keyTerm     = "CurrentTerm"
	keyVoteTerm = "LastVoteTerm"
	keyVoteFor  = "LastVoteCand"
)

func readVote(s raft.StableStore) vote {
	v := vote{numbers: map[string]uint64{}}
	if s == nil {
		return v
	}
	for _, key := range []string{keyTerm, keyVoteTerm} {
		if n, err := s.GetUint64([]byte(key)); err == nil {
			v.numbers[key] = n
		}
	}
	v.voted, _ = s.Get([]byte(keyVoteFor)) // absent if the node never voted
	return v
}

// save writes the term and vote to a new stable store in dir.
func (v vote) save(dir string) error {
	st, err := openLog(dir, nil, newLogger(nil))
	if err != nil {
		return err
	}
	var errs []error
	for key, n := range v.numbers {
		errs = append(errs, st.stable.SetUint64([]byte(key), n))
	}
	if len(v.voted) > 0 {
		errs = append(errs, st.stable.Set([]byte(keyVoteFor), v.voted))
	}
	return errors.Join(append(errs, st.close())...)
}

// guardedTransport denies votes and leadership transfers while the node is catching up, and all
// requests while it is isolated.
type guardedTransport struct {
	*raft.NetworkTransport
	catchUp   *catchUp
	isolation *isolation
	rpcs      chan raft.RPC
	stop      chan struct{}
	done      chan struct{}
	// heartbeats is held for reading while a heartbeat is handled, and for writing to close stop.
	heartbeats sync.RWMutex
}

func guardVotes(inner *raft.NetworkTransport, cu *catchUp, iso *isolation) *guardedTransport {
	g := &guardedTransport{
		NetworkTransport: inner, catchUp: cu, isolation: iso, rpcs: make(chan raft.RPC), stop: make(chan struct{}), done: make(chan struct{}),
	}
	go g.run()
	return g
}

// Consumer implements raft.Transport.
func (g *guardedTransport) Consumer() <-chan raft.RPC { return g.rpcs }

// SetHeartbeatHandler implements raft.Transport.
func (g *guardedTransport) SetHeartbeatHandler(handle func(raft.RPC)) {
	g.NetworkTransport.SetHeartbeatHandler(g.untilClosed(handle))
}

// untilClosed wraps a heartbeat handler, so that close waits for running calls and later heartbeats
// are rejected.
//
// hashicorp/raft handles heartbeats on the transport's goroutines, which its Shutdown does not wait
// for. A heartbeat with a new term writes to the stable store, and the library panics if that store
// has been closed in the meantime.
func (g *guardedTransport) untilClosed(handle func(raft.RPC)) func(raft.RPC) {
	return func(rpc raft.RPC) {
		g.heartbeats.RLock()
		defer g.heartbeats.RUnlock()
		select {
		case <-g.stop:
			rpc.Respond(nil, raft.ErrRaftShutdown)
		default:
			if g.isolation.err() != nil {
				g.isolation.reject(rpc)
			} else {
				handle(rpc)
			}
		}
	}
}

func (g *guardedTransport) run() {
	defer close(g.done)
	for {
		select {
		case rpc := <-g.NetworkTransport.Consumer():
			if g.catchUp.on.Load() && denyElectionRPC(rpc) {
				continue
			}
			if req, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
				req.Entries = joinEntries(req.Entries)
			}
			connected := g.isolation.context()
			if connected.Err() != nil {
				g.isolation.reject(rpc)
				continue
			}
			select {
			case g.rpcs <- rpc:
			case <-connected.Done():
				g.isolation.reject(rpc)
			case <-g.stop:
				rpc.Respond(nil, raft.ErrRaftShutdown)
				return
			}
		case <-g.stop:
			return
		}
	}
}

var errCatchingUp = errors.New("this controller lost its Raft log and cannot vote until it has caught up with the leader")

// denyElectionRPC denies a vote or leadership transfer request. It returns false for other RPCs.
func denyElectionRPC(rpc raft.RPC) bool {
	switch c := rpc.Command.(type) {
	case *raft.RequestVoteRequest:
		rpc.Respond(&raft.RequestVoteResponse{RPCHeader: c.RPCHeader, Term: c.Term}, nil)
	case *raft.RequestPreVoteRequest:
		rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: c.RPCHeader, Term: c.Term}, nil)
	case *raft.TimeoutNowRequest:
		rpc.Respond(&raft.TimeoutNowResponse{RPCHeader: c.RPCHeader}, errCatchingUp)
	default:
		return false
	}
	return true
}

func (g *guardedTransport) close() {
	g.heartbeats.Lock()
	close(g.stop)
	g.heartbeats.Unlock()
	<-g.done
}

// never is a timeout long enough to disable elections.
const never = 24 * time.Hour

// awaitCatchUp enables voting and elections once the target index is applied.
func (n *Node) awaitCatchUp() {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-n.closing:
			return
		}
		whole := n.Leader() != "" && n.raft.AppliedIndex() >= max(n.catchUp.until.Load(), 1) && n.State().ClusterID != ""
		if !whole && !n.catchUp.bootstrapped.Load() {
			continue
		}
		if err := n.catchUp.end(); err != nil {
			n.fsm.log.Error("could not record completion of log recovery", "err", err)
			continue
		}
		if err := n.raft.ReloadConfig(n.normalConfig); err != nil {
			n.fsm.log.Error("could not re-enable elections after log recovery; this controller cannot become leader until it restarts", "err", err)
		}
		if whole {
			n.fsm.log.Info("log recovered from peers", "index", n.raft.AppliedIndex())
		}
		return
	}
}

// CatchingUp reports whether the node must replicate the log before it may vote.
func (n *Node) CatchingUp() bool { return n.catchUp.on.Load() }

// Exclude disables voting until a leader admits the node again, because another node may have the
// same ID. It must not run concurrently with itself or with Close.
func (n *Node) Exclude() error {
	if n.CatchingUp() {
		return nil
	}
	n.catchUp.guard()
	conf := n.normalConfig
	conf.HeartbeatTimeout, conf.ElectionTimeout = never, never
	n.workers.Go(n.awaitCatchUp)
	return n.raft.ReloadConfig(conf)
}

// Waiting reports whether the node has yet to be admitted by a leader.
func (n *Node) Waiting() bool { return n.CatchingUp() && n.catchUp.until.Load() == notAdmitted }
