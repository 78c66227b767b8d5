// Package server implements the server role, which stores rows and executes query fragments. It
// wires the components in its subpackages together, reconciles them with the cluster state that the
// controllers decide, and exposes them over gRPC and HTTP. DESIGN.md has the package map, the
// invariants and the lock order.
package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/auth"
	"github.com/alluviumdb/alluvium/internal/certs"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/crypt"
	"github.com/alluviumdb/alluvium/internal/keyring"
	"github.com/alluviumdb/alluvium/internal/metering"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/exec"
	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// OpenSource opens the stream of a table.
type OpenSource func(ctx context.Context, cfg *schema.StreamConfig, ev ingest.Events) (ingest.Source, []string, error)

// Config configures a Server.
type Config struct {
	// Instance describes this server to the cluster.
	Instance *pb.Instance
	// DataDir holds segment files.
	DataDir    string
	FS         vfs.FS // nil means the operating system's
	Controller api.Controller
	DeepStore  objstore.Store
	// Standalone is true if the controller runs in this process, and so has the same deep store.
	Standalone bool
	OpenSource OpenSource
	// LeaveStream deregisters a table's stream consumer, unless one of the other streams needs it.
	// It may be nil.
	LeaveStream func(ctx context.Context, left *schema.StreamConfig, others []*schema.StreamConfig) error
	// Keys, if not nil, encrypts the files written to FS. DecryptedBytes then limits the memory for
	// decrypted segment data; zero means a quarter of the machine's memory.
	Keys           *keyring.Ring
	DecryptedBytes int64
	// StreamUsage returns the billable usage of stream sources. It may be nil.
	StreamUsage func() []ingest.Usage
	// Secret is the cluster secret, by which other roles may download segments.
	Secret string
	// Dial opens connections to other roles; nil means plain TCP.
	Dial certs.Dialer
	// Demo allows unauthenticated HTTP requests from this host while the cluster has no users.
	Demo bool
	// MaxConsumingBytes limits the memory of unbuilt segments. Above it the largest is sealed
	// early, and 25% above it consumers pause. Zero means an eighth of the machine's memory, at
	// most 4 GiB.
	MaxConsumingBytes int64
	// DiscoveryInterval is how often partitions are listed; 0 means 10 s.
	DiscoveryInterval time.Duration
	// HeartbeatInterval is the time between heartbeats; 0 means 1 s.
	HeartbeatInterval time.Duration
	// Workers bounds the goroutines of queries; see exec.Config.
	Workers int
	// CacheBytes limits the query caches; see exec.Config. Zero derives it from the machine's
	// memory.
	CacheBytes int64
	// BlockMemoryBytes and BlockDiskBytes limit the block cache for remote segments. Zero means an
	// eighth of the machine's memory, and a tenth of the disk up to 10 GiB. A negative
	// BlockDiskBytes disables the disk cache.
	BlockMemoryBytes, BlockDiskBytes int64
	// DiskBytes returns the usage of a directory's disk; nil means resource.DiskBytes.
	DiskBytes func(dir string) (used, total uint64)
	// CheckDisk returns an error while DataDir is not writable. It must not block, and may be nil.
	CheckDisk func() error
	// Memory is the pool that this process's statements share; nil means unlimited.
	Memory *resource.Pool
	// Spill is where exchange stages spill to disk. If nil, they fail when they run out of memory.
	Spill *resource.Spill
	// Meter records resource usage by table. It may be nil.
	Meter *metering.Meter
	// StuckAfter is how long a consumer may receive nothing from a stream that has new records; 0
	// means 2 min.
	StuckAfter time.Duration
	// ScrubInterval is the time between scrubs of local files and deep-store objects; 0 means 5
	// min, and a negative value disables scrubbing. ScrubBytes is the read rate per second; 0 means
	// 8 MiB.
	ScrubInterval time.Duration
	ScrubBytes    int64
	Now           func() time.Time // nil means time.Now
	// Refused is called when the cluster rejects this process because another one uses a copy of
	// its data directory. It may be nil.
	Refused    func(error)
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

func (c *Config) setDefaults() {
	if c.FS == nil {
		c.FS = vfs.OS
	}
	if c.MaxConsumingBytes == 0 {
		c.MaxConsumingBytes = min(resource.Process().Consuming, 4<<30)
	}
	if c.DiskBytes == nil {
		c.DiskBytes = resource.DiskBytes
	}
	if c.DecryptedBytes <= 0 {
		c.DecryptedBytes = 2 * resource.Process().Caches
	}
	if c.StreamUsage == nil {
		c.StreamUsage = func() []ingest.Usage { return nil }
	}
	if c.DiscoveryInterval == 0 {
		c.DiscoveryInterval = 10 * time.Second
	}
	if c.HeartbeatInterval == 0 {
		c.HeartbeatInterval = time.Second
	}
	if c.StuckAfter == 0 {
		c.StuckAfter = 2 * time.Minute
	}
	if c.ScrubInterval == 0 {
		c.ScrubInterval = 5 * time.Minute
	}
	if c.ScrubBytes <= 0 {
		c.ScrubBytes = 8 << 20
	}
	if c.Now == nil {
		c.Now = time.Now
	}
}

// engine configures the executor: on a small machine its caches are smaller than
// they are by default.
func (c *Config) engine(turns *resource.Turns) exec.Config {
	e := exec.Config{Workers: c.Workers, CacheBytes: c.CacheBytes, Turns: turns}
	if e.CacheBytes == 0 {
		e.CacheBytes = min(resource.Process().Caches, cache.DefaultBytes)
	}
	return e
}

// temporalBytes returns the cache size for the key indexes of temporal tables. The cache is
// separate from the result cache, which one large table would fill.
func (c *Config) temporalBytes() int64 {
	if c.CacheBytes != 0 {
		return c.CacheBytes
	}
	share, results := resource.Process().Caches, c.engine(nil).CacheBytes
	return max(share-results, results/2)
}

// minStringCacheBytes is the minimum cache size for decompressed dictionary strings.
const minStringCacheBytes = 32 << 20

// stringCacheBytes returns the cache size for decompressed dictionary strings.
func stringCacheBytes(caches int64) int64 { return max(caches/2, minStringCacheBytes) }

// Validate returns all errors in the configuration at once.
func (c *Config) Validate() error {
	var errs []error
	for name, missing := range map[string]bool{
		"Instance": c.Instance == nil, "DataDir": c.DataDir == "", "Controller": c.Controller == nil,
		"DeepStore": c.DeepStore == nil, "OpenSource": c.OpenSource == nil, "Logger": c.Logger == nil,
	} {
		if missing {
			errs = append(errs, fmt.Errorf("server: %s is missing", name))
		}
	}
	return errors.Join(errs...)
}

// Server is one server instance.
//
// The reconcile loop starts and stops all work on segments. A segment has at most one writer at a
// time: its consumer, and then one task (build, load, upload). Queries only read.
type Server struct {
	cfg    Config
	env    *serverEnv
	cancel context.CancelFunc // cancels the context of env
	gate   *auth.Gate
	cache  *blockcache.Cache

	// The components, from the lowest layer up.
	segments  *segmentSet
	peers     *peers
	keys      *keySets
	writes    *writeStore
	feeds     *feedService
	consumers *tableSet
	sealed    *sealedService
	fragments *execService

	usage     resource.Usage
	peerSlots chan struct{} // limits concurrent copies to other servers
	serving   servingReporter
	dir       dirIdentity
	deltas    heartbeatDeltas // owned by the heartbeat loop
	wiped     atomic.Uint64   // number of the last wipe job that is complete here

	// The fields below are owned by Start and then by the reconcile loop.
	clusterID string
	// nothingDiscarded is true once the directory of discarded files was found empty (recovery.go).
	nothingDiscarded bool
}

// New returns a server that does nothing until Start.
func New(cfg Config) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	view := clusterview.New(cfg.Instance.Id, cfg.Logger)
	cfg.FS = crypt.FS(cfg.Keys, cfg.FS, encryptionRule(cfg.DataDir, view))
	ctx, cancel := context.WithCancel(context.Background())
	encoding.KeepTexts(stringCacheBytes(cfg.engine(nil).CacheBytes))
	turns := resource.NewTurns(resource.Cores())
	env := newEnv(ctx, envConfig{
		Instance: cfg.Instance, DataDir: cfg.DataDir, FS: cfg.FS, Controller: cfg.Controller, DeepStore: cfg.DeepStore,
		Meter: cfg.Meter, Now: cfg.Now, view: view, log: cfg.Logger.With("instance", cfg.Instance.Id),
	}, newMetrics(cfg.Registerer))
	s := &Server{
		cfg: cfg, env: env, cancel: cancel, cache: cfg.blockCache(),
		usage: resource.Usage{Turns: turns}, peerSlots: make(chan struct{}, 4),
	}
	s.cfg.OpenSource = func(ctx context.Context, stream *schema.StreamConfig, ev ingest.Events) (ingest.Source, []string, error) {
		return cfg.OpenSource(ingest.WithCluster(ctx, view.State().ClusterID), stream, ev)
	}
	view.WantSecrets()
	view.WantOwn()
	s.gate = auth.NewGate(view, cfg.Secret, func() bool { return cfg.Demo && view.NoUsers() })

	s.segments = newSegmentSet()
	s.segments.memory.limit.Store(cfg.MaxConsumingBytes)
	if cfg.FS == vfs.OS { // arena files bypass FS, so they would not be encrypted
		s.segments.memory.arena = &vfs.Arena{Limit: cfg.MaxConsumingBytes / 4 * 3, Dir: cfg.DataDir}
	}
	s.peers = newPeers(env, api.DialOptions(cfg.Secret, api.Over(cfg.Dial)))
	s.keys = newKeySets(env, s.segments, func(segs []segment.Segment, cause error) { s.sealed.quarantineCorrupt(segs, cause) })
	s.writes = newWriteStore(env, s.peers)
	s.feeds = newFeedService(env, s.peers, s.writes, cfg.DiscoveryInterval)
	s.consumers = newTableSet(env, s.segments, s.peers, s.keys, s.writes, s.feeds, consumeConfig{
		OpenSource: s.cfg.OpenSource, LeaveStream: cfg.LeaveStream, Scheduler: turns,
		DiscoveryInterval: cfg.DiscoveryInterval, StuckAfter: cfg.StuckAfter,
	})
	s.sealed = newSealedService(env, s.segments, s.peers, s.keys, s.consumers, s.cache, sealedConfig{
		Keys: cfg.Keys, DecryptedBytes: cfg.DecryptedBytes, DiskBytes: cfg.DiskBytes,
		ScrubInterval: cfg.ScrubInterval, ScrubBytes: cfg.ScrubBytes,
	})
	engine, temporalCache := exec.New(cfg.engine(turns)), cache.New(cfg.temporalBytes())
	s.fragments = newExecService(env, s.segments, s.peers, s.writes, s.consumers, s.sealed, execConfig{
		Engine: engine, Filters: newFilters(env, s.segments, s.keys, temporalCache), Memory: cfg.Memory, Spill: cfg.Spill,
	})
	if cfg.Registerer != nil {
		cfg.Registerer.MustRegister(newCacheMetrics(engine, temporalCache), newKeyMetrics(s.keys), newUsageMetrics(cfg.StreamUsage))
		s.sealed.registerMetrics(cfg.Registerer)
	}
	env.health.set("controller", "not yet connected")
	return s, nil
}

