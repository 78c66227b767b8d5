package file

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

var paddedField = schema.Field{ID: 1, Name: "a", Type: schema.Type{ID: schema.TypeChar, Length: 1 << 20}}

func TestPaddingEndsCSVBatches(t *testing.T) {
	data := []byte("a\n" + strings.Repeat("x\n", 40))
	in := Input{Path: writeTemp(t, "a.csv", data), Format: CSV, Bytes: int64(len(data))}
	r, err := Open(t.Context(), in, &schema.Schema{Fields: []schema.Field{paddedField}}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if b, err := r.Next(t.Context()); err != nil || b.N != 4*targetBatchBytes>>20 {
		t.Errorf("the batch did not end at its limit: %v", err)
	}
}

func TestPaddingIsChargedToParquetPages(t *testing.T) {
	var leaf parquetLeaf
	leaf.Logical.Kind = logicalText
	var c parquetConverter
	if err := c.Init(&leaf, &paddedField, decode.Options{}); err != nil {
		t.Fatal(err)
	}
	memory := newReservation(t.Context(), nil)
	defer memory.Release()
	page := column.NewConst(column.BytesValue(schema.Text, []byte("x")), 6).Flatten()
	for limit, fits := range map[int]bool{4 << 20: false, 16 << 20: true} {
		budget := memory.NewBudget(limit)
		if _, _, err := c.Convert(page, budget); (err == nil) != fits || budget.used != 0 {
			t.Errorf("a budget of %d bytes: got %v, and %d bytes are still reserved", limit, err, budget.used)
		}
	}
}

func TestShortageOfMemoryRejectsNoRow(t *testing.T) {
	s := &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "a", Type: schema.NestedOf(schema.Type{ID: schema.TypeJSONB, List: true, More: 1})}}}
	array := `"{{` + strings.Repeat("1e999,", 2000) + `1}}"`
	for format, text := range map[Format]string{CSV: "a\n" + array, JSON: `{"a":` + array + "}"} {
		for _, lenient := range []bool{false, true} {
			ctx, cancel := resource.NewPool(1<<20).WithScope(t.Context(), "")
			defer cancel()
			r, err := Open(ctx, Input{Path: writeTemp(t, "rows", []byte(text)), Format: format, Bytes: int64(len(text))}, s, Options{
				Decode:   decode.Options{Lenient: lenient, Scope: func() context.Context { return ctx }},
				Rejected: func(e *Error) { t.Error(e) },
			})
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			if _, err := r.Next(ctx); !errors.Is(err, resource.ErrScopeEvicted) {
				t.Errorf("%v, lenient %v: got %v", format, lenient, err)
			}
		}
	}
}
