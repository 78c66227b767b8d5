package decode

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A few bytes of Avro can stand for far larger values. Neither a record nor a batch may expand
// without bound.
func TestAvroExpansionIsBounded(t *testing.T) {
	testutil.Slow(t)
	arrayOf := func(items string) *ingest.WriterSchema {
		return &ingest.WriterSchema{
			Format: formatAvro,
			Text:   `{"type":"record","name":"R","fields":[{"name":"a","type":{"type":"array","items":` + items + `}}]}`,
		}
	}
	d := decoderOf(t, "avro", registered, schema.Field{Name: "a", Type: schema.Text.AsList()})
	if out := decodeRecords(d, framed(arrayOf(`"null"`), avro(65_000, 0))); len(out.Rejected) != 1 {
		t.Error("65,000 items in four bytes were accepted")
	}
	long := framed(arrayOf(`{"type":"enum","name":"E","symbols":["`+strings.Repeat("x", 1<<20)+`"]}`), avro(1, 0, 0))
	if out := decodeRecords(d, slices.Repeat([]ingest.Record{long}, ingest.MaxRepeatedBytes>>20+1)...); !out.TooLarge {
		t.Errorf("a batch of %d long rows was accepted", out.Rows.N)
	}
	if out := decodeRecords(d, long, long); out.TooLarge || out.Rows.N != 2 {
		t.Errorf("a small batch gives %d rows", out.Rows.N)
	}
}

func TestEmptyObjectsAreBounded(t *testing.T) {
	testutil.Slow(t)
	fields := make([]schema.Field, 1024)
	for i := range fields {
		fields[i] = schema.Field{Name: "c" + strconv.Itoa(i), Type: schema.Bool}
	}
	record := ingest.Record{Value: []byte(strings.Repeat("{}", maxRecordValues/len(fields)+2))}
	if out := decodeRecords(decoderOf(t, "json", Options{}, fields...), record); len(out.Rejected) != 1 {
		t.Errorf("%d bytes gave %d rows of %d columns", len(record.Value), out.Rows.N, len(fields))
	}
}
