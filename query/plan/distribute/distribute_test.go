package distribute_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/distribute"
	"github.com/alluviumdb/alluvium/query/plan/planprint"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

// WithoutLeafJoins removes all leaf joins, keeps the output columns, and does not modify its input.
func TestWithoutLeafJoins(t *testing.T) {
	c, s := plantest.TPCH()
	for _, text := range []string{
		"select o_orderdate, sum(l_quantity) from orders, lineitem where l_orderkey = o_orderkey and o_custkey in (select c_custkey from customer) group by 1 order by 2 limit 5",
		"select (select count(*) from customer join nation on c_nationkey = n_nationkey), r_name from region",
		"with t as materialized (select s_suppkey from supplier join nation on s_nationkey = n_nationkey) select count(*) from t a, t b where a.s_suppkey = b.s_suppkey",
		"select c_custkey from customer left join orders on c_custkey = o_custkey and o_totalprice > c_acctbal where o_orderkey is null limit 3",
		"select n_name, count(*) from (select c_nationkey k from customer union all select s_nationkey from supplier) u join nation on k = n_nationkey group by 1",
	} {
		q, err := plantest.PrepareSQL(t, text, plan.Options{Catalog: c, Statistics: s})
		if err != nil {
			t.Fatal(err)
		}
		if len(q.JoinsInLeaves()) == 0 {
			t.Errorf("%s: no leaf joins", text)
		}
		before := strings.Join(planprint.Explain(q.Root, planprint.ExplainOptions{}), "\n")
		bare := distribute.WithoutLeafJoins(q.Root)
		plantest.EachNode(bare, func(n plan.Node) {
			if l, ok := n.(*plan.Leaf); ok && (len(l.Joins) > 0 || l.After != nil) {
				t.Errorf("%s: a leaf joins:\n%s", text, strings.Join(planprint.Explain(bare, planprint.ExplainOptions{}), "\n"))
			}
		})
		if after := strings.Join(planprint.Explain(q.Root, planprint.ExplainOptions{}), "\n"); after != before {
			t.Errorf("%s: the plan was\n%s\nand is\n%s", text, before, after)
		}
		if plantest.ColumnsText(bare.Columns()) != plantest.ColumnsText(q.Root.Columns()) {
			t.Errorf("%s: columns %v, want %v", text, plantest.ColumnsText(bare.Columns()), plantest.ColumnsText(q.Root.Columns()))
		}
		if distribute.WithoutLeafJoins(bare) != bare {
			t.Errorf("%s: a plan without joins in leaves is copied", text)
		}
	}
}

