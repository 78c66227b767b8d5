package decode

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/ingest/avroschema"
	"github.com/alluviumdb/alluvium/internal/column"
)

// AvroReader reads Avro's binary encoding.
type AvroReader struct {
	b []byte
	// steps is the number of values that may still be decoded. Some Avro values occupy zero bytes,
	// so without this budget a tiny record could declare billions of them.
	steps int
	text  []byte // scratch buffer for a value converted to JSON
	// invalid describes a value that AppendJSON consumed but could not convert.
	invalid string
	// originals, if set, receives the values whose type AppendJSON cannot express.
	originals *typedValues
}

// baseAvroSteps is how many values any Avro record may contain. Reset allows more in proportion to
// the record's size.
const baseAvroSteps = 1 << 12

// Reset starts reading b.
func (a *AvroReader) Reset(b []byte) { a.b, a.steps, a.invalid = b, 16*len(b)+baseAvroSteps, "" }

// TakeInvalid returns and clears the reason why AppendJSON could not convert a value faithfully, or
// "" if it could.
func (a *AvroReader) TakeInvalid() (reason string) {
	reason, a.invalid = a.invalid, ""
	return reason
}

// Remaining returns the number of unread bytes.
func (a *AvroReader) Remaining() int { return len(a.b) }

// step charges one value to the budget and checks the depth limit.
func (a *AvroReader) step(depth int) error {
	if a.steps--; a.steps < 0 {
		return errors.New("the record declares too many values for its size in bytes")
	}
	if depth > avroschema.MaxDepth {
		return errors.New("a value is nested too deeply")
	}
	return nil
}

func (a *AvroReader) long() (int64, error) {
	if b := a.b; len(b) > 0 && b[0] < 0x80 { // branch indexes, most lengths and small numbers
		a.b = b[1:]
		return int64(b[0]>>1) ^ -int64(b[0]&1), nil
	}
	v, n := binary.Varint(a.b)
	if n <= 0 {
		return 0, fmt.Errorf("a value is truncated")
	}
	a.b = a.b[n:]
	return v, nil
}

func (a *AvroReader) take(n int64) ([]byte, error) {
	if n < 0 || n > int64(len(a.b)) {
		return nil, fmt.Errorf("value length %d exceeds the remaining %d bytes", n, len(a.b))
	}
	b := a.b[:n]
	a.b = a.b[n:]
	return b, nil
}

func (a *AvroReader) sized() ([]byte, error) {
	n, err := a.long()
	if err != nil {
		return nil, err
	}
	return a.take(n)
}

// Branch reads the branch index of a union.
func (a *AvroReader) Branch(t *avroschema.Type) (int, error) {
	i, err := a.long()
	if err == nil && (i < 0 || i >= int64(len(t.Options))) {
		err = fmt.Errorf("union branch index %d is out of range: the union has %d types", i, len(t.Options))
	}
	return int(i), err
}

// blocks calls f for each item of an array or map.
func (a *AvroReader) blocks(f func() error) error {
	for {
		n, err := a.long()
		if err != nil || n == 0 {
			return err
		}
		if n < 0 {
			if _, err := a.long(); err != nil {
				return err
			}
			n = -n
		}
		if n < 0 || n > int64(len(a.b)) && n > 1<<16 {
			return fmt.Errorf("invalid array or map item count %d: only %d bytes remain", n, len(a.b))
		}
		for ; n > 0; n-- {
			if err := f(); err != nil {
				return err
			}
		}
	}
}

// Skip discards the next value.
func (a *AvroReader) Skip(t *avroschema.Type, depth int) (err error) {
	if err := a.step(depth); err != nil {
		return err
	}
	switch t.Kind {
	case avroschema.Bool:
		_, err = a.take(1)
	case avroschema.Int, avroschema.Long, avroschema.Enum:
		_, err = a.long()
	case avroschema.Float:
		_, err = a.take(4)
	case avroschema.Double:
		_, err = a.take(8)
	case avroschema.Bytes, avroschema.String, avroschema.Fixed:
		_, err = a.binary(t)
	case avroschema.Union:
		i, err := a.Branch(t)
		if err != nil {
			return err
		}
		return a.Skip(t.Options[i], depth+1)
	case avroschema.Record:
		for i := 0; i < len(t.Fields) && err == nil; i++ {
			err = a.Skip(t.Fields[i].Type, depth+1)
		}
	case avroschema.Array, avroschema.Map:
		return a.blocks(func() error {
			if t.Kind == avroschema.Map {
				if _, err := a.sized(); err != nil {
					return err
				}
			}
			return a.Skip(t.Items, depth+1)
		})
	}
	return err
}

