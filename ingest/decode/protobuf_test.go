package decode

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func protoBytes(number protowire.Number, value string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), value))
}

func TestProtobufBuiltinImports(t *testing.T) {
	text := `syntax = "proto3";`
	for name := range builtinImports {
		text += `import "` + name + `";`
	}
	text += `message R { google.type.Date day = 1 [(confluent.field_meta) = { doc: "d", params: [{ key: "k", value: "v" }] }];
		confluent.type.Decimal price = 2; google.type.TimeOfDay clock = 3; google.type.Money cost = 4; }`
	d := decoderOf(t, "protobuf", Options{Format: schema.RecordFormat{Schema: text}},
		schema.Field{Name: "day", Type: schema.Date}, schema.Field{Name: "units", Path: "cost.units", Type: schema.Int64},
		schema.Field{Name: "price", Type: schema.Numeric}, schema.Field{Name: "clock", Type: schema.Time})
	expect(t, decodeAll(d, protoBytes(1, "\x08\xe8\x0f\x10\x03\x18\x01")+protoBytes(2, protoBytes(1, "\xfb\x2e")+"\x18\x02")+
		protoBytes(3, "\x08\x01\x20\xe8\x07")+protoBytes(4, "\x10\x09"), ""),
		"2024-03-01,9,-12.34,3600000001", "NULL,NULL,NULL,NULL")
}

func TestProtobufStruct(t *testing.T) {
	props, err := structpb.NewStruct(map[string]any{"plan": "pro", "seats": 1e6, "list": []any{true, nil, map[string]any{}, 0.5}})
	if err != nil {
		t.Fatal(err)
	}
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(props)
	if err != nil {
		t.Fatal(err)
	}
	opt := Options{Format: schema.RecordFormat{Schema: `syntax = "proto3"; import "google/protobuf/struct.proto";
		message R { google.protobuf.Struct props = 1; google.protobuf.Value v = 2; }`}}
	record := protoBytes(1, string(encoded)) + protoBytes(2, string(binary.LittleEndian.AppendUint64([]byte{0x11}, math.Float64bits(7))))
	expect(t, decodeAll(decoderOf(t, "protobuf", opt, schema.Field{Name: "props", Type: schema.JSON}, schema.Field{Name: "v", Type: schema.Int32}), record),
		`{"list":[true,null,{},0.5],"plan":"pro","seats":1000000},7`)
	expect(t, decodeAll(decoderOf(t, "protobuf", opt, schema.Field{Name: "plan", Path: "props.plan", Type: schema.Text}), record), "pro")
}

