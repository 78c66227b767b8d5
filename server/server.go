// Package server implements the server role, which stores rows and executes query fragments. It
// wires the components in its subpackages together, reconciles them with the cluster state that the
// controllers decide, and exposes them over gRPC and HTTP. DESIGN.md has the package map, the
// invariants and the lock order.
package server

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/exec"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/consume"
	"github.com/alluviumdb/alluvium/server/executor"
	"github.com/alluviumdb/alluvium/server/feed"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/lifecycle"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/peer"
	"github.com/alluviumdb/alluvium/server/pkindex"
	"github.com/alluviumdb/alluvium/server/segstore"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/visibility"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// Server is one server instance.
//
// The reconcile loop starts and stops all work on segments. A segment has at most one writer at a
// time: its consumer, and then one task (build, load, upload). Queries only read.
type Server struct {
	cfg    Config
	env    *instance.Env
	cancel context.CancelFunc // cancels the context of env
	gate   *auth.Gate
	cache  *blockcache.Cache

	// The server's components, in dependency order from the lowest layer up.
	segments  *segstore.Set
	peers     *peer.Pool
	keys      *pkindex.Set
	temporals *visibility.TemporalCache
	writes    *writelog.Store
	feeds     *feed.Service
	consumers *consume.Service
	sealed    *lifecycle.Service
	scrubber  *lifecycle.Scrubber
	fragments *executor.Service

	usage     resource.Usage
	jsonPaths pathCollector
	peerSlots chan struct{} // limits concurrent copies to other servers
	serving   servingReporter
	dir       dirIdentity
	reports   segmentReports
	// keySamples holds the latest samples of the primary-key indexes, for heartbeats.
	keySamples atomic.Pointer[[]*pb.KeySample]
	// wiped is the number of the last wipe job (erasure of purged rows from disk) that this server
	// has completed.
	wiped atomic.Uint64
	// hasLeader is true if a leader answered the last heartbeat.
	hasLeader atomic.Bool

	// The fields below are owned by Start and then by the reconcile loop.
	clusterID string
	progress  reconcileProgress
	// nothingDiscarded is true once the directory for files discarded after a quorum loss was found
	// empty, so that it is not listed again. See quorum_loss_rollback.go.
	nothingDiscarded bool
}

// New returns a server that does nothing until Start.
func New(cfg Config) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	view := clusterview.New(cfg.Instance.Id, cfg.Logger)
	// The files of key indexes are mapped, and bypass cfg.FS. Primary-key indexes encrypt their own entries, which the arrays
	// of temporal indexes cannot.
	var keyArena *resource.Arena
	temporalDir := ""
	if cfg.FS == vfs.OS {
		keyArena = resource.NewArena(cfg.MaxConsumingBytes/4*3, cfg.DataDir)
		if keyArena.Encrypted = cfg.Keys != nil; !keyArena.Encrypted {
			temporalDir = cfg.DataDir
		}
	}
	cfg.FS = crypt.FS(cfg.Keys, cfg.Disk.FS(cfg.FS), encryptionRule(cfg.DataDir, view))
	ctx, cancel := context.WithCancel(context.Background())
	scheduler := resource.NewCPUScheduler(resource.Cores())
	env := instance.NewEnv(ctx, instance.Config{
		Instance: cfg.Instance, DataDir: cfg.DataDir, FS: cfg.FS, Disk: cfg.Disk, Controller: cfg.Controller, DeepStore: cfg.DeepStore,
		Crashes: cfg.Crashes, Memory: cfg.Memory, Meter: cfg.Meter, View: view, Log: cfg.Logger.With("instance", cfg.Instance.Id),
	}, metrics.New(cfg.Registerer))
	s := &Server{
		cfg: cfg, env: env, cancel: cancel, cache: cfg.blockCache(),
		usage: resource.Usage{Scheduler: scheduler}, peerSlots: make(chan struct{}, 4),
	}
	s.cfg.OpenSource = func(ctx context.Context, stream *schema.StreamConfig, onRetry ingest.RetryFunc) (ingest.Source, []string, error) {
		return cfg.OpenSource(ingest.WithCluster(ctx, view.State().ClusterID), stream, onRetry)
	}
	view.WantSecrets()
	view.WantOwn()
	s.gate = auth.NewGate(view, cfg.Secret, func() bool { return cfg.Demo && view.NoUsers() })

	s.segments = segstore.NewSet()
	s.segments.Memory.Limit.Store(cfg.MaxConsumingBytes)
	s.segments.Memory.Arena = keyArena
	s.peers = peer.NewPool(env, api.QueryDialOptions(cfg.Secret, api.WithDialer(cfg.Dial)))
	s.keys = pkindex.NewSet(env, s.segments, func(segs []segment.Segment, cause error) { s.sealed.QuarantineCorrupt(segs, cause) })
	s.keys.Secret = cfg.Secret
	s.writes = writelog.NewStore(env, blockstore.NewReader(cfg.DeepStore, cfg.Keys))
	s.feeds = feed.New(env, s.peers, cfg.Keys)
	s.feeds.Blocks = s.writes.Reader
	s.consumers = consume.New(env, s.segments, s.peers, s.keys, s.writes, s.feeds, consume.Config{
		Config:      streams.Config{OpenSource: s.cfg.OpenSource, Scheduler: scheduler, DiscoveryInterval: cfg.DiscoveryInterval, StuckAfter: cfg.StuckAfter},
		LeaveStream: cfg.LeaveStream,
	})
	s.sealed = lifecycle.New(env, s.segments, s.peers, s.keys, s.consumers, s.cache, lifecycle.Config{
		Keys: cfg.Keys, DiskBytes: cfg.DiskBytes,
		ScrubInterval: cfg.ScrubInterval, ScrubBytes: cfg.ScrubBytes,
	})
	s.segments.Limits = segstore.OpenLimits{Bytes: cfg.OpenSegmentBytes, Mappings: cfg.Mappings}
	s.segments.Opener, s.segments.OnChange = s.sealed.OpenClosed, env.Unsettled.Mark
	s.scrubber = lifecycle.NewScrubber(s.sealed, cfg.ScrubAge)
	engine := exec.New(cfg.engine(scheduler))
	s.temporals = visibility.NewTemporalCache(env.Log, cfg.temporalBytes(), temporalDir)
	s.fragments = executor.New(env, s.segments, s.peers, s.writes, s.consumers, s.sealed, executor.Config{
		Engine: engine, Filters: visibility.NewFilters(env, s.segments, s.keys, s.temporals), Memory: cfg.Memory, Spill: cfg.Spill,
	})
	s.feeds.Execute = s.fragments.Execute
	s.addCaches()
	if cfg.Registerer != nil {
		cfg.Registerer.MustRegister(newCacheMetrics(engine, s.temporals), pkindex.NewCollector(s.keys), streams.NewUsageCollector(cfg.StreamUsage))
		s.sealed.RegisterMetrics(cfg.Registerer)
	}
	env.Health.Set("controller", "not yet connected")
	return s, nil
}

