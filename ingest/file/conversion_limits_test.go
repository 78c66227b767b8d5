package file

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/parquet/compress"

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

func TestParquetPageThatOutgrowsItsBudget(t *testing.T) {
	const n, length, tooLong = 300, 1 << 19, 7
	rows := testRows(2 * n) // in two row groups
	for i := range rows {
		if rows[i].tags = []string{strconv.Itoa(i)}; rows[i].name != nil {
			rows[i].name = &rows[i].tags[0]
		}
	}
	rows[tooLong].tags[0] = strings.Repeat("x", length+1)
	padded := schema.Type{ID: schema.TypeChar, Length: length}
	s := &schema.Schema{Fields: []schema.Field{{Name: "name", Type: padded}, {Name: "tags", Type: padded.AsList()}}}
	for _, dictionary := range []bool{false, true} {
		data := writeParquet(rows, dictionary, compress.Codecs.Snappy, false)
		p, err := OpenParquet(t.Context(), Input{Path: writeTemp(t, "a.parquet", data), Format: Parquet, Bytes: int64(len(data))}, s, Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		memory := newReservation(t.Context(), nil)
		defer memory.Release()
		for field, f := range s.Fields {
			const from, to = 1, 40
			next, rejected := from, []int64(nil)
			err := p.readColumn(t.Context(), memory, 0, field, from, to, func(run *column.Encoded) error {
				v := run.Flatten(0, run.N)
				if f.Type.List {
					v = v.Elems
				}
				for i := range v.N {
					null := !f.Type.List && rows[next].name == nil
					if next != tooLong && (v.IsNull(i) != null || !null && string(v.Bytes(i)) != fmt.Sprintf("%-*d", length, next)) {
						t.Errorf("%s, dictionary %v: row %d is wrong", f.Name, dictionary, next)
					}
					next++
				}
				return nil
			}, func(row int64, _ string) error {
				rejected = append(rejected, row)
				return nil
			})
			if err != nil || next != to || !slices.Equal(rejected, []int64{tooLong}) {
				t.Errorf("%s, dictionary %v: ended at row %d, rejected rows %v: %v", f.Name, dictionary, next, rejected, err)
			}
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
