package scatter

import (
	"context"
	"crypto/rand"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/column"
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
	// sampleWait is how long planning waits for the first sample of a column.
	sampleWait    = 20 * time.Millisecond
	sampleTimeout = 10 * time.Second
	sampleMemory  = 64 << 20
	// A sample is refreshed on use after sampleMaxAge, or once the table's size has changed by the
	// fraction sampleMaxDrift. An unused sample is evicted after sampleRetention.
	sampleMaxAge    = 10 * time.Minute
	sampleMaxDrift  = 0.2
	sampleRetention = 24 * time.Hour
)

// columnSampler caches the distributions of the columns that the planner has requested. It takes
// one sample at a time, which bounds the load on servers and the delay of a statement. The zero
// value is ready to use, and it is safe for concurrent use.
type columnSampler struct {
	wg sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	samples map[sampledColumn]columnSample
	cancel  context.CancelFunc // not nil while a sample is being taken
	closed  bool
}

type sampledColumn struct{ table, column uint32 }

type columnSample struct {
	distribution *plan.Distribution // nil if sampling failed
	tableRows    float64
	taken        time.Time
}

// cached returns the latest distribution of a column, or nil.
func (c *columnSampler) cached(key sampledColumn) *plan.Distribution {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.samples[key].distribution
}

// refresh runs take in the background if the column's sample is missing or stale. It waits only for
// a missing sample, and for at most sampleWait.
func (c *columnSampler) refresh(key sampledColumn, tableRows float64, take func(context.Context) *plan.Distribution) {
	c.mu.Lock()
	old, known := c.samples[key]
	fresh := known && time.Since(old.taken) < sampleMaxAge && math.Abs(tableRows-old.tableRows) <= sampleMaxDrift*old.tableRows
	if fresh || c.cancel != nil || c.closed {
		c.mu.Unlock()
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), sampleTimeout)
	c.cancel = cancel
	safego.BestEffort(&c.wg, func() {
		sample := columnSample{tableRows: tableRows, taken: time.Now()}
		defer cancel()
		defer c.store(key, &sample)
		sample.distribution = take(ctx)
	})
	c.mu.Unlock()
	if !known {
		select {
		case <-ctx.Done():
		case <-time.After(sampleWait):
		}
	}
}

// store records the outcome of the running sample and allows the next one to start.
func (c *columnSampler) store(key sampledColumn, sample *columnSample) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.samples == nil {
		c.samples = map[sampledColumn]columnSample{}
	}
	maps.DeleteFunc(c.samples, func(_ sampledColumn, s columnSample) bool { return sample.taken.Sub(s.taken) > sampleRetention })
	c.samples[key], c.cancel = *sample, nil
}

// close cancels the running sample and waits for it.
func (c *columnSampler) close() {
	c.mu.Lock()
	if c.closed = true; c.cancel != nil {
		c.cancel()
	}
	c.mu.Unlock()
	c.wg.Wait()
}

// canSample reports whether sampling t is cheap: it neither resolves history nor reads the deep
// store.
func canSample(t *schema.Table) bool {
	return t != nil && t.Config != nil && t.Model() != schema.ModelTemporal &&
		!slices.ContainsFunc(t.Config.Placement.Tiers, func(tier schema.TierConfig) bool { return tier.Remote })
}

// sampledStatistics adds distributions to the statistics from segment metadata.
type sampledStatistics struct {
	plan.Statistics
	s     *Scatter
	table *schema.Table
}

// Column implements plan.Statistics.
func (t *sampledStatistics) Column(id uint32) plan.ColumnStatistics {
	out := t.Statistics.Column(id)
	out.Distribution = func(collect bool) *plan.Distribution {
		key := sampledColumn{t.table.ID, id}
		if collect && t.Rows() >= minSampledRows {
			t.s.sampler.refresh(key, t.Rows(), func(ctx context.Context) *plan.Distribution { return t.sample(ctx, id) })
		}
		return t.s.sampler.cached(key)
	}
	return out
}

// sample computes a column's distribution with a TABLESAMPLE leaf, which is exempt from query
// quotas. It returns nil on any error, because the planner can do without the distribution.
func (t *sampledStatistics) sample(ctx context.Context, id uint32) *plan.Distribution {
	i := t.table.Schema.IndexID(id)
	if i < 0 {
		return nil
	}
	f := &t.table.Schema.Fields[i]
	// A histogram of a stream's time column would lack the newest rows, which most queries select.
	if f.Type.List || t.table.Source().HasStream() && f.Name == t.table.Config.TimeColumn {
		return nil
	}
	scan := &plan.Leaf{
		Table: t.table, Limit: 16 * sampleRows,
		Sample: &plan.Sample{Share: sampleRows / t.Rows(), Seed: 1}, // a fixed seed makes all brokers choose the same plans
		Cols:   []plan.LeafCol{{ID: id, Name: f.Name, Type: f.Type}},
		Output: []plan.Expr{&plan.ColRef{Name: f.Name, Typ: f.Type}},
		Out:    []plan.OutCol{{Name: f.Name, Type: f.Type}},
	}
	var builder costmodel.DistributionBuilder
	add := func(b *column.Batch, _ bool) error {
		builder.Add(b.Cols[0])
		return nil
	}
	r := &runner{s: t.s, opt: leaf.Options{QueryID: "statistics-" + rand.Text(), MemoryLimit: sampleMemory}, reading: &snapshot.Tracker{}}
	if r.checkEnabled(t.table) != nil {
		return nil
	}
	env := &fn.Context{Context: ctx, NowMicros: time.Now().UnixMicro()}
	if _, err := r.attempt(env, r.pinned(), false, func() *leafRun { return &leafRun{leaf: scan, emit: add} }); err != nil {
		return nil
	}
	return builder.Build(t.Statistics.Column(id))
}
