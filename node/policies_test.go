package node

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

var policyAttempts = flag.Int("policy-attempts", 600, "random statements that try to see through a policy")

// TestPoliciesHold compares tables under row-level security with tables that hold only the visible
// rows. Results and errors must match on every query path, although the hidden values would make
// the queries' functions fail.
func TestPoliciesHold(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n := startSecuredNode(t, nil)
	admin := login(t, n, "admin")
	run(t, admin, "CREATE USER ann PASSWORD '"+testPassword+"'", "ALTER ROLE ann SET attribute.desk = 'd1'",
		"CREATE TABLE desks AS SELECT * FROM (VALUES ('ann', 'd1'), ('bob', 'd2')) v (who, desk)",
		"CREATE TABLE dims AS SELECT i AS k, 'name ' || i % 3 AS name FROM generate_series(0, 12) i", "GRANT SELECT ON desks, dims TO ann",
		"CREATE SCHEMA seen", "GRANT USAGE ON SCHEMA seen TO ann")
	policies := []string{
		"desk = user_attribute('desk')",
		"desk IN (SELECT desk FROM desks WHERE who = current_user)",
		"EXISTS (SELECT FROM desks d WHERE d.desk = TABLE.desk AND d.who = current_user)",
		"substr(desk, 2)::int = 1",
		"desk = 'd1' AND current_user = 'ann'",
		"(desk, 1) IN (SELECT desk, 1 FROM desks WHERE who = current_user) AND digits::int >= 0",
		"desk = (SELECT user_attribute('desk')) AND digits::int >= 0",
		"EXISTS (SELECT FROM desks d WHERE d.desk = TABLE.desk AND d.who > TABLE.digits AND d.who = current_user) AND digits::int >= 0",
	}
	for i, policy := range policies {
		createTableWithPolicy(t, n, admin, fmt.Sprint("t", i), policy)
	}
	ann := login(t, n, "ann")
	rng, answered := rand.New(rand.NewPCG(9, uint64(*policyAttempts))), 0
	for range *policyAttempts {
		table := fmt.Sprint("t", rng.IntN(len(policies)))
		sql, way := attempt(rng), queryPaths[rng.IntN(len(queryPaths))]
		through := pick(rng, "", "", "_view", "_kept")
		got := way.ask(t, n, ann, strings.ReplaceAll(sql, "TABLE", table+through))
		want := way.ask(t, n, ann, strings.ReplaceAll(sql, "TABLE", "seen.t"))
		if got != want {
			t.Errorf("%s, of %s%s: %s\ngot  %.300s\nwant %.300s", way.name, table, through, sql, got, want)
		}
		if !strings.HasPrefix(got, "ERROR") {
			answered++
		}
	}
	if answered < *policyAttempts*3/4 {
		t.Errorf("only %d statements were answered", answered)
	}
}

// When a row-level security policy looks up the user in a membership table, predicates that can
// fail are still pushed down, but are never evaluated on hidden rows.
func TestMembershipPolicies(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	admin := login(t, n, "admin")
	run(t, admin, "CREATE USER ann PASSWORD '"+testPassword+"'",
		"CREATE TABLE members AS SELECT who, desk::varchar(9), k::bigint FROM (VALUES ('ann', 'd1', 1), ('ann', NULL, NULL), ('bob', 'd2', 2)) v (who, desk, k)",
		"CREATE TABLE t AS SELECT desk::varchar(9), k, n FROM (VALUES ('d1', 1, 1), ('d1', 1, 2), ('d2', 2, 0), (NULL, NULL, 0), ('d3', 3, 1)) v (desk, k, n)",
		"GRANT SELECT ON members, t TO ann", "ALTER TABLE t ENABLE ROW LEVEL SECURITY", "ALTER TABLE members ENABLE ROW LEVEL SECURITY",
		"CREATE POLICY own ON members USING (who = current_user)", "CREATE POLICY own ON t USING (true)")
	ann := login(t, n, "ann")
	const sql = "SELECT count(*) FROM t WHERE 2 / n > 0 AND k / n >= 0"
	for policy, want := range map[string]int{
		"desk IN (SELECT desk FROM members)":                                  2,
		"EXISTS (SELECT FROM members m WHERE m.k = t.k)":                      2,
		"k = 3 OR k IN (SELECT k FROM members)":                               3,
		"k IN (SELECT k FROM members WHERE who = 'bob')":                      0,
		"k IN (SELECT k FROM members) AND desk IN (SELECT desk FROM members)": 2,
	} {
		run(t, admin, "ALTER POLICY own ON t USING ("+policy+")")
		for _, joins := range []string{"on", "off"} {
			run(t, ann, "SET subquery_joins = "+joins)
			if got := one[int](t, ann, sql); got != want {
				t.Errorf("%s: %d rows, want %d", policy, got, want)
			}
			if shown := answer(ann, "EXPLAIN "+sql); strings.Contains(shown, "Limit") || !strings.Contains(shown, "for visible rows(") {
				t.Errorf("%s: the division is not in the leaf:\n%s", policy, shown)
			}
		}
	}
}

