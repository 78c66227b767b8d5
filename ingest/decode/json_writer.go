package decode

import (
	"bytes"
	"encoding/hex"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/alluviumdb/alluvium/ingest/decode/jsonscan"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/timetext"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// Typed JSON carries values from other formats to the JSON decoder, which implements paths, unnesting and
// unknown fields for all of them. A tag precedes each string or number whose type JSON cannot express, so
// a column converts the value exactly as if its format had passed it to a Filler. A tag is a control
// character, which JSON allows nowhere. Removing the tags leaves JSON with PostgreSQL's text for each type.
const (
	tagCell     = iota + 1 // a CSV field
	tagDocument            // a string that contains JSON
	tagBinary
	tagUUID
	tagDate
	tagTime
	tagInstant
	tagFloat32
	tagOutOfRange = '\v' // the ticks of a time or timestamp that no time column can hold
	// firstConnectTag + i marks a value of the logical type connectNames[i].
	firstConnectTag = '\r' + 1
)

// JSONWriter implements Scalars by appending JSON values to Buf. The caller appends the punctuation.
//
// Unless Typed is set, it writes the form that JSON columns store, which is the same for every format: a
// timestamp is a number of milliseconds since 1970, bytes are hexadecimal digits, and dates, times, NaN
// and the infinities are strings.
type JSONWriter struct {
	Buf   []byte
	Typed bool // write typed JSON
}

// tagged returns Buf, followed by tag if the writer is typed.
func (w *JSONWriter) tagged(tag byte) []byte {
	if w.Typed {
		return append(w.Buf, tag)
	}
	return w.Buf
}

func (w *JSONWriter) put(buf []byte) string {
	w.Buf = buf
	return ""
}

// Bool implements Scalars.
func (w *JSONWriter) Bool(v bool) string { return w.put(strconv.AppendBool(w.Buf, v)) }

// Int implements Scalars.
func (w *JSONWriter) Int(v int64) string { return w.put(strconv.AppendInt(w.Buf, v, 10)) }

// Float implements Scalars.
func (w *JSONWriter) Float(v float64, bits int) string {
	if bits == 32 {
		w.Buf = w.tagged(tagFloat32)
	}
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return w.Text(appendFloat(nil, v, bits))
	}
	return w.put(appendFloat(w.Buf, v, bits))
}

// Decimal implements Scalars.
func (w *JSONWriter) Decimal(d column.Decimal) string { return w.put(append(w.Buf, d.String()...)) }

// Number implements Scalars.
func (w *JSONWriter) Number(b []byte) string { return w.put(append(w.Buf, b...)) }

// Text implements Scalars.
func (w *JSONWriter) Text(s []byte) string { return w.put(AppendQuoted(w.Buf, s)) }

// Untyped implements Scalars.
func (w *JSONWriter) Untyped(s []byte) string { return w.put(AppendQuoted(w.tagged(tagDocument), s)) }

// Cell appends a CSV field, which must be valid UTF-8.
func (w *JSONWriter) Cell(s []byte) { w.Buf = AppendQuoted(w.tagged(tagCell), s) }

// Binary implements Scalars.
func (w *JSONWriter) Binary(b []byte) string {
	if w.Buf = append(w.tagged(tagBinary), '"'); w.Typed {
		w.Buf = append(w.Buf, hexPrefix...)
	}
	return w.put(append(hex.AppendEncode(w.Buf, b), '"'))
}

// hexPrefix is PostgreSQL's \x within a JSON string.
const hexPrefix = `\\x`

// UUID implements Scalars.
func (w *JSONWriter) UUID(b []byte) string {
	return w.put(strconv.AppendQuote(w.tagged(tagUUID), uuid.UUID(b).String()))
}

// Date implements Scalars.
func (w *JSONWriter) Date(days int32) string {
	if !isISODay(int64(days)) {
		return w.putAsPostgres(tagDate, schema.Date, int64(days))
	}
	return w.putTime(tagDate, int64(days)*pgtime.MicrosPerDay, time.DateOnly)
}

// TimeOfDay implements Scalars.
func (w *JSONWriter) TimeOfDay(micros int64) string {
	return w.putAsPostgres(tagTime, schema.Time, micros)
}

// Instant implements Scalars.
func (w *JSONWriter) Instant(micros int64) string {
	switch {
	case w.Typed && isISODay(pgtime.FloorDiv(micros, pgtime.MicrosPerDay)):
		return w.putTime(tagInstant, micros, time.RFC3339Nano)
	case w.Typed, micros == math.MaxInt64, micros == math.MinInt64: // the infinities
		return w.putAsPostgres(tagInstant, schema.Timestamp, micros)
	case micros%1000 == 0:
		return w.Int(micros / 1000)
	}
	return w.Decimal(column.DecimalFromInt64(micros, 3))
}

