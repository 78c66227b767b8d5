// Package vectorfn implements distance functions on embeddings, which are stored as real[].
package vectorfn

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// VectorSimilarity is the name of Pinot's k-nearest-neighbor predicate. Users pass three arguments,
// and the planner appends two more: the distance metric and the number of dimensions of the
// column's vector index.
const VectorSimilarity = "vector_similarity"

// Register registers the vector functions under the names of Pinot and pgvector.
func Register(r *fn.Registry) {
	pair := func(sig string, f func(a, b []float32) float64) {
		r.Row(sig+"(float4[],float4[]) float8", func(c *fn.Call, i int) error {
			a, b, err := twoVectors(c, i)
			if err != nil {
				return err
			}
			return c.PutFloat64(f(a, b))
		})
	}
	pair("inner_product", dot)
	pair("euclidean_distance", squaredDistance)
	pair("l2_distance", func(a, b []float32) float64 { return math.Sqrt(squaredDistance(a, b)) })
	pair("cosine_distance", cosineDistance)
	pair("l1_distance", func(a, b []float32) (sum float64) {
		for k := range a {
			sum += math.Abs(float64(a[k] - b[k]))
		}
		return sum
	})
	r.Alias("inner_product", "dot_product")
	r.Row("cosine_distance(float4[],float4[],float8) float8", func(c *fn.Call, i int) error {
		a, b, err := twoVectors(c, i)
		switch {
		case err != nil:
			return err
		case dot(a, a) == 0 || dot(b, b) == 0:
			return c.PutFloat64(c.Float64(2, i))
		}
		return c.PutFloat64(cosineDistance(a, b))
	})
	r.Row("vector_dims(float4[]) int4", func(c *fn.Call, i int) error { return c.PutInt32(int32(len(fn.ElementsOf[float32](c, 0, i)))) })
	r.Row("vector_norm(float4[]) float8", func(c *fn.Call, i int) error {
		a := fn.ElementsOf[float32](c, 0, i)
		return c.PutFloat64(math.Sqrt(dot(a, a)))
	})
	for _, more := range []string{"", ",int8", ",int8,int4,int4"} {
		r.Row(VectorSimilarity+"(float4[],float4[]"+more+") bool", func(*fn.Call, int) error { return MisplacedSimilarity() })
	}
}

// MisplacedSimilarity returns the error for a VECTOR_SIMILARITY call that would have to be
// evaluated row by row.
func MisplacedSimilarity() error {
	return sqlerr.New(sqlerr.FeatureNotSupported, "VECTOR_SIMILARITY can only be used in the form WHERE VECTOR_SIMILARITY(column, vector, k)").
		WithDetail("The column must be a table column of type real[]. The vector and k must be constants.").
		WithHint("Use ORDER BY l2_distance(…) LIMIT k to find the nearest neighbors in other cases.")
}

// DimensionsDiffer returns the error for vectors of different lengths.
func DimensionsDiffer(a, b int) error {
	return sqlerr.New(sqlerr.InvalidParameter, "different vector dimensions %d and %d", a, b)
}

func twoVectors(c *fn.Call, i int) (a, b []float32, err error) {
	if a, b = fn.ElementsOf[float32](c, 0, i), fn.ElementsOf[float32](c, 1, i); len(a) != len(b) {
		err = DimensionsDiffer(len(a), len(b))
	}
	return a, b, err
}

// VectorDistance returns a ranking score that increases with the distance of two vectors of equal
// length.
func VectorDistance(by schema.Distance, a, b []float32) float64 {
	switch by {
	case schema.DistanceCosine:
		return cosineDistance(a, b)
	case schema.DistanceInnerProduct:
		return -dot(a, b)
	}
	return squaredDistance(a, b)
}

func cosineDistance(a, b []float32) float64 {
	var ab, aa, bb float64
	for k := range a {
		x, y := float64(a[k]), float64(b[k])
		ab, aa, bb = ab+x*y, aa+x*x, bb+y*y
	}
	return 1 - ab/(math.Sqrt(aa)*math.Sqrt(bb))
}

func dot(a, b []float32) (sum float64) {
	for k := range a {
		sum += float64(a[k]) * float64(b[k])
	}
	return sum
}

func squaredDistance(a, b []float32) (sum float64) {
	for k := range a {
		d := float64(a[k] - b[k])
		sum += float64(d * d) // the conversion prevents a fused multiply-add
	}
	return sum
}
