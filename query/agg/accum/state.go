package accum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// ErrCorruptState is returned (wrapped) by Merge for state columns that do not
// have the aggregation's types or whose bytes do not decode.
var ErrCorruptState = errors.New("corrupt aggregation state")

// stateVersion is the encoding version that AppendHeader writes.
const stateVersion = 1

// CheckStates verifies the arguments of Merge against the state types of the named aggregate.
func CheckStates(name string, types []schema.Type, groups []uint32, n int, states []*column.Vector) error {
	if len(states) != len(types) {
		return fmt.Errorf("%w: %s expects %d state columns, but got %d", ErrCorruptState, name, len(types), len(states))
	}
	for i, v := range states {
		if v.Kind() != types[i].Kind() || v.N < n {
			return fmt.Errorf("%w: state column %d of %s has an unexpected length or type (%d values of type %s)", ErrCorruptState, i, name, v.N, v.Type)
		}
	}
	if groups != nil && len(groups) < n {
		return fmt.Errorf("%w: got only %d group numbers for %d states", ErrCorruptState, len(groups), n)
	}
	return nil
}

// AppendHeader begins an encoded state: aggregation id (u16 little-endian) and
// version (u8).
func AppendHeader(dst []byte, id ID) []byte {
	return append(binary.LittleEndian.AppendUint16(dst, uint16(id)), stateVersion)
}

// ReadHeader checks the header of an encoded state and returns the payload.
func ReadHeader(b []byte, id ID) ([]byte, error) {
	if len(b) < 3 {
		return nil, fmt.Errorf("%w: the header is truncated to %d bytes", ErrCorruptState, len(b))
	}
	if got := ID(binary.LittleEndian.Uint16(b)); got != id {
		return nil, fmt.Errorf("%w: the state has aggregate function id %d, expected %d", ErrCorruptState, got, id)
	}
	if b[2] != stateVersion {
		return nil, fmt.Errorf("%w: unknown version %d", ErrCorruptState, b[2])
	}
	return b[3:], nil
}

// AppendValue appends the encoding of row i of v, which must not be NULL. Numbers are
// little-endian. The encoding depends on the kind:
//   - bool: 1 byte
//   - int32, float32: 4 bytes
//   - int64, float64: 8 bytes
//   - decimal: the scale byte and a 16-byte coefficient; beyond 38 digits, the byte 254 and the
//     output of column.AppendValueOf
//   - interval: months, days and microseconds in 4+4+8 bytes
//   - bytes: a uvarint length and the bytes
//   - list: a uvarint length, then for each element a flag byte (1 for NULL) and the value
func AppendValue(dst []byte, v *column.Vector, i int) []byte {
	le := binary.LittleEndian
	switch v.Kind() {
	case schema.KindBool:
		if v.Bools[i] {
			return append(dst, 1)
		}
		return append(dst, 0)
	case schema.KindInt32:
		return le.AppendUint32(dst, uint32(v.Int32s[i]))
	case schema.KindInt64:
		return le.AppendUint64(dst, uint64(v.Int64s[i]))
	case schema.KindFloat32:
		return le.AppendUint32(dst, math.Float32bits(v.Float32s[i]))
	case schema.KindFloat64:
		return le.AppendUint64(dst, math.Float64bits(v.Float64s[i]))
	case schema.KindDecimal:
		d := v.Decimals[i]
		if d.IsWide() {
			return column.AppendValueOf(append(dst, d.Scale), v.Value(i))
		}
		dst = append(dst, d.Scale)
		return le.AppendUint64(le.AppendUint64(dst, d.Coef.Lo), uint64(d.Coef.Hi))
	case schema.KindInterval:
		iv := v.Intervals[i]
		dst = le.AppendUint32(le.AppendUint32(dst, uint32(iv.Months)), uint32(iv.Days))
		return le.AppendUint64(dst, uint64(iv.Micros))
	case schema.KindBytes:
		b := v.Bytes(i)
		return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
	case schema.KindList:
		return appendList(dst, v, i)
	}
	return dst
}

func appendList(dst []byte, v *column.Vector, i int) []byte {
	from, to := int(v.Offsets[i]), int(v.Offsets[i+1])
	dst = binary.AppendUvarint(dst, uint64(to-from))
	for j := from; j < to; j++ {
		if v.Elems.IsNull(j) {
			dst = append(dst, 1)
			continue
		}
		dst = AppendValue(append(dst, 0), v.Elems, j)
	}
	return dst
}

