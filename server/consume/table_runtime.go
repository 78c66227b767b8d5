package consume

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/feed"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/streams"
)

// tableRuntime owns a table's stream connection and partition discovery. It lives as long as the
// table. Definition changes apply in place, so consuming segments survive them.
type tableRuntime struct {
	*streams.Table
	env     *instance.Env
	svc     *Service
	cancel  context.CancelFunc
	changed chan struct{} // triggers partition discovery
	// retention is the stream's retention in ms, or -1 if unknown. It is cached so that reports
	// never wait for the stream.
	retention      atomic.Int64
	lastFetchError atomic.Int64 // time of the last failed fetch, in Unix ms
	watermarks     watermarks
	feed           *feed.Feed // transactional stream ingestion; idle unless the table has both a stream and SQL writes
	retentionAt    time.Time  // when the retention was fetched; owned by run
	discoveredAt   time.Time  // when the partitions were listed; owned by run
	// progress holds each consumer's last observed position, by segment name, to detect stalls.
	// Only the run goroutine accesses it.
	progress map[string]progress

	mu      sync.Mutex // guards the fields below
	stream  *tableStream
	stopped bool // the table was dropped or the server is closing

	healthMu      sync.Mutex // guards the fields below
	healthRemoved bool       // the stop method has removed this table from the server's health status
	lastError     string     // why the stream cannot be read, "" when it can
	errorSince    int64      // when the errors began, in Unix µs
}

// update applies a newer definition. If the stream config changed, readers reconnect before their
// next fetch. Only the reconcile loop calls it.
func (rt *tableRuntime) update(def *schema.Table) (changed bool) {
	old := rt.Def()
	if def.Version <= old.Version {
		return false
	}
	rt.mu.Lock()
	rt.SetDef(def)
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

// sameStream reports whether two configs can share a connection.
func sameStream(a, b *schema.StreamConfig) bool {
	return a.Kind == b.Kind && a.Topic == b.Topic && a.Metadata == b.Metadata && maps.Equal(a.Properties, b.Properties) &&
		slices.EqualFunc(a.Others, b.Others, sameStream)
}

// run polls the stream until the runtime stops.
func (rt *tableRuntime) run() {
	var wait retry.Backoff
	for rt.Ctx.Err() == nil {
		pause := rt.svc.cfg.DiscoveryInterval
		if err := safego.Call(rt.poll); err != nil {
			rt.env.Log.Warn("could not list stream partitions", "table", rt.Def().Name, "err", err)
			rt.setHealth(err.Error())
			pause = min(pause, wait.Next())
		} else {
			// A successful partition listing does not prove that records can be fetched, so report
			// the stream as healthy only if no fetch has failed recently.
			if time.Since(time.UnixMilli(rt.lastFetchError.Load())) >= min(pause, errorWindow) {
				rt.setHealth("ok")
			}
			wait.Reset()
			pause = alignedWait(time.Now(), pause)
		}
		rt.pause(pause)
	}
}

// poll discovers partitions, refreshes the retention, and checks for stalls and lag.
func (rt *tableRuntime) poll() error {
	src, err := rt.open(rt.Ctx)
	if err != nil {
		return err
	}
	defer rt.release(src)
	if err := rt.discover(rt.Ctx, src); err != nil {
		return err
	}
	if time.Since(rt.retentionAt) > time.Minute {
		rt.retentionAt = time.Now()
		rt.refreshRetention(rt.Ctx, src)
	}
	rt.detectStuck(rt.Ctx, src)
	rt.probeLag(rt.Ctx, src)
	return nil
}

// pause sleeps for d, or until discovery is requested or the runtime stops.
func (rt *tableRuntime) pause(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-rt.changed:
	case <-rt.Ctx.Done():
	}
}

func (rt *tableRuntime) refreshRetention(ctx context.Context, src ingest.Source) {
	ms, err := src.RetentionMillis(ctx)
	if err != nil {
		ms = -1
	}
	rt.retention.Store(ms)
}

// streamEvents turns what a source reports into metrics and logs.
type streamEvents struct{ rt *tableRuntime }

var _ ingest.Events = streamEvents{}

