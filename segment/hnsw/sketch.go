package hnsw

import (
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// A sketch approximates a vector with one bit per dimension: the signs after a random rotation
// (RaBitQ; Gao and Long, 2024). Its distance estimate is too coarse for ranking, but has a known
// error bound, so it prunes most documents with about a tenth of the memory traffic.
//
// The first word holds two float32 values: the squared norm in the low half, and the squared norm
// divided by the rotated vector's L1 norm in the high half. The sign bits follow, with 1 for
// positive.

const (
	// minSketchDimensions is the minimum dimension count for storing sketches. Below it, reading
	// the int16 vectors is just as fast.
	minSketchDimensions = 48
	// planes is the number of bits per dimension of a quantized query.
	planes = 3
	// planeStep is the optimal step of an 8-level uniform quantizer for a normal distribution, in
	// standard deviations (Max, 1960).
	planeStep = 0.586
	// errorSigmas is the safety margin, in standard deviations, that turns a sketch's distance
	// estimate into a lower bound. A neighbor that barely belongs in the result is missed with
	// probability 1/70, and closer ones far less often.
	errorSigmas = 2.2
	// signLoss is the fraction of the squared norm lost to sign quantization.
	signLoss = 1 - 2/math.Pi
)

// signWords returns the number of words that the signs of a sketch take.
func (s *space) signWords() int { return (len(s.centre) + 63) / 64 }

// sketchWords returns the size of a sketch in words, or 0 if the space has no sketches.
func (s *space) sketchWords() int {
	if len(s.centre) < minSketchDimensions {
		return 0
	}
	return 1 + s.signWords()
}

// rotate converts a quantized vector to floats, pads it to a multiple of 64 dimensions and applies
// a fixed pseudorandom rotation. It reuses dst.
func (s *space) rotate(c *code, dst []float32) []float32 {
	n := 64 * s.signWords()
	dst = slices.Grow(dst[:0], n)[:n]
	clear(dst)
	for i, e := range c.values {
		dst[i] = float32(e) * c.scale
	}
	// The transform needs a power-of-two length, so apply it alternately to an overlapping prefix
	// and suffix.
	block := 1 << (bits.Len(uint(n)) - 1)
	for round, from := range [...]int{0, n - block, 0, n - block} {
		scramble(dst[from:from+block], uint32(round))
	}
	return dst
}

// scramble applies seeded sign flips and a Walsh-Hadamard transform, which preserve distances.
func scramble(x []float32, seed uint32) {
	norm := math.Float32bits(float32(1 / math.Sqrt(float64(len(x)))))
	for at := 0; at < len(x); at += 64 {
		flips := mix(seed<<16 | uint32(at))
		for i := range x[at : at+64] {
			x[at+i] *= math.Float32frombits(norm | uint32(flips>>i)<<31)
		}
	}
	for half := 1; half < len(x); half *= 2 {
		for at := 0; at < len(x); at += 2 * half {
			low, high := x[at:][:half], x[at+half:][:half]
			for i, a := range low {
				low[i], high[i] = a+high[i], a-high[i]
			}
		}
	}
}

// addSketches computes the sketches of the documents starting at from.
func (g *Graph) addSketches(from uint32) {
	var scratch []float32
	for doc, size := from, g.sketchWords(); doc < g.Docs() && size > 0; doc++ {
		g.sketches = append(g.sketches, make([]uint64, size)...)
		scratch = g.sketch(doc, g.sketches[int(doc)*size:], scratch)
	}
}

// sketch writes the one-bit approximation of doc's vector to dst. A document without an indexed
// vector gets an infinite norm. It returns scratch for reuse.
func (g *Graph) sketch(doc uint32, dst []uint64, scratch []float32) []float32 {
	clear(dst)
	if !g.hasCode(doc) {
		dst[0] = uint64(math.Float32bits(float32(math.Inf(1))))
		return scratch
	}
	c := g.code(doc)
	scratch = g.rotate(&c, scratch)
	var square, sum float64
	for i, e := range scratch {
		square += float64(float64(e) * float64(e))
		sum += math.Abs(float64(e))
		dst[1+i/64] |= uint64(^math.Float32bits(e)>>31) << (i % 64)
	}
	if sum > 0 {
		dst[0] = uint64(math.Float32bits(float32(square/sum)))<<32 | uint64(math.Float32bits(float32(square)))
	}
	return scratch
}

// probe is a query vector prepared for comparison with one-bit sketches. Each element of the
// rotated query is rounded to step·(±1 ± 2 ± 4). The three signs are stored in three bitmaps
// (planes), so that a dot product needs only XOR and popcount.
type probe struct {
	// planes holds the quantized query. Bit i%64 of planes[i/64][b] is bit b of dimension i.
	planes  [][planes]uint64
	rotated []float32
	// best and cost give a probabilistic upper bound, best − cost·h, on the dot product of the
	// query and a sketch's signs. h is the weighted Hamming distance between the signs and the
	// planes. Unless the metric is the inner product, both fields are doubled, because the squared
	// distance is |x|² + |q|² − 2·x·q.
	best, cost float32
	// weight and offset supply the remaining terms of the lower bound on the distance of a vector
	// x:
	//
	//	weight·|x|² + offset − factor·(best − cost·h)
	//
	// They are 1 and the query's squared norm, or both 0 for the inner product. |x|² and the scale
	// factor are stored in the sketch of x.
	weight, offset float32
}

// setQuery rotates and quantizes the query vector q, and computes the constants of the distance
// bound.
func (p *probe) setQuery(s *space, q *code) {
	const top = 1<<planes - 1
	p.rotated = s.rotate(q, p.rotated)
	var square, lost float64
	for _, e := range p.rotated {
		square += float64(float64(e) * float64(e))
	}
	n := float64(len(p.rotated))
	step := float64(planeStep / 2 * math.Sqrt(square/n))
	p.planes = append(p.planes[:0], make([][planes]uint64, s.signWords())...)
	for i := 0; i < len(p.rotated) && step > 0; i++ {
		e := float64(p.rotated[i])
		level := int(min(max(e/(2*step)+(top+1)/2, 0), top))
		for plane := range planes {
			p.planes[i/64][plane] |= uint64(level>>plane&1) << (i % 64)
		}
		miss := e - float64(step*float64(2*level-top))
		lost += float64(miss * miss)
	}
	times := 2.0
	if p.weight, p.offset = 1, float32(square); s.distance == schema.DistanceInnerProduct {
		times, p.weight, p.offset = 1, 0, 0
	}
	slack := float64(errorSigmas * math.Sqrt(float64(signLoss*square)+lost))
	p.best, p.cost = float32(times*(float64(step*top*n)+slack)), float32(times*2*step)
}

// bounds sets dst[i] to a probabilistic lower bound on the distance of docs[i], in the units of
// space.between. It is NaN or infinite for documents without an indexed vector.
var bounds = boundsPlain

func boundsPlain(p *probe, sketches []uint64, docs []uint32, dst []float32) {
	size := 1 + len(p.planes)
	for i, doc := range docs {
		sketch, differing := sketches[int(doc)*size:][:size], 0
		for w, signs := range sketch[1:] {
			q := &p.planes[w]
			differing += bits.OnesCount64(signs^q[0]) + 2*bits.OnesCount64(signs^q[1]) + 4*bits.OnesCount64(signs^q[2])
		}
		square, factor := math.Float32frombits(uint32(sketch[0])), math.Float32frombits(uint32(sketch[0]>>32))
		most := p.best - float32(p.cost*float32(differing))
		dst[i] = float32(p.weight*square) + p.offset - float32(factor*most)
	}
}