// maxResolvedBytes limits the encoded size of a record with the defaults of a reader schema.
const maxResolvedBytes = 64 << 20

// appendWithDefaults copies the next value and inserts the fields that avroschema.Resolve has added to
// its type. Rewriting the bytes makes defaults apply at any depth, including inside JSON columns.
func (a *AvroReader) appendWithDefaults(dst []byte, t *avroschema.Type, depth int) (_ []byte, err error) {
	if from := a.b; t.Kind != avroschema.Union && t.Kind != avroschema.Record && t.Items == nil {
		err = a.Skip(t, depth)
		return append(dst, from[:len(from)-len(a.b)]...), err
	}
	if err := a.step(depth); err != nil {
		return dst, err
	}
	if len(dst) > maxResolvedBytes {
		return dst, errors.New("the record would exceed the limit of 64 MB with the defaults of the reader schema")
	}
	switch t.Kind {
	case avroschema.Union:
		i, err := a.Branch(t)
		if err != nil {
			return dst, err
		}
		return a.appendWithDefaults(binary.AppendVarint(dst, int64(i)), t.Options[i], depth+1)
	case avroschema.Record:
		for i := 0; i < len(t.Fields)-t.Added && err == nil; i++ {
			dst, err = a.appendWithDefaults(dst, t.Fields[i].Type, depth+1)
		}
		return append(dst, t.Defaults...), err
	}
	err = a.blocks(func() (err error) {
		dst = binary.AppendVarint(dst, 1) // each item becomes a block
		if from := a.b; t.Kind == avroschema.Map {
			if _, err := a.sized(); err != nil {
				return err
			}
			dst = append(dst, from[:len(from)-len(a.b)]...)
		}
		dst, err = a.appendWithDefaults(dst, t.Items, depth+1)
		return err
	})
	return append(dst, 0), err
}

// Raw consumes the next value and returns its encoding.
func (a *AvroReader) Raw(t *avroschema.Type) ([]byte, error) {
	b := a.b
	err := a.Skip(t, 0)
	return b[:len(b)-len(a.b)], err
}

// Fill reads a value into f. A nonempty reason means that the value was consumed but could not be
// converted. An error means that the input is malformed.
func (a *AvroReader) Fill(t *avroschema.Type, f *Filler, depth int) (reason string, err error) {
	if err := a.step(depth); err != nil {
		return "", err
	}
	switch t.Kind {
	case avroschema.Union:
		i, err := a.Branch(t)
		if err != nil {
			return "", err
		}
		return a.Fill(t.Options[i], f, depth+1)
	case avroschema.Null:
		return f.Null(), nil
	case avroschema.Array:
		if f.List() && !f.inList {
			return a.list(t, f, depth)
		}
	case avroschema.Record:
		if t.ConnectName == connectVariableDecimal && len(t.Fields) == 2 && t.Fields[0].Type.Kind == avroschema.Int &&
			t.Fields[1].Type.Kind == avroschema.Bytes {
			scale, err := a.long()
			if err != nil {
				return "", err
			}
			unscaled, err := a.sized()
			if err != nil {
				return "", err
			}
			return fillConnectDecimal(f, unscaled, scale), nil
		}
	}
	if t.Kind == avroschema.Array || t.Kind == avroschema.Map || t.Kind == avroschema.Record {
		if a.text, err = a.AppendJSON(a.text[:0], t, depth); err != nil {
			return "", err
		}
		if reason := a.TakeInvalid(); reason != "" {
			return reason, nil
		}
		return f.Untyped(a.text), nil
	}
	return a.scalar(t, f)
}

func (a *AvroReader) list(t *avroschema.Type, f *Filler, depth int) (reason string, err error) {
	f.BeginList()
	limit := f.Bytes() + maxTextBytes
	err = a.blocks(func() error {
		if f.Bytes() > limit {
			return errLongList
		}
		r, err := a.Fill(t.Items, f, depth+1)
		if r != "" && reason == "" {
			reason = r
		}
		return err
	})
	if err != nil || reason != "" {
		f.AbortList()
		return reason, err
	}
	f.EndList()
	return "", nil
}

