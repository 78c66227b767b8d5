package file

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// nestedParquet returns a Parquet file with nested lists, maps and structs, and two rows per row
// group. testdata/README.md lists its rows.
func nestedParquet(t testing.TB) []byte { return readTestdata(t, "nested.parquet") }

func readTestdata(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// TestNestedParquet checks that structs, maps and lists of them are read as JSON values or lists of
// JSON values, and that Infer proposes JSON types for them.
func TestNestedParquet(t *testing.T) {
	path := writeTemp(t, "a.parquet", nestedParquet(t))
	f := func(field schema.Field, want string) {
		t.Helper()
		s := &schema.Schema{Name: "t", Fields: []schema.Field{{Name: "id", Type: schema.Int64}, field}}
		b, err := readAll(path, s, Options{})
		if err != nil {
			t.Fatal(err)
		}
		var rows []string
		for i := range b.N {
			switch v := b.Cols[1]; {
			case v.IsNull(i):
				rows = append(rows, "NULL")
			case field.Type.List:
				var list []string
				for k := v.Offsets[i]; k < v.Offsets[i+1]; k++ {
					list = append(list, string(v.Elems.Bytes(int(k))))
				}
				rows = append(rows, strings.Join(list, " & "))
			default:
				rows = append(rows, string(v.Bytes(i)))
			}
		}
		if got := strings.Join(rows, " | "); got != want {
			t.Fatalf("%s %v:\n%s, want\n%s", field.Name, field.Type, got, want)
		}
	}
	f(schema.Field{Name: "lists", Type: schema.JSON}, `[[1,2],[3],[],null] | [] | NULL`)
	f(schema.Field{Name: "items", Type: schema.JSON}, `[{"k":1,"v":"a\"b"},{"k":2,"v":null}] | [] | NULL`)
	f(schema.Field{Name: "map", Type: schema.JSON}, `{"x":1.5} | {} | NULL`)
	f(schema.Field{Name: "st", Type: schema.JSON}, `{"a":7,"in":[{"k":9,"v":null}]} | {"a":8,"in":null} | NULL`)
	f(schema.Field{Name: "x", Path: "$.st.in", Type: schema.JSON}, `[{"k":9,"v":null}] | NULL | NULL`)
	f(schema.Field{Name: "items", Type: schema.Text.AsList()}, `{"k":1,"v":"a\"b"} & {"k":2,"v":null} |  | NULL`)

	inputs, err := Find(t.Context(), []string{path}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	inf, err := Infer(t.Context(), inputs, InferOptions{Table: "t"})
	if err != nil || strings.Contains(strings.Join(inf.Notes, " "), "is skipped") {
		t.Fatalf("notes %q (%v)", inf.Notes, err)
	}
	if got, want := describe(t, inf),
		"t: id bigint DIM, lists jsonb DIM, items jsonb DIM, map jsonb DIM, st_a bigint DIM, st_in jsonb DIM"; !strings.HasPrefix(got, want) {
		t.Fatalf("%s, want %s", got, want)
	}
}

var nestedSchema = &schema.Schema{Name: "t", Fields: []schema.Field{
	{Name: "lists", Type: schema.JSON}, {Name: "items", Type: schema.JSON}, {Name: "map", Type: schema.JSON}, {Name: "st", Type: schema.JSON},
}}

// Nested values are the same in all batches of a large row group.
func TestNestedParquetInBatches(t *testing.T) {
	b, err := readAll(writeTemp(t, "a.parquet", readTestdata(t, "nested_large.parquet")), nestedSchema, Options{})
	if err != nil || b.N != 24_276 {
		t.Fatalf("not all rows were read: %v", err)
	}
	if b.N <= 2*batchRows {
		t.Fatalf("the file must fill more than two batches of %d rows", batchRows)
	}
	for c, v := range b.Cols {
		for i := range b.N {
			if v.IsNull(i) != v.IsNull(i%3) || !v.IsNull(i) && !bytes.Equal(v.Bytes(i), v.Bytes(i%3)) {
				t.Fatalf("column %d, row %d: %s, want %s", c, i, v.Bytes(i), v.Bytes(i%3))
			}
		}
	}
}

// A required struct, which stores no definition or repetition levels, is readable. A grossly
// overstated row count is promptly reported as corruption.
func TestNestedParquetRowCount(t *testing.T) {
	for _, data := range [][]byte{readTestdata(t, "required_struct.parquet"), nestedParquet(t)} {
		p, err := OpenParquet(t.Context(), Input{Path: "a.parquet", Bytes: int64(len(data))}, nestedSchema, Options{content: memoryBlob(data)})
		if err != nil {
			t.Fatal(err)
		}
		read := func() error { return p.ReadColumn(t.Context(), 0, 3, 0, 2, func(*column.Encoded) error { return nil }) }
		if err := read(); err != nil {
			t.Fatal(err)
		}
		if p.file.Groups[0] = 1 << 40; !errors.Is(read(), ErrCorrupt) {
			t.Fatal("an overstated row count was not reported as corruption")
		}
	}
}

// Corrupt nested values must not crash a load.
func TestLoadOfFlippedNestedParquet(t *testing.T) {
	data := nestedParquet(t)
	for i := 0; i < len(data); i += testutil.Scale(211, 37) {
		data[i] ^= 0x55
		in := Input{Path: "a.parquet", Format: Parquet, Bytes: int64(len(data))}
		if p, err := OpenParquet(t.Context(), in, nestedSchema, Options{content: memoryBlob(data)}); err == nil {
			for group, rows := range p.Groups() {
				for field := range nestedSchema.Fields {
					var named *Error
					err := p.ReadColumn(t.Context(), group, field, 0, min(rows, 2), func(*column.Encoded) error { return nil })
					if err != nil && !errors.As(err, &named) {
						t.Fatalf("byte %d: error does not name the file: %v", i, err)
					}
				}
			}
		}
		data[i] ^= 0x55
	}
}

// TestLZ4Parquet checks the variants of LZ4 compression that occur in Parquet files.
func TestLZ4Parquet(t *testing.T) {
	got, err := texts("testdata/lz4raw.parquet", Options{})
	if err != nil || !strings.HasPrefix(got, "0|t0\n1|t1\n") || strings.Count(got, "\n") != 299 {
		t.Fatalf("%.50q (%v)", got, err)
	}
}

// DuckDB writes the infinities as the largest integer and its negation, whatever the unit. In nanoseconds, these
// are valid timestamps for other writers.
func TestDuckDBInfinities(t *testing.T) {
	const path = "testdata/duckdb_infinities.parquet"
	f := func(path, name string, typ schema.Type, want ...string) {
		t.Helper()
		b, err := readAll(path, &schema.Schema{Name: "t", Fields: []schema.Field{{Name: name, Type: typ}}}, Options{})
		if err != nil || b.N != 3 {
			t.Errorf("%s as %s: the rows were not all read: %v", name, typ, err)
			return
		}
		for i := range want {
			if got := textio.FormatValue(&fn.Context{}, b.Cols[0].Value(i)); got != want[i] {
				t.Errorf("%s as %s: got %s, want %s", name, typ, got, want[i])
			}
		}
	}
	for _, name := range []string{"ns", "us", "ms", "s", "tz"} {
		f(path, name, schema.Timestamp, "infinity", "-infinity", "2020-01-01 00:00:00")
		f(path, name, schema.Text, "infinity", "-infinity")
	}
	f(path, "d", schema.Date, "infinity", "-infinity", "2020-01-01")
	f(path, "l", schema.Timestamp.AsList(), "{infinity}", "{-infinity}")
	f(path, "st", schema.JSONB, `{"a": "infinity"}`, `{"a": "-infinity"}`)

	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	other := writeTemp(t, "other.parquet", bytes.ReplaceAll(data, []byte("DuckDB"), []byte("pandas")))
	f(other, "ns", schema.Timestamp, "2262-04-11 23:47:16.854776", "1677-09-21 00:12:43.145224")
}
