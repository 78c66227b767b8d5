package decode

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/ingest/avroschema"
)

// AvroReader reads Avro's binary encoding. Once it has found malformed input, it reads only nulls and zeros,
// so the caller checks Err after a whole record.
type AvroReader struct {
	Err error
	b   []byte
	// steps is the number of values that may still be decoded. Some Avro values occupy zero bytes,
	// so without this budget a tiny record could declare billions of them.
	steps int
	json  JSONWriter // receives the values that writeJSON converts
	// invalid describes a value that writeJSON consumed but could not convert.
	invalid string
	// growth, which may be nil, is charged for the text that a record expands to. charged is the part
	// of the current buffer that it has paid for.
	growth  *growth
	charged int
}

// baseAvroSteps is how many values any Avro record may contain. Reset allows more in proportion to
// the record's size.
const baseAvroSteps = 1 << 12

// Reset starts reading b.
func (a *AvroReader) Reset(b []byte) {
	a.b, a.steps, a.Err, a.charged = b, 16*len(b)+baseAvroSteps, nil, 0
}

func (a *AvroReader) fail(err error) { a.b, a.steps, a.Err = nil, 0, cmp.Or(a.Err, err) }

// begin charges the next value to the budget and checks its depth. It returns the value's type, which is
// never a union.
func (a *AvroReader) begin(t *avroschema.Type, depth int) *avroschema.Type {
	switch a.steps--; {
	case a.steps < 0:
		a.fail(errors.New("the record declares too many values for its size in bytes"))
	case depth > avroschema.MaxDepth:
		a.fail(errors.New("a value is nested too deeply"))
	case t.Kind != avroschema.Union:
		return t
	default:
		if i := a.index(len(t.Options), "union branch"); i >= 0 {
			return a.begin(t.Options[i], depth+1)
		}
	}
	return avroNull
}

// Remaining returns the number of unread bytes.
func (a *AvroReader) Remaining() int { return len(a.b) }

// Long reads an int or a long.
func (a *AvroReader) Long() int64 {
	if b := a.b; len(b) > 0 && b[0] < 0x80 { // branch indexes, most lengths and small numbers
		a.b = b[1:]
		return int64(b[0]>>1) ^ -int64(b[0]&1)
	}
	v, n := binary.Varint(a.b)
	if n <= 0 {
		a.fail(errors.New("a value is truncated"))
		return 0
	}
	a.b = a.b[n:]
	return v
}

// LengthError reports a value that does not fit in the input.
type LengthError struct {
	Length    int64
	Remaining int
}

func (e *LengthError) Error() string {
	return fmt.Sprintf("value length %d exceeds the remaining %d bytes", e.Length, e.Remaining)
}

// Take reads n bytes. If they are missing, it returns enough zeros for any number.
func (a *AvroReader) Take(n int64) []byte {
	if n < 0 || n > int64(len(a.b)) {
		a.fail(&LengthError{Length: n, Remaining: len(a.b)})
		return make([]byte, 8)
	}
	b := a.b[:n]
	a.b = a.b[n:]
	return b
}

// Sized reads a string or bytes.
func (a *AvroReader) Sized() []byte { return a.Take(a.Long()) }

// index reads the choice among the n branches of a union or symbols of an enum. It returns -1 on error.
func (a *AvroReader) index(n int, what string) int {
	i := a.Long()
	if i < 0 || i >= int64(n) || a.Err != nil {
		a.fail(fmt.Errorf("%s index %d is out of range: the schema has %d", what, i, n))
		return -1
	}
	return int(i)
}

// Blocks calls f for each item of an array or map.
func (a *AvroReader) Blocks(f func()) {
	for n := a.Long(); n != 0; n = a.Long() {
		if n < 0 { // A negative count is followed by the block's size in bytes, which is not needed.
			a.Long()
			n = -n
		}
		if n < 0 || n > int64(len(a.b)) && n > 1<<16 {
			a.fail(fmt.Errorf("invalid array or map item count %d: only %d bytes remain", n, len(a.b)))
		}
		for ; n > 0 && a.Err == nil; n-- {
			f()
		}
	}
}

// skip discards the next value.
func (a *AvroReader) skip(t *avroschema.Type, depth int) {
	switch t = a.begin(t, depth); t.Kind {
	case avroschema.Bool:
		a.Take(1)
	case avroschema.Int, avroschema.Long, avroschema.Enum:
		a.Long()
	case avroschema.Float:
		a.Take(4)
	case avroschema.Double:
		a.Take(8)
	case avroschema.Bytes, avroschema.String, avroschema.Fixed:
		a.binary(t)
	case avroschema.Record:
		for i := range t.Fields {
			a.skip(t.Fields[i].Type, depth+1)
		}
	case avroschema.Array, avroschema.Map:
		a.Blocks(func() {
			if t.Kind == avroschema.Map {
				a.Sized()
			}
			a.skip(t.Items, depth+1)
		})
	}
}

