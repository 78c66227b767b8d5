package consume

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/feed"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/streams"
)

// tableRuntime holds the streams of a table. It lives as long as the table. Definition changes apply in
// place, so consuming segments survive them.
type tableRuntime struct {
	*streams.Table
	env          *instance.Env
	svc          *Service
	cancel       context.CancelFunc
	stream       *streams.Stream // what the consumers read: the table's stream or its committed writes
	feed         *feed.Feed      // commits the table's stream; idle unless the table has both a stream and SQL writes
	watermarks   sync.Map        // each partition's *watermark between one consumer and the next, by partition ID
	discoveredAt time.Time       // when the partitions were listed; owned by register
	version      atomic.Uint32   // no connection from now on uses a definition before this version
}

// connect opens the source of the table's consumers.
func (rt *tableRuntime) connect(ctx context.Context, def *schema.Table, onRetry ingest.RetryFunc) (ingest.Source, error) {
	if def.Source().AcceptsSQL() {
		return rt.svc.writes.Source(def.ID), nil
	}
	return rt.OpenStream(ctx, def, onRetry)
}

// external returns the table's own stream, if it has one, and otherwise its committed writes.
func (rt *tableRuntime) external() *streams.Stream {
	if rt.Def().Source() == schema.SourceStreamAndSQL {
		return rt.feed.Stream
	}
	return rt.stream
}

// stop shuts the runtime down when its table is dropped or the server closes.
func (rt *tableRuntime) stop() {
	rt.cancel()
	rt.stream.Close()
	rt.feed.Stream.Close()
}

// update applies a newer definition. If the stream config changed, readers reconnect before their
// next fetch. Only the reconcile loop calls it.
func (rt *tableRuntime) update(def *schema.Table) {
	old := rt.Def()
	if def.Version <= old.Version {
		return
	}
	rt.SetDef(def)
	if !sameStream(streamOf(old), streamOf(def)) {
		rt.stream.Disconnect()
	}
	if was, is := old.Config.Stream, def.Config.Stream; was != nil && (is == nil || !sameStream(was, is)) {
		rt.feed.Stream.Disconnect()
		rt.svc.deregisterStream(old)
	}
	rt.version.Store(def.Version)
	rt.stream.RequestDiscovery()
	rt.stream.Wake()
}

// awaitLatestDef waits until update has applied all changes that were committed before the call, and reports whether it has.
func (rt *tableRuntime) awaitLatestDef(ctx context.Context) bool {
	st, current := rt.env.LatestState(ctx)
	t := st.Tables[rt.Def().ID]
	if !current || t == nil || t.Def == nil {
		return false
	}
	for rt.version.Load() < t.Def.Version {
		if !retry.Sleep(ctx, 10*time.Millisecond) {
			return false
		}
	}
	return true
}

// sameStream reports whether two configs can share a connection.
func sameStream(a, b *schema.StreamConfig) bool {
	return a.Kind == b.Kind && a.Topic == b.Topic && a.Metadata == b.Metadata && maps.Equal(a.Properties, b.Properties) &&
		a.Commits.TransactionTopic == b.Commits.TransactionTopic && slices.EqualFunc(a.Others, b.Others, sameStream)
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
