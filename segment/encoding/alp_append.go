package encoding

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"unsafe"
)

const (
	// alpSample values of a column are sampled to pick alpChoices candidate exponent pairs. Each
	// block then samples alpBlockSample values to pick one pair.
	alpSample      = 512
	alpBlockSample = 32
	alpChoices     = 5
)

type exponents struct{ e, f uint8 }

// scale encodes x as an integer and reports whether it round-trips exactly.
func scale[T Float](x T, p exponents) (int64, bool) {
	y := math.RoundToEven(float64(x) * powers[p.e] * inverses[p.f])
	if !(math.Abs(y) <= maxScaled) {
		return 0, false
	}
	d := int64(y)
	z := unscale[T](d, p.e, p.f)
	return d, z == x && (x != 0 || !math.Signbit(float64(x)))
}

// cost estimates the encoded size of the values in bits for one pair of exponents.
func cost[T Float](v []T, p exponents) int {
	var t T
	lo, hi, bad := int64(math.MaxInt64), int64(math.MinInt64), 0
	for _, x := range v {
		d, ok := scale(x, p)
		if !ok {
			bad++
			continue
		}
		lo, hi = min(lo, d), max(hi, d)
	}
	total := bad * (8*int(unsafe.Sizeof(t)) + 16)
	if bad < len(v) {
		total += len(v) * bits.Len64(uint64(hi)-uint64(lo))
	}
	return total
}

// sampleEvenly returns up to n evenly spaced values of v.
func sampleEvenly[T Float](v []T, n int) []T {
	if len(v) <= n {
		return v
	}
	out := make([]T, n)
	for i := range out {
		out[i] = v[i*len(v)/n]
	}
	return out
}

// chooseExponents returns the exponent pairs that encode a sample of the column most compactly. It
// estimates the size for small groups of values, because their range may drift across the column.
func chooseExponents[T Float](v []T) []exponents {
	type choice struct {
		exponents
		cost int
	}
	sample := sampleEvenly(v, alpSample)
	var all []choice
	for e := range uint8(maxExponent + 1) {
		for f := range e + 1 {
			c := choice{exponents{e, f}, 0}
			for part := range slices.Chunk(sample, alpBlockSample) {
				c.cost += cost(part, c.exponents)
			}
			all = append(all, c)
		}
	}
	slices.SortStableFunc(all, func(a, b choice) int { return a.cost - b.cost })
	out := make([]exponents, alpChoices)
	for i := range out {
		out[i] = all[i].exponents
	}
	return out
}

// alpColumn is a column of floats turned into integers.
type alpColumn[T Float] struct {
	entries   []alpEntry
	values    []T
	positions []uint16
	ints      []int64
}

// scaleFloats ALP-encodes v. It returns nil if more than 25% of a sample are exceptions.
func scaleFloats[T Float](v []T) *alpColumn[T] {
	choices := chooseExponents(v)
	bad := 0
	sample := sampleEvenly(v, alpSample)
	for _, x := range sample {
		if _, ok := scale(x, choices[0]); !ok {
			bad++
		}
	}
	if bad > len(sample)/4 {
		return nil
	}
	c := &alpColumn[T]{ints: make([]int64, len(v))}
	for from := 0; from < len(v); from += BlockLen {
		part := v[from:min(len(v), from+BlockLen)]
		c.block(part, c.ints[from:], bestOf(sampleEvenly(part, alpBlockSample), choices))
	}
	return c
}

func bestOf[T Float](sample []T, choices []exponents) exponents {
	return slices.MinFunc(choices, func(a, b exponents) int { return cost(sample, a) - cost(sample, b) })
}

// block encodes one block. An exception reuses a neighbor's integer, so that it does not increase
// the bit width.
func (c *alpColumn[T]) block(part []T, ints []int64, p exponents) {
	e := alpEntry{First: uint32(len(c.values)), E: p.e, F: p.f}
	last, seen := int64(0), false
	for i, x := range part {
		d, ok := scale(x, p)
		if !ok {
			c.values, c.positions = append(c.values, x), append(c.positions, uint16(i))
			e.N++
			ints[i] = last
			continue
		}
		if !seen {
			for j := range i {
				ints[j] = d
			}
		}
		ints[i], last, seen = d, d, true
	}
	c.entries = append(c.entries, e)
}

// AppendALP appends v as scaled integers if that takes at most limit bytes;
// otherwise it returns dst as it is and false.
func AppendALP[T Float](dst []byte, v []T, limit int) ([]byte, bool) {
	c := scaleFloats(v)
	if c == nil {
		return dst, false
	}
	var t T
	values := align64(len(c.values) * int(unsafe.Sizeof(t)))
	size := alpHead + align64(len(c.entries)*alpEntryBytes) + values + align64(2*len(c.positions)) + SizeFOR(c.ints)
	if size > limit {
		return dst, false
	}
	at := len(dst)
	dst = append(dst, make([]byte, alpHead)...)
	binary.LittleEndian.PutUint32(dst[at:], uint32(len(c.values)))
	dst = appendPadded(dst, Bytes(c.entries))
	dst = appendPadded(dst, Bytes(c.values))
	dst = appendPadded(dst, Bytes(c.positions))
	return AppendFOR(dst, c.ints), true
}

// appendPadded appends b and zeros to a multiple of 64 bytes.
func appendPadded(dst, b []byte) []byte {
	dst = append(dst, b...)
	return append(dst, make([]byte, align64(len(b))-len(b))...)
}
