package immutable

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment/build"
)

// Each encoding stores about the same amount of text in a much smaller file.
func TestCheckDecodedSize(t *testing.T) {
	const rows, length = 1000, 250
	const small, large = rows * length / 2, rows * length * 3
	long := strings.Repeat("x", length)
	for name, tc := range map[string]struct {
		typ      schema.Type
		pattern  string
		distinct int
		indexing schema.IndexingConfig
	}{
		"constant":          {typ: schema.Text, pattern: "%s%d", distinct: 1},
		"dictionary":        {typ: schema.Text, pattern: "%s%d", distinct: 3},
		"packed dictionary": {typ: schema.Text, pattern: "%s%d", distinct: rows / 2},
		"chunks":            {typ: schema.Text, pattern: "%s%d", distinct: 3, indexing: schema.IndexingConfig{NoDictionary: []string{"c"}}},
		"array elements":    {typ: schema.Text.AsList(), pattern: "%s%d", distinct: 3},
		"JSON keys":         {typ: schema.JSONB, pattern: `{"%s": %d}`, distinct: 3},
		"JSON values":       {typ: schema.JSONB, pattern: `{"k": "%s%d"}`, distinct: 3},
	} {
		v := column.New(tc.typ.Elem(), rows)
		for i := range rows {
			v.AppendBytes(fmt.Appendf(nil, tc.pattern, long, i%tc.distinct))
		}
		if tc.typ.List {
			v = &column.Vector{Type: tc.typ, N: 1, Offsets: []uint32{0, rows}, Elems: v}
		}
		fs, cfg := vfs.NewMem(), build.Config{Table: &schema.Table{
			Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "c", Type: tc.typ}}}, Config: &schema.TableConfig{Indexing: tc.indexing},
		}}
		if _, err := build.FromBatches(t.Context(), fs, "s", []*column.Batch{{N: v.N, Cols: []*column.Vector{v}}}, cfg); err != nil {
			t.Fatal(err)
		}
		s, err := Open(fs, "s", Options{})
		if err != nil {
			t.Fatal(err)
		}
		for limits, want := range map[[2]int64]error{{large, large}: nil, {small, large}: ErrTooLarge, {large, small}: ErrTooLarge} {
			if err := s.CheckDecodedSize(t.Context(), limits[0], limits[1]); !errors.Is(err, want) {
				t.Errorf("%s with the limits %v: got %v, want %v", name, limits, err, want)
			}
		}
		s.Release()
	}
}