// Decoder reads encoded aggregate states. Once a read fails, all later reads fail too, so callers
// can check for an error once at the end.
type Decoder struct {
	Rest   []byte // unread input
	Failed bool   // true once a read has failed; callers also set it to reject a decoded value
}

// Take returns the next n bytes without copying. After a failure it returns up to 16 zeros, so
// fixed-width reads need no check.
func (d *Decoder) Take(n int) []byte {
	if d.Failed || n < 0 || n > len(d.Rest) {
		d.Failed = true
		return make([]byte, min(max(n, 0), 16))
	}
	out := d.Rest[:n:n]
	d.Rest = d.Rest[n:]
	return out
}

// Uvarint reads an unsigned varint. After a failure it returns 0.
func (d *Decoder) Uvarint() uint64 {
	x, n := binary.Uvarint(d.Rest)
	if d.Failed || n <= 0 {
		d.Failed = true
		return 0
	}
	d.Rest = d.Rest[n:]
	return x
}

// Length reads an element count and checks it against the remaining bytes.
func (d *Decoder) Length() int {
	n := d.Uvarint()
	if n > uint64(len(d.Rest)) {
		d.Failed = true
		return 0
	}
	return int(n)
}

// Err returns nil, or after a failure an ErrCorruptState that names what was being decoded.
func (d *Decoder) Err(what string) error {
	if d.Failed {
		return fmt.Errorf("%w: %s", ErrCorruptState, what)
	}
	return nil
}

// Value appends one encoded value to v. After a failure it appends nothing.
func (d *Decoder) Value(v *column.Vector) {
	le := binary.LittleEndian
	x := column.Value{Type: v.Type}
	switch v.Kind() {
	case schema.KindBool:
		x.I = int64(d.Take(1)[0] & 1)
	case schema.KindInt32:
		x.I = int64(int32(le.Uint32(d.Take(4))))
	case schema.KindInt64:
		x.I = int64(le.Uint64(d.Take(8)))
	case schema.KindFloat32:
		x.F = float64(math.Float32frombits(le.Uint32(d.Take(4))))
	case schema.KindFloat64:
		x.F = math.Float64frombits(le.Uint64(d.Take(8)))
	case schema.KindDecimal:
		if x.D.Scale = d.Take(1)[0]; x.D.IsWide() {
			d.wide(v)
			return
		}
		x.D.Coef.Lo = le.Uint64(d.Take(8))
		x.D.Coef.Hi = int64(le.Uint64(d.Take(8)))
	case schema.KindInterval:
		x.Iv.Months = int32(le.Uint32(d.Take(4)))
		x.Iv.Days = int32(le.Uint32(d.Take(4)))
		x.Iv.Micros = int64(le.Uint64(d.Take(8)))
	case schema.KindBytes:
		x.B = d.Take(d.Length())
	case schema.KindList:
		x.List = d.list(v.Type.Elem())
	}
	if !d.Failed {
		v.Append(x)
	}
}

// wide appends a numeric of more than 38 digits to v.
func (d *Decoder) wide(v *column.Vector) {
	x, n, err := column.DecodeValueOf(d.Rest, v.Type)
	if d.Take(n); err != nil || d.Failed || x.Null {
		d.Failed = true
		return
	}
	v.Append(x)
}

func (d *Decoder) list(elem schema.Type) *column.Vector {
	n := d.Length()
	out := column.New(elem, 0)
	for range n {
		if d.Failed {
			break
		}
		if d.Take(1)[0] != 0 {
			out.AppendNull()
			continue
		}
		d.Value(out)
	}
	return out
}

// ID names an aggregation in encoded states. Numbers are never reused.
type ID uint16

// RowCount reads a row count. It fails if the count exceeds MaxCount, so that adding counts cannot
// overflow.
func (d *Decoder) RowCount() int64 {
	n := d.Uvarint()
	d.Failed = d.Failed || n > MaxCount
	return int64(n)
}

// Float reads a little-endian float64.
func (d *Decoder) Float() float64 { return math.Float64frombits(binary.LittleEndian.Uint64(d.Take(8))) }

// MaxCount bounds the counts that a state may hold, so that sums of them do not overflow.
const MaxCount = math.MaxInt64 >> 16
