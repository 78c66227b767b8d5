package approx

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
	raw "github.com/alluviumdb/alluvium/query/sketch"
)

// kllSketch is one group's KLL sketch. When it is full, the lowest level at capacity is compacted:
// every other item, in sorted order, moves up one level and doubles in weight. A hash of the data,
// rather than a random bit, chooses between the even and the odd items, so the sketch is
// deterministic. Level 0 is unsorted and the others are sorted.
type kllSketch struct {
	levels          [][]uint64
	n               int64
	least, greatest uint64
	level0Limit     int // size of level 0 that triggers compaction
}

const (
	// kllMinCapacity is the minimum capacity of a level.
	kllMinCapacity = 8
	// kllMaxLevels limits the number of levels in a state, so that sums of item weights cannot
	// overflow.
	kllMaxLevels = 48
)

func (s *kllSketch) heldBytes() int64 {
	n := int64(cap(s.levels)) * 24
	for _, l := range s.levels {
		n += int64(cap(l)) * 8
	}
	return n
}

// add adds w to the sketch if that needs no allocation or compaction. Otherwise it returns false,
// and the caller must use addSlow.
func (s *kllSketch) add(w uint64) bool {
	if len(s.levels) == 0 {
		return false
	}
	l := s.levels[0]
	if len(l) == cap(l) || len(l) >= s.level0Limit {
		return false
	}
	s.levels[0] = append(l, w)
	s.n++
	s.least, s.greatest = min(s.least, w), max(s.greatest, w)
	return true
}

// addSlow grows or compacts the sketch and then adds w.
func (s *kllSketch) addSlow(w uint64, k int) {
	if s.n == 0 {
		s.levels, s.least, s.greatest, s.level0Limit = make([][]uint64, 1), w, w, k
	}
	if len(s.levels[0]) >= s.level0Limit {
		s.compact(k)
	}
	if l := s.levels[0]; len(l) == cap(l) {
		s.levels[0] = append(make([]uint64, 0, max(4, min(2*len(l), s.level0Limit))), l...)
	}
	s.add(w)
}

// kllCapacity returns the capacity of a level in a sketch with the given number of levels.
func kllCapacity(level, levels, k int) int {
	return max(kllMinCapacity, int(math.Ceil(float64(k)*math.Pow(2.0/3, float64(levels-1-level)))))
}

// compact compacts levels until the sketch is below capacity.
func (s *kllSketch) compact(k int) {
	for {
		items, most := 0, 0
		for h, l := range s.levels {
			items += len(l)
			most += kllCapacity(h, len(s.levels), k)
		}
		if items < most {
			s.level0Limit = len(s.levels[0]) + most - items
			return
		}
		for h := range s.levels {
			if len(s.levels[h]) >= kllCapacity(h, len(s.levels), k) {
				s.compactLevel(h)
				break
			}
		}
	}
}

// compactLevel compacts level h: it moves one item of each adjacent pair to level h+1 and discards the
// other. If the number of items is odd, the last item stays at level h.
func (s *kllSketch) compactLevel(h int) {
	l := s.levels[h]
	if h == 0 {
		slices.Sort(l)
	}
	if h == len(s.levels)-1 {
		s.levels = append(s.levels, nil)
	}
	pairs := len(l) / 2
	at := s.coin(l, h)
	for i := range pairs {
		l[i] = l[2*i+at]
	}
	s.levels[h+1] = mergeWords(s.levels[h+1], l[:pairs])
	s.levels[h] = append(l[:0], l[2*pairs:]...)
}

// coin returns a deterministic pseudo-random bit.
func (s *kllSketch) coin(l []uint64, h int) int {
	x := uint64(s.n) ^ bits.RotateLeft64(l[0], 21) ^ bits.RotateLeft64(l[len(l)-1], 42) ^ bits.RotateLeft64(l[len(l)/2], 11)
	return int(kernel.StableHashWord(x+uint64(h)) & 1)
}

// mergeWords merges the sorted slice b into the sorted slice a.
func mergeWords(a, b []uint64) []uint64 {
	i, j := len(a)-1, len(b)-1
	a = append(a, b...)
	for k := len(a) - 1; j >= 0; k-- {
		if i >= 0 && a[i] > b[j] {
			a[k] = a[i]
			i--
			continue
		}
		a[k] = b[j]
		j--
	}
	return a
}

// quantile returns the smallest item whose cumulative weight reaches fraction p.
func (s *kllSketch) quantile(p float64) uint64 {
	type item struct {
		word uint64
		n    int64
	}
	var items []item
	for h, l := range s.levels {
		for _, w := range l {
			items = append(items, item{w, 1 << h})
		}
	}
	slices.SortFunc(items, func(x, y item) int { return cmp.Compare(x.word, y.word) })
	rank := int64(math.Ceil(p * float64(s.n)))
	switch {
	case rank <= 0:
		return s.least
	case rank >= s.n:
		return s.greatest
	}
	for _, it := range items {
		if rank -= it.n; rank <= 0 {
			return it.word
		}
	}
	return s.greatest
}