func TestProtobufMessageNames(t *testing.T) {
	const text = `syntax = "proto3"; package shop;
		message Order { message Item { string ordered = 1; } message Note { string x = 1; } message Line { string line = 1; } }
		message Cart { message Note { string carted = 1; } }
		message Item { string top = 1; }`
	f := func(name, want string) {
		t.Helper()
		d, err := New("protobuf", &schema.Schema{Fields: []schema.Field{{Name: "all", Path: "$", Type: schema.JSON}}},
			Options{Format: schema.RecordFormat{Schema: text, Message: name}})
		var got string
		if err != nil {
			got = err.Error()
		} else {
			got = rows(decodeAll(d, protoBytes(1, "v")))
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	f("shop.Order.Item", "ordered")
	f("Order.Item", "ordered")
	f("com.shop.Protos$Order$Item", "ordered")
	f("shop.Item", "top")
	f("Item", "top")
	f("com.shop.Protos$Item", "top")
	f("Cart.Note", "carted")
	f("Line", "line")
	f("Note", "ambiguous")
}

func TestProtobufGroups(t *testing.T) {
	fields := []schema.Field{{Name: "city", Path: "place.city", Type: schema.Text}, {Name: "n", Path: "item[*].n", Type: schema.Int32}}
	place, item := "\x0b"+protoBytes(2, "Bonn")+"\x0c", "\x1b\x20\x07\x1c"
	for _, text := range []string{
		`syntax = "proto2"; message R { optional group Place = 1 { optional string city = 2; } repeated group Item = 3 { optional int32 n = 4; } }`,
		`edition = "2023"; option features.message_encoding = DELIMITED;
			message R { Place place = 1; repeated Item item = 3; } message Place { string city = 2; } message Item { int32 n = 4; }`,
	} {
		d := decoderOf(t, "protobuf", Options{Format: schema.RecordFormat{Schema: text}}, fields...)
		expect(t, decodeAll(d, item+place+item, item[:3]), "Bonn,7", "Bonn,7", "#1 malformed Protobuf: a field is truncated or has an invalid wire type")
	}
}

// Of the members of a oneof, the last one on the wire is set.
func TestProtobufOneof(t *testing.T) {
	opt := Options{Format: schema.RecordFormat{Schema: `syntax = "proto3"; import "google/protobuf/struct.proto";
		message R { oneof id { int32 n = 1; string s = 2; R next = 3; } oneof other { bool b = 4; google.protobuf.Value v = 5; } }`}}
	d := decoderOf(t, "protobuf", opt, schema.Field{Name: "n", Type: schema.Int32}, schema.Field{Name: "s", Type: schema.Text},
		schema.Field{Name: "next", Type: schema.JSON}, schema.Field{Name: "v", Type: schema.JSON})
	n, s, b := "\x08\x07", protoBytes(2, "x"), "\x20\x01"
	expect(t, decodeAll(d, n+s, s+n, protoBytes(3, b)+protoBytes(3, s+n), protoBytes(3, b)+n+protoBytes(3, s), n+protoBytes(5, protoBytes(3, "x")+b)),
		"NULL,x,NULL,NULL", "7,NULL,NULL,NULL", `NULL,NULL,{"n":7,"b":true},NULL`, `NULL,NULL,{"s":"x"},NULL`, "7,NULL,NULL,true")
}

func TestCostlyRegistrySchemas(t *testing.T) {
	d := decoderOf(t, "protobuf", Options{Format: schema.RecordFormat{Registry: true}}, schema.Field{Name: "i", Type: schema.Int32})
	f := func(body, wantReason string) {
		t.Helper()
		var out ingest.Decoded
		w := &ingest.WriterSchema{Format: formatProtobuf, Text: `syntax = "proto3"; message M { int32 i = 1; ` + body + `}`}
		before := testutil.AllocatedBytes()
		d.Decode([]ingest.Record{{Value: []byte("\x00\x00\x00\x00\x01\x00"), Schema: w}}, &out)
		if got := fmt.Sprint(out.Rejected); !strings.Contains(got, wantReason) || wantReason == "" && out.Rows.N != 1 {
			t.Errorf("got the rejections %.200s, want %q", got, wantReason)
		}
		if allocated := testutil.AllocatedBytes() - before; allocated > 64<<20 {
			t.Errorf("allocated %d bytes", allocated)
		}
	}
	brackets := strings.Repeat("{<[", 100)
	f(`/* `+brackets+` */ string s = 2 [json_name = '`+brackets+`', deprecated = true]; // `+brackets+"\n", "")
	f("option (x) = "+strings.Repeat("{a", 1000)+":1"+strings.Repeat("}", 1000)+";", "levels deep")
	f(strings.Repeat(" ", ingest.MaxSchemaBytes), "the limit is")
	f("message "+strings.Repeat("N", 2000)+" {}", "a name of more")
	f("option (x)"+strings.Repeat(" . r", 1000)+" = 1;", "a name of more")
	f(strings.Repeat("message "+strings.Repeat("N", 1000)+" {", 20)+strings.Repeat("int32 f = 1;", 5000), "too many declarations")
	var fields, values strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&fields, "E f%d = %d;", i, i+2)
		fmt.Fprintf(&values, "V%d = %d;", i, i)
	}
	f(fields.String()+"enum E {"+values.String()+"}", "")
}

func TestProtobufExpansionIsBounded(t *testing.T) {
	testutil.Slow(t)
	text := `syntax = "proto3"; message R { R r = 1; int32 n = 2; repeated E e = 3; } enum E { ` + strings.Repeat("X", 1000) + ` = 0; }`
	d := decoderOf(t, "protobuf", Options{Format: schema.RecordFormat{Schema: text}}, schema.Field{Name: "r", Type: schema.JSON})
	pieces := protoBytes(9, strings.Repeat("x", 1<<20))
	for range 70 {
		pieces = protoBytes(1, "") + protoBytes(1, pieces)
	}
	for want, record := range map[string]string{
		"merging":           pieces,
		"fields":            strings.Repeat("\x10\x01", 1<<21+1),
		"converted to JSON": protoBytes(1, protoBytes(3, strings.Repeat("\x00", 140_000))),
	} {
		if out := decodeAll(d, record); len(out.Rejected) != 1 || !strings.Contains(out.Rejected[0].Reason, want) {
			t.Errorf("got %v, want a rejection with %q", out.Rejected, want)
		}
		expect(t, decodeAll(d, protoBytes(1, "\x10\x01")+protoBytes(1, "")), `{"n":1,"e":[]}`)
	}
}