// An exchange is added only for large inputs that are not already partitioned suitably.
func TestDistributeByCost(t *testing.T) {
	f := func(text string, gathers, exchanges int) {
		t.Helper()
		root := plantest.Distributed(t, text, false)
		g, r := 0, 0
		plantest.EachNode(root, func(n plan.Node) {
			switch n.(type) {
			case *plan.Gather:
				g++
			case *plan.Redistribute:
				r++
			}
		})
		if g != gathers || r != exchanges {
			t.Errorf("%s: %d gathers of %d exchanges, want %d of %d:\n%s",
				text, g, r, gathers, exchanges, strings.Join(planprint.Explain(root, planprint.ExplainOptions{}), "\n"))
		}
	}
	f("select n_name, count(*) from nation group by 1", 0, 0)
	f("select l_returnflag, count(*) from lineitem group by 1", 0, 0)
	f("select l_orderkey, sum(l_quantity) from lineitem group by 1 having sum(l_quantity) > 300", 1, 1)
	f("select a.k, a.n, b.n from (select l_partkey k, count(*) n from lineitem group by 1) a full join (select l_partkey k, sum(l_tax) n from lineitem group by 1) b on a.k = b.k", 1, 2)
	f("select c_name from customer where c_custkey = 5", 0, 0)

	f("select count(distinct l_returnflag), count(distinct l_suppkey) from lineitem", 0, 0)
	f("select count(distinct o_comment) from orders", 1, 1)
	f("select count(distinct o_comment) from orders where o_orderkey = 5", 0, 0)
	f("select l_returnflag, l_shipmode, count(distinct l_comment), sum(l_tax) from lineitem group by rollup (1, 2)", 1, 1)
	f("select l_returnflag, l_shipmode, count(distinct l_comment), count(distinct l_orderkey) from lineitem group by cube (1, 2)", 1, 2)
	f("select l_returnflag, l_shipmode, median(l_orderkey) from lineitem group by 1, rollup (2)", 1, 1)
	f("select n, count(*) from (select l_partkey, count(*) n from lineitem group by 1) s group by 1", 1, 1)
	f("select n, count(*) from (select count(o_orderkey) n from customer left join orders on c_custkey = o_custkey group by c_custkey) s group by 1", 1, 2)
	f("select max(r) from (select rank() over (partition by l_partkey order by sum(l_tax)) r from lineitem group by l_partkey, l_shipmode) s", 1, 1)
	f("select count(*) from (select o_comment from orders except select l_comment from lineitem) s", 1, 2)
	f("select n_name from nation intersect select r_name from region", 0, 0)
	f("select o_comment from orders union all select l_comment from lineitem", 0, 0)
	f("select n_name, count(*) from lineitem join nation on l_linenumber < n_nationkey group by 1", 1, 2)
	f("select sum(lo) from lineitem join (values (0, 5), (5, 9)) v (lo, hi) on l_linenumber between lo and hi", 1, 1)
	f("select lo, count(l_orderkey) from generate_series(0, 9) lo left join lineitem on l_linenumber between lo and lo + 2 group by 1", 1, 5)
	f("select sum(lo) from lineitem join generate_series(0, 9) lo on l_linenumber between lo and lo + 2", 1, 1)
	f("select count(*) from (select l_partkey from lineitem group by 1) s join nation on l_partkey * random() < n_nationkey", 1, 2)

	f("select length(w) > 3, count(*) from orders, unnest(string_to_array(o_comment, ' ')) w group by 1", 1, 2)
	f("select max(w) from orders left join unnest(string_to_array(o_comment, ' ')) w on w > 'a'", 1, 1)
	f("select length(w) from orders, unnest(string_to_array(o_comment, ' ')) w where w < 'b'", 1, 1)
	f("select length(w) from orders, unnest(string_to_array(o_comment, ' ')) w where w < 'b' limit 5", 0, 0)
	f("select max(w) from nation, unnest(string_to_array(n_name, ' ')) w", 0, 0)
	f("select max(w) from orders, unnest(array[o_custkey, random()]) w", 1, 1)
	f("select max(w) from orders, json_to_record(o_comment::json) r (w int)", 1, 1)

	const urgent = " in (select o_orderkey from orders where o_orderpriority < '3')"
	f("select count(*) from lineitem where l_tax = 0 or l_orderkey"+urgent, 2, 4)
	f("select l_orderkey not"+urgent+", count(*) from lineitem group by 1", 1, 3)
	f("select count(*) from lineitem where l_linenumber = 0 or l_orderkey / l_linenumber"+urgent, 1, 2)
	f("select n_regionkey in (select r_regionkey from region) from nation", 0, 0)

	const items = "lateral (select count(*) n, sum(l_tax) x from lineitem where l_orderkey = o_orderkey) l"
	f("select max(n), max(x) from orders, "+items, 0, 2)
	f("select max(n), max(x) from orders left join "+items+" on true", 0, 2)
	f("select n, x from orders, "+items+" where o_orderkey = 5", 0, 0)

	const lagged = "select l_partkey, l_suppkey, lag(l_tax) over (partition by l_partkey order by l_shipdate) x from lineitem"
	f(lagged, 1, 1)
	f(lagged+" where l_orderkey = 5", 0, 0)
	f("select l_partkey, max(x) from ("+lagged+") s group by 1", 1, 1)
	f("select sum(x) over (partition by l_suppkey, l_partkey) from ("+lagged+") s", 1, 1)
	f("select sum(x) over (partition by l_suppkey) from ("+lagged+") s", 1, 2)
	f("select rank() over (order by l_tax) from lineitem", 0, 0)
	const spent = "select o_orderkey k, sum(o_totalprice) x from orders group by 1"
	f("select t, sum(x) from (select x, ntile(10) over (order by x, k) t from ("+spent+") s) u group by 1", 1, 7)
	f("select max(r) from (select rank() over (order by n_name) r from nation) s", 0, 0)
	f("select max(r) from (select lag(l_tax) over (order by l_orderkey) r from lineitem) s", 1, 1)
	f("select max(r) from (select l_tax / sum(l_tax) over () r from lineitem) s", 1, 5)
	f("select l_orderkey from lineitem order by l_comment", 1, 4)
	f("select l_orderkey from lineitem order by l_partkey", 0, 0)
	f("select n_name from nation order by 1", 0, 0)
	f("select (select count(distinct o_comment) from orders)", 1, 1)
	f("with c as ("+spent+") select count(*) from c a join c b on a.k = b.k + 1", 1, 3)
	// The subquery needs the rows of the CTE on the broker, so servers must not compute them again.
	f("with c as ("+spent+") select count(*), (select x from c where k = 1) from c a join c b on a.k = b.k + 1", 1, 1)
	f("select rank() over (partition by l_returnflag order by l_tax) from lineitem where l_returnflag = 'A'", 1, 1)
	f("select count(*) over (partition by l_partkey), count(*) over (partition by l_suppkey) from lineitem", 1, 2)
	f("select count(*) over (partition by l_partkey rows -1 preceding) from lineitem", 0, 0)
	f("select row_number() over (partition by l_partkey) from (select * from lineitem order by l_tax) s", 1, 1)
	f("select * from (select row_number() over (partition by l_suppkey order by l_tax) n from lineitem) s where n = 1", 0, 0)
	f("select * from (select row_number() over (partition by l_orderkey order by l_tax) n from lineitem) s where n = 1", 1, 1)
}

