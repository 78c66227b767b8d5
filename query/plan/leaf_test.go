package plan_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

// If SplitHybrid reads only one of the two tables, every row that passes the filter must belong to
// that table.
func TestSplitHybridIsSound(t *testing.T) {
	g := plantest.NewRandomFilters(10)
	s := &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "i", Type: schema.Int64}}}
	config := &schema.TableConfig{TimeColumn: "i"}
	realtime, offline := &schema.Table{Schema: s, Config: config}, &schema.Table{Schema: s, Config: config}
	z := norm.Normalizer{Ctx: plantest.NewContext(), Dialect: fn.Postgres, Stable: true}
	single := 0
	for i := range int64(20_000) {
		leaf := &plan.Leaf{Table: realtime, Offline: offline, Cols: g.Cols, Filter: z.Expr(g.Condition(2))}
		row := g.Row()
		boundary := row[0].I - i%2 // the row is the last of the OFFLINE table, or the first after it
		parts, err := leaf.SplitHybrid(boundary)
		if err != nil {
			t.Fatal(err)
		}
		if len(parts) > 1 {
			continue
		}
		single++
		inOffline := !row[0].Null && row[0].I <= boundary
		if plantest.IsTrue(plantest.Truth(t, leaf.Filter, row)) && inOffline != (parts[0].Table == offline) {
			t.Fatalf("%s: the boundary %d leaves out %v", plan.ExprString(leaf.Filter), boundary, row[0])
		}
	}
	if single < 500 {
		t.Errorf("only %d filters select a single table", single)
	}
}

// OFFLINE segments may be older than the time column. If the boundary's predicate read NULL there instead
// of the column's default, it would drop their rows.
func TestSplitHybridReadsMissingTime(t *testing.T) {
	ts := schema.Field{ID: 2, Name: "ts", Type: schema.Int64, Missing: column.EncodeMissing(column.Value{Type: schema.Int64, I: 5})}
	table := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{ts}}, Config: &schema.TableConfig{TimeColumn: "ts"}}
	parts, err := (&plan.Leaf{Table: table, Offline: table}).SplitHybrid(10)
	if err != nil {
		t.Fatal(err)
	}
	if got := parts[0].Cols[0].Missing; got != ts.Missing {
		t.Errorf("segments without the time column read %q, want %q", got, ts.Missing)
	}
}

// TestSplitByRanges checks that one resulting leaf reads the keys outside the ranges and the other
// the keys inside, and that both keep the original filter.
func TestSplitByRanges(t *testing.T) {
	c, s := plantest.TPCH()
	q, err := plantest.PrepareSQL(t, "select l_orderkey, sum(l_quantity) from lineitem where l_tax > 0 group by l_orderkey",
		plan.Options{Catalog: c, Statistics: s})
	if err != nil {
		t.Fatal(err)
	}
	leaf := q.Root.(*plan.MergeAgg).Input.(*plan.Leaf)
	own, common, err := leaf.SplitByRanges(leaf.GroupColumn(0), []plan.Interval{{Min: 5, Max: 5}, {Min: 10, Max: 20}})
	if err != nil {
		t.Fatal(err)
	}
	const tax = "((l_tax)::numeric > 0) AND "
	if got, want := plan.ExprString(own.Filter), "("+tax+"(l_orderkey <> 5) AND ((l_orderkey < 10) OR (l_orderkey > 20)))"; got != want {
		t.Errorf("the first reads where %s, want %s", got, want)
	}
	if got, want := plan.ExprString(common.Filter), "("+tax+"((l_orderkey = 5) OR ((l_orderkey >= 10) AND (l_orderkey <= 20))))"; got != want {
		t.Errorf("the other reads where %s, want %s", got, want)
	}
}

// TestGroupColumn traces a group key to a table column, including through an equi-join.
func TestGroupColumn(t *testing.T) {
	c, s := plantest.TPCH()
	f := func(text, want string) {
		t.Helper()
		q, err := plantest.PrepareSQL(t, text, plan.Options{Catalog: c, Statistics: s})
		if err != nil {
			t.Fatal(err)
		}
		leaf := q.Root.(*plan.MergeAgg).Input.(*plan.Leaf)
		got := ""
		if i := leaf.GroupColumn(0); i >= 0 {
			got = leaf.Cols[i].Name
		}
		if got != want {
			t.Errorf("%s: groups go by %q, want %q", text, got, want)
		}
	}
	f("select l_orderkey, count(*) from lineitem group by 1", "l_orderkey")
	f("select l_orderkey + 1, count(*) from lineitem group by 1", "")
	f("select o_orderkey, count(*) from lineitem join orders on l_orderkey = o_orderkey group by 1", "l_orderkey")
	f("select o_custkey, count(*) from lineitem join orders on l_orderkey = o_orderkey group by 1", "")
	f("select o_orderkey, count(*) from lineitem left join orders on l_orderkey = o_orderkey group by 1", "")
}
