package build

import (
	"math"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestPartitionBy(t *testing.T) {
	days := []int32{40, 3, math.MaxInt32, 31, 30, -1, math.MinInt32, 0}
	fields := []string{"b", "a", "b", "a", "b", "a", "b", "a"}
	s := &schema.Schema{Name: "t", Fields: []schema.Field{{ID: 1, Name: "vf", Type: schema.Date}, {ID: 2, Name: "f", Type: schema.Text}}}
	f := func(want []uint32, terms ...schema.PartitionTerm) {
		t.Helper()
		vf, field := column.New(schema.Date, 0), column.New(schema.Text, 0)
		for i, d := range days {
			vf.Append(column.IntValue(schema.Date, int64(d)))
			field.AppendString(fields[i])
		}
		cfg := Config{Table: &schema.Table{Schema: s, Config: &schema.TableConfig{Temporal: &schema.Temporal{PartitionBy: terms}}}}
		plans, err := planColumns(cfg.Table)
		if err != nil {
			t.Fatal(err)
		}
		src := &fakeSegment{cols: map[uint32]*fakeColumn{1: {rows: vf}, 2: {rows: field}}}
		src.meta.NumDocs, src.cols[1].meta.Type, src.cols[2].meta.Type = uint32(len(days)), schema.Date, schema.Text
		b := &builder{src: segmentSource{seg: src}, cfg: cfg, plans: plans}
		if err := b.sortRows(); err != nil || !slices.Equal(b.perm, want) {
			t.Errorf("%v: rows in the order %v, want %v: %v", terms, b.perm, want, err)
		}
	}
	month, field := schema.PartitionTerm{Column: "vf", Unit: schema.GranularityMonth}, schema.PartitionTerm{Column: "f"}
	f(nil)
	f([]uint32{6, 5, 7, 1, 4, 3, 0, 2}, schema.PartitionTerm{Column: "vf"})
	f([]uint32{6, 5, 1, 4, 7, 0, 3, 2}, month)
	f([]uint32{5, 1, 7, 3, 6, 4, 0, 2}, field, month)
	f([]uint32{6, 5, 1, 7, 4, 3, 0, 2}, month, field)
}
