package pushed

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"time"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/ipc"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/batchcodec"
)

// Null arrays and overlapping offsets let a small stream declare any amount of data. These limits
// bound the JSON form of a stream, in total and as a multiple of the stream's size.
const maxArrowText, maxArrowExpansion = 1 << 30, 1024

// addArrow adds each row of an Arrow IPC stream as a JSON record with its original types, as the S3
// source does for Parquet. Paths, unnesting and unknown fields therefore work as in other formats.
func (b *batcher) addArrow(body []byte) error {
	rows := arrowRows{body: body}
	limit := min(maxArrowText, maxArrowExpansion*len(body))
	budget := limit
	for line := int32(1); ; line++ {
		text, err := rows.next()
		if errors.Is(err, batchcodec.ErrMalformed) {
			return invalidBody("the Arrow IPC stream is corrupt or uses an unsupported feature (dictionaries, unions, "+
				"view types or buffer compression): %w", err)
		} else if err != nil {
			return invalidBody("invalid Arrow IPC stream: %w", err)
		}
		if text == nil {
			return nil
		}
		if budget -= len(text); budget < 0 {
			return invalidBody("the Arrow IPC stream exceeds the limit of %d bytes when decoded; split it into smaller requests", limit)
		}
		b.types = &rows.types
		if err := b.add(bytes.Clone(text), line); err != nil {
			return err
		}
	}
}

// arrowRowType returns the type of a stream's rows, or nil if addArrow will reject its schema.
func arrowRowType(body []byte) *ingest.ValueType {
	rows := arrowRows{body: body}
	_, _ = rows.next() // reads the schema
	return rows.types.Row
}

// arrowRows iterates over the rows of an untrusted stream.
type arrowRows struct {
	body   []byte
	reader *ipc.Reader
	types  ingest.FileInfo
	batch  *array.Struct
	row    int
	text   []byte
}

// next returns the next row as JSON, which is valid until the next call, or nil at the end.
func (r *arrowRows) next() (_ []byte, err error) {
	defer func() {
		if recover() != nil { // The Arrow library does not validate offsets and lengths.
			err = batchcodec.ErrMalformed
		}
	}()
	if r.reader == nil {
		if r.reader, err = batchcodec.NewReader(r.body); err != nil {
			return nil, err
		}
		if r.types.Row, err = valueType(arrow.StructOf(r.reader.Schema().Fields()...)); err != nil {
			return nil, err
		}
	}
	for r.batch == nil || r.row >= r.batch.Len() {
		if !r.reader.Next() {
			return nil, r.reader.Err()
		}
		r.batch, r.row = array.RecordToStructArray(r.reader.Record()), 0
	}
	r.text = appendValue(r.text[:0], r.batch, r.row)
	if r.row++; len(r.text) > maxRecordBytes {
		return nil, fmt.Errorf("a row is larger than %d bytes", maxRecordBytes)
	}
	return r.text, nil
}

var scalarKinds = map[arrow.Type]ingest.ValueKind{
	arrow.NULL: ingest.PlainValue, arrow.BOOL: ingest.PlainValue, arrow.DECIMAL128: ingest.PlainValue,
	arrow.FLOAT32: ingest.Float32Value, arrow.FLOAT64: ingest.Float64Value,
	arrow.STRING: ingest.PlainValue, arrow.LARGE_STRING: ingest.PlainValue,
	arrow.BINARY: ingest.BinaryValue, arrow.LARGE_BINARY: ingest.BinaryValue, arrow.FIXED_SIZE_BINARY: ingest.BinaryValue,
	arrow.DATE32: ingest.DateValue, arrow.DATE64: ingest.DateValue, arrow.TIMESTAMP: ingest.TimestampValue,
	arrow.TIME32: ingest.TimeValue, arrow.TIME64: ingest.TimeValue,
}

// fieldType is like valueType, but recognizes the extension type for strings that contain JSON.
func fieldType(f arrow.Field) (*ingest.ValueType, error) {
	if name, _ := f.Metadata.GetValue("ARROW:extension:name"); name == "arrow.json" && f.Type.ID() == arrow.STRING {
		return &ingest.ValueType{Kind: ingest.DocumentValue}, nil
	}
	return valueType(f.Type)
}

// valueType describes an Arrow type to the decoder. It fails if appendValue does not support the type.
func valueType(t arrow.DataType) (_ *ingest.ValueType, err error) {
	out := &ingest.ValueType{}
	switch t := t.(type) {
	case *arrow.StructType:
		for _, f := range t.Fields() {
			field, err := fieldType(f)
			if err != nil {
				return nil, fmt.Errorf("field %q: %w", f.Name, err)
			}
			out.Fields = append(out.Fields, ingest.FieldType{Name: f.Name, Type: field})
		}
	case *arrow.MapType:
		if id := t.KeyType().ID(); id != arrow.STRING && id != arrow.LARGE_STRING {
			return nil, errors.New("map keys must be strings")
		}
		out.Values, err = valueType(t.ItemType())
	case arrow.ListLikeType:
		out.Elem, err = fieldType(t.ElemField())
	default:
		var ok bool
		if out.Kind, ok = scalarKinds[t.ID()]; !ok && !arrow.IsInteger(t.ID()) {
			err = fmt.Errorf("type %s is not supported", t)
		}
	}
	return out, err
}

