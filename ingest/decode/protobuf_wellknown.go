package decode

import (
	"errors"
	"fmt"
	"math"
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// wellKnown identifies a message type that stands for a single value instead of a set of fields.
type wellKnown uint8

const (
	notKnown wellKnown = iota
	knownTimestamp
	knownDuration
	knownWrapper // a wrapper around a single field, such as Int64Value
	knownDate
	knownTimeOfDay
	knownDecimal // confluent.type.Decimal
	knownStruct
	knownListValue
	knownValue
)

// isJSON reports whether the type represents a JSON value, as google.protobuf.Struct does. Column
// paths then address that JSON value instead of the message's fields.
func (k wellKnown) isJSON() bool { return k == knownStruct || k == knownListValue || k == knownValue }

// wellKnownTypes lists the well-known message types with their expected number of fields. The count
// is verified because a schema registry may supply an arbitrary definition under a well-known name.
var wellKnownTypes = map[protoreflect.FullName]struct {
	known  wellKnown
	fields int
}{
	"google.protobuf.Timestamp": {knownTimestamp, 2},
	"google.protobuf.Duration":  {knownDuration, 2},
	"google.protobuf.Struct":    {knownStruct, 1},
	"google.protobuf.ListValue": {knownListValue, 1},
	"google.protobuf.Value":     {knownValue, 6},
	"google.type.Date":          {knownDate, 3},
	"google.type.TimeOfDay":     {knownTimeOfDay, 4},
	"google.type.Decimal":       {knownWrapper, 1},
	"confluent.type.Decimal":    {knownDecimal, 3},
}

func wellKnownOf(md protoreflect.MessageDescriptor) wellKnown {
	t := wellKnownTypes[md.FullName()]
	if file := md.ParentFile(); file.Package() == "google.protobuf" && file.Path() == "google/protobuf/wrappers.proto" {
		t.known, t.fields = knownWrapper, 1
	}
	if md.Fields().Len() != t.fields {
		return notKnown
	}
	return t.known
}

// last returns the last value of the i-th field, or the zero value.
func (m *protoMessage) last(i int, values []protoValue) protoValue {
	if own, _ := valuesOf(&m.fields[i], values); len(own) > 0 {
		return own[len(own)-1]
	}
	return protoValue{}
}

// micros returns the value of a Timestamp or Duration. ok is false for other messages and for values
// that are out of range.
func (m *protoMessage) micros(values []protoValue) (_ int64, ok bool) {
	if m.known != knownTimestamp && m.known != knownDuration {
		return 0, false
	}
	seconds, nanos := int64(m.last(0, values).x), int64(m.last(1, values).x)
	ok = -maxMillis/2000 <= seconds && seconds <= maxMillis/2000 && -1e9 < nanos && nanos < 1e9 && (nanos >= 0 || m.known == knownDuration)
	return seconds*1e6 + NanosToMicros(nanos), ok
}

// wellKnown writes a message of a well-known type as its value. If done is false, the message has
// to be written as an object.
func (r *protobufRows) wellKnown(m *protoMessage, values []protoValue, depth int) (done bool, err error) {
	part := func(i int) int32 { return int32(m.last(i, values).x) }
	switch m.known {
	case knownTimestamp:
		micros, ok := m.micros(values)
		if !ok {
			return true, errors.New("a timestamp is out of range")
		}
		r.text = appendMillis(r.text, micros)
	case knownDuration:
		return false, nil
	case knownDate:
		if part(0) == 0 || part(1) == 0 || part(2) == 0 {
			// A partial date, such as an anniversary without a year, is written as a JSON object.
			return false, nil
		}
		r.text = fmt.Appendf(r.text, `"%04d-%02d-%02d"`, part(0), part(1), part(2))
	case knownTimeOfDay:
		r.text = fmt.Appendf(r.text, `"%02d:%02d:%02d`, part(0), part(1), part(2))
		if part(3) != 0 {
			r.text = fmt.Appendf(r.text, ".%09d", part(3))
		}
		r.text = append(r.text, '"')
	case knownDecimal:
		text, err := decimalText(m.last(0, values).b, int64(part(2)))
		r.text = append(r.text, text...)
		return true, err
	case knownValue:
		return true, r.jsonValue(m, values, depth)
	default:
		// Wrappers, Struct and ListValue are written as the value of their only field.
		own, _ := valuesOf(&m.fields[0], values)
		return true, r.field(&m.fields[0], own, nil, depth)
	}
	return true, nil
}

// jsonValue writes a google.protobuf.Value as JSON. The message's fields form a oneof, whose first
// field stands for null.
func (r *protobufRows) jsonValue(m *protoMessage, values []protoValue, depth int) error {
	for i := 1; i < len(m.fields); i++ {
		f := &m.fields[i]
		own, _ := valuesOf(f, values)
		if len(own) == 0 {
			continue
		}
		// JSON has one number type, and 1000000 should not become 1e+06.
		if v := own[len(own)-1]; f.kind == protoreflect.DoubleKind && v.wire == f.wire {
			if x := math.Float64frombits(v.x); math.Abs(x) >= 1e-6 && math.Abs(x) < 1e21 {
				r.text = strconv.AppendFloat(r.text, x, 'f', -1, 64)
				return nil
			}
		}
		return r.field(f, own, nil, depth)
	}
	r.text = append(r.text, "null"...)
	return nil
}