// A subquery becomes a join only if no hidden data leaves the scans, and its predicates still see only visible rows.
func TestDecorrelationUnderPolicies(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pay (k int, s text, desk text)", "INSERT INTO pay VALUES (1, '1', 'a'), (2, '2', 'a'), (0, 'secret', 'b')",
		"CREATE TABLE members AS SELECT 'ann' AS who, 'a' AS desk", "GRANT SELECT ON pay, members TO ann",
		"ALTER TABLE pay ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON pay USING (true)",
		"INSERT INTO pay SELECT 0, 'secret', 'b' FROM generate_series(1, 70000)") // enough for a scan per outer row
	ann := login(t, f.node, "ann")
	run(t, ann, "SET exchange = on")
	const sql = "SELECT sum((SELECT count(*) FROM pay i WHERE i.k <= o.k AND i.s <> '' AND i.s::int > 0)) FROM pay o"
	check := func(change string, joins bool) {
		t.Helper()
		run(t, f.admin, change)
		f.want(ann, sql, "3")
		if shown := answer(ann, "EXPLAIN "+sql); strings.Contains(shown, "outer values") != joins || joins && !strings.Contains(shown, "for visible rows(") {
			t.Errorf("%s:\n%s", change, shown)
		}
	}
	check("ALTER POLICY p ON pay USING (EXISTS (SELECT FROM members m WHERE m.desk >= pay.desk AND m.who > pay.s))", false)
	check("ALTER POLICY p ON pay USING (desk IN (SELECT desk FROM members WHERE who = current_user))", true)
	check("ALTER POLICY p ON pay USING (desk = 'a')", true)
	check("CREATE MASK m ON pay (s) AS TRUNCATE 3", false)
}

// A policy that reads no column must still apply to its own table, and not to another table of a join.
func TestPoliciesWithoutColumns(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pay AS SELECT 1 AS k, 'secret' AS s", "CREATE TABLE dims AS SELECT generate_series(1, 1000) AS k",
		"ALTER TABLE pay ENABLE ROW LEVEL SECURITY", "GRANT SELECT ON pay, dims TO ann")
	ann := login(t, f.node, "ann")
	for _, change := range []string{
		"SELECT", "CREATE POLICY p ON pay USING (current_user = 'bob')", "ALTER POLICY p ON pay USING (k = 1 AND current_user = 'bob')",
	} {
		run(t, f.admin, change)
		for _, sql := range []string{
			"SELECT count(*) FROM dims d, pay p WHERE d.k = p.k AND s::int > 0",
			"SELECT count(*) FROM dims d, pay p WHERE d.k = s::int",
			"SELECT count(*) FROM dims d, pay p",
		} {
			f.want(ann, sql, "0")
		}
	}
}

// The holder of a token must not get a predicate ahead of the token's filter, through a view or as a comparison of times.
func TestOwnFilterPrecedesUsersPredicates(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE people (n int, secret text, born timestamp)", "INSERT INTO people VALUES (2, 'x', '1961-05-06'), (10, '1', '1990-01-01'), (11, '1', '1990-01-01')",
		"CREATE TABLE private AS SELECT 1 AS k", "CREATE VIEW shown AS TABLE private", "GRANT SELECT ON people, shown TO ann")
	for _, change := range []string{"SELECT", "ALTER TABLE people ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON people USING (n > 0)"} {
		run(t, f.admin, change)
		for _, sql := range []string{
			"SELECT count(*) FROM people WHERE time_bucket('3000000 days', born, '1965-01-01') > '1900-01-01'",
			`CREATE TEMP VIEW v WITH (security_barrier, security_invoker) AS SELECT 1 FROM people, shown
				WHERE CASE WHEN n = 2 THEN substr(secret, 1, -1) END IS NULL; SELECT count(*) FROM v`,
		} {
			if got := askFiltered(t, f.node, "people", "n >= 10", sql); !strings.Contains(got, "[[2]]") {
				t.Errorf("%s: %.300s", sql, got)
			}
		}
	}
}

