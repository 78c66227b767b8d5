package columnar

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/apache/arrow/go/v17/parquet/file"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestParquetBoundsOfLongValues(t *testing.T) {
	for unit, typ := range map[string]schema.Type{"z": schema.Text, "\x7f": schema.Text, "é": schema.Text, "z\xff\xff": schema.Bytea} {
		long := strings.Repeat(unit, 300)
		v := column.New(typ, 2)
		v.AppendString("a")
		v.AppendString(long)
		var out bytes.Buffer
		w, err := NewParquet(&out, []Column{{Name: "s", Type: typ}}, 10)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(w.Add([]*column.Vector{v}, v.N), w.Close()); err != nil {
			t.Fatal(err)
		}
		r, err := file.NewParquetReader(bytes.NewReader(out.Bytes()))
		if err != nil {
			t.Fatal(err)
		}
		s := r.MetaData().RowGroups[0].Columns[0].MetaData.Statistics
		if string(s.MinValue) != "a" || string(s.MaxValue) < long || typ == schema.Text && !utf8.Valid(s.MaxValue) {
			t.Errorf("%q: the bounds are %q and %q", unit, s.MinValue, s.MaxValue)
		}
	}
}