// checkPlan checks that the cheapest plan of a query has the given parts in this order.
func checkPlan(t *testing.T, text string, parts ...string) {
	t.Helper()
	explained := plantest.ExplainText(plantest.Distributed(t, text, false))
	rest := explained
	for _, part := range parts {
		var found bool
		if _, rest, found = strings.Cut(rest, part); !found {
			t.Errorf("%s: the plan lacks %q:\n%s", text, part, explained)
			return
		}
	}
}

func TestDistributedJoins(t *testing.T) {
	f := func(text string, parts ...string) {
		t.Helper()
		checkPlan(t, text, parts...)
	}
	// A build side that is as large as the probe side is shuffled, although it would fit in a broadcast.
	f("select count(*) from partsupp a join partsupp b on a.ps_partkey = b.ps_availqty and a.ps_availqty = b.ps_partkey", "Gather", "Hash Join", "Redistribute")
	// A stage sends its groups to the leaf that probes them.
	f("select count(*) from lineitem join (select ps_partkey k, avg(ps_availqty) q from partsupp group by 1) s on l_partkey = k and l_quantity < q",
		"on lineitem", "Broadcast", "Merge Aggregate")
	// The broker sends the value of a subquery to the stage.
	f("select l_partkey from lineitem group by 1 having count(*) > (select count(*) from nation)", "Gather", "Filter", "Redistribute")
	f("select l_partkey from lineitem group by 1 having count(*) > (select count(pg_sleep(0)) from nation)", "Filter", "Gather", "Redistribute")
	// A subquery becomes a join, so that the rows of its CTE stay on the servers.
	f("with c as (select l_orderkey, count(*) n from lineitem group by 1) select count(*) from c where n > (select avg(n) from c)",
		"Gather", "Cross Join", "CTE Scan", "Broadcast", "CTE Scan")
	// A lateral subquery becomes a join, unless it runs for only a few rows. It needs the distinct outer values
	// if it can fail, or if its output reads the outer row.
	const lateral = " from customer left join lateral (select o_totalprice x from orders where o_custkey = c_custkey) o on true"
	f("select c_name, max(x)"+lateral+" group by 1", "Gather", "Hash")
	f("select x from customer left join lateral (select o_totalprice > 5 x from orders where o_custkey = c_custkey) o on true", "Left Join: c_custkey = o_custkey")
	f("select x"+lateral+" and 1 / x > 0", "Join Filter: ((1 /", "outer values")
	f("select x"+lateral+" where c_custkey = 5", "Lateral")
	f("select x from customer left join lateral (select o_totalprice > c_acctbal x from orders where o_custkey = c_custkey) o on true", "outer values")
	// The servers stop as soon as they have enough rows.
	f("select l_tax from lineitem, supplier where l_partkey + s_suppkey = 7 limit 2 offset 1", "Gather", "Limit", "Count: 3", "Join")
	f("select l_tax, random() from lineitem, supplier where l_partkey + s_suppkey = 7 limit 5000", "Gather", "Limit", "Count: 5000", "Join")
	// One server finishes a top-N, and all servers join it.
	f("select count(*) from lineitem join (select o_custkey k from orders order by o_totalprice limit 9) o on l_partkey < k",
		"Gather", "Join", "Broadcast", "Limit", "Collect on One Server")
	f("select count(*) from lineitem full join nation on l_partkey < n_nationkey", "Gather", "Full Join", "Collect on One Server", "Collect on One Server")
	// The orders are too wide to broadcast, but their keys filter the line items before the shuffle.
	f("select max(l_comment || o_comment || o_clerk || o_orderpriority || o_orderstatus) from lineitem join orders on l_orderkey = o_orderkey where o_orderstatus = 'F'",
		"Hash Join", "Redistribute", "on lineitem", "Semi Join", "Broadcast")
}