// maxResolvedBytes limits the encoded size of a record with the defaults of a reader schema.
const maxResolvedBytes = 64 << 20

// appendWithDefaults copies the next value and inserts the fields that avroschema.Resolve has added to
// its type. Rewriting the bytes makes defaults apply at any depth, including inside JSON columns.
func (a *AvroReader) appendWithDefaults(dst []byte, t *avroschema.Type, depth int) []byte {
	if len(dst) > maxResolvedBytes {
		a.fail(errors.New("the record would exceed the limit of 64 MB with the defaults of the reader schema"))
	} else if !a.growth.chargeBuffer(&a.charged, len(dst)) {
		a.fail(errCanceled)
	}
	from := a.b
	t = a.begin(t, depth)
	dst = append(dst, from[:len(from)-len(a.b)]...) // the branch of a union
	switch t.Kind {
	case avroschema.Record:
		for i := range len(t.Fields) - t.Added {
			dst = a.appendWithDefaults(dst, t.Fields[i].Type, depth+1)
		}
		return append(dst, t.Defaults...)
	case avroschema.Array, avroschema.Map:
		a.Blocks(func() {
			dst = binary.AppendVarint(dst, 1) // each item becomes a block
			if t.Kind == avroschema.Map {
				dst = append(dst, a.Raw(avroMapKey)...)
			}
			dst = a.appendWithDefaults(dst, t.Items, depth+1)
		})
		return append(dst, 0)
	}
	return append(dst, a.Raw(t)...)
}

// Raw consumes the next value and returns its encoding.
func (a *AvroReader) Raw(t *avroschema.Type) []byte {
	b := a.b
	a.skip(t, 0)
	return b[:len(b)-len(a.b)]
}

// fill reads a value into f. A nonempty reason means that the value was consumed but could not be converted.
func (a *AvroReader) fill(t *avroschema.Type, f *Filler, depth int) (reason string) {
	switch t = a.begin(t, depth); {
	case t.Kind == avroschema.Null:
		return f.Null()
	case t.Kind == avroschema.Array && f.List() && !f.inList:
		return a.list(t, f, depth)
	case !isComposite(t):
		return a.scalar(t, f)
	}
	text, reason := a.toJSON(t, f.e.keepsTags, depth)
	if reason != "" {
		return reason
	}
	if f.e.keepsTags {
		return f.e.fromJSON(text)
	}
	return f.Untyped(text)
}

// isComposite reports whether the JSON form of t is an object or array.
func isComposite(t *avroschema.Type) bool {
	isDecimal := t.ConnectName == connectVariableDecimal && len(t.Fields) == 2 && t.Fields[0].Type.Kind == avroschema.Int &&
		t.Fields[1].Type.Kind == avroschema.Bytes
	return t.Kind == avroschema.Array || t.Kind == avroschema.Map || t.Kind == avroschema.Record && !isDecimal
}

func (a *AvroReader) list(t *avroschema.Type, f *Filler, depth int) (reason string) {
	f.BeginList()
	limit := f.Bytes() + maxTextBytes
	a.Blocks(func() {
		if f.Bytes() > limit {
			a.fail(errLongList)
		}
		if reason == "" && !f.e.addElement() {
			reason = reasonManyValues
		}
		if reason == "" {
			reason = a.fill(t.Items, f, depth+1)
		} else {
			a.skip(t.Items, depth+1)
		}
	})
	return f.EndList(reason)
}

// scalar reads a value that is neither null, a union nor composite.
func (a *AvroReader) scalar(t *avroschema.Type, f Scalars) (reason string) {
	switch t.Kind {
	case avroschema.Bool:
		return f.Bool(a.Take(1)[0] != 0)
	case avroschema.Int, avroschema.Long:
		return fillAvroInt(t, f, a.Long())
	case avroschema.Float:
		return f.Float(float64(math.Float32frombits(binary.LittleEndian.Uint32(a.Take(4)))), 32)
	case avroschema.Double:
		return f.Float(math.Float64frombits(binary.LittleEndian.Uint64(a.Take(8))), 64)
	case avroschema.Enum:
		if i := a.index(len(t.Symbols), "enum"); i >= 0 {
			if !a.growth.charge(len(t.Symbols[i])) {
				return reasonCanceled
			}
			return f.Text([]byte(t.Symbols[i]))
		}
		return a.Err.Error()
	case avroschema.String:
		b := a.Sized()
		if !utf8.Valid(b) {
			return "text is not valid UTF-8"
		}
		if filler, ok := f.(*Filler); ok && t.ConnectName != "" {
			return fillConnectString(filler, t.ConnectName, b)
		}
		return f.Text(b)
	case avroschema.Record: // connectVariableDecimal
		scale := a.Long()
		return PutDecimal(f, a.Sized(), scale)
	}
	return fillAvroBytes(t, f, a.binary(t))
}