// FetchRetry implements ingest.Events.
func (e streamEvents) FetchRetry(partition uint32, attempt int, err error) {
	s, def := e.rt.svc, e.rt.Def()
	if tracker := e.rt.Tracker(partition); tracker != nil {
		tracker.FetchFailed()
	}
	state := streams.ConsumerRetrying
	if errors.Is(err, ingest.ErrUnknownPartition) {
		state = streams.ConsumerNoPartition
	} else {
		e.rt.lastFetchError.Store(time.Now().UnixMilli())
		s.env.Metrics.Retries.WithLabelValues(def.Name).Inc()
		e.rt.setHealth(err.Error())
	}
	for _, c := range s.All() {
		if c.table.ID == def.ID && c.seg.Partition == partition {
			c.reporter.setState(state, err)
		}
	}
	if state == streams.ConsumerNoPartition {
		return
	}
	if attempt == 1 || attempt%10 == 0 {
		s.env.Log.Warn("fetch failed; retrying", "table", def.Name, "partition", partition, "attempt", attempt, "err", err)
	}
}

// PartitionsChanged implements ingest.Events.
func (e streamEvents) PartitionsChanged(count int) {
	e.rt.env.Log.Info("stream partitions changed", "table", e.rt.Def().Name, "partitions", count)
	e.rt.requestDiscovery()
}

// Throttled implements ingest.Events.
func (e streamEvents) Throttled(partition uint32) {
	e.rt.env.Metrics.StepErrors.WithLabelValues(metrics.StepFetch).Inc()
}

// writeStream is the synthetic stream config for consumers that read committed SQL writes.
var writeStream = &schema.StreamConfig{Kind: "writes", Decoder: "writes", Start: "smallest"}

// streamOf returns the stream config for a table's consumers. If the table accepts SQL writes, the
// result is writeStream, with the flush thresholds of the table's external stream if it has one.
func streamOf(t *schema.Table) *schema.StreamConfig {
	s := t.Config.Stream
	switch t.Source() {
	case schema.SourceSQL:
		return writeStream
	case schema.SourceStream:
		return s
	}
	w := *writeStream
	w.FlushRows, w.FlushTime, w.FlushBytes = s.FlushRows, s.FlushTime, s.FlushBytes
	return &w
}

// lagProbeTimeout bounds one round of lag measurements, which delays partition discovery.
const lagProbeTimeout = 5 * time.Second

// probeLag measures the lag of the table's partitions that are not being read. src is the source
// of the table's consumers. Only run calls it.
func (rt *tableRuntime) probeLag(ctx context.Context, src ingest.Source) {
	ctx, cancel := context.WithTimeout(ctx, lagProbeTimeout)
	defer cancel()
	offsets := rt.stalledOffsets()
	if def := rt.Def(); len(offsets) > 0 && def.Source().AcceptsSQL() {
		// This table ingests its stream through transactions (package feed), so src supplies
		// committed writes and is not the external stream. The feeder has closed its connection to
		// that stream, so open a new one.
		stream, _, err := rt.OpenStream(ctx, def, nil)
		if err != nil {
			return
		}
		defer stream.Close()
		src = stream
	}
	rt.Lag.Measure(ctx, src, offsets, time.Now().Add(3*rt.svc.cfg.DiscoveryInterval+lagProbeTimeout))
}

// stalledOffsets returns the positions of the table's stream partitions that are not being read.
func (rt *tableRuntime) stalledOffsets() map[uint32]string {
	reports := rt.feed.Reports()
	if !rt.Def().Source().AcceptsSQL() {
		for _, c := range rt.svc.consumersOf(rt.Def().ID) {
			if c.rt == rt {
				reports = append(reports, c.Describe())
			}
		}
	}
	offsets := map[uint32]string{}
	for _, r := range reports {
		// Skip stuck consumers. The lag probe would repeat their failing read, and its retries
		// would overwrite the STUCK state with RETRYING (see FetchRetry).
		if !streams.Fetching(r.State) && r.State != streams.ConsumerStuck {
			offsets[r.Partition] = r.OffsetText
		}
	}
	return offsets
}
