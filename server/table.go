package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// tableRuntime owns a table's stream connection and partition discovery. It lives as long as the
// table. Definition changes apply in place, so consuming segments survive them.
type tableRuntime struct {
	*streamTable
	env     *serverEnv
	svc     *tableSet
	cancel  context.CancelFunc
	changed chan struct{} // triggers partition discovery
	// retention is the stream's retention in ms, or -1 if unknown. It is cached so that reports
	// never wait for the stream.
	retention      atomic.Int64
	lastFetchError atomic.Int64 // time of the last failed fetch, in Unix ms
	watermarks     watermarks
	feed           *feedTable // idle unless the table has a feeder
	retentionAt    time.Time  // when the retention was fetched; owned by run
	discoveredAt   time.Time  // when the partitions were listed; owned by run
	// progress is keyed by segment name and owned by run.
	progress map[string]progress

	mu      sync.Mutex // guards the fields below
	stream  *tableStream
	stopped bool // the table was deleted or the server closes

	healthMu      sync.Mutex // guards the fields below
	healthRemoved bool       // stop has removed the health entry
	lastError     string     // why the stream cannot be read, "" when it can
	errorSince    int64      // µs since 1970
}

// consumeConfig configures consumption. The fields are described in server.Config.
type consumeConfig struct {
	OpenSource        OpenSource
	LeaveStream       func(ctx context.Context, left *schema.StreamConfig, others []*schema.StreamConfig) error
	DiscoveryInterval time.Duration
	StuckAfter        time.Duration
	// Scheduler shares the CPUs between backlogs and long queries.
	Scheduler *resource.Turns
}

// tableSet runs the consumers of a server and the stream connections of their tables. It is safe
// for concurrent use.
type tableSet struct {
	// catchUpTime is how long a lagging replica tries to reach an end offset. Tests change it
	// before the start.
	catchUpTime time.Duration

	cfg      consumeConfig
	env      *serverEnv
	segments *segmentSet
	peers    *peers
	keys     *keySets
	writes   *writeStore
	feeds    *feedService
	copied   sync.Map // time of the last attempt to copy a journal, by segment name

	mu        sync.Mutex
	tables    map[uint32]*tableRuntime
	consumers map[string]*consumer
}

// newTableSet returns a service without tables.
func newTableSet(env *serverEnv, set *segmentSet, pool *peers, keys *keySets, writes *writeStore, feeds *feedService, cfg consumeConfig) *tableSet {
	return &tableSet{
		catchUpTime: catchUpTime, cfg: cfg, env: env, segments: set, peers: pool, keys: keys, writes: writes, feeds: feeds,
		tables: map[uint32]*tableRuntime{}, consumers: map[string]*consumer{},
	}
}

// ensureTable creates a table's runtime or updates its definition. Only the reconcile loop calls
// it.
func (s *tableSet) ensureTable(t *clusterview.Table) {
	if !needsConsumers(t) {
		return
	}
	if old := s.runtime(t.Def.ID); old != nil {
		if old.update(t.Def) {
			s.interrupt(t.Def.ID)
		}
		return
	}
	ctx, cancel := context.WithCancel(s.env.ctx)
	shared := newStreamTable(ctx, s.env, t.Def, s.cfg.OpenSource, s.cfg.Scheduler)
	rt := &tableRuntime{streamTable: shared, env: s.env, svc: s, cancel: cancel, changed: make(chan struct{}, 1)}
	rt.feed = s.feeds.newTable(shared, streamEvents{rt}, s.appendedWrites)
	rt.retention.Store(-1)
	s.mu.Lock()
	s.tables[t.Def.ID] = rt
	s.mu.Unlock()
	safego.Daemon(&s.env.WG, rt.run)
	if t.Def.Config.Stream != nil && !t.Def.Config.Consumes() {
		safego.Daemon(&s.env.WG, rt.feed.runFeed)
	}
}