// These operators and expressions need more than a shuffle to leave the broker.
func TestOperatorsThatNeedHelp(t *testing.T) {
	f := func(text string, parts ...string) {
		t.Helper()
		checkPlan(t, text, parts...)
	}
	f("select w, o_clerk, count(*) from orders, unnest(string_to_array(o_comment, ' ')) w group by 1, 2", "Gather", "Partial Aggregate", "unnest")
	f("select count(*) from lineitem where (l_comment, l_tax) not in (select l_comment || 'x', l_tax from lineitem)",
		"Gather", "NOT IN", "NOT IN", "spread over the servers", "copied to every server")
	f("select median(l_extendedprice * l_tax) from lineitem", "Merge Aggregate", "Gather", "Trim Percentiles", "Broadcast", "Summarize Percentiles")
	f("select count(distinct l_comment), count(distinct l_comment || l_shipmode) from lineitem", "Gather", "Merge Aggregate", "Split Distinct Sets")
	f("select count(distinct l_comment), count(distinct l_comment || l_shipmode) from lineitem group by rollup (l_linestatus)", "Gather", "Split Distinct Sets")
	f("select k, x, count(*) from lineitem, lateral (values ('tax', l_tax), ('discount', l_discount)) v (k, x) group by 1, 2", "Gather", "Lateral")
	f("select max((with o as (select o_totalprice p from orders where o_custkey = c_custkey) select count(*) from o where p > (select avg(p) from o))) from customer",
		"Gather", "Scan on orders")
	f("select time_bucket_gapfill('1 day', l_shipdate) d, l_suppkey, locf(sum(l_tax)) from lineitem group by 1, 2", "Gather", "Window", "Gap Fill", "Broadcast", "Distinct")
	f("select l_orderkey from lineitem order by random() limit 5", "Sort", "Gather", "Sort", "random()")
	f("select * from (select row_number() over (partition by l_partkey order by random()) n from lineitem) s where n = 1", "Gather", "Window", "Redistribute", "random()")
	f("select max(x) from (select generate_series(1, count(*)) x from lineitem group by l_orderkey) s", "Gather", "generate_series")
	f("select max((select sum(length(w)) from unnest(string_to_array(o_comment, ' ')) w)) from orders", "Gather", "SubPlan")
	f("select count(*) from lineitem where l_tax = 0 or l_suppkey > all (select n_nationkey from nation limit 3)", "Gather", "SubPlan", "Broadcast", "Scatter")
	const recursive = "with recursive r (k) as (select 1 union all select k + 1 from r where k < 9) "
	f(recursive+"select k, count(*) from lineitem join r on l_linenumber < k group by 1", "Gather", "Join", "Broadcast", "Scatter", "Recursive CTE")
	f(recursive+"select count(*) from r left join lineitem on l_partkey = k", "Gather", "Join", "Scatter")
	const lateral = " from customer, lateral (select o_orderstatus, count(*) n from orders where o_custkey = c_custkey and o_orderkey > c_nationkey group by 1) o"
	f("select max(n)"+lateral, "Gather", "Hash Join", "outer rows", "outer values")
	f("select max(n)"+lateral+" where c_custkey = 5", "Lateral")
	const later = " from orders where o_custkey = c_custkey and o_orderkey > c_nationkey"
	f("select max((select sum(o_totalprice)"+later+" + 1)) from customer", "Gather", "outer values")
	f("select count(*) from customer where c_acctbal > 0 or c_nationkey in (select o_shippriority"+later+")", "Gather", "outer values")
	f("select count(*) filter (where exists (select"+later+" and o_shippriority <> c_nationkey)) from customer where c_custkey < 2500", "Gather", "Mark Join")
	// A join would evaluate the addition, which can fail, for customers that do not need it.
	f("select case when c_acctbal > 0 then (select sum(o_totalprice)"+later+" + 1) end from customer", "SubPlan per row")
	// The same holds for the errors of an aggregate, a function in FROM and a window function.
	guarded := func(value, from string) string {
		return "select case when c_acctbal > 0 then (select " + value + " from orders" + from +
			" where o_custkey = c_custkey and o_orderkey > c_nationkey) end from customer"
	}
	f(guarded("count(*)", ""), "CTE outer values", "Filter: ((c_acctbal)")
	f(guarded("jsonb_object_agg(o_comment, o_orderkey)", ""), "SubPlan per row")
	f(guarded("count(*)", " join generate_series(1, 2, 0) g on g = o_shippriority"), "SubPlan per row")
	f(guarded("count(*)", " join (select ntile(0) over () g from nation) n on g = o_shippriority"), "SubPlan per row")
	// Few rows need these subqueries, or a join cannot tell which.
	const count = "(select count(*)" + later + ")"
	f("select max(case when c_custkey = 5 then "+count+" end) from customer", "SubPlan per row")
	f("select max("+count+") filter (where c_custkey = 5) from customer", "SubPlan per row")
	f("select count(*) from customer where random() > 0.001 or "+count+" > 1", "SubPlan per row")
}

func TestSubqueriesOnServers(t *testing.T) {
	f := func(text string, parts ...string) {
		t.Helper()
		checkPlan(t, text, parts...)
	}
	const band = "select exists (select from orders where o_orderkey between c_custkey and c_custkey + 3) x, count(*) from customer"
	f(band+" group by 1", "Gather", "Mark Join", "Range")
	f(band+" where c_custkey = 5 group by 1", "SubPlan per row")
	f("select (nullif(l_partkey, 1), l_suppkey) in (select ps_partkey, ps_suppkey from partsupp), count(*) from lineitem group by 1", "Gather", "Mark Join", "NOT IN")
	f("select max((select count(*) from orders where o_totalprice < c_acctbal)) from customer", "Gather", "Window", "Union All")
	const own = " from orders where o_custkey = c_custkey and o_orderkey > c_nationkey"
	f("select max(n) from customer, lateral (select count(*) n"+own+" group by rollup (o_clerk)) o", "Gather", "outer values")
	f("select max(n) from customer, lateral (select count(*) n"+own+" group by o_clerk order by 1) o", "Gather", "outer values")
	f("select array(select o_clerk"+own+" order by o_orderdate limit 2) from customer", "Gather", "array_agg", "outer values")
	f("select (select count(*)"+own+" and o_totalprice > x) from (select *, random() x from customer) c", "Gather", "outer values")
	f("select count(*) from orders full join customer on o_custkey = c_custkey + (select min(n_nationkey) from nation)", "Gather", "Hash Full Join")
	// A key is computed for all rows, so it must not fail for those that another conjunct rejects.
	const guarded = "select count(*) from orders left join customer on o_custkey is not null and c_custkey = coalesce(o_custkey, "
	f(guarded+"(select min(n_nationkey) from nation))", "Gather", "Hash Left Join")
	f(guarded+"(select n_nationkey from nation))", "Nested Loop")
	f(guarded+"(select min(1 / n_nationkey) from nation))", "Nested Loop")
	// A shuffle would mix the branches of UNION ALL.
	const branches = "select array(select min(o_clerk)" + own + " union all select o_clerk" + own
	f(branches+") from customer", "SubPlan per row")
	f(branches+" order by 1) from customer", "Gather", "array_agg", "outer values")
	f("select max(x) from (select lag(l_tax, (select count(*)::int from nation)) over (partition by l_partkey) x from lineitem) s", "Gather", "Window", "SubPlan")
	f("select count(*) from orders where o_comment > all (select l_comment from lineitem)", "Gather", "max(")
}

