package pruning

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

// rangesOf computes the column ranges of some rows.
func rangesOf(cols []plan.LeafCol, rows [][]column.Value) RangeFunc {
	return func(c *plan.LeafCol) Range {
		i := int(c.ID - 1)
		r := Range{Type: cols[i].Type, AllNull: true}
		for _, row := range rows {
			v := row[i]
			if v.Null {
				r.HasNulls = true
				continue
			}
			r.AllNull = false
			if !r.HasRange || pgtype.CompareValues(v, r.Min) < 0 {
				r.Min = v
			}
			if !r.HasRange || pgtype.CompareValues(v, r.Max) > 0 {
				r.Max = v
			}
			r.HasRange = true
		}
		return r
	}
}

func TestCanMatchIsSound(t *testing.T) {
	g := plantest.NewRandomFilters(7)
	pruned := 0
	for range 20_000 {
		leaf := &plan.Leaf{Cols: g.Cols, Filter: g.Condition(2)}
		rows := make([][]column.Value, 1+g.Rand.IntN(3))
		for i := range rows {
			rows[i] = g.Row()
		}
		if CanMatch(nil, leaf, rangesOf(g.Cols, rows)) {
			continue
		}
		pruned++
		for _, row := range rows {
			if v := plantest.Truth(t, leaf.Filter, row); !v.Null && v.I != 0 {
				t.Fatalf("pruned a row that passes: %s, row %v", plan.ExprString(leaf.Filter), row)
			}
		}
	}
	if pruned < 2_000 {
		t.Errorf("only %d of 20,000 were pruned", pruned)
	}
}

func TestMustMatchIsSound(t *testing.T) {
	g := plantest.NewRandomFilters(11)
	held := 0
	for range 20_000 {
		leaf := &plan.Leaf{Cols: g.Cols, Filter: g.Condition(2)}
		rows := make([][]column.Value, 1+g.Rand.IntN(3))
		for i := range rows {
			rows[i] = g.Row()
		}
		if !MustMatch(nil, leaf, leaf.Filter, rangesOf(g.Cols, rows)) {
			continue
		}
		held++
		for _, row := range rows {
			if v := plantest.Truth(t, leaf.Filter, row); v.Null || v.I == 0 {
				t.Fatalf("holds for a row that does not pass: %s, row %v", plan.ExprString(leaf.Filter), row)
			}
		}
	}
	if held < 500 {
		t.Errorf("only %d of 20,000 held", held)
	}
}

func TestCanMatchWithoutKnowledge(t *testing.T) {
	g := plantest.NewRandomFilters(8)
	for range 2_000 {
		e := g.Condition(2)
		leaf := &plan.Leaf{Cols: g.Cols, Filter: e}
		row := g.Row()
		if v := plantest.Truth(t, e, row); !v.Null && v.I != 0 && !CanMatch(nil, leaf, func(*plan.LeafCol) Range { return Unbounded }) {
			t.Fatalf("pruned without statistics: %s", plan.ExprString(e))
		}
	}
}
