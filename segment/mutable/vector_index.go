package mutable

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/hnsw"
)

const (
	// vectorStart is the size of the index's first batch, which is also the quantization sample.
	vectorStart = 1024
	// vectorLag is the number of unindexed rows that triggers a catch-up. Queries scan unindexed
	// rows.
	vectorLag = 32
	// vectorStep is the number of rows inserted per acquisition of the write lock.
	vectorStep = 8
	// A step normally takes milliseconds, and searches wait for it without being interruptible. An index whose step or first
	// batch takes longer than this is abandoned, and queries scan the column.
	vectorStepTimeout, vectorStartTimeout = 3 * time.Second, 30 * time.Second
	// vectorHeadroom is about the most that package hnsw allocates beyond a multiple of the vectors' size.
	vectorHeadroom = 128 << 20
)

// extendingVectors is the number of vector indexes in the process that are being extended. Each may take vectorHeadroom.
var extendingVectors atomic.Int64

// growingVectors is the lazily built vector index of a consuming column. Indexing a row is about a
// thousand times slower than appending it, so the writer does not do it. Instead, a query that
// finds the index lagging starts a goroutine to index the rows of its view.
type growingVectors struct {
	seg    *Segment
	config schema.VectorIndexConfig

	busy  atomic.Bool // true while background indexing runs, and after it fails
	docs  atomic.Uint32
	bytes *atomic.Int64 // outlives the index, for its cleanup

	mu    sync.RWMutex
	graph *hnsw.Builder // the HNSW index; nil until the first rows are indexed, and after a timeout
}

func newGrowingVectors(s *Segment, f *schema.Field) *growingVectors {
	if cfg := s.cfg.Table.Config; cfg != nil && schema.CheckVectorIndex(f.Type) == nil {
		if c, ok := cfg.Indexing.Vector[f.Name]; ok {
			x := &growingVectors{seg: s, config: c, bytes: new(atomic.Int64)}
			runtime.AddCleanup(x, func(bytes *atomic.Int64) { lazyIndexes.bytes.Add(-bytes.Load()) }, x.bytes)
			return x
		}
	}
	return nil
}

var _ segment.VectorIndexed = (*Column)(nil)

// Vectors implements segment.VectorIndexed. All views share the index, so it may lack this view's
// latest rows or include rows beyond the view.
func (c *Column) Vectors() (segment.VectorIndex, error) {
	x := c.vectors
	if x == nil {
		return nil, nil
	}
	docs := x.docs.Load()
	if c.rows >= max(docs+vectorLag, vectorStart) && !x.seg.sealed.Load() && x.busy.CompareAndSwap(false, true) {
		// Indexing stops permanently after a read error or a timeout, or if too few rows have a vector
		// (hnsw.ErrSparse). The error is dropped, because queries then scan the unindexed rows and
		// report any read error themselves.
		extend := func() error { return segment.Guard(func() error { return x.extend(c) }) }
		safego.Go(nil, extend, func(err error) { x.busy.Store(err != nil) })
	}
	if docs == 0 {
		return nil, nil
	}
	return x, nil
}

// Nearest implements segment.VectorIndex.
func (x *growingVectors) Nearest(s *segment.VectorSearch) (segment.VectorMatches, bool) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if x.graph == nil {
		return segment.VectorMatches{}, false
	}
	return x.graph.Nearest(s)
}

// extend adds the rows of c that are not indexed yet. It stops early if the segment is sealed, or
// after maxTime. The next search resumes it, so the work ends soon after the table is dropped.
func (x *growingVectors) extend(c *Column) error {
	defer runtime.KeepAlive(c) // keep memory-mapped blocks from being unmapped
	others := extendingVectors.Add(1) - 1
	defer extendingVectors.Add(-1)
	if !lazyIndexes.haveRoom(others * vectorHeadroom) {
		return nil // a later search tries again
	}
	const maxTime = 10 * time.Second
	start := time.Now()
	var rows column.Vector
	for from := x.docs.Load(); from < c.rows && !x.seg.sealed.Load() && time.Since(start) < maxTime; from = x.docs.Load() {
		n, timeout := vectorStep, vectorStepTimeout
		if from == 0 {
			// A large batch holds the write lock for longer, but no search uses the index yet.
			n, timeout = vectorStart, vectorStartTimeout
		}
		if err := c.Read(from, min(n, int(c.rows-from)), &rows); err != nil {
			return err
		}
		if err := x.add(&rows, timeout); err != nil {
			return err
		}
	}
	return nil
}

func (x *growingVectors) add(rows *column.Vector, timeout time.Duration) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.graph == nil {
		x.graph = hnsw.NewBuilder(x.config, rows)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	err := x.graph.Add(ctx, rows)
	docs, bytes := x.graph.Docs(), x.graph.Bytes()
	if errors.Is(err, context.DeadlineExceeded) {
		x.graph, docs, bytes = nil, 0, 0
	}
	x.docs.Store(docs)
	lazyIndexes.bytes.Add(bytes - x.bytes.Swap(bytes))
	return err
}
