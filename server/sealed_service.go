package server

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/keyring"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/journal"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// sealedConfig configures the handling of sealed segments. The fields are described in server.Config.
type sealedConfig struct {
	Keys           *keyring.Ring
	DecryptedBytes int64
	DiskBytes      func(dir string) (used, total uint64)
	ScrubInterval  time.Duration
	ScrubBytes     int64
}

// rowSource recovers segments that have no usable file. Package consume implements it.
type rowSource interface {
	// Replayer returns a function that restores the rows of an ended segment of t, or nil if this
	// server does not consume t.
	Replayer(t *clusterview.Table) func(context.Context, *pb.Segment) (*mutable.Segment, *journal.Journal, error)
	// stopConsumer stops the consumer of a segment, if any, and waits for it.
	stopConsumer(name string)
}

// sealedService manages the files and objects of a server's sealed segments. It is safe for
// concurrent use, except where a method is reserved for the reconcile loop.
type sealedService struct {
	// uploadTurn is how long each replica has for an upload. Tests lower it before the start.
	uploadTurn time.Duration
	// hot holds the columns to warm up.
	hot hotColumns

	cfg       sealedConfig
	env       *serverEnv
	segments  *segmentSet
	peers     *peers
	keys      *keySets
	consumers rowSource
	cache     *blockcache.Cache

	// These semaphores limit background work, which leaves CPU for queries and consumers.
	buildSlots, rebuildSlots, reindexSlots, uploadSlots chan struct{}
	loadSlots, warmSlots, footerSlots, tierSlots        chan struct{}

	reads     remoteReads
	decrypted decryptedMemory
	deletions deletionQueue
	started   time.Time
	// suspects holds the names of quarantined segments, whose committed file must be verified
	// before it is served again.
	suspects sync.Map

	// The fields below are owned by the reconcile loop.
	swept time.Time
	// wipedBefore is when the last wipe began. The view knows the segments of all older files.
	wipedBefore time.Time
}

// newSealedService returns a service that reads remote segments through cache, which the caller owns.
func newSealedService(env *serverEnv, set *segmentSet, pool *peers, keys *keySets, consumers rowSource, cache *blockcache.Cache, cfg sealedConfig) *sealedService {
	slots := func(n int) chan struct{} { return make(chan struct{}, n) }
	return &sealedService{
		uploadTurn: uploadTurn, cfg: cfg, env: env, segments: set, peers: pool, keys: keys, consumers: consumers, cache: cache,
		buildSlots: slots(1), rebuildSlots: slots(1), reindexSlots: slots(1), uploadSlots: slots(2),
		loadSlots: slots(4), warmSlots: slots(2), footerSlots: slots(16), tierSlots: slots(2),
	}
}

// init loads the hot columns and subscribes to segment deletions. Call it before the view runs.
func (s *sealedService) init() {
	s.started = time.Now()
	s.hot.load(s.env.FS, s.env.DataDir)
	s.env.view.OnDeleted(s.deletions.add)
}

// registerMetrics registers the metrics of remote and encrypted segments.
func (s *sealedService) registerMetrics(r prometheus.Registerer) {
	r.MustRegister(newRemoteMetrics(s))
	if s.cfg.Keys != nil {
		s.decrypted.register(r)
	}
}

func (s *sealedService) newHandle(t *clusterview.Table, seg *pb.Segment, state string) *handle {
	h := s.segments.newHandle(t, seg, state, s.env.Now())
	s.keys.attach(h, t.Def)
	return h
}