// View returns the server's copy of the cluster state.
func (s *Server) View() *clusterview.View { return s.env.view }

// Start prepares the data directory and starts the background loops. It does not wait for
// readiness; see Health.
func (s *Server) Start() error {
	if err := s.env.FS.MkdirAll(s.env.segmentDir()); err != nil {
		return fmt.Errorf("could not access the data directory: %w", err)
	}
	if err := s.bindCluster(); err != nil {
		return err
	}
	if err := s.writes.openBlocks(); err != nil {
		return fmt.Errorf("could not open the files of unsealed SQL writes: %w", err)
	}
	s.sealed.init()
	if err := s.loadDirIdentity(); err != nil {
		return err
	}
	safego.Daemon(&s.env.WG, func() { s.env.view.Run(s.env.ctx, s.env.Controller) })
	safego.Daemon(&s.env.WG, s.runHeartbeatLoop)
	safego.Daemon(&s.env.WG, s.runJournalLoop)
	safego.Daemon(&s.env.WG, s.runReconcileLoop)
	safego.Daemon(&s.env.WG, s.sealed.runScrubLoop)
	safego.Daemon(&s.env.WG, s.countSupersededRows)
	safego.Daemon(&s.env.WG, s.writes.runSweepLoop)
	safego.Daemon(&s.env.WG, s.writes.runInlineFlushLoop)
	return nil
}

