package file

import (
	"errors"
	"slices"
	"testing"

	"github.com/apache/arrow/go/v17/parquet/compress"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// Every format rejects rows with a NUL in a string or list element, or without a required value.
func TestRejectedRows(t *testing.T) {
	s := &schema.Schema{Fields: slices.Clone(testSchema.Fields)}
	s.Fields[0].NotNull = true
	rows := testRows(testutil.Scale(50, batchRows+50))
	for i := range rows {
		rows[i].id = ptr(int64(i))
	}
	rows[0].name, rows[7].id, rows[8].tags, rows[len(rows)-1].name = ptr("a\x00b"), nil, []string{"a", "b\x00"}, ptr("\x00")
	rows[7].name = ptr("twice\x00")
	all := []int64{1, 8, 9, int64(len(rows))}
	strict := slices.Concat(rows[1:7], rows[9:len(rows)-1])
	lenient := slices.Clone(rows)
	lenient[0].name, lenient[len(rows)-1].name = nil, nil
	lenient = slices.Delete(lenient, 7, 8)

	for name, data := range map[string][]byte{"a.csv": writeCSV(rows), "a.json": writeJSON(rows, false), "a.avro": writeAvro(rows, "null"),
		"plain.parquet": writeParquet(rows, false, compress.Codecs.Uncompressed, false),
		"ids.parquet":   writeParquet(rows, true, compress.Codecs.Snappy, true)} {
		t.Run(name, func(t *testing.T) {
			path := writeTemp(t, name, data)
			f := func(opt decode.Options, want []row, leftOut []int64) {
				t.Helper()
				var told []int64
				got, err := readAll(path, s, Options{Decode: opt, Rejected: func(e *Error) { told = append(told, e.Row) }})
				if err != nil || !slices.Equal(told, leftOut) {
					t.Fatalf("the rows %v are left out, want %v; %v", told, leftOut, err)
				}
				expected := wantBatch(want)
				if opt.Lenient {
					expected.Cols[7].SetNull(7) // lenient mode stores NULL for the tags value that contains a NUL
				}
				sameBatch(t, got, expected, s)
			}
			f(decode.Options{}, strict, all)
			f(decode.Options{Lenient: true}, lenient, []int64{8})
		})
	}
}

func TestLenientValues(t *testing.T) {
	rows := testRows(3)
	rows[0].id, rows[1].id, rows[2].id = ptr[int64](1), ptr[int64](1<<40), nil
	path := writeTemp(t, "a.parquet", writeParquet(rows, true, compress.Codecs.Uncompressed, false))
	f := func(id schema.Field, want ...string) {
		t.Helper()
		opt := decode.Options{Lenient: true, FillDefault: func(f *schema.Field) bool { return f.HasDefault }}
		b, err := readAll(path, &schema.Schema{Fields: []schema.Field{id}}, Options{Decode: opt})
		if err != nil {
			t.Fatal(err)
		}
		if got := []string{show(b.Cols[0], 0), show(b.Cols[0], 1), show(b.Cols[0], 2)}; !slices.Equal(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
	}
	one := show(wantBatch(rows).Cols[0], 0)
	f(schema.Field{Name: "id", Type: schema.Int32}, one, "NULL", "NULL")
	f(schema.Field{Name: "id", Type: schema.Int32, NotNull: true, HasDefault: true, Default: "1"}, one, one, one)
}

// TestInvalidJSONStrings checks that an invalid string rejects only its row. A malformed object
// fails the whole file, because the reader can no longer tell where the next object starts.
func TestInvalidJSONStrings(t *testing.T) {
	f := func(name string, rows int) {
		t.Helper()
		b, err := readAll(writeTemp(t, "a.json", []byte(`{"id":1}{"name":`+name+`}{"id":3}`)), testSchema, Options{Rejected: func(*Error) {}})
		if rows == 0 && !errors.Is(err, ErrCorrupt) || rows > 0 && (err != nil || b.N != rows) {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, name := range []string{"\"\xff\"", `"\ud800"`, `"\q"`, `"\u12"`, "\"a\x00b\"", "\"\t\""} {
		f(name, 2)
	}
	f(`"a" "b"`, 0)
	f("\"a}\n{\"", 0)
}

func TestMostlyRejectedParquetPage(t *testing.T) {
	values := slices.Repeat([]int32{1 << 20}, 66_000)
	values[7] = 1
	path := writeTemp(t, "a.parquet", buildParquet(len(values), idElements, int32Chunk("", "", values...)))
	s := &schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Int16}}}
	rejected := 0
	b, err := readAll(path, s, Options{Rejected: func(*Error) { rejected++ }})
	if err != nil {
		t.Fatal(err)
	}
	if b.N != 1 || rejected != len(values)-1 {
		t.Errorf("read %d rows and rejected %d, want 1 and %d", b.N, rejected, len(values)-1)
	}
}
