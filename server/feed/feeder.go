package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
)

const (
	// electionInterval is how often a server checks whether it should feed a table.
	electionInterval = time.Second
	// probeTimeout limits a liveness probe of another server.
	probeTimeout = 2 * time.Second
	// backoffResetAfter is how long a session must run for the retry backoff to be reset.
	backoffResetAfter = 5 * time.Second
	// failoverAfter is how long a stream may be unresponsive before another server takes over.
	// recheckInterval is how long the first server then leaves silent partitions to the other one.
	failoverAfter   = 15 * time.Second
	recheckInterval = time.Minute
)

// errSessionObsolete ends a session that must restart with new settings or move to another server.
var errSessionObsolete = errors.New("ingestion must restart because the table's ingestion settings changed")

// Run ingests the table's stream whenever this server is chosen to do so (see isFeeder). It returns
// when the table's context is canceled.
func (fd *Feed) Run() {
	safego.Daemon(&fd.env.WG, fd.runStatusLoop)
	// The server that reports a paused table needs the stream to measure the lag.
	needed := func() bool { return fd.session.Load() != nil || len(fd.Stream.Tracked()) > 0 }
	safego.Daemon(&fd.env.WG, func() { fd.Stream.Poll(needed, fd.discovered) })
	var wait retry.Backoff
	for fd.Ctx.Err() == nil {
		// Wait briefly for replicas to be assigned, which takes milliseconds for a new table.
		fd.awaitState(fd.Ctx, func() bool { return len(fd.bucketHolders()) > 0 })
		def := fd.Def()
		feeds, paused := fd.isFeeder()
		if !feeds || paused {
			fd.setInactive(paused && feeds)
			retry.Sleep(fd.Ctx, fd.svc.ElectionInterval)
			continue
		}
		begun := time.Now()
		fd.svc.Sessions.Add(1)
		err := safego.Call(func() error { return fd.runSession(def) })
		fd.svc.Sessions.Add(-1)
		if fd.Ctx.Err() != nil || errors.Is(err, errSessionObsolete) {
			continue
		}
		if time.Since(begun) > backoffResetAfter {
			wait.Reset()
		}
		fd.reportError(err)
		fd.env.Log.Warn("transactional stream ingestion interrupted", "table", def.Name, "err", err)
		retry.Sleep(fd.Ctx, wait.Next())
	}
}

// awaitState waits until a condition on the cluster view holds, for at most a quarter of the election
// interval. The caller must cope with either outcome.
func (fd *Feed) awaitState(ctx context.Context, holds func() bool) {
	ctx, cancel := context.WithTimeout(ctx, fd.svc.ElectionInterval/4)
	defer cancel()
	_, _ = fd.env.View.WaitFor(ctx, func(*clusterview.State) bool { return holds() })
}

// feeder is one ingestion session. It reads the stream from the committed offsets until an error
// occurs or the table's settings change. It is a pipeline: one reader per leased partition decodes
// records, gather groups the rows into micro-batches, and runCommits commits each micro-batch while
// the next is being gathered. Change events pass through a sequencer before they are gathered.
type feeder struct {
	env      *instance.Env
	svc      *Service
	feed     *Feed
	table    *schema.Table
	rules    *eventRules
	changes  *sequencer // nil unless the records are change events
	ctx      context.Context
	cancel   context.CancelCauseFunc
	parts    chan *feedPart
	batches  chan *microBatch
	listings chan map[uint32]ingest.Partition // carries the stream's partition list from discovered to runReaders
	stopped  chan *blockSink                  // notifies the batching goroutine (gather) that a reader will send no more rows
	id       string                           // prefix of the IDs of the row blocks that this ingestion session writes
	resets   uint32                           // how often the table's offsets had been reset when the session started
	unlisted map[uint32]time.Time             // see addExpired

	blockCount     atomic.Uint64 // number of blocks created
	partitionCount atomic.Int32  // number of partitions being read, across all servers
	committedIndex atomic.Uint64 // log index of the session's last commit
	markCommits    uint64        // number of commits with change marks; owned by runCommits
}