func (e *serverEnv) segmentDir() string { return filepath.Join(e.DataDir, "segments") }

// Close stops consumers and tasks, waits for them, and releases all segments. Consuming rows remain
// in their journals for the next start.
func (s *Server) Close() error {
	s.cancel()
	s.env.WG.Wait()
	s.sealed.saveHotColumns(true)
	s.peers.close()
	s.consumers.close()
	s.keys.close()
	s.segments.close()
	s.cache.Close()
	return s.writes.close()
}

// requestReconcile triggers a reconcile pass without blocking.
func (e *serverEnv) requestReconcile() {
	select {
	case e.reconcileRequests <- struct{}{}:
	default:
	}
}

// sleep waits for d. It returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// backoff produces exponential retry delays from 50 ms to 5 s.
type backoff struct{ n int }

func (b *backoff) next() time.Duration {
	d := min(50*time.Millisecond<<min(b.n, 8), 5*time.Second)
	b.n++
	return d
}

func (b *backoff) reset() { b.n = 0 }

// healthBoard maps component names to "ok" or an error message. It is safe for concurrent use.
type healthBoard struct {
	mu sync.Mutex
	m  map[string]string
}

func (h *healthBoard) set(name, state string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.m == nil {
		h.m = map[string]string{}
	}
	h.m[name] = state
}