func (a *AvroReader) binary(t *avroschema.Type) []byte {
	if t.Kind == avroschema.Fixed {
		return a.Take(int64(t.Size))
	}
	return a.Sized()
}

func fillAvroInt(t *avroschema.Type, f Scalars, v int64) string {
	if filler, ok := f.(*Filler); ok && t.ConnectName != "" {
		if reason, ok := fillConnectInt(filler, t.ConnectName, v); ok {
			return reason
		}
	}
	switch t.Logical {
	case "date":
		return PutDate(f, v)
	case "time-millis":
		return PutTimeOfDay(f, v, 1e6)
	case "time-micros":
		return PutTimeOfDay(f, v, 1e3)
	case "timestamp-millis", "local-timestamp-millis":
		return PutInstant(f, v, 1e6)
	case "timestamp-micros", "local-timestamp-micros":
		return f.Instant(v)
	case "timestamp-nanos", "local-timestamp-nanos":
		return PutInstant(f, v, 1)
	}
	return f.Int(v)
}

func fillAvroBytes(t *avroschema.Type, f Scalars, b []byte) string {
	switch {
	case t.IsDecimal():
		return PutDecimal(f, b, int64(t.Scale))
	case t.Logical == "uuid" && len(b) == 16:
		return f.UUID(b)
	}
	return f.Binary(b)
}

// toJSON reads a value and returns it as JSON, which is valid until the next call, or the reason why it cannot.
func (a *AvroReader) toJSON(t *avroschema.Type, typed bool, depth int) (text []byte, reason string) {
	a.json, a.invalid, a.charged = JSONWriter{Buf: a.json.Buf[:0], Typed: typed}, "", 0
	if a.writeJSON(t, depth); a.Err != nil {
		return nil, a.Err.Error()
	}
	return a.json.Buf, a.invalid
}

func (a *AvroReader) writeJSON(t *avroschema.Type, depth int) {
	w := &a.json
	switch t = a.begin(t, depth); {
	case len(w.Buf) > maxTextBytes:
		a.fail(errLongText)
	case !a.growth.chargeBuffer(&a.charged, len(w.Buf)):
		a.fail(errCanceled)
	case t.Kind == avroschema.Null:
		w.Buf = append(w.Buf, "null"...)
	case t.Kind == avroschema.Array, t.Kind == avroschema.Map:
		a.writeItems(t, depth)
	case isComposite(t):
		a.writeRecord(t, depth)
	default:
		if t.ConnectName != "" && t.Logical == "" && (t.Kind == avroschema.Int || t.Kind == avroschema.Long || t.Kind == avroschema.String) {
			if i := slices.Index(connectNames, t.ConnectName); i >= 0 {
				w.Buf = w.tagged(firstConnectTag + byte(i))
			}
		}
		a.invalid = cmp.Or(a.invalid, a.scalar(t, w))
	}
}

func (a *AvroReader) writeRecord(t *avroschema.Type, depth int) {
	w := &a.json
	w.Buf = append(w.Buf, '{')
	for i := range t.Fields {
		w.Buf = append(AppendQuoted(AppendComma(w.Buf, i > 0), []byte(t.Fields[i].Name)), ':')
		a.writeJSON(t.Fields[i].Type, depth+1)
	}
	w.Buf = append(w.Buf, '}')
}

func (a *AvroReader) writeItems(t *avroschema.Type, depth int) {
	opening, closing := byte('['), byte(']')
	if t.Kind == avroschema.Map {
		opening, closing = '{', '}'
	}
	w := &a.json
	w.Buf = append(w.Buf, opening)
	first := len(w.Buf)
	a.Blocks(func() {
		if w.Buf = AppendComma(w.Buf, len(w.Buf) > first); t.Kind == avroschema.Map {
			a.writeJSON(avroMapKey, depth)
			w.Buf = append(w.Buf, ':')
		}
		a.writeJSON(t.Items, depth+1)
	})
	w.Buf = append(w.Buf, closing)
}

var avroMapKey = &avroschema.Type{Kind: avroschema.String}

var avroNull = &avroschema.Type{Kind: avroschema.Null}
