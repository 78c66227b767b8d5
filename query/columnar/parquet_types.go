package columnar

import (
	"encoding/binary"
	"fmt"

	"github.com/apache/arrow/go/v17/parquet"
	"github.com/apache/arrow/go/v17/parquet/file"
	pq "github.com/apache/arrow/go/v17/parquet/schema"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// unset is the Parquet library's value for an absent field ID or type length.
const unset = -1

// parquetNode returns the column's node in a Parquet schema.
func parquetNode(c Column) (pq.Node, error) {
	repetition := parquet.Repetitions.Optional
	if c.required() {
		repetition = parquet.Repetitions.Required
	}
	if c.Type.More > 0 {
		c.Type = schema.Text // see OneDimensional
	}
	t := c.Type
	if t.List {
		t = t.Elem()
	}
	physical, logical, length := parquetType(t)
	node, err := pq.NewPrimitiveNodeLogical(c.Name, repetition, logical, physical, length, unset)
	if err != nil || !c.Type.List {
		return node, err
	}
	return pq.ListOf(node, repetition, unset)
}

// parquetType returns the Parquet type that Arrow's readers map to arrowType(t). length is the
// number of bytes in a fixed-length value.
func parquetType(t schema.Type) (physical parquet.Type, logical pq.LogicalType, length int) {
	switch t.ID {
	case schema.TypeBool:
		return parquet.Types.Boolean, pq.NoLogicalType{}, unset
	case schema.TypeInt16:
		return parquet.Types.Int32, pq.NewIntLogicalType(16, true), unset
	case schema.TypeInt32:
		return parquet.Types.Int32, pq.NewIntLogicalType(32, true), unset
	case schema.TypeInt64:
		return parquet.Types.Int64, pq.NewIntLogicalType(64, true), unset
	case schema.TypeFloat32:
		return parquet.Types.Float, pq.NoLogicalType{}, unset
	case schema.TypeFloat64:
		return parquet.Types.Double, pq.NoLogicalType{}, unset
	case schema.TypeDate:
		return parquet.Types.Int32, pq.DateLogicalType{}, unset
	case schema.TypeTime:
		return parquet.Types.Int64, pq.NewTimeLogicalType(true, pq.TimeUnitMicros), unset
	case schema.TypeTimestamp, schema.TypeTimestampTZ:
		// Force adds the converted type, for readers that do not know logical types.
		return parquet.Types.Int64, pq.NewTimestampLogicalTypeForce(t.ID == schema.TypeTimestampTZ, pq.TimeUnitMicros), unset
	case schema.TypeBytea:
		return parquet.Types.ByteArray, pq.NoLogicalType{}, unset
	case schema.TypeJSON, schema.TypeJSONB:
		return parquet.Types.ByteArray, pq.JSONLogicalType{}, unset
	case schema.TypeNumeric:
		// Parquet has no decimal whose scale exceeds its precision.
		if t.IsScaled() && t.Scale <= t.Precision {
			length := column.Pow10(int(t.Precision)).BitLen()/8 + 1
			return parquet.Types.FixedLenByteArray, pq.NewDecimalLogicalType(int32(t.Precision), int32(t.Scale)), length
		}
	}
	return parquet.Types.ByteArray, pq.StringLogicalType{}, unset
}

// writeColumn appends a flat vector to a column chunk whose type parquetType chose.
func writeColumn(to file.ColumnChunkWriter, c Column, v *column.Vector) (err error) {
	v = OneDimensional(v)
	l := LevelsOf(v, func(v *column.Vector, i int) bool { return !c.required() && v.IsNull(i) })
	switch to := to.(type) {
	case *file.BooleanColumnChunkWriter:
		_, err = to.WriteBatch(Pick(l.At, l.Values.Bools), l.Def, l.Rep)
	case *file.Int32ColumnChunkWriter:
		_, err = to.WriteBatch(Pick(l.At, l.Values.Int32s), l.Def, l.Rep)
	case *file.Int64ColumnChunkWriter:
		_, err = to.WriteBatch(Pick(l.At, l.Values.Int64s), l.Def, l.Rep)
	case *file.Float32ColumnChunkWriter:
		_, err = to.WriteBatch(Pick(l.At, l.Values.Float32s), l.Def, l.Rep)
	case *file.Float64ColumnChunkWriter:
		_, err = to.WriteBatch(Pick(l.At, l.Values.Float64s), l.Def, l.Rep)
	case *file.FixedLenByteArrayColumnChunkWriter:
		_, err = to.WriteBatch(decimals(l, to.Descr().TypeLength()), l.Def, l.Rep)
	case *file.ByteArrayColumnChunkWriter:
		err = WriteByteArrays(to, byteArrays(l), l)
	default:
		err = fmt.Errorf("column %q: unexpected Parquet writer %T", c.Name, to)
	}
	return err
}

// decimals encodes unscaled decimals as length bytes (at most 8) of big-endian two's complement.
func decimals(l Levels, length int) []parquet.FixedLenByteArray {
	out := make([]parquet.FixedLenByteArray, len(l.At))
	buf := make([]byte, 0, 8*len(l.At))
	for k, i := range l.At {
		buf = binary.BigEndian.AppendUint64(buf, uint64(l.Values.Int64s[i]))
		out[k] = buf[len(buf)-length:]
	}
	return out
}

// byteArrays returns binary values as they are, and other values as text. It copies the bytes,
// because the column's statistics refer to them until the row group ends.
func byteArrays(l Levels) []parquet.ByteArray {
	out := make([]parquet.ByteArray, len(l.At))
	var buf []byte
	for k, i := range l.At {
		start := len(buf)
		if l.Values.Type.ID == schema.TypeBytea {
			buf = append(buf, l.Values.Bytes(i)...)
		} else {
			buf = textio.FormatText(buf, nil, l.Values, i)
		}
		out[k] = buf[start:]
	}
	return out
}
