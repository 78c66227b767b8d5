package sketch

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/twmb/murmur3"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// IDSet is the set that Pinot's IDSET writes and IN_ID_SET reads. It is safe for concurrent reads.
// The first encoded byte selects the format:
//   - 0: empty.
//   - 1: a Roaring bitmap of INTs.
//   - 2: LONGs: a signed-order flag byte, a count, and big-endian high words, each with a Roaring
//     bitmap of low words.
//   - 3: a Guava Bloom filter: one byte each for value type, hash strategy and hash count, then the
//     big-endian word count and words.
type IDSet struct {
	form    byte
	bitmaps map[uint32]*roaring.Bitmap
	filter  bloomFilter
	// runBytes is the size of the run containers of the bitmaps.
	runBytes uint64
}

const (
	idsNone, idsInts, idsLongs, idsFilter = 0, 1, 2, 3

	ofInts, ofLongs, ofTexts, ofBytes = 0, 1, 2, 3
	// wideHashes is Guava's ID for the strategy that uses all 128 bits of MurmurHash3.
	wideHashes = 1
)

// IDSetOptions control when a set switches to a Bloom filter, and the size of that filter.
type IDSetOptions struct {
	// ThresholdBytes is the largest encoded size at which integers are stored as an exact bitmap
	// instead of a Bloom filter.
	ThresholdBytes     int
	ExpectedInsertions int
	// FalsePositives is the false positive rate at ExpectedInsertions.
	FalsePositives float64
}

// DefaultIDSetOptions matches the defaults of Pinot's IDSET.
var DefaultIDSetOptions = IDSetOptions{8 << 20, 5_000_000, 0.03}

func (o IDSetOptions) bits() float64 {
	return math.Floor(-float64(o.ExpectedInsertions) * math.Log(o.FalsePositives) / (math.Ln2 * math.Ln2))
}

// FilterBytes is the size of the Bloom filter.
func (o IDSetOptions) FilterBytes() int { return 8 * max(1, int(math.Ceil(o.bits()/64))) }

// IDSetBuilder encodes an IDSet. Its memory is bounded by Options, however many values it gets.
type IDSetBuilder struct {
	Options IDSetOptions
	// Check is called regularly, with the memory that the builder needs. Its error is returned.
	Check func(bytes int64) error

	typ          schema.Type
	n, nextCheck int
	bitmaps      map[uint32]*roaring.Bitmap // integers, by their high word
	filter       bloomFilter
	encoded      []byte // the header and words of filter; nil while the set is exact
}

// Add adds a value that is not NULL. Integers must come in ascending order.
func (b *IDSetBuilder) Add(x column.Value) error {
	if b.n == 0 {
		b.typ, b.bitmaps = x.Type, map[uint32]*roaring.Bitmap{}
	}
	if b.n++; b.n > b.nextCheck {
		b.nextCheck += 1024 + len(b.bitmaps)/4 // checkSize visits every bitmap
		if err := b.checkSize(); err != nil {
			return err
		}
	}
	if b.encoded != nil {
		b.filter.probe(x, true)
		return nil
	}
	high := uint32(0)
	if b.typ.Kind() == schema.KindInt64 {
		high = uint32(x.I >> 32)
	}
	if b.bitmaps[high] == nil {
		b.bitmaps[high] = roaring.New()
	}
	b.bitmaps[high].Add(uint32(x.I))
	return nil
}

// checkSize switches to the Bloom filter once the set is certain to need it.
func (b *IDSetBuilder) checkSize() error {
	const (
		bitmapBytes = 256
		// maxShrinkage allows for the last container, which becomes a run when it is full.
		maxShrinkage = 16 << 10
	)
	if b.encoded != nil {
		return b.Check(int64(len(b.encoded)))
	}
	var size int64
	for _, bitmap := range b.bitmaps {
		size += int64(bitmap.GetSerializedSizeInBytes())
	}
	if !b.typ.IsInteger() || size-maxShrinkage > int64(b.Options.ThresholdBytes) {
		return b.useFilter()
	}
	return b.Check(6*size + bitmapBytes*int64(len(b.bitmaps))) // a container of one value takes six times its encoded size
}

// useFilter moves the values to a Bloom filter.
func (b *IDSetBuilder) useFilter() error {
	o, size := b.Options, b.Options.FilterBytes()
	if err := b.Check(int64(size)); err != nil {
		return err
	}
	hashes := min(max(1, math.Round(o.bits()/float64(o.ExpectedInsertions)*math.Ln2)), 255)
	header := binary.BigEndian.AppendUint32([]byte{idsFilter, funnelOf(b.typ), wideHashes, byte(hashes)}, uint32(size/8))
	b.encoded = make([]byte, len(header)+size)
	b.filter = bloomFilter{hashes: int(hashes), words: b.encoded[copy(b.encoded, header):]}
	moved := 0
	for high, bitmap := range b.bitmaps {
		for low := range roaring.Values(bitmap) {
			x := int64(int32(low))
			if b.typ.Kind() == schema.KindInt64 {
				x = int64(high)<<32 | int64(low)
			}
			b.filter.probe(column.IntValue(b.typ, x), true)
			if moved++; moved%1024 == 0 {
				if err := b.Check(int64(size)); err != nil {
					return err
				}
			}
		}
	}
	b.bitmaps = nil
	return nil
}

