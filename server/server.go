// Package server is the role that holds rows: it consumes stream partitions
// into consuming segments, seals, builds and uploads them, opens sealed ones,
// and runs query fragments over both. It composes segment, ingest and query;
// what is decided about the cluster is decided by the controller, whose state
// it follows.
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
	"github.com/alluviumdb/alluvium/internal/crypt"
	"github.com/alluviumdb/alluvium/internal/keyring"
	"github.com/alluviumdb/alluvium/internal/metering"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/exchange"
	"github.com/alluviumdb/alluvium/query/exec"
	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/server/blocks"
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
	// LeaveStream gives back what was registered for a table to read a stream, unless one of the others
	// needs it; nil does nothing.
	LeaveStream func(ctx context.Context, left *schema.StreamConfig, others []*schema.StreamConfig) error
	// Keys, if not nil, encrypt all that is written to FS. DecryptedBytes bounds the memory that holds segment files
	// in clear then; zero means a quarter of the machine's.
	Keys           *keyring.Ring
	DecryptedBytes int64
	// StreamUsage tells what the sources have read that costs money; nil: nothing.
	StreamUsage func() []ingest.Usage
	// Secret is the cluster secret, by which other roles may download segments.
	Secret string
	// Dial opens connections to other roles; nil means plain TCP.
	Dial certs.Dialer
	// Demo lets HTTP requests of this host pass without a password as long as
	// the cluster has no user.
	Demo bool
	// MaxConsumingBytes bounds the memory of segments that are not yet built:
	// beyond it the largest is sealed early, a quarter beyond it consumers wait.
	// 0 means an eighth of the machine's memory, at most 4 GiB.
	MaxConsumingBytes int64
	// DiscoveryInterval is how often partitions are listed; 0 means 10 s.
	DiscoveryInterval time.Duration
	// HeartbeatInterval is how often the controller hears of this server; 0
	// means 1 s.
	HeartbeatInterval time.Duration
	// Workers bounds the goroutines of queries; see exec.Config.
	Workers int
	// CacheBytes bounds the memory for what is kept between queries; see
	// exec.Config. Zero leaves it to the machine.
	CacheBytes int64
	// BlockMemoryBytes and BlockDiskBytes bound what is kept of segments that are read from
	// the deep store. Zero means an eighth of the machine's memory, and a tenth of the data
	// folder's disk but at most 10 GiB; a negative BlockDiskBytes keeps nothing there.
	BlockMemoryBytes, BlockDiskBytes int64
	// DiskBytes tells how full the disk of a folder is; nil means resource.DiskBytes.
	DiskBytes func(dir string) (used, total uint64)
	// CheckDisk returns an error while DataDir is not writable. It must not block, and may be nil.
	CheckDisk func() error
	// Memory is what the statements of this process share; nil has no end.
	Memory *resource.Pool
	// Spill takes what operators over rows of other servers cannot hold in memory; nil: they
	// fail.
	Spill *resource.Spill
	// Meter counts what tables use; nil counts nothing.
	Meter *metering.Meter
	// StuckAfter is how long a consumer may stand still and hear nothing of a stream
	// that has records for it; 0 means 2 min.
	StuckAfter time.Duration
	// ScrubInterval is how often local files and the copies in the deep store
	// are looked after, ScrubBytes how much of them is read in a second to compare
	// checksums; 0 means 5 min and 8 MiB, a negative interval never.
	ScrubInterval time.Duration
	ScrubBytes    int64
	Now           func() time.Time // nil means time.Now
	// Refused is called when the cluster does not want this process: another one uses
	// a copy of its data folder. nil does nothing.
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

// temporalBytes is the memory for the keys of temporal tables. It is not that of results, of which a large
// table would leave none: without its keys each question about it reads all of its rows.
func (c *Config) temporalBytes() int64 {
	if c.CacheBytes != 0 {
		return c.CacheBytes
	}
	share, results := resource.Process().Caches, c.engine(nil).CacheBytes
	return max(share-results, results/2)
}

// leastTexts is the least memory for texts that were unpacked: every query that reads
// some needs it.
const leastTexts = 32 << 20

// textBytes is the memory for texts of packed dictionaries that were unpacked.
func textBytes(caches int64) int64 { return max(caches/2, leastTexts) }

