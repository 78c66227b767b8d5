package decode

import (
	"bytes"
	"errors"
	"fmt"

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

// putTimestamp appends the value of a Timestamp.
func (r *protobufRows) putTimestamp(m *protoMessage, values []protoValue, to Scalars) (reason string) {
	seconds, nanos := int64(m.last(0, values).x), int64(m.last(1, values).x)
	if seconds < -maxMillis/2000 || seconds > maxMillis/2000 || nanos < 0 || nanos >= 1e9 {
		r.fail(errors.New("a timestamp is out of range"))
	}
	return to.Instant(seconds*1e6 + NanosToMicros(nanos))
}

// fromDuration appends the JSON form of a Duration, which is that of any other message, to an interval column.
func (t *target) fromDuration(raw []byte) string {
	rest, ok := bytes.CutPrefix(raw, []byte(`{"seconds":`))
	seconds, rest, _ := bytes.Cut(rest, []byte(`,"nanos":`))
	if nanos, whole := parseInt(bytes.TrimSuffix(rest, []byte("}"))); ok && whole && max(nanos, -nanos) < 1e9 {
		return t.parse(fmt.Appendf(nil, "%s seconds %d microseconds", seconds, NanosToMicros(nanos)))
	}
	return t.cannotConvert("object", raw)
}

// wellKnown writes a message of a well-known type as its value. If done is false, the message has
// to be written as an object.
func (r *protobufRows) wellKnown(m *protoMessage, values []protoValue, depth int) (done bool) {
	part := func(i int) int32 { return int32(m.last(i, values).x) }
	switch m.known {
	case knownTimestamp:
		r.putTimestamp(m, values, &r.json)
	case knownDuration:
		return false
	case knownDate:
		if part(0) == 0 || part(1) == 0 || part(2) == 0 {
			// A partial date, such as an anniversary without a year, is written as a JSON object.
			return false
		}
		r.json.Buf = fmt.Appendf(r.json.Buf, `"%04d-%02d-%02d"`, part(0), part(1), part(2))
	case knownTimeOfDay:
		r.json.Buf = fmt.Appendf(r.json.Buf, `"%02d:%02d:%02d`, part(0), part(1), part(2))
		if part(3) != 0 {
			r.json.Buf = fmt.Appendf(r.json.Buf, ".%09d", part(3))
		}
		r.json.Buf = append(r.json.Buf, '"')
	case knownDecimal:
		if PutDecimal(&r.json, m.last(0, values).b, int64(part(2))) != "" {
			r.fail(errDecimal)
		}
	case knownValue:
		r.jsonValue(m, values, depth)
	default:
		// Wrappers, Struct and ListValue are written as the value of their only field.
		own, _ := valuesOf(&m.fields[0], values)
		r.field(&m.fields[0], own, nil, depth)
	}
	return true
}

// jsonValue writes a google.protobuf.Value as JSON. The message's fields form a oneof, whose first
// field stands for null.
func (r *protobufRows) jsonValue(m *protoMessage, values []protoValue, depth int) {
	for i := 1; i < len(m.fields); i++ {
		if own, _ := valuesOf(&m.fields[i], values); len(own) > 0 {
			r.field(&m.fields[i], own, nil, depth)
			return
		}
	}
	r.json.Buf = append(r.json.Buf, "null"...)
}
