package iceberg

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestEmptyStringIsLowerBound(t *testing.T) {
	f, err := newRowFile(&layout{Schema: tableSchema{Fields: []field{{ID: 1, Name: "s"}}}, types: []typeMapping{mapType(schema.Text)}})
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []string{"a", "", "b"} {
		v := column.New(schema.Text, 0) // has no data buffer if s is empty
		v.AppendString(s)
		if err := f.add(&column.Batch{N: v.N, Cols: []*column.Vector{v}}); err != nil {
			t.Fatal(err)
		}
	}
	d, err := f.end()
	if err != nil {
		t.Fatal(err)
	}
	if lower := d.lower[1]; len(lower) > 0 {
		t.Errorf("the lower bound %q excludes the empty string", lower)
	}
}

func TestUpperBoundOfLongValue(t *testing.T) {
	for unit, typ := range map[string]schema.Type{"z": schema.Text, "\xff": schema.Bytea} {
		f, err := newRowFile(&layout{Schema: tableSchema{Fields: []field{{ID: 1, Name: "s"}}}, types: []typeMapping{mapType(typ)}})
		if err != nil {
			t.Fatal(err)
		}
		v, long := column.New(typ, 2), strings.Repeat(unit, 5000)
		v.AppendString("a")
		v.AppendString(long)
		if err := f.add(&column.Batch{N: v.N, Cols: []*column.Vector{v}}); err != nil {
			t.Fatal(err)
		}
		d, err := f.end()
		if err != nil {
			t.Fatal(err)
		}
		if upper, ok := d.upper[1]; ok && string(upper) < long {
			t.Errorf("%q: the upper bound %q is less than a value", unit, upper)
		}
	}
}