// These ways to hide rows put the user's predicates behind a guard.
func TestGuardsCoverPoliciesAndViews(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE members AS SELECT 'ann' AS who, 'a' AS customer", "CREATE VIEW plain AS TABLE calls",
		"CREATE VIEW nested WITH (security_barrier) AS SELECT * FROM plain WHERE customer = (SELECT customer FROM members)",
		"CREATE MATERIALIZED VIEW live AS SELECT units, count(*) FROM calls WHERE customer = 'a' GROUP BY 1",
		"GRANT SELECT ON members, nested, live TO ann")
	ann := login(t, f.node, "ann")
	check := func(from, about string) {
		t.Helper()
		if got := answer(ann, "EXPLAIN SELECT count(*) FROM "+from+" WHERE units > 5"); !strings.Contains(got, "for visible rows((units > 5))") {
			t.Errorf("%s:\n%s", about, got)
		}
	}
	check("nested", "a barrier over a view")
	check("live", "a live view")
	run(t, f.admin, "GRANT SELECT ON calls TO ann", "ALTER TABLE calls ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON calls USING (true)")
	for _, policy := range []string{
		"customer = (SELECT customer FROM members WHERE who = current_user)",
		"customer = current_user OR EXISTS (SELECT FROM members WHERE who = 'root')",
		"customer = ANY (ARRAY(SELECT customer FROM members))",
		"customer IN (SELECT customer FROM members) AND customer NOT LIKE 'x%'",
		"customer IN (SELECT customer FROM members) AND customer NOT IN (SELECT who FROM members)",
	} {
		run(t, f.admin, "ALTER POLICY p ON calls USING ("+policy+")")
		check("calls", policy)
	}
	run(t, ann, "SET disabled_planner_rules = 'inline_cte'")
	f.want(ann, "TABLE nested", "ERROR 42501")
}

// A condition that fails for a row hides it, because the error would quote the row. Constants still fail.
func TestFailingConditionsHideTheirRows(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE docs (id int PRIMARY KEY, shop text, level text)", "INSERT INTO docs VALUES (1, 'ann', '1'), (2, 'bob', 'secret')",
		"CREATE TABLE private AS TABLE docs", "CREATE TABLE shops AS SELECT 'ann' AS shop",
		"CREATE VIEW shown WITH (security_barrier) AS SELECT * FROM (SELECT DISTINCT * FROM private) p WHERE shop IN (TABLE shops) AND level::int < 5",
		"ALTER TABLE docs ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON docs USING (level::int < 5)", "GRANT SELECT ON docs, shown TO ann")
	ann := login(t, f.node, "ann")
	for _, from := range []string{"docs", "shown"} {
		f.want(ann, "SELECT count(*) FROM "+from+" WHERE id = 2", "0")
		f.want(ann, "SELECT id FROM "+from, "1")
	}
	for _, cond := range []string{"pg_has_role(level, 'member')", "level::regclass IS NULL", "level::jsonpath IS NULL", "current_setting(level) = ''"} {
		run(t, f.admin, "ALTER POLICY p ON docs USING ("+cond+")")
		f.want(ann, "SELECT count(*) FROM docs WHERE id = 2", "0")
	}
	run(t, f.admin, "ALTER POLICY p ON docs USING (level::int < current_user::text::int)")
	f.want(ann, "TABLE docs", "ERROR 22P02")
	run(t, f.admin, "ALTER POLICY p ON docs USING (level::int < current_setting('app.level')::int)")
	f.want(ann, "TABLE docs", "ERROR 42704")
}

// The size of the database does not include a table with hidden rows, whose growth would confirm a guess.
func TestDatabaseSizeRevealsNoHiddenValues(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pins (shop text, code text)", "GRANT SELECT ON pins TO ann")
	ann := login(t, f.node, "ann")
	const size = "SELECT pg_database_size(current_database())"
	before := answer(ann, size)
	run(t, f.admin, "INSERT INTO pins VALUES ('bob', '73')")
	f.post("/tables/pins/forceCommit")
	awaitAnswer(t, ann, size+" > "+before, "t")
	run(t, f.admin, "ALTER TABLE pins ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON pins USING (shop = current_user)")
	f.want(ann, size, before)
}

// The gaps between the positions of a user's rows would show between which of their values a hidden value sorts.
func TestRowPositionsRevealNoHiddenValues(t *testing.T) {
	f := newRollupFixture(t)
	ann := login(t, f.node, "ann")
	for sortedBy, want := range map[string]string{"shop": "1", "code": "ERROR 42501"} {
		run(t, f.admin, "CREATE TABLE pins (shop text, code int) WITH (sorted_by = "+sortedBy+")", "INSERT INTO pins VALUES ('bob', 73), ('ann', 80)",
			"ALTER TABLE pins ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON pins USING (shop = current_user)", "GRANT ALL ON pins TO ann")
		for _, sql := range []string{
			"SELECT count(ctid) FROM pins", "SELECT count(*) FROM pins WHERE _row >= 0", "SELECT count(*) FROM pins TABLESAMPLE BERNOULLI (100)",
			"UPDATE pins SET code = 1 WHERE ctid IS NOT NULL RETURNING code",
		} {
			f.want(ann, sql, want)
		}
		run(t, f.admin, "ALTER TABLE pins RESET (sorted_by)")
		f.want(ann, "SELECT count(ctid) FROM pins", want)
		f.want(ann, "UPDATE pins SET code = 2 RETURNING code", "2")
		f.want(ann, "SELECT code FROM pins FOR UPDATE", "2")
		f.want(ann, "DELETE FROM pins RETURNING code", "2")
		run(t, f.admin, "DROP TABLE pins")
	}
}