func TestNestedSubqueriesOnServers(t *testing.T) {
	const own = " from orders where o_custkey = c_custkey and o_orderkey > c_nationkey"
	const items = " from lineitem where l_orderkey = o_orderkey and l_suppkey > c_nationkey"
	const on = " orders on o_custkey = c_custkey and o_totalprice > (select sum(l_tax)" + items + ")"
	c, s := plantest.TPCH()
	for _, text := range []string{
		"select max((select count(*)" + own + " and exists (select" + items + "))) from customer",
		"select count(*) from customer where not exists (select" + own + " and not exists (select" + items + "))",
		"select max(n) from customer, lateral (select (select count(*)" + items + ") n" + own + " order by 1 limit 2) o",
		"select max(n) from customer, lateral (select sum(n) n from orders, lateral (select count(*) n" + items + ") l where o_custkey = c_custkey) o",
		"select count(o_clerk) from customer join" + on,
		"select count(o_clerk) from customer left join" + on,
		"select count(*) from customer, lateral (select o_clerk" + own + " order by 1 offset 1) o",
		"select max((select count(*)" + own + " and o_clerk = any (a))) from (select *, array[c_name] a from customer offset 0) c",
	} {
		q, err := plantest.PrepareSQL(t, text, plan.Options{Catalog: c, Statistics: s})
		if err != nil {
			t.Fatal(err)
		}
		root, rescans := distribute.AddExchanges(q.Root, distribute.Options{Statistics: s, Servers: 4}), false
		plan.EachLeaf(root, map[*plan.CTE]bool{}, func(l *plan.Leaf) { rescans = rescans || plan.IsCorrelated(l) })
		explained := plantest.ExplainText(root)
		if onBroker, _, found := strings.Cut(explained, "Gather"); !found || rescans || strings.Contains(onBroker, "outer1") {
			t.Errorf("%s:\n%s", text, explained)
		}
	}
}

func TestMaterializedScans(t *testing.T) {
	f := func(value string, parts ...string) {
		t.Helper()
		checkPlan(t, "select "+value+" from customer", parts...)
	}
	const anyClerk = "(select o_clerk from orders where o_custkey = c_custkey order by random() limit 1)"
	f(anyClerk, "Gather", "SubPlan", "Search Key: o_custkey", "Hash Key: o_custkey", "Scan on orders", "Redistribute", "Scan on customer")
	f("(select o_clerk from orders where o_orderkey between c_custkey - 1 and c_custkey)", "Gather", "Materialize", "From:", "To:", "Broadcast")
	f("(select l_tax from lineitem join orders on l_orderkey = o_orderkey and l_suppkey > c_nationkey where o_custkey = c_custkey order by random() limit 1)",
		"Gather", "Lateral", "Search Key: o_custkey", "Search Key: l_orderkey")
	f("(select o_clerk from orders where o_orderkey = (select max(s_suppkey) from supplier where s_nationkey = c_nationkey) and o_custkey <> c_custkey)",
		"Search Key: o_orderkey")
	// The outer keys filter the scan, in case they are even fewer than expected.
	checkPlan(t, "select "+anyClerk+" from customer where c_name like '%77%'", "Materialize", "Scan on orders", "Semi", "join input")
	// Servers count the rows of a wide band faster in their segments.
	f("(select count(*) + random() from orders where o_orderkey between c_custkey and c_custkey + 5000000)", "on orders", "outer1")
	// A few scans are cheaper than reading the whole table.
	checkPlan(t, "select "+anyClerk+" from customer where c_custkey = 5", "Scan on orders", "o_custkey = outer1")
}

// The latest row of each key is too much for a build side that passes through the broker.
func TestJoinWithLatestRows(t *testing.T) {
	c, s := plantest.TPCH()
	q, err := plantest.PrepareSQL(t, "select count(o_clerk) from customer left join orders o on o_custkey = c_custkey and "+
		"o_orderkey = (select max(o_orderkey) from orders where o_custkey = o.o_custkey)", plan.Options{Catalog: c, Statistics: s})
	if err != nil {
		t.Fatal(err)
	}
	explained := plantest.ExplainText(distribute.AddExchanges(q.Root, distribute.Options{Statistics: s, Servers: 4}))
	if onBroker, _, _ := strings.Cut(explained, "Gather"); strings.Contains(onBroker, "Join") {
		t.Error(explained)
	}
}

