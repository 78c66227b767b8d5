package agg

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// A word set is the DISTINCT state of a kind of at most 64 bits. It consists of the header, the
// uvarint number of values, the form (u8), and:
//   - form 0: the values, encoded as by AppendValue. Any order is valid, but sorted integers are united faster;
//   - form 1, for dense integers: the minimum (u64), the uvarint number of blocks, and a bitmap of
//     u64 blocks in which bit i represents minimum + i.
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
// for dense integers and fixed-width values otherwise. It may reorder words.
func (a *distinct) appendWordSet(dst []byte, words []uint64) []byte {
	dst = accum.AppendHeader(dst, a.spec.ID)
	dst = binary.AppendUvarint(dst, uint64(len(words)))
	if least, blocks := wordSpan(words); blocks > 0 && !isFloat(a.spec.Args[0]) && blocks < len(words)*a.wordWidth()/8-2 {
		return appendWordBitmap(append(dst, distinctBitmap), words, least, blocks)
	}
	if !isFloat(a.spec.Args[0]) {
		sortIntegers(words)
	}
	dst = slices.Grow(append(dst, distinctWords), len(words)*a.wordWidth())
	le, kind, width := binary.LittleEndian, a.spec.Args[0].Kind(), a.wordWidth()
	for _, w := range words {
		switch {
		case kind == schema.KindFloat32:
			dst = le.AppendUint32(dst, math.Float32bits(float32(kernel.FloatOfKey(int64(w)))))
		case width == 1:
			dst = append(dst, byte(w))
		case width == 4:
			dst = le.AppendUint32(dst, uint32(w))
		default:
			dst = le.AppendUint64(dst, w)
		}
	}
	return dst
}

// CountsIntegers reports whether s is a distinct count whose argument is stored as an integer. A caller that has
// removed the duplicates itself can encode its states with AppendIntegerSet and AppendBitmapSet.
func (s *Spec) CountsIntegers() bool {
	return s.CountsDistinct() && (s.Args[0].Kind() == schema.KindInt32 || s.Args[0].Kind() == schema.KindInt64)
}

// AppendIntegerSet appends the state of a group with the given distinct, sign-extended values, which it may reorder.
func (s *Spec) AppendIntegerSet(dst []byte, values []uint64) []byte {
	return (&distinct{spec: s}).appendWordSet(dst, values)
}

// AppendBitmapSet appends the state of a group that has the value least+i for each bit i of set. At least one bit must be set.
func (s *Spec) AppendBitmapSet(dst []byte, least int64, set column.Bitmap) []byte {
	for set[0] == 0 {
		set, least = set[1:], least+64
	}
	for set[len(set)-1] == 0 {
		set = set[:len(set)-1]
	}
	dst = binary.AppendUvarint(accum.AppendHeader(dst, s.ID), uint64(set.Count()))
	return appendBlocks(append(dst, distinctBitmap), least, set)
}

// sortIntegers sorts words as signed integers.
func sortIntegers(words []uint64) {
	flipSigns := func() {
		for i := range words {
			words[i] ^= accum.SignBit
		}
	}
	flipSigns()
	kernel.SortUint64(words)
	flipSigns()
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
	return appendBlocks(dst, least, set)
}

func appendBlocks(dst []byte, least int64, set []uint64) []byte {
	le := binary.LittleEndian
	dst = binary.AppendUvarint(le.AppendUint64(dst, uint64(least)), uint64(len(set)))
	dst = slices.Grow(dst, 8*len(set))
	for _, b := range set {
		dst = le.AppendUint64(dst, b)
	}
	return dst
}

// usesWordSet reports whether the state is encoded as a word set rather than as a list of tuples.
func (a *distinct) usesWordSet() bool { return a.fitsInWord() && !a.keepsNull() }

// eachWord reports whether set, which starts at the form, is a word set of n values. It calls f for
// them unless f is nil.
func (a *distinct) eachWord(set []byte, n int, f func(uint64)) bool {
	switch {
	case len(set) > 0 && set[0] == distinctBitmap:
		return a.eachBit(set[1:], n, f)
	case len(set) != 1+n*a.wordWidth() || set[0] != distinctWords:
		return false
	}
	le, kind, width := binary.LittleEndian, a.spec.Args[0].Kind(), a.wordWidth()
	for vals := set[1:]; len(vals) > 0 && f != nil; vals = vals[width:] {
		switch kind {
		case schema.KindBool:
			f(uint64(vals[0] & 1))
		case schema.KindInt32:
			f(uint64(int64(int32(le.Uint32(vals)))))
		case schema.KindFloat32:
			f(uint64(kernel.FloatKey(float64(math.Float32frombits(le.Uint32(vals))))))
		case schema.KindFloat64:
			f(uint64(kernel.FloatKey(math.Float64frombits(le.Uint64(vals)))))
		default:
			f(le.Uint64(vals))
		}
	}
	return true
}

// eachBit is eachWord for form 1.
func (a *distinct) eachBit(set []byte, n int, f func(uint64)) bool {
	d := accum.Decoder{Rest: set}
	least, blocks := int64(binary.LittleEndian.Uint64(d.Take(8))), d.Length()
	lo, hi := int64(math.MinInt64), int64(math.MaxInt64)
	switch a.spec.Args[0].Kind() {
	case schema.KindInt32:
		lo, hi = math.MinInt32, math.MaxInt32
	case schema.KindBool:
		lo, hi = 0, 1
	}
	if d.Failed || blocks == 0 || 8*blocks != len(d.Rest) || isFloat(a.spec.Args[0]) || least < lo || least > hi {
		return false
	}
	for at, rest := uint64(0), d.Rest; len(rest) > 0; at, rest = at+64, rest[8:] {
		b := binary.LittleEndian.Uint64(rest)
		if b != 0 && at+uint64(bits.Len64(b)-1) > uint64(hi)-uint64(least) {
			return false
		}
		for n -= bits.OnesCount64(b); b != 0 && f != nil; b &= b - 1 {
			f(uint64(least) + at + uint64(bits.TrailingZeros64(b)))
		}
	}
	return n == 0
}
