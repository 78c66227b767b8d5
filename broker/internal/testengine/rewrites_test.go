package testengine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// openShop returns a session with the tables shoppers and sales. Shopper 3 has no sales.
func openShop(t *testing.T) *session.Session {
	t.Helper()
	c := New(t)
	c.Put(t, "shoppers", []schema.Field{{ID: 1, Name: "id", Type: schema.Int32}, {ID: 2, Name: "name", Type: schema.Text}},
		[]string{"1", "a"}, []string{"2", "b"}, []string{"3", "c"})
	c.Put(t, "sales", []schema.Field{
		{ID: 1, Name: "id", Type: schema.Int32}, {ID: 2, Name: "shopper", Type: schema.Int32}, {ID: 3, Name: "qty", Type: schema.Int16},
		{ID: 4, Name: "price", Type: schema.Type{ID: schema.TypeNumeric, Precision: 10, Scale: 3}},
	}, []string{"1", "1", "10", "2.004"}, []string{"2", "1", "20", "2.006"}, []string{"3", "2", "30", "2.5"}, []string{"4", "2", "30", "3"})
	s, err := c.Engine(session.Config{}).Open(session.Options{User: "admin", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// TestRewrites checks queries that combine two features, with all optimizer rules and with none.
func TestRewrites(t *testing.T) {
	s := openShop(t)
	f := func(sql, want string) {
		t.Helper()
		for _, disabled := range []string{"", "all"} {
			if _, err := run(s, "SET disabled_planner_rules = '"+disabled+"'"); err != nil {
				t.Fatal(err)
			}
			rows, err := run(s, sql)
			slices.Sort(rows)
			got := strings.Join(rows, " ")
			if err != nil {
				got = sqlerr.Code(err)
			}
			if got != want {
				t.Errorf("%s\nwithout the rules %q: got %q (%v), want %q", sql, disabled, got, err, want)
			}
		}
	}

	// QUALIFY, WITH TIES and window functions in subqueries.
	const second = " QUALIFY row_number() OVER (PARTITION BY shopper ORDER BY id) = 2"
	f("SELECT id FROM sales WHERE id IN (SELECT id FROM sales"+second+")", "2 4")
	f("SELECT id FROM sales WHERE id NOT IN (SELECT id FROM sales"+second+")", "1 3")
	f("SELECT id FROM sales WHERE id IN (SELECT id FROM sales ORDER BY qty DESC FETCH FIRST 1 ROW WITH TIES)", "3 4")
	f("SELECT id FROM shoppers c WHERE EXISTS (SELECT 1 FROM sales WHERE shopper = c.id QUALIFY rank() OVER (ORDER BY qty) = 2)", "1")
	f("SELECT (SELECT id FROM sales WHERE shopper = c.id"+second+") FROM shoppers c", " 2 4")
	f("SELECT ARRAY(SELECT id FROM sales WHERE shopper = c.id"+second+") FROM shoppers c", "{2} {4} {}")
	f("SELECT id FROM shoppers c WHERE 2 IN (SELECT count(*) OVER () FROM sales WHERE shopper = c.id GROUP BY qty)", "1")
	f("SELECT shopper, (SELECT name FROM shoppers WHERE id = shopper) FROM sales GROUP BY 1 ORDER BY sum(qty) DESC FETCH FIRST 1 ROW WITH TIES", "2,b")
	f("SELECT c.id FROM shoppers c LEFT JOIN sales s ON s.shopper = c.id GROUP BY 1 QUALIFY rank() OVER (ORDER BY sum(s.qty)) = 1", "1")
	f("SELECT id FROM sales"+second+" ORDER BY id FETCH FIRST 1 ROW WITH TIES", "0A000")

	// Aggregation over outer joins.
	const joined = " FROM shoppers c LEFT JOIN sales s ON s.shopper = c.id"
	f("SELECT sum(CASE WHEN s.id IS NULL THEN 1 ELSE 0 END)"+joined, "1")
	f("SELECT c.id, count(coalesce(s.id, 0))"+joined+" GROUP BY 1", "1,2 2,2 3,1")
	f("SELECT c.id, count(s.id) FROM shoppers c ASOF LEFT JOIN sales s ON s.shopper = c.id AND c.id + 9 >= s.id GROUP BY 1", "1,1 2,1 3,0")

	// The key of a lateral join reads a column of an enclosing query.
	f(`SELECT (SELECT count(x.id) FROM shoppers a LEFT JOIN LATERAL (SELECT id FROM sales WHERE shopper <= a.id GROUP BY id) x
		ON x.id + c.id = a.id) FROM shoppers c`, "0 1 2")

	// A predicate that distinguishes 2 from 2.0 must not be pushed below a window or a set
	// operation.
	const twos = "(SELECT round(2, id % 2) AS n FROM sales)"
	f("SELECT c FROM (SELECT n, count(*) OVER (PARTITION BY n) c FROM "+twos+" t) w WHERE n::text = '2.0'", "4 4")
	f("SELECT n FROM ("+twos+" EXCEPT SELECT 2.00) e WHERE scale(n) < 2", "")

	// Set operations.
	f("SELECT name FROM (SELECT 'none' AS name, 9 AS id UNION ALL SELECT name, id FROM shoppers ORDER BY id LIMIT 1) x", "a")
	f("(SELECT 16777216 EXCEPT SELECT 16777217) UNION ALL SELECT 1::real", "1 1.6777216e+07")

	// A subquery on the nullable side of a LEFT JOIN selects a column of the outer query. That
	// output must be NULL for unmatched rows.
	f("SELECT c.id, l.name FROM shoppers c LEFT JOIN LATERAL (SELECT c.name FROM sales WHERE shopper = c.id AND qty = 10) l ON true", "1,a 2, 3,")
	f("SELECT (SELECT l.name FROM shoppers d LEFT JOIN (SELECT c.name FROM sales) l ON false LIMIT 1) IS NULL FROM shoppers c", "t t t")

	// The optimizer must not remove a cast from a comparison if the cast can round or fail.
	f("SELECT id FROM sales WHERE price::numeric(20,2) = 2.00", "1")
	f("SELECT id FROM sales WHERE price::numeric(38,0) IN (2.0, 7.0)", "1 2")
	f("SELECT count(*) FROM sales WHERE (id * 100000)::smallint = 1::smallint", "22003")

	// Group keys that a subquery computes.
	f("SELECT x, (SELECT name FROM shoppers WHERE id = x) FROM (SELECT shopper + 1 AS x FROM sales) d GROUP BY x", "2,b 3,c")
	f("SELECT x FROM (SELECT id > 1 AND qty < 30 AS x FROM sales) d GROUP BY x HAVING x", "t")
	f("SELECT shopper FROM sales GROUP BY 1 HAVING (shopper, count(*)) IN (SELECT id, id FROM shoppers)", "2")
	f("SELECT (SELECT max(shopper)) FROM sales GROUP BY ROLLUP (shopper)", "1 2 2")

	// Correlated values that compare equal but print differently.
	f("SELECT (SELECT x::text) FROM (VALUES (1.5), (1.50)) v(x)", "1.5 1.50")

	// CTEs that must be re-evaluated for each outer row or each iteration of a recursive query.
	f("WITH RECURSIVE r(n) AS (SELECT 1 UNION (WITH w AS MATERIALIZED (SELECT n + 1 AS n FROM r WHERE n < 4) SELECT n FROM w)) SELECT n FROM r", "1 2 3 4")
	const own = "WITH w AS MATERIALIZED (SELECT qty FROM sales WHERE shopper = c.id) "
	f("SELECT ("+own+"SELECT (SELECT sum(qty) FROM w)) FROM shoppers c", " 30 60")
	f("SELECT ("+own+"SELECT count(*) FROM w WHERE qty > (SELECT min(qty) FROM w)) FROM shoppers c", "0 0 1")
	f("SELECT l.qty FROM shoppers c, LATERAL ("+own+"SELECT qty FROM w) l", "10 20 30 30")
	f("SELECT l.n FROM shoppers c, LATERAL (WITH RECURSIVE r(n) AS (SELECT c.id UNION ALL SELECT n + 1 FROM r WHERE n < 2) SELECT n FROM r) l", "1 2 2 3")

	// Each condition is true for every row, provided that the volatile expression is evaluated only
	// once per row. A rewrite that duplicates the expression makes some rows fail.
	const coin = "floor(random() * 2)::int"
	for _, always := range []string{
		"CASE %s WHEN 0 THEN true WHEN 1 THEN true END", "coalesce(nullif(%s, 0), 1) = 1", "coalesce(NULL, nullif(%s, 0), 1) = 1",
		"(nullif(%s, 0) IS DISTINCT FROM 0)", "(%s, 0) < (1, 1)",
	} {
		f("SELECT bool_and(("+fmt.Sprintf(always, coin)+") IS TRUE) FROM generate_series(1, 200)", "t")
	}
	f("SELECT count(*) FROM (SELECT (SELECT random() WHERE id > 0) AS r FROM sales) x WHERE r <> r", "0")
	f("SELECT count(DISTINCT (SELECT random())) FROM numbers", "1")
	f("SELECT count(DISTINCT r) FROM generate_series(1, 20) g, LATERAL (SELECT random() AS r, g) x", "20")
	// Window calls share a volatile key that has the same syntax.
	const calls = "SELECT bool_and(same) FROM (SELECT %s AS same FROM generate_series(1, 200) g WINDOW w AS (%s)) x"
	f(fmt.Sprintf(calls, "row_number() OVER w = rank() OVER w", "ORDER BY random()"), "t")
	f(fmt.Sprintf(calls, "row_number() OVER w + rank() OVER (ORDER BY random() DESC) = 201", "ORDER BY random()"), "t")
	f(fmt.Sprintf(calls, "row_number() OVER w = rank() OVER w", "ORDER BY (g % 2, random())"), "t")
	f(fmt.Sprintf(calls, "min(g) OVER w = first_value(g) OVER (w ORDER BY g)", "PARTITION BY "+coin), "t")
	f("WITH w AS (SELECT random() AS r) SELECT count(DISTINCT (SELECT r FROM w WHERE id > 0)) FROM sales", "1")
	f("SELECT max(r) < 0.5 FROM (SELECT random() AS r FROM generate_series(1, 200) QUALIFY r < 0.5 AND count(*) OVER () > 0) x", "t")
	f("SELECT count(DISTINCT k), count(*) FROM (SELECT floor(random() * 20) AS k FROM generate_series(1, 2000) GROUP BY floor(random() * 20)) x", "20,20")
	f("SELECT count(*) % 200 FROM (SELECT * FROM sales WHERE random() < 0.5) s, generate_series(1, 200)", "0")
	f("SELECT count(*) BETWEEN 1 AND 199 FROM (SELECT 1) a LEFT JOIN generate_series(1, 200) ON true WHERE random() < 0.5", "t")
	f("SELECT count(*) FROM sales WHERE (id, 1) NOT IN (SELECT id, 1 FROM sales ORDER BY random() LIMIT 1)", "3")

	// A two-dimensional array literal must be rejected where the function requires one dimension.
	f("SELECT json_object('{{a,1},{b,2}}', ARRAY[name, name]) FROM shoppers", "2202E")
}

// Distributing a plan across servers copies its CTEs, but subqueries keep referring to the
// originals. A CTE must still be evaluated only once.
func TestDistributedCTEIsComputedOnce(t *testing.T) {
	c := New(t)
	c.Spread(2, nil)
	s, err := c.Engine(session.Config{}).Open(session.Options{User: "admin", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := run(s, "SET exchange = on"); err != nil {
		t.Fatal(err)
	}
	rows, err := run(s, "WITH w AS (SELECT id, random() AS r FROM events GROUP BY id) SELECT bool_and(r IN (SELECT r FROM w)) FROM w")
	if err != nil || !slices.Equal(rows, []string{"t"}) || c.Exchanged() == 0 {
		t.Errorf("got %v (%v) with %d exchanges, want t", rows, err, c.Exchanged())
	}
}

func TestDisabledPlannerRules(t *testing.T) {
	s := openShop(t)
	ask := func(sql string) string {
		t.Helper()
		rows, err := run(s, sql)
		if err != nil {
			return sqlerr.Code(err)
		}
		return strings.Join(rows, "\n")
	}
	// This query divides by zero only if the optimizer rules are disabled. Its outcome therefore
	// shows whether a plan that was cached under the previous setting is wrongly reused.
	const sql = "SELECT id FROM (SELECT id, 1 / (id - 1) AS x FROM shoppers) d WHERE id = 2"
	for _, step := range []struct{ disabled, want string }{{"", "2"}, {"all", "22012"}, {"", "2"}} {
		ask("SET disabled_planner_rules = '" + step.disabled + "'")
		if got := ask(sql); got != step.want {
			t.Errorf("without the rules %q: got %s, want %s", step.disabled, got, step.want)
		}
	}
	ask("SET disabled_planner_rules = Push_Limit, inline_cte")
	if got := ask("SHOW disabled_planner_rules"); got != "inline_cte,push_limit" {
		t.Errorf("the setting is %q", got)
	}
	if got := ask("SET disabled_planner_rules = 'no_such_rule'"); got != sqlerr.InvalidParameter {
		t.Errorf("an unknown rule: got %q", got)
	}
}

// Each nested subquery uses the inner column twice, so inlining all 50 levels would build an
// expression with 2^50 terms.
func TestRewritesDoNotGrowExponentially(t *testing.T) {
	s := openShop(t)
	const levels = 50
	nested := func(level string) string {
		from := "(SELECT id - id AS x FROM sales) t"
		for range levels {
			from = "(" + level + " FROM " + from + ") t"
		}
		return from
	}
	lateral := "sales, LATERAL (SELECT id - id AS x) t0"
	for i := range levels {
		lateral += fmt.Sprintf(", LATERAL (SELECT t%d.x + t%[1]d.x AS x) t%d", i, i+1)
	}
	for _, sql := range []string{
		"SELECT max(x) FROM " + nested("SELECT x + x AS x") + " WHERE x >= 0",
		"SELECT max(x) FROM " + nested("SELECT DISTINCT x + x AS x") + " WHERE x >= 0",
		fmt.Sprintf("SELECT max(t%d.x) FROM %s", levels, lateral),
	} {
		if rows, err := run(s, sql); err != nil || !slices.Equal(rows, []string{"0"}) {
			t.Errorf("%.80s: got %v, %v; want 0", sql, rows, err)
		}
	}
}

// A volatile ON clause must stay in its join, but must not prevent an equality in WHERE from
// becoming a hash join key.
func TestVolatileJoinKeepsItsKeys(t *testing.T) {
	const sql = "SELECT count(*) FROM sales a JOIN sales b ON random() < 2 WHERE a.id = b.id AND b.qty > 10"
	s := openShop(t)
	if rows, err := run(s, sql); err != nil || !slices.Equal(rows, []string{"3"}) {
		t.Errorf("got %v, %v; want 3", rows, err)
	}
	rows, err := run(s, "EXPLAIN "+sql)
	if text := strings.Join(rows, "\n"); err != nil || strings.Contains(text, "Nested Loop") {
		t.Errorf("want a hash join, got error %v and the plan\n%s", err, text)
	}
}
