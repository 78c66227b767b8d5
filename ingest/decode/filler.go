package decode

import (
	"fmt"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/alluviumdb/alluvium/ingest/decode/jsonscan"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// Filler builds one column from CSV, Parquet, Avro or Protobuf values, using the JSON decoder's
// coercion rules. It implements Scalars, and its other value methods return a rejection reason too.
//
// For a multi-value field, call BeginList, append the elements, and call EndList. A value outside a
// list becomes a one-element list, except that text is an array literal (see Options.PostgresInput).
// A Filler is not safe for concurrent use.
type Filler struct {
	t      *target // builds the field's column
	e      *target // appends single values: t itself, or t.elem if the column is a list
	inList bool
	buf    []byte
	growth growth // of the current list, if there is no decoder
}

// NewFiller returns a Filler for f, or an error if its type is unsupported. It ignores FromArrival
// because files have no arrival time.
func NewFiller(f *schema.Field, opt Options) (*Filler, error) {
	field := *f
	field.FromArrival = false
	t, err := newTarget(&field, opt)
	if err != nil {
		return nil, fmt.Errorf("field %q: %w", f.Name, err)
	}
	if t.elem != nil {
		t.elem.growth = &t.filler.growth
	}
	return t.filler, nil
}

// Tolerate applies Options.Lenient to the result of a value method. If the rejected value may be
// treated as missing, it appends NULL or the default and returns "". Otherwise it returns reason.
func (f *Filler) Tolerate(reason string) string {
	if reason != "" && f.t.tolerate() {
		return ""
	}
	return reason
}

// Copy appends row i of a column that was built for the same field.
func (f *Filler) Copy(v *column.Vector, i int) { f.t.vec.AppendFrom(v, i) }

// ListCell appends the text of a whole array: a literal such as {a,b}, or elements that are separated
// by delimiter, which is 0 unless the user has declared one.
func (f *Filler) ListCell(b []byte, delimiter byte) string {
	return f.EndList(f.e.elementsFromCell(b, delimiter))
}

// takesLiteral reports whether text stands for the whole array rather than for one element.
func (f *Filler) takesLiteral() bool { return f.t != f.e && !f.inList && !f.e.pinot }

// Document appends a JSON value as the JSON decoder would. Invalid JSON is treated as a string.
func (f *Filler) Document(b []byte) string {
	d := jsonDecoder{Scanner: jsonscan.Scanner{MaxDepth: f.e.maxDepth}}
	i := jsontext.SkipSpace(b, 0)
	if !d.Valid(b) {
		return f.Text(b)
	}
	if !f.List() || f.inList {
		d.scalar(b, i, f.e, 0)
		return d.ErrMsg
	}
	if d.list(b, i, f.t, 0) < 0 {
		f.Truncate(f.Len())
	}
	f.growth.beginRecord()
	return d.ErrMsg
}

// Reset begins a new column, keeping the memory.
func (f *Filler) Reset() { f.t.reset() }

// Finish returns the column, valid until the next Reset.
func (f *Filler) Finish() *column.Vector {
	NormalizeNulls(f.t.vec)
	return f.t.vec
}

// Len returns the number of values so far.
func (f *Filler) Len() int { return f.t.vec.N }

// Bytes estimates the memory used by the values appended so far.
func (f *Filler) Bytes() int { return VectorBytes(f.e.vec) }

// Truncate drops the values from row n on.
func (f *Filler) Truncate(n int) { truncate(f.t.vec, n) }

// BeginList begins a list of a multi-value field.
func (f *Filler) BeginList() { f.inList = true }

// EndList completes the current list, or discards it if there is a reason to reject an element. It returns reason.
func (f *Filler) EndList(reason string) string {
	f.inList = false
	f.growth.beginRecord()
	if v := f.t.vec; reason == "" {
		v.Offsets = append(v.Offsets, uint32(v.Elems.N))
		v.N++
	} else {
		truncate(v, v.N)
	}
	return reason
}

// PutList appends a list of n elements, which put appends one by one.
func (f *Filler) PutList(n int, put func(i int) (reason string)) (reason string) {
	f.BeginList()
	for i := 0; i < n && reason == ""; i++ {
		reason = put(i)
	}
	return f.EndList(reason)
}

// done completes a value, wrapping it in a one-element list if necessary.
func (f *Filler) done(reason string) string {
	if f.t != f.e && !f.inList {
		return f.EndList(reason)
	}
	return reason
}

// AcceptsBinary reports whether the field accepts raw bytes.
func (f *Filler) AcceptsBinary() bool { return f.e.op == opBytes || f.e.op == opUUID }

// List reports whether the field is multi-valued.
func (f *Filler) List() bool { return f.t != f.e }

// Null appends what an explicit null becomes. It returns a reason if the field requires a value.
func (f *Filler) Null() string {
	if f.inList {
		f.e.vec.AppendNull()
		return ""
	}
	return f.t.replace(&f.t.null)
}

// AppendNull appends NULL even if the field has a default or requires a value.
func (f *Filler) AppendNull() { f.t.vec.AppendNull() }

// Omitted is like Null for a field that the input does not have, which can get the column's DEFAULT.
func (f *Filler) Omitted() string { return f.t.replace(&f.t.omitted) }

// Text appends a value whose source type is string.
func (f *Filler) Text(s []byte) string {
	switch {
	case f.takesLiteral():
		return f.ListCell(s, 0)
	case f.e.op == opJSON:
		f.buf = AppendQuoted(f.buf[:0], s)
		return f.done(f.e.fromText(s, f.buf))
	}
	return f.done(f.e.fromText(s, s))
}

// Untyped appends a value from a format that has only text, such as CSV. A JSON field takes it as a
// document. Other fields convert the value as Text does.
func (f *Filler) Untyped(s []byte) string {
	if f.takesLiteral() {
		return f.ListCell(s, 0)
	}
	return f.done(f.e.fromCell(s))
}

// AppendQuoted appends s as a JSON string, replacing invalid UTF-8.
func AppendQuoted(dst, s []byte) []byte {
	const hex = "0123456789abcdef"
	dst = append(dst, '"')
	for len(s) > 0 {
		r, n := utf8.DecodeRune(s)
		switch {
		case r == utf8.RuneError && n == 1:
			dst = append(dst, `\ufffd`...)
		case r == '"' || r == '\\':
			dst = append(dst, '\\', byte(r))
		case r < ' ':
			dst = append(dst, '\\', 'u', '0', '0', hex[r>>4], hex[r&15])
		default:
			dst = append(dst, s[:n]...)
		}
		s = s[n:]
	}
	return append(dst, '"')
}

// maxMillis is the largest millisecond count whose microseconds fit in an int64.
const maxMillis = math.MaxInt64 / 1000

// Int appends an integer.
func (f *Filler) Int(v int64) string {
	if f.e.op == opInt && f.e.putInt(v) {
		return f.done("")
	}
	if t := f.e; t.op == opInstant && t.time.nanos == 1e6 && t.time.kind != schema.FormatSimpleDate && t.isPlausible(v) {
		t.putInt64(v * 1000)
		return f.done("")
	}
	f.buf = strconv.AppendInt(f.buf[:0], v, 10)
	return f.done(f.e.fromNumber(f.buf))
}

// Number appends a number given as text.
func (f *Filler) Number(b []byte) string { return f.done(f.e.fromNumber(b)) }

// Float appends a floating-point number; bits is 32 or 64.
func (f *Filler) Float(v float64, bits int) string {
	if f.e.op == opFloat64 {
		f.e.putFloat64(v)
		return f.done("")
	}
	if f.e.op == opFloat32 && bits == 32 {
		f.e.putFloat32(float32(v))
		return f.done("")
	}
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return f.Text(appendFloat(nil, v, bits))
	}
	f.buf = appendFloat(f.buf[:0], v, bits)
	return f.done(f.e.fromNumber(f.buf))
}

