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

// AvroReader reads Avro's binary encoding.
type AvroReader struct {
	b []byte
	// steps is the number of values that may still be decoded. Some Avro values occupy zero bytes,
	// so without this budget a tiny record could declare billions of them.
	steps int
	json  JSONWriter // receives the values that writeJSON converts
	// invalid describes a value that writeJSON consumed but could not convert.
	invalid string
}

// baseAvroSteps is how many values any Avro record may contain. Reset allows more in proportion to
// the record's size.
const baseAvroSteps = 1 << 12

// Reset starts reading b.
func (a *AvroReader) Reset(b []byte) { a.b, a.steps = b, 16*len(b)+baseAvroSteps }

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
	}
	if !isComposite(t) {
		return a.scalar(t, f)
	}
	text, reason, err := a.toJSON(t, f.e.keepsTags, depth)
	if reason != "" || err != nil {
		return reason, err
	}
	if f.e.keepsTags {
		return f.e.fromJSON(text), nil
	}
	return f.Untyped(text), nil
}

// isComposite reports whether the JSON form of t is an object or array.
func isComposite(t *avroschema.Type) bool {
	isDecimal := t.ConnectName == connectVariableDecimal && len(t.Fields) == 2 && t.Fields[0].Type.Kind == avroschema.Int &&
		t.Fields[1].Type.Kind == avroschema.Bytes
	return t.Kind == avroschema.Array || t.Kind == avroschema.Map || t.Kind == avroschema.Record && !isDecimal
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
	return f.EndList(reason), err // after an error, the caller discards the record
}

// scalar reads a value that is neither null, a union nor composite.
func (a *AvroReader) scalar(t *avroschema.Type, f Scalars) (reason string, err error) {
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
		}
		if filler, ok := f.(*Filler); ok && t.ConnectName != "" {
			return fillConnectString(filler, t.ConnectName, b), nil
		}
		return f.Text(b), nil
	case avroschema.Record: // connectVariableDecimal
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
		return PutDecimal(f, b, uint8(t.Scale))
	case t.Logical == "uuid" && len(b) == 16:
		return f.UUID(b)
	}
	return f.Binary(b)
}

// toJSON reads a value and returns it as JSON, which is valid until the next call. Its other results are
// those of Fill.
func (a *AvroReader) toJSON(t *avroschema.Type, typed bool, depth int) (text []byte, reason string, err error) {
	a.json, a.invalid = JSONWriter{Buf: a.json.Buf[:0], Typed: typed}, ""
	err = a.writeJSON(t, depth)
	return a.json.Buf, a.invalid, err
}

func (a *AvroReader) writeJSON(t *avroschema.Type, depth int) error {
	if err := a.step(depth); err != nil {
		return err
	}
	w := &a.json
	switch {
	case len(w.Buf) > maxTextBytes:
		return errLongText
	case t.Kind == avroschema.Null:
		w.Buf = append(w.Buf, "null"...)
		return nil
	case t.Kind == avroschema.Union:
		i, err := a.Branch(t)
		if err != nil {
			return err
		}
		return a.writeJSON(t.Options[i], depth+1)
	case t.Kind == avroschema.Array, t.Kind == avroschema.Map:
		return a.writeItems(t, depth)
	case isComposite(t):
		return a.writeRecord(t, depth)
	case t.ConnectName != "" && t.Logical == "" && (t.Kind == avroschema.Int || t.Kind == avroschema.Long || t.Kind == avroschema.String):
		if i := slices.Index(connectNames, t.ConnectName); i >= 0 {
			w.Buf = w.tagged(firstConnectTag + byte(i))
		}
	}
	reason, err := a.scalar(t, w)
	a.invalid = cmp.Or(a.invalid, reason)
	return err
}

func (a *AvroReader) writeRecord(t *avroschema.Type, depth int) error {
	w := &a.json
	w.Buf = append(w.Buf, '{')
	for i := range t.Fields {
		w.Buf = append(AppendQuoted(AppendComma(w.Buf, i > 0), []byte(t.Fields[i].Name)), ':')
		if err := a.writeJSON(t.Fields[i].Type, depth+1); err != nil {
			return err
		}
	}
	w.Buf = append(w.Buf, '}')
	return nil
}

func (a *AvroReader) writeItems(t *avroschema.Type, depth int) error {
	opening, closing := byte('['), byte(']')
	if t.Kind == avroschema.Map {
		opening, closing = '{', '}'
	}
	w := &a.json
	w.Buf = append(w.Buf, opening)
	first := len(w.Buf)
	err := a.blocks(func() error {
		if w.Buf = AppendComma(w.Buf, len(w.Buf) > first); t.Kind == avroschema.Map {
			if err := a.writeJSON(avroMapKey, depth); err != nil {
				return err
			}
			w.Buf = append(w.Buf, ':')
		}
		return a.writeJSON(t.Items, depth+1)
	})
	w.Buf = append(w.Buf, closing)
	return err
}

var avroMapKey = &avroschema.Type{Kind: avroschema.String}