func (h *healthBoard) remove(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.m, name)
}

func (h *healthBoard) snapshot() map[string]string {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := make(map[string]string, len(h.m))
	for k, v := range h.m {
		out[k] = v
	}
	return out
}

// Health returns the status of each component. The server is ready once it has registered, has the
// cluster state, and can serve its assigned segments. A stream or deep-store outage alone does not
// make it unready.
func (s *Server) Health() (components map[string]string, ready bool) {
	st := s.env.view.State()
	missing := s.missingSegments(st)
	registered := st.Instances[s.env.Instance.Id] != nil
	return s.components(st, missing), st.Synced && registered && missing == 0
}

// diskError returns why the data directory cannot be written, or nil if it can.
func (s *Server) diskError() error {
	if s.cfg.CheckDisk == nil {
		return nil
	}
	return s.cfg.CheckDisk()
}

// components describes the state of the server's components by name.
func (s *Server) components(st *clusterview.State, missing int) map[string]string {
	h := s.env.health.snapshot()
	h["segments"] = "ok"
	if missing > 0 {
		h["segments"] = fmt.Sprintf("%d not yet ready for queries", missing)
	}
	for name, err := range s.failures() {
		h["segments"] = fmt.Sprintf("%s: %v", name, err)
		// A problem with the durable copy is also reported for the table.
		if step, held := stepOf(err), s.segments.get(name); held != nil && (step == stepUpload || step == stepScrub) {
			if t := st.Tables[held.tableID]; t != nil {
				h["copies "+t.Name] = h["segments"]
			}
		}
	}
	s.cfg.Keys.Health(h)
	if err := s.diskError(); err != nil {
		h["disk"] = err.Error()
	}
	if r := s.env.view.Refused(); r != "" {
		h["cluster"] = r
	}
	for _, t := range st.Tables {
		if t.Err != nil {
			h["table "+t.Name] = t.Err.Error()
		}
	}
	return h
}

// Execute runs a fragment and passes its result batches to emit, which takes ownership of them. If
// any segment is unavailable, it emits nothing and returns a *segstore.MissingError.
func (s *Server) Execute(ctx context.Context, queryID string, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
	return s.fragments.Execute(ctx, queryID, f, emit)
}

// Cancel cancels the running fragments of a query and reports whether there were any.
func (s *Server) Cancel(queryID string) bool { return s.fragments.Cancel(queryID) }

// StageBlock durably stores a block of rows ahead of its commit.
func (s *Server) StageBlock(ctx context.Context, b *pb.WriteBlock, data []byte) error {
	return s.writes.StageBlock(ctx, b, data)
}

// StreamOffsets resolves positions in a table's stream for the controllers.
func (s *Server) StreamOffsets(ctx context.Context, r *pb.StreamOffsetsRequest) (*pb.StreamOffsetsResponse, error) {
	return s.consumers.StreamOffsets(ctx, r)
}