// Encode returns the encoded set.
func (b *IDSetBuilder) Encode() ([]byte, error) {
	switch {
	case b.n == 0:
		return []byte{idsNone}, nil
	case b.encoded != nil:
		return b.encoded, nil
	}
	if exact := appendBitmaps(nil, b.bitmaps, b.typ.Kind() == schema.KindInt64); len(exact) <= b.Options.ThresholdBytes {
		return exact, nil
	}
	err := b.useFilter()
	return b.encoded, err
}

func appendBitmaps(dst []byte, bitmaps map[uint32]*roaring.Bitmap, wide bool) []byte {
	if !wide {
		dst = append(dst, idsInts)
	} else {
		dst = binary.BigEndian.AppendUint32(append(dst, idsLongs, 0), uint32(len(bitmaps)))
	}
	for _, high := range slices.Sorted(maps.Keys(bitmaps)) {
		if wide {
			dst = binary.BigEndian.AppendUint32(dst, high)
		}
		b, _ := bitmaps[high].ToBytes() // writing to memory cannot fail
		dst = append(dst, b...)
	}
	return dst
}

func funnelOf(t schema.Type) byte {
	switch k := t.Kind(); {
	case k == schema.KindInt32 || k == schema.KindFloat32:
		return ofInts
	case k != schema.KindBytes:
		return ofLongs
	case t == schema.Bytea:
		return ofBytes
	}
	return ofTexts
}

type bloomFilter struct {
	of     byte
	hashes int
	words  []byte
}

// probe inserts x into the filter if set is true. Otherwise it reports whether the filter may
// contain x.
func (f *bloomFilter) probe(x column.Value, set bool) bool {
	var buf [64]byte
	h, step := murmur3.Sum128(appendJavaBits(buf[:0], x))
	for range f.hashes {
		bit := h & math.MaxInt64 % uint64(8*len(f.words))
		if at, mask := bit/8^7, byte(1)<<(bit%8); set {
			f.words[at] |= mask
		} else if f.words[at]&mask == 0 {
			return false
		}
		h += step
	}
	return true
}

// ReadIDSet decodes a set that aliases b.
func ReadIDSet(b []byte) (*IDSet, error) {
	s, be := &IDSet{bitmaps: map[uint32]*roaring.Bitmap{}}, binary.BigEndian
	err := safeDecode(b, "id set", func() error {
		switch s.form = b[0]; s.form {
		case idsNone:
			return nil
		case idsInts:
			return s.readBitmap(0, bytes.NewReader(b[1:]))
		case idsLongs:
			r := bytes.NewReader(b[6:])
			for range be.Uint32(b[2:]) {
				var high uint32
				if err := binary.Read(r, be, &high); err != nil {
					return err
				}
				if err := s.readBitmap(high, r); err != nil {
					return err
				}
			}
			return nil
		}
		s.filter = bloomFilter{of: b[1], hashes: int(b[3]), words: b[8:]}
		if n := len(b) - 8; s.form != idsFilter || b[1] > ofBytes || b[2] != wideHashes || n == 0 || n != 8*int(be.Uint32(b[4:])) {
			return ErrMalformed
		}
		return nil
	})
	return s, err
}

// maxRunBytes limits the run containers of a set, because validating them takes quadratic time.
const maxRunBytes = 32 << 10

func (s *IDSet) readBitmap(high uint32, r *bytes.Reader) error {
	b := roaring.New()
	if _, err := b.ReadFrom(r); err != nil {
		return err
	}
	if s.runBytes += b.Stats().RunContainerBytes; s.runBytes > maxRunBytes {
		return fmt.Errorf("its run-length encoded parts exceed %d bytes", maxRunBytes)
	}
	s.bitmaps[high] = b
	return b.Validate()
}

// Fits returns an error unless the set holds values of type t. INT and LONG are interchangeable.
func (s *IDSet) Fits(t schema.Type) error {
	if s.form == idsNone || t.IsInteger() && s.filter.of <= ofLongs || s.form == idsFilter && s.filter.of == funnelOf(t) {
		return nil
	}
	return fmt.Errorf("%w: the id set is not of type %s", ErrMalformed, t)
}

// Contains reports whether the set has x, whose type must pass Fits. Bloom filters can give false
// positives.
func (s *IDSet) Contains(x column.Value) bool {
	narrow := s.form == idsInts || s.form == idsFilter && s.filter.of == ofInts
	switch {
	case s.form == idsNone, narrow && x.Type.IsInteger() && x.I != int64(int32(x.I)):
		return false
	case s.form == idsInts:
		return s.bitmaps[0].Contains(uint32(x.I))
	case s.form == idsLongs:
		b := s.bitmaps[uint32(x.I>>32)]
		return b != nil && b.Contains(uint32(x.I))
	case x.Type.IsInteger() && narrow:
		x.Type = schema.Int32
	case x.Type.IsInteger():
		x.Type = schema.Int64
	}
	return s.filter.probe(x, false)
}
