package decode

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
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
	f("csv", schema.RecordFormat{Delimiter: ',', Quote: '"'}, "n,N,a,b\n1,2,3,", `{"a":"3"}`)
	f("avro", schema.RecordFormat{Schema: `{"type":"record","name":"r","fields":[{"name":"n","type":"int"},
		{"name":"N","type":"int"},{"name":"a","type":"int"}]}`}, string(avro(1, 2, 3)), `{"a":3}`)
	f("protobuf", schema.RecordFormat{Schema: `syntax = "proto3"; message R { int32 n = 1; int32 a = 2; }`}, "\x08\x01\x10\x03", `{"a":3}`)
	var keys strings.Builder
	for i := range 4 * maxForeignKeys {
		fmt.Fprintf(&keys, `,"k%d":0`, i)
	}
	f("json", schema.RecordFormat{}, `{"n":1`+keys.String()+`,"N":2}`, "{"+keys.String()[1:]+"}")
}
