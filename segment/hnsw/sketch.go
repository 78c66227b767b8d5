package hnsw

import (
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// A sketch is a code in one bit an element: the signs that it has after a rotation which spreads every direction over
// all elements (RaBitQ; Gao and Long, 2024). It tells a distance too roughly to order documents, but how roughly is known,
// and so it rules most of them out for a tenth of the memory that their codes would have to be fetched from.
//
// Its first word has two float32: in the low half the square of the code's length, in the high one that square divided
// by the sum of the absolute values of the rotated elements. The signs follow, 1 for those above 0.

const (
	// leastSketched is the fewest dimensions that have sketches. Shorter codes are fetched as quickly.
	leastSketched = 48
	// planes is the number of bits that a query keeps of each rotated element.
	planes = 3
	// planeStep is the distance of the values that planes tell apart, in standard deviations: the best for eight
	// levels of a normal distribution (Max, 1960).
	planeStep = 0.586
	// doubt is by how many standard deviations of an estimate a document may be nearer than its sketch says. A
	// document that is just among the nearest is missed once in seventy times then, nearer ones far more rarely.
	doubt = 2.2
	// signLoss is the share of the square of a length that signs leave out.
	signLoss = 1 - 2/math.Pi
)

// signWords returns the number of words that the signs of a sketch take.
func (s *space) signWords() int { return (len(s.centre) + 63) / 64 }

// sketchWords returns the size of a sketch, 0 where there are none.
func (s *space) sketchWords() int {
	if len(s.centre) < leastSketched {
		return 0
	}
	return 1 + s.signWords()
}

// rotate returns the vector that a code stands for, rotated, in the memory of dst. It has 64 elements for each word of signs.
func (s *space) rotate(c *code, dst []float32) []float32 {
	n := 64 * s.signWords()
	dst = slices.Grow(dst[:0], n)[:n]
	clear(dst)
	for i, e := range c.values {
		dst[i] = float32(e) * c.scale
	}
	// The transform takes a power of two. So it is applied to both ends, which overlap, and twice to each.
	block := 1 << (bits.Len(uint(n)) - 1)
	for round, from := range [...]int{0, n - block, 0, n - block} {
		scramble(dst[from:from+block], uint32(round))
	}
	return dst
}

// scramble flips the signs that a seed chooses, and applies the transform of Walsh and Hadamard. Both keep all distances.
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

// addSketches gives the documents from one on their sketches.
func (g *Graph) addSketches(from uint32) {
	var room []float32
	for doc, size := from, g.sketchWords(); doc < g.Docs() && size > 0; doc++ {
		g.sketches = append(g.sketches, make([]uint64, size)...)
		room = g.sketch(doc, g.sketches[int(doc)*size:], room)
	}
}

// sketch writes that of a document to dst. One without a code is infinitely far from everything. room is memory for the
// work, which it returns.
func (g *Graph) sketch(doc uint32, dst []uint64, room []float32) []float32 {
	clear(dst)
	if !g.hasCode(doc) {
		dst[0] = uint64(math.Float32bits(float32(math.Inf(1))))
		return room
	}
	c := g.code(doc)
	room = g.rotate(&c, room)
	var square, sum float64
	for i, e := range room {
		square += float64(float64(e) * float64(e))
		sum += math.Abs(float64(e))
		dst[1+i/64] |= uint64(^math.Float32bits(e)>>31) << (i % 64)
	}
	if sum > 0 {
		dst[0] = uint64(math.Float32bits(float32(square/sum)))<<32 | uint64(math.Float32bits(float32(square)))
	}
	return room
}

// probe is a query in the form in which it meets sketches: each rotated element as step · (±1 ± 2 ± 4), with a plane
// of bits for each of these signs.
type probe struct {
	planes  [][planes]uint64 // for each word of signs
	rotated []float32
	// Unless a sketch is unusually wrong, the product of the query with its signs, as ±1, is at most
	// best − cost · (the bits in which they differ from the planes, by their weights).
	// Both are multiplied by what the product counts for in a distance.
	best, cost float32
	// Distances are weight · (the square of the document's length) + offset, less that product.
	weight, offset float32
}

// aim makes the probe that of a code.
func (p *probe) aim(s *space, q *code) {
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
	slack := float64(doubt * math.Sqrt(float64(signLoss*square)+lost))
	p.best, p.cost = float32(times*(float64(step*top*n)+slack)), float32(times*2*step)
}

// bounds sets dst[i] to the least distance that docs[i] is likely to have, in the units of space.between.
// It is NaN or infinite for documents without a code.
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
