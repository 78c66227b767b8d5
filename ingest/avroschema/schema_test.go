package avroschema_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/avroschema"
)

func TestAvroSchemasWithRepetitions(t *testing.T) {
	for _, fields := range []string{`{"name":"a","type":["R","R"]}`, `{"name":"a","type":"R"},{"name":"a","type":"R"}`} {
		if _, err := avroschema.Parse(`{"type":"record","name":"R","fields":[` + fields + `]}`); err == nil {
			t.Errorf("%s was accepted", fields)
		}
	}
}

// These fields violate the specification, but their data can be decoded.
func TestLenientSchemas(t *testing.T) {
	for _, field := range []string{
		`"string","default":null`,
		`{"type":"bytes","logicalType":"decimal","scale":2}`,
		`["long",{"type":"long","logicalType":"timestamp-millis"}]`,
		`{"type":{"type":"int"}}`,
		`{"type":"fixed","name":"f","size":1}},{"name":"b","type":{"type":"fixed","name":"f","size":1}`,
		`{"type":"fixed","name":"x.f","size":1}},{"name":"b","type":"f"`,
	} {
		if _, err := avroschema.Parse(`{"type":"record","name":"R","fields":[{"name":"a","type":` + field + `}]}`); err != nil {
			t.Errorf("%s: %v", field, err)
		}
	}
}

func TestValueTypeOfRecursiveRecord(t *testing.T) {
	typ, err := avroschema.Parse(`{"type":"enum","name":"E","symbols":["x"]}`, `{"type":"record","name":"R","fields":[
		{"name":"next","type":["null","R"]},{"name":"tags","type":{"type":"array","items":"E"}},
		{"name":"days","type":{"type":"map","values":{"type":"int","connect.name":"io.debezium.time.Date"}}}]}`)
	if err != nil {
		t.Fatal(err)
	}
	v := typ.ValueType()
	if f := v.Fields; f[0].Type != v || f[1].Type.Elem.Kind != ingest.TextValue || f[2].Type.Values.Kind != ingest.DateValue {
		t.Errorf("unexpected fields %+v", f)
	}
}