// A search that is exponential in the depth would not end.
func TestDeeplyNestedSubqueries(t *testing.T) {
	cond := "true"
	for i := 14; i > 0; i-- {
		cond = fmt.Sprintf(`(t%[2]d.o_custkey = 1
			or exists (select from orders t%[1]d where o_orderkey = t%[2]d.o_custkey and o_custkey > t0.o_custkey and %[3]s)
			or t0.o_custkey in (select c_custkey from customer)
			or exists (select from lineitem where l_suppkey < t%[2]d.o_custkey and l_orderkey = t0.o_orderkey))`, i, i-1, cond)
	}
	ctes := []string{"c0 as (select o_custkey a, o_orderkey b from orders)"}
	for i := range 40 {
		ctes = append(ctes, fmt.Sprintf("c%d as (select (select max(a) from c%d) a, (select min(b) from c%[2]d) b from orders)", i+1, i))
	}
	c, s := plantest.TPCH()
	for _, text := range []string{
		"select count(*) from orders t0 where " + cond,
		"with " + strings.Join(ctes, ", ") + " select exists (select from c40 where a < c_custkey) from customer",
	} {
		q, err := plantest.PrepareSQL(t, text, plan.Options{Catalog: c, Statistics: s})
		if err != nil {
			t.Fatal(err)
		}
		distribute.AddExchanges(q.Root, distribute.Options{Statistics: s, Servers: 4})
	}
}

// The order of the result would show how hidden values were partitioned or sorted.
func TestSubqueriesDoNotReorderHiddenData(t *testing.T) {
	c, s := plantest.TPCH()
	for _, text := range []string{
		"select exists (select from orders where o_orderkey between c_custkey and c_nationkey), count(*) from customer group by 1",
		"select max((select count(*) from orders where o_custkey = c_custkey and o_orderkey > c_nationkey)) from customer",
		"select max(n) from customer, lateral (select count(*) n from orders where o_custkey = c_custkey group by o_orderstatus) o",
	} {
		q, err := plantest.PrepareSQL(t, text, plan.Options{Catalog: c, Statistics: s})
		if err != nil {
			t.Fatal(err)
		}
		for _, hidden := range []bool{false, true} {
			root := distribute.AddExchanges(q.Root, distribute.Options{Statistics: s, Servers: 4, HasHiddenData: true, HidesAboveScans: hidden})
			explained := plantest.ExplainText(root)
			reorders := strings.Contains(explained, "Hash Key") || strings.Contains(explained, "Sort Key") || strings.Contains(explained, "Mark Join")
			if reorders == hidden {
				t.Errorf("hidden = %v:\n%s", hidden, explained)
			}
		}
	}
}

func TestRangeOfOuterRowsUnderPolicy(t *testing.T) {
	c, s := plantest.TPCH()
	const text = "select (nullif(l_partkey, 1), l_suppkey) in (select ps_partkey, ps_suppkey from partsupp where ps_availqty > 5) from lineitem"
	for where, perRow := range map[string]bool{"": false, " where l_orderkey > 5": true} {
		q, err := plantest.PrepareSQL(t, text+where, plan.Options{Catalog: c, Statistics: s})
		if err != nil {
			t.Fatal(err)
		}
		explained := plantest.ExplainText(distribute.AddExchanges(q.Root, distribute.Options{Statistics: s, Servers: 4, HasHiddenData: true}))
		if strings.Contains(explained, "per row") != perRow {
			t.Errorf("%q:\n%s", where, explained)
		}
	}
}

// Merging sets of a few distinct strings is cheaper than shuffling each pair of a group and a string.
func TestDistinctCountOfFewStringsIsNotSplit(t *testing.T) {
	for arg, split := range map[string]bool{"l_suppkey::text": false, "l_comment": true} {
		text := plantest.ExplainText(plantest.Distributed(t, "select l_shipdate, count(distinct "+arg+") from lineitem group by 1", false))
		if strings.Contains(text, "DISTINCT") == split {
			t.Errorf("split = %v:\n%s", !split, text)
		}
	}
}

// The broker calls AddExchanges only if NeedsExchanges allows it.
func TestNeedsExchanges(t *testing.T) {
	c, s := plantest.TPCH()
	f := func(text string, want bool) {
		t.Helper()
		q, err := plantest.PrepareSQL(t, text, plan.Options{Catalog: c, Statistics: s})
		if err != nil {
			t.Fatal(err)
		}
		if q.Exchanges != want {
			t.Errorf("%s: Exchanges = %v, want %v", text, q.Exchanges, want)
		}
	}
	f("select count(*) from lineitem", false)
	f("select count(*) from lineitem join nation on l_suppkey = n_nationkey", false)
	// These build sides are too large to broadcast.
	f("select max(l_comment || o_comment) from lineitem join orders on l_orderkey = o_orderkey", true)
	f("select l_comment, o_comment from lineitem join orders on l_orderkey = o_orderkey", true)
}

