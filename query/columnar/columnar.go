// Package columnar exports vectors as Arrow IPC streams and Parquet files, using standard types
// that other programs can read. For the internal wire format, see package batchcodec.
package columnar

import (
	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/decimal128"
	"github.com/apache/arrow/go/v17/arrow/memory"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// Column names a column of the output.
type Column struct {
	Name string
	Type schema.Type
	// NotNull declares the column as required in a Parquet file, unless it holds lists. The caller
	// guarantees that it has no NULLs.
	NotNull bool
}

func (c Column) required() bool { return c.NotNull && !c.Type.List }

// builder converts vectors to Arrow records. Types without a mapping (large decimals, intervals,
// UUIDs, JSON) become strings.
type builder struct {
	*array.RecordBuilder
	buf []byte
}

func newBuilder(cols []Column) *builder {
	fields := make([]arrow.Field, len(cols))
	for i, c := range cols {
		fields[i] = arrowField(c.Name, c.Type)
	}
	return &builder{RecordBuilder: array.NewRecordBuilder(memory.DefaultAllocator, arrow.NewSchema(fields, nil))}
}

// arrowField marks JSON with Arrow's canonical extension type, which tells a document from a string.
func arrowField(name string, t schema.Type) arrow.Field {
	f := arrow.Field{Name: name, Type: arrowType(t), Nullable: true}
	if t == schema.JSON || t == schema.JSONB {
		f.Metadata = arrow.NewMetadata([]string{"ARROW:extension:name"}, []string{"arrow.json"})
	}
	return f
}

func arrowType(t schema.Type) arrow.DataType {
	if t.List {
		return arrow.ListOfField(arrowField("item", t.Elem()))
	}
	switch t.ID {
	case schema.TypeBool:
		return arrow.FixedWidthTypes.Boolean
	case schema.TypeInt16:
		return arrow.PrimitiveTypes.Int16
	case schema.TypeInt32:
		return arrow.PrimitiveTypes.Int32
	case schema.TypeInt64:
		return arrow.PrimitiveTypes.Int64
	case schema.TypeFloat32:
		return arrow.PrimitiveTypes.Float32
	case schema.TypeFloat64:
		return arrow.PrimitiveTypes.Float64
	case schema.TypeDate:
		return arrow.FixedWidthTypes.Date32
	case schema.TypeTime:
		return arrow.FixedWidthTypes.Time64us
	case schema.TypeTimestamp:
		return &arrow.TimestampType{Unit: arrow.Microsecond}
	case schema.TypeTimestampTZ:
		return &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}
	case schema.TypeBytea:
		return arrow.BinaryTypes.Binary
	case schema.TypeNumeric:
		if t.Kind() == schema.KindInt64 {
			return &arrow.Decimal128Type{Precision: int32(t.Precision), Scale: int32(t.Scale)}
		}
	}
	return arrow.BinaryTypes.String
}

// record converts flat (non-constant) vectors to an Arrow record. The caller must release it.
func (bld *builder) record(cols []*column.Vector, rows int) arrow.Record {
	for k, v := range cols {
		b := bld.Field(k)
		b.Reserve(rows)
		for i := range rows {
			bld.append(b, v, i)
		}
	}
	return bld.NewRecord()
}

// append adds row i of v to b, which must be a builder for the type that arrowType chose.
func (bld *builder) append(b array.Builder, v *column.Vector, i int) {
	if v.IsNull(i) {
		b.AppendNull()
		return
	}
	switch b := b.(type) {
	case *array.ListBuilder:
		b.Append(true)
		for k := v.Offsets[i]; k < v.Offsets[i+1]; k++ {
			bld.append(b.ValueBuilder(), v.Elems, int(k))
		}
	case *array.BooleanBuilder:
		b.Append(v.Bools[i])
	case *array.Int16Builder:
		b.Append(int16(v.Int32s[i]))
	case *array.Int32Builder:
		b.Append(v.Int32s[i])
	case *array.Int64Builder:
		b.Append(v.Int64s[i])
	case *array.Float32Builder:
		b.Append(v.Float32s[i])
	case *array.Float64Builder:
		b.Append(v.Float64s[i])
	case *array.Date32Builder:
		b.Append(arrow.Date32(v.Int32s[i]))
	case *array.Time64Builder:
		b.Append(arrow.Time64(v.Int64s[i]))
	case *array.TimestampBuilder:
		b.Append(arrow.Timestamp(v.Int64s[i]))
	case *array.Decimal128Builder:
		b.Append(decimal128.FromI64(v.Int64s[i]))
	case *array.BinaryBuilder:
		b.Append(v.Bytes(i))
	case *array.StringBuilder:
		bld.buf = textio.FormatText(bld.buf[:0], nil, v, i)
		b.BinaryBuilder.Append(bld.buf)
		bld.buf = textio.ReuseBuffer(bld.buf)
	}
}
