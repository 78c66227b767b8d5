package mutable

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/hnsw"
)

const (
	// vectorStart is the number of rows that a vector index begins with, and that tell what vectors are like.
	vectorStart = 1024
	// vectorLag is the number of rows that a vector index may lack before it is extended. Queries
	// compare these with their vector one by one.
	vectorLag = 32
	// vectorStep is the number of rows that are inserted while searches wait.
	vectorStep = 8
)

// growingVectors is the vector index of a consuming column. Inserting a row takes a thousand times as long as
// appending it, so the writer knows nothing of it: a query that finds it behind starts a goroutine, which
// inserts the rows of that query's view and ends. A column that nobody searches costs nothing.
type growingVectors struct {
	seg    *Segment
	config schema.VectorIndexConfig

	busy  atomic.Bool // there is such a goroutine, or one has failed
	docs  atomic.Uint32
	bytes atomic.Int64

	mu    sync.RWMutex
	graph *hnsw.Builder // nil until there are rows to tell what vectors are like
}

func newGrowingVectors(s *Segment, f *schema.Field) *growingVectors {
	if cfg := s.cfg.Table.Config; cfg != nil && schema.CheckVectorIndex(f.Type) == nil {
		if c, ok := cfg.Indexing.Vector[f.Name]; ok {
			return &growingVectors{seg: s, config: c}
		}
	}
	return nil
}

var _ segment.VectorIndexed = (*Column)(nil)

// Vectors implements segment.VectorIndexed. The index may lack the latest rows, or have more than the view.
func (c *Column) Vectors() (segment.VectorIndex, error) {
	x := c.vectors
	if x == nil {
		return nil, nil
	}
	docs := x.docs.Load()
	if c.rows >= max(docs+vectorLag, vectorStart) && !x.seg.sealed.Load() && x.busy.CompareAndSwap(false, true) {
		// Rows that cannot be read are left to queries, which report why. So are those of a sparse column.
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
	return x.graph.Nearest(s)
}

// extend inserts the rows of a column that the index lacks, until the segment is sealed.
func (x *growingVectors) extend(c *Column) error {
	defer runtime.KeepAlive(c) // its blocks may be mapped
	var rows column.Vector
	for from := x.docs.Load(); from < c.rows && !x.seg.sealed.Load(); from = x.docs.Load() {
		n := vectorStep
		if from == 0 {
			n = vectorStart // no search waits for these
		}
		if err := c.Read(from, min(n, int(c.rows-from)), &rows); err != nil {
			return err
		}
		if err := x.add(&rows); err != nil {
			return err
		}
	}
	return nil
}

func (x *growingVectors) add(rows *column.Vector) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.graph == nil {
		x.graph = hnsw.NewBuilder(x.config, rows)
	}
	err := x.graph.Add(context.Background(), rows)
	x.docs.Store(x.graph.Docs())
	x.bytes.Store(x.graph.Bytes())
	return err
}