// appendFloat formats a number as JavaScript does: 1000000 does not become 1e+06.
func appendFloat(dst []byte, v float64, bits int) []byte {
	if a := math.Abs(v); a == 0 || a >= 1e-6 && a < 1e21 {
		return strconv.AppendFloat(dst, v, 'f', -1, bits)
	}
	return strconv.AppendFloat(dst, v, 'g', -1, bits)
}

// Decimal appends a number with a scale.
func (f *Filler) Decimal(d column.Decimal) string {
	f.buf = append(f.buf[:0], d.String()...)
	return f.done(f.e.fromNumber(f.buf))
}

// Bool appends a boolean.
func (f *Filler) Bool(v bool) string { return f.done(f.e.fromBool(strconv.FormatBool(v))) }

// Binary appends raw bytes to a BYTES field, or 16 bytes to a UUID field. Otherwise it behaves like
// Text.
func (f *Filler) Binary(b []byte) string {
	switch {
	case f.e.op == opBytes, f.e.op == opUUID && len(b) == 16:
		f.e.vec.AppendBytes(b)
		return f.done("")
	case !utf8.Valid(b):
		return "cannot convert a bytes value to text: it is not valid UTF-8"
	}
	return f.Text(b)
}

// UUID appends a UUID of 16 bytes. Fields that do not accept bytes get its standard text.
func (f *Filler) UUID(b []byte) string {
	if f.AcceptsBinary() {
		return f.Binary(b)
	}
	return f.Text([]byte(uuid.UUID(b).String()))
}

