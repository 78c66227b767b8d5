package avroschema

import (
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// IsDecimal reports whether values of t are read as decimals.
func (t *Type) IsDecimal() bool {
	return t.Logical == "decimal" && t.Scale >= 0 && t.Scale <= schema.MaxPrecision
}

var valueKinds = map[string]ingest.ValueKind{
	"date": ingest.DateValue, "time-millis": ingest.TimeValue, "time-micros": ingest.TimeValue,
	"timestamp-millis": ingest.TimestampValue, "timestamp-micros": ingest.TimestampValue, "timestamp-nanos": ingest.TimestampValue,
	"local-timestamp-millis": ingest.TimestampValue, "local-timestamp-micros": ingest.TimestampValue, "local-timestamp-nanos": ingest.TimestampValue,
}

// ValueType describes the JSON that decode.AvroReader produces for values of type t when its
// Textual option is set.
func (t *Type) ValueType() *ingest.ValueType {
	types := map[*Type]*ingest.ValueType{}
	// Use a work list instead of recursion, because named types can form chains of any length.
	var todo []*Type
	of := func(t *Type) *ingest.ValueType {
		if t = t.withoutNull(); types[t] == nil {
			types[t], todo = &ingest.ValueType{}, append(todo, t)
		}
		return types[t]
	}
	root := of(t)
	for ; len(todo) > 0; todo = todo[1:] {
		switch t, v := todo[0], types[todo[0]]; t.Kind {
		case Int, Long:
			v.Kind = valueKinds[t.Logical]
		case Float:
			v.Kind = ingest.Float32Value
		case Double:
			v.Kind = ingest.Float64Value
		case String, Enum:
			v.Kind = ingest.TextValue
		case Bytes, Fixed:
			if !t.IsDecimal() {
				v.Kind = ingest.BinaryValue
			}
		case Array:
			v.Elem = of(t.Items)
		case Map:
			v.Values = of(t.Items)
		case Record:
			for _, f := range t.Fields {
				v.Fields = append(v.Fields, ingest.FieldType{Name: f.Name, Type: of(f.Type)})
			}
		}
	}
	return root
}

// withoutNull returns T if t is a union of null and T. It returns any other type unchanged.
func (t *Type) withoutNull() *Type {
	switch o := t.Options; {
	case len(o) == 1, len(o) == 2 && o[1].Kind == Null:
		return o[0]
	case len(o) == 2 && o[0].Kind == Null:
		return o[1]
	}
	return t
}
