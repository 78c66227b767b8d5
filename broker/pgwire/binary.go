package pgwire

import (
	"cmp"
	"encoding/binary"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// The two formats of values on the wire.
const (
	formatText   = 0
	formatBinary = 1
)

// PostgreSQL counts dates and timestamps from 2000-01-01.
const (
	pgEpochDays   = 10957
	pgEpochMicros = pgEpochDays * 86400 * 1000000
)

// shiftMicros moves a timestamp to another epoch. The extreme integers mean ±infinity in both
// epochs and are not shifted.
func shiftMicros(x, by int64) int64 {
	if x == math.MaxInt64 || x == math.MinInt64 {
		return x
	}
	return x + by
}

func shiftDays(x, by int32) int32 {
	if x == math.MaxInt32 || x == math.MinInt32 {
		return x
	}
	return x + by
}

// wireOID returns the type OID to report to clients. As in PostgreSQL, "unknown" is reported as
// text.
func wireOID(t schema.Type) uint32 {
	if t.ID == schema.TypeUnknown {
		return schema.Text.AsListIf(t.List).OID()
	}
	return t.OID()
}

// appendBinary appends row i of v (not NULL) in binary format.
func appendBinary(dst []byte, ctx *fn.Context, v *column.Vector, i int) []byte {
	if v.Const {
		i = 0
	}
	be := binary.BigEndian
	switch v.Type.ID {
	case schema.TypeInt2Vector, schema.TypeOIDVector:
		return appendBinaryList(dst, ctx, v, i)
	}
	if v.Type.List {
		return appendBinaryList(dst, ctx, v, i)
	}
	switch v.Type.ID {
	case schema.TypeBool:
		if v.Bools[i] {
			return append(dst, 1)
		}
		return append(dst, 0)
	case schema.TypeInt16:
		return be.AppendUint16(dst, uint16(v.Int32s[i]))
	case schema.TypeInt32:
		return be.AppendUint32(dst, uint32(v.Int32s[i]))
	case schema.TypeDate:
		return be.AppendUint32(dst, uint32(shiftDays(v.Int32s[i], -pgEpochDays)))
	case schema.TypeInt64, schema.TypeTime:
		return be.AppendUint64(dst, uint64(v.Int64s[i]))
	case schema.TypeOID, schema.TypeRegclass, schema.TypeRegtype, schema.TypeRegproc, schema.TypeRegnamespace:
		return be.AppendUint32(dst, uint32(v.Int64s[i]))
	case schema.TypeTimestamp, schema.TypeTimestampTZ:
		return be.AppendUint64(dst, uint64(shiftMicros(v.Int64s[i], -pgEpochMicros)))
	case schema.TypeFloat32:
		return be.AppendUint32(dst, math.Float32bits(v.Float32s[i]))
	case schema.TypeFloat64:
		return be.AppendUint64(dst, math.Float64bits(v.Float64s[i]))
	case schema.TypeNumeric:
		textio.AbortSlowNumeric(ctx, v, i)
		return appendBinaryNumeric(dst, v.Numeric(i))
	case schema.TypeInterval:
		iv := v.Intervals[i]
		dst = be.AppendUint64(dst, uint64(iv.Micros))
		dst = be.AppendUint32(dst, uint32(iv.Days))
		return be.AppendUint32(dst, uint32(iv.Months))
	case schema.TypeJSONB:
		return append(append(dst, 1), v.Bytes(i)...)
	case schema.TypeVoid:
		return dst
	}
	return appendBinaryRare(dst, ctx, v, i)
}

// appendBinaryList writes an array (array_send): the lengths of its dimensions, then all elements.
func appendBinaryList(dst []byte, ctx *fn.Context, v *column.Vector, i int) []byte {
	be := binary.BigEndian
	list := v.Elems.Slice(int(v.Offsets[i]), int(v.Offsets[i+1]))
	lower := uint32(1)
	if v.Type.ID == schema.TypeInt2Vector || v.Type.ID == schema.TypeOIDVector {
		lower = 0
	}
	dims := pgtype.Lengths(list)
	list = pgtype.Flat(list)
	hasNull := uint32(0)
	if list.HasNulls() {
		hasNull = 1
	}
	dst = be.AppendUint32(dst, uint32(len(dims)))
	dst = be.AppendUint32(dst, hasNull)
	dst = be.AppendUint32(dst, wireOID(v.Type.Base()))
	for _, n := range dims {
		dst = be.AppendUint32(dst, uint32(n))
		dst = be.AppendUint32(dst, lower)
	}
	for j := range list.N {
		if list.IsNull(j) {
			dst = be.AppendUint32(dst, math.MaxUint32)
			continue
		}
		at := len(dst)
		dst = append(dst, 0, 0, 0, 0)
		dst = appendBinary(dst, ctx, list, j)
		be.PutUint32(dst[at:], uint32(len(dst)-at-4))
	}
	return dst
}

func badBinary(t schema.Type) error {
	return sqlerr.New(sqlerr.InvalidBinary, "incorrect binary data format in bind parameter of type %s", t)
}

// decodeBinary reads a parameter in binary format.
func decodeBinary(ctx *fn.Context, b []byte, t schema.Type) (column.Value, error) {
	if t.List || t.ID == schema.TypeInt2Vector || t.ID == schema.TypeOIDVector {
		return decodeBinaryList(ctx, b, t)
	}
	if want := binarySize(t); want > 0 && len(b) != want {
		return column.Value{}, badBinary(t)
	}
	be := binary.BigEndian
	switch t.ID {
	case schema.TypeBool:
		return column.BoolValue(b[0] != 0), nil
	case schema.TypeInt16:
		return column.IntValue(t, int64(int16(be.Uint16(b)))), nil
	case schema.TypeInt32:
		return column.IntValue(t, int64(int32(be.Uint32(b)))), nil
	case schema.TypeDate:
		return decodeBinaryTime(int64(int32(be.Uint32(b))), t)
	case schema.TypeInt64:
		return column.IntValue(t, int64(be.Uint64(b))), nil
	case schema.TypeOID, schema.TypeRegclass, schema.TypeRegtype, schema.TypeRegproc, schema.TypeRegnamespace:
		return column.IntValue(t, int64(be.Uint32(b))), nil
	case schema.TypeTime, schema.TypeTimestamp, schema.TypeTimestampTZ:
		return decodeBinaryTime(int64(be.Uint64(b)), t)
	case schema.TypeFloat32:
		return column.FloatValue(t, float64(math.Float32frombits(be.Uint32(b)))), nil
	case schema.TypeFloat64:
		return column.FloatValue(t, math.Float64frombits(be.Uint64(b))), nil
	case schema.TypeNumeric:
		return decodeBinaryNumeric(b, t)
	case schema.TypeInterval:
		return column.Value{Type: t, Iv: column.Interval{
			Micros: int64(be.Uint64(b)), Days: int32(be.Uint32(b[8:])), Months: int32(be.Uint32(b[12:])),
		}}, nil
	case schema.TypeJSONB:
		if len(b) == 0 || b[0] != 1 {
			return column.Value{}, badBinary(t)
		}
		return decodeText(ctx, b[1:], t)
	case schema.TypeJSON, schema.TypeName, schema.TypeInternalChar:
		return decodeText(ctx, b, t)
	case schema.TypeBytea, schema.TypeUUID:
		return column.BytesValue(t, append([]byte(nil), b...)), nil
	}
	if v, ok, err := decodeBinaryRare(ctx, b, t); ok {
		return v, err
	}
	if err := pgtype.CheckText(b); err != nil {
		return column.Value{}, err
	}
	return column.BytesValue(t, append([]byte(nil), b...)), nil
}

// decodeText parses the text embedded in a binary value.
func decodeText(ctx *fn.Context, b []byte, t schema.Type) (column.Value, error) {
	if err := pgtype.CheckText(b); err != nil {
		return column.Value{}, err
	}
	// The binary format does not depend on the session's settings.
	return textio.ParseText(&fn.Context{Context: ctx.Context, Memory: ctx.Memory}, append([]byte(nil), b...), t)
}

// decodeBinaryTime converts a binary date, time or timestamp, and rejects one that has no text form.
func decodeBinaryTime(x int64, t schema.Type) (column.Value, error) {
	var least, most, epoch int64
	var infinite bool
	switch t.ID {
	case schema.TypeTime:
		most = pgtime.MicrosPerDay
	case schema.TypeDate:
		least, most, epoch, infinite = pgtime.MinDay, pgtime.MaxDay, pgEpochDays, x == math.MinInt32 || x == math.MaxInt32
	default:
		least, most, epoch, infinite = pgtime.MinTimestamp, pgtime.MaxTimestamp, pgEpochMicros, !pgtime.Finite(x)
	}
	if infinite {
		return column.IntValue(t, x), nil
	}
	if x < least-epoch || x > most-epoch {
		return column.Value{}, sqlerr.New(sqlerr.DatetimeOverflow, "%s out of range", t)
	}
	return column.IntValue(t, x+epoch), nil
}

// binarySize is the exact size of a fixed-width type on the wire, 0 for others.
func binarySize(t schema.Type) int {
	switch t.ID {
	case schema.TypeBool:
		return 1
	case schema.TypeInt16:
		return 2
	case schema.TypeInt32, schema.TypeDate, schema.TypeFloat32, schema.TypeOID,
		schema.TypeRegclass, schema.TypeRegtype, schema.TypeRegproc, schema.TypeRegnamespace:
		return 4
	case schema.TypeInt64, schema.TypeTime, schema.TypeTimestamp, schema.TypeTimestampTZ, schema.TypeFloat64:
		return 8
	case schema.TypeInterval, schema.TypeUUID:
		return 16
	}
	return 0
}

// elementType returns the element type that a client sent for an array parameter of type t. It may
// differ from t's element type, because drivers choose the narrowest type that fits.
func elementType(oid uint32, t schema.Type) (schema.Type, error) {
	elem, ok := schema.TypeByOID(oid)
	if !ok {
		elem = t.Base()
	}
	switch elem.Kind() {
	case schema.KindInvalid, schema.KindList:
		return elem, badBinary(t)
	}
	return elem, nil
}

// maxArrayElems limits the number of elements in an array parameter, and thereby the memory that a
// client can make the broker allocate.
const maxArrayElems = 1 << 20

func decodeBinaryList(ctx *fn.Context, b []byte, t schema.Type) (column.Value, error) {
	be := binary.BigEndian
	if len(b) < 12 {
		return column.Value{}, badBinary(t)
	}
	elem, err := elementType(be.Uint32(b[8:]), t)
	if err != nil {
		return column.Value{}, err
	}
	lengths, rest, err := decodeDimensions(b, t)
	if err != nil {
		return column.Value{}, err
	}
	list, n := column.New(elem, 0), 1
	for _, x := range lengths {
		n *= x
	}
	if len(lengths) == 0 || n == 0 {
		lengths, n = nil, 0
	}
	if rest, err = decodeElements(ctx, rest, n, t, list); err != nil || len(rest) > 0 {
		return column.Value{}, cmp.Or(err, badBinary(t))
	}
	list = pgtype.Nest(list, lengths)
	out := column.Value{Type: list.Type.AsList(), List: list}
	if list.Type == t.Elem() {
		out.Type = t
	}
	return out, nil
}

// decodeDimensions returns the length of each array dimension and the remaining bytes.
func decodeDimensions(b []byte, t schema.Type) (lengths []int, rest []byte, err error) {
	be := binary.BigEndian
	dims := be.Uint32(b)
	if dims > schema.MaxDimensions {
		return nil, nil, sqlerr.New("54000", "number of array dimensions (%d) exceeds the maximum allowed (%d)", dims, schema.MaxDimensions)
	}
	b = b[12:]
	if len(b) < 8*int(dims) {
		return nil, nil, badBinary(t)
	}
	all := uint64(1)
	for range dims {
		n := be.Uint32(b)
		if all *= uint64(n); all > maxArrayElems {
			return nil, nil, badBinary(t)
		}
		// The lower bound is 0 for oidvector and int2vector, and if a driver leaves it unset.
		if be.Uint32(b[4:]) > 1 {
			return nil, nil, sqlerr.Unsupported("an array with a lower bound other than 1")
		}
		lengths, b = append(lengths, int(n)), b[8:]
	}
	return lengths, b, nil
}

// decodeElements appends n elements to list and returns the remaining bytes. t is the parameter's
// type, for errors.
func decodeElements(ctx *fn.Context, b []byte, n int, t schema.Type, list *column.Vector) ([]byte, error) {
	memory := fn.GrowingVector{Ctx: ctx}
	defer memory.Release()
	for range n {
		if len(b) < 4 {
			return nil, badBinary(t)
		}
		size := int32(binary.BigEndian.Uint32(b))
		b = b[4:]
		if size == -1 {
			list.AppendNull()
			continue
		}
		if size < 0 || int(size) > len(b) {
			return nil, badBinary(t)
		}
		x, err := decodeBinary(ctx, b[:size], list.Type)
		if err != nil {
			return nil, err
		}
		list.Append(x)
		if err := memory.Track(list); err != nil {
			return nil, err
		}
		b = b[size:]
	}
	return b, nil
}
