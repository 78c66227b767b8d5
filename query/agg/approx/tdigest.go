package approx

import (
	"encoding/binary"
	"math"
	"slices"
	"sync"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// digest is one group's t-digest: sorted centroids and a buffer of unmerged values. A centroid
// spans at most one unit of the scale function k(q) = compression / 2π · asin(2q - 1), so
// centroids are small in the tails. Non-finite values are only counted.
type digest struct {
	centroids       []centroid
	pending         []float64
	n               int64 // number of values that the centroids represent
	least, greatest float64
	low, high, nan  int64 // counts of -Infinity, Infinity and NaN
}

// centroid is the mean of n values.
type centroid struct {
	mean float64
	n    int64
}

// pendingPerCentroid times the compression is the maximum number of values that a digest buffers
// before it merges them into its centroids.
const pendingPerCentroid = 5

// centroidLists pools scratch slices for merging.
var centroidLists = sync.Pool{New: func() any { return new([]centroid) }}

func (s *digest) heldBytes() int64 {
	return int64(cap(s.centroids))*int64(unsafe.Sizeof(centroid{})) + int64(cap(s.pending))*8
}

func (s *digest) count() int64 { return s.n + int64(len(s.pending)) + s.low + s.high + s.nan }

// add adds x to the digest if that needs no allocation. If the pending buffer is full, it returns
// false, and the caller must use addSlow.
func (s *digest) add(x float64) bool {
	if x-x != 0 {
		s.addSpecial(x)
		return true
	}
	if len(s.pending) == cap(s.pending) {
		return false
	}
	s.pending = append(s.pending, x)
	return true
}

func (s *digest) addSpecial(x float64) {
	switch {
	case x != x:
		s.nan++
	case x < 0:
		s.low++
	default:
		s.high++
	}
}

// addSlow grows or merges the pending buffer and then adds x.
func (s *digest) addSlow(x float64, size int) {
	most := pendingPerCentroid * size
	if len(s.pending) >= most {
		s.fold(size)
	} else {
		pending := make([]float64, len(s.pending), min(max(8, 2*len(s.pending)), most))
		copy(pending, s.pending)
		s.pending = pending
	}
	s.pending = append(s.pending, x)
}

// fold merges the pending values into the centroids.
func (s *digest) fold(size int) {
	if len(s.pending) == 0 {
		return
	}
	slices.Sort(s.pending)
	s.widen(s.pending[0], s.pending[len(s.pending)-1])
	list := centroidLists.Get().(*[]centroid)
	in := slices.Grow((*list)[:0], len(s.centroids)+len(s.pending))
	i := 0
	for _, x := range s.pending {
		for i < len(s.centroids) && s.centroids[i].mean <= x {
			in = append(in, s.centroids[i])
			i++
		}
		in = append(in, centroid{x, 1})
	}
	in = append(in, s.centroids[i:]...)
	s.n += int64(len(s.pending))
	s.pending = s.pending[:0]
	s.compress(in, size)
	*list = in
	centroidLists.Put(list)
}

// widen updates the minimum and maximum. It must be called before s.n is increased.
func (s *digest) widen(least, greatest float64) {
	if s.n == 0 {
		s.least, s.greatest = least, greatest
	}
	s.least, s.greatest = min(s.least, least), max(s.greatest, greatest)
}

// compress rebuilds the centroids from in, which must be sorted and have total weight s.n.
func (s *digest) compress(in []centroid, size int) {
	out, total := s.centroids[:0], float64(s.n)
	cur, done := in[0], int64(0)
	limit := total * nextQuantile(0, size)
	for _, c := range in[1:] {
		if float64(done+cur.n+c.n) <= limit {
			cur = cur.plus(c)
			continue
		}
		done += cur.n
		limit = total * nextQuantile(float64(done)/total, size)
		out = append(out, cur)
		cur = c
	}
	s.centroids = append(out, cur)
}

// nextQuantile returns the quantile at which the t-digest scale function is one greater than at q.
// It limits the size of a centroid that starts at q.
func nextQuantile(q float64, size int) float64 {
	angle := math.Asin(2*q-1) + 2*math.Pi/float64(size)
	return (math.Sin(min(angle, math.Pi/2)) + 1) / 2
}

// plus merges two centroids. other.mean must be >= c.mean.
func (c centroid) plus(other centroid) centroid {
	n := c.n + other.n
	return centroid{interpolate(c.mean, other.mean, float64(other.n)/float64(n)), n}
}

// interpolate interpolates linearly, clamping to [x, y].
func interpolate(x, y, fraction float64) float64 {
	if x == y {
		return x
	}
	way := y - x
	if math.IsInf(way, 0) {
		return x*(1-fraction) + y*fraction
	}
	return max(x, min(x+way*fraction, y))
}

// Quantile estimates the p-quantile for p in [0, 1].
func (s *digest) Quantile(p float64) float64 {
	at := p*float64(s.count()-1) - float64(s.low)
	switch {
	case at < 0 && s.low > 0:
		return math.Inf(-1)
	case at <= float64(s.n-1):
		return s.finite(at)
	case at <= float64(s.n+s.high-1):
		return math.Inf(1)
	}
	return math.NaN()
}

// finite estimates the value at a rank among the finite values, interpolating between centroid
// midpoints.
func (s *digest) finite(at float64) float64 {
	pos, val := 0.0, s.least
	before := int64(0)
	step := func(next, mean float64) (float64, bool) {
		if at > next {
			pos, val = next, mean
			return 0, false
		}
		if next == pos {
			return mean, true
		}
		return interpolate(val, mean, (at-pos)/(next-pos)), true
	}
	for _, c := range s.centroids {
		if x, ok := step(float64(before)+float64(c.n-1)/2, c.mean); ok {
			return x
		}
		before += c.n
	}
	x, _ := step(float64(s.n-1), s.greatest)
	return x
}

func (s *digest) encode(dst []byte, size int) []byte {
	s.fold(size)
	for _, n := range []int64{s.low, s.high, s.nan, int64(len(s.centroids))} {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	if len(s.centroids) == 0 {
		return dst
	}
	dst = appendFloat64(appendFloat64(dst, s.least), s.greatest)
	for _, c := range s.centroids {
		dst = binary.AppendUvarint(appendFloat64(dst, c.mean), uint64(c.n))
	}
	return dst
}

func appendFloat64(dst []byte, f float64) []byte {
	return binary.LittleEndian.AppendUint64(dst, math.Float64bits(f))
}

func (s *digest) decode(d *accum.Decoder, size int) {
	o := digest{low: d.RowCount(), high: d.RowCount(), nan: d.RowCount()}
	k := d.Length()
	if k > 0 {
		o.least, o.greatest = d.Float(), d.Float()
	}
	prev := o.least
	for range k {
		c := centroid{d.Float(), d.RowCount()}
		o.n += c.n
		if d.Failed = d.Failed || c.n == 0 || o.n > accum.MaxCount || !(c.mean >= prev && c.mean <= o.greatest); d.Failed {
			return
		}
		prev = c.mean
		o.centroids = append(o.centroids, c)
	}
	d.Failed = d.Failed || math.IsInf(o.least, 0) || math.IsInf(o.greatest, 0)
	if !d.Failed {
		s.absorb(&o, size)
	}
}

func (s *digest) absorb(o *digest, size int) {
	o.fold(size)
	s.low, s.high, s.nan = s.low+o.low, s.high+o.high, s.nan+o.nan
	if o.n == 0 {
		return
	}
	s.fold(size)
	s.widen(o.least, o.greatest)
	in := make([]centroid, 0, len(s.centroids)+len(o.centroids))
	i := 0
	for _, c := range o.centroids {
		for i < len(s.centroids) && s.centroids[i].mean <= c.mean {
			in = append(in, s.centroids[i])
			i++
		}
		in = append(in, c)
	}
	in = append(in, s.centroids[i:]...)
	s.n += o.n
	s.compress(in, size)
}

// Bounds of the compression of a t-digest.
const (
	MinCompression = 20
	MaxCompression = 10_000
)

// Quantiler is the non-empty sketch of one group.
type Quantiler interface {
	// Quantile estimates the p-quantile for p in [0, 1].
	Quantile(p float64) float64
}

// NewTDigest returns an accumulator of float64 values that uses t-digests with compression
// cfg.Size. Final calls result for each non-empty group, with the vector to which it appends the value.
//
// The state is one bytes column. After the header come five uvarints: the compression, the counts
// of -Infinity, Infinity and NaN, and the number of centroids. If there are centroids, the minimum
// and maximum (f64) follow, and then each centroid's mean (f64) and weight (uvarint) in ascending
// order.
func NewTDigest(cfg Config, result func(Quantiler, *column.Vector) column.Value) accum.Accumulator {
	return &tdigest{newSketches[digest](cfg), result}
}

// tdigest is an accumulator with one t-digest per group.
type tdigest struct {
	sketches[digest, *digest]
	result func(Quantiler, *column.Vector) column.Value
}

func (a *tdigest) Update(groups []uint32, n int, args []*column.Vector) error {
	v := args[0]
	if v.Const {
		v = v.Flatten()
	}
	nulls := v.HasNulls()
	for i, x := range v.Float64s[:n] {
		if nulls && v.IsNull(i) {
			continue
		}
		if g := accum.Group(groups, i); !a.st[g].add(x) {
			a.change(g, func(s *digest) { s.addSlow(x, a.cfg.Size) })
		}
	}
	return nil
}

func (a *tdigest) Final(from, to int, dst *column.Vector) error {
	for g := from; g < to; g++ {
		a.change(uint32(g), func(s *digest) {
			if s.count() == 0 {
				dst.AppendNull()
				return
			}
			s.fold(a.cfg.Size)
			dst.Append(a.result(s, dst))
		})
	}
	return nil
}