// appendValue appends a[i] as JSON. It stops early once out is longer than maxRecordBytes.
func appendValue(out []byte, a arrow.Array, i int) []byte {
	if a.DataType().ID() == arrow.NULL || a.IsNull(i) {
		return append(out, "null"...)
	}
	switch a := a.(type) {
	case *array.Struct:
		t := a.DataType().(*arrow.StructType)
		return appendItems(out, "{}", 0, int64(a.NumField()), func(out []byte, k int) []byte {
			return appendValue(append(decode.AppendQuoted(out, []byte(t.Field(k).Name)), ':'), a.Field(k), i)
		})
	case *array.Map:
		from, to := a.ValueOffsets(i)
		return appendItems(out, "{}", from, to, func(out []byte, k int) []byte {
			return appendValue(append(appendValue(out, a.Keys(), k), ':'), a.Items(), k)
		})
	case array.ListLike:
		from, to := a.ValueOffsets(i)
		return appendItems(out, "[]", from, to, func(out []byte, k int) []byte { return appendValue(out, a.ListValues(), k) })
	}
	return appendScalar(out, a, i)
}

func appendItems(out []byte, brackets string, from, to int64, appendItem func([]byte, int) []byte) []byte {
	out = append(out, brackets[0])
	for k := from; k < to && len(out) <= maxRecordBytes; k++ {
		if k > from {
			out = append(out, ',')
		}
		out = appendItem(out, int(k))
	}
	return append(out, brackets[1])
}

func appendScalar(out []byte, a arrow.Array, i int) []byte {
	if typ, x, ok := storedTime(a, i); ok {
		if out, ok := decode.AppendExtremeTime(out, typ, x); ok {
			return out
		}
	}
	const date, timeOfDay = `"2006-01-02"`, `"15:04:05.999999999"`
	switch a := a.(type) {
	case interface{ Value(int) string }:
		return decode.AppendQuoted(out, []byte(a.Value(i)))
	case interface{ Value(int) []byte }:
		return append(hex.AppendEncode(append(out, `"\\x`...), a.Value(i)), '"')
	case *array.Float32:
		return appendFloat(out, float64(a.Value(i)), 32)
	case *array.Float64:
		return appendFloat(out, a.Value(i), 64)
	case *array.Decimal128:
		return appendDecimal(out, a.Value(i).BigInt(), int64(a.DataType().(*arrow.Decimal128Type).Scale))
	case *array.Date32:
		return a.Value(i).ToTime().AppendFormat(out, date)
	case *array.Date64:
		return a.Value(i).ToTime().AppendFormat(out, date)
	case *array.Time32:
		return a.Value(i).ToTime(a.DataType().(*arrow.Time32Type).Unit).AppendFormat(out, timeOfDay)
	case *array.Time64:
		return a.Value(i).ToTime(a.DataType().(*arrow.Time64Type).Unit).AppendFormat(out, timeOfDay)
	case *array.Timestamp:
		return append(a.Value(i).ToTime(a.DataType().(*arrow.TimestampType).Unit).AppendFormat(append(out, '"'), time.RFC3339Nano), '"')
	}
	return append(out, a.ValueStr(i)...) // an integer or a boolean
}

// storedTime returns a[i] if it is a date or time in the unit that tables store and exports use.
func storedTime(a arrow.Array, i int) (_ schema.Type, x int64, ok bool) {
	switch a := a.(type) {
	case *array.Date32:
		return schema.Date, int64(a.Value(i)), true
	case *array.Time64:
		return schema.Time, int64(a.Value(i)), a.DataType().(*arrow.Time64Type).Unit == arrow.Microsecond
	case *array.Timestamp:
		return schema.Timestamp, int64(a.Value(i)), a.DataType().(*arrow.TimestampType).Unit == arrow.Microsecond
	}
	return schema.Type{}, 0, false
}

func appendFloat(out []byte, f float64, bits int) []byte {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return fmt.Appendf(out, `"%v"`, f)
	}
	return strconv.AppendFloat(out, f, 'g', -1, bits)
}

func appendDecimal(out []byte, coefficient *big.Int, scale int64) []byte {
	if scale < 0 || scale > 38 {
		return fmt.Appendf(out, "%de%d", coefficient, -scale)
	}
	unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(scale), nil)
	return append(out, new(big.Rat).SetFrac(coefficient, unit).FloatString(int(scale))...)
}