// An aggregation that a server can finalize, for example because it has all segments, needs no shuffle.
func TestFinishedGroupsAreNotShuffled(t *testing.T) {
	c, s := plantest.TPCH()
	q, err := plantest.PrepareSQL(t, "select count(distinct l_comment) from lineitem", plan.Options{Catalog: c, Statistics: s})
	if err != nil {
		t.Fatal(err)
	}
	for _, finished := range []bool{false, true} {
		root := distribute.AddExchanges(q.Root, distribute.Options{Statistics: s, Servers: 4, Finished: func(*plan.Leaf) bool { return finished }})
		if text := plantest.ExplainText(root); strings.Contains(text, "Redistribute") == finished {
			t.Errorf("finished = %v:\n%s", finished, text)
		}
	}
}

// Semi-join reduction can make one subplan the input of several operators. Each use needs its own port.
func TestSharedSubplansGetSeparatePorts(t *testing.T) {
	c, s := plantest.TPCH()
	q, err := plantest.PrepareSQL(t, "select l_partkey, count(*) from lineitem group by 1", plan.Options{Catalog: c, Statistics: s})
	if err != nil {
		t.Fatal(err)
	}
	both := &plan.SetOp{Kind: plan.SetIntersect, Left: q.Root, Right: q.Root, Out: q.Root.Columns()}
	root := distribute.AddExchanges(both, distribute.Options{Statistics: s, Servers: 4, Always: true})
	if ports := plan.Ports(root); len(ports) != 2 || ports[0].Port != 0 || ports[1].Port != 1 {
		t.Errorf("the inputs do not have the ports 0 and 1:\n%s", plantest.ExplainText(root))
	}
}

func TestNumberOfExchangesIsLimited(t *testing.T) {
	const branch = "select distinct l_partkey from lineitem"
	for branches, want := range map[int]bool{2: true, 60: false} {
		union := "(select distinct * from (" + strings.Repeat(branch+" union all ", branches) + branch + ") u)"
		explained := plantest.ExplainText(plantest.Distributed(t, strings.Repeat(union+" union all ", 4)+union, true))
		if got := strings.Contains(explained, "Gather"); got != want {
			t.Errorf("%d branches: the plan has exchanges: %t", branches, got)
		}
	}
}

func TestSetOperationsReadPartialGroups(t *testing.T) {
	f := func(op, suffix string, want int) {
		t.Helper()
		text := "select l_partkey from lineitem group by 1 " + op + " select o_custkey from orders group by 1" + suffix
		explained := plantest.ExplainText(plantest.Distributed(t, text, true))
		if got := strings.Count(explained, "Merge Aggregate"); got != want {
			t.Errorf("%s: %d final aggregations, want %d:\n%s", text, got, want, explained)
		}
	}
	f("except", "", 0)
	f("intersect", "", 0)
	f("except", " having count(*) > 1", 1)
	f("except all", "", 2)
	f("intersect all", "", 2)
}

// With many servers, the broker could merge the few averages more cheaply, but the CTE would then run twice. That
// must not make the search give up and leave the whole query to the broker.
func TestCTEJoinedWithItsAggregate(t *testing.T) {
	c, s := plantest.TPCH()
	opt := plan.Options{Catalog: c, Statistics: s}
	q, err := plantest.PrepareSQL(t, "with c as materialized (select l_returnflag k, l_tax x from lineitem) "+
		"select count(*) from c join (select k, avg(x) mean from c group by 1) m using (k) where x > mean", opt)
	if err != nil {
		t.Fatal(err)
	}
	if needed, _ := distribute.NeedsExchanges(q.Root, opt); !needed {
		t.Error("the broker runs the query")
	}
}

// Sorted sets are cheaper to merge than groups of a key and a value. Computed strings are not sorted.
func TestDistinctCountOfRepeatedStrings(t *testing.T) {
	for arg, wantSets := range map[string]bool{"session": true, "reverse(session)": false} {
		text := plantest.ExplainText(plantest.Distributed(t, "select country, count(distinct "+arg+") from visits group by 1", false))
		if strings.Contains(text, "count(DISTINCT") != wantSets {
			t.Errorf("%s: want sets: %t, but the plan is\n%s", arg, wantSets, text)
		}
	}
}

func TestLargeTopNIsSortedByRange(t *testing.T) {
	checkPlan(t, "select l_orderkey, l_comment from lineitem order by l_comment limit 500000", "Limit", "Ordered Gather", "Range Partition", "Limit: 500000")
	if text := plantest.ExplainText(plantest.Distributed(t, "select l_comment from lineitem order by 1 limit 1000", false)); strings.Contains(text, "Gather") {
		t.Errorf("a small top-N has a stage:\n%s", text)
	}
}

func TestDistinctOnNeedsNoSort(t *testing.T) {
	checkPlan(t, "select max(l_tax) from (select distinct on (l_orderkey) l_tax from lineitem order by l_orderkey, l_shipdate desc) s",
		"Gather", "row_number() OVER (PARTITION BY l_orderkey ORDER BY l_shipdate DESC)", "Rows Per Partition: 1")
}

