package avroschema_test

import (
	"strings"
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

func TestNamespaceIsLimited(t *testing.T) {
	for length, valid := range map[int]bool{4096: true, 4097: false} {
		space := strings.Repeat("x", length)
		for _, name := range []string{`"` + space + `.R"`, `"R","namespace":"` + space + `"`} {
			if _, err := avroschema.Parse(`{"type":"record","name":` + name + `,"fields":[{"name":"a","type":"` + space + `.R"}]}`); (err == nil) != valid {
				t.Errorf("%d bytes: got %v", length, err)
			}
		}
	}
}
