package hnsw

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"math"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/simd"
	"github.com/alluviumdb/alluvium/internal/simd/simdtest"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/hnsw/hnswtest"
)

var distances = []schema.Distance{schema.DistanceL2, schema.DistanceCosine, schema.DistanceInnerProduct}

// small returns a config with few links and a narrow beam. It builds quickly, and makes a graph of
// a few thousand nodes as hard to search as a large one.
func small(by schema.Distance) schema.VectorIndexConfig {
	return schema.VectorIndexConfig{Distance: by, Links: 8, Breadth: 32}
}

func encoded(tb testing.TB, c schema.VectorIndexConfig, vectors [][]float32) []byte {
	tb.Helper()
	v := hnswtest.Column(vectors)
	b := NewBuilder(c, v)
	if err := b.Add(context.Background(), v); err != nil {
		tb.Fatal(err)
	}
	return b.Append(nil)
}

func opened(t *testing.T, c schema.VectorIndexConfig, vectors [][]float32) *Graph {
	t.Helper()
	g, err := Open(encoded(t, c, vectors), uint32(len(vectors)))
	if err == nil {
		err = g.Check()
	}
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func nearest(t *testing.T, g *Graph, q []float32, k int, among column.Bitmap) segment.VectorMatches {
	t.Helper()
	m, ok := g.Nearest(&segment.VectorSearch{Vector: q, Distance: g.distance, K: k, Breadth: 32, Docs: g.Docs(), Among: among})
	if !ok {
		t.Fatalf("no result for %v", q)
	}
	return m
}

func where(n int, f func(int) bool) column.Bitmap {
	bits := column.NewBitmap(n)
	for i := range n {
		if f(i) {
			bits.Set(i)
		}
	}
	return bits
}

func TestRecall(t *testing.T) {
	const n, k = 4000, 10
	clusters := hnswtest.NewClusters(20, 12, 0.3)
	vectors, asked := clusters.Draw(n, 1), clusters.Draw(30, 2)
	for _, by := range distances {
		g := opened(t, small(by), vectors)
		f := func(name string, among column.Bitmap, walks bool, least float64) {
			t.Helper()
			recall, walked := 0.0, false
			for _, q := range asked {
				m := nearest(t, g, q, k, among)
				recall += hnswtest.Recall(m.Near, hnswtest.Nearest(by, vectors, q, k, among))
				walked = walked || m.Walked
				if among != nil && slices.ContainsFunc(m.Near, func(doc uint32) bool { return !among.Get(int(doc)) }) {
					t.Errorf("%v, %s: found %v, not all of which pass", by, name, m.Near)
				}
			}
			if recall /= float64(len(asked)); recall < least || walked != walks {
				t.Errorf("%v, %s: recall %.3f, walked %v", by, name, recall, walked)
			}
		}
		f("all", nil, true, 0.97)
		f("half", where(n, func(i int) bool { return i%2 == 0 }), true, 0.97)
		f("some clusters", where(n, func(i int) bool { return vectors[i][0] > 0 }), true, 0.95)
		f("one percent", where(n, func(i int) bool { return i%100 == 7 }), false, 1)
	}
}

// TestFilteredWalksStayShort checks that a filtered graph search keeps its recall while doing at
// most 25% more work than an unfiltered one. It counts distance computations because timing is
// unreliable.
func TestFilteredWalksStayShort(t *testing.T) {
	const n, k = 12_000, 3
	clusters := hnswtest.NewClusters(12, 12, 0.3)
	vectors, asked := clusters.Draw(n, 1), clusters.Draw(30, 2)
	g, among := opened(t, small(schema.DistanceL2), vectors), where(n, func(i int) bool { return i%5 < 2 })
	recall, filtered, plain := 0.0, 0, 0
	for _, q := range asked {
		s := segment.VectorSearch{Vector: q, Distance: g.distance, K: k, Docs: n}
		m, _ := g.Nearest(&s)
		plain, s.Among = plain+m.Compared, among
		m, _ = g.Nearest(&s)
		filtered += m.Compared
		recall += hnswtest.Recall(m.Near, hnswtest.Nearest(g.distance, vectors, q, k, among)) / float64(len(asked))
	}
	if recall < 0.95 || filtered > plain*5/4 {
		t.Errorf("recall %.3f of %d distances; %d without the filter", recall, filtered, plain)
	}
}

func TestNextListsAll(t *testing.T) {
	const n = 64*nextWords + 700
	filters := []column.Bitmap{nil}
	for _, every := range []uint64{1, 2, 17, 100, math.MaxUint32} {
		filters = append(filters, where(n, func(i int) bool { return mix(uint32(i+1))%every == 0 }))
	}
	for i, bits := range filters {
		for _, docs := range []uint32{0, 1, 63, 64, 65, n} {
			some := &docFilter{docs, bits}
			var got, want []uint32
			for from := uint32(0); from < docs; {
				got, from = some.next(from, got)
			}
			slices.Sort(got)
			for doc := range docs {
				if some.has(doc) {
					want = append(want, doc)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("filter %d, %d documents: %v, want %v", i, docs, got, want)
			}
		}
	}
}

// TestScales checks that quantization can still distinguish tightly clustered vectors that are far
// from the origin, even with an extreme outlier.
func TestScales(t *testing.T) {
	vectors := hnswtest.NewClusters(1, 2, 0.001).Draw(2000, 1)
	for _, x := range vectors {
		x[0], x[1] = x[0]+48, x[1]+11
	}
	vectors[0] = []float32{1e15, -1e15}
	g := opened(t, small(schema.DistanceL2), vectors)
	for doc := 0; doc < len(vectors); doc += 97 {
		if m := nearest(t, g, vectors[doc], 1, nil); !slices.Contains(m.Near, uint32(doc)) {
			t.Errorf("nearest to document %d: %v", doc, m.Near)
		}
	}
}

// Duplicate vectors must not crowd other nodes out of the neighbor lists.
func TestDuplicateVectors(t *testing.T) {
	vectors := hnswtest.NewClusters(5, 8, 0.5).Draw(4000, 1)
	for i := 2; i < len(vectors); i += 2 {
		vectors[i] = vectors[0]
	}
	g := opened(t, small(schema.DistanceL2), vectors)
	m := nearest(t, g, vectors[0], 50, where(len(vectors), func(i int) bool { return i > 100 }))
	if !m.Walked || len(m.Near) < 50 || slices.ContainsFunc(m.Near, func(doc uint32) bool { return doc%2 != 0 || doc <= 100 }) {
		t.Errorf("filtered search among duplicates: %+v", m)
	}
	for doc := 1; doc < len(vectors); doc += 202 {
		if m := nearest(t, g, vectors[doc], 1, nil); !slices.Contains(m.Near, uint32(doc)) {
			t.Errorf("nearest to document %d: %v", doc, m.Near)
		}
	}
}

func TestOddVectors(t *testing.T) {
	inf := float32(math.Inf(1))
	vectors := [][]float32{{1, 0}, nil, {}, {1, 2, 3}, {inf, 0}, {inf - inf, 1}, {0, 0}, {0, 1}, {3e38, 3e38}}
	for _, by := range distances {
		near, odd := []uint32{0, 6, 7}, []uint32{2, 3, 4, 5, 8}
		if by == schema.DistanceCosine {
			near, odd = []uint32{0, 7}, []uint32{2, 3, 4, 5, 6, 8}
		}
		g := opened(t, small(by), vectors)
		m := nearest(t, g, []float32{1, 1}, math.MaxInt32, nil)
		if slices.Sort(m.Near); !slices.Equal(m.Near, near) || !slices.Equal(m.Unindexed, odd) {
			t.Errorf("%v: %+v", by, m)
		}
		for _, s := range []segment.VectorSearch{
			{Vector: []float32{1}, Distance: by}, {Vector: []float32{inf, 1}, Distance: by}, {Vector: []float32{1, 1}, Distance: by%3 + 1},
		} {
			if _, ok := g.Nearest(&s); ok {
				t.Errorf("%v: answers %+v", by, s)
			}
		}
	}
	if m := nearest(t, opened(t, small(schema.DistanceL2), [][]float32{nil, nil}), []float32{1}, 3, nil); len(m.Near)+len(m.Unindexed) > 0 {
		t.Errorf("of NULLs: %+v", m)
	}
}

// Replicas rely on index bytes that are identical across CPUs and releases.
func TestSameBytes(t *testing.T) {
	vectors := make([][]float32, 150)
	for i := range vectors {
		// 83 dimensions fill several SIMD registers and leave a remainder.
		for d := range 83 {
			vectors[i] = append(vectors[i], float32(mix(uint32(i*83+d))%2001)/7-100)
		}
	}
	want := []uint32{0xfb7630d6, 0x16bd32b1, 0x1418cce2}
	for i, by := range distances {
		simdtest.EachLevel(func(l simd.Level) {
			if got := crc32.ChecksumIEEE(encoded(t, small(by), vectors)); got != want[i] {
				t.Errorf("%v with %v: checksum %#x, want %#x", by, l, got, want[i])
			}
		})
	}
}

func TestVectorKernelsPay(t *testing.T) { simdtest.CheckInPlace(t, "vector-products", "vector-bounds") }

// TestSparse checks that a column with one large vector and many NULLs is rejected, because
// allocating a quantized vector for every row would take gigabytes.
func TestSparse(t *testing.T) {
	vectors := make([][]float32, 100_000)
	vectors[7] = make([]float32, schema.MaxVectorDimensions)
	v := hnswtest.Column(vectors)
	b := NewBuilder(small(schema.DistanceL2), v)
	if err := b.Add(t.Context(), v); !errors.Is(err, ErrSparse) || b.Bytes() > 0 {
		t.Errorf("error %v, %d bytes", err, b.Bytes())
	}
}

func TestBuildCancellation(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	v := hnswtest.Column(hnswtest.NewClusters(1, 2, 1).Draw(10, 1))
	if err := NewBuilder(small(schema.DistanceL2), v).Add(ctx, v); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v", err)
	}
}

// canceledAfter is a context that ends after a number of checks.
type canceledAfter struct {
	context.Context
	checks int
}

func (c *canceledAfter) Err() error {
	if c.checks--; c.checks < 0 {
		return context.Canceled
	}
	return nil
}

func TestInsertionIsCanceledBetweenLinks(t *testing.T) {
	vectors := make([][]float32, 9) // equidistant, so that a node is linked with all others
	for i := range vectors {
		vectors[i] = make([]float32, len(vectors))
		vectors[i][i] = 1
	}
	first, last := hnswtest.Column(vectors[:8]), hnswtest.Column(vectors[8:])
	b := NewBuilder(schema.VectorIndexConfig{Distance: schema.DistanceL2, Links: 64}, hnswtest.Column(vectors))
	if err := b.Add(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	if err := b.Add(&canceledAfter{t.Context(), 4}, last); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v", err)
	}
}

// seed returns a graph with several layers, duplicates and unindexable documents.
func seed(tb testing.TB) (buf []byte, docs uint32) {
	vectors := hnswtest.NewClusters(2, 3, 1).Draw(100, 1)
	vectors = append(vectors, vectors[3], nil, []float32{1})
	return encoded(tb, schema.VectorIndexConfig{Distance: schema.DistanceL2, Links: 2, Breadth: 4}, vectors), uint32(len(vectors))
}

// useAll checks that any graph accepted by Open can be searched safely.
func useAll(t *testing.T, buf []byte, docs uint32) {
	g, err := Open(buf, docs)
	if err != nil {
		if !errors.Is(err, segment.ErrCorrupt) && !errors.Is(err, segment.ErrUnsupported) {
			t.Fatalf("error is neither ErrCorrupt nor ErrUnsupported: %v", err)
		}
		return
	}
	_ = g.Check()
	q := slices.Repeat([]float32{1}, g.Summary().Dimensions)
	for _, among := range []column.Bitmap{nil, where(int(docs), func(i int) bool { return i%9 > 0 })} {
		m, _ := g.Nearest(&segment.VectorSearch{Vector: q, Distance: g.distance, K: 1, Breadth: 1, Docs: docs, Among: among})
		if slices.ContainsFunc(append(m.Near, m.Unindexed...), func(doc uint32) bool { return doc >= docs }) {
			t.Fatalf("found %+v of %d documents", m, docs)
		}
	}
}

func TestEveryFlippedByte(t *testing.T) {
	buf, docs := seed(t)
	for i := range buf {
		b := bytes.Clone(buf)
		b[i] ^= 1 << (i / 4 % 8)
		useAll(t, b, docs)
	}
	if _, err := Open(buf[:len(buf)-64], docs); !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("cut short: %v", err)
	}
}

func FuzzOpen(f *testing.F) {
	buf, docs := seed(f)
	f.Add(buf, docs)
	f.Fuzz(useAll)
}