// Validate reports all faults of the configuration at once.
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
// Ownership: reconcile (one goroutine) starts and stops everything else, by
// comparing the cluster's state with what is here. A segment is in the hands
// of at most one goroutine at a time: its consumer while it consumes, then at
// most one task (build, load, upload). Queries only read, through segmentSet.
type Server struct {
	cfg       Config
	log       *slog.Logger
	metrics   *metrics
	view      *clusterview.View
	gate      *auth.Gate
	set       *segmentSet
	tables    *tableSet
	tasks     *taskSet
	engine    *exec.Engine
	cache     *blockcache.Cache
	reads     remoteReads
	queries   *queryList
	stages    exchange.Hub
	turns     *resource.Turns // of queries and backlogs
	usage     resource.Usage
	memory    memory
	decrypted decrypted
	// waitForSegments is how long fragments wait for segments that are not here.
	waitForSegments time.Duration
	// maxLacking is how many rows a query takes up itself (standing.go).
	maxLacking uint64
	// uploadTurn and catchUpTime are the constants of these names, less in tests.
	uploadTurn, catchUpTime           time.Duration
	feedHeld                          int64 // the constant of this name, less in tests
	feedLook, feedPatience, feedAgain time.Duration
	// draining tells that no segment is to be consumed any more.
	draining atomic.Bool
	feeders  atomic.Int32 // running feeder sessions

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	wake   chan struct{}
	// beatNow asks for a heartbeat at once.
	beatNow chan struct{}

	health healthBoard
	leaves atomic.Int64 // that are being run
	// The slots bound background work, so that it leaves the cores to queries
	// and consumers.
	buildSlots, loadSlots, uploadSlots, rebuildSlots, reindexSlots, warmSlots, peerSlots, keySlots chan struct{}
	footerSlots, tierSlots                                                                         chan struct{}

	blocks    *blocks.Store // rows that SQL wrote
	privates  privates
	temporals temporals
	keys      keySets
	deletions deletions
	claims    claims
	peers     peers
	hot       hotColumns
	started   time.Time // Start
	folder    folderName
	beats     beats // belongs to heartbeats
	// These belong to Start and then to reconcile.
	clusterID string
	// emptyAtStart is true if the data directory was new when this process started.
	emptyAtStart bool
	// nothingDiscarded is true once the directory of discarded files was found empty (recovery.go).
	nothingDiscarded bool
	swept            time.Time
	// wipedBefore is when the last wipe began: the state knows the segments of all files from before. It is
	// reconcile's. wiped is the number of the last one that is done here.
	wipedBefore time.Time
	wiped       atomic.Uint64
	// suspects are segments found corrupt, by name, whose committed file is to
	// be checked before it serves again.
	suspects sync.Map
	// copied tells when rows of a consuming segment were asked of other servers, by
	// name.
	copied sync.Map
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
	encoding.KeepTexts(textBytes(cfg.engine(nil).CacheBytes))
	turns := resource.NewTurns(resource.Cores())
	s := &Server{
		cfg: cfg, log: cfg.Logger.With("instance", cfg.Instance.Id), metrics: newMetrics(cfg.Registerer),
		view: view, set: newSegmentSet(),
		tasks: newTaskSet(), engine: exec.New(cfg.engine(turns)), turns: turns, usage: resource.Usage{Turns: turns}, queries: newQueryList(),
		waitForSegments: defaultWait, maxLacking: maxLacking, uploadTurn: uploadTurn, catchUpTime: catchUpTime, feedHeld: feedHeld, feedLook: feedLook, feedPatience: feedPatience, feedAgain: feedAgain,
		ctx: ctx, cancel: cancel, wake: make(chan struct{}, 1), beatNow: make(chan struct{}, 1),
		buildSlots: make(chan struct{}, 1), loadSlots: make(chan struct{}, 4), uploadSlots: make(chan struct{}, 2), rebuildSlots: make(chan struct{}, 1),
		reindexSlots: make(chan struct{}, 1), warmSlots: make(chan struct{}, 2),
		peerSlots: make(chan struct{}, 4), keySlots: make(chan struct{}, resource.Cores()), peers: peers{options: api.DialOptions(cfg.Secret, api.Over(cfg.Dial))},
		footerSlots: make(chan struct{}, 16), tierSlots: make(chan struct{}, 2), cache: cfg.blockCache(),
	}
	s.temporals.room = cache.New(cfg.temporalBytes())
	s.cfg.OpenSource = func(ctx context.Context, stream *schema.StreamConfig, ev ingest.Events) (ingest.Source, []string, error) {
		return cfg.OpenSource(ingest.WithCluster(ctx, s.view.State().ClusterID), stream, ev)
	}
	s.claims.starting.Store(true)
	s.view.WantSecrets()
	s.view.WantOwn()
	s.gate = auth.NewGate(s.view, cfg.Secret, func() bool { return cfg.Demo && s.view.NoUsers() })
	if cfg.Registerer != nil {
		cfg.Registerer.MustRegister(newCacheMetrics(s.engine, s.temporals.room), newKeyMetrics(s), newUsageMetrics(cfg.StreamUsage), newRemoteMetrics(s))
	}
	if cfg.Registerer != nil && cfg.Keys != nil {
		s.decrypted.register(cfg.Registerer)
	}
	s.tables = newTableSet(s)
	s.memory.limit.Store(cfg.MaxConsumingBytes)
	if cfg.FS == vfs.OS { // its files are not encrypted
		s.memory.arena = &vfs.Arena{Limit: cfg.MaxConsumingBytes / 4 * 3, Dir: cfg.DataDir}
	}
	s.health.set("controller", "not yet connected")
	return s, nil
}