func (f *feeder) state() *clusterview.Table { return f.feed.state() }

// runSession runs one feeder session with the given table definition.
func (fd *Feed) runSession(def *schema.Table) error {
	s := fd.svc
	ctx, cancel := context.WithCancelCause(fd.Ctx)
	f := &feeder{
		env: s.env, svc: s, feed: fd, table: def, rules: newEventRules(def), ctx: ctx, cancel: cancel, id: newFeedID(), resets: fd.offsetResets(),
		parts: make(chan *feedPart), batches: make(chan *microBatch), listings: make(chan map[uint32]ingest.Partition), stopped: make(chan *blockSink),
	}
	if def.Config.AppliesChanges() {
		f.changes = newSequencer(f)
	}
	s.env.Log.Info("transactional stream ingestion started", "table", def.Name)
	fd.session.Store(f)
	defer fd.session.Store(nil)
	fd.Stream.RequestDiscovery()
	var tasks sync.WaitGroup
	if f.changes != nil {
		safego.Go(&tasks, f.changes.run, f.abortOn)
	}
	for _, run := range []func() error{f.watch, f.runReaders, f.gather, f.runCommits} {
		safego.Go(&tasks, run, f.abortOn)
	}
	tasks.Wait()
	cancel(nil)
	s.uploader.ReleaseAll(f.id)
	fd.leases.resign(f.committedIndex.Load())
	fd.announce()
	return context.Cause(ctx)
}

// abortOn ends the session with err, unless err is nil.
func (f *feeder) abortOn(err error) {
	if err != nil {
		f.cancel(err)
	}
}

// watch ends the session when the definition or the offsets change, the table is paused, or another
// server takes over.
func (f *feeder) watch() error {
	for retry.Sleep(f.ctx, f.svc.ElectionInterval) {
		if feeds, _ := f.feed.isFeeder(); !feeds || f.obsolete() {
			return errSessionObsolete
		}
	}
	return nil
}

func (f *feeder) obsolete() bool {
	t := f.state()
	return t == nil || t.Pause() != nil || f.feed.Def() != f.table || f.feed.offsetResets() != f.resets
}

// offsetResets returns how many times operators have moved the table's offsets.
func (fd *Feed) offsetResets() (n uint32) {
	for _, p := range streamPositions(fd.state()) {
		n += p.Moves
	}
	return n
}

// propose commits c, retrying while the controllers are unavailable. Retries are safe because the
// log accepts each offset range only once. The commands in also are applied atomically with c.
func (f *feeder) propose(c *pb.CommitWrites, also ...*pb.Command) (index uint64, err error) {
	var wait retry.Backoff
	for {
		if err := f.ctx.Err(); err != nil {
			return 0, err
		}
		begun := time.Now()
		// Do not cancel the call when the session ends. The server that takes over the partitions
		// must start after this commit, so the commit's outcome has to be known.
		ctx, cancel := context.WithTimeout(f.feed.Ctx, instance.ProposeTimeout)
		cmd := &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: c}}
		if len(also) > 0 {
			c.Combine = nil
			cmd = &pb.Command{Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: append([]*pb.Command{cmd}, also...)}}}
		}
		res, err := f.env.Controller.Propose(ctx, cmd)
		cancel()
		var refused *api.Error
		if err == nil {
			return res.Index, nil
		}
		if errors.Is(err, &api.Error{Code: clusterstate.CodeLayoutSwitching}) {
			return 0, cmp.Or(f.env.View.AwaitLayoutSwitch(f.ctx, f.table.ID), errSessionObsolete)
		}
		f.feed.status.recordCommitFailure(begun, f.svc.FailoverAfter)
		if f.ctx.Err() != nil || errors.As(err, &refused) && !errors.Is(err, api.ErrUnavailable) {
			return 0, fmt.Errorf("commit: %w", err)
		}
		f.env.Metrics.StepErrors.WithLabelValues(metrics.StepCommit).Inc()
		if !retry.Sleep(f.ctx, wait.Next()) {
			return 0, f.ctx.Err()
		}
	}
}
