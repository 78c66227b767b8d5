package approx

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

const (
	hllSparse = 0
	hllDense  = 1
)

// NewHLL returns a distinct-count accumulator that uses HyperLogLog sketches of 2^cfg.Size
// registers.
//
// The state is one bytes column: the header, the precision (u8), a form byte, and the registers in
// that form:
//   - Form 0 (sparse): the uvarint number of non-zero registers, then for each its index as a
//     uvarint delta and its value (u8). The first delta is relative to -1.
//   - Form 1 (dense): all registers, one byte each.
func NewHLL(cfg Config) accum.Accumulator { return &hll{cfg: cfg, p: uint8(cfg.Size)} }

// hll is an accumulator with one HyperLogLog sketch per group.
type hll struct {
	cfg    Config
	p      uint8
	st     []hllSketch
	hasher hasher
	bytes  int64
}

// hllSketch holds one group's registers, either as sorted register<<8|value entries or as a dense
// array.
type hllSketch struct {
	sparse []uint32
	dense  []uint8
}

func (a *hll) Grow(n int)   { a.st = accum.Extend(a.st, n) }
func (a *hll) Bytes() int64 { return int64(cap(a.st))*48 + a.bytes }

func (a *hll) Update(groups []uint32, n int, args []*column.Vector) error {
	hashes, groups := a.hasher.hash(groups, n, args[0])
	for i, h := range hashes {
		a.addHash(accum.Group(groups, i), h)
	}
	return nil
}

func (a *hll) addHash(g uint32, h uint64) {
	register := uint32(h >> (64 - a.p))
	rank := bits.LeadingZeros64(h<<a.p|1<<(a.p-1)) + 1
	a.raise(&a.st[g], register, uint8(rank))
}

// raise sets a register to the maximum of its value and rank.
func (a *hll) raise(s *hllSketch, register uint32, rank uint8) {
	if s.dense != nil {
		s.dense[register] = max(s.dense[register], rank)
		return
	}
	i, _ := slices.BinarySearch(s.sparse, register<<8)
	if i < len(s.sparse) && s.sparse[i]>>8 == register {
		s.sparse[i] = register<<8 | max(s.sparse[i]&0xff, uint32(rank))
		return
	}
	before := cap(s.sparse)
	s.sparse = slices.Insert(s.sparse, i, register<<8|uint32(rank))
	a.bytes += int64(cap(s.sparse)-before) * 4
	if len(s.sparse) > 1<<a.p/8 {
		a.densify(s)
	}
}

func (a *hll) densify(s *hllSketch) {
	s.dense = make([]uint8, 1<<a.p)
	for _, e := range s.sparse {
		s.dense[e>>8] = uint8(e)
	}
	a.bytes += int64(len(s.dense)) - int64(cap(s.sparse))*4
	s.sparse = nil
}

func (a *hll) State(from, to int, dst []*column.Vector) error {
	var buf []byte
	for i := range a.st[from:to] {
		s := &a.st[from+i]
		buf = append(accum.AppendHeader(buf[:0], a.cfg.ID), a.p)
		if s.dense != nil {
			dst[0].AppendBytes(append(append(buf, hllDense), s.dense...))
			continue
		}
		buf = binary.AppendUvarint(append(buf, hllSparse), uint64(len(s.sparse)))
		next := uint32(0)
		for _, e := range s.sparse {
			buf = append(binary.AppendUvarint(buf, uint64(e>>8+1-next)), uint8(e))
			next = e>>8 + 1
		}
		dst[0].AppendBytes(buf)
	}
	return nil
}

func (a *hll) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.cfg.checkStates(groups, n, states); err != nil {
		return err
	}
	for i := range n {
		if states[0].IsNull(i) {
			return accum.ErrCorruptState
		}
		b, err := accum.ReadHeader(states[0].Bytes(i), a.cfg.ID)
		if err != nil {
			return err
		}
		d := accum.Decoder{Rest: b}
		a.mergeOne(&a.st[accum.Group(groups, i)], &d)
		if err := d.Err("HyperLogLog sketch"); err != nil {
			return err
		}
	}
	return nil
}

func (a *hll) mergeOne(s *hllSketch, d *accum.Decoder) {
	head := d.Take(2)
	if d.Failed = d.Failed || head[0] != a.p || head[1] > hllDense; d.Failed {
		return
	}
	if head[1] == hllDense {
		for r, rank := range d.Take(1 << a.p) {
			if d.Failed = d.Failed || rank > 65-a.p; d.Failed {
				return
			}
			if rank > 0 {
				a.raise(s, uint32(r), rank)
			}
		}
	} else {
		a.mergeSparse(s, d)
	}
	d.Failed = d.Failed || len(d.Rest) > 0
}

func (a *hll) mergeSparse(s *hllSketch, d *accum.Decoder) {
	next := uint64(0) // 1 + the index of the last decoded register
	for range d.Length() {
		step, rank := d.Uvarint(), d.Take(1)[0]
		if step > 1<<a.p {
			step = 0
		}
		next += step
		if d.Failed = d.Failed || step == 0 || next > 1<<a.p || rank == 0 || rank > 65-a.p; d.Failed {
			return
		}
		a.raise(s, uint32(next-1), rank)
	}
}

func (a *hll) Final(from, to int, dst *column.Vector) error {
	for i := range a.st[from:to] {
		n := a.st[from+i].estimate(1 << a.p)
		dst.Append(column.IntValue(schema.Int64, int64(math.Round(n))))
	}
	return nil
}

// estimate returns the HyperLogLog estimate (Flajolet et al., 2007), using linear counting for
// small cardinalities.
func (s *hllSketch) estimate(registers int) float64 {
	m := float64(registers)
	zeros, sum := registers, 0.0
	count := func(rank uint8) {
		if rank > 0 {
			zeros--
			sum += math.Ldexp(1, -int(rank))
		}
	}
	for _, rank := range s.dense {
		count(rank)
	}
	for _, e := range s.sparse {
		count(uint8(e))
	}
	raw := hllAlpha(registers) * m * m / (sum + float64(zeros))
	if raw <= 2.5*m && zeros > 0 {
		return m * math.Log(m/float64(zeros))
	}
	return raw
}

// hllAlpha returns the bias correction factor of the HyperLogLog estimator.
func hllAlpha(registers int) float64 {
	switch registers {
	case 16:
		return 0.673
	case 32:
		return 0.697
	case 64:
		return 0.709
	}
	return 0.7213 / (1 + 1.079/float64(registers))
}

// Growth implements Grower.
func (a *hll) Growth(groups, _ int) int64 { return accum.ExtendGrowth(cap(a.st), groups, 48) }

// Entries implements Grower.
func (a *hll) Entries() int { return 0 }