func (s *kllSketch) encode(dst []byte, _ int) []byte {
	dst = binary.AppendUvarint(dst, uint64(s.n))
	if s.n == 0 {
		return dst
	}
	slices.Sort(s.levels[0])
	le := binary.LittleEndian
	dst = le.AppendUint64(le.AppendUint64(dst, s.least), s.greatest)
	dst = binary.AppendUvarint(dst, uint64(len(s.levels)))
	for _, l := range s.levels {
		dst = binary.AppendUvarint(dst, uint64(len(l)))
		for _, w := range l {
			dst = le.AppendUint64(dst, w)
		}
	}
	return dst
}

func (s *kllSketch) decode(d *accum.Decoder, k int) {
	o := kllSketch{n: d.RowCount()}
	if o.n == 0 || d.Failed {
		return
	}
	o.least, o.greatest = readWord(d), readWord(d)
	levels := d.Length()
	if d.Failed = d.Failed || levels == 0 || levels > kllMaxLevels; d.Failed {
		return
	}
	total := int64(0)
	for h := range levels {
		l := readWords(d, o.least, o.greatest)
		if int64(len(l)) > accum.MaxCount>>h {
			d.Failed = true
			return
		}
		o.levels = append(o.levels, l)
		total += int64(len(l)) << h
	}
	if d.Failed = d.Failed || total != o.n; !d.Failed {
		s.absorb(&o, k)
	}
}

// readWord reads and validates a float encoded by OrderFloat.
func readWord(d *accum.Decoder) uint64 {
	w := binary.LittleEndian.Uint64(d.Take(8))
	d.Failed = d.Failed || accum.OrderFloat(accum.FloatOfOrder(w)) != w
	return w
}

// readWords decodes a list of words. It fails d unless they are sorted and in [least, greatest].
func readWords(d *accum.Decoder, least, greatest uint64) []uint64 {
	n := d.Length()
	if d.Failed = d.Failed || n > len(d.Rest)/8; d.Failed {
		return nil
	}
	out := make([]uint64, n)
	prev := least
	for i := range out {
		out[i] = readWord(d)
		d.Failed = d.Failed || out[i] < prev || out[i] > greatest
		prev = out[i]
	}
	return out
}

func (s *kllSketch) absorb(o *kllSketch, k int) {
	switch {
	case o.n == 0:
		return
	case s.n == 0:
		s.levels, s.least, s.greatest = make([][]uint64, 1), o.least, o.greatest
	}
	s.least, s.greatest = min(s.least, o.least), max(s.greatest, o.greatest)
	s.n += o.n
	s.levels[0] = append(s.levels[0], o.levels[0]...)
	for h, l := range o.levels[1:] {
		if h+1 == len(s.levels) {
			s.levels = append(s.levels, nil)
		}
		s.levels[h+1] = mergeWords(s.levels[h+1], l)
	}
	s.compact(k)
}

// NewKLL returns an accumulator for the quantile of float64 values at a fraction in [0, 1]. It uses
// KLL sketches with K = cfg.Size.
//
// The state is one bytes column: the header, uvarint K and the uvarint value count. A non-empty
// sketch adds the minimum and maximum, the uvarint number of levels, and per level a uvarint count
// and the sorted items. Values are u64, encoded by OrderFloat. An item at level h has weight 2^h.
func NewKLL(cfg Config, fraction float64) accum.Accumulator {
	return &kll{newSketches[kllSketch](cfg), fraction}
}

// kll is an accumulator with one KLL quantile sketch per group.
type kll struct {
	sketches[kllSketch, *kllSketch]
	fraction float64
}

func (a *kll) Update(groups []uint32, n int, args []*column.Vector) error {
	v := args[0]
	if v.Const {
		v = v.Flatten()
	}
	nulls := v.HasNulls()
	for i, x := range v.Float64s[:n] {
		if nulls && v.IsNull(i) {
			continue
		}
		if g, w := accum.Group(groups, i), accum.OrderFloat(x); !a.st[g].add(w) {
			a.change(g, func(s *kllSketch) { s.addSlow(w, a.cfg.Size) })
		}
	}
	return nil
}

func (a *kll) Final(from, to int, dst *column.Vector) error {
	for g := from; g < to; g++ {
		s := &a.st[g]
		if s.n == 0 {
			dst.AppendNull()
			continue
		}
		f := accum.FloatOfOrder(s.quantile(a.fraction))
		if dst.Kind() == schema.KindFloat64 {
			dst.Append(column.FloatValue(schema.Float64, f))
			continue
		}
		dst.Append(column.IntValue(schema.Int64, raw.JavaLong(f)))
	}
	return nil
}
