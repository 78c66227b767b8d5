package transform

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
)

// An Avro value below fieldsToUnnest converts like the same value at the top level, or is rejected like it.
func TestUnnestedValuesKeepTheirType(t *testing.T) {
	long := func(x int64) string { return string(binary.AppendVarint(nil, x)) }
	for avroType, value := range map[string]string{
		`{"type":"long","logicalType":"time-micros"}`:                      long(3_600_000_001),
		`{"type":"int","logicalType":"date"}`:                              long(19_000),
		`{"type":"long","logicalType":"timestamp-millis"}`:                 long(1000),
		`{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}`: long(1_700_000_000_123_456),
		`"bytes"`: long(2) + "00",
	} {
		writer := &ingest.WriterSchema{Format: "AVRO", Text: fmt.Sprintf(`{"type":"record","name":"r","fields":[{"name":"top","type":%s},
			{"name":"l","type":{"type":"array","items":{"type":"record","name":"e","fields":[{"name":"v","type":%[1]s}]}}}]}`, avroType)}
		record := ingest.Record{Schema: writer, Value: []byte(strings.Repeat("\x00", ingest.FrameBytes) + value + long(1) + value + long(0))}
		for _, typ := range []string{"BYTES", "TIMESTAMP", "LONG", "STRING"} {
			for _, other := range []string{"n:INT", "l:JSON"} { // a column can store the array too
				read := func(column string) string {
					tab := table(t, column+":"+typ+" "+other, `"complexTypeConfig":{"fieldsToUnnest":["l"]}`)
					tab.Schema.PostgresInput = true
					got, _, _ := strings.Cut(inBatches(t, newDecoder(t, tab), []ingest.Record{record}, 1)[0], "|")
					return strings.Replace(got, column+": ", "", 1)
				}
				if got, want := read("l.v"), read("top"); got != want {
					t.Errorf("%s as %s beside %s: got %s, want %s", avroType, typ, other, got, want)
				}
			}
		}
	}
}
