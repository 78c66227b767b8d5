package decode

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// avro encodes values in Avro. Integers also serve as union indexes and block counts, and []byte is
// copied verbatim.
func avro(values ...any) (b []byte) {
	for _, v := range values {
		switch v := v.(type) {
		case int:
			b = binary.AppendVarint(b, int64(v))
		case string:
			b = append(binary.AppendVarint(b, int64(len(v))), v...)
		case float64:
			b = binary.LittleEndian.AppendUint64(b, math.Float64bits(v))
		case []byte:
			b = append(b, v...)
		}
	}
	return b
}

func decoderOf(t testing.TB, kind string, opt Options, fields ...schema.Field) ingest.Decoder {
	t.Helper()
	d, err := New(kind, &schema.Schema{Name: "t", Fields: fields}, opt)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func framed(w *ingest.WriterSchema, value []byte) ingest.Record {
	return ingest.Record{Value: append(binary.BigEndian.AppendUint32([]byte{0}, w.ID), value...), Schema: w}
}

func decodeRecords(d ingest.Decoder, records ...ingest.Record) *ingest.Decoded {
	out := &ingest.Decoded{}
	d.Decode(records, out)
	return out
}

var registered = Options{Format: schema.RecordFormat{Registry: true}}

var orderAvro = &ingest.WriterSchema{ID: 7, Format: formatAvro,
	Imports: []ingest.SchemaImport{{
		Name: "shop.Place",
		Text: `{"type":"record","name":"shop.Place","fields":[{"name":"city","type":"string"},{"name":"zip","type":"int"}]}`,
	}},
	Text: `{"type":"record","name":"Order","namespace":"shop","fields":[
	{"name":"id","type":"long"},
	{"name":"unused","type":{"type":"array","items":"null"}},
	{"name":"at","type":{"type":"long","logicalType":"timestamp-micros"}},
	{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}},
	{"name":"state","type":{"type":"enum","name":"State","symbols":["NEW","PAID"]}},
	{"name":"tags","type":{"type":"array","items":"string"}},
	{"name":"to","type":["null","Place"]},
	{"name":"more","type":{"type":"map","values":"double"}}]}`}

var orderFields = []schema.Field{
	{Name: "id", Type: schema.Int32}, {Name: "at", Type: schema.Timestamp}, {Name: "ms", Path: "at", Type: schema.Int64}, {Name: "price", Type: schema.Numeric},
	{Name: "state", Type: schema.Text}, {Name: "tags", Type: schema.Text.AsList()}, {Name: "to", Type: schema.JSON},
	{Name: "city", Path: "to.city", Type: schema.Text}, {Name: "weight", Path: "more.kg", Type: schema.Float64},
}

var orderValue = avro(1, 0, 1_700_000_000_123_456, "\x04\xd2", 1, 2, "a", "b", 0, 1, "Bonn", 53111, 1, "kg", 2.5, 0)

func TestAvroRecords(t *testing.T) {
	older := &ingest.WriterSchema{
		ID:     3,
		Format: formatAvro,
		Text:   `{"type":"record","name":"Order","fields":[{"name":"state","type":"string"},{"name":"id","type":"long"}]}`,
	}
	expect(t, decodeRecords(decoderOf(t, "avro", registered, orderFields...),
		framed(orderAvro, orderValue),
		framed(older, avro("OLD", 2)),
		framed(older, avro("OLD", 1<<40)),
		framed(older, avro("OLD")),
		framed(older, avro("OLD", 2, 2)),
		framed(orderAvro, avro(3, 0, 0, "", 0, 0, 0, 0)),
		framed(orderAvro, append(avro(4), slices.Repeat(avro(1<<16), 100)...)),
		framed(&ingest.WriterSchema{ID: 9}, nil),
		framed(&ingest.WriterSchema{ID: 10, Format: formatAvro, Text: `"Unknown"`}, nil),
		framed(&ingest.WriterSchema{ID: 11, Format: formatJSON}, []byte(`{"id":5}`)),
		ingest.Record{Value: []byte(`{"id":6}`)},
		ingest.Record{}),
		`1,2023-11-14T22:13:20.123456,1700000000123,12.34,PAID,[a|b],{"city":"Bonn","zip":53111},Bonn,2.5`,
		"2,NULL,NULL,NULL,OLD,NULL,NULL,NULL,NULL",
		"3,1970-01-01T00:00:00,0,0.00,NEW,[],NULL,NULL,NULL",
		"5,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL",
		`#2 id: value "1099511627776" is out of range for type integer`,
		"#3 malformed Avro: a value is truncated",
		"#4 malformed Avro: 1 unexpected bytes after the record",
		"#6 malformed Avro: the record declares too many values for its size in bytes",
		"#7 schema 9: the schema does not exist in the registry",
		`#8 schema 10: schema: unknown type "Unknown"`,
		"#10 "+string(unframed))
}

func TestAvroWithoutRegistry(t *testing.T) {
	opt := Options{Format: schema.RecordFormat{Skip: 2, Schema: `{"type":"record","name":"r","fields":[{"name":"id","type":"int"},
		{"name":"items","type":{"type":"array","items":{"type":"record","name":"i","fields":[{"name":"at","type":{"type":"long","logicalType":"timestamp-micros"}}]}}}]}`}}
	d := decoderOf(t, "avro", opt, schema.Field{Name: "id", Type: schema.Int32}, schema.Field{Name: "at", Path: "items[*].at", Type: schema.Timestamp})
	expect(t, decodeAll(d, "xx"+string(avro(1, 2, 1000, 1500, 0)), "x"),
		"1,1970-01-01T00:00:00.001", "1,1970-01-01T00:00:00.0015", "#1 record of 1 bytes is shorter than the 2-byte prefix to skip")
}

func TestAvroNestedBytes(t *testing.T) {
	opt := Options{Format: schema.RecordFormat{Schema: `{"type":"record","name":"r","fields":[{"name":"doc","type":{"type":"map","values":["bytes","string"]}},
		{"name":"parts","type":{"type":"array","items":"bytes"}}]}`}}
	d := decoderOf(t, "avro", opt, schema.Field{Name: "doc", Type: schema.JSON}, schema.Field{Name: "part", Path: "parts[*]", Type: schema.Bytea})
	expect(t, decodeAll(d, string(avro(1, "k", 0, "\xff\x00", 0, 1, "\xfe", 0)), string(avro(1, "k", 1, "\xff", 0, 1, "a", 0)), string(avro(0, 1, "ab", 0))),
		`{"k":"ff00"},fe`, "{},6162", "#1 doc: text is not valid UTF-8")
}

func TestDebeziumAvro(t *testing.T) {
	w := &ingest.WriterSchema{ID: 1, Format: formatAvro, Text: `{"type":"record","name":"Envelope","fields":[
		{"name":"before","type":["null",{"type":"record","name":"Value","fields":[{"name":"id","type":"int"},
			{"name":"born","type":{"type":"int","connect.name":"io.debezium.time.Date"}}]}]},
		{"name":"after","type":["null","Value"]},
		{"name":"source","type":{"type":"record","name":"Source","fields":[{"name":"db","type":"string"},{"name":"ts_ms","type":"long"}]}},
		{"name":"op","type":"string"},{"name":"ts_ms","type":["null","long"]}]}`}
	d := decoderOf(t, "debezium", registered, schema.Field{Name: "id", Type: schema.Int32}, schema.Field{Name: "born", Type: schema.Date},
		schema.Field{Name: changeDeleted, Type: schema.Bool}, schema.Field{Name: changeKind, Type: schema.Text},
		schema.Field{Name: changeTime, Type: schema.Int64})
	expect(t, decodeRecords(d,
		framed(w, avro(0, 1, 1, 1, "db", 100, "c", 0)),
		framed(w, avro(1, 1, 1, 1, 1, 2, "db", 101, "u", 1, 999)),
		framed(w, avro(1, 1, 2, 0, "db", 102, "d", 0)),
		framed(w, avro(0, 0, "db", 103, "t", 0)),
		framed(w, avro(0, 0, "db", 104, "d", 0)),
		framed(&ingest.WriterSchema{ID: 2, Format: formatJSON, Text: "{}"}, []byte(`{"after":{"id":2},"op":"r","source":{"ts_ms":5}}`))),
		"1,1970-01-02,false,c,100", "1,1970-01-03,false,u,101", "1,1970-01-03,true,d,102", "NULL,NULL,true,t,103",
		"2,NULL,false,r,5", "#4 the change event has no row in field before")
}

var orderProto = &ingest.WriterSchema{ID: 8, Format: formatProtobuf,
	Imports: []ingest.SchemaImport{{Name: "place.proto", Text: `syntax = "proto3"; message Place { string city = 1; sint32 zip = 2; }`}},
	Text: `syntax = "proto3";
	import "place.proto"; import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
	message Other { int32 id = 9; }
	message Outer { message Order {
		enum State { NEW = 0; PAID = 1; }
		map<string, double> more = 20;
		int64 id = 1; google.protobuf.Timestamp at = 2; google.protobuf.StringValue price = 3; State state = 4;
		repeated string tags = 5; Place to = 6; repeated sint64 sizes = 7; optional fixed32 gift = 8; bytes raw = 9; Order next = 10;
	} }`}

// orderMessage encodes an order with the Protobuf library and prepends its message index.
func orderMessage(t testing.TB, text string) []byte {
	r, err := (&jsonDecoder{}).protobufRows(orderProto)
	if err != nil {
		t.Fatal(err)
	}
	m := dynamicpb.NewMessage(r.(*protobufRows).file.Messages().Get(1).Messages().ByName(protoreflect.Name("Order")))
	if err := protojson.Unmarshal([]byte(text), m); err != nil {
		t.Fatal(err)
	}
	b, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return append(avro(2, 1, 0), b...)
}

const orderText = `{"id":1,"at":"2023-11-14T22:13:20.123Z","price":"12.34","state":"PAID","tags":["a","b"],"to":{"city":"Bonn","zip":-1},
	"more":{"kg":2.5},"sizes":[-1,300],"gift":0,"raw":"AP8=","next":{"id":2}}`

func TestProtobufRecords(t *testing.T) {
	fields := append(slices.Clone(orderFields), schema.Field{Name: "sizes", Type: schema.Int64.AsList()}, schema.Field{Name: "gift", Type: schema.Int32},
		schema.Field{Name: "raw", Type: schema.Bytea}, schema.Field{Name: "next", Path: "next.id", Type: schema.Int32})
	whole := orderMessage(t, orderText)
	expect(t, decodeRecords(decoderOf(t, "protobuf", registered, fields...),
		framed(orderProto, whole),
		framed(orderProto, orderMessage(t, `{}`)),
		// Concatenated messages are merged.
		framed(orderProto, append(orderMessage(t, `{"id":1,"to":{"city":"Rome"},"sizes":[1]}`), orderMessage(t, `{"id":3,"to":{"zip":5},"sizes":[2]}`)[3:]...)),
		framed(orderProto, []byte{0, 9 << 3, 4}),
		framed(orderProto, whole[:len(whole)-1]),
		framed(orderProto, avro(1, 5)),
		framed(orderProto, append(avro(2, 1, 0), 1<<3|2, 0))),
		`1,2023-11-14T22:13:20.123,1700000000123,12.34,PAID,[a|b],{"city":"Bonn","zip":-1},Bonn,2.5,[-1|300],0,00ff,2`,
		"0,NULL,NULL,NULL,NEW,[],NULL,NULL,NULL,[],NULL,,NULL",
		`3,NULL,NULL,NULL,NEW,[],{"city":"Rome","zip":5},Rome,NULL,[1|2],NULL,,NULL`,
		"4,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL",
		"#4 malformed Protobuf: a field is truncated or has an invalid wire type",
		"#5 malformed Protobuf: the record's message index does not match any message type in the schema",
		"#6 malformed Protobuf: the wire type of field id does not match its declared type int64")

	opt := Options{Format: schema.RecordFormat{
		Schema:  `syntax = "proto3"; message A { int32 x = 1; message B { int32 id = 1; } }`,
		Message: "com.shop.Outer$B",
	}}
	expect(t, decodeAll(decoderOf(t, "protobuf", opt, orderFields[0]), "\x08\x07"), "7")
	opt.Format.Message = "C"
	if _, err := New("protobuf", &schema.Schema{Fields: orderFields}, opt); err == nil || !strings.Contains(err.Error(), "message C is not defined") {
		t.Errorf("a message that the file lacks: %v", err)
	}
}

// TestProtobufPlainValues checks that decoding Protobuf scalars directly gives the same result as
// converting the message to JSON first. Adding a column with the path "$" forces that conversion.
func TestProtobufPlainValues(t *testing.T) {
	kinds := map[string]byte{"int32": 0, "int64": 0, "uint32": 0, "uint64": 0, "sint32": 0, "sint64": 0, "bool": 0,
		"fixed32": 5, "sfixed32": 5, "float": 5, "fixed64": 1, "sfixed64": 1, "double": 1, "string": 2, "bytes": 2}
	types := []schema.Type{
		schema.Int32, schema.Int64, schema.Float32, schema.Float64, schema.Bool, schema.Text, schema.Numeric,
		schema.Timestamp, schema.JSON, schema.Bytea, schema.Int64.AsList(),
	}
	for kind, wire := range kinds {
		records := []string{"", "\x0b\x0c"}
		for _, x := range []uint64{1, 7, 1 << 31, 0x3fc00000, math.MaxUint64, 0x4004 << 48} {
			fixed := binary.LittleEndian.AppendUint64(nil, x)
			value := map[byte][]byte{0: binary.AppendUvarint(nil, x), 1: fixed, 5: fixed[:4], 2: {1, byte(x)}}[wire]
			records = append(records, string(append([]byte{1<<3 | wire}, value...)))
		}
		opt := Options{Format: schema.RecordFormat{Schema: `syntax = "proto3"; message R { ` + kind + ` v = 1; }`}}
		for _, typ := range types {
			v := schema.Field{Name: "v", Type: typ}
			want := decodeAll(decoderOf(t, "protobuf", opt, v, schema.Field{Name: "all", Path: "$", Type: schema.JSON}), records...)
			want.Rows.Cols = want.Rows.Cols[:1]
			if got := rows(decodeAll(decoderOf(t, "protobuf", opt, v), records...)); got != rows(want) {
				t.Errorf("%s as %v:\n%s, want\n%s", kind, typ, got, rows(want))
			}
		}
	}
}

// A registered schema that redefines a well-known wrapper must not crash the server.
func TestProtobufFalseWrappers(t *testing.T) {
	w := &ingest.WriterSchema{Format: formatProtobuf,
		Imports: []ingest.SchemaImport{{Name: "google/protobuf/wrappers.proto", Text: `syntax = "proto3"; package google.protobuf; message Int64Value {}`}},
		Text:    `syntax = "proto3"; import "google/protobuf/wrappers.proto"; message R { google.protobuf.Int64Value n = 1; }`}
	d := decoderOf(t, "protobuf", registered, schema.Field{Name: "n", Type: schema.JSON})
	expect(t, decodeRecords(d, framed(w, []byte{0, 1<<3 | 2, 0})), "{}")
}

var commas = schema.RecordFormat{Delimiter: ',', ListDelimiter: ';', Quote: '"', Null: `\N`}

func TestCSVRecords(t *testing.T) {
	fields := []schema.Field{{Name: "id", Type: schema.Int32}, {Name: "state", Type: schema.Text}, {Name: "tags", Type: schema.Int32.AsList()}}
	opt := Options{Format: commas}
	expect(t, decodeAll(decoderOf(t, "csv", opt, fields...), "state,id\r\nx,1\r\ny,2\r\n", "id\n3", "id"),
		"1,x,NULL", "2,y,NULL", "3,NULL,NULL", "#2 the CSV record has no data row")
	opt.Format.Header = "id, other ,state,tags"
	expect(t, decodeAll(decoderOf(t, "csv", opt, fields...), `1,x,"a,""b""",1;2`, `2,,"",`, "3,,\\N,\n4,,\"\n\",5",
		"5,,,\n6,,,1;x", "7", `8,,"a`, `9,,"a"b,`, "10,,\xff,"),
		`1,a,"b",[1|2]`, "2,,NULL", "3,NULL,NULL", "4,\n,[5]",
		`#3 tags: invalid input syntax for type integer: "x"`,
		"#4 malformed CSV: found 1 fields, but the header has 4", "#5 malformed CSV: unterminated quoted field",
		"#6 malformed CSV: unexpected text after the closing quote of a field", "#7 state: text is not valid UTF-8")
}

func TestLenient(t *testing.T) {
	fields := []schema.Field{
		{Name: "at", Type: schema.Int64}, {Name: "x", Type: schema.Float64}, {Name: "s", Type: schema.Text},
		{Name: "l", Type: schema.Int32.AsList()},
	}
	records := []string{`{"at":1,"x":1e505}`, `{"at":2,"s":"a\u0000b"}`, `{"at":3,"l":[1,"x"]}`, `{"at":4,"l":[2]}`, `{"at":"x"}`, `{"at":5,"l":["x",}`}
	expect(t, decodeAll(newJSON(t, Options{Lenient: true, TimeColumn: "at"}, fields...), records...),
		"1,NULL,NULL,NULL", "2,NULL,NULL,NULL", "3,NULL,NULL,NULL", "4,NULL,NULL,[2]",
		`#4 at: invalid input syntax for type bigint: "x"`, "#5 malformed JSON at byte 17: unexpected character '}', expected a value")
	// Elements of a rejected list must not leak into the next list.
	expect(t, decodeAll(newJSON(t, Options{}, fields...), records[2:4]...), "4,NULL,NULL,[2]", `#0 l: invalid input syntax for type integer: "x"`)
}

// FuzzFormats checks that an arbitrary record does not affect its neighbors in the batch.
func FuzzFormats(f *testing.F) {
	whole := orderMessage(f, orderText)
	f.Add(orderValue, orderAvro.Text)
	f.Add(whole, "")
	f.Add([]byte("id,tags\n1,\"a;b\"\n"), `{"type":"record","name":"r","fields":[{"name":"to","type":["null","r"]}]}`)
	binary, csv := decoderOf(f, "avro", registered, orderFields...), decoderOf(f, "csv", Options{Format: commas}, orderFields...)
	f.Fuzz(func(t *testing.T, value []byte, text string) {
		check := func(d ingest.Decoder, good, other ingest.Record) {
			want, _, _ := strings.Cut(rows(decodeRecords(d, good)), "\n")
			out := decodeRecords(d, good, other, good)
			out.Rejected = nil
			if got := rows(out); !strings.HasPrefix(got, want+"\n") || !strings.HasSuffix(got, "\n"+want+"\n") {
				t.Fatalf("beside %q:\n%s\nalone:\n%s", other.Value, got, want)
			}
		}
		check(binary, framed(orderAvro, orderValue), framed(orderAvro, value))
		check(binary, framed(orderAvro, orderValue), framed(&ingest.WriterSchema{Format: formatAvro, Text: text}, value))
		check(binary, framed(orderProto, whole), framed(orderProto, value))
		check(csv, ingest.Record{Value: []byte("id,tags\n1,a")}, ingest.Record{Value: value})
	})
}

// BenchmarkDecodeFormats reads the same events in each format.
func BenchmarkDecodeFormats(b *testing.B) {
	s := demoSchema()
	var avroFields, protoFields, names []string
	for i, f := range s.Fields {
		typ := map[bool]string{true: "int", false: "string"}[f.Type == schema.Int32]
		avroFields = append(avroFields, fmt.Sprintf(`{"name":%q,"type":["null",%q]}`, f.Name, typ))
		protoFields = append(protoFields, fmt.Sprintf("%s %s = %d;", strings.Replace(typ, "int", "int32", 1), f.Name, i+1))
		names = append(names, f.Name)
	}
	inAvro := &ingest.WriterSchema{Format: formatAvro, Text: `{"type":"record","name":"r","fields":[` + strings.Join(avroFields, ",") + "]}"}
	inProto := &ingest.WriterSchema{Format: formatProtobuf, Text: `syntax = "proto3"; message R {` + strings.Join(protoFields, "") + "}"}
	records := map[string][]ingest.Record{"json": demoRecords(50_000)}
	for _, r := range records["json"] {
		var event map[string]any
		if err := json.Unmarshal(r.Value, &event); err != nil {
			b.Fatal(err)
		}
		a, p, cells := []byte{}, []byte{0}, []string{}
		for i, name := range names {
			if text, ok := event[name].(string); ok {
				a, p = append(a, avro(1, text)...), append(append(p, byte(i+1)<<3|2, byte(len(text))), text...)
			} else {
				n := int(event[name].(float64))
				a, p = append(a, avro(1, n)...), binary.AppendUvarint(append(p, byte(i+1)<<3), uint64(n))
			}
			cells = append(cells, fmt.Sprint(event[name]))
		}
		records["avro"], records["protobuf"] = append(records["avro"], framed(inAvro, a)), append(records["protobuf"], framed(inProto, p))
		records["csv"] = append(records["csv"], ingest.Record{Value: []byte(strings.Join(cells, ","))})
	}
	opt := Options{TimeColumn: "creationTimestamp", Format: commas}
	opt.Format.Registry, opt.Format.Header = true, strings.Join(names, ",")
	for _, kind := range []string{"json", "avro", "protobuf", "csv"} {
		b.Run(kind, func(b *testing.B) { benchmarkDecoder(b, decoderOf(b, kind, opt, s.Fields...), records[kind]) })
	}
}
