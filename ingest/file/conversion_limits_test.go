package file

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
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
