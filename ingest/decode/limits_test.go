package decode

import (
	"context"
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

func TestExponentsInNestedArraysAreLimited(t *testing.T) {
	grid := schema.Type{ID: schema.TypeNumeric, List: true, More: 1}
	d := newJSON(t, Options{PostgresInput: true}, schema.Field{Name: "a", Type: schema.NestedOf(grid)})
	for array, wantRows := range map[string]int{
		`[[1e300, -2.5E-30]]`: 1,
		`[[9e131000]]`:        0,
		`"{{9e13\\1000}}"`:    0,
		"[[" + strings.Repeat("1e399,", 50_000) + "1]]": 0,
	} {
		if out := decodeAll(d, `{"a":`+array+"}"); out.Rows.N != wantRows {
			t.Errorf("%.30s: got %d rows", array, out.Rows.N)
		}
	}
}

func TestLongArraysStopWithTheScope(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	d := newJSON(t, Options{PostgresInput: true, Scope: func() context.Context { return ctx }}, schema.Field{Name: "a", Type: schema.Float64.AsList()})
	elements := strings.Repeat("1,", 10_000) + "1"
	for _, array := range []string{"[" + elements + "]", `"{` + elements + `}"`} {
		if out := decodeAll(d, `{"a":`+array+"}"); out.Rows.N != 0 {
			t.Errorf("%.10s was read to its end", array)
		}
	}
}
