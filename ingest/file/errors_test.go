package file

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/parquet/compress"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// Errors include the file, column and row.
func TestErrorLocations(t *testing.T) {
	s := &schema.Schema{Name: "t", Fields: []schema.Field{
		{Name: "id", Type: schema.Int32, NotNull: true},
		{Name: "name", Type: schema.Text},
	}}
	f := func(name, data string, kind error, want string) {
		t.Helper()
		path := writeTemp(t, name, []byte(data))
		_, err := readAll(path, s, Options{})
		if !errors.Is(err, kind) || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), want) {
			t.Fatalf("%s %q: %v", name, data, err)
		}
	}
	f("a.csv", "id,name\n1,a\nx,b\n", ErrMismatch, `row 2, column "id": file does not match the schema: invalid input syntax for type integer: "x"`)
	f("a.csv", "id,name\n1,a\n,b\n", ErrMismatch, `row 2, column "id"`)
	f("a.csv", "id,name\n1,a\n5000000000,b\n", ErrMismatch, `row 2, column "id"`)
	f("a.csv", "id,name\n1,a,3\n", ErrCorrupt, "row 1: corrupt file: found 3 fields, but the header has 2")
	f("a.csv", "id,name\n1,\"a\n", ErrCorrupt, "within a quoted field")
	f("a.csv", "id,name\n1,\"a\"b\n", ErrCorrupt, "after the closing quote")
	f("a.csv", "id,name\n1,\xff\n", ErrMismatch, "UTF-8")
	f("a.csv", "no,columns\n1,a\n", ErrMismatch, "no column in the file matches a table column")
	f("a.csv", "name\na\n", ErrMismatch, `column "id"`)
	f("a.csv.gz", "no gzip \x00\x01", ErrCorrupt, "unrecognized file content")
	f("a.csv.zst", "\xff no zstd", ErrCorrupt, "unrecognized file content")
	f("a.csv", "PK\x03\x04 and more", ErrUnsupported, "ZIP")
	f("a.csv.gz", string(gzipBytes([]byte("id,name\n1,a\n"))[:25]), ErrCorrupt, "")
	f("a.json", `{"id":1}`+"\n"+`{"id":"x"}`, ErrMismatch, `row 2: file does not match the schema: id: invalid input syntax for type integer: "x"`)
	f("a.json", `{"id":1}`+"\n"+`{"id":1`, ErrCorrupt, "row 2: corrupt file: the file ends within a JSON object")
	f("a.json", `{"id":1}`+"\n"+`{"id":,}`, ErrCorrupt, "row 2")
	f("a.json", `[{"id":1} {"id":2}]`, ErrCorrupt, "expected ',' or ']'")
	f("a.json", `[{"id":1},`, ErrCorrupt, "within the top-level JSON array")
	f("a.json", `[{"id":1}] x`, ErrCorrupt, "expected the end of the file")
	f("a.json", `17`, ErrCorrupt, "expected an object")
	f("a.avro", "Obj\x02", ErrCorrupt, "Avro")
	f("a.parquet", "PAR1", ErrCorrupt, "")
	f("a.parquet", string(writeParquet(testRows(10), true, compress.Codecs.Snappy, false)), ErrMismatch, `column "id"`)
}

// An inconvertible dictionary value is reported at the first row that uses it.
func TestParquetMismatch(t *testing.T) {
	path := writeTemp(t, "a.parquet", writeParquet(testRows(500), true, compress.Codecs.Snappy, false))
	s := &schema.Schema{Name: "t", Fields: []schema.Field{{Name: "name", Type: schema.Type{ID: schema.TypeVarchar, Length: 50}}}}
	_, err := readAll(path, s, Options{})
	var e *Error
	if !errors.As(err, &e) || e.Row != 8 || e.Column != "name" || e.Path != path || !errors.Is(err, ErrMismatch) {
		t.Fatalf("%v", err)
	}
	s.Fields[0] = schema.Field{Name: "tags", Type: schema.Int64}
	if _, err = readAll(path, s, Options{}); !errors.Is(err, ErrMismatch) {
		t.Fatalf("%v", err)
	}
	// If the file's type differs from the field's, values are converted by the same rules as JSON
	// values.
	s.Fields[0] = schema.Field{Name: "day", Type: schema.Text}
	b, err := readAll(path, s, Options{})
	if err != nil || string(b.Cols[0].Bytes(1)) != dayText(19_001) {
		t.Fatalf("%v", err)
	}
	s.Fields[0] = schema.Field{Name: "price", Type: schema.Float64}
	if b, err = readAll(path, s, Options{}); err != nil || b.Cols[0].Float64s[1] != -9.63 {
		t.Fatalf("%v", err)
	}
}

