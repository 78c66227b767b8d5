package feed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/streams"
)

const (
	// electionInterval is how often a server checks whether it should feed a table.
	electionInterval = time.Second
	// probeTimeout limits a liveness probe of another server.
	probeTimeout = 2 * time.Second
	// backoffResetAfter is how long a session must run for the retry backoff to be reset.
	backoffResetAfter = 5 * time.Second
	// failoverAfter is how long a stream may be unresponsive before another server takes over.
	// recheckInterval is how often the first server then retries the stream.
	failoverAfter   = 15 * time.Second
	recheckInterval = time.Minute
)

// errSessionObsolete ends a session that must restart with new settings or move to another server.
var errSessionObsolete = errors.New("the table's ingestion settings changed")

// Run feeds the table whenever this server is its feeder. It returns when the table's context
// is canceled.
func (fd *Feed) Run() {
	var wait retry.Backoff
	for fd.Ctx.Err() == nil {
		def := fd.Def()
		feeds, paused := fd.isFeeder()
		if !feeds || paused {
			fd.status.setInactive(fd, paused && feeds)
			fd.recheckStream(def)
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
		fd.status.recordError(err)
		fd.env.Log.Warn("transactional stream ingestion interrupted", "table", def.Name, "err", err)
		retry.Sleep(fd.Ctx, wait.Next())
	}
}

// feeder is one ingestion session. It reads from the committed offsets until an error or a change
// of settings. One reader per partition sends parts to gather, which forms micro-batches, and
// runCommits commits one while the next is gathered.
type feeder struct {
	env     *instance.Env
	svc     *Service
	feed    *Feed
	table   *schema.Table
	rules   *eventRules
	src     ingest.Source
	ctx     context.Context
	cancel  context.CancelCauseFunc
	parts   chan *feedPart
	batches chan *microBatch
	id      string // prefix of the session's block IDs

	resets     uint32     // offsetResets at the start of the session
	staging    sync.Mutex // serializes stage
	blockCount int        // number of blocks created; guarded by staging

	committedIndex uint64 // log index of the session's last commit; owned by runCommits
}

// runSession runs one feeder session with the given table definition.
func (fd *Feed) runSession(def *schema.Table) error {
	s := fd.svc
	rules, err := newEventRules(def)
	if err != nil {
		return err
	}
	src, warnings, err := fd.OpenStream(fd.Ctx, def, fd.events)
	if err != nil {
		fd.status.recordContact(err)
		return err
	}
	defer src.Close()
	for _, w := range warnings {
		s.env.Log.Info("stream configuration warning", "table", def.Name, "warning", w)
	}
	ctx, cancel := context.WithCancelCause(fd.Ctx)
	f := &feeder{env: s.env, svc: s, feed: fd, table: def, rules: rules, src: src, ctx: ctx, cancel: cancel, parts: make(chan *feedPart), batches: make(chan *microBatch), id: newFeedID(), resets: fd.offsetResets()}
	s.env.Log.Info("transactional stream ingestion started", "table", def.Name)
	var tasks sync.WaitGroup
	for _, run := range []func() error{f.watch, f.discover, f.gather, f.runCommits} {
		safego.Go(&tasks, run, f.abortOn)
	}
	tasks.Wait()
	cancel(nil)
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
		if feeds, paused := f.feed.isFeeder(); !feeds || paused || f.feed.Def() != f.table || f.feed.offsetResets() != f.resets {
			return errSessionObsolete
		}
	}
	return nil
}

// offsetResets returns how many times operators have moved the table's offsets.
func (fd *Feed) offsetResets() (n uint32) {
	t := fd.env.View.State().Tables[fd.Def().ID]
	if t == nil {
		return 0
	}
	for _, p := range t.Partitions[clusterstate.WritePartition].GetFed() {
		n += p.Moves
	}
	return n
}

// discover periodically starts readers for new partitions. Running readers continue if the listing
// fails.
func (f *feeder) discover() error {
	readers := map[uint32]*partitionReader{}
	var running sync.WaitGroup
	defer running.Wait()
	for {
		err := f.startReaders(readers, &running)
		switch {
		case f.ctx.Err() != nil:
			return nil
		case err != nil && len(readers) == 0:
			return err
		case err != nil:
			f.env.Metrics.StepErrors.WithLabelValues(metrics.StepFetch).Inc()
			f.env.Log.Warn("cannot read new stream partitions yet", "table", f.table.Name, "err", err)
		}
		f.feed.status.setRetention(f.src.RetentionMillis(f.ctx))
		if !retry.Sleep(f.ctx, f.svc.discoveryInterval) {
			return nil
		}
	}
}

