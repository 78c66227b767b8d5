package decode

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func csvOptions(header string) Options {
	return Options{Format: schema.RecordFormat{Delimiter: ',', Quote: '"', Header: header}}
}

func TestWideCSV(t *testing.T) {
	gap := strings.Repeat(",", 5000)
	d := decoderOf(t, "csv", csvOptions("a"+gap+"b"), schema.Field{Name: "b", Type: schema.Int64})
	out := decodeRecords(d, ingest.Record{Value: []byte("1" + gap + "2")}, ingest.Record{Value: []byte(gap + "2" + gap)})
	if out.Rows.N != 1 || out.Rows.Cols[0].Int64s[0] != 2 || !strings.Contains(out.Rejected[0].Reason, "found 10001 fields") {
		t.Errorf("got %d rows, rejected %v", out.Rows.N, out.Rejected)
	}
}

func TestEmptyLineOfOneColumnIsNull(t *testing.T) {
	n := schema.Field{Name: "n", Type: schema.Int32}
	expect(t, decodeAll(decoderOf(t, "csv", csvOptions("n"), n), "1\n\n2\n", "3\r\n\r\n4\r\n", "\n"), "1", "NULL", "2", "3", "NULL", "4", "NULL")
	expect(t, decodeRecords(decoderOf(t, "csv", csvOptions("n"), n), ingest.Record{Value: []byte{}}), "NULL")
	expect(t, decodeAll(decoderOf(t, "csv", csvOptions(""), n), "n\r\n\r\n1", "n,m\n\n2,2\n\n", "n\r\n"), "NULL", "1", "2", "#2 the CSV record has no data row")
}

func BenchmarkCSVRecords(b *testing.B) {
	var fields []schema.Field
	for i, typ := range []schema.Type{schema.Int64, schema.Text, schema.Text, schema.Float64, schema.Text, schema.Int32} {
		fields = append(fields, schema.Field{Name: "c" + strconv.Itoa(i), Type: typ})
	}
	for name, line := range map[string]string{
		"plain": "12345,DE,some product name,12.50,,7", "quoted": `12345,"DE","some ""product"" name",12.50,"",7`, "short": "1,a,b,2,c,3",
	} {
		b.Run(name, func(b *testing.B) {
			d, records := decoderOf(b, "csv", csvOptions("c0,c1,c2,c3,c4,c5"), fields...), slices.Repeat([]ingest.Record{{Value: []byte(line)}}, 1000)
			var out ingest.Decoded
			for b.Loop() {
				d.Decode(records, &out)
			}
		})
	}
}
