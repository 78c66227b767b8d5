package hnsw

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// code is a scalar-quantized vector: centre + scale·values. The error is about 1/10,000 of the
// distance from the center. For cosine distance, the vector is normalized first.
//
// Throughout this package, float products are explicitly converted before they are added. That
// prevents fused multiply-add, which would make results depend on the CPU.
type code struct {
	values []int16
	scale  float32
	square uint32 // squared norm of values
}

const (
	// codeLength is the Euclidean norm to which quantized vectors are scaled. It keeps elements
	// within int16 and all partial dot products within int32.
	codeLength = 32000
	// Quantized vectors are zero-padded to a multiple of lanes elements.
	lanes = 16
	// maxNorm is the maximum vector norm, chosen so that squared distances fit in a float32.
	maxNorm = 1e18
	// centerSampleSize is the sample size for estimating the center.
	centerSampleSize = 255
)

// space quantizes vectors and converts dot products to distances.
type space struct {
	distance schema.Distance
	// centre is subtracted before quantization, so that precision goes to the differences between
	// vectors.
	centre []float32
}

// newSpace derives the quantization parameters (dimension count and center) from c and the sample
// vectors in v.
func newSpace(c schema.VectorIndexConfig, v *column.Vector) space {
	if c.Dimensions == 0 {
		c.Dimensions = usualLength(v)
	}
	s := space{c.Distance, make([]float32, c.Dimensions)}
	if c.Distance == schema.DistanceInnerProduct {
		// Leave the center at the origin. Shifting all vectors would change their ranking by inner
		// product.
		return s
	}
	var sample [][]float32
	for i := 0; i < v.N; i += v.N/centerSampleSize + 1 {
		if x := vectorAt(v, i); len(x) == c.Dimensions && s.factor(x) > 0 {
			sample = append(sample, x)
		}
	}
	if len(sample) > 0 {
		s.centreAt(sample)
	}
	return s
}

// centreAt sets the center to the per-dimension median, which is robust to outliers.
func (s *space) centreAt(sample [][]float32) {
	factors, values := make([]float64, len(sample)), make([]float64, len(sample))
	for i, x := range sample {
		factors[i] = s.factor(x)
	}
	for d := range s.centre {
		for i, x := range sample {
			values[i] = float64(x[d]) * factors[i]
		}
		slices.Sort(values)
		s.centre[d] = float32(values[len(values)/2])
	}
}

// usualLength returns the most common valid dimension count in v.
func usualLength(v *column.Vector) int {
	counts, best := map[int]int{}, 1
	for i := range v.N {
		if n := len(vectorAt(v, i)); n > 0 && n <= schema.MaxVectorDimensions {
			if counts[n]++; counts[n] > counts[best] {
				best = n
			}
		}
	}
	return best
}

// vectorAt returns the vector in row i of v, or nil if the row or any of its elements is NULL.
func vectorAt(v *column.Vector, i int) []float32 {
	if v.IsNull(i) {
		return nil
	}
	from, to := int(v.Offsets[i]), int(v.Offsets[i+1])
	for j := from; j < to && len(v.Elems.Nulls) > 0; j++ {
		if v.Elems.IsNull(j) {
			return nil
		}
	}
	return v.Elems.Float32s[from:to]
}

func (s *space) stride() int { return (len(s.centre) + lanes - 1) / lanes * lanes }

// factor returns the normalization factor of x, or 0 if x cannot be quantized.
func (s *space) factor(x []float32) float64 {
	var square float64
	for _, e := range x {
		square += float64(float64(e) * float64(e))
	}
	switch length := math.Sqrt(square); {
	case !(length <= maxNorm): // the negated comparison also catches NaN
		return 0
	case s.distance != schema.DistanceCosine:
		return 1
	case length == 0:
		return 0
	default:
		return 1 / length
	}
}

// encode quantizes a vector, using dst to store the elements.
func (s *space) encode(x []float32, dst []int16) (c code, ok bool) {
	factor := s.factor(x)
	if len(x) != len(s.centre) || factor == 0 {
		return c, false
	}
	shifted := func(d int) float64 { return float64(float64(x[d])*factor) - float64(s.centre[d]) }
	var square float64
	for d := range x {
		square += float64(shifted(d) * shifted(d))
	}
	clear(dst)
	if c.values = dst; square == 0 {
		return c, true
	}
	up := codeLength / math.Sqrt(square)
	c.scale = float32(1 / up)
	for d := range x {
		dst[d] = int16(math.RoundToEven(shifted(d) * up))
		c.square += uint32(int32(dst[d]) * int32(dst[d]))
	}
	return c, true
}

// distanceBetween returns a value that increases with the distance between the quantized vectors a and b,
// given their dot product. b is a document's entry in Graph.rows.
//
// The inner product is not a metric: long vectors would attract all edges and leave short ones
// unreachable. While the graph is built (linking is true), it is therefore replaced by the L2
// distance after the Möbius transformation x/|x|² (Zhou et al., 2019).
func (s *space) distanceBetween(a *code, b *[rowWords]uint32, product int32, linking bool) float32 {
	sa, sb := float64(a.scale), float64(math.Float32frombits(b[rowScale]))
	ab, inner := float64(sa*sb*float64(product)), s.distance == schema.DistanceInnerProduct
	if inner && !linking {
		return float32(0 - ab)
	}
	aa, bb := float64(sa*sa*float64(a.square)), float64(sb*sb*float64(b[rowSquare]))
	square := aa + bb - float64(2*ab)
	switch {
	case !inner:
		return float32(square)
	case aa == 0 || bb == 0:
		return math.MaxFloat32
	}
	return float32(square / (aa * bb))
}
