package pushed

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/ipc"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/batchcodec"
)

// Null arrays and overlapping offsets let a small stream declare any amount of data. These limits
// bound the JSON form of a stream, in total and as a multiple of the stream's size.
const maxArrowText, maxArrowExpansion = 1 << 30, 1024

// addArrow adds each row of an Arrow IPC stream as a record in typed JSON, as the S3
// source does for Parquet. Paths, unnesting and unknown fields therefore work as in other formats.
func (b *batcher) addArrow(body []byte) error {
	rows := arrowRows{body: body, held: resource.Reservation{Account: b.held.Account}}
	defer func() { _ = rows.held.Set(0) }() // releasing cannot fail
	limit := min(maxArrowText, maxArrowExpansion*len(body))
	budget := limit
	for line := int32(1); ; line++ {
		text, err := rows.next(b.ctx)
		if rows.refused != nil {
			return rows.refused
		}
		if errors.Is(err, batchcodec.ErrMalformed) {
			return invalidBody("the Arrow IPC stream is corrupt or uses an unsupported feature (dictionaries, unions, "+
				"view types or buffer compression): %w", err)
		} else if err != nil {
			return invalidBody("invalid Arrow IPC stream: %w", err)
		}
		if text == nil {
			return nil
		}
		if budget -= rows.size(); budget < 0 {
			return invalidBody("the Arrow IPC stream exceeds the limit of %d bytes when decoded; split it into smaller requests", limit)
		}
		record := ingest.Record{Value: bytes.Clone(text), RejectReason: rows.invalid, Timestamp: b.arrival, File: &rows.types}
		if err := b.addRecord(record, line); err != nil {
			return err
		}
	}
}

// arrowRowType returns the type of a stream's rows, or nil if addArrow will reject its schema.
func arrowRowType(body []byte) *ingest.ValueType {
	rows := arrowRows{body: body}
	_ = rows.open()
	return rows.types.Row
}

// arrowRows iterates over the rows of an untrusted stream.
type arrowRows struct {
	body    []byte
	reader  *ipc.Reader
	types   ingest.FileInfo
	batch   *array.Struct
	row     int
	json    decode.JSONWriter
	invalid string // why the current row must be rejected, or ""
	// omitted is the length of the current row's values that are not in json, because they are invalid or too long.
	omitted    int
	batchBytes int64                // the buffers of batch
	held       resource.Reservation // for json and batch
	refused    error                // why held could not grow, or the request was canceled
}

// size returns the bytes of the current row so far.
func (r *arrowRows) size() int { return len(r.json.Buf) + r.omitted }

// reserve reports whether the row is within its limits and has the memory for n more bytes.
func (r *arrowRows) reserve(n int) bool {
	// The old and the new array coexist while the buffer grows.
	if need := 2 * int64(len(r.json.Buf)+n); r.batchBytes+need > r.held.Held() && r.refused == nil {
		r.refused = r.held.Set(r.batchBytes + need + need/4)
	}
	return r.refused == nil && r.size() <= maxRecordBytes
}

// reserveBuffer is like reserve, for a buffer of the next batch.
func (r *arrowRows) reserveBuffer(n int) bool {
	r.batchBytes += int64(n)
	return r.reserve(0)
}

// recoverMalformed must be deferred, because the Arrow library does not validate offsets and lengths.
func recoverMalformed(err *error) {
	if recover() != nil {
		*err = batchcodec.ErrMalformed
	}
}

// open reads the schema.
func (r *arrowRows) open() (err error) {
	defer recoverMalformed(&err)
	if r.reader, err = batchcodec.NewReader(r.body, r.reserveBuffer); err == nil {
		r.types.Row, err = valueType(arrow.StructOf(r.reader.Schema().Fields()...))
	}
	return err
}

// next returns the next row as JSON, which is valid until the next call, or nil at the end.
func (r *arrowRows) next(ctx context.Context) (_ []byte, err error) {
	defer recoverMalformed(&err)
	if r.reader == nil {
		if err := r.open(); err != nil {
			return nil, err
		}
	}
	for r.batch == nil || r.row >= r.batch.Len() {
		if r.refused = ctx.Err(); r.refused != nil { // a stream can have any number of empty batches
			return nil, r.refused
		}
		if r.batch, r.batchBytes = nil, 0; !r.reader.Next() {
			return nil, r.reader.Err()
		}
		r.batch, r.row = array.RecordToStructArray(r.reader.Record()), 0
	}
	r.json, r.invalid, r.omitted = decode.JSONWriter{Buf: r.json.Buf[:0], Typed: true}, "", 0
	r.writeValue(r.batch, r.row, arrow.Metadata{})
	if r.row++; r.size() > maxRecordBytes {
		return nil, fmt.Errorf("a row is larger than %d bytes", maxRecordBytes)
	}
	return r.json.Buf, nil
}

// scalarTypes lists the types that putScalar supports, other than integers.
var scalarTypes = []arrow.Type{
	arrow.NULL, arrow.BOOL, arrow.DECIMAL128, arrow.FLOAT32, arrow.FLOAT64, arrow.STRING, arrow.LARGE_STRING,
	arrow.BINARY, arrow.LARGE_BINARY, arrow.FIXED_SIZE_BINARY, arrow.DATE32, arrow.DATE64, arrow.TIMESTAMP, arrow.TIME32, arrow.TIME64,
}

// maxFieldMetadata limits the metadata entries of a field, which putScalar searches for each value.
const maxFieldMetadata = 64

