package file

import (
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/apache/arrow/go/v17/parquet/compress"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Columns that the schema lacks are reported, even if they first appear late in a file.
func TestUnusedColumnsAreReported(t *testing.T) {
	s := &schema.Schema{Name: "t", Fields: []schema.Field{{Name: "id", Type: schema.Int64}}}
	f := func(name string, data []byte, want string) {
		t.Helper()
		var mu sync.Mutex
		told := map[string]bool{}
		_, err := readAll(writeTemp(t, name, data), s, Options{Unused: func(what string) {
			mu.Lock()
			defer mu.Unlock()
			told[strings.TrimSuffix(what, " does not exist in the table")] = true
		}})
		if got := strings.Join(slices.Sorted(maps.Keys(told)), " "); err != nil || got != want {
			t.Errorf("%s: %s, want %s (%v)", name, got, want, err)
		}
	}
	rows := testRows(100)
	const others = `column "at" column "day" column "doc" column "name" column "ok" column "price" column "score" column "tags"`
	f("a.parquet", writeParquet(rows, true, compress.Codecs.Snappy, false), others)
	f("a.avro", writeAvro(rows, "null"), others+` column "unused"`)
	f("a.json", writeJSON(rows, false), others)
	f("a.csv", []byte("id,b\n1,2\n"), `column "b"`)
	f("a.json", []byte(strings.Repeat(`{"id":1}`, 30_000)+`{"id":2,"late":{"id":3}}`), `column "late"`)

	// A catch-all column stores all other fields of a record, so none is reported as unused.
	for _, path := range []string{schema.WholeRecordPath, schema.UnknownFieldsPath} {
		s.Fields = append(s.Fields[:1], schema.Field{Name: "rest", Type: schema.JSONB, Path: path})
		f("a.json", []byte(`{"id":1,"b":2}`), "")
	}
}

func TestCSVWithUnknownFieldsIsOpenedOnce(t *testing.T) {
	const data = "id,b\n1,2\n"
	opened := 0
	opt := Options{Stores: NewRemoteStores(func(context.Context, string, int64, int64) (io.ReadCloser, error) {
		opened++
		return io.NopCloser(strings.NewReader(data)), nil
	})}
	s := &schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Int32}, {Name: "rest", Type: schema.JSONB, Path: schema.UnknownFieldsPath}}}
	b, err := readAll(writeTemp(t, "a.csv", []byte(data)), s, opt)
	if err != nil {
		t.Fatal(err)
	}
	if got := formatRows(b); got != `1|{"b": "2"}` || opened != 1 {
		t.Errorf("got %s after opening the file %d times", got, opened)
	}
}
