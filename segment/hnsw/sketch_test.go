package hnsw

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/simd"
	"github.com/alluviumdb/alluvium/internal/simd/simdtest"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/hnsw/hnswtest"
)

// unlinked returns a graph without edges. It is fast to build but supports only scans.
func unlinked(by schema.Distance, vectors [][]float32) *Graph {
	b := NewBuilder(small(by), hnswtest.Column(vectors))
	for _, x := range vectors {
		b.addDocument(x, x == nil)
	}
	b.addSketches(0)
	return &b.Graph
}

// modifiedVectors returns clustered vectors modified by f.
func modifiedVectors(clusters, dimensions int, f func(i int, x []float32)) [][]float32 {
	vectors := hnswtest.NewClusters(clusters, dimensions, 0.3).Draw(minPrunedScan+520, 1)
	for i, x := range vectors {
		f(i, x)
	}
	return vectors
}

// Pruning must preserve recall even for distributions where sketches are uninformative.
func TestSketchPruning(t *testing.T) {
	testutil.Slow(t)
	const k, queries = 10, 20
	r, same := rand.New(rand.NewPCG(1, 1)), func(int, []float32) {}
	for _, c := range []struct {
		name     string
		vectors  [][]float32
		compares float64 // maximum fraction of vectors that may survive pruning
	}{
		{"clusters", modifiedVectors(50, 128, same), 0.1},
		{"no power of two", modifiedVectors(50, 150, same), 0.1},
		{"noise", modifiedVectors(1, 64, same), 1},
		{"two tight clusters", modifiedVectors(1, 96, func(i int, x []float32) { x[0] += float32(i%2) * 300 }), 1},
		{"few dimensions count", modifiedVectors(50, 150, func(_ int, x []float32) { clear(x[:146]) }), 0.5},
		{"sparse", modifiedVectors(50, 128, func(_ int, x []float32) {
			for d := range x {
				x[d] = max(x[d]-1, 0)
			}
		}), 0.5},
		{"all lengths", modifiedVectors(50, 64, func(_ int, x []float32) {
			length := float32(math.Exp(2 * r.NormFloat64()))
			for d := range x {
				x[d] *= length
			}
		}), 1},
	} {
		asked, vectors := c.vectors[:queries], c.vectors[queries:]
		vectors[5], vectors[6] = nil, vectors[6][:3]
		for _, by := range distances {
			g, recall, compared := unlinked(by, vectors), 0.0, 0.0
			for _, q := range asked {
				m := nearest(t, g, q, k, nil)
				recall += hnswtest.Recall(m.Near, hnswtest.Nearest(by, vectors, q, k, nil)) / queries
				compared += float64(m.Compared) / float64(queries*len(vectors))
				if slices.Sort(m.Near); len(slices.Compact(m.Near)) != k+2 || slices.Contains(m.Near, 5) || slices.Contains(m.Near, 6) {
					t.Fatalf("%s, %v: found %v", c.name, by, m.Near)
				}
			}
			if recall < 0.98 || compared > c.compares {
				t.Errorf("%s, %v: recall %.3f, with %.3f of the codes", c.name, by, recall, compared)
			}
		}
	}
}

// TestPrunedScanReturnsK checks that a scan with sketch pruning returns at least k distinct
// documents. It covers multiple batches, duplicate vectors and a query that equals the quantization
// center.
func TestPrunedScanReturnsK(t *testing.T) {
	vectors := slices.Repeat(hnswtest.NewClusters(3, minSketchDimensions, 1).Draw(7, 1), pruneBatch/6)
	g := unlinked(schema.DistanceL2, vectors)
	for _, q := range [][]float32{vectors[0], g.centre} {
		for _, k := range []int{1, 9000, len(vectors)} {
			m := nearest(t, g, q, k, nil)
			if slices.Sort(m.Near); len(slices.Compact(m.Near)) < k {
				t.Errorf("found %d of %d", len(m.Near), k)
			}
		}
	}
}

func TestBoundsOnAllProcessors(t *testing.T) {
	for _, dimensions := range []int{minSketchDimensions, 128, 300} {
		vectors := hnswtest.NewClusters(3, dimensions, 1).Draw(100, 1)
		vectors[7] = nil
		g := unlinked(schema.DistanceL2, vectors)
		var p probe
		p.setQuery(&g.space, new(g.code(0)))
		docs, _ := (&docFilter{docs: g.Docs()}).next(0, nil)
		want, got := make([]float32, len(docs)), make([]float32, len(docs))
		boundsPlain(&p, g.sketches, docs, want)
		simdtest.EachLevel(func(l simd.Level) {
			bounds(&p, g.sketches, nil, nil)
			if bounds(&p, g.sketches, docs, got); !slices.Equal(got, want) {
				t.Errorf("%d dimensions, %v: %v, want %v", dimensions, l, got, want)
			}
		})
	}
}

func TestStoredSketches(t *testing.T) {
	const docs = 40
	buf := encoded(t, small(schema.DistanceCosine), hnswtest.NewClusters(3, 70, 1).Draw(docs, 1))
	g, err := Open(buf, docs)
	if err != nil {
		t.Fatal(err)
	}
	g.sketches[len(g.sketches)-1] ^= 1
	if err := g.Check(); !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("a wrong sketch: %v", err)
	}
}
