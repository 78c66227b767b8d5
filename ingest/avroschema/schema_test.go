package avroschema_test

import (
	"testing"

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
