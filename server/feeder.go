package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
)

const (
	// electionInterval is how often a server checks whether it should feed a table.
	feedLook = time.Second
	// probeTimeout limits a liveness probe of another server.
	feedAnswer = 2 * time.Second
	// backoffResetAfter is how long a session must run for the retry backoff to be reset.
	feedRetry = 5 * time.Second
	// failoverAfter is how long a stream may be unresponsive before another server takes over.
	// recheckInterval is how often the first server then retries the stream.
	feedPatience = 15 * time.Second
	feedAgain    = time.Minute
)

// errSessionObsolete ends a session that must restart with new settings or move to another server.
var errFeedsNoMore = errors.New("the table's ingestion settings changed")

// runFeed feeds the table whenever this server is its feeder. It returns when the table's context
// is canceled.
func (rt *feedTable) keepFed() {
	var wait backoff
	for rt.ctx.Err() == nil {
		def := rt.table()
		feeds, paused := rt.feeds()
		if !feeds || paused {
			rt.fed.rest(rt, paused && feeds)
			rt.listen(def)
			sleep(rt.ctx, rt.srv.feedLook)
			continue
		}
		begun := time.Now()
		rt.srv.feeders.Add(1)
		err := safego.Call(func() error { return rt.feed(def) })
		rt.srv.feeders.Add(-1)
		if rt.ctx.Err() != nil || errors.Is(err, errFeedsNoMore) {
			continue
		}
		if time.Since(begun) > feedRetry {
			wait.reset()
		}
		rt.fed.fault(err)
		rt.env.log.Warn("transactional stream ingestion interrupted", "table", def.Name, "err", err)
		sleep(rt.ctx, wait.next())
	}
}

// isFeeder reports whether this server should feed the table, and whether the table is paused. A
// server that cannot reach the stream defers to one that can.
func (rt *feedTable) feeds() (feeds, paused bool) {
	s := rt.srv
	st := s.env.view.State()
	t := st.Tables[rt.table().ID]
	seg := t.WriteSegment()
	if seg == nil || s.env.draining.Load() || !slices.Contains(seg.Replicas, s.env.Instance.Id) {
		return false, false
	}
	order := feedOrder(seg)
	before := slices.Index(order, s.env.Instance.Id)
	takes := func(id string) bool { return rt.ctx.Err() != nil || s.isThere(st.Instances[id], seg) }
	if slices.ContainsFunc(order[:before], takes) || rt.unreachable() && slices.ContainsFunc(order[before+1:], takes) {
		return false, false
	}
	return true, t.Pause() != nil
}

// feedOrder returns a segment's replicas in order of priority as feeders: serving replicas first.
func feedOrder(seg *pb.Segment) []string {
	serves := func(id string) bool { return slices.Contains(seg.Serving, id) }
	first := slices.DeleteFunc(slices.Clone(seg.Replicas), func(id string) bool { return !serves(id) })
	return append(first, slices.DeleteFunc(slices.Clone(seg.Replicas), serves)...)
}

// recheckStream periodically tests whether an unreachable stream has recovered.
func (rt *feedTable) listen(def *schema.Table) {
	if !rt.fed.tries(rt.srv.feedAgain) {
		return
	}
	ctx, cancel := context.WithTimeout(rt.ctx, streamCheckTime)
	defer cancel()
	src, _, err := rt.openStream(ctx, def, nil)
	if err == nil {
		defer src.Close()
		err = tryStream(ctx, src, def.Config.Stream)
	}
	rt.fed.heard(err)
}

// peerCanFeed reports whether another server is reachable and has not lost contact with the table's
// stream.
func (s *feedService) isThere(in *pb.Instance, seg *pb.Segment) bool {
	if in == nil || in.GrpcAddr == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(s.env.ctx, feedAnswer)
	defer cancel()
	r := &pb.CopySegmentRequest{ProtocolVersion: api.ProtocolVersion, TableId: seg.TableId, Segment: seg.Name, Probe: true, Feeds: true}
	err := s.peers.fromPeer(ctx, in, r, func(r *copyReader) error {
		_, err := r.next()
		return err
	})
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		return false
	}
	return ctx.Err() == nil
}

// feeder is one ingestion session. It reads from the committed offsets until an error or a change
// of settings. One reader per partition sends parts to gather, which forms micro-batches, and
// runCommits commits one while the next is gathered.
type feeder struct {
	env    *serverEnv
	srv    *feedService
	rt     *feedTable
	table  *schema.Table
	rules  *eventRules
	src    ingest.Source
	ctx    context.Context
	cancel context.CancelCauseFunc
	parts  chan *feedPart
	cuts   chan *feedCut
	id     string // prefix of the session's block IDs

	moves   uint32     // offsetResets at the start of the session
	staging sync.Mutex // serializes stage
	made    int        // number of blocks created; guarded by staging
}

