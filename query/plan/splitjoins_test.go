package plan

import (
	"strings"
	"testing"
)

// WithoutLeafJoins removes all leaf joins, keeps the output columns, and does not modify its input.
func TestWithoutLeafJoins(t *testing.T) {
	c, s := TPCH()
	for _, text := range []string{
		"select o_orderdate, sum(l_quantity) from orders, lineitem where l_orderkey = o_orderkey and o_custkey in (select c_custkey from customer) group by 1 order by 2 limit 5",
		"select (select count(*) from customer join nation on c_nationkey = n_nationkey), r_name from region",
		"with t as materialized (select s_suppkey from supplier join nation on s_nationkey = n_nationkey) select count(*) from t a, t b where a.s_suppkey = b.s_suppkey",
		"select c_custkey from customer left join orders on c_custkey = o_custkey and o_totalprice > c_acctbal where o_orderkey is null limit 3",
	} {
		q, err := prepareSQL(t, text, Options{Catalog: c, Statistics: s})
		if err != nil {
			t.Fatal(err)
		}
		if len(q.JoinsInLeaves()) == 0 {
			t.Errorf("%s: no leaf joins", text)
		}
		before := strings.Join(Explain(q.Root, ExplainOptions{}), "\n")
		bare := WithoutLeafJoins(q.Root)
		eachNode(bare, func(n Node) {
			if l, ok := n.(*Leaf); ok && (len(l.Joins) > 0 || l.After != nil) {
				t.Errorf("%s: a leaf joins:\n%s", text, strings.Join(Explain(bare, ExplainOptions{}), "\n"))
			}
		})
		if after := strings.Join(Explain(q.Root, ExplainOptions{}), "\n"); after != before {
			t.Errorf("%s: the plan was\n%s\nand is\n%s", text, before, after)
		}
		if columnsText(bare.Columns()) != columnsText(q.Root.Columns()) {
			t.Errorf("%s: columns %v, want %v", text, columnsText(bare.Columns()), columnsText(q.Root.Columns()))
		}
		if WithoutLeafJoins(bare) != bare {
			t.Errorf("%s: a plan without joins in leaves is copied", text)
		}
	}
}

func TestStale(t *testing.T) {
	c, s := TPCH()
	q, err := prepareSQL(t, "select count(*) from orders join lineitem on l_orderkey = o_orderkey", Options{Catalog: c, Statistics: s})
	if err != nil {
		t.Fatal(err)
	}
	times := func(x float64) StatisticsOf {
		return func(table uint32) Statistics { return &tableStats{rowCount: s(table).Rows() * x} }
	}
	for _, c := range []struct {
		times float64
		want  bool
	}{{1, false}, {1.9, false}, {0.6, false}, {2.1, true}, {0.4, true}} {
		if got := q.Stale(times(c.times)); got != c.want {
			t.Errorf("tables of %v times the rows: %v, want %v", c.times, got, c.want)
		}
	}
	if q, err = prepareSQL(t, "select count(*) from orders", Options{Catalog: c, Statistics: s}); err != nil || q.Stale(times(100)) {
		t.Errorf("a plan that no statistics change ages: %v", err)
	}
}