// Servers that scan nothing help with large shuffles of rows, unless that could reveal hidden data.
func TestReceivers(t *testing.T) {
	c, s := plantest.TPCH()
	f := func(text string, hidden bool, want int) {
		t.Helper()
		q, err := plantest.PrepareSQL(t, text, plan.Options{Catalog: c, Statistics: s})
		if err != nil {
			t.Fatal(err)
		}
		got := -1
		plantest.EachNode(distribute.AddExchanges(q.Root, distribute.Options{Statistics: s, Servers: 4, HasHiddenData: hidden}), func(n plan.Node) {
			if r, ok := n.(*plan.Redistribute); ok {
				got = max(got, r.Receivers)
			}
		})
		if got != want {
			t.Errorf("%s: got %d receivers, want %d", text, got, want)
		}
	}
	const lagged = "select max(x) from (select lag(l_tax) over (partition by l_partkey order by l_shipdate) x from lineitem) s"
	f(lagged, false, 4)
	f(lagged, true, 0)
	f("select max(x) from (select lag(c_acctbal) over (partition by c_nationkey order by c_custkey) x from customer) s", false, 2)
	f("select max(n) from (select count(*) n from lineitem group by l_partkey) s", false, 0)
}

// A stage streams a build side, so only memory limits its size.
func TestLargeBuildSideOfAStage(t *testing.T) {
	c, s := plantest.TPCH()
	const text = `select count(*) from lineitem join (select o_totalprice k, max(o_comment) x from orders group by 1) o on k = l_extendedprice
		where l_comment || l_shipinstruct || l_shipmode || l_returnflag || l_linestatus < x`
	q, err := plantest.PrepareSQL(t, text, plan.Options{Catalog: c, Statistics: s})
	if err != nil {
		t.Fatal(err)
	}
	for limit, want := range map[int64]string{100 << 20: "Hash Join", 1 << 30: "Inner Join:"} {
		root := distribute.AddExchanges(q.Root, distribute.Options{Statistics: s, Servers: 2, MemoryLimit: limit})
		if text := plantest.ExplainText(root); !strings.Contains(text, want) {
			t.Errorf("with %d bytes, the plan lacks %q:\n%s", limit, want, text)
		}
	}
}

func TestBrokerRelaysFewRowsOfSmallTables(t *testing.T) {
	for build, want := range map[string]bool{
		"part on p_partkey = l_partkey where p_type = 'x'":         true,
		"part on p_partkey = l_partkey where p_mfgr = 'x'":         false,
		"orders on o_orderkey = l_orderkey where o_custkey = 1000": false,
	} {
		relayed := false
		plantest.EachNode(plantest.Distributed(t, "select count(*) from lineitem join "+build, false), func(n plan.Node) {
			l, ok := n.(*plan.Leaf)
			relayed = relayed || ok && len(l.Joins) > 0 && l.Joins[0].FewRows
		})
		if relayed != want {
			t.Errorf("%s: relayed = %v", build, relayed)
		}
	}
}

func TestLateralSubqueriesRunOnServers(t *testing.T) {
	const rows = " from orders where o_custkey = c_custkey and o_orderkey > c_nationkey"
	for _, subquery := range []string{
		"select rank() over (order by o_orderdate)" + rows,
		"select o_orderkey" + rows + " except select l_orderkey from lineitem where l_partkey = c_custkey",
		"select distinct on (o_orderstatus) o_orderkey" + rows + " order by o_orderstatus, o_orderdate",
		"select o_orderkey" + rows + " order by o_orderdate limit 1 offset 1",
		"select o_orderkey" + rows + " limit 2",
	} {
		checkPlan(t, "select max(x) from customer, lateral ("+subquery+") o (x)", "Gather", "outer values")
	}
}

// Two copies of the CTE could round their sums differently, so that none equals the maximum.
func TestCTEWithFloatingPointSumsRunsOnce(t *testing.T) {
	checkPlan(t, "select (with o as (select sum(o_totalprice::float8) p from orders where o_custkey = c_custkey group by o_clerk) "+
		"select count(*) from o where p = (select max(p) from o)) from customer", "CTE Scan on o\n", "CTE Scan on o")
}

func TestForcedExchangesSplitGroupingSets(t *testing.T) {
	root := plantest.Distributed(t, "select count(distinct n_name), count(distinct n_comment) from nation group by rollup (n_regionkey)", true)
	if explained := plantest.ExplainText(root); !strings.Contains(explained, "Split Distinct Sets") {
		t.Error(explained)
	}
}

// Decorrelation shuffles the rows of a subquery, so a subquery that relies on their order runs for each outer row.
func TestSubqueriesKeepTheOrderOfTheirLists(t *testing.T) {
	const matches = " where (select count(*) from orders where o_custkey = v and o_orderkey < c_custkey) > 0"
	for _, value := range []string{
		"(select v from unnest(array[10, 3, 2]) v" + matches + " limit 1)",
		"array(select v from (values (10), (3), (2)) p(v)" + matches + ")",
		"(select array_agg(v) from (select o_orderkey v from orders where o_custkey < c_custkey union all select 1) u)",
	} {
		checkPlan(t, "select "+value+" from customer", "Materialize")
	}
}
