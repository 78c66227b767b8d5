package decode

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/timetext"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// The logical types of Kafka Connect and Debezium that are not integers.
const (
	connectDecimal         = "org.apache.kafka.connect.data.Decimal"
	connectVariableDecimal = "io.debezium.data.VariableScaleDecimal"
	connectJSON            = "io.debezium.data.Json"
	connectZonedTimestamp  = "io.debezium.time.ZonedTimestamp"
	// With time.precision.mode=isostring, values without a time zone are strings that end in Z.
	connectISODate      = "io.debezium.time.IsoDate"
	connectISOTime      = "io.debezium.time.IsoTime"
	connectISOTimestamp = "io.debezium.time.IsoTimestamp"
)

// timeKind classifies the temporal logical types that are encoded as integers.
type timeKind uint8

const (
	kindDate timeKind = iota
	kindTimeOfDay
	kindTimestamp
	kindDuration
)

// connectTimes describes the logical types that are integers; nanos is the length of their unit.
var connectTimes = map[string]struct {
	kind  timeKind
	nanos int64
}{
	"io.debezium.time.Date":                   {kind: kindDate},
	"org.apache.kafka.connect.data.Date":      {kind: kindDate},
	"io.debezium.time.Time":                   {kindTimeOfDay, 1e6},
	"org.apache.kafka.connect.data.Time":      {kindTimeOfDay, 1e6},
	"io.debezium.time.MicroTime":              {kindTimeOfDay, 1e3},
	"io.debezium.time.NanoTime":               {kindTimeOfDay, 1},
	"io.debezium.time.Timestamp":              {kindTimestamp, 1e6},
	"org.apache.kafka.connect.data.Timestamp": {kindTimestamp, 1e6},
	"io.debezium.time.MicroTimestamp":         {kindTimestamp, 1e3},
	"io.debezium.time.NanoTimestamp":          {kindTimestamp, 1},
	"io.debezium.time.MicroDuration":          {kindDuration, 1e3},
	"io.debezium.time.NanoDuration":           {kindDuration, 1},
}

// connectNames lists the logical types that have a tag in typed JSON. There is room for 18.
var connectNames = append(slices.Sorted(maps.Keys(connectTimes)), connectJSON, connectZonedTimestamp, connectISODate, connectISOTime, connectISOTimestamp)

// Sentinel values that Debezium's PostgreSQL connector writes for infinite timestamps and dates.
const (
	connectInfinity          = 9223372036825200000
	connectMinusInfinity     = -9223372036832400000
	connectDateInfinity      = -2147472692
	connectDateMinusInfinity = -2147472691
)

// connectType is a Kafka Connect schema as the JSON converter embeds it in each record.
type connectType struct {
	Type       string
	Name       string
	Field      string // field name, if this type describes a field of a struct
	Fields     []*connectType
	Items      *connectType
	Parameters struct{ Scale json.Number }

	byName map[string]*connectType
	// logical is true if the JSON form of the value, or of a part of it, needs conversion.
	logical bool
}

// jsonSchema is a JSON Schema as the converters of the AWS Glue and Confluent schema registries derive it
// from a Kafka Connect schema. Glue has the name of a logical type in connect.name, and Confluent in title.
type jsonSchema struct {
	Title      string
	Name       string                      `json:"connect.name"`
	Type       string                      `json:"connect.type"`
	Parameters struct{ Scale json.Number } `json:"connect.parameters"`
	Properties map[string]*jsonSchema
	Items      *jsonSchema
	OneOf      []*jsonSchema // an optional value is one of null and its type
}

// maxSchemaValues limits a Kafka Connect schema, in which a JSON value of 2 bytes can take over 100 once parsed.
// A change event has about 20 values for each column of its source table.
const maxSchemaValues = 1 << 18

var errLargeSchema = fmt.Errorf("the schema has more than %d JSON values", maxSchemaValues)

// countSchemaValues estimates the number of values in a JSON text. Long strings count as several.
func countSchemaValues(text []byte) int {
	return bytes.Count(text, []byte(",")) + bytes.Count(text, []byte("{")) + len(text)/128
}

