package batchcodec

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/apache/arrow/go/v17/arrow"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Decode is the inverse of Encode. The batch does not alias data. Decode checks every length against
// the input before it allocates.
func Decode(data []byte) (*column.Batch, error) { return DecodeCharged(data, nil) }

// DecodeCharged is Decode for data from another process. A batch can be several times as large as its
// encoding, so DecodeCharged charges large arrays to memory before it allocates them, and fails with
// SQLSTATE 53200 if they do not fit. The charges are provisional: a caller that retains the batch
// must reserve its size. memory may be nil.
func DecodeCharged(data []byte, memory *resource.Account) (_ *column.Batch, err error) {
	defer sqlerr.RecoverAbort(&err)
	if len(data) <= padding || data[0] != version {
		return nil, fmt.Errorf("%w: unknown format", ErrMalformed)
	}
	d := decoder{rest: data[1 : len(data)-padding], memory: memory}
	b := &column.Batch{N: d.count(math.MaxInt32)}
	for i := d.count(maxColumns); i > 0 && d.err == nil; i-- {
		v := d.vector(d.columnType(), b.N)
		v.Detach()
		b.Cols = append(b.Cols, v)
	}
	if len(d.rest) > 0 {
		d.fail("data after the last column")
	}
	if d.err != nil {
		return nil, d.err
	}
	return b, nil
}

// decoder reads an encoded batch. After the first error, its methods return empty values.
type decoder struct {
	rest   []byte // its capacity includes the padding
	memory *resource.Account
	err    error
}

func (d *decoder) fail(why string) {
	if d.err == nil {
		d.err = fmt.Errorf("%w: %s", ErrMalformed, why)
	}
	d.rest = nil
}

func (d *decoder) take(n int) []byte {
	if n > len(d.rest) {
		d.fail("truncated data")
		return nil
	}
	b := d.rest[:n]
	d.rest = d.rest[n:]
	return b
}

func (d *decoder) u8() uint8 {
	if b := d.take(1); b != nil {
		return b[0]
	}
	return 0
}

// count reads a uvarint of at most limit.
func (d *decoder) count(limit uint64) int {
	x, n := binary.Uvarint(d.rest)
	if n <= 0 || x > limit {
		d.fail("invalid length")
		return 0
	}
	d.take(n)
	return int(x)
}

func (d *decoder) columnType() schema.Type {
	t := schema.Type{ID: schema.TypeID(d.u8()), Precision: d.u8(), Scale: d.u8()}
	if dimensions := d.u8(); dimensions > 1+maxExtraDimensions {
		d.fail("too many array dimensions")
	} else if dimensions > 0 {
		t.List, t.More = true, dimensions-1
	}
	t.Length = int32(d.count(math.MaxInt32))
	return t
}

// vector reads n rows of type t.
func (d *decoder) vector(t schema.Type, n int) *column.Vector {
	v := &column.Vector{Type: t}
	v.SetAccount(d.memory)
	var nulls []byte
	switch d.u8() {
	case 0:
	case 1:
		nulls = d.take((n + 7) / 8)
	default:
		d.fail("invalid NULL flag")
	}
	d.values(v, n)
	if d.err == nil && len(nulls) > 0 {
		v.Nulls = column.NewBitmap(n)
		copy(arrow.Uint64Traits.CastToBytes(v.Nulls), nulls)
		v.Nulls[len(v.Nulls)-1] &= math.MaxUint64 >> (-n & 63)
	}
	if !v.CheckWide() {
		d.fail("invalid digits of a large numeric value")
	}
	return v
}

// resize gives v n rows of a fixed width, unless reading their encoding has failed.
func (d *decoder) resize(v *column.Vector, n int) {
	if d.err == nil {
		v.Grow(n, 0)
		v.Resize(n)
	}
}

// values reads n values into the empty vector v.
func (d *decoder) values(v *column.Vector, n int) {
	switch v.Kind() {
	case schema.KindBool:
		set := d.take((n + 7) / 8)
		d.resize(v, n)
		for i := range v.Bools {
			v.Bools[i] = set[i>>3]>>(i&7)&1 != 0
		}
	case schema.KindInt32:
		p := d.packed(n)
		d.resize(v, n)
		unpack(v.Int32s, p)
	case schema.KindInt64:
		p := d.packed(n)
		d.resize(v, n)
		unpack(v.Int64s, p)
	case schema.KindFloat32:
		raw := d.take(4 * n)
		d.resize(v, n)
		copy(arrow.Float32Traits.CastToBytes(v.Float32s), raw)
	case schema.KindFloat64:
		raw := d.take(8 * n)
		d.resize(v, n)
		copy(arrow.Float64Traits.CastToBytes(v.Float64s), raw)
	case schema.KindBytes:
		d.data(v, d.offsets(v, n))
	case schema.KindList:
		v.Elems = d.vector(v.Type.Elem(), d.offsets(v, n))
	case schema.KindDecimal:
		lo, hi, scales := d.packed(n), d.packed(n), d.packed(n)
		d.resize(v, n)
		for i := range v.Decimals {
			v.Decimals[i] = column.Decimal{Coef: column.Int128{Lo: uint64(lo.at(i)), Hi: hi.at(i)}, Scale: uint8(scales.at(i))}
		}
		d.data(v, d.count(math.MaxUint32))
	case schema.KindInterval:
		months, days, micros := d.packed(n), d.packed(n), d.packed(n)
		d.resize(v, n)
		for i := range v.Intervals {
			v.Intervals[i] = column.Interval{Months: int32(months.at(i)), Days: int32(days.at(i)), Micros: micros.at(i)}
		}
	default:
		d.fail("unknown type")
	}
}

// offsets reads the offsets of n rows and returns the last one.
func (d *decoder) offsets(v *column.Vector, n int) int {
	p := d.packed(n + 1)
	if d.err != nil {
		return 0
	}
	v.Grow(n+1, 0)
	v.N, v.Offsets = n, v.Offsets[:n+1]
	unpack(v.Offsets, p)
	if v.Offsets[0] != 0 || !slices.IsSorted(v.Offsets) {
		d.fail("invalid offsets")
		return 0
	}
	return int(v.Offsets[n])
}

func (d *decoder) data(v *column.Vector, size int) {
	raw := d.take(size)
	v.Grow(0, len(raw))
	v.Data = append(v.Data, raw...)
}

// packed is an array of integers in their encoded form.
type packed struct {
	data  []byte // followed by padding
	width int
	mask  uint64
	base  int64
}

func (d *decoder) packed(n int) packed {
	width := int(d.u8())
	base, size := binary.Varint(d.rest)
	if width < 1 || width > 8 || size <= 0 {
		d.fail("invalid integer array")
		return packed{}
	}
	d.take(size)
	return packed{d.take(n * width), width, math.MaxUint64 >> (64 - 8*width), base}
}

func (p *packed) at(i int) int64 {
	return p.base + int64(binary.LittleEndian.Uint64(p.data[i*p.width:i*p.width+8])&p.mask)
}

func unpack[T int32 | int64 | uint32](dst []T, p packed) {
	data, width, mask, base := p.data, p.width, p.mask, p.base
	for i, at := 0, 0; i < len(dst); i, at = i+1, at+width {
		dst[i] = T(base + int64(binary.LittleEndian.Uint64(data[at:at+8:at+8])&mask))
	}
}
