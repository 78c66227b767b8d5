package agg

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// A word set is the DISTINCT state of a kind of at most 64 bits. It consists of the header, the
// uvarint number of values, the form (u8), and:
//   - form 0: the values in any order, encoded as by AppendValue;
//   - form 1, for dense integers: the minimum (u64), the uvarint number of blocks, and a bitmap of
//     u64 blocks in which bit i represents minimum + i.
//
// Both forms are written and merged in linear time.
const (
	distinctWords  = 0
	distinctBitmap = 1
)

// wordWidth returns the size in bytes of a value in the fixed-width state encoding (form 0).
func (a *distinct) wordWidth() int {
	switch a.spec.Args[0].Kind() {
	case schema.KindBool:
		return 1
	case schema.KindInt32, schema.KindFloat32:
		return 4
	}
	return 8
}

// appendWordSet appends the encoded state of one group's distinct values to dst. It uses a bitmap
// for dense integers and fixed-width values otherwise.
func (a *distinct) appendWordSet(dst []byte, words []uint64) []byte {
	dst = accum.AppendHeader(dst, a.spec.ID)
	dst = binary.AppendUvarint(dst, uint64(len(words)))
	if least, blocks := wordSpan(words); blocks > 0 && !isFloat(a.spec.Args[0]) && blocks < len(words)*a.wordWidth()/8-2 {
		return appendWordBitmap(append(dst, distinctBitmap), words, least, blocks)
	}
	dst = append(dst, distinctWords)
	le := binary.LittleEndian
	for _, w := range words {
		switch {
		case a.spec.Args[0].Kind() == schema.KindFloat32:
			dst = le.AppendUint32(dst, math.Float32bits(float32(kernel.FloatOfKey(int64(w)))))
		case a.wordWidth() == 1:
			dst = append(dst, byte(w))
		case a.wordWidth() == 4:
			dst = le.AppendUint32(dst, uint32(w))
		default:
			dst = le.AppendUint64(dst, w)
		}
	}
	return dst
}

// wordSpan returns the minimum of integer words and the number of bitmap blocks that cover their
// range. blocks is 0 if the range is empty or too large.
func wordSpan(words []uint64) (least int64, blocks int) {
	if len(words) == 0 {
		return 0, 0
	}
	least, greatest := int64(words[0]), int64(words[0])
	for _, w := range words {
		least, greatest = min(least, int64(w)), max(greatest, int64(w))
	}
	span := uint64(greatest) - uint64(least)
	if span >= math.MaxInt32*64 {
		return 0, 0
	}
	return least, int(span/64) + 1
}

func appendWordBitmap(dst []byte, words []uint64, least int64, blocks int) []byte {
	set := make([]uint64, blocks)
	for _, w := range words {
		i := w - uint64(least)
		set[i/64] |= 1 << (i % 64)
	}
	le := binary.LittleEndian
	dst = binary.AppendUvarint(le.AppendUint64(dst, uint64(least)), uint64(blocks))
	for _, b := range set {
		dst = le.AppendUint64(dst, b)
	}
	return dst
}

// usesWordSet reports whether the state is encoded as a word set rather than as a list of tuples.
func (a *distinct) usesWordSet() bool { return a.fitsInWord() && !a.keepsNull() }

// mergeWordSet adds the values of an encoded set to a group.
func (a *distinct) mergeWordSet(g uint32, b []byte) error {
	b, err := accum.ReadHeader(b, a.spec.ID)
	if err != nil {
		return err
	}
	if a.fresh = a.n[g] == 0; a.fresh {
		a.pairs.begin(g)
	}
	defer func() { a.fresh = false }()
	d := accum.Decoder{Rest: b}
	n := d.Uvarint()
	switch d.Take(1)[0] {
	case distinctWords:
		a.mergeWords(g, &d, n)
	case distinctBitmap:
		a.mergeBitmap(g, &d, n)
	default:
		d.Failed = true
	}
	d.Failed = d.Failed || len(d.Rest) > 0
	return d.Err("set of distinct values")
}

func (a *distinct) mergeWords(g uint32, d *accum.Decoder, n uint64) {
	width := a.wordWidth()
	if d.Failed = d.Failed || n > uint64(len(d.Rest)/width); d.Failed {
		return
	}
	vals := d.Take(int(n) * width)
	le := binary.LittleEndian
	for ; len(vals) >= width; vals = vals[width:] {
		switch a.spec.Args[0].Kind() {
		case schema.KindBool:
			a.add(g, uint64(vals[0]&1))
		case schema.KindInt32:
			a.add(g, uint64(int64(int32(le.Uint32(vals)))))
		case schema.KindFloat32:
			a.add(g, uint64(kernel.FloatKey(float64(math.Float32frombits(le.Uint32(vals))))))
		case schema.KindFloat64:
			a.add(g, uint64(kernel.FloatKey(math.Float64frombits(le.Uint64(vals)))))
		default:
			a.add(g, le.Uint64(vals))
		}
	}
}

func (a *distinct) mergeBitmap(g uint32, d *accum.Decoder, n uint64) {
	least, blocks := int64(binary.LittleEndian.Uint64(d.Take(8))), d.Uvarint()
	if d.Failed = d.Failed || blocks == 0 || blocks > uint64(len(d.Rest)/8) || isFloat(a.spec.Args[0]); d.Failed {
		return
	}
	set := d.Take(int(blocks) * 8)
	lo, hi := int64(math.MinInt64), int64(math.MaxInt64)
	switch a.spec.Args[0].Kind() {
	case schema.KindInt32:
		lo, hi = math.MinInt32, math.MaxInt32
	case schema.KindBool:
		lo, hi = 0, 1
	}
	for at := uint64(0); len(set) > 0; at, set = at+64, set[8:] {
		b := binary.LittleEndian.Uint64(set)
		n -= uint64(bits.OnesCount64(b))
		for ; b != 0; b &= b - 1 {
			w := uint64(least) + at + uint64(bits.TrailingZeros64(b))
			if x := int64(w); x < least || x < lo || x > hi {
				d.Failed = true
				return
			}
			a.add(g, w)
		}
	}
	d.Failed = n != 0
}
