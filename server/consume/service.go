// Package consume reads stream partitions into consuming segments. It discovers partitions,
// journals rows, agrees with the other replicas on where each segment ends, and handles offset gaps
// and operator requests. Package lifecycle takes over once a segment has ended.
//
// Terms:
//
//   - A write partition presents a table's committed SQL writes as a stream (package writelog).
//   - A feeder commits the records of an external stream to write partitions (package feed).
//   - The journal is the on-disk copy of a consuming segment.
//   - A sequence mark maps a stream offset to a row sequence number.
//   - The watermark is the highest position of a partition that queries may have seen.
package consume

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/feed"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/peer"
	"github.com/alluviumdb/alluvium/server/pkindex"
	"github.com/alluviumdb/alluvium/server/segstore"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// needsConsumers reports whether a table has a stream or a write partition.
func needsConsumers(t *clusterview.Table) bool {
	return t.Def.Source().HasStream() || t.Partitions[clusterstate.WritePartition] != nil
}

// Config configures consumption. The fields are described in server.Config.
type Config struct {
	streams.Config
	LeaveStream func(ctx context.Context, left *schema.StreamConfig, others []*schema.StreamConfig) error
}

// Service runs the consumers of a server and the stream connections of their tables. It is safe
// for concurrent use.
type Service struct {
	// CatchUpTime is how long a lagging replica tries to reach a segment's end offset before it
	// downloads the segment instead. Tests may change it before any consumer starts.
	CatchUpTime time.Duration

	cfg        Config
	env        *instance.Env
	segments   *segstore.Set
	peers      *peer.Pool
	keys       *pkindex.Set
	writes     *writelog.Store
	feeds      *feed.Service
	copied     sync.Map // time of the last attempt to copy a journal, by segment name
	unreadable sync.Map // time since which the reads of a journal have failed, by segment name
	// blockSlots limits the large blocks that are being appended, and so by how much they can exceed the memory limit.
	// Tables that merge rows use mergeSlots instead, because a small block of theirs can hold a slot for many seconds.
	blockSlots, mergeSlots chan struct{}
	// mergeTurns stops one table, or the tables of one owner other than an administrator, from taking all mergeSlots.
	mergeTurns resource.KeyedSlots

	mu        sync.Mutex
	tables    map[uint32]*tableRuntime
	consumers map[string]*Consumer
	byTable   map[uint32][]*Consumer // the same consumers, by table ID
	finishing finisher
}

// New returns a service without tables.
func New(env *instance.Env, set *segstore.Set, pool *peer.Pool, keys *pkindex.Set, writes *writelog.Store, feeds *feed.Service, cfg Config) *Service {
	return &Service{
		CatchUpTime: catchUpTime, cfg: cfg, env: env, segments: set, peers: pool, keys: keys, writes: writes, feeds: feeds,
		tables: map[uint32]*tableRuntime{}, consumers: map[string]*Consumer{}, byTable: map[uint32][]*Consumer{},
		blockSlots: make(chan struct{}, resource.Cores()), mergeSlots: make(chan struct{}, resource.Cores()+1),
		mergeTurns: resource.KeyedSlots{PerKey: resource.Cores()},
	}
}

// EnsureTable creates a table's runtime or updates its definition. Only the reconcile loop calls
// it.
func (s *Service) EnsureTable(t *clusterview.Table) {
	if !needsConsumers(t) {
		return
	}
	if old := s.runtime(t.Def.ID); old != nil {
		was := old.Def().Name
		if old.update(t.Def); metrics.TableLabel(was) != metrics.TableLabel(t.Def.Name) {
			s.env.Metrics.DeleteTable(was) // the consumers' reports miss a name that lasts less than a heartbeat
		}
		return
	}
	ctx, cancel := context.WithCancel(s.env.Ctx)
	rt := &tableRuntime{Table: streams.NewTable(ctx, s.env, t.Def, s.cfg.Config), env: s.env, svc: s, cancel: cancel}
	rt.version.Store(t.Def.Version)
	fed, kind := t.Def.Source() == schema.SourceStreamAndSQL, "stream"
	if fed {
		kind = "writes"
	}
	rt.stream, rt.feed = rt.NewStream(kind, rt.connect), s.feeds.NewFeed(rt.Table, s.appendedWrites)
	s.mu.Lock()
	s.tables[t.Def.ID] = rt
	s.mu.Unlock()
	safego.Daemon(&s.env.WG, func() { rt.stream.Poll(func() bool { return true }, rt.register) })
	if fed {
		safego.Daemon(&s.env.WG, rt.feed.Run)
	}
}

func (s *Service) runtimes() []*tableRuntime {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.tables))
}

func (s *Service) runtime(id uint32) *tableRuntime {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tables[id]
}

