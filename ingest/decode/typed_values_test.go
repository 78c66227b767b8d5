package decode

import (
	"testing"

	"github.com/alluviumdb/alluvium/ingest/decode/jsonscan"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A nested Avro value converts like the same value at the top level, or is rejected like it.
func TestNestedAvroValuesKeepTheirType(t *testing.T) {
	const micros = 1_700_000_000_123_456
	values := map[string][]byte{
		`{"type":"int","logicalType":"time-millis"}`:                       avro(3_600_001),
		`{"type":"long","logicalType":"time-micros"}`:                      avro(3_600_000_001),
		`{"type":"int","logicalType":"date"}`:                              avro(19_000),
		`{"type":"long","logicalType":"timestamp-millis"}`:                 avro(micros / 1000),
		`{"type":"long","logicalType":"timestamp-micros"}`:                 avro(micros),
		`{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}`: avro(micros),
		`{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}`: avro("\x04\xd2"),
		`"bytes"`: avro("0123456789abcdef"),
		`"float"`: {0xcd, 0xcc, 0xcc, 0x3d},
	}
	types := []schema.Type{
		schema.Date, schema.Time, schema.Timestamp, schema.Int64, schema.Float64, schema.Numeric, schema.Text, schema.Bytea, schema.UUID,
		schema.Date.AsList(),
	}
	for avroType, value := range values {
		opt := Options{Format: schema.RecordFormat{Schema: `{"type":"record","name":"r","fields":[{"name":"top","type":` + avroType + `},
			{"name":"items","type":{"type":"array","items":["null",` + avroType + `]}},
			{"name":"byKey","type":{"type":"map","values":` + avroType + `}}]}`}}
		record := string(avro(value, 1, 1, value, 0, 1, "k", value, 0))
		for _, typ := range types {
			read := func(path string) string {
				return rows(decodeAll(decoderOf(t, "avro", opt, schema.Field{Name: "v", Path: path, Type: typ}), record))
			}
			for _, path := range []string{"items[*]", "byKey.k"} {
				if got, want := read(path), read("top"); got != want {
					t.Errorf("%s at %s as %v: got %s, want %s", avroType, path, typ, got, want)
				}
			}
		}
	}
}

func TestProtobufTimestampKeepsItsType(t *testing.T) {
	opt := Options{Format: schema.RecordFormat{Schema: `syntax = "proto3"; import "google/protobuf/timestamp.proto";
		message R { google.protobuf.Timestamp top = 1; repeated google.protobuf.Timestamp items = 2; map<string, google.protobuf.Timestamp> by_key = 3; }`}}
	const at = "\x08\x80\xe2\xcf\xaa\x06\x10\x80\x94\xef\x3a" // 1,700,000,000 s and 123,456,000 ns
	record := protoBytes(1, at) + protoBytes(2, at) + protoBytes(3, protoBytes(1, "k")+protoBytes(2, at))
	for _, path := range []string{"top", "items[*]", "by_key.k"} {
		fields := []schema.Field{
			{Name: "day", Path: path, Type: schema.Date}, {Name: "at", Path: path, Type: schema.Timestamp}, {Name: "ms", Path: path, Type: schema.Int64},
			{Name: "doc", Path: path, Type: schema.JSON}, {Name: "days", Path: "items", Type: schema.Date.AsList()},
		}
		const want = "2023-11-14,2023-11-14T22:13:20.123456,1700000000123,1700000000123.456,[2023-11-14]"
		expect(t, decodeAll(decoderOf(t, "protobuf", opt, fields...), record), want)

		// A column for the whole record makes the decoder convert the whole message to JSON.
		out := decodeAll(decoderOf(t, "protobuf", opt, append(fields, schema.Field{Name: "all", Path: "$", Type: schema.JSON})...), record)
		out.Rows.Cols = out.Rows.Cols[:len(fields)]
		expect(t, out, want)
	}
}

// Only the readers of other formats may write tags.
func TestJSONRecordsHaveNoTags(t *testing.T) {
	d := newJSON(t, Options{}, schema.Field{Name: "v", Type: schema.Text})
	for _, record := range []string{"{\"v\":\x01\"a\"}", "{\"v\":[\x01\"a\"]}", "{\"other\":\x011}"} {
		if out := decodeAll(d, record); len(out.Rejected) != 1 {
			t.Errorf("%q is accepted", record)
		}
	}
	if last := firstConnectTag + len(connectNames) - 1; !jsonscan.IsTag(byte(last)) {
		t.Errorf("the last tag is %d", last)
	}
}

// The tags within an object must not reach a multidimensional array, which reads those of its other elements.
func TestObjectInMultidimensionalArrayHasNoTags(t *testing.T) {
	opt := Options{Format: schema.RecordFormat{Schema: `{"type":"record","name":"r","fields":[{"name":"v","type":{"type":"array","items":
		{"type":"array","items":{"type":"record","name":"e","fields":[{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}}]}}}}]}`}}
	for _, id := range []schema.TypeID{schema.TypeText, schema.TypeJSONB} {
		field := schema.Field{Name: "v", Type: schema.NestedOf(schema.Type{ID: id, List: true, More: 1})}
		got, want := decodeAll(decoderOf(t, "avro", opt, field), string(avro(1, 1, 5, 0, 0))), decodeAll(newJSON(t, Options{}, field), `{"v":[[{"at":5}]]}`)
		if got.Rows.N != 1 || rows(got) != rows(want) {
			t.Errorf("%v: got %q, rejected %v; want %q", field.Type, rows(got), got.Rejected, rows(want))
		}
	}
}

// A number that is out of range for its unit must not be read in another unit.
func TestTicksOutOfRange(t *testing.T) {
	w := JSONWriter{Buf: []byte(`{"v":`), Typed: true}
	PutInstant(&w, 1e13, 1e9)
	record := string(w.Buf) + "}"
	for _, typ := range []schema.Type{schema.Timestamp, schema.Int64} {
		if out := decodeAll(newJSON(t, Options{Typed: true}, schema.Field{Name: "v", Type: typ}), record); len(out.Rejected) != 1 {
			t.Errorf("%v: got %s", typ, rows(out))
		}
	}
	d := newJSON(t, Options{Typed: true}, schema.Field{Name: "v", Type: schema.JSON}, schema.Field{Name: "all", Path: "$", Type: schema.JSON})
	expect(t, decodeAll(d, record), `10000000000000,{"v":10000000000000}`)
}
