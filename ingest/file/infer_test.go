package file

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/parquet/compress"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// describe formats an inferred table: the name, type and role of each field, followed by the time
// column, sorted column and inverted indexes.
func describe(t *testing.T, inf *Inferred) string {
	t.Helper()
	s, _, err := pinotconf.ParsePinotSchema(inf.SchemaJSON)
	if err != nil {
		t.Fatalf("%v in %s", err, inf.SchemaJSON)
	}
	cfg, name, typ, _, err := pinotconf.ParsePinotTable(inf.TableJSON)
	if err != nil {
		t.Fatalf("%v in %s", err, inf.TableJSON)
	}
	if err := pinotconf.Validate(cfg, s); err != nil || typ != schema.Offline {
		t.Fatal(err, typ)
	}
	var parts []string
	for _, f := range inf.Schema.Fields {
		parts = append(parts, f.Name+" "+f.Type.String()+" "+f.Role.String()[:3])
	}
	return name + ": " + strings.Join(parts, ", ") + "; time " + cfg.TimeColumn + ", sorted " + cfg.Indexing.SortedColumn +
		", inverted " + strings.Join(cfg.Indexing.Inverted, " ")
}

func TestInfer(t *testing.T) {
	rows := testRows(2000)
	f := func(name string, data []byte, want string) {
		t.Helper()
		path := writeTemp(t, name, data)
		inputs, err := Find(context.Background(), []string{path}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		inf, err := Infer(context.Background(), inputs, InferOptions{Table: "t"})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := describe(t, inf); got != want {
			t.Fatalf("%s:\n%s\nwant\n%s", name, got, want)
		}
		// The inferred schema can read the files.
		if b, err := readAll(path, inf.Schema, Options{}); err != nil || b.N == 0 {
			t.Fatalf("%s: %v", name, err)
		}
	}
	const at = "; time at, sorted at, inverted "
	f("a.parquet", writeParquet(rows, true, compress.Codecs.Snappy, false),
		"t: id bigint DIM, name text DIM, score double precision MET, ok boolean DIM, day date DAT, at timestamp without time zone DAT, "+
			"price numeric(12,2) MET, tags text[] DIM, doc text DIM"+at+"name ok doc")
	f("a.json", writeJSON(rows, false),
		"t: id bigint DIM, name text DIM, score double precision MET, ok boolean DIM, day date DAT, at timestamp without time zone DAT, "+
			"price double precision MET, tags text[] DIM, doc jsonb DIM"+at+"name ok")
	f("a.csv", writeCSV(rows),
		"t: ignored text DIM, id bigint DIM, name text DIM, score double precision MET, ok boolean DIM, day date DAT, "+
			"at timestamp without time zone DAT, price double precision MET, tags text DIM, doc jsonb DIM"+at+"name ok tags")
	f("a.avro", writeAvro(rows, "null"),
		"t: id bigint DIM, name text DIM, unused jsonb DIM, score double precision MET, ok boolean DIM, day date DAT, "+
			"at timestamp with time zone DAT, price numeric(12,2) MET, tags text[] DIM, doc jsonb DIM"+at+"name ok")
	f("b.csv", []byte("zip,big,n,m,ts,when,_x,A,a\n01234,99999999999999999999,1,1,1700000000000,2024-01-02,1,1,1\n91234,1,2,x,1700000000001,2024-01-02 10:00,1,1,1\n"),
		"t: zip text DIM, big numeric MET, n bigint DIM, m text DIM, ts bigint DAT, when timestamp without time zone DAT, _x bigint DIM, A bigint DIM, "+
			"a_2 bigint DIM; time ts, sorted ts, inverted ")
	f("dots.csv", []byte("sepal.length,sepal_length,$a,a\n1,2,3,4\n"),
		"t: sepal.length bigint DIM, sepal_length bigint DIM, a_2 bigint DIM, a bigint DIM; time , sorted , inverted ")
	f("dots.json", []byte(`{"id.orig_h":"x","id":{"orig_h":1}}`), "t: id.orig_h text DIM, id jsonb DIM; time , sorted , inverted ")
	f("c.json", []byte(`{"a":1,"b":[1,2],"c":{"x":1},"d":null,"e":[{}],"f":1}`+"\n"+`{"a":1.5,"b":null,"d":"2024-01-01","f":[1]}`),
		"t: a double precision MET, b bigint[] DIM, c jsonb DIM, d date DAT, e jsonb DIM, f jsonb DIM; time , sorted , inverted ")
}

func TestOffsetsNeedTimeZone(t *testing.T) {
	for text, want := range map[string]schema.Type{"2024-05-06T07:08:09Z": schema.Timestamp, "2024-05-06T07:08:09-05:00": schema.TimestampTZ} {
		if got := (cellShape([]byte(text)) | shapeDate).typ(); got != want {
			t.Errorf("%s is inferred as %s, want %s", text, got, want)
		}
	}
}

func TestInferredTypeHoldsAllValues(t *testing.T) {
	for cells, want := range map[string]schema.Type{
		"1e300 9007199254740993":                   schema.Float64, // numeric cannot hold the first
		"1e-400 9007199254740993":                  schema.Float64,
		"0.000000000000000000001 9007199254740993": schema.Numeric,
		"1e3 9007199254740993":                     schema.Numeric,
		"1 1.5":                                    schema.Float64, "1 9007199254740993": schema.Int64, "1.5 9007199254740993": schema.Numeric, "1.5 12345678901234567891": schema.Numeric,
	} {
		var g typeGuess
		for cell := range strings.FieldsSeq(cells) {
			g.cell([]byte(cell))
		}
		if got := g.typ(); got != want {
			t.Errorf("%s: got %s, want %s", cells, got, want)
		}
	}
	for _, types := range [][3]schema.Type{
		{{ID: schema.TypeNumeric, Precision: 20, Scale: 2}, {ID: schema.TypeNumeric, Precision: 22, Scale: 2}, schema.Numeric},
		{schema.Int64, schema.Numeric, schema.Numeric},
		{schema.Int32, schema.Float32, schema.Float64},
		{schema.Int32.AsList(), schema.Int64.AsList(), schema.Int64.AsList()},
		{schema.TimestampTZ, schema.Timestamp, schema.TimestampTZ},
	} {
		var g typeGuess
		g.declare(types[0])
		if g.declare(types[1]); g.typ() != types[2] {
			t.Errorf("files with %s and %s: got %s, want %s", types[0], types[1], g.typ(), types[2])
		}
	}
}

func TestSampledColumnRejectsWhatItCannotHold(t *testing.T) {
	f := func(name, content string, typ schema.Type) {
		t.Helper()
		path := writeTemp(t, name, []byte(content))
		s := &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "x", Type: typ}}}
		for _, sampled := range []bool{false, true} {
			if _, err := readAll(path, s, Options{Decode: decode.Options{SampledTypes: sampled}}); errors.Is(err, ErrMismatch) != sampled {
				t.Errorf("%q: SampledTypes is %v: got %v", content, sampled, err)
			}
		}
	}
	f("a.csv", "x\n2024-05-06\n2024-05-06 17:30:00\n", schema.Date)
	f("a.csv", "x\n1.5\n9007199254740993\n", schema.Float64)
	f("a.json", `{"x":1.5} {"x":-12345678901234567891}`, schema.Float64)
}

// A few bad records change the proposal, so the notes must point them out.
func TestInferNamesOutliers(t *testing.T) {
	good := strings.Repeat(`{"n": 1, "at": "2026-01-02 10:00:00", "word": "a"}`+"\n", 199)
	f := func(last string, want ...string) {
		t.Helper()
		inputs, err := Find(t.Context(), []string{writeTemp(t, "a.json", []byte(good+last))}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		inf, err := Infer(t.Context(), inputs, InferOptions{Table: "t"})
		if err != nil {
			t.Fatal(err)
		}
		got := slices.DeleteFunc(inf.Notes, func(note string) bool { return !strings.Contains(note, " because ") })
		if !slices.Equal(got, want) {
			t.Errorf("%s: got the notes %q, want %q", last, got, want)
		}
	}
	f(`{"n": 2, "at": "2026-01-03", "word": 7}`)
	f(`{"n": "n/a", "at": "2026-01-03"}`, `n is text only because of 1 of its 200 sampled values, such as "n/a". If those are errors, change its type to bigint.`)
	f(`{"n": 2}`, "The table has no time column, because at has NULLs in the sample. To reject such rows instead, set time_column.")
}
