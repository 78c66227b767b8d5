// Package index builds and reads the per-column structures of immutable segments: sorted
// dictionaries, zone maps, and inverted, range, text, JSON and geo indexes. It works
// on byte slices; segment/build and segment/immutable locate them in files.
//
// A document is a row, identified by its position in the segment. A posting list is the sorted set
// of documents that contain a value. FOR stands for frame-of-reference encoding.
package index

import (
	"bytes"
	"math"
	"sort"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// Dictionary is a sorted dictionary: values strictly increase with the id. The layout is
//
//	bool            1 byte each
//	int32, float32  4 bytes each
//	int64, float64  8 bytes each
//	decimal         n 16-byte coefficients (low word first), then n 1-byte scales
//	bytes           n+1 4-byte offsets relative to the data, then the data
//
// All kinds except bool and decimal are used in place. Large string dictionaries may use
// encoding.PackedStrings instead.
type Dictionary struct {
	values   *column.Vector          // nil if packed or blocks is set
	packed   *encoding.PackedStrings // set if the values are packed
	blocks   *blockReader            // set if the values are read one block at a time
	all      *segment.Values
	identity *segment.Identity
}

var _ segment.Dictionary = (*Dictionary)(nil)

// NewDictionary returns a dictionary over a vector of ascending values.
func NewDictionary(values *column.Vector) *Dictionary {
	return &Dictionary{values: values, all: segment.ValuesOf(values), identity: new(segment.Identity)}
}

// OpenPackedDictionary opens a dictionary of n packed strings of type t.
func OpenPackedDictionary(buf []byte, n int, t schema.Type) (*Dictionary, error) {
	if t.Kind() != schema.KindBytes {
		return nil, errNotStrings(t)
	}
	s, err := encoding.NewPackedStrings(buf, n, t)
	if err != nil {
		return nil, err
	}
	return packedDictionary(s, t), nil
}

func packedDictionary(s *encoding.PackedStrings, t schema.Type) *Dictionary {
	return &Dictionary{packed: s, all: segment.PackedValues(t, s.Len(), s), identity: new(segment.Identity)}
}

func errNotStrings(t schema.Type) error {
	return segment.Corruptf("dictionary uses a string encoding, but the column has type %v", t)
}

// SetIdentity gives a newly opened dictionary the identity of an earlier instance with the same
// bytes, so that cached results stay valid.
func (d *Dictionary) SetIdentity(id *segment.Identity) { d.identity = id }

// PackedStrings returns the packed values, or nil if the dictionary is not packed.
func (d *Dictionary) PackedStrings() *encoding.PackedStrings { return d.packed }

// Clear evicts the dictionary's decompressed blocks from the string cache.
func (d *Dictionary) Clear() {
	if d.packed != nil {
		d.packed.Clear()
	}
}

// OnBlockCacheEviction implements blockcache.EvictionListener.
func (d *Dictionary) OnBlockCacheEviction() { d.Clear() }

// OpenDictionary opens a dictionary of n values of type t. It checks the order of fixed-width
// values. For strings it checks only the offsets, to avoid reading the data; see CheckOrder.
func OpenDictionary(buf []byte, n int, t schema.Type) (*Dictionary, error) {
	v := &column.Vector{Type: t, N: n}
	want, ok := dictionaryBytes(t.Kind(), n)
	if !ok {
		return nil, segment.Unsupportedf("cannot read a dictionary of type %v", t.Kind())
	}
	if n < 1 || len(buf) < want || t.Kind() != schema.KindBytes && len(buf) != want {
		return nil, segment.Corruptf("wrong buffer size for a dictionary of %d values: got %d bytes", n, len(buf))
	}
	switch t.Kind() {
	case schema.KindBool:
		v.Bools = make([]bool, n)
		for i := range v.Bools {
			v.Bools[i] = buf[i] != 0
		}
	case schema.KindInt32:
		v.Int32s = encoding.View[int32](buf)
	case schema.KindInt64:
		v.Int64s = encoding.View[int64](buf)
	case schema.KindFloat32:
		v.Float32s = encoding.View[float32](buf)
	case schema.KindFloat64:
		v.Float64s = encoding.View[float64](buf)
	case schema.KindDecimal:
		v.Decimals = encoding.Decimals(buf, n)
	case schema.KindBytes:
		v.Offsets = encoding.View[uint32](buf[:want])
		v.Data = buf[want:]
		if !validOffsets(v.Offsets, len(v.Data)) {
			return nil, segment.Corruptf("invalid dictionary offsets")
		}
		return NewDictionary(v), nil
	}
	d := NewDictionary(v)
	return d, d.CheckOrder()
}

// dictionaryBytes returns the size of a dictionary of n values, excluding variable-length string
// data. It returns false if kind k cannot have a dictionary.
func dictionaryBytes(k schema.Kind, n int) (int, bool) {
	switch k {
	case schema.KindBool:
		return n, true
	case schema.KindInt32, schema.KindFloat32:
		return 4 * n, true
	case schema.KindInt64, schema.KindFloat64:
		return 8 * n, true
	case schema.KindDecimal:
		return encoding.DecimalBytes * n, true
	case schema.KindBytes:
		return 4 * (n + 1), true
	}
	return 0, false
}

// validOffsets reports whether offsets start at 0, never decrease and end at size.
func validOffsets(offsets []uint32, size int) bool {
	prev := uint32(0)
	for _, o := range offsets {
		if o < prev {
			return false
		}
		prev = o
	}
	return offsets[0] == 0 && int(prev) == size
}

// CheckOrder returns ErrCorrupt unless the values ascend strictly.
func (d *Dictionary) CheckOrder() error {
	if d.packed != nil {
		return d.packed.Check()
	}
	v := d.values
	ok := true
	switch v.Kind() {
	case schema.KindInt32:
		ok = ascends(v.Int32s)
	case schema.KindInt64:
		ok = ascends(v.Int64s)
	case schema.KindFloat32:
		ok = floatsAscend(v.Float32s)
	case schema.KindFloat64:
		ok = floatsAscend(v.Float64s)
	case schema.KindBytes:
		for i := 1; i < v.N && ok; i++ {
			ok = bytes.Compare(v.Bytes(i-1), v.Bytes(i)) < 0
		}
	default:
		for i := 1; i < v.N && ok; i++ {
			ok = segment.Compare(v.Value(i-1), v.Value(i)) < 0
		}
	}
	if !ok {
		return segment.Corruptf("dictionary values are not in ascending order")
	}
	return nil
}

func ascends[T int32 | int64](v []T) bool {
	for i := 1; i < len(v); i++ {
		if v[i-1] >= v[i] {
			return false
		}
	}
	return true
}

func floatsAscend[T float32 | float64](v []T) bool {
	for i := 1; i < len(v); i++ {
		if segment.CompareFloat(v[i-1], v[i]) >= 0 {
			return false
		}
	}
	return true
}

// Len implements segment.Dictionary.
func (d *Dictionary) Len() int { return d.all.N }

// Identity implements segment.Dictionary.
func (d *Dictionary) Identity() *segment.Identity { return d.identity }

// Sorted implements segment.Dictionary.
func (d *Dictionary) Sorted() bool { return true }

// Values implements segment.Dictionary.
func (d *Dictionary) Values() *segment.Values { return d.all }

// Lookup implements segment.Dictionary.
func (d *Dictionary) Lookup(x column.Value) (uint32, bool) {
	if d.blocks != nil {
		block, first := d.blocks.find(x)
		if id, ok := block.Lookup(x); ok {
			return first + id, true
		}
		return 0, false
	}
	i := d.LowerBound(x)
	if int(i) == d.all.N || segment.Compare(d.all.Value(int(i)), x) != 0 {
		return 0, false
	}
	return i, true
}

// LowerBound implements segment.Dictionary.
func (d *Dictionary) LowerBound(x column.Value) uint32 {
	if d.packed != nil {
		return d.packed.LowerBound(x.B)
	}
	if d.blocks != nil {
		block, first := d.blocks.find(x)
		return first + block.LowerBound(x)
	}
	v := d.values
	var at int
	switch v.Kind() {
	case schema.KindInt32:
		at = sort.Search(v.N, func(i int) bool { return int64(v.Int32s[i]) >= x.I })
	case schema.KindInt64:
		at = sort.Search(v.N, func(i int) bool { return v.Int64s[i] >= x.I })
	case schema.KindFloat32:
		at = sort.Search(v.N, func(i int) bool { return segment.CompareFloat(float64(v.Float32s[i]), x.F) >= 0 })
	case schema.KindFloat64:
		at = sort.Search(v.N, func(i int) bool { return segment.CompareFloat(v.Float64s[i], x.F) >= 0 })
	case schema.KindBytes:
		at = sort.Search(v.N, func(i int) bool { return bytes.Compare(v.Bytes(i), x.B) >= 0 })
	default:
		at = sort.Search(v.N, func(i int) bool { return segment.Compare(v.Value(i), x) >= 0 })
	}
	return uint32(at)
}

// DictionarySize returns the number of bytes that AppendDictionary would
// append; ok is false when the values do not fit one dictionary.
func DictionarySize(v *column.Vector) (size int, ok bool) {
	size, ok = dictionaryBytes(v.Kind(), v.N)
	if ok && v.Kind() == schema.KindBytes && v.N > 0 {
		data := int(v.Offsets[v.N] - v.Offsets[0])
		size, ok = size+data, data <= math.MaxUint32
	}
	return size, ok
}

// AppendDictionary appends a dictionary of ascending values without NULLs.
func AppendDictionary(dst []byte, v *column.Vector) []byte {
	switch v.Kind() {
	case schema.KindBool:
		for _, b := range v.Bools[:v.N] {
			x := byte(0)
			if b {
				x = 1
			}
			dst = append(dst, x)
		}
	case schema.KindInt32:
		dst = append(dst, encoding.Bytes(v.Int32s[:v.N])...)
	case schema.KindInt64:
		dst = append(dst, encoding.Bytes(v.Int64s[:v.N])...)
	case schema.KindFloat32:
		dst = append(dst, encoding.Bytes(v.Float32s[:v.N])...)
	case schema.KindFloat64:
		dst = append(dst, encoding.Bytes(v.Float64s[:v.N])...)
	case schema.KindDecimal:
		dst = encoding.AppendDecimals(dst, v.Decimals[:v.N])
	case schema.KindBytes:
		dst = appendStrings(dst, v)
	}
	return dst
}

const (
	// minPackedStrings is the minimum cardinality for packing a dictionary.
	minPackedStrings = 2048
	// packQuarters is the maximum packed size, in quarters of the plain size.
	packQuarters = 3
)

// PackDictionary encodes sorted strings as encoding.PackedStrings. It returns nil if there are too
// few or packing saves less than 25%.
func PackDictionary(v *column.Vector) ([]byte, error) {
	if v.Kind() != schema.KindBytes || v.N < minPackedStrings {
		return nil, nil
	}
	b, ok, err := encoding.AppendPackedStrings(nil, v)
	if size, _ := DictionarySize(v); err != nil || !ok || len(b) > size/4*packQuarters {
		return nil, err
	}
	return b, nil
}

func appendStrings(dst []byte, v *column.Vector) []byte {
	offsets := make([]uint32, v.N+1)
	for i := range offsets {
		offsets[i] = v.Offsets[i] - v.Offsets[0]
	}
	resource.CheckUncharged(uint64(4*len(offsets)) + uint64(offsets[v.N]))
	dst = append(dst, encoding.Bytes(offsets)...)
	return append(dst, v.Data[v.Offsets[0]:v.Offsets[v.N]]...)
}
