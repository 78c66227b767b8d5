package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/metering"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/disk"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/exec"
	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/security/certs"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/server/streams"
)

// Config configures a Server.
type Config struct {
	// Instance describes this server to the cluster.
	Instance *pb.Instance
	// DataDir holds all local files: segments, journals and caches.
	DataDir    string
	FS         vfs.FS // nil means the operating system's file system
	Controller api.Controller
	DeepStore  objstore.Store
	OpenSource streams.OpenSource
	// LeaveStream deregisters the consumer of the stream left, which a table no longer reads,
	// unless one of the streams in others shares that consumer. It may be nil.
	LeaveStream func(ctx context.Context, left *schema.StreamConfig, others []*schema.StreamConfig) error
	// Keys, if not nil, encrypts the files written to FS. DecryptedBytes then limits the memory for
	// decrypted segment data; zero means a quarter of Go's memory limit.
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
	// MaxConsumingBytes limits the memory of consuming segments, including sealed ones whose file
	// is not built yet. Above the limit, the largest segment is sealed early. At 25% above the
	// limit, consumers pause. Zero means an eighth of Go's memory limit. Primary-key
	// indexes may use three quarters of it.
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
	// eighth of Go's memory limit, and a tenth of the disk up to 10 GiB. A negative
	// BlockDiskBytes disables the disk cache.
	BlockMemoryBytes, BlockDiskBytes int64
	// DiskBytes returns the usage of a directory's disk; nil means resource.DiskBytes.
	DiskBytes func(dir string) (used, total uint64)
	// OpenSegmentBytes limits the heap memory of open segments; zero means a sixteenth of the machine's
	// memory.
	OpenSegmentBytes int64
	// Mappings returns the usage of memory mappings; nil means vfs.Mappings.
	Mappings func() (used, limit int64)
	// Disk monitors the disk of DataDir. It may be nil.
	Disk *disk.Monitor
	// Crashes suspends expressions that keep crashing the process. It may be nil.
	Crashes *timebudget.CrashGuard
	// Memory is the pool that this process's statements and segment builds share; nil means unlimited.
	Memory *resource.Pool
	// Spill is where exchange stages spill to disk. If nil, they fail when they run out of memory.
	Spill *resource.Spill
	// Meter records resource usage by table. It may be nil.
	Meter *metering.Meter
	// StuckAfter is how long a consumer may receive nothing from a stream that has new records
	// before it is considered stuck; 0 means 2 min.
	StuckAfter time.Duration
	// ScrubInterval is the time between checks for missing or modified local files; 0 means 5 min,
	// and a negative value disables scrubbing. ScrubAge is the time after which an unchanged file or
	// object is read again; 0 means 7 days. ScrubBytes is the read rate per second; 0 means 8 MiB.
	ScrubInterval time.Duration
	ScrubAge      time.Duration
	ScrubBytes    int64
	// OnRejected is called when the cluster rejects this process because another one uses a copy of
	// its data directory. It may be nil.
	OnRejected func(error)
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

func (c *Config) setDefaults() {
	if c.FS == nil {
		c.FS = vfs.OS
	}
	if c.MaxConsumingBytes == 0 {
		c.MaxConsumingBytes = resource.Process().Consuming
	}
	if c.OpenSegmentBytes == 0 {
		c.OpenSegmentBytes = resource.Process().Caches / 2
	}
	if c.Mappings == nil {
		c.Mappings = vfs.Mappings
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
	if c.ScrubAge <= 0 {
		c.ScrubAge = 7 * 24 * time.Hour
	}
	if c.ScrubBytes <= 0 {
		c.ScrubBytes = 8 << 20
	}
}

// engine returns the query executor's configuration, with smaller caches on machines that have
// little memory.
func (c *Config) engine(scheduler *resource.CPUScheduler) exec.Config {
	e := exec.Config{Workers: c.Workers, CacheBytes: c.CacheBytes, Scheduler: scheduler, Memory: c.Memory}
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

// defaultBlockDisk caps the default disk size of the block cache, in bytes.
const defaultBlockDisk = 10 << 30

// blockCache returns the cache through which remote segments are read.
func (c *Config) blockCache() *blockcache.Cache {
	cfg := blockcache.Config{
		MemoryBytes: c.BlockMemoryBytes, DiskBytes: max(c.BlockDiskBytes, 0), FS: c.FS, Dir: filepath.Join(c.DataDir, "block-cache"),
		Transient: objstore.IsTransient,
	}
	if cfg.MemoryBytes <= 0 {
		cfg.MemoryBytes = resource.Process().Caches
	}
	if c.BlockDiskBytes == 0 {
		cfg.DiskBytes = defaultBlockDisk
		if _, total := resource.DiskBytes(c.DataDir); total > 0 {
			cfg.DiskBytes = min(cfg.DiskBytes, int64(total/10))
		}
	}
	blocks := blockcache.New(cfg)
	c.Memory.AddCache(cfg.MemoryBytes, blocks.SetMemoryBytes)
	return blocks
}