func TestFind(t *testing.T) {
	dir := t.TempDir()
	for _, n := range []string{"b.csv", "a.csv.gz", "sub/c.json", "_SUCCESS", ".hidden.csv", "readme.txt", "_tmp/x.csv"} {
		p := filepath.Join(dir, n)
		if err := os.MkdirAll(filepath.Dir(p), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(p, []byte("x"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	f := func(want string, paths ...string) {
		t.Helper()
		for i := range paths {
			paths[i] = filepath.Join(dir, paths[i])
		}
		inputs, err := Find(context.Background(), paths, Options{})
		var got []string
		for _, in := range inputs {
			rel, _ := filepath.Rel(dir, in.Path)
			got = append(got, rel+":"+string(in.Format))
			if in.Version == "" || in.Bytes != 1 || in.ModifiedMicros == 0 {
				t.Fatalf("%+v", in)
			}
		}
		if err != nil {
			got = append(got, "error")
		}
		if s := strings.Join(got, " "); s != want {
			t.Fatalf("%v: %s, want %s (%v)", paths, s, want, err)
		}
	}
	f("a.csv.gz:csv b.csv:csv sub/c.json:json", "")
	f("a.csv.gz:csv b.csv:csv", "*.csv*")
	f("sub/c.json:json b.csv:csv", "sub", "b.csv", "b.csv")
	f("sub/c.json:json a.csv.gz:csv b.csv:csv", "**/*.json", "[!c].csv*")
	f("a.csv.gz:csv b.csv:csv sub/c.json:json", "**")
	f("b.csv:csv sub/c.json:json", "{b.csv,sub}")
	f("_tmp/x.csv:csv", "_tmp/*")
	f("error", "nothing.csv")
	f("error", "*.avro")
	f("error", "readme.txt")
	if base, _, err := splitURI("s3://b?endpoint=http:%2F%2Flocalhost/a.csv"); err == nil {
		t.Errorf("URI with query options was accepted: %s", base)
	}
}

func fuzzRead(f *testing.F, name string, seeds ...[]byte) {
	for _, s := range seeds {
		f.Add(s)
		f.Add(s[:len(s)/2])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		path := writeTemp(t, name, data)
		_, err := readAll(path, testSchema, Options{})
		var e *Error
		if err != nil && (!errors.As(err, &e) || e.Path != path) {
			t.Fatalf("error does not name the file: %v", err)
		}
		if first, second := recordsOf(name, data, Options{}), recordsOf(name, data, Options{}); !slices.Equal(first, second) {
			t.Fatalf("the same bytes give the records %q and %q", first, second)
		}
	})
}

func FuzzCSV(f *testing.F) { fuzzRead(f, "a.csv", writeCSV(testRows(20))) }
func FuzzJSON(f *testing.F) {
	fuzzRead(f, "a.json", writeJSON(testRows(20), false), writeJSON(testRows(5), true))
}
func FuzzAvro(f *testing.F) {
	fuzzRead(f, "a.avro", writeAvro(testRows(20), "null"), writeAvro(testRows(5), "deflate"))
}

func FuzzParquet(f *testing.F) {
	fuzzRead(f, "a.parquet", writeParquet(testRows(20), true, compress.Codecs.Uncompressed, false),
		writeParquet(testRows(20), false, compress.Codecs.Snappy, true), nestedParquet(f))
}

// TestFlippedBytes flips bytes of small files: no panic, and every error
// names the file. A flip may go unnoticed, as the formats have no checksums.
func TestFlippedBytes(t *testing.T) {
	rows := testRows(12)
	for name, data := range map[string][]byte{
		"a.parquet": writeParquet(rows, true, compress.Codecs.Uncompressed, false),
		"b.parquet": writeParquet(rows, false, compress.Codecs.Zstd, true),
		"a.avro":    writeAvro(rows, "null"),
	} {
		path := filepath.Join(t.TempDir(), name)
		for i := 0; i < len(data); i += testutil.Scale(47, 5) {
			for _, flip := range []byte{0xff} {
				data[i] ^= flip
				if err := os.WriteFile(path, data, 0o644); err != nil {
					t.Fatal(err)
				}
				data[i] ^= flip
				var e *Error
				if _, err := readAll(path, testSchema, Options{}); err != nil && (!errors.As(err, &e) || e.Path != path) {
					t.Fatalf("%s, byte %d: %v", name, i, err)
				}
			}
		}
	}
}

// A pipe or device has size 0, so a load would take it for an empty file.
func TestFindRejectsDevice(t *testing.T) {
	if _, err := Find(t.Context(), []string{os.DevNull}, Options{Format: JSON}); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("got %v", err)
	}
}