// NotePurges passes each table's open purge to its stream, so that the readers report when they have reached the stream's end.
func (s *Service) NotePurges(st *clusterview.State) {
	open := map[uint32]uint64{}
	for _, job := range st.Jobs {
		if job.Kind == clusterstate.JobPurge && (job.Status == pb.JobStatus_JOB_RUNNING || job.Status == pb.JobStatus_JOB_PAUSED) {
			open[job.TableId] = max(open[job.TableId], job.Number)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, rt := range s.tables {
		rt.stream.SetPurge(open[id])
	}
}

// StopDroppedTables stops the runtimes of tables that no longer exist.
func (s *Service) StopDroppedTables(st *clusterview.State) {
	for _, rt := range s.removeRuntimes(func(id uint32) bool { return st.Tables[id] == nil }) {
		rt.stop()
		s.deregisterStream(rt.Def())
		s.env.Metrics.DeleteTable(rt.Def().Name)
	}
}

// Close closes all streams. Their readers must have exited.
func (s *Service) Close() {
	for _, rt := range s.removeRuntimes(func(uint32) bool { return true }) {
		rt.stop()
	}
}

// removeRuntimes unregisters and returns the matching runtimes. Stop them without holding mu:
// closing a source may block.
func (s *Service) removeRuntimes(which func(id uint32) bool) (out []*tableRuntime) {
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
func (s *Service) addConsumer(c *Consumer) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.consumers[c.Name()] != nil {
		return false
	}
	s.consumers[c.Name()] = c
	s.byTable[c.table.ID] = append(s.byTable[c.table.ID], c)
	return true
}

// consumes reports whether a partition has a consumer on this server.
func (s *Service) consumes(tableID, partition uint32) bool {
	return slices.ContainsFunc(s.consumersOf(tableID), func(c *Consumer) bool { return c.seg.Partition == partition })
}

func (s *Service) removeConsumer(c *Consumer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.consumers[c.Name()] == c {
		delete(s.consumers, c.Name())
		rest := slices.DeleteFunc(s.byTable[c.table.ID], func(other *Consumer) bool { return other == c })
		if s.byTable[c.table.ID] = rest; len(rest) == 0 {
			delete(s.byTable, c.table.ID)
		}
	}
}

// Consumer returns the consumer of a segment, or nil.
func (s *Service) Consumer(name string) *Consumer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.consumers[name]
}

// All returns the running consumers in no particular order.
func (s *Service) All() []*Consumer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.consumers))
}

// consumersOf returns the consumers of one table.
func (s *Service) consumersOf(table uint32) []*Consumer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.byTable[table])
}

// StopConsumer ends the consumer of a segment, if any, and waits for it.
func (s *Service) StopConsumer(name string) {
	if c := s.Consumer(name); c != nil {
		c.cancel()
		<-c.done
	}
}

// ForgetSegment discards what the service remembers about a segment that has left this server.
func (s *Service) ForgetSegment(name string) {
	s.copied.Delete(name)
	s.unreadable.Delete(name)
}

// appendedWrites returns the next sequence number of each bucket that has a consumer here.
func (s *Service) appendedWrites(table uint32) map[schema.Bucket]uint64 {
	ends := map[schema.Bucket]uint64{}
	for _, c := range s.consumersOf(table) {
		if b := schema.BucketOfPartition(c.seg.Partition); schema.IsWritePartition(c.seg.Partition) {
			ends[b] = max(ends[b], c.nextSeq())
		}
	}
	return ends
}

// CancelConsumers tells all consumers to stop, without waiting for them.
func (s *Service) CancelConsumers() {
	for _, c := range s.All() {
		c.cancel()
	}
}

// ReopenStream makes a table's consumers reconnect.
func (s *Service) ReopenStream(table uint32) {
	if rt := s.runtime(table); rt != nil {
		rt.stream.Disconnect()
	}
}

// CannotFeed reports whether another server should read a table's stream instead of this one.
func (s *Service) CannotFeed(table uint32) bool {
	rt := s.runtime(table)
	return rt != nil && rt.feed.Unavailable()
}

// ExchangeFeederStatus records another server's status as a reader of a table's stream (see package
// feed), and returns this server's status for the same table.
func (s *Service) ExchangeFeederStatus(peer *pb.FeederStatus) *pb.FeederStatus {
	if rt := s.runtime(peer.GetTableId()); rt != nil {
		return rt.feed.ExchangeStatus(peer)
	}
	return &pb.FeederStatus{Server: s.env.Instance.Id}
}

// FeedReports returns a report for each stream partition that this server ingests transactionally
// (see package feed).
func (s *Service) FeedReports() (out []*pb.ConsumerReport) {
	for _, rt := range s.runtimes() {
		out = append(out, rt.feed.Reports()...)
	}
	return out
}