// isISODay reports whether a day since 1970 is in the years 1 to 9999, which Go formats as PostgreSQL reads them.
func isISODay(day int64) bool { return -719_162 <= day && day <= 2_932_896 }

func (w *JSONWriter) putTime(tag byte, micros int64, layout string) string {
	return w.put(append(time.UnixMicro(micros).UTC().AppendFormat(append(w.tagged(tag), '"'), layout), '"'))
}

func (w *JSONWriter) putAsPostgres(tag byte, typ schema.Type, x int64) string {
	return w.put(strconv.AppendQuote(w.tagged(tag), textio.FormatValue(nil, column.IntValue(typ, x))))
}

// tagged reads the tagged value at b[i] into t, with the Filler method for its type.
func (d *jsonDecoder) tagged(b []byte, i int, t *target) int {
	end := d.Skip(b, i, 0)
	if end < 0 {
		return -1
	}
	f := &d.typed
	f.t, f.e = t, t
	return d.converted(t, end, d.fillTagged(f, b[i], b[i+1:end]))
}

// fillTagged appends value, a valid JSON string or number. It takes a value that does not match its tag as text.
func (d *jsonDecoder) fillTagged(f *Filler, tag byte, value []byte) string {
	s := bytes.Trim(value, `"`)
	if bytes.IndexByte(s, '\\') >= 0 {
		s, _ = d.unquote(value, 0)
	}
	switch tag {
	case tagCell, tagDocument:
		return f.Untyped(s)
	case tagBinary:
		if v := d.parseTyped(s, schema.Bytea); v != nil {
			return f.Binary(v.Bytes(0))
		}
	case tagUUID:
		if v := d.parseTyped(s, schema.UUID); v != nil {
			return f.UUID(v.Bytes(0))
		}
	case tagDate:
		if v := d.parseTyped(s, schema.Date); v != nil {
			return f.Date(v.Int32s[0])
		}
	case tagTime:
		if v := d.parseTyped(s, schema.Time); v != nil {
			return f.TimeOfDay(v.Int64s[0])
		}
	case tagInstant:
		if micros, ok := d.parseInstant(s); ok {
			return f.Instant(micros)
		}
	case tagFloat32:
		if v, err := strconv.ParseFloat(string(s), 32); err == nil {
			return f.Float(v, 32)
		}
	case tagOutOfRange:
		if f.e.op == opJSON {
			return f.Number(value)
		}
		return "the time or timestamp is out of range"
	default:
		if k := int(tag - firstConnectTag); k < len(connectNames) {
			return (&connectType{Name: connectNames[k]}).fillScalar(f, value)
		}
	}
	return f.Text(s)
}

// parseTyped returns s as one value of type typ, which is valid until the next call, or nil if s is invalid.
func (d *jsonDecoder) parseTyped(s []byte, typ schema.Type) *column.Vector {
	d.typedValue.Reset(typ)
	if t := (target{typ: typ, vec: &d.typedValue}); t.parse(s) != "" {
		return nil
	}
	return &d.typedValue
}

// parseInstant parses the text of a timestamp in typed JSON, which is nearly always in ISO 8601.
func (d *jsonDecoder) parseInstant(s []byte) (micros int64, ok bool) {
	if micros, ok = timetext.ParseTimestamp(s, nil); ok {
		return micros, true
	}
	if v := d.parseTyped(s, schema.TimestampTZ); v != nil {
		return v.Int64s[0], true
	}
	return 0, false
}

// untag converts valid typed JSON to the form that JSON columns store. The result is valid until the next call.
func (d *jsonDecoder) untag(b []byte) []byte {
	w := JSONWriter{Buf: d.untagged[:0]}
	for i := slices.IndexFunc(b, jsonscan.IsTag); i >= 0; i = slices.IndexFunc(b, jsonscan.IsTag) {
		end := d.Skip(b, i, 0)
		value := b[i+1 : end]
		if w.Buf = append(w.Buf, b[:i]...); b[i] == tagBinary {
			value = bytes.Replace(value, []byte(hexPrefix), nil, 1)
		} else if b[i] == tagInstant {
			if micros, ok := d.parseInstant(bytes.Trim(value, `"`)); ok {
				w.Instant(micros)
				value = nil
			}
		}
		w.Buf, b = append(w.Buf, value...), b[end:]
	}
	d.untagged = append(w.Buf, b...)
	return d.untagged
}
