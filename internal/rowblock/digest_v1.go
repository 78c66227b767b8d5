package rowblock

import (
	"crypto/sha256"
	"encoding/binary"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// plainDigest computes the version 1 digest, with eight bytes per number, to verify old commits.
func plainDigest(b *column.Batch) []byte {
	d := plainDigester{sum: sha256.New(), buf: make([]byte, 0, plainBytes+64)}
	d.number(uint64(b.N))
	for _, v := range b.Cols {
		d.column(v.Flatten(), b.N)
	}
	d.flush()
	return d.sum.Sum(nil)
}

// plainBytes is the number of bytes that the version 1 digest passes to the hash function at a
// time.
const plainBytes = 8 << 10

type plainDigester struct {
	sum interface { // a hash.Hash, whose Write never fails
		Write([]byte) (int, error)
		Sum([]byte) []byte
	}
	buf []byte
}

func (d *plainDigester) flush() {
	d.sum.Write(d.buf)
	d.buf = d.buf[:0]
}

func (d *plainDigester) number(x uint64) {
	if len(d.buf) >= plainBytes {
		d.flush()
	}
	d.buf = binary.LittleEndian.AppendUint64(d.buf, x)
}

func (d *plainDigester) bytes(b []byte) {
	d.number(uint64(len(b)))
	if len(b) > plainBytes {
		d.flush()
		d.sum.Write(b)
		return
	}
	d.buf = append(d.buf, b...)
}

// column hashes the first n rows: the positions of NULLs, then the non-NULL values.
func (d *plainDigester) column(v *column.Vector, n int) {
	if nulls := v.Nulls; nulls.Any() {
		for i := range n {
			if nulls.Get(i) {
				d.number(uint64(i))
			}
		}
	}
	d.number(math.MaxUint64)
	for i := range n {
		if !v.Nulls.Get(i) {
			d.value(v, i)
		}
	}
}

func (d *plainDigester) value(v *column.Vector, i int) {
	switch v.Kind() {
	case schema.KindBool:
		d.number(uint64(boolByte(v.Bools[i])))
	case schema.KindInt32:
		d.number(uint64(v.Int32s[i]))
	case schema.KindInt64:
		d.number(uint64(v.Int64s[i]))
	case schema.KindFloat32:
		d.number(uint64(math.Float32bits(v.Float32s[i])))
	case schema.KindFloat64:
		d.number(math.Float64bits(v.Float64s[i]))
	case schema.KindDecimal:
		d.bytes([]byte(column.NumericOf(v.Decimals[i]).Trimmed().String()))
	case schema.KindInterval:
		x := v.Intervals[i]
		d.number(uint64(x.Months))
		d.number(uint64(x.Days))
		d.number(uint64(x.Micros))
	case schema.KindBytes:
		d.bytes(v.Bytes(i))
	case schema.KindList:
		elems := v.Elems.Slice(int(v.Offsets[i]), int(v.Offsets[i+1]))
		d.number(uint64(elems.N))
		d.column(elems.Flatten(), elems.N)
	}
}