// parseJSONSchema returns the Kafka Connect schema that a JSON Schema describes. It ignores the parts that no
// converter writes, such as boolean subschemas.
func parseJSONSchema(text string) (*connectType, error) {
	if countSchemaValues([]byte(text)) > maxSchemaValues {
		return nil, errLargeSchema
	}
	var s jsonSchema
	var foreign *json.UnmarshalTypeError
	if err := json.Unmarshal([]byte(text), &s); err != nil && !errors.As(err, &foreign) {
		return nil, fmt.Errorf("malformed JSON Schema: %w", err)
	}
	t := s.connectType()
	t.index()
	return t, nil
}

// connectType converts s, which may be nil.
func (s *jsonSchema) connectType() *connectType {
	if s == nil {
		return &connectType{}
	}
	for _, option := range s.OneOf {
		if t := option.connectType(); len(s.OneOf) <= 2 && (t.Type != "" || t.Name != "" || t.Fields != nil || t.Items != nil) {
			return t
		}
	}
	t := &connectType{Type: s.Type, Name: cmp.Or(s.Name, s.Title), Parameters: s.Parameters}
	if s.Items != nil {
		t.Items = s.Items.connectType()
	}
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) { // all replicas must read the fields in the same order
		field := s.Properties[name].connectType()
		field.Field, t.Fields = name, append(t.Fields, field)
	}
	return t
}

// index computes byName and logical for t and its nested types.
func (t *connectType) index() {
	_, isTime := connectTimes[t.Name]
	t.logical = isTime || t.Type == "bytes" || t.Name == connectVariableDecimal || t.Name == connectJSON || t.Name == connectISOTime || isISOInstant(t.Name)
	if t.Items != nil {
		t.Items.index()
		t.logical = t.logical || t.Items.logical
	}
	if len(t.Fields) > 0 {
		t.byName = make(map[string]*connectType, len(t.Fields))
	}
	for _, f := range t.Fields {
		if f != nil {
			f.index()
			t.byName[f.Field], t.logical = f, t.logical || f.logical
		}
	}
}

// field returns the type of a struct's field, nil if it is unknown. t may be nil.
func (t *connectType) field(name []byte) *connectType {
	if t == nil {
		return nil
	}
	return t.byName[string(name)]
}

// fillScalar appends a valid JSON value of this type to a column.
func (t *connectType) fillScalar(f *Filler, b []byte) string {
	switch {
	case b[0] == '"':
		return t.fillString(f, b)
	case b[0] == '{' && t.Name == connectVariableDecimal:
		var d struct {
			Scale int64
			Value []byte
		}
		if err := json.Unmarshal(b, &d); err != nil {
			return f.e.cannotConvert("object", b)
		}
		return PutDecimal(f, d.Value, d.Scale)
	}
	if v, ok := parseInt(b); ok {
		if reason, ok := fillConnectInt(f, t.Name, v); ok {
			return reason
		}
	}
	return f.Document(b)
}

func (t *connectType) fillString(f *Filler, raw []byte) string {
	s := jsontext.Unquote(raw)
	if t.Name != connectDecimal && (t.Type != "bytes" || !f.AcceptsBinary()) {
		return fillConnectString(f, t.Name, s)
	}
	b, err := base64.StdEncoding.AppendDecode(nil, s)
	if err != nil {
		return f.e.cannotConvert("string", raw)
	}
	if t.Name != connectDecimal {
		return f.Binary(b)
	}
	scale, err := t.Parameters.Scale.Int64()
	if err != nil {
		return "the decimal's schema has no scale"
	}
	return PutDecimal(f, b, scale)
}

func parseInt(b []byte) (int64, bool) {
	v, err := strconv.ParseInt(string(b), 10, 64)
	return v, err == nil
}