func (a *AvroReader) scalar(t *avroschema.Type, f *Filler) (reason string, err error) {
	switch t.Kind {
	case avroschema.Bool:
		b, err := a.take(1)
		if err != nil {
			return "", err
		}
		return f.Bool(b[0] != 0), nil
	case avroschema.Int, avroschema.Long:
		v, err := a.long()
		if err != nil {
			return "", err
		}
		return fillAvroInt(t, f, v), nil
	case avroschema.Float:
		b, err := a.take(4)
		if err != nil {
			return "", err
		}
		return f.Float(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32), nil
	case avroschema.Double:
		b, err := a.take(8)
		if err != nil {
			return "", err
		}
		return f.Float(math.Float64frombits(binary.LittleEndian.Uint64(b)), 64), nil
	case avroschema.Enum:
		s, err := a.symbol(t)
		if err != nil {
			return "", err
		}
		return f.Text([]byte(s)), nil
	case avroschema.String:
		b, err := a.sized()
		switch {
		case err != nil:
			return "", err
		case !utf8.Valid(b):
			return "text is not valid UTF-8", nil
		case t.ConnectName != "":
			return fillConnectString(f, t.ConnectName, b), nil
		}
		return f.Text(b), nil
	}
	b, err := a.binary(t)
	if err != nil {
		return "", err
	}
	return fillAvroBytes(t, f, b), nil
}

func (a *AvroReader) symbol(t *avroschema.Type) (string, error) {
	i, err := a.long()
	if err != nil {
		return "", err
	}
	if i < 0 || i >= int64(len(t.Symbols)) {
		return "", fmt.Errorf("enum index %d is out of range: the enum has %d symbols", i, len(t.Symbols))
	}
	return t.Symbols[i], nil
}

func (a *AvroReader) binary(t *avroschema.Type) ([]byte, error) {
	if t.Kind == avroschema.Fixed {
		return a.take(int64(t.Size))
	}
	return a.sized()
}

func fillAvroInt(t *avroschema.Type, f *Filler, v int64) string {
	if t.ConnectName != "" {
		if reason, ok := fillConnectInt(f, t.ConnectName, v); ok {
			return reason
		}
	}
	switch t.Logical {
	case "date":
		if int64(int32(v)) != v {
			return "the date is out of range"
		}
		return f.Date(int32(v))
	case "time-millis":
		return f.TimeOfDay(v * 1000)
	case "time-micros":
		return f.TimeOfDay(v)
	case "timestamp-millis", "local-timestamp-millis":
		if v > math.MaxInt64/1000 || v < math.MinInt64/1000 {
			return "the timestamp is out of range"
		}
		return f.Instant(v * 1000)
	case "timestamp-micros", "local-timestamp-micros":
		return f.Instant(v)
	case "timestamp-nanos", "local-timestamp-nanos":
		return f.Instant(NanosToMicros(v))
	}
	return f.Int(v)
}

func fillAvroBytes(t *avroschema.Type, f *Filler, b []byte) string {
	if t.IsDecimal() {
		d, err := BigEndianDecimal(b, uint8(t.Scale))
		if err != nil {
			return err.Error()
		}
		return f.Decimal(d)
	}
	if !f.AcceptsBinary() && !utf8.Valid(b) {
		return "cannot convert a bytes value to text: it is not valid UTF-8"
	}
	return f.Binary(b)
}

