// Package lifecycle manages a segment from the time it stops consuming until it is deleted: it
// builds, commits, uploads, loads, warms, reindexes, tiers, scrubs and removes segment files. A
// remote segment has no local file and is read from the deep store through a block cache. A derived
// file is a local copy of a segment, rebuilt with the table's current indexes.
//
// The reconcile loop calls NextStep for each unsettled segment and runs the result as a task. Every step is
// derived from the cluster state and the segment's handle, so a failed or interrupted step is
// simply run again.
//
// The package's mutexes are never held together.
package lifecycle

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/journal"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/peer"
	"github.com/alluviumdb/alluvium/server/pkindex"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// Config configures the handling of sealed segments. The fields are described in server.Config.
type Config struct {
	Keys          *keyring.Ring
	DiskBytes     func(dir string) (used, total uint64)
	ScrubInterval time.Duration
	ScrubBytes    int64
}

// Consumers recovers segments that have no usable file. Package consume implements it.
type Consumers interface {
	// Replayer returns a function that restores the rows of an ended segment of t, or nil if this
	// server does not consume t.
	Replayer(t *clusterview.Table) func(context.Context, *pb.Segment) (*mutable.Segment, *journal.Journal, error)
	// StopConsumer stops the consumer of a segment, if any, and waits for it.
	StopConsumer(name string)
}

// Service manages the files and objects of a server's sealed segments. It is safe for
// concurrent use, except where a method is reserved for the reconcile loop.
type Service struct {
	// UploadTurn is how long each replica has to upload a segment before the next replica also
	// tries. Tests lower it before the server starts.
	UploadTurn time.Duration
	// Hot tracks recently queried columns, which are preloaded when a segment is opened.
	Hot HotColumns

	cfg       Config
	env       *instance.Env
	segments  *segstore.Set
	peers     *peer.Pool
	keys      *pkindex.Set
	consumers Consumers
	cache     *blockcache.Cache

	// These lanes and semaphores limit background work, which leaves CPU for queries and consumers.
	seals, slowBuilds, reindexes, longReindexes, replays      *lane
	uploadSlots, loadSlots, warmSlots, footerSlots, TierSlots chan struct{}

	reads     remoteReads
	decrypted decryptedMemory
	deletions deletionQueue
	layouts   layoutCache
	slow      slowTables
	treeTime  timebudget.Budgets
	started   time.Time
	// suspects holds the names of quarantined segments, whose committed file must be verified
	// before it is served again.
	suspects sync.Map
	// lost holds the names of the committed segments of which the last load found no copy.
	lost sync.Map
	// demoted holds the names of the segments whose build has been stopped by limitBuild. A seal then runs in
	// slowBuilds, and a reindex in longReindexes. The value is true if the seal also defers its costly indexes.
	demoted sync.Map
	// vainSealWait is when a seal last gave up waiting for memory, or nil; see sealWaitPause.
	vainSealWait atomic.Pointer[time.Time]

	// The fields below are owned by the reconcile loop.
	swept time.Time
	// wipedBefore is the creation time of the last wipe job, which physically removes erased data.
	// The cluster view is at least that recent, so older orphaned files can be removed without
	// waiting for sweepAge.
	wipedBefore time.Time
	wipeErr     error // of the last sweep for a wipe job
}

// New returns a service that reads remote segments through cache, which the caller owns.
func New(env *instance.Env, set *segstore.Set, pool *peer.Pool, keys *pkindex.Set, consumers Consumers, cache *blockcache.Cache, cfg Config) *Service {
	slots := func(n int) chan struct{} { return make(chan struct{}, n) }
	background := newSlotPool(2)
	long := newLane("long reindex", background)
	long.long = true
	return &Service{
		UploadTurn: uploadTurn, cfg: cfg, env: env, segments: set, peers: pool, keys: keys, consumers: consumers, cache: cache,
		seals: newLane("seal", newSlotPool(2)), replays: newLane("replay", newSlotPool(1)),
		slowBuilds: newLane("slow build", background), reindexes: newLane("reindex", background), longReindexes: long,
		uploadSlots: slots(2), loadSlots: slots(4), warmSlots: slots(2), footerSlots: slots(16), TierSlots: slots(2),
		decrypted: decryptedMemory{DecryptedMemory: immutable.NewDecryptedMemory(cache)},
		treeTime:  timebudget.Budgets{Crashes: env.Crashes},
	}
}