// fillConnectInt appends an integer that encodes a Kafka Connect date, time, timestamp or duration.
// It appends nothing and returns ok == false if name is not such a type, or if the column should
// receive the raw number, e.g. for an ingestion transform to interpret.
func fillConnectInt(f *Filler, name string, v int64) (reason string, ok bool) {
	unit, ok := connectTimes[name]
	switch op := f.e.op; {
	case !ok, op != opInstant && op != opDate && op != opTime && op != opText && op != opSQL:
		return "", false
	case unit.kind == kindDate && (v == connectDateInfinity || v == connectDateMinusInfinity):
		return fillInfinity(f, v == connectDateInfinity), true
	case unit.kind == kindDate:
		return PutDate(f, v), true
	}
	micros, ok := TicksToMicros(v, unit.nanos)
	switch {
	case !ok:
		return f.e.outOfRange(strconv.AppendInt(nil, v, 10)), true
	case unit.kind == kindTimestamp && (micros == connectInfinity || micros == connectMinusInfinity):
		return fillInfinity(f, micros > 0), true
	case unit.kind == kindTimestamp:
		return f.Instant(micros), true
	case unit.kind == kindTimeOfDay && f.e.typ.ID != schema.TypeInterval:
		return PutTimeOfDay(f, v, unit.nanos), true // MySQL's TIME can be negative or exceed 24 hours
	}
	return f.Text(fmt.Appendf(nil, "%d days %d microseconds", micros/pgtime.MicrosPerDay, micros%pgtime.MicrosPerDay)), true
}

func fillInfinity(f *Filler, positive bool) string {
	text, micros, days := "infinity", int64(math.MaxInt64), int32(math.MaxInt32)
	if !positive {
		text, micros, days = "-infinity", math.MinInt64, math.MinInt32
	}
	switch f.e.op {
	case opInstant:
		return f.Instant(micros)
	case opDate:
		return f.Date(days)
	}
	return f.Text([]byte(text))
}

// fillConnectString appends a string, interpreted according to the Kafka Connect logical type with
// the given name.
func fillConnectString(f *Filler, name string, s []byte) string {
	switch {
	case name == connectJSON && f.e.op == opJSON:
		return f.Untyped(s)
	case name == connectJSON && f.List() && !f.inList:
		return f.Document(s)
	case name == connectISOTime && f.e.op == opTime:
		return f.Text(bytes.TrimSuffix(s, []byte("Z")))
	case !isISOInstant(name) || f.e.op != opInstant && f.e.op != opDate:
		return f.Text(s)
	case string(s) == "infinity" || string(s) == "-infinity":
		return fillInfinity(f, s[0] != '-')
	}
	if len(s) > len("+5877611") && (s[0] == '+' || s[0] == '-') {
		// In ISO 8601, the connector writes an infinity as a year beyond PostgreSQL's range.
		const maxYear = 5_874_897
		digits, _, _ := bytes.Cut(s[1:], []byte("-"))
		if year, ok := parseInt(digits); ok && year > maxYear {
			return fillInfinity(f, s[0] == '+')
		}
	}
	text := s
	if name == connectISODate {
		text = slices.Concat(bytes.TrimSuffix(s, []byte("Z")), []byte("T00:00:00Z"))
	}
	if micros, ok := parseZonedTimestamp(text); ok {
		return f.Instant(micros)
	}
	return f.Text(s)
}

// isISOInstant reports whether a logical type is a date or timestamp in ISO 8601.
func isISOInstant(name string) bool {
	return name == connectZonedTimestamp || name == connectISOTimestamp || name == connectISODate
}

// parseZonedTimestamp parses ISO 8601 as Java writes it: years outside 0 to 9999 have a sign.
func parseZonedTimestamp(s []byte) (micros int64, ok bool) {
	if len(s) == 0 || s[0] != '+' && s[0] != '-' {
		return timetext.ParseTimestamp(s, nil)
	}
	end := 1 + bytes.IndexByte(s[1:], '-')
	year, ok := parseInt(s[:end])
	if !ok || year < -290_000 || year > 290_000 {
		return 0, false
	}
	const cycleYears, cycleDays = 400, 146_097 // the Gregorian calendar repeats every 400 years
	cycles := pgtime.FloorDiv(year-2000, cycleYears)
	micros, ok = timetext.ParseTimestamp(append(strconv.AppendInt(nil, year-cycles*cycleYears, 10), s[end:]...), nil)
	return micros + cycles*cycleDays*pgtime.MicrosPerDay, ok
}
