package plan

import (
	"reflect"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

// TestTemporalLeaf: what a temporal leaf reads travels with it, also beside a sample, and only
// conditions of the key leave out segments.
func TestTemporalLeaf(t *testing.T) {
	table := schema.NewTable(1, 1, "px", schema.Offline, &schema.Schema{Name: "px", Fields: []schema.Field{
		{ID: 1, Name: "k", Type: schema.Int32}, {ID: 2, Name: "v", Type: schema.Int32}, {ID: 3, Name: "vf", Type: schema.Date},
	}}, &schema.TableConfig{Temporal: &schema.Temporal{Key: []string{"k"}, Forward: true, ValidFrom: "vf"}})
	above := func(col int, n int64) Expr {
		f, _, err := builtins.Resolve(">", []schema.Type{schema.Int32, schema.Int32}, fn.Postgres)
		if err != nil {
			t.Fatal(err)
		}
		return &Call{Fn: f, Args: []Expr{&ColRef{Index: col, Typ: schema.Int32}, &Const{Value: column.IntValue(schema.Int32, n)}}, Typ: schema.Bool}
	}
	leaf := &Leaf{
		Table: table, Limit: -1, Cols: []LeafCol{{ID: 1, Name: "k", Type: schema.Int32}, {ID: 2, Name: "v", Type: schema.Int32}},
		Filter:   &And{Args: []Expr{above(0, 3), above(1, 5)}},
		Output:   []Expr{&ColRef{Index: 1, Name: "v", Typ: schema.Int32}},
		Temporal: &Temporal{System: TimeSpan{AsOf: true, From: 7}, Valid: Always},
	}
	for _, sample := range []*Sample{nil, {Share: 0.5, Seed: 3}} {
		leaf.Sample = sample
		raw, err := EncodeFragment(&Fragment{Leaf: leaf})
		if err != nil {
			t.Fatal(err)
		}
		f, err := DecodeFragment(raw)
		if err != nil || !reflect.DeepEqual(f.Leaf.Temporal, leaf.Temporal) || !reflect.DeepEqual(f.Leaf.Sample, sample) {
			t.Errorf("%v: %+v, %+v", err, f.Leaf.Temporal, f.Leaf.Sample)
		}
	}
	if _, err := EncodeFragment(&Fragment{Leaf: leaf, Version: temporalFragment - 1}); err == nil {
		t.Error("a server that does not know of temporal tables is sent a leaf of one")
	}
	if got := ExprString(leaf.ForPruning().Filter); !strings.Contains(got, "3") || strings.Contains(got, "5") {
		t.Errorf("segments are left out by %s", got)
	}
	if shown := table.Shown(); len(shown.Schema.Fields) != 3 || len(table.Schema.Fields) != 4 || table.Schema.Fields[3].ID != schema.OpColumnID {
		t.Errorf("columns %v and %v", shown.Schema.Fields, table.Schema.Fields)
	}
}