// addCaches sets the capacities of the server's caches, and lets them give way to the process's other memory.
func (s *Server) addCaches() {
	add, budget := s.cfg.Memory.AddCache, resource.Process()
	add(stringCacheBytes(s.cfg.engine(nil).CacheBytes), encoding.SetStringCacheLimit)
	add(encoding.ChunkCacheBytes, encoding.SetChunkCacheLimit)
	add(blockstore.CacheBytes, s.writes.Reader.SetCapacity)
	add(budget.Consuming, mutable.SetLazyIndexLimit)
	add(s.segments.Masks.Capacity(), s.segments.Masks.SetCapacity)
	add(budget.Caches/2, s.jsonPaths.setCapacity)
	add(s.temporals.Capacity(), s.temporals.SetCapacity)
	add(s.cfg.DecryptedBytes, s.sealed.SetDecryptedLimit)
}

// ID returns the server's instance ID.
func (s *Server) ID() string { return s.env.Instance.Id }

// View returns the server's copy of the cluster state.
func (s *Server) View() *clusterview.View { return s.env.View }

// Start prepares the data directory and starts the background loops. It does not wait for
// readiness; see Health.
func (s *Server) Start() error {
	if err := s.env.FS.MkdirAll(s.env.SegmentDir()); err != nil {
		return fmt.Errorf("could not access the data directory: %w", err)
	}
	if err := s.bindCluster(); err != nil {
		return err
	}
	s.sealed.Init()
	if err := s.loadDirIdentity(); err != nil {
		return err
	}
	safego.Daemon(&s.env.WG, func() { s.env.View.Run(s.env.Ctx, s.env.Controller) })
	safego.Daemon(&s.env.WG, func() { s.env.View.RunLagProbe(s.env.Ctx, s.env.Controller) })
	safego.Daemon(&s.env.WG, s.runHeartbeatLoop)
	safego.Daemon(&s.env.WG, s.runJournalLoop)
	safego.Daemon(&s.env.WG, s.runReconcileLoop)
	safego.Daemon(&s.env.WG, s.scrubber.Run)
	safego.Daemon(&s.env.WG, s.runKeyStatsLoop)
	return nil
}

// Close stops consumers and tasks, waits for them, and releases all segments. Consuming rows remain
// in their journals for the next start.
func (s *Server) Close() error {
	s.cancel()
	s.env.WG.Wait()
	s.sealed.SaveHotColumns(true)
	s.peers.Close()
	s.consumers.Close()
	// Close the segments before the primary-key indexes, because segments hold references to the
	// indexes.
	s.segments.Close()
	s.keys.Close()
	s.temporals.Clear()
	s.cache.Close()
	s.feeds.Close()
	s.writes.Close()
	return nil
}

// Execute runs a fragment and passes its result batches to emit, which takes ownership of them. If
// any segment is unavailable, it emits nothing and returns a *segstore.MissingError.
func (s *Server) Execute(ctx context.Context, queryID string, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
	return s.fragments.Execute(ctx, queryID, f, emit)
}

// Cancel cancels the running fragments of a query and reports whether there were any.
func (s *Server) Cancel(queryID string) bool { return s.fragments.Cancel(queryID) }

// Progress reports how current this server's partitions and cluster state are, and which queries are
// computing. It never fails.
func (s *Server) Progress(context.Context) (*pb.ProgressResponse, error) {
	res := &pb.ProgressResponse{HasLeader: s.hasLeader.Load(), AppliedIndex: s.env.View.State().Index}
	res.Lagging, res.Fed = s.consumers.Progress()
	res.ActiveWithinMillis = s.fragments.ActiveWithinMillis()
	return res, nil
}

// StreamOffsets resolves positions in a table's stream for the controllers.
func (s *Server) StreamOffsets(ctx context.Context, r *pb.StreamOffsetsRequest) (*pb.StreamOffsetsResponse, error) {
	return s.consumers.StreamOffsets(ctx, r)
}

// journalInterval is how often consuming rows are journaled, and so roughly how much a server
// rereads after a crash.
const journalInterval = time.Second

// runJournalLoop periodically writes the journals of consuming segments, and the list of recently
// queried columns, to disk until the server closes.
func (s *Server) runJournalLoop() {
	for retry.Sleep(s.env.Ctx, journalInterval) {
		s.consumers.FlushJournals()
		s.sealed.SaveHotColumns(false)
	}
}