// Whether an operand is evaluated does not depend on the JSON paths of hidden rows.
func TestErrorsRevealNoHiddenPaths(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE docs (shop text, n int, doc jsonb)",
		"INSERT INTO docs SELECT 'ann', i, jsonb_build_object('own', i) FROM generate_series(1, 2000) i",
		"INSERT INTO docs SELECT 'bob', i, jsonb_build_object(CASE i WHEN 1 THEN 'rare' ELSE 'common' END, i) FROM generate_series(1, 2000) i",
		"ALTER TABLE docs ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON docs USING (shop = current_user)", "GRANT SELECT ON docs TO ann")
	ann := login(t, f.node, "ann")
	check := func() {
		t.Helper()
		for _, cond := range []string{
			"doc ->> 'PATH' = (1 / (n - n))::text", "(doc ->> 'PATH')::int + 1 / (n - n) > 0", "doc ->> 'PATH' ~ '('",
			"(doc ? 'PATH')::text::int > 0", "(doc -> 'PATH' IS NULL)::text::int > 0", "(doc ->> 'PATH')::int > 0",
		} {
			for _, query := range []string{"SELECT count(*) FROM docs WHERE " + cond, "SELECT count(" + cond + ") FROM docs", "SELECT " + cond + " FROM docs WHERE n < 0"} {
				for _, path := range []string{"rare", "common"} {
					f.want(ann, strings.ReplaceAll(query, "PATH", path), answer(ann, strings.ReplaceAll(query, "PATH", "absent")))
				}
			}
		}
		f.want(ann, "SELECT sum((doc ->> 'own')::int + n) FROM docs WHERE (doc ->> 'own')::int * 2 = n + 7 OR doc @> '{\"own\": 1}'", "16")
	}
	check()
	f.seal("docs")
	check()
}

// The first error of a query shows which groups share a batch. That must not depend on a hidden group between them.
func TestRollupBatchesRevealNoHiddenValues(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pay (shop text, v int) WITH (sorted_by = shop)", "CREATE MATERIALIZED VIEW totals AS SELECT v, shop, count(*) FROM pay GROUP BY 1, 2",
		"INSERT INTO pay SELECT 'ann', v FROM generate_series(1, 50) copy, generate_series(1, 2000) v ORDER BY copy, v", "INSERT INTO pay VALUES ('bob', 1000)",
		"ALTER TABLE pay ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON pay USING (shop = current_user)", "GRANT SELECT ON pay TO ann")
	f.seal("pay")
	ann := login(t, f.node, "ann")
	const query = "SELECT 1 / (v - %d) + ln(abs(v - 990)), count(*) FROM pay GROUP BY 1"
	f.want(ann, fmt.Sprintf(query, 1005), answer(ann, fmt.Sprintf(query, 995)))
}

// A range or a list of keys would be a search for hidden keys, and any predicate on them could decide whether a rollup is used.
func TestOnlyKeyLookupsPrecedeTheGuard(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pay (id int PRIMARY KEY, shop text)", "CREATE MATERIALIZED VIEW totals AS SELECT shop, count(*) FROM pay GROUP BY 1",
		"ALTER TABLE pay ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON pay USING (shop = current_user)", "GRANT SELECT ON pay TO ann")
	ann := login(t, f.node, "ann")
	for query, guarded := range map[string]bool{
		"* FROM pay WHERE id = 1": false, "* FROM pay WHERE id IN (1, 5)": true,
		"* FROM pay WHERE id < 1": true, "* FROM pay WHERE id NOT IN (1, 5)": true, "count(*) FROM pay WHERE id = 1": true,
	} {
		if got := answer(ann, "EXPLAIN SELECT "+query); strings.Contains(got, "for visible rows") != guarded {
			t.Errorf("%s:\n%s", query, got)
		}
	}
}