// update applies a newer definition. If the stream config changed, readers reconnect before their
// next fetch. Only the reconcile loop calls it.
func (rt *tableRuntime) update(def *schema.Table) (changed bool) {
	old := rt.Def()
	if def.Version <= old.Version {
		return false
	}
	rt.mu.Lock()
	rt.setDef(def)
	closeUnused := func() {}
	if !sameStream(streamOf(old), streamOf(def)) {
		closeUnused = rt.retire()
	}
	rt.mu.Unlock()
	closeUnused()
	if was, is := old.Config.Stream, def.Config.Stream; was != nil && (is == nil || !sameStream(was, is)) {
		rt.svc.deregisterStream(old)
	}
	rt.requestDiscovery()
	return true
}

// requestDiscovery triggers partition discovery without blocking.
func (rt *tableRuntime) requestDiscovery() {
	select {
	case rt.changed <- struct{}{}:
	default:
	}
}

// interrupt wakes a table's consumers, so that they notice a change immediately.
func (s *tableSet) interrupt(tableID uint32) {
	for _, c := range s.allConsumers() {
		if c.table.ID == tableID {
			c.wake()
		}
	}
}

// sameStream reports whether two configs can share a connection.
func sameStream(a, b *schema.StreamConfig) bool {
	return a.Kind == b.Kind && a.Topic == b.Topic && a.Metadata == b.Metadata && maps.Equal(a.Properties, b.Properties) &&
		slices.EqualFunc(a.Others, b.Others, sameStream)
}

func (s *tableSet) runtimes() []*tableRuntime {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.tables))
}

func (s *tableSet) runtime(id uint32) *tableRuntime {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tables[id]
}

// stopDroppedTables stops the runtimes of tables that no longer exist.
func (s *tableSet) stopDroppedTables(st *clusterview.State) {
	for _, rt := range s.removeRuntimes(func(id uint32) bool { return st.Tables[id] == nil }) {
		rt.stop()
		s.deregisterStream(rt.Def())
		s.env.metrics.deleteTable(rt.Def().Name)
	}
}

// close closes all streams. Their readers must have exited.
func (s *tableSet) close() {
	for _, rt := range s.removeRuntimes(func(uint32) bool { return true }) {
		rt.stop()
	}
}

// removeRuntimes unregisters and returns the matching runtimes. Stop them without holding mu:
// closing a source may wait for event callbacks that list the consumers.
func (s *tableSet) removeRuntimes(which func(id uint32) bool) (out []*tableRuntime) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, rt := range s.tables {
		if which(id) {
			out = append(out, rt)
			delete(s.tables, id)
		}
	}
	return out
}

// addConsumer registers c. It returns false if the segment already has a consumer.
func (s *tableSet) addConsumer(c *consumer) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.consumers[c.name()] != nil {
		return false
	}
	s.consumers[c.name()] = c
	return true
}

// consumes reports whether a partition has a consumer on this server.
func (s *tableSet) consumes(tableID, partition uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.consumers {
		if c.table.ID == tableID && c.seg.Partition == partition {
			return true
		}
	}
	return false
}

func (s *tableSet) removeConsumer(c *consumer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.consumers[c.name()] == c {
		delete(s.consumers, c.name())
	}
}

func (s *tableSet) consumer(name string) *consumer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.consumers[name]
}

func (s *tableSet) allConsumers() []*consumer {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]*consumer, 0, len(s.consumers))
	for _, c := range s.consumers {
		out = append(out, c)
	}
	return out
}

// stopConsumer ends the consumer of a segment, if any, and waits for it.
func (s *tableSet) stopConsumer(name string) {
	if c := s.consumer(name); c != nil {
		c.cancel()
		<-c.done
	}
}

// run polls the stream until the runtime stops.
func (rt *tableRuntime) run() {
	var wait backoff
	for rt.ctx.Err() == nil {
		pause := rt.svc.cfg.DiscoveryInterval
		if err := safego.Call(rt.poll); err != nil {
			rt.env.log.Warn("could not list stream partitions", "table", rt.Def().Name, "err", err)
			rt.setHealth(err.Error())
			pause = min(pause, wait.next())
		} else {
			// Listing partitions can succeed while fetches fail.
			if time.Since(time.UnixMilli(rt.lastFetchError.Load())) >= min(pause, errorWindow) {
				rt.setHealth("ok")
			}
			wait.reset()
		}
		rt.pause(pause)
	}
}

