package decode

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/avroschema"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestAvroWriterAliases(t *testing.T) {
	opt := Options{Format: schema.RecordFormat{Schema: `{"type":"record","name":"r","fields":[{"name":"b","type":"int"},
		{"name":"x","aliases":["b","a"],"type":"int"},{"name":"y","aliases":["a"],"type":"int"}]}`}}
	for aliases, want := range map[bool]string{false: "NULL,1", true: "2,1"} {
		opt.Avro.WriterAliases = aliases
		d := decoderOf(t, "avro", opt, schema.Field{Name: "a", Type: schema.Int32}, schema.Field{Name: "b", Type: schema.Int32})
		expect(t, decodeRecords(d, ingest.Record{Value: avro(1, 2, 3)}), want)
	}
}

func TestAvroReaderSchema(t *testing.T) {
	var opt Options
	opt.Format.Schema = `{"type":"record","name":"r","fields":[{"name":"old","type":"int"},{"name":"unset","type":["null","int"]},
		{"name":"kept","type":{"type":"map","values":"int"}},
		{"name":"items","type":{"type":"array","items":{"type":"record","name":"i","fields":[{"name":"a","type":"string"}]}}}]}`
	opt.Avro.ReaderSchema = `{"type":"record","name":"r","fields":[{"name":"new","aliases":["old"],"type":"long","default":9},
		{"name":"unset","type":["int","null"],"default":9},{"name":"big","type":"long","default":9007199254740993},
		{"name":"required","type":"int"},{"name":"raw","type":"bytes","default":"\u00ff"},
		{"name":"m","type":{"type":"map","values":{"type":"array","items":["null","double","boolean"]}},"default":{"k":[1.5,null,true]}},
		{"name":"items","type":["null",{"type":"array","items":{"type":"record","name":"item","aliases":["ns.i"],"fields":[
			{"name":"b","aliases":["a"],"type":"string"},{"name":"e","type":{"type":"enum","name":"e","symbols":["X","Y"]},"default":"Y"}]}}]},
		{"name":"first","type":"item","default":{"b":"z"}}]}`
	d := decoderOf(t, "avro", opt, schema.Field{Name: "doc", Type: schema.JSON, Path: "$"}, schema.Field{Name: "big", Type: schema.Int64})
	record := avro(1, 0, 1, "k", 5, 0, -2, 4, "p", "q", 0) // The negative count -2 means that the array block's byte size follows.
	const want = `{"new":1,"unset":null,"kept":{"k":5},"items":[{"b":"p","e":"Y"},{"b":"q","e":"Y"}],"big":9007199254740993,"raw":"ff",` +
		`"m":{"k":[1.5,null,true]},"first":{"b":"z","e":"Y"}}`
	out := decodeRecords(d, ingest.Record{Value: record})
	if out.Rows.N != 1 || string(out.Rows.Cols[0].Bytes(0)) != want || out.Rows.Cols[1].Value(0).I != 9007199254740993 {
		t.Errorf("got %s, rejected %v", rows(out), out.Rejected)
	}

	// Defaults must not change which records are valid.
	plain := decoderOf(t, "avro", Options{Format: opt.Format}, schema.Field{Name: "doc", Type: schema.JSON, Path: "$"})
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		r := ingest.Record{Value: slices.Concat(record, []byte{0})[:1+random.IntN(len(record)+1)]}
		r.Value[random.IntN(len(r.Value))] = byte(random.IntN(256))
		if got, want := decodeRecords(d, r), decodeRecords(plain, r); got.Rows.N != want.Rows.N {
			t.Fatalf("%x: rejected %v, but %v without defaults", r.Value, got.Rejected, want.Rejected)
		}
	}

	for _, field := range []string{
		`"type":"int","default":"1"`, `"type":"int","default":3000000000`,
		`"type":"string","default":null`, `"type":"r","default":{}`,
	} {
		if _, err := avroschema.ParseReader(`{"type":"record","name":"r","fields":[{"name":"a",` + field + `}]}`); err == nil {
			t.Errorf("%s was accepted", field)
		}
	}
}