// startReaders starts a reader for each unread partition whose parents are fully committed.
func (f *feeder) startReaders(readers map[uint32]*partitionReader, running *sync.WaitGroup) error {
	parts, err := f.src.Partitions(f.ctx)
	if f.ctx.Err() == nil {
		f.feed.status.recordContact(err)
	}
	if err != nil {
		return fmt.Errorf("could not list stream partitions: %w", err)
	}
	if err := f.register(parts); err != nil {
		return err
	}
	for _, p := range append(parts, f.expiredPartitions(parts)...) {
		at, old := f.committed(p.ID), readers[p.ID]
		if at == nil || fullyCommitted(p, at) || old != nil && !(old.ended.Load() && at.Done) || !f.parentsDone(p, parts) {
			continue
		}
		r, err := f.newPartitionReader(p, at)
		if err != nil {
			return err
		}
		readers[p.ID] = r
		safego.Go(running, func() error { r.run(); return nil }, f.abortOn)
	}
	return nil
}

// expiredPartitions returns the partitions that left the stream before they were fully read. Their
// readers detect and record the gap.
func (f *feeder) expiredPartitions(parts []ingest.Partition) (out []ingest.Partition) {
	t := f.env.View.State().Tables[f.table.ID]
	if t == nil || len(parts) == 0 {
		return nil
	}
	for _, at := range t.Partitions[clusterstate.WritePartition].GetFed() {
		if !at.Done && !slices.ContainsFunc(parts, func(p ingest.Partition) bool { return p.ID == at.Partition }) {
			out = append(out, ingest.Partition{ID: at.Partition, Name: strconv.Itoa(int(at.Partition)), Stream: at.Stream, Closed: true})
		}
	}
	return out
}

// fullyCommitted reports whether a partition was committed to its end. A partition with the same ID
// in a recreated stream is a different partition.
func fullyCommitted(p ingest.Partition, at *pb.FedPartition) bool {
	return at.Done && (p.Stream == "" || at.Stream == "" || p.Stream == at.Stream)
}

// committed returns a partition's committed position in this server's view, or nil.
func (f *feeder) committed(partition uint32) *pb.FedPartition {
	return committedPosition(f.env.View.State().Tables[f.table.ID], partition)
}

func committedPosition(t *clusterview.Table, partition uint32) *pb.FedPartition {
	if t == nil {
		return nil
	}
	for _, p := range t.Partitions[clusterstate.WritePartition].GetFed() {
		if p.Partition == partition {
			return p
		}
	}
	return nil
}

// parentsDone reports whether all known parents of p are fully committed.
func (f *feeder) parentsDone(p ingest.Partition, parts []ingest.Partition) bool {
	return !slices.ContainsFunc(p.Parents, func(id uint32) bool {
		at := f.committed(id)
		i := slices.IndexFunc(parts, func(p ingest.Partition) bool { return p.ID == id })
		return at != nil && !at.Done || at != nil && i >= 0 && !fullyCommitted(parts[i], at)
	})
}

// register commits the start offsets of new partitions, so that all feeders agree on them. The
// initial partitions start at the configured position, and later ones at their first record.
func (f *feeder) register(parts []ingest.Partition) error {
	start, err := streams.ParseStart(f.table.Config.Stream)
	if err != nil {
		return err
	}
	if t := f.env.View.State().Tables[f.table.ID]; t != nil && len(t.Partitions[clusterstate.WritePartition].GetFed()) > 0 {
		start = ingest.Start{Kind: ingest.StartEarliest}
	}
	w := &pb.TableWrites{TableId: f.table.ID}
	for _, p := range parts {
		if f.committed(p.ID) != nil {
			continue
		}
		off, err := f.src.Resolve(f.ctx, p.ID, streams.PartitionStart(p, start))
		if err != nil {
			return fmt.Errorf("could not find the start of partition %s: %w", p.Name, err)
		}
		w.Fed = append(w.Fed, &pb.FedRange{To: &pb.FedPartition{Partition: p.ID, Offset: []byte(off), OffsetText: f.src.FormatOffset(off), Stream: p.Stream}})
	}
	if len(w.Fed) == 0 {
		return nil
	}
	index, err := f.propose(&pb.CommitWrites{Tables: []*pb.TableWrites{w}})
	if err != nil {
		return err
	}
	_, err = f.env.View.WaitFor(f.ctx, func(st *clusterview.State) bool { return st.Index >= index })
	return err
}

// propose commits c, retrying while the controllers are unavailable. Retries are safe because the
// log accepts each offset range only once.
func (f *feeder) propose(c *pb.CommitWrites) (index uint64, err error) {
	var wait retry.Backoff
	for {
		ctx, cancel := context.WithTimeout(f.ctx, instance.ProposeTimeout)
		res, err := f.env.Controller.Propose(ctx, &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: c}})
		cancel()
		var refused *api.Error
		if err == nil {
			return res.Index, nil
		}
		if f.ctx.Err() != nil || errors.As(err, &refused) && !errors.Is(err, api.ErrUnavailable) {
			return 0, fmt.Errorf("commit: %w", err)
		}
		f.env.Metrics.StepErrors.WithLabelValues(metrics.StepCommit).Inc()
		if !retry.Sleep(f.ctx, wait.Next()) {
			return 0, f.ctx.Err()
		}
	}
}
