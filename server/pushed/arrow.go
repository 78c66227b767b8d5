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
	rows, buffers := arrowRows{ctx: b.ctx, body: body}, resource.Reservation{Account: b.held.Account}
	defer func() { buffers.Account.Release(buffers.Held()) }()
	for {
		var records []ingest.Record
		var err error
		canceled := arrowSlots.Run(b.ctx, buffers.Account.User(), func() {
			before := rows.produced
			if records, err = rows.nextRecords(); err == nil {
				err = buffers.Set(int64(cap(rows.json.Buf) + rows.produced - before))
			}
		})
		if err = cmp.Or(canceled, context.Cause(b.ctx), err); err != nil || len(records) == 0 {
			return err
		}
		for _, record := range records {
			b.position++
			record.Timestamp = b.arrival
			if err := b.addRecord(record, b.position); err != nil {
				return err
			}
		}
	}
}

// arrowSlots bounds the time and the memory of conversions to JSON, whose size is known only afterwards.
var arrowSlots resource.UserSlots

// nextRecords returns the next few rows, or none at the end.
func (r *arrowRows) nextRecords() (records []ingest.Record, _ error) {
	const maxRecords = 256
	limit := min(maxArrowText, maxArrowExpansion*len(r.body))
	for end := r.produced + batchBytes; r.produced < end && len(records) < maxRecords; {
		text, err := r.next()
		if errors.Is(err, batchcodec.ErrMalformed) {
			return nil, invalidBody("the Arrow IPC stream is corrupt or uses an unsupported feature (dictionaries, unions, "+
				"view types or buffer compression): %w", err)
		} else if err != nil {
			return nil, invalidBody("invalid Arrow IPC stream: %w", err)
		}
		if text == nil {
			break
		}
		if r.produced += len(text); r.produced > limit {
			return nil, invalidBody("the Arrow IPC stream exceeds the limit of %d bytes when decoded; split it into smaller requests", limit)
		}
		records = append(records, ingest.Record{Value: bytes.Clone(text), RejectReason: r.invalid, File: &r.types})
	}
	return records, nil
}

// arrowRowType returns the type of a stream's rows, or nil if addArrow will reject its schema.
func arrowRowType(body []byte) *ingest.ValueType {
	rows := arrowRows{body: body}
	_ = rows.open() // addArrow reports the error
	return rows.types.Row
}

// arrowRows iterates over the rows of an untrusted stream.
type arrowRows struct {
	ctx      context.Context
	produced int // bytes of JSON so far
	body     []byte
	reader   *ipc.Reader
	types    ingest.FileInfo
	batch    *array.Struct
	row      int
	json     decode.JSONWriter
	invalid  string // why the current row must be rejected, or ""
}

// recoverMalformed turns a panic into an error, because the Arrow library does not validate offsets and lengths.
func recoverMalformed(err *error) {
	if recover() != nil {
		*err = batchcodec.ErrMalformed
	}
}

// open reads the schema.
func (r *arrowRows) open() (err error) {
	defer recoverMalformed(&err)
	if r.reader, err = batchcodec.NewReader(r.body); err == nil {
		r.types.Row, err = valueType(arrow.StructOf(r.reader.Schema().Fields()...))
	}
	return err
}

// next returns the next row as JSON, which is valid until the next call, or nil at the end.
func (r *arrowRows) next() (_ []byte, err error) {
	defer recoverMalformed(&err)
	if r.reader == nil {
		if err := r.open(); err != nil {
			return nil, err
		}
	}
	for r.batch == nil || r.row >= r.batch.Len() {
		if r.ctx.Err() != nil || !r.reader.Next() {
			return nil, cmp.Or(r.ctx.Err(), r.reader.Err())
		}
		r.batch, r.row = array.RecordToStructArray(r.reader.Record()), 0
	}
	r.json, r.invalid = decode.JSONWriter{Buf: r.json.Buf[:0], Typed: true}, ""
	r.writeValue(r.batch, r.row, arrow.Metadata{})
	if r.row++; len(r.json.Buf) > maxRecordBytes {
		return nil, fmt.Errorf("a row is larger than %d bytes", maxRecordBytes)
	}
	return r.json.Buf, r.ctx.Err()
}

// scalarTypes lists the types that putScalar supports, other than integers.
var scalarTypes = []arrow.Type{
	arrow.NULL, arrow.BOOL, arrow.DECIMAL128, arrow.FLOAT32, arrow.FLOAT64, arrow.STRING, arrow.LARGE_STRING,
	arrow.BINARY, arrow.LARGE_BINARY, arrow.FIXED_SIZE_BINARY, arrow.DATE32, arrow.DATE64, arrow.TIMESTAMP, arrow.TIME32, arrow.TIME64,
}

// valueType describes an Arrow type to the decoder. It fails if writeValue does not support the type.
func valueType(t arrow.DataType) (_ *ingest.ValueType, err error) {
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
// than maxRecordBytes, or the request is canceled.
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
		r.invalid = cmp.Or(r.invalid, putScalar(w, a, i, meta))
	}
}

func (r *arrowRows) writeItems(brackets string, from, to int64, writeItem func(int)) {
	w := &r.json
	w.Buf = append(w.Buf, brackets[0])
	for k := from; k < to && len(w.Buf) <= maxRecordBytes && r.ctx.Err() == nil; k++ {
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