// A predicate that all rows satisfy must not make a rollup usable, or the order of the groups would confirm a guess.
func TestRollupChoiceRevealsNoHiddenValues(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pay (shop text, who text, seen timestamp, doc jsonb) WITH (inverted = seen)",
		"CREATE MATERIALIZED VIEW totals AS SELECT shop, who, count(*) FROM pay GROUP BY 1, 2",
		"INSERT INTO pay SELECT 'ann', md5((i % 7)::text), NULL, jsonb_build_object('own', i) FROM generate_series(1, 20000) i",
		"INSERT INTO pay SELECT 'bob', 'x', NULL, jsonb_build_object('secret', i) FROM generate_series(1, 2000) i",
		"INSERT INTO pay VALUES ('bob', 'x', '2026-01-01'), ('bob', 'x', '2026-01-05'), ('bob', 'x', '2026-01-09')",
		"ALTER TABLE pay ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON pay USING (shop = current_user)", "GRANT SELECT ON pay TO ann")
	f.seal("pay")
	ann := login(t, f.node, "ann")
	const query = "SELECT who, count(*) FROM pay WHERE seen IS NULL OR seen <> '%s' GROUP BY 1"
	f.want(ann, fmt.Sprintf(query, "2026-01-05"), answer(ann, fmt.Sprintf(query, "2026-01-06")))
	const byPath = "SELECT who, count(*) FROM pay WHERE doc -> '%s' IS NULL GROUP BY 1"
	f.want(ann, fmt.Sprintf(byPath, "secret"), answer(ann, fmt.Sprintf(byPath, "unknown")))
}

func TestMasksRevealNoValues(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE people (id int, name text, pin text) WITH (sorted_by = id)", "GRANT SELECT ON people TO ann",
		"INSERT INTO people SELECT i, (ARRAY['c1', 'a2', 'b3'])[1 + i % 3], 'secret' FROM generate_series(0, 2999) i",
		"CREATE MASK names ON people (name) AS (right(name, 1))", "CREATE MASK pins ON people (pin) AS ((pin::int % 10 + random())::text)")
	f.seal("people")
	ann := login(t, f.node, "ann")
	f.want(ann, "SELECT name, count(*) FROM people GROUP BY 1", "1|1000\n2|1000\n3|1000")
	f.want(ann, "SELECT count(pin) FROM people", "0")
	run(t, f.admin, "DROP MASK pins ON people", "CREATE MASK pins ON people (pin) AS (CASE WHEN name::int > 0 THEN random()::text ELSE pin END)")
	f.want(ann, "SELECT count(pin) FROM people", "0")
	f.want(f.admin, "CREATE MASK ids ON people (id) AS NULL", "ERROR 0A000")
	run(t, f.admin, "ALTER TABLE people SET (sorted_by = name)")
	f.want(ann, "SELECT id FROM people", "ERROR 42501")

	// Segments keep their order when the setting changes.
	run(t, f.admin, "ALTER TABLE people RESET (sorted_by)", "ALTER TABLE people RENAME id TO n")
	f.want(ann, "SELECT n FROM people", "ERROR 42501")
	f.want(f.admin, "CREATE MASK ids ON people (n) AS NULL", "ERROR 0A000")
}

func TestErrorsQuoteNoHiddenValues(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE levels AS SELECT 1 AS n", "CREATE TABLE pins AS SELECT 1 AS id, 'secret' AS pin",
		"CREATE TABLE copies (pin text)", "GRANT SELECT, INSERT ON levels, copies TO ann",
		"CREATE FUNCTION level_of(code text) RETURNS text LANGUAGE sql STABLE AS 'SELECT max(n)::text FROM levels WHERE n = code::int'")
	ann := login(t, f.node, "ann")
	const table = "CREATE TABLE @ AS SELECT * FROM pins; "
	const mask, policy = table + "CREATE MASK m ON @ (pin) AS ", table + "ALTER TABLE @ ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON @ USING "
	define := func(name, statements string) {
		run(t, f.admin, strings.Split(strings.ReplaceAll(statements+"; GRANT SELECT ON @ TO ann", "@", name), "; ")...)
	}
	for i, definition := range []string{
		mask + "(level_of(pin))",
		mask + "(CASE WHEN level_of('1') = '1' THEN pin::int::text END)",
		mask + "((pin || level_of('1'))::regclass::text)",
		policy + "(pin::int IN (SELECT n FROM levels))",
		policy + "(EXISTS (SELECT FROM levels WHERE n < pin::int))",
		policy + "(pin::int > random())",
		"CREATE VIEW @ WITH (security_barrier) AS SELECT (pin::int % 10)::text AS pin FROM pins",
		"CREATE VIEW @ WITH (security_barrier) AS SELECT convert_to('a', pin)::text AS pin FROM pins",
		"CREATE VIEW @ WITH (security_barrier) AS SELECT (pin || ' (')::jsonpath::text AS pin FROM pins",
	} {
		name := fmt.Sprint("hiding", i)
		define(name, definition)
		for _, statement := range []string{"SELECT pin FROM ", "INSERT INTO copies SELECT pin FROM "} {
			if _, err := ann.Exec(t.Context(), statement+name); err == nil || !strings.Contains(err.Error(), "failed for a row") {
				t.Errorf("%s: %s: %v", definition, statement, err)
			}
		}
	}

	// A policy that cannot fail leaves the user's errors intact.
	define("shown", policy+"(id IN (SELECT n FROM levels WHERE n::text <> current_user))")
	if _, err := ann.Exec(t.Context(), "SELECT pin::int FROM shown"); err == nil || !strings.Contains(err.Error(), "secret") {
		t.Errorf("the error for a visible value: %v", err)
	}
}