// AppendJSON reads a value and appends it as JSON, with bytes in hexadecimal. The caller must check
// TakeInvalid afterwards.
func (a *AvroReader) AppendJSON(dst []byte, t *avroschema.Type, depth int) ([]byte, error) {
	if err := a.step(depth); err != nil {
		return dst, err
	}
	if len(dst) > maxTextBytes {
		return dst, errLongText
	}
	if tv := a.originals; tv != nil && losesTypeInJSON(t) {
		tv.values = append(tv.values, typedValue{at: int32(len(dst)), avro: t, x: int64(len(tv.avro) - len(a.b))})
	}
	switch t.Kind {
	case avroschema.Null:
		return append(dst, "null"...), nil
	case avroschema.Bool:
		b, err := a.take(1)
		if err != nil {
			return dst, err
		}
		return strconv.AppendBool(dst, b[0] != 0), nil
	case avroschema.Int, avroschema.Long:
		v, err := a.long()
		return appendAvroInt(dst, t, v), err
	case avroschema.Float:
		b, err := a.take(4)
		if err != nil {
			return dst, err
		}
		return AppendFloat(dst, float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32), nil
	case avroschema.Double:
		b, err := a.take(8)
		if err != nil {
			return dst, err
		}
		return AppendFloat(dst, math.Float64frombits(binary.LittleEndian.Uint64(b)), 64), nil
	case avroschema.Enum:
		s, err := a.symbol(t)
		return AppendQuoted(dst, []byte(s)), err
	case avroschema.Union:
		i, err := a.Branch(t)
		if err != nil {
			return dst, err
		}
		return a.AppendJSON(dst, t.Options[i], depth+1)
	case avroschema.Record:
		return a.appendRecord(dst, t, depth)
	case avroschema.Array, avroschema.Map:
		return a.appendItems(dst, t, depth)
	}
	b, err := a.binary(t)
	switch {
	case t.Kind == avroschema.String || err != nil:
		return a.appendText(dst, b), err
	case t.IsDecimal():
		d, err := BigEndianDecimal(b, uint8(t.Scale))
		if err != nil {
			a.invalid = err.Error()
		}
		return append(dst, d.String()...), nil
	}
	return append(hex.AppendEncode(append(dst, '"'), b), '"'), nil
}

func (a *AvroReader) appendText(dst, text []byte) []byte {
	if !utf8.Valid(text) {
		a.invalid = "text is not valid UTF-8"
	}
	return AppendQuoted(dst, text)
}

// appendAvroInt appends an integer. A date becomes a string, and a timestamp Unix milliseconds.
func appendAvroInt(dst []byte, t *avroschema.Type, v int64) []byte {
	switch t.Logical {
	case "date":
		return time.Unix(int64(int32(v))*86400, 0).UTC().AppendFormat(dst, `"2006-01-02"`)
	case "timestamp-micros", "local-timestamp-micros":
		return appendMillis(dst, v)
	case "timestamp-nanos", "local-timestamp-nanos":
		return appendMillis(dst, NanosToMicros(v))
	}
	return strconv.AppendInt(dst, v, 10)
}

// appendMillis appends a point in time as ms since 1970, with a fraction if it has one.
func appendMillis(dst []byte, micros int64) []byte {
	if micros%1000 == 0 {
		return strconv.AppendInt(dst, micros/1000, 10)
	}
	return append(dst, column.Decimal{Coef: column.Int128From(micros), Scale: 3}.String()...)
}

// AppendFloat appends a number; NaN and the infinities become strings.
func AppendFloat(dst []byte, f float64, bits int) []byte {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return append(strconv.AppendFloat(append(dst, '"'), f, 'g', -1, bits), '"')
	}
	return strconv.AppendFloat(dst, f, 'g', -1, bits)
}

func (a *AvroReader) appendRecord(dst []byte, t *avroschema.Type, depth int) ([]byte, error) {
	dst = append(dst, '{')
	var err error
	for i := range t.Fields {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(AppendQuoted(dst, []byte(t.Fields[i].Name)), ':')
		if dst, err = a.AppendJSON(dst, t.Fields[i].Type, depth+1); err != nil {
			return dst, err
		}
	}
	return append(dst, '}'), nil
}

func (a *AvroReader) appendItems(dst []byte, t *avroschema.Type, depth int) ([]byte, error) {
	opening, closing := byte('['), byte(']')
	if t.Kind == avroschema.Map {
		opening, closing = '{', '}'
	}
	dst = append(dst, opening)
	first := true
	err := a.blocks(func() error {
		if !first {
			dst = append(dst, ',')
		}
		first = false
		if t.Kind == avroschema.Map {
			key, err := a.sized()
			if err != nil {
				return err
			}
			dst = append(a.appendText(dst, key), ':')
		}
		var err error
		dst, err = a.AppendJSON(dst, t.Items, depth+1)
		return err
	})
	return append(dst, closing), err
}
