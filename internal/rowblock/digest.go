package rowblock

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// digestVersion is the first byte of a digest.
const digestVersion = 1

// Digest returns a version byte and the SHA-256 of a batch's values, independent of their physical
// encoding. Integers are frame-of-reference packed first, to hash fewer bytes.
func Digest(b *column.Batch) []byte {
	d := digesters.Get().(*digester)
	defer digesters.Put(d)
	d.sum.Reset()
	d.buf = binary.AppendUvarint(d.buf[:0], uint64(b.N))
	for _, v := range b.Cols {
		d.column(v.Flatten(), b.N)
	}
	d.sum.Write(d.buf)
	return d.sum.Sum([]byte{digestVersion})
}

// HasDigest reports whether digest is the digest of b.
func HasDigest(b *column.Batch, digest []byte) bool { return bytes.Equal(Digest(b), digest) }

// digestRows is the number of integers that are frame-of-reference encoded as one block before they
// are hashed.
const digestRows = 4 << 10

var digesters = sync.Pool{New: func() any { return &digester{sum: sha256.New()} }}

type digester struct {
	sum interface { // a hash.Hash, whose Write never fails
		Write([]byte) (int, error)
		Sum([]byte) []byte
		Reset()
	}
	buf     []byte
	lengths []uint32
}

// flush hashes the buffer once it is large enough.
func (d *digester) flush() {
	if len(d.buf) >= 2*digestRows {
		d.sum.Write(d.buf)
		d.buf = d.buf[:0]
	}
}

// column hashes the first n rows: the positions of NULLs, then the non-NULL values.
func (d *digester) column(v *column.Vector, n int) {
	var nulls []uint32
	if v.Nulls.Any() {
		for i := range n {
			if v.Nulls.Get(i) {
				nulls = append(nulls, uint32(i))
			}
		}
	}
	d.buf = binary.AppendUvarint(d.buf, uint64(len(nulls)))
	if len(nulls) > 0 {
		packed(d, nulls)
		v, n = present(v, n), n-len(nulls)
	}
	d.values(v, n)
}

// present returns the non-NULL values among the first n.
func present(v *column.Vector, n int) *column.Vector {
	out := column.New(v.Type, n)
	for i := range n {
		switch {
		case v.Nulls.Get(i):
			continue
		case v.Kind() == schema.KindInt32:
			out.Int32s = append(out.Int32s, v.Int32s[i])
			out.N++
		case v.Kind() == schema.KindInt64:
			out.Int64s = append(out.Int64s, v.Int64s[i])
			out.N++
		default:
			out.AppendFrom(v, i)
		}
	}
	return out
}

// values hashes the first n values of v, which must not be NULL.
func (d *digester) values(v *column.Vector, n int) {
	le := binary.LittleEndian
	switch v.Kind() {
	case schema.KindBool:
		for _, x := range v.Bools[:n] {
			d.buf = append(d.buf, boolByte(x))
			d.flush()
		}
	case schema.KindInt32:
		packed(d, v.Int32s[:n])
	case schema.KindInt64:
		packed(d, v.Int64s[:n])
	case schema.KindFloat32:
		for _, x := range v.Float32s[:n] {
			d.buf = le.AppendUint32(d.buf, math.Float32bits(x))
			d.flush()
		}
	case schema.KindFloat64:
		for part := range slices.Chunk(v.Float64s[:n], digestRows) {
			at := len(d.buf)
			d.buf = slices.Grow(d.buf, 8*len(part))[:at+8*len(part)]
			for i, x := range part {
				le.PutUint64(d.buf[at+8*i:], math.Float64bits(x))
			}
			d.flush()
		}
	case schema.KindDecimal:
		for _, x := range v.Decimals[:n] {
			d.decimal(x)
			d.flush()
		}
	case schema.KindInterval:
		for _, x := range v.Intervals[:n] {
			d.buf = le.AppendUint64(le.AppendUint32(le.AppendUint32(d.buf, uint32(x.Months)), uint32(x.Days)), uint64(x.Micros))
			d.flush()
		}
	case schema.KindBytes:
		if from, to := d.ends(v, n); from < to {
			d.sum.Write(d.buf)
			d.buf = d.buf[:0]
			d.sum.Write(v.Data[from:to])
		}
	case schema.KindList:
		from, to := d.ends(v, n)
		d.column(v.Elems.Slice(from, to).Flatten(), to-from)
	}
}

// ends hashes the lengths of the first n strings or lists, and returns the range of bytes or
// elements that they cover.
func (d *digester) ends(v *column.Vector, n int) (from, to int) {
	if n == 0 {
		return 0, 0
	}
	d.lengths = d.lengths[:0]
	for i := range n {
		d.lengths = append(d.lengths, v.Offsets[i+1]-v.Offsets[i])
	}
	packed(d, d.lengths)
	return int(v.Offsets[0]), int(v.Offsets[n])
}

// longDecimal is written in place of the scale byte to mark a decimal that is hashed as text.
const longDecimal = math.MaxUint8

// decimal hashes a number with its scale, because queries can tell 1.5 from 1.50.
func (d *digester) decimal(x column.Decimal) {
	if x.IsSpecial() || !x.Coef.IsInt64() {
		n := column.NumericOf(x)
		var ok bool
		if x, ok = n.Decimal(); !ok || x.IsSpecial() || !x.Coef.IsInt64() {
			text := n.String()
			d.buf = append(binary.AppendUvarint(append(d.buf, longDecimal), uint64(len(text))), text...)
			return
		}
	}
	d.buf = binary.AppendVarint(append(d.buf, x.Scale), int64(x.Coef.Lo))
}

// packed hashes integers in frame-of-reference encoding, digestRows at a time.
func packed[T number](d *digester, v []T) {
	for len(v) > 0 {
		n := min(len(v), digestRows)
		d.buf = appendNumbers(d.buf, v[:n])
		v = v[n:]
		d.flush()
	}
}

func boolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}
