package decode

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/json/ndjson"
	"github.com/alluviumdb/alluvium/internal/schema"
)

var withUnknown = []schema.Field{{Name: "n", Type: schema.Int32}, {Name: "extra", Type: schema.JSON, Path: schema.UnknownFieldsPath}}

func TestUnknownFields(t *testing.T) {
	f := func(kind string, format schema.RecordFormat, record, want string) {
		t.Helper()
		d := decoderOf(t, kind, Options{Format: format}, withUnknown...)
		// The fields of a rejected record must not appear in the next one.
		out := decodeRecords(d, ingest.Record{Value: []byte(`{"x":1,"n":"`)}, ingest.Record{Value: []byte(record)})
		if out.Rows.N != 1 || out.Rows.Cols[0].Value(0).I != 1 || string(out.Rows.Cols[1].Bytes(0)) != want || len(out.Unmatched) > 0 {
			t.Errorf("%s: got %.200s, rejected %v; want %.200s", kind, rows(out), out.Rejected, want)
		}
	}
	f("json", schema.RecordFormat{}, `{"n":1}`, "")
	f("json", schema.RecordFormat{}, `{"a\"" : [1], "n":1,"N":2,"extra":null}`, `{"a\"":[1],"extra":null}`)
	f("csv", schema.RecordFormat{Delimiter: ',', Quote: '"'}, "n,N,a,b\n1,2,3,", `{"a":"3","b":null}`)
	f("avro", schema.RecordFormat{Schema: `{"type":"record","name":"r","fields":[{"name":"n","type":"int"},
		{"name":"N","type":"int"},{"name":"a","type":"int"}]}`}, string(avro(1, 2, 3)), `{"a":3}`)
	f("protobuf", schema.RecordFormat{Schema: `syntax = "proto3"; message R { int32 n = 1; int32 a = 2; }`}, "\x08\x01\x10\x03", `{"a":3}`)
	var keys strings.Builder
	for i := range 4 * maxForeignKeys {
		fmt.Fprintf(&keys, `,"k%d":0`, i)
	}
	f("json", schema.RecordFormat{}, `{"n":1`+keys.String()+`,"N":2}`, "{"+keys.String()[1:]+"}")
}

func TestAutomaticColumnKeepsMisfits(t *testing.T) {
	f := func(kind string, format schema.RecordFormat, record string) {
		t.Helper()
		fields := slices.Clone(withUnknown)
		if out := decodeAll(decoderOf(t, kind, Options{Format: format}, fields...), record); len(out.Rejected) != 1 {
			t.Errorf("%s: a declared column gave %s", kind, rows(out))
		}
		fields[0].Automatic = true
		expect(t, decodeAll(decoderOf(t, kind, Options{Format: format}, fields...), record), `NULL,{"n":"x"}`)
	}
	f("json", schema.RecordFormat{}, `{"N":"x"}`)
	f("csv", schema.RecordFormat{Delimiter: ',', Quote: '"'}, "n\nx")
	f("avro", schema.RecordFormat{Schema: `{"type":"record","name":"r","fields":[{"name":"n","type":"string"}]}`}, "\x02x")
	f("protobuf", schema.RecordFormat{Schema: `syntax = "proto3"; message R { string n = 1; }`}, "\x0a\x01x")
}

func TestAutomaticColumnKeepsAnnotatedMisfit(t *testing.T) {
	fields := slices.Clone(withUnknown)
	fields[0].Automatic = true
	expect(t, decodeAll(newJSON(t, Options{Exported: true}, fields...), ndjson.AnnotationPrefix+`"n":"x"},"n":"x"}`), `NULL,{"n":"x"}`)
}