// runSession runs one feeder session with the given table definition.
func (rt *feedTable) feed(def *schema.Table) error {
	s := rt.srv
	rules, err := newEventRules(def)
	if err != nil {
		return err
	}
	src, warnings, err := rt.openStream(rt.ctx, def, rt.events)
	if err != nil {
		rt.fed.heard(err)
		return err
	}
	defer src.Close()
	for _, w := range warnings {
		s.env.log.Info("stream configuration warning", "table", def.Name, "warning", w)
	}
	ctx, cancel := context.WithCancelCause(rt.ctx)
	f := &feeder{env: s.env, srv: s, rt: rt, table: def, rules: rules, src: src, ctx: ctx, cancel: cancel, parts: make(chan *feedPart), cuts: make(chan *feedCut), id: newFeedID(), moves: rt.moves()}
	s.env.log.Info("transactional stream ingestion started", "table", def.Name)
	var tasks sync.WaitGroup
	for _, run := range []func() error{f.watch, f.discover, f.gather, f.commits} {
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
	for sleep(f.ctx, f.srv.feedLook) {
		if feeds, paused := f.rt.feeds(); !feeds || paused || f.rt.table() != f.table || f.rt.moves() != f.moves {
			return errFeedsNoMore
		}
	}
	return nil
}

// offsetResets returns how many times operators have moved the table's offsets.
func (rt *feedTable) moves() (n uint32) {
	t := rt.env.view.State().Tables[rt.table().ID]
	if t == nil {
		return 0
	}
	for _, p := range t.Partitions[api.WritePartition].GetFed() {
		n += p.Moves
	}
	return n
}

// discover periodically starts readers for new partitions. Running readers continue if the listing
// fails.
func (f *feeder) discover() error {
	readers := map[uint32]*partFeeder{}
	var running sync.WaitGroup
	defer running.Wait()
	for {
		err := f.look(readers, &running)
		switch {
		case f.ctx.Err() != nil:
			return nil
		case err != nil && len(readers) == 0:
			return err
		case err != nil:
			f.env.metrics.stepErrors.WithLabelValues(stepFetch).Inc()
			f.env.log.Warn("cannot read new stream partitions yet", "table", f.table.Name, "err", err)
		}
		f.rt.fed.keeps(f.src.RetentionMillis(f.ctx))
		if !sleep(f.ctx, f.srv.discoveryInterval) {
			return nil
		}
	}
}

// startReaders starts a reader for each unread partition whose parents are fully committed.
func (f *feeder) look(readers map[uint32]*partFeeder, running *sync.WaitGroup) error {
	parts, err := f.src.Partitions(f.ctx)
	if f.ctx.Err() == nil {
		f.rt.fed.heard(err)
	}
	if err != nil {
		return fmt.Errorf("could not list stream partitions: %w", err)
	}
	if err := f.register(parts); err != nil {
		return err
	}
	for _, p := range append(parts, f.forgotten(parts)...) {
		at, old := f.committed(p.ID), readers[p.ID]
		if at == nil || readToEnd(p, at) || old != nil && !(old.ended.Load() && at.Done) || !f.parentsDone(p, parts) {
			continue
		}
		r, err := f.newPartFeeder(p, at)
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
func (f *feeder) forgotten(parts []ingest.Partition) (out []ingest.Partition) {
	t := f.env.view.State().Tables[f.table.ID]
	if t == nil || len(parts) == 0 {
		return nil
	}
	for _, at := range t.Partitions[api.WritePartition].GetFed() {
		if !at.Done && !slices.ContainsFunc(parts, func(p ingest.Partition) bool { return p.ID == at.Partition }) {
			out = append(out, ingest.Partition{ID: at.Partition, Name: strconv.Itoa(int(at.Partition)), Stream: at.Stream, Closed: true})
		}
	}
	return out
}

// fullyCommitted reports whether a partition was committed to its end. A partition with the same ID
// in a recreated stream is a different partition.
func readToEnd(p ingest.Partition, at *pb.FedPartition) bool {
	return at.Done && (p.Stream == "" || at.Stream == "" || p.Stream == at.Stream)
}

// committed returns a partition's committed position in this server's view, or nil.
func (f *feeder) committed(partition uint32) *pb.FedPartition {
	return fedUpTo(f.env.view.State().Tables[f.table.ID], partition)
}

func fedUpTo(t *clusterview.Table, partition uint32) *pb.FedPartition {
	if t == nil {
		return nil
	}
	for _, p := range t.Partitions[api.WritePartition].GetFed() {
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
		return at != nil && !at.Done || at != nil && i >= 0 && !readToEnd(parts[i], at)
	})
}

// register commits the start offsets of new partitions, so that all feeders agree on them. The
// initial partitions start at the configured position, and later ones at their first record.
func (f *feeder) register(parts []ingest.Partition) error {
	start, err := startOf(f.table.Config.Stream)
	if err != nil {
		return err
	}
	if t := f.env.view.State().Tables[f.table.ID]; t != nil && len(t.Partitions[api.WritePartition].GetFed()) > 0 {
		start = ingest.Start{Kind: ingest.StartEarliest}
	}
	w := &pb.TableWrites{TableId: f.table.ID}
	for _, p := range parts {
		if f.committed(p.ID) != nil {
			continue
		}
		off, err := f.src.Resolve(f.ctx, p.ID, startIn(p, start))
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
	_, err = f.env.view.WaitFor(f.ctx, func(st *clusterview.State) bool { return st.Index >= index })
	return err
}

// propose commits c, retrying while the controllers are unavailable. Retries are safe because the
// log accepts each offset range only once.
func (f *feeder) propose(c *pb.CommitWrites) (index uint64, err error) {
	var wait backoff
	for {
		ctx, cancel := context.WithTimeout(f.ctx, endTimeout)
		res, err := f.env.Controller.Propose(ctx, &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: c}})
		cancel()
		var refused *api.Error
		if err == nil {
			return res.Index, nil
		}
		if f.ctx.Err() != nil || errors.As(err, &refused) && !errors.Is(err, api.ErrUnavailable) {
			return 0, fmt.Errorf("commit: %w", err)
		}
		f.env.metrics.stepErrors.WithLabelValues(stepCommit).Inc()
		if !sleep(f.ctx, wait.next()) {
			return 0, f.ctx.Err()
		}
	}
}