// Init loads the hot columns and subscribes to segment deletions. Call it before the view runs.
func (s *Service) Init() {
	s.started = time.Now()
	s.Hot.load(s.env.FS, s.env.DataDir)
	s.env.View.OnDeleted(s.deletions.add)
}

// RegisterMetrics registers the metrics of remote and encrypted segments.
func (s *Service) RegisterMetrics(r prometheus.Registerer) {
	r.MustRegister(newRemoteMetrics(s))
	if s.cfg.Keys != nil {
		s.decrypted.register(r)
	}
}

func (s *Service) newHandle(t *clusterview.Table, seg *pb.Segment, state string) *segstore.Handle {
	h := s.segments.NewHandle(t, seg, state)
	h.CRC.Store(seg.Crc)
	s.keys.Attach(h, t.Def)
	return h
}

// NextStep returns the next task for an ended segment, or nil, with the name of the queue in which it waits.
// h is nil if the segment is not loaded on this server.
func (s *Service) NextStep(t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) (queue string, work func(context.Context) error) {
	queueOf := func(l *lane) string { return l.queue(s.env.OwnerOf(seg.TableId)) }
	ended := seg.Status == pb.SegmentStatus_SEGMENT_ENDED
	if h != nil && isReplaced(h, seg) {
		return metrics.StepOpen, func(context.Context) error { s.closeReplaced(h); return nil }
	}
	remote := h != nil && h.RemoteObject() != nil
	if remote || h != nil && len(t.Def.Config.Placement.Tiers) > 0 && h.HasFile() {
		if work := s.tierStep(t, seg, h); work != nil || remote {
			return metrics.StepTier, work
		}
	}
	switch {
	case h == nil && clusterstate.IsRemote(t.Def, seg, time.Now().UnixMicro()):
		return s.loadStep(seg, metrics.StepOpen), func(ctx context.Context) error { return s.loadRemote(ctx, t, seg) }
	case h == nil && ended && s.awaitsPeerBuild(seg):
		return "", nil // another replica is building the file
	case h == nil && ended && (s.awaitsMemory(seg) || s.awaitsEarlierRows(t, seg)):
		return "", nil
	case h == nil && ended:
		return queueOf(s.replays), func(ctx context.Context) error { return s.recoverEnded(ctx, t, seg) }
	case h == nil:
		return s.loadStep(seg, metrics.StepLoad), func(ctx context.Context) error { return s.load(ctx, t, seg) }
	case !h.HasFile():
		return queueOf(s.laneFor(t, s.seals)), func(ctx context.Context) error { return s.buildAndPublish(ctx, t, seg, h) }
	case ended:
		return metrics.StepCommit, func(ctx context.Context) error { return s.publish(ctx, t, seg, h, nil) }
	case seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED && s.shouldUpload(seg):
		return metrics.StepUpload, func(ctx context.Context) error { return s.Upload(ctx, t, seg) }
	case s.needsKeyCheck(t, h):
		return stepKeyCheck, func(ctx context.Context) error { return s.reencrypt(ctx, t, seg, h) }
	case s.layouts.mayBeOutdated(t, h.Info().Summary) && s.RefusedReindex(t, h) == nil:
		return queueOf(s.laneFor(t, s.reindexes)), func(ctx context.Context) error { return s.reindex(ctx, t, seg, h) }
	}
	return "", nil
}

// peerBuildWait is how long a replica that lacks the rows of a fully consumed segment waits for
// another replica to build the segment's file.
const peerBuildWait = 10 * time.Second

// awaitsPeerBuild reports whether this server leaves an ended segment to another replica for now. A
// replica that receives queries for the segment never does: if a segment ends before any replica has
// opened it, all of them would wait for each other.
func (s *Service) awaitsPeerBuild(seg *pb.Segment) bool {
	return !s.env.Serves(seg) && s.env.ServedByPeer(seg) && time.Since(time.UnixMicro(seg.EndedMicros)) < peerBuildWait
}
