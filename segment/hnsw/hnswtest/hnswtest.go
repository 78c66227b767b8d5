// Package hnswtest provides test vectors and brute-force nearest neighbor search.
package hnswtest

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Clusters is a Gaussian mixture whose centers are normally distributed around the origin.
type Clusters struct {
	centres [][]float32
	spread  float64
}

// NewClusters deterministically creates n clusters. spread is the per-dimension standard deviation
// within a cluster, and that of the centers is 1.
func NewClusters(n, dimensions int, spread float64) *Clusters {
	r, c := rand.New(rand.NewPCG(1, 2)), &Clusters{spread: spread}
	for range n {
		centre := make([]float32, dimensions)
		for d := range centre {
			centre[d] = float32(r.NormFloat64())
		}
		c.centres = append(c.centres, centre)
	}
	return c
}

// Draw returns n random vectors from the clusters. The result is determined by seed.
func (c *Clusters) Draw(n int, seed uint64) [][]float32 {
	r, out := rand.New(rand.NewPCG(seed, 3)), make([][]float32, n)
	for i := range out {
		out[i] = slices.Clone(c.centres[r.IntN(len(c.centres))])
		for d := range out[i] {
			out[i][d] += float32(c.spread * r.NormFloat64())
		}
	}
	return out
}

// Column returns vectors as a column of lists; nil ones are NULL.
func Column(vectors [][]float32) *column.Vector {
	v := column.New(schema.Float32.AsList(), len(vectors))
	for i, x := range vectors {
		v.Elems.Float32s = append(v.Elems.Float32s, x...)
		v.Elems.N += len(x)
		v.Offsets = append(v.Offsets, uint32(v.Elems.N))
		if v.N++; x == nil {
			v.SetNull(i)
		}
	}
	return v
}

// Distance returns a number that rises with the distance of two vectors.
func Distance(by schema.Distance, a, b []float32) float64 {
	var ab, aa, bb float64
	for i := range a {
		x, y := float64(a[i]), float64(b[i])
		ab, aa, bb = ab+x*y, aa+x*x, bb+y*y
	}
	switch by {
	case schema.DistanceCosine:
		return -ab / math.Sqrt(aa*bb)
	case schema.DistanceInnerProduct:
		return -ab
	}
	return aa + bb - 2*ab
}

// Nearest returns the indexes of the k vectors nearest to q, nearest first. among is an optional
// filter.
func Nearest(by schema.Distance, vectors [][]float32, q []float32, k int, among column.Bitmap) []uint32 {
	var docs []uint32
	var distances []float64
	for i, x := range vectors {
		if len(x) != len(q) || among != nil && !among.Get(i) {
			continue
		}
		d := Distance(by, q, x)
		if at, _ := slices.BinarySearchFunc(distances, d, cmp.Compare); at < k {
			n := min(len(docs)+1, k)
			docs, distances = slices.Insert(docs, at, uint32(i))[:n], slices.Insert(distances, at, d)[:n]
		}
	}
	return docs
}

// Recall returns the fraction of the elements of want that appear in got.
func Recall(got, want []uint32) float64 {
	found := 0
	for _, doc := range want {
		if slices.Contains(got, doc) {
			found++
		}
	}
	return float64(found) / float64(len(want))
}