// valueType describes an Arrow type to the decoder. It fails if writeValue does not support the type.
func valueType(t arrow.DataType) (_ *ingest.ValueType, err error) {
	tooMany := func(f arrow.Field) bool { return f.Metadata.Len() > maxFieldMetadata }
	if nested, ok := t.(arrow.NestedType); ok && slices.ContainsFunc(nested.Fields(), tooMany) {
		return nil, fmt.Errorf("a field has more than %d metadata entries", maxFieldMetadata)
	}
	out := &ingest.ValueType{}
	switch t := t.(type) {
	case *arrow.StructType:
		for _, f := range t.Fields() {
			field, err := valueType(f.Type)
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
		out.Elem, err = valueType(t.Elem())
	default:
		if !slices.Contains(scalarTypes, t.ID()) && !arrow.IsInteger(t.ID()) {
			err = fmt.Errorf("type %s is not supported", t)
		}
	}
	return out, err
}

// writeValue appends a[i] to r.json. meta belongs to the field of a. It stops early once the row is longer
// than maxRecordBytes.
func (r *arrowRows) writeValue(a arrow.Array, i int, meta arrow.Metadata) {
	w := &r.json
	if a.DataType().ID() == arrow.NULL || a.IsNull(i) {
		w.Buf = append(w.Buf, "null"...)
		return
	}
	switch a := a.(type) {
	case *array.Struct:
		t := a.DataType().(*arrow.StructType)
		r.writeItems("{}", 0, int64(a.NumField()), func(k int) {
			w.Buf = append(decode.AppendQuoted(w.Buf, []byte(t.Field(k).Name)), ':')
			r.writeValue(a.Field(k), i, t.Field(k).Metadata)
		})
	case *array.Map:
		from, to := a.ValueOffsets(i)
		r.writeItems("{}", from, to, func(k int) {
			r.writeValue(a.Keys(), k, arrow.Metadata{})
			w.Buf = append(w.Buf, ':')
			r.writeValue(a.Items(), k, arrow.Metadata{})
		})
	case array.ListLike:
		from, to := a.ValueOffsets(i)
		elem := a.DataType().(arrow.ListLikeType).ElemField()
		r.writeItems("[]", from, to, func(k int) { r.writeValue(a.ListValues(), k, elem.Metadata) })
	default:
		if length, encoded := valueLength(a, i); length > maxRecordBytes || !r.reserve(encoded) {
			r.omitted += length
		} else if why := putScalar(w, a, i, meta); why != "" {
			r.invalid, r.omitted = cmp.Or(r.invalid, why), r.omitted+length
		}
	}
}

// valueLength returns the length of a[i] and about that of its JSON, or zeros if the type has a fixed size.
func valueLength(a arrow.Array, i int) (length, encoded int) {
	switch a := a.(type) {
	case interface{ Value(int) string }:
		s := a.Value(i)
		for k := range len(s) {
			if s[k] < ' ' {
				encoded += len("u0000")
			}
		}
		return len(s), len(s) + encoded
	case interface{ Value(int) []byte }:
		return len(a.Value(i)), 2 * len(a.Value(i))
	}
	return 0, 0
}

func (r *arrowRows) writeItems(brackets string, from, to int64, writeItem func(int)) {
	w := &r.json
	w.Buf = append(w.Buf, brackets[0])
	for k := from; k < to && r.reserve(0); k++ {
		w.Buf = decode.AppendComma(w.Buf, k > from)
		writeItem(int(k))
	}
	w.Buf = append(w.Buf, brackets[1])
}

// putScalar appends a[i], and returns a rejection reason or "".
func putScalar(to decode.Scalars, a arrow.Array, i int, meta arrow.Metadata) string {
	tick := func() int64 { return int64(a.DataType().(arrow.TemporalWithUnit).TimeUnit().Multiplier()) }
	switch a := a.(type) {
	case interface{ Value(int) string }:
		s := []byte(a.Value(i))
		if !utf8.Valid(s) {
			return "text is not valid UTF-8"
		}
		if name, _ := meta.GetValue("ARROW:extension:name"); name == "arrow.json" {
			return to.Untyped(s)
		}
		return to.Text(s)
	case interface{ Value(int) []byte }:
		return to.Binary(a.Value(i))
	case *array.Float32:
		return to.Float(float64(a.Value(i)), 32)
	case *array.Float64:
		return to.Float(a.Value(i), 64)
	case *array.Decimal128:
		x, scale := a.Value(i), int64(a.DataType().(*arrow.Decimal128Type).Scale)
		if scale < 0 || scale > schema.MaxPrecision {
			return to.Number(fmt.Appendf(nil, "%de%d", x.BigInt(), -scale))
		}
		return to.Decimal(column.Decimal{Coef: column.Int128{Hi: x.HighBits(), Lo: x.LowBits()}, Scale: uint8(scale)})
	case *array.Date32:
		return to.Date(int32(a.Value(i)))
	case *array.Date64:
		return decode.PutDate(to, a.Value(i).ToTime().Unix()/86400)
	case *array.Time32:
		return decode.PutTimeOfDay(to, int64(a.Value(i)), tick())
	case *array.Time64:
		return decode.PutTimeOfDay(to, int64(a.Value(i)), tick())
	case *array.Timestamp:
		return decode.PutInstant(to, int64(a.Value(i)), tick())
	case *array.Boolean:
		return to.Bool(a.Value(i))
	}
	return to.Number([]byte(a.ValueStr(i))) // an integer
}