// Instant appends a timestamp in Unix microseconds. Integer fields store ticks of their EPOCH
// format (milliseconds by default), DOUBLE fields milliseconds, and text fields the formatted
// timestamp.
func (f *Filler) Instant(micros int64) string {
	t := f.e
	switch {
	case t.op == opInstant && !ValidInstant(micros):
		return "the timestamp is out of range"
	case t.op == opInstant:
		t.putInt64(micros)
		return f.done("")
	case t.op == opDate && t.putDays(micros):
		return f.done("")
	case t.op == opText:
		if !isISODay(pgtime.FloorDiv(micros, pgtime.MicrosPerDay)) {
			return f.textOf(schema.Timestamp, micros)
		}
		f.buf = time.UnixMicro(micros).UTC().AppendFormat(f.buf[:0], "2006-01-02 15:04:05.999999")
		return f.done(t.putText(f.buf))
	case t.op == opJSON:
		w := JSONWriter{Buf: f.buf[:0], Typed: t.keepsTags}
		w.Instant(micros)
		f.buf = w.Buf
		return f.done(t.putJSON(w.Buf))
	case t.op == opFloat64: // ingestion transforms expect timestamps as DOUBLE milliseconds
		t.putFloat64(float64(micros) / 1000)
		return f.done("")
	case t.op == opInt && t.time != nil:
		if v := t.time.ticks(micros); t.putInt(v) {
			return f.done("")
		}
	}
	return t.cannotConvert("timestamp", time.UnixMicro(micros).UTC().AppendFormat(nil, time.RFC3339Nano))
}

// Date appends a date in days since 1970.
func (f *Filler) Date(days int32) string {
	t := f.e
	switch t.op {
	case opDate:
		if !ValidDate(days) {
			return "the date is out of range"
		}
		t.putInt32(days)
		return f.done("")
	case opText, opJSON:
		return f.textOf(schema.Date, int64(days))
	// A date as a floating-point number is ambiguous: the unit could be days or milliseconds.
	case opFloat64:
		return t.cannotConvert("date", time.Unix(int64(days)*86400, 0).UTC().AppendFormat(nil, time.DateOnly))
	}
	return PutInstant(f, int64(days), pgtime.MicrosPerDay*1000)
}

// TimeOfDay appends a time in µs since midnight, from 0 to 24 hours.
func (f *Filler) TimeOfDay(micros int64) string {
	if f.e.op == opTime {
		f.e.putInt64(micros)
		return f.done("")
	}
	return f.textOf(schema.Time, micros)
}

// textOf appends PostgreSQL's text for a date or time as a single value.
func (f *Filler) textOf(typ schema.Type, x int64) string {
	s := []byte(textio.FormatValue(nil, column.IntValue(typ, x)))
	f.buf = AppendQuoted(f.buf[:0], s)
	return f.done(f.e.fromText(s, f.buf))
}

// AppendComma appends a JSON separator to dst if needed is true.
func AppendComma(dst []byte, needed bool) []byte {
	if needed {
		return append(dst, ',')
	}
	return dst
}
