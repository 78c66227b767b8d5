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
	fd.svc.feeds.Store(fd.Def().ID, fd)
	defer fd.svc.feeds.CompareAndDelete(fd.Def().ID, fd)
	safego.Daemon(&fd.env.WG, fd.runStatusLoop)
	// The server that reports a paused table needs the stream to measure the lag.
	needed := func() bool { return fd.feeder.Load() != nil || len(fd.Stream.Tracked()) > 0 }
	safego.Daemon(&fd.env.WG, func() { fd.Stream.Poll(needed, fd.discovered) })
	var wait retry.Backoff
	for fd.Ctx.Err() == nil {
		// Wait briefly for replicas to be assigned, which takes milliseconds for a new table.
		fd.awaitState(fd.Ctx, func() bool { return len(fd.bucketHolders()) > 0 })
		group := fd.commitGroup()
		if group == nil {
			retry.Sleep(fd.Ctx, pollInterval)
			continue
		}
		feeds, paused := group[0].isFeeder()
		if !feeds || paused || group[0] != fd {
			if (!feeds || paused) && fd.feeder.Load() == nil {
				fd.setInactive(paused && feeds)
			}
			retry.Sleep(fd.Ctx, fd.svc.ElectionInterval)
			continue
		}
		begun := time.Now()
		fd.svc.Sessions.Add(1)
		err := safego.Call(func() error { return fd.svc.runSession(group) })
		fd.svc.Sessions.Add(-1)
		if fd.Ctx.Err() != nil || errors.Is(err, errSessionObsolete) {
			continue
		}
		if time.Since(begun) > backoffResetAfter {
			wait.Reset()
		}
		for _, member := range group {
			member.reportError(err)
		}
		fd.env.Log.Warn("transactional stream ingestion interrupted", "table", fd.Def().Name, "err", err)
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

// feeder reads the stream of one table during a session. One reader per leased partition decodes records. The
// readers submit their rows as units, either directly or through a sequencer or a deliveryAssembler.
type feeder struct {
	*session
	feed       *Feed
	table      *schema.Table
	rules      *eventRules
	changes    *sequencer                       // nil unless the records are change events
	deliveries *deliveryAssembler               // nil unless the stream has commit markers
	verdicts   chan bool                        // carries the result of submit from the batcher
	listings   chan map[uint32]ingest.Partition // carries the stream's partition list from discovered to runReaders
	id         string                           // prefix of the IDs of the row blocks that this feeder writes
	resets     uint32                           // how often the table's offsets had been reset when the session started
	unlisted   map[uint32]time.Time             // see addExpired
	ended      sync.Map                         // *pb.StreamPosition by partition; see positions
	waits      waitSet

	blockCount     atomic.Uint64 // number of blocks created
	partitionCount atomic.Int32  // number of partitions being read, across all servers
	uncommitted    atomic.Int32  // number of pending commits with records of the table
	sharesBuffer   atomic.Bool   // see fillsBuffer
	waitingBytes   atomic.Int64  // see addWaiting
	markCommits    uint64        // number of commits with change marks; owned by runCommits
}

func newFeeder(s *session, fd *Feed) *feeder {
	def := fd.Def()
	f := &feeder{
		session: s, feed: fd, table: def, rules: newEventRules(def), id: newFeedID(), resets: fd.offsetResets(),
		verdicts: make(chan bool, 1), listings: make(chan map[uint32]ingest.Partition),
	}
	if def.Config.AppliesChanges() {
		f.changes = newSequencer(f)
	} else if def.Config.Stream.Commits.Marker != "" {
		f.deliveries = &deliveryAssembler{f: f, parts: make(chan deliveryPart), shares: map[uint32]*share{}, unit: &microBatch{f: f}}
	}
	return f
}

// stages returns the functions that the session must run concurrently.
func (f *feeder) stages() []func() error {
	switch {
	case f.changes != nil:
		return []func() error{f.runReaders, f.changes.run}
	case f.deliveries != nil:
		return []func() error{f.runReaders, f.deliveries.run}
	}
	return []func() error{f.runReaders}
}

// close releases the feeder's blocks and leases, after its stages have returned.
func (f *feeder) close() {
	f.svc.uploader.ReleaseAll(f.id)
	f.feed.leases.resign(f.committedIndex.Load())
	f.feed.announce()
	f.feed.feeder.Store(nil)
}

func (f *feeder) state() *clusterview.Table { return f.feed.state() }

// obsolete reports whether the table's definition or offsets have changed, or the table is paused.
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
			var tables []uint32
			for _, w := range c.Tables {
				tables = append(tables, w.TableId)
			}
			return 0, cmp.Or(f.env.View.AwaitLayoutSwitch(f.ctx, tables...), errSessionObsolete)
		}
		if errors.Is(err, errKeysMayConflict) { // no reason to yield, because another server would fare no better
			return 0, err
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