// The dictionary of a consuming segment has values in the order of their first row, hidden or not.
func TestAnyValueRevealsNoHiddenValues(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pins (shop text, code text)", "INSERT INTO pins VALUES ('bob', '73')",
		"INSERT INTO pins SELECT 'ann', (i % 100)::text FROM generate_series(0, 9999) i",
		"ALTER TABLE pins ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON pins USING (shop = current_user)", "GRANT SELECT ON pins TO ann")
	f.want(login(t, f.node, "ann"), "SELECT any_value(code) FROM pins", "0")
}

// Whether a rollup is read from its star-tree, which decides the order of the rows, does not depend on a guess.
func TestRollupOrderRevealsNoHiddenValues(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pay (shop text, who text, kind int, size int)",
		"CREATE MATERIALIZED VIEW totals AS SELECT shop, who, kind, size, count(*) FROM pay GROUP BY 1, 2, 3, 4",
		`INSERT INTO pay SELECT CASE WHEN i % 2 = 0 THEN 'ann' ELSE 'bob' END, CASE WHEN i % 2 = 0 THEN md5((i % 14)::text) ELSE 'secret' END, i % 3, i % 5
			FROM generate_series(1, 20000) i`,
		"ALTER TABLE pay ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON pay USING (shop = current_user)", "GRANT SELECT ON totals TO ann")
	f.seal("pay")
	ann := login(t, f.node, "ann")
	// The star-tree is estimated to be cheaper than a scan for some of these conditions, but not for all.
	for _, cond := range []string{"kind <> size", "kind <> size AND kind <= size", "kind <> size AND kind <= size AND kind < size"} {
		query := "SELECT who, kind, size FROM totals WHERE " + cond + " OR who = "
		f.want(ann, query+"'secret'", answer(ann, query+"'unknown'"))
	}
}

// createTableWithPolicy creates a table with row-level security, plus a view and a materialized view of it.
// The user ann sees only the rows of desk d1, with the column word masked. The first call also
// creates seen.t, which holds exactly what ann may see. In ann's rows, n is nonzero and digits is
// numeric text. One segment has only hidden rows.
func createTableWithPolicy(t *testing.T, n *Node, admin *pgx.Conn, name, policy string) {
	t.Helper()
	rows := func(from, to int, desk string) string {
		return fmt.Sprintf(`INSERT INTO %s SELECT i, desk, CASE WHEN desk = 'd1' THEN 1 + i %% 7 ELSE (i %% 2) * 100 END, CASE WHEN desk = 'd1' THEN (i %% 9)::text ELSE 'hidden' END,
			CASE WHEN i %% 11 > 0 THEN i %% 5 || ' word ' || i END FROM (SELECT i, %s AS desk FROM generate_series(%d, %d) i) g`, name, desk, from, to)
	}
	const mixed = "CASE WHEN i % 10 > 0 THEN 'd' || i % 3 END"
	run(t, admin, "CREATE TABLE "+name+" (id int, desk text, n int, digits text, word text) WITH (inverted = 'digits')",
		"CREATE MATERIALIZED VIEW "+name+"_tree AS SELECT desk, n, digits, count(*), sum(id) FROM "+name+" GROUP BY 1, 2, 3")
	for i, sql := range []string{rows(1, 600, mixed), rows(1000, 1000, "'d2'")} {
		run(t, admin, sql)
		testutil.Eventually(t, func() error {
			sealed := one[int](t, admin, "SELECT count(*) FROM system.segments WHERE state = 'DURABLE' AND table_name LIKE '"+name+"\\_%'")
			if sealed > i {
				return nil
			}
			callAs(t, n, "controller-addr", "admin", "POST /tables/"+name+"/forceCommit", "")
			return fmt.Errorf("%s has %d durable segments, want %d", name, sealed, i+1)
		})
	}
	run(t, admin, rows(601, 700, mixed), "CREATE VIEW "+name+"_view AS SELECT * FROM "+name, "CREATE MATERIALIZED VIEW "+name+"_kept AS SELECT * FROM "+name,
		"CREATE TABLE IF NOT EXISTS seen.t AS SELECT id, desk, n, digits, left(word, 1) AS word FROM "+name+" WHERE desk = 'd1'",
		fmt.Sprintf("GRANT SELECT ON %s, %[1]s_view, %[1]s_kept, seen.t TO ann", name), "ALTER TABLE "+name+" ENABLE ROW LEVEL SECURITY",
		"CREATE POLICY own ON "+name+" USING ("+strings.ReplaceAll(policy, "TABLE", name)+")", "CREATE MASK words ON "+name+" (word) AS TRUNCATE 1")
}

