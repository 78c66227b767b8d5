package decode

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestGrowthIsLimited(t *testing.T) {
	f := func(fields []schema.Field, text string) {
		t.Helper()
		d, record := decoderOf(t, "json", Options{}, fields...), ingest.Record{Value: []byte(text)}
		var out ingest.Decoded
		if d.Decode([]ingest.Record{record, record}, &out); !out.TooLarge {
			t.Error("the batch was not split")
		}
		if d.Decode([]ingest.Record{record}, &out); len(out.Rejected) != 1 || !strings.Contains(out.Rejected[0].Reason, reasonGrowth) {
			t.Errorf("got the rejections %v", out.Rejected)
		}
	}
	f([]schema.Field{{Name: "a", Type: schema.Type{ID: schema.TypeChar, Length: 10_000_000}.AsList()}}, `{"a":[1,2,3,4,5,6,7,8]}`)
	var copies []schema.Field
	for i := range 80 {
		copies = append(copies, schema.Field{Name: fmt.Sprint("c", i), Type: schema.Text, Path: "$.a"})
	}
	f(copies, `{"a":"`+strings.Repeat("x", 1<<20)+`"}`)
}

func TestLargeDefaultsAreExpandedOnlyForRecords(t *testing.T) {
	const length = 1 << 20
	var fields []schema.Field
	for i := range 100 {
		fields = append(fields, schema.Field{Name: fmt.Sprint("c", i), Type: schema.Type{ID: schema.TypeChar, Length: length}, Default: "a", HasDefault: true})
	}
	opt := Options{DefaultsOmitted: func(*schema.Field) bool { return true }}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	d := decoderOf(t, "json", opt, fields...)
	if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > 50*length {
		t.Errorf("the decoder allocated %d bytes", after.TotalAlloc-before.TotalAlloc)
	}
	if out := decodeAll(d, `{}`); len(out.Rejected) != 1 || !strings.Contains(out.Rejected[0].Reason, reasonGrowth) {
		t.Errorf("got the rejections %v", out.Rejected)
	}
	// Forty defaults fit into a record only if each counts once.
	if out := decodeAll(decoderOf(t, "json", opt, fields[:40]...), `{}`); out.Rows.N != 1 || len(out.Rows.Cols[39].Data) != length {
		t.Errorf("got %d rows and the rejections %v", out.Rows.N, out.Rejected)
	}
}

func TestDeepPathIsRejected(t *testing.T) {
	if _, err := parseSteps("$" + strings.Repeat(".a", maxPathSteps+1)); err == nil {
		t.Error("the path was accepted")
	}
}

func TestCopiesCountInEveryFormat(t *testing.T) {
	text := strings.Repeat("x", 1<<17)
	for format, record := range map[string]string{
		"csv":  "a\n" + text,
		"avro": string(avro(text)),
		"debezium": `{"schema":{"type":"struct","fields":[{"field":"after","type":"struct",
			"fields":[{"field":"a","type":"string","name":"io.debezium.data.Json"}]}]},
			"payload":{"op":"c","before":null,"after":{"a":"` + text + `"}}}`,
	} {
		grown := 0
		opt := Options{Reserve: func(n int) bool { grown += n; return true }}
		opt.Format.Schema = `{"type":"record","name":"R","fields":[{"name":"a","type":"string"}]}`
		d := decoderOf(t, format, opt, schema.Field{Name: "a", Type: schema.Text}, schema.Field{Name: "b", Type: schema.Text, Path: "a"})
		if out := decodeAll(d, record); out.Rows.N != 1 || (grown-len(record)+1<<10)/len(text) != 1 {
			t.Errorf("%s: got %d rows and a growth of %d bytes", format, out.Rows.N, grown)
		}
	}
}

func TestFillerLimitsEachList(t *testing.T) {
	testutil.Slow(t)
	for _, typ := range []schema.Type{{ID: schema.TypeChar, Length: 1000}, schema.JSONB} {
		f, err := NewFiller(&schema.Field{Type: typ.AsList()}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if reason := f.ListCell([]byte(strings.Repeat("1e999;", 70_000)), 0); reason != reasonGrowth {
			t.Errorf("%v: got %q for a long list", typ, reason)
		}
		if reason := f.ListCell([]byte("1e999"), 0); reason != "" {
			t.Errorf("%v: got %q for the next list", typ, reason)
		}
	}
}

// A caller bounds its memory by what a decoder reserves, so that must cover the vectors.
func TestValuesAreReserved(t *testing.T) {
	const n = 100_000
	list, ones := schema.Field{Name: "a", Type: schema.Numeric.AsList()}, strings.Repeat("1,", n)
	f := func(format string, field schema.Field, avroType, record string) {
		t.Helper()
		reserved := 0
		opt := Options{Reserve: func(n int) bool { reserved += n; return true }}
		opt.Format.Delimiter = '|'
		opt.Format.Schema = `{"type":"record","name":"R","fields":[{"name":"a","type":` + avroType + `}]}`
		out := decodeAll(decoderOf(t, format, opt, field), record)
		if len(out.Rejected) > 0 || int64(reserved) < out.Rows.Cols[0].MemoryBytes()/2 {
			t.Errorf("%s %.20q: %d bytes were reserved for %d; rejected: %v", format, record, reserved, out.Rows.Cols[0].MemoryBytes(), out.Rejected)
		}
	}
	f("json", list, "", `{"a":[`+ones+`1]}`)
	f("csv", list, "", "a\n{"+ones+"1}")
	f("csv", list, "", "a\n"+strings.Repeat("1;", n))
	f("json", schema.Field{Name: "a", Type: schema.Numeric}, "", strings.Repeat(`{"a":1}`, n))
	f("json", schema.Field{Name: "a", Type: schema.Text}, "", `{"a":"`+ones+`"}`)
	zeros := string(avro(n)) + strings.Repeat("\x00", n+1)
	enums := `{"type":"array","items":{"type":"enum","name":"E","symbols":["` + strings.Repeat("x", 50) + `"]}}`
	f("avro", list, `{"type":"array","items":"int"}`, zeros)
	f("avro", schema.Field{Name: "a", Type: schema.Text.AsList()}, enums, zeros)
	f("avro", schema.Field{Name: "a", Type: schema.JSON}, enums, zeros)
}

func TestValuesOfARecordAreLimited(t *testing.T) {
	testutil.Slow(t)
	d := newJSON(t, Options{}, schema.Field{Name: "a", Type: schema.Numeric.AsList()})
	for _, record := range []string{
		`{"a":[` + strings.Repeat("1,", maxValuesBytes/valueBytes) + `1]}`,
		strings.Repeat(`{"a":[`+strings.Repeat("1,", 1023)+`1]}`, maxValuesBytes/valueBytes/1024+1),
	} {
		if out := decodeAll(d, record, `{"a":[1]}`); out.Rows.N != 1 || len(out.Rejected) != 1 || !strings.Contains(out.Rejected[0].Reason, reasonManyValues) {
			t.Errorf("got %d rows and the rejections %v", out.Rows.N, out.Rejected)
		}
	}
}