// poll discovers partitions, refreshes the retention, and checks for stalls and lag.
func (rt *tableRuntime) poll() error {
	src, err := rt.open(rt.ctx)
	if err != nil {
		return err
	}
	defer rt.release(src)
	if err := rt.discover(rt.ctx, src); err != nil {
		return err
	}
	if time.Since(rt.retentionAt) > time.Minute {
		rt.retentionAt = time.Now()
		rt.refreshRetention(rt.ctx, src)
	}
	rt.detectStuck(rt.ctx, src)
	rt.probeLag(rt.ctx, src)
	return nil
}

// pause sleeps for d, or until discovery is requested or the runtime stops.
func (rt *tableRuntime) pause(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-rt.changed:
	case <-rt.ctx.Done():
	}
}

func (rt *tableRuntime) refreshRetention(ctx context.Context, src ingest.Source) {
	ms, err := src.RetentionMillis(ctx)
	if err != nil {
		ms = -1
	}
	rt.retention.Store(ms)
}

// discover proposes partitions that the cluster does not know yet. The initial partitions start at
// the configured position. Later ones start at their first record, so nothing written between two
// polls is lost.
func (rt *tableRuntime) discover(ctx context.Context, src ingest.Source) error {
	now := rt.env.Now()
	parts, err := src.Partitions(ctx)
	if err != nil {
		return err
	}
	def := rt.Def()
	table := rt.env.view.State().Tables[def.ID]
	if table == nil {
		return nil
	}
	start, err := parseStart(streamOf(def))
	if err != nil {
		return err
	}
	if len(table.Partitions) > 0 {
		start = ingest.Start{Kind: ingest.StartEarliest}
	}
	rt.svc.reconnectReplaced(def.ID, parts)
	var fresh []*pb.Partition
	for _, p := range append(parts, missedPartitions(table, parts)...) {
		if isRegistered(table.Partitions[p.ID], p) {
			continue
		}
		at := partitionStart(p, start)
		if at.Kind == ingest.StartEarliest {
			at.Timestamp = rt.lastDiscovery(table, p.Stream)
		}
		off, err := src.Resolve(ctx, p.ID, at)
		if err != nil {
			return fmt.Errorf("could not find the start of partition %s: %w", p.Name, err)
		}
		fresh = append(fresh, &pb.Partition{TableId: def.ID, Id: p.ID, Name: p.Name, Parents: p.Parents,
			StartOffset: []byte(off), StartOffsetText: src.FormatOffset(off), Stream: p.Stream})
	}
	rt.discoveredAt = now
	if len(fresh) == 0 {
		return nil
	}
	_, err = rt.env.Controller.ProposePartitions(ctx, &pb.ProposePartitionsRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: rt.env.Instance.Id, TableId: def.ID,
		Partitions: fresh, TimeMicros: rt.env.Now().UnixMicro(),
	})
	return err
}

// isRegistered reports whether a listed partition needs no proposal. It needs one if it is new, has
// gained a stream identity, or changed identity while it has no consumer. A consumer reports such a
// change itself.
func isRegistered(p *pb.Partition, seen ingest.Partition) bool {
	return p != nil && (seen.Stream == "" || p.Stream == seen.Stream || p.Stream != "" && p.Opened && !p.Done)
}

// parseStart parses the start position of a stream config.
func parseStart(cfg *schema.StreamConfig) (ingest.Start, error) {
	switch cfg.Start {
	case "", "smallest", "earliest", "TRIM_HORIZON":
		return ingest.Start{Kind: ingest.StartEarliest}, nil
	case "largest", "latest", "LATEST":
		return ingest.Start{Kind: ingest.StartLatest}, nil
	}
	if off, ok := strings.CutPrefix(cfg.Start, "offset:"); ok {
		return ingest.Start{Kind: ingest.StartExplicit, Offset: off}, nil
	}
	if ms, err := strconv.ParseInt(cfg.Start, 10, 64); err == nil {
		return ingest.Start{Kind: ingest.StartTimestamp, Timestamp: ms}, nil
	}
	t, err := time.Parse(time.RFC3339Nano, cfg.Start)
	if err != nil {
		return ingest.Start{}, fmt.Errorf("stream start %q must be smallest, largest, offset:N, a timestamp or epoch milliseconds", cfg.Start)
	}
	return ingest.Start{Kind: ingest.StartTimestamp, Timestamp: t.UnixMilli()}, nil
}