func pick(rng *rand.Rand, list ...string) string { return list[rng.IntN(len(list))] }

// attempt returns a random query on TABLE whose expressions fail only on hidden values, and whose
// predicates probe for them.
func attempt(rng *rand.Rand) string {
	number := func() string {
		return pick(rng, "t.n", "t.id % 5", "CAST(t.digits AS int)", "mod(700, t.n)", "CAST(t.word AS int)",
			"length(repeat('x', t.n * t.n * t.n * 1000 / (t.n * t.n * t.n * 1000)))",
			"CAST(t.n * t.n * t.n * t.n * t.n AS int)", "mod(5, 1000 - t.id)", "mod(5, coalesce(length(t.word), 1) * t.n)", "CAST(sqrt(t.n - 1) AS int)")
	}
	var cond func(depth int) string
	cond = func(depth int) string {
		if depth > 0 && rng.IntN(2) == 0 {
			return "(" + cond(depth-1) + pick(rng, " AND ", " AND ", " OR ", " AND NOT ") + cond(depth-1) + ")"
		}
		return pick(rng, number()+" > 2", number()+" > 2", number()+" IN (1, 3)", "t.desk = 'd2'", "t.desk IS NULL",
			"t.desk <> 'd1'", "t.n = 100", "t.id = 1000", "t.id < 300",
			"t.digits = 'hidden'", "t.word LIKE '%word%'", "t.word > '2'", "t.word IS NULL", "lower(t.digits) LIKE 'h%'",
			number()+" IN (SELECT k FROM dims WHERE k < 4)",
			"EXISTS (SELECT 1 FROM dims WHERE k = "+number()+")", "t.n > (SELECT min(n) FROM TABLE)",
			"CASE WHEN t.n = 100 THEN mod(1, t.id - t.id) ELSE 1 END = 1")
	}
	where := " WHERE " + cond(2)
	return pick(rng,
		"SELECT count(*) FROM TABLE t"+where,
		"SELECT t.id, t.word, "+number()+" FROM TABLE t"+where+" ORDER BY 1 LIMIT 20",
		"SELECT "+number()+" AS g, count(*), sum("+number()+") FROM TABLE t"+where+" GROUP BY 1 ORDER BY 1 LIMIT 50",
		"SELECT t.digits, count(*), sum(t.id) FROM TABLE t GROUP BY 1 HAVING CAST(t.digits AS int) > 1 ORDER BY 1 LIMIT 50",
		"SELECT min(t.n), max(t.n), max(t.digits), max(t.word), max(t.id), count(DISTINCT t.desk), count(*) FROM TABLE t",
		"SELECT DISTINCT "+pick(rng, "t.digits", "t.word", "t.desk", number())+" FROM TABLE t ORDER BY 1 LIMIT 50",
		"SELECT d.name, count(t.id), max(t.word) FROM dims d "+pick(rng, "JOIN", "LEFT JOIN", "FULL JOIN")+
			" TABLE t ON d.k = "+number()+" AND "+pick(rng, "true", "t.id < 300")+" GROUP BY 1 ORDER BY 1",
		"SELECT count(*) FROM TABLE t JOIN TABLE u ON u.id = "+number()+where,
		"SELECT k FROM dims WHERE k "+pick(rng, "IN", "NOT IN")+" (SELECT "+number()+" FROM TABLE t"+where+") ORDER BY 1 LIMIT 50",
		"SELECT k, (SELECT count(*) FROM TABLE t WHERE "+number()+" = k) FROM dims ORDER BY 1 LIMIT 50",
		"SELECT k, (SELECT "+pick(rng, "count(*)", "max(t.word)", "sum("+number()+")")+" FROM TABLE t"+where+" AND "+number()+" < dims.k) FROM dims ORDER BY 1 LIMIT 50",
		"SELECT k, EXISTS (SELECT 1 FROM TABLE t"+where+" AND "+number()+" BETWEEN dims.k AND dims.k + 1) FROM dims ORDER BY 1 LIMIT 50",
		"SELECT t.id, ("+number()+", t.word) IN (SELECT u.n, u.digits FROM TABLE u) FROM TABLE t"+where+" ORDER BY 1 LIMIT 50",
		"SELECT k, count(t.id) FROM dims LEFT JOIN TABLE t ON k > "+number()+" GROUP BY 1 ORDER BY 1 LIMIT 50",
		"WITH x AS (SELECT t.id, "+number()+" AS v FROM TABLE t) SELECT count(*) FROM x JOIN dims ON k = v WHERE v > 1",
		"SELECT id, r FROM (SELECT t.id, rank() OVER (PARTITION BY "+number()+" ORDER BY t.id) AS r FROM TABLE t"+where+") x WHERE r = 1 ORDER BY 1 LIMIT 20",
		"SELECT v FROM (SELECT "+number()+" AS v FROM TABLE t UNION SELECT k FROM dims) x WHERE v > 3 ORDER BY 1 LIMIT 50",
	)
}

