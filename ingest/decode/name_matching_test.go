package decode

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestJSONNamesInAnyCase(t *testing.T) {
	for _, kind := range []string{"json", "debezium"} {
		d := decoderOf(t, kind, Options{}, schema.Field{Name: "userid", Type: schema.Int32}, schema.Field{Name: "Quoted", Type: schema.Int32},
			schema.Field{Name: "city", Path: "home.city", Type: schema.Text}, schema.Field{Name: "größe", Type: schema.Int32})
		check := func() {
			t.Helper()
			expect(t, decodeAll(d,
				`{"userId":1,"quoted":1,"Home":{"CITY":"a"},"GRÖßE":5}`,
				`{"userid":2,"userId":0,"Quoted":2}`,
				`{"userId":0,"userid":3,"USERID":0}`,
				`{"userId":"no number","userid":4,"HOME":{"city":"x"},"home":{"city":"b"}}`,
				`{"userid":null,"userId":0}`,
				`{"userId":"no number"}`),
				"1,NULL,a,5", "2,2,NULL,NULL", "3,NULL,NULL,NULL", "4,NULL,b,NULL", "NULL,NULL,NULL,NULL",
				`#5 userid: invalid input syntax for type integer: "no number"`)
		}
		check()
		check() // again, now that the decoder has cached the key spellings

		// A decoder with a full key cache produces the same rows.
		d = decoderOf(t, kind, Options{}, schema.Field{Name: "userid", Type: schema.Int32}, schema.Field{Name: "Quoted", Type: schema.Int32},
			schema.Field{Name: "city", Path: "home.city", Type: schema.Text}, schema.Field{Name: "größe", Type: schema.Int32})
		var keys []string
		for i := range 2 * maxForeignKeys {
			keys = append(keys, fmt.Sprintf(`"k%d":0`, i))
		}
		if out := decodeAll(d, "{"+strings.Join(keys, ",")+"}"); len(out.Unmatched) != maxForeignKeys {
			t.Errorf("%d unmatched fields are reported, want %d", len(out.Unmatched), maxForeignKeys)
		}
		check()
	}
}

func TestNamesInAllFormats(t *testing.T) {
	f := func(kind string, format schema.RecordFormat, record string) {
		t.Helper()
		d := decoderOf(t, kind, Options{Format: format}, schema.Field{Name: "userid", Type: schema.Int32},
			schema.Field{Name: "n", Type: schema.Int32}, schema.Field{Name: "missing", Type: schema.Int32})
		out := decodeRecords(d, ingest.Record{Value: []byte(record)}, ingest.Record{Value: []byte(record)})
		expect(t, out, "1,2,NULL", "1,2,NULL")
		if !slices.Equal(out.Unmatched, []string{"extra"}) || !slices.Equal(out.Filled, []bool{true, true, false}) {
			t.Errorf("%s: unmatched fields %q, filled columns %v", kind, out.Unmatched, out.Filled)
		}
	}
	f("json", schema.RecordFormat{}, `{"userId":1,"n":2,"N":3,"extra":4}`)
	f("debezium", schema.RecordFormat{}, `{"op":"c","after":{"userId":1,"n":2,"N":3,"extra":4}}`)
	f("csv", schema.RecordFormat{Delimiter: ',', Quote: '"'}, "userId,n,N,extra\n1,2,3,4")
	f("avro", schema.RecordFormat{Schema: `{"type":"record","name":"r","fields":[{"name":"userId","type":"int"},
		{"name":"n","type":"int"},{"name":"N","type":"int"},{"name":"extra","type":"int"}]}`}, string(avro(1, 2, 3, 4)))
	f("protobuf", schema.RecordFormat{Schema: `syntax = "proto3"; message R { int32 userId = 1; int32 n = 2; int32 N = 3; int32 extra = 4; }`},
		"\x08\x01\x10\x02\x18\x03\x20\x04")
}

func TestUnmatchedNestedFields(t *testing.T) {
	d := newJSON(t, Options{}, schema.Field{Name: "a", Path: "o.a", Type: schema.Int32},
		schema.Field{Name: "doc", Type: schema.JSON}, schema.Field{Name: "b", Path: "doc.b", Type: schema.Int32})
	if out := decodeAll(d, `{"o":{"a":1,"x":2},"doc":{"b":1,"stored":2}}`); !slices.Equal(out.Unmatched, []string{"o.x"}) {
		t.Errorf("unmatched fields %q", out.Unmatched)
	}
}