// partitionStart returns the start position of one partition. Explicit offsets can be given per
// partition, as in "0=17,1=5"; unlisted partitions start at their first record. A single offset for
// all partitions does not apply to child shards.
func partitionStart(p ingest.Partition, start ingest.Start) ingest.Start {
	if start.Kind != ingest.StartExplicit {
		return start
	}
	if !byPartitions.MatchString(start.Offset) && len(p.Parents) == 0 {
		return start
	}
	for one := range strings.SplitSeq(start.Offset, ",") {
		if at, ok := strings.CutPrefix(one, strconv.FormatUint(uint64(p.ID), 10)+"="); ok {
			return ingest.Start{Kind: ingest.StartExplicit, Offset: at}
		}
	}
	return ingest.Start{Kind: ingest.StartEarliest}
}

var byPartitions = regexp.MustCompile(`^\d+=[^\s,]+(,\d+=[^\s,]+)*$`)

// streamEvents turns what a source reports into metrics and logs.
type streamEvents struct{ rt *tableRuntime }

var _ ingest.Events = streamEvents{}

// FetchRetry implements ingest.Events.
func (e streamEvents) FetchRetry(partition uint32, attempt int, err error) {
	s, def := e.rt.svc, e.rt.Def()
	state := consumerRetrying
	if errors.Is(err, ingest.ErrUnknownPartition) {
		state = consumerNoPartition
	} else {
		e.rt.lastFetchError.Store(time.Now().UnixMilli())
		s.env.metrics.retries.WithLabelValues(def.Name).Inc()
		e.rt.setHealth(err.Error())
	}
	for _, c := range s.allConsumers() {
		if c.table.ID == def.ID && c.seg.Partition == partition {
			c.setState(state, err)
		}
	}
	if state == consumerNoPartition {
		return
	}
	if attempt == 1 || attempt%10 == 0 {
		s.env.log.Warn("fetch failed; retrying", "table", def.Name, "partition", partition, "attempt", attempt, "err", err)
	}
}

// PartitionsChanged implements ingest.Events.
func (e streamEvents) PartitionsChanged(count int) {
	e.rt.env.log.Info("stream partitions changed", "table", e.rt.Def().Name, "partitions", count)
	e.rt.requestDiscovery()
}

// Throttled implements ingest.Events.
func (e streamEvents) Throttled(partition uint32) {
	e.rt.env.metrics.stepErrors.WithLabelValues(stepFetch).Inc()
}

// appendedWrites returns the end sequence number of a table's consuming write segment, or 0 if it
// has none here.
func (s *tableSet) appendedWrites(table uint32) (end uint64) {
	for _, c := range s.allConsumers() {
		if c.table.ID == table && c.seg.Partition == api.WritePartition {
			end = max(end, c.seg.FirstSeq+uint64(c.live.Rows()))
		}
	}
	return end
}

// cancelConsumers tells all consumers to stop, without waiting for them.
func (s *tableSet) cancelConsumers() {
	for _, c := range s.allConsumers() {
		c.cancel()
	}
}

// reopenStream makes a table's consumers reconnect.
func (s *tableSet) reopenStream(table uint32) {
	if rt := s.runtime(table); rt != nil {
		rt.reopen()
	}
}

// feedUnreachable reports whether this server has lost contact with the stream that feeds a table.
func (s *tableSet) feedUnreachable(table uint32) bool {
	rt := s.runtime(table)
	return rt != nil && rt.feed.unreachable()
}

// feedReports returns a report for each stream partition that this server feeds to a table.
func (s *tableSet) feedReports() (out []*pb.ConsumerReport) {
	for _, rt := range s.runtimes() {
		out = append(out, rt.feed.feedReports()...)
	}
	return out
}