// View returns the server's copy of the cluster state.
func (s *Server) View() *clusterview.View { return s.view }

// Start prepares the data folder and begins to follow the cluster. It returns
// at once; Health tells when the server is ready.
func (s *Server) Start() error {
	if err := s.cfg.FS.MkdirAll(s.segmentDir()); err != nil {
		return fmt.Errorf("could not access the data directory: %w", err)
	}
	if err := s.bindCluster(); err != nil {
		return err
	}
	if err := s.openBlocks(); err != nil {
		return fmt.Errorf("could not open the files of unsealed SQL writes: %w", err)
	}
	s.started = time.Now()
	s.hot.load(s.cfg.FS, s.cfg.DataDir)
	if err := s.nameFolder(); err != nil {
		return err
	}
	s.view.OnDeleted(s.deletions.add)
	safego.Daemon(&s.wg, func() { s.view.Run(s.ctx, s.cfg.Controller) })
	safego.Daemon(&s.wg, s.heartbeats)
	safego.Daemon(&s.wg, s.keepRows)
	safego.Daemon(&s.wg, s.reconcileLoop)
	safego.Daemon(&s.wg, s.scrub)
	safego.Daemon(&s.wg, s.countSupersededRows)
	safego.Daemon(&s.wg, s.keepBlocks)
	safego.Daemon(&s.wg, s.keepHeld)
	return nil
}

func (s *Server) segmentDir() string { return filepath.Join(s.cfg.DataDir, "segments") }

// Close stops consumers and tasks, waits for them and releases all segments.
// Rows of consuming segments are in the data folder for the next start.
func (s *Server) Close() error {
	s.cancel()
	s.wg.Wait()
	s.saveHot(true)
	s.peers.close()
	s.tables.close()
	s.set.close() // first, because segments pin the primary-key indexes
	s.keys.close()
	s.cache.Close()
	if s.blocks != nil {
		return s.blocks.Close()
	}
	return nil
}

// poke makes reconcile look again.
func (s *Server) poke() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// sleep waits for d or the end of ctx; false means that ctx ended.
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

// backoff doubles pauses from 50 ms to 5 s.
type backoff struct{ n int }

func (b *backoff) next() time.Duration {
	d := min(50*time.Millisecond<<min(b.n, 8), 5*time.Second)
	b.n++
	return d
}

func (b *backoff) reset() { b.n = 0 }

// healthBoard holds the state of components by name: "ok" or what is wrong.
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

func (h *healthBoard) drop(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.m, name)
}

func (h *healthBoard) copy() map[string]string {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := make(map[string]string, len(h.m))
	for k, v := range h.m {
		out[k] = v
	}
	return out
}

// Health returns the state of the server's components. It is ready when it has
// registered, has seen the cluster state, and every sealed segment that it should serve is
// there; a stream or deep store that is away does not take it out of service.
func (s *Server) Health() (components map[string]string, ready bool) {
	st := s.view.State()
	missing := s.missingSegments(st)
	registered := st.Instances[s.cfg.Instance.Id] != nil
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
	h := s.health.copy()
	h["segments"] = "ok"
	if missing > 0 {
		h["segments"] = fmt.Sprintf("%d not yet ready for queries", missing)
	}
	for name, err := range s.failures() {
		h["segments"] = fmt.Sprintf("%s: %v", name, err)
		// What is wrong with the permanent copy of a segment is its table's matter, too.
		if step, held := stepOf(err), s.set.get(name); held != nil && (step == stepUpload || step == stepScrub) {
			if t := st.Tables[held.tableID]; t != nil {
				h["copies "+t.Name] = h["segments"]
			}
		}
	}
	s.cfg.Keys.Health(h)
	if err := s.diskError(); err != nil {
		h["disk"] = err.Error()
	}
	if r := s.view.Refused(); r != "" {
		h["cluster"] = r
	}
	for _, t := range st.Tables {
		if t.Err != nil {
			h["table "+t.Name] = t.Err.Error()
		}
	}
	return h
}
