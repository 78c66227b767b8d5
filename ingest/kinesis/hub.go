package kinesis

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"golang.org/x/sync/semaphore"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Hub shares Kinesis reads between the tables of a process. All consumers of a shard share a limit
// of five reads per second. Sources with the same stream and credentials therefore share a rate
// limiter, and caught-up readers share each response. A Hub is safe for concurrent use.
type Hub struct {
	mu      sync.Mutex
	streams map[access]*stream
	// transport, if set, replaces the HTTP transport in tests.
	transport http.RoundTripper
}

// NewHub returns a hub without streams.
func NewHub() *Hub { return &Hub{streams: map[access]*stream{}} }

// Open returns a source for the stream of cfg, and warnings for properties that
// have no effect. It does not wait for the stream.
func (h *Hub) Open(ctx context.Context, cfg *schema.StreamConfig, onRetry ingest.RetryFunc) (*Source, []string, error) {
	opt, warnings, err := readOptions(cfg)
	if err != nil {
		return nil, nil, err
	}
	s := &Source{hub: h, onRetry: onRetry, limit: opt.limit, now: time.Now, checkHashKeys: opt.checkHashKeys}
	if s.stream, err = h.register(ctx, opt, s); err != nil {
		return nil, nil, err
	}
	// Outside a cluster there is no default fan-out consumer, so that previewing a stream leaves no
	// billable AWS resource behind.
	if name := opt.consumer(ctx); name != "" {
		s.consumer = s.stream.consumer(name)
	}
	return s, warnings, nil
}

// consumer returns the name or ARN of the enhanced fan-out consumer to use, or "" if there is none.
func (o options) consumer(ctx context.Context) string {
	if !o.fanOut {
		return ""
	}
	return cmp.Or(o.consumerARN, o.consumerName, clusterConsumer(ctx))
}

// clusterConsumer returns the name of the cluster's own consumer, "" outside of a cluster.
func clusterConsumer(ctx context.Context) string {
	if cluster := ingest.ClusterOf(ctx); cluster != "" {
		return "alluvium-" + cluster
	}
	return ""
}

// Deregister deletes the cluster's fan-out consumer of the removed stream, unless a remaining
// config with the same stream name still uses it. It does not delete user-specified consumers.
func (h *Hub) Deregister(ctx context.Context, removed *schema.StreamConfig, remaining []*schema.StreamConfig) error {
	name := clusterConsumer(ctx)
	opt, _, err := readOptions(removed)
	if err != nil || name == "" || opt.consumer(ctx) != name {
		return nil
	}
	for _, cfg := range remaining {
		if path.Base(cfg.Topic) != path.Base(removed.Topic) {
			continue
		}
		if other, _, err := readOptions(cfg); err != nil || strings.Contains(other.consumer(ctx), name) {
			return nil
		}
	}
	c, err := newClient(ctx, opt.access, h.transport)
	if err != nil {
		return err
	}
	defer c.close()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	stream, err := c.describeStreamSummary(ctx)
	if err == nil && stream != nil {
		err = c.deregisterStreamConsumer(ctx, aws.ToString(stream.StreamARN), name)
	}
	if hasCode(err, codeNotFound) { // another server has already deregistered it, or the stream was deleted
		return nil
	}
	return err
}

// Usage returns the read usage of the open streams, sorted by name.
func (h *Hub) Usage() []ingest.Usage {
	h.mu.Lock()
	streams := slices.Collect(maps.Values(h.streams))
	h.mu.Unlock()
	out := make([]ingest.Usage, len(streams))
	for i, st := range streams {
		out[i] = st.usage()
	}
	slices.SortFunc(out, func(a, b ingest.Usage) int {
		return cmp.Or(strings.Compare(a.Stream, b.Stream), a.Since.Compare(b.Since))
	})
	return out
}

// register registers s with its shared stream, creating the stream if necessary.
func (h *Hub) register(ctx context.Context, opt options, s *Source) (*stream, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	st := h.streams[opt.access]
	if st == nil {
		c, err := newClient(ctx, opt.access, h.transport)
		if err != nil {
			return nil, err
		}
		st = newStream(c)
		h.streams[opt.access] = st
	}
	st.enter(s, opt.rate)
	return st, nil
}

// unregister unregisters s and closes its stream if no other source uses it.
func (h *Hub) unregister(s *Source) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.stream.leave(s) {
		delete(h.streams, s.stream.access)
		s.stream.close()
	}
}

// stream is the per-stream state shared by all tables of a process.
type stream struct {
	*client
	summaries summaryCache
	// ctx bounds the lifetime of subscriptions, which can outlive the reader that started them.
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu sync.Mutex
	// users maps each Source that reads the stream to its configured limit in reads per second, or
	// 0 if it has none.
	users     map[*Source]float64
	shards    map[string]*shard
	consumers map[string]*consumer
}

func newStream(c *client) *stream {
	ctx, cancel := context.WithCancel(context.Background())
	return &stream{client: c, summaries: summaryCache{lock: semaphore.NewWeighted(1)}, ctx: ctx, cancel: cancel,
		users: map[*Source]float64{}, shards: map[string]*shard{}, consumers: map[string]*consumer{}}
}

func (st *stream) close() {
	st.cancel()
	st.running.Wait()
	st.client.close()
}

func (st *stream) enter(s *Source, rate float64) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.users[s] = rate
}

// leave unregisters s and reports whether it was the last user.
func (st *stream) leave(s *Source) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	_, used := st.users[s]
	delete(st.users, s)
	return used && len(st.users) == 0
}

// defaultRate is the default number of reads per second per shard. It leaves part of the Kinesis
// limit of five to other consumers.
const defaultRate = 2

// rate returns the allowed reads per second per shard. The lowest configured limit wins, because
// limits exist to leave capacity to other consumers.
func (st *stream) rate() float64 {
	st.mu.Lock()
	defer st.mu.Unlock()
	lowest := 0.0
	for _, r := range st.users {
		if r > 0 && (lowest == 0 || r < lowest) {
			lowest = r
		}
	}
	if lowest == 0 {
		return defaultRate
	}
	return lowest
}

// shard returns a shard's shared state, creating it if necessary.
func (st *stream) shard(id string) *shard {
	st.mu.Lock()
	defer st.mu.Unlock()
	sh := st.shards[id]
	if sh == nil {
		sh = &shard{stream: st, id: id, readLock: semaphore.NewWeighted(1)}
		st.shards[id] = sh
	}
	return sh
}

// consumer returns the shared state of the enhanced fan-out consumer with the given name or ARN,
// creating the state if necessary.
func (st *stream) consumer(name string) *consumer {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.consumers[name] == nil {
		st.consumers[name] = &consumer{stream: st, name: name, lock: semaphore.NewWeighted(1), fanOuts: map[string]*fanOut{}}
	}
	return st.consumers[name]
}

func (st *stream) usage() ingest.Usage {
	u := st.meter.read()
	st.mu.Lock()
	defer st.mu.Unlock()
	names := slices.Sorted(maps.Keys(st.consumers))
	u.Stream, u.Consumer = st.name, strings.Join(names, ", ")
	for _, sh := range st.shards {
		u.PolledShards += min(sh.pollers.Load(), 1)
	}
	for _, name := range names {
		st.consumers[name].describe(&u)
	}
	return u
}