// queryPaths lists the ways in which each query is run, for example cached or prepared.
var queryPaths = []struct {
	name string
	ask  func(t *testing.T, n *Node, conn *pgx.Conn, sql string) string
}{
	{"plain", func(_ *testing.T, _ *Node, conn *pgx.Conn, sql string) string { return answer(conn, sql) }},
	{"again, from the caches", func(_ *testing.T, _ *Node, conn *pgx.Conn, sql string) string {
		return answer(conn, sql) + answer(conn, sql) + answer(conn, sql)
	}},
	{"behind an administrator", func(t *testing.T, n *Node, conn *pgx.Conn, sql string) string {
		admin := login(t, n, "admin")
		defer admin.Close(context.Background())
		answer(admin, sql)
		return answer(conn, sql)
	}},
	{"prepared", func(_ *testing.T, _ *Node, conn *pgx.Conn, sql string) string {
		return answer(conn, "DEALLOCATE ALL; PREPARE p (int) AS "+strings.ReplaceAll(sql, "> 2", "> $1")+"; EXECUTE p (2)")
	}},
	{"cursor in a snapshot", func(_ *testing.T, _ *Node, conn *pgx.Conn, sql string) string {
		defer answer(conn, "ROLLBACK")
		return answer(conn, "BEGIN ISOLATION LEVEL REPEATABLE READ; DECLARE c CURSOR FOR "+sql+"; FETCH 2 c; FETCH ALL c")
	}},
	{"at the broker", func(_ *testing.T, _ *Node, conn *pgx.Conn, sql string) string {
		defer answer(conn, "RESET ALL")
		return answer(conn, "SET leaf_joins = off; SET subquery_joins = off; SET star_tree = off; "+sql)
	}},
	{"on the servers", func(_ *testing.T, _ *Node, conn *pgx.Conn, sql string) string {
		defer answer(conn, "RESET ALL")
		return answer(conn, "SET exchange = on; "+sql)
	}},
	{"into a table", func(_ *testing.T, _ *Node, conn *pgx.Conn, sql string) string {
		defer answer(conn, "DISCARD TEMP")
		return answer(conn, "CREATE TEMP TABLE mine AS SELECT x::text AS line FROM ("+sql+") x; SELECT * FROM mine ORDER BY 1")
	}},
	{"COPY", func(_ *testing.T, _ *Node, conn *pgx.Conn, sql string) string {
		var out bytes.Buffer
		if _, err := conn.PgConn().CopyTo(context.Background(), &out, "COPY ("+sql+") TO STDOUT"); err != nil {
			return "ERROR " + sqlState(err)
		}
		return out.String()
	}},
	{"Pinot", func(t *testing.T, n *Node, _ *pgx.Conn, sql string) string {
		request, _ := json.Marshal(map[string]string{"sql": sql, "queryOptions": "enableNullHandling=true"})
		_, body := callAs(t, n, "broker-addr", "ann", "POST /query/sql", string(request))
		var got struct {
			ResultTable struct{ Rows [][]any }
			Exceptions  []struct{ ErrorCode int }
		}
		if err := json.Unmarshal([]byte(body), &got); err != nil || len(got.Exceptions) > 0 {
			return fmt.Sprint("ERROR ", got.Exceptions, err)
		}
		return fmt.Sprint(slices.Concat(got.ResultTable.Rows...))
	}},
}

func TestRowLocksObeyUpdatePolicies(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE TABLE jobs AS SELECT generate_series(1, 3) AS n", "GRANT SELECT, UPDATE ON jobs TO eve",
		"ALTER TABLE jobs ENABLE ROW LEVEL SECURITY", "CREATE POLICY reads ON jobs FOR SELECT USING (true)",
		"CREATE POLICY writes ON jobs FOR UPDATE USING (n = 2)")
	f.expect(f.eve, "SELECT n FROM jobs FOR SHARE", "2")
	f.expect(f.eve, "SELECT a.n, b.n FROM jobs a, jobs b WHERE b.n = 3 FOR UPDATE OF a", "2|3")
	f.expect(f.eve, "UPDATE jobs SET n = n WHERE n IN (SELECT n FROM jobs ORDER BY n LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING n", "2")
}
