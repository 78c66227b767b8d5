package scatter

import (
	"context"
	"crypto/rand"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/lru"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
)

const (
	// sampleRows is the expected size of a sample, and minSampledRows the smallest table that is
	// sampled. Misestimating a smaller table costs little.
	sampleRows     = 4096
	minSampledRows = 10_000
	// maxSampledSegments bounds the cost of a sample, which opens the column in every segment.
	maxSampledSegments = 1024
	// maxQueuedSamples bounds the samples that are waiting or running.
	maxQueuedSamples = 64
	sampleTimeout    = 10 * time.Second
	sampleMemory     = 64 << 20 // memory limit of a sampling query, and of the strings that it returns
	// A sample is refreshed on use after sampleMaxAge, or once the table's size has changed by the
	// fraction sampleMaxDrift. An unused sample is evicted after sampleRetention.
	sampleMaxAge    = 10 * time.Minute
	sampleMaxDrift  = 0.2
	sampleRetention = 24 * time.Hour
	// sampleCacheBytes limits the memory of all distributions, which take from 300 bytes to 20 kB each.
	sampleCacheBytes = 16 << 20
)

// columnSampler caches the distributions of the columns that the planner has requested. It takes
// one sample at a time, which bounds the load on servers. It is safe for concurrent use.
type columnSampler struct {
	wg      sync.WaitGroup
	samples *lru.Cache[sampledColumn, columnSample]

	mu     sync.Mutex      // guards the fields below
	queue  []sampleRequest // pending samples; queue[0] is being taken
	closed bool
}

func newColumnSampler() *columnSampler {
	return &columnSampler{samples: lru.New[sampledColumn, columnSample](math.MaxInt, sampleCacheBytes)}
}

type sampleRequest struct {
	key    sampledColumn
	cancel context.CancelFunc
	done   chan struct{}
}

type sampledColumn struct{ table, column uint32 }

type columnSample struct {
	distribution *plan.Distribution // the column's value distribution; nil if sampling failed
	tableRows    float64
	taken        time.Time
}

// bytes estimates the memory of a cached sample.
func (s *columnSample) bytes() int64 {
	const entryBytes, frequencyBytes = 300, 40
	n := entryBytes
	if d := s.distribution; d != nil {
		n += frequencyBytes*(len(d.Common)+len(d.Hashed)) + 8*cap(d.Bounds)
	}
	return int64(n)
}

// cached returns the latest distribution of a column, or nil.
func (c *columnSampler) cached(key sampledColumn) *plan.Distribution {
	if s := c.samples.Get(key); time.Since(s.taken) <= sampleRetention {
		return s.distribution
	}
	return nil
}

// refresh schedules a background call of take, which samples a column, if the cached sample is
// missing or stale. If this is the column's first sample, refresh returns a channel that is closed
// once the sample is stored. Otherwise it returns nil.
func (c *columnSampler) refresh(key sampledColumn, tableRows float64, take func(context.Context) *plan.Distribution) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.samples.Get(key)
	known := !old.taken.IsZero()
	fresh := known && time.Since(old.taken) < sampleMaxAge && math.Abs(tableRows-old.tableRows) <= sampleMaxDrift*old.tableRows
	queued := slices.ContainsFunc(c.queue, func(r sampleRequest) bool { return r.key == key })
	if fresh || queued || c.closed || len(c.queue) == maxQueuedSamples {
		return nil
	}
	var previous chan struct{}
	if n := len(c.queue); n > 0 {
		previous = c.queue[n-1].done
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	c.queue = append(c.queue, sampleRequest{key, cancel, done})
	safego.BestEffort(&c.wg, func() {
		if previous != nil {
			<-previous
		}
		sample := columnSample{tableRows: tableRows, taken: time.Now()}
		defer c.store(&sample)
		sample.distribution = take(ctx)
	})
	if known {
		return nil
	}
	return done
}

// store records the outcome of the running sample and allows the next one to start.
func (c *columnSampler) store(sample *columnSample) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.queue[0]
	c.samples.Put(r.key, *sample, sample.bytes())
	c.queue = c.queue[1:]
	r.cancel()
	close(r.done)
}

// close cancels the queued samples and waits for them.
func (c *columnSampler) close() {
	c.mu.Lock()
	c.closed = true
	for _, r := range c.queue {
		r.cancel()
	}
	c.mu.Unlock()
	c.wg.Wait()
}

// canSample reports whether sampling a table is cheap: the table has few segments, needs no
// resolution of temporal versions, and has no segments in a cold tier.
func canSample(table *clusterview.Table) bool {
	t := table.Def
	return t != nil && t.Config != nil && t.Model() != schema.ModelTemporal && len(t.Config.Placement.Tiers) == 0 &&
		table.NumSegments() <= maxSampledSegments
}

// sampledStatistics adds distributions to the statistics from segment metadata.
type sampledStatistics struct {
	plan.Statistics
	s     *Scatter
	table *schema.Table
}

// Column implements plan.Statistics.
func (s *sampledStatistics) Column(id uint32) plan.ColumnStatistics {
	out := s.Statistics.Column(id)
	key := sampledColumn{s.table.ID, id}
	out.Distribution = func() *plan.Distribution { return s.s.sampler.cached(key) }
	out.Sample = func(wait time.Duration) {
		done := s.s.sampler.refresh(key, s.Rows(), func(ctx context.Context) *plan.Distribution { return s.sample(ctx, id) })
		if done != nil {
			select {
			case <-done:
			case <-time.After(wait):
			}
		}
	}
	return out
}

// sample computes a column's distribution with a TABLESAMPLE leaf, which is exempt from query
// quotas. It returns nil on any error, because the planner can do without the distribution.
func (s *sampledStatistics) sample(ctx context.Context, id uint32) *plan.Distribution {
	i := s.table.Schema.IndexID(id)
	if i < 0 {
		return nil
	}
	f := &s.table.Schema.Fields[i]
	// A histogram of a stream's time column would lack the newest rows, which most queries select.
	if f.Type.List || s.table.Source().HasStream() && f.Name == s.table.Config.TimeColumn {
		return nil
	}
	scan := &plan.Leaf{
		Table: s.table, Limit: 16 * sampleRows,
		Sample: &plan.Sample{Share: sampleRows / s.Rows(), Seed: 1}, // a fixed seed makes all brokers choose the same plans
		Cols:   []plan.LeafCol{plan.NewLeafCol(f)},
		Output: []plan.Expr{&plan.ColRef{Name: f.Name, Typ: f.Type}},
		Out:    []plan.OutCol{{Name: f.Name, Type: f.Type}},
	}
	var builder costmodel.DistributionBuilder
	size := 0
	add := func(b *column.Batch, _ bool) error {
		if size += len(b.Cols[0].Data); size > sampleMemory {
			return errors.New("the sample for column statistics exceeds its memory limit")
		}
		builder.Add(b.Cols[0])
		return nil
	}
	r := &runner{s: s.s, opt: leaf.Options{QueryID: "statistics-" + rand.Text(), MemoryLimit: sampleMemory}, reading: &snapshot.Tracker{}}
	if r.checkEnabled(s.table) != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	env := &fn.Context{Context: ctx, NowMicros: time.Now().UnixMicro()}
	if _, err := r.attempt(env, r.pinned(), false, func() *leafRun { return &leafRun{leaf: scan, emit: add} }); err != nil {
		return nil
	}
	return builder.Build(s.Statistics.Column(id), s.Rows())
}
