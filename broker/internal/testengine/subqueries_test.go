package testengine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// subqueryTables creates tables o and i with duplicates, NULLs and unmatched keys, and the empty
// table e.
func subqueryTables(t *testing.T, r *rand.Rand, c *Cluster) {
	t.Helper()
	fields := []schema.Field{
		{ID: 1, Name: "id", Type: schema.Int64}, {ID: 2, Name: "k", Type: schema.Int32}, {ID: 3, Name: "g", Type: schema.Text},
		{ID: 4, Name: "x", Type: schema.Int32}, {ID: 5, Name: "d", Type: schema.Type{ID: schema.TypeNumeric, Precision: 12, Scale: 2}},
		{ID: 6, Name: "u", Type: schema.Int64}, {ID: 7, Name: "f", Type: schema.Bool},
	}
	rows := func(n, from int) (out [][]string) {
		for i := range n {
			row := []string{fmt.Sprint(i), fmt.Sprint(from + r.IntN(6)), pick(r, "a", "b", "c", ""), fmt.Sprint(r.IntN(5)),
				fmt.Sprintf("%d.%02d", r.IntN(4), r.IntN(3)), fmt.Sprint(i + from), pick(r, "t", "f")}
			for k := 1; k < len(row); k++ {
				if r.IntN(7) == 0 && k != 5 {
					row[k] = Null
				}
			}
			out = append(out, row)
		}
		return out
	}
	c.PutParts(t, "o", schema.TableConfig{}, fields, rows(r.IntN(12), 0), rows(12, 0))
	c.PutParts(t, "i", schema.TableConfig{}, fields, rows(r.IntN(20), 3), rows(r.IntN(2)*r.IntN(30), 3))
	c.PutParts(t, "e", schema.TableConfig{}, fields, nil)
}

var (
	subInner = []string{"i", "i", "i", "e", "o"}
	// subKeys lists correlation predicates.
	subKeys = []string{
		"i.k = o.k", "i.k = o.k", "i.k = o.k AND i.g = o.g", "o.g = i.g", "i.k + 1 = o.k", "i.u = o.u", "i.k = o.k AND i.x <> o.x", "i.k = o.k AND i.x < o.x",
		"i.k = o.k AND o.d <= i.d", "i.k = o.k AND i.f", "i.x < o.x", "i.k = o.k AND i.x + o.x > 3", "i.k = o.k AND i.k = o.x", "i.k = o.k AND i.x IN (1, 2)",
		"i.k = o.k AND i.x = (SELECT max(z.x) FROM i z WHERE z.k = i.k)", "i.k = o.k AND EXISTS (SELECT 1 FROM i z WHERE z.k = i.k AND z.g = o.g)",
		"i.k IS NOT DISTINCT FROM o.k", "i.x > 1", "true", "i.f AND i.x IS NOT NULL",
	}
	// subValues lists scalar subqueries; %s is FROM and WHERE.
	subValues = []string{
		"(SELECT max(i.x) %s)", "(SELECT count(*) %s)", "(SELECT 0.5 * sum(i.d) + count(i.x) %s)",
		"(SELECT coalesce(sum(i.x), -1) + o.x %s)", "(SELECT avg(i.x) %s)",
		"(SELECT min(i.x) %s LIMIT 1 OFFSET 0)", "(SELECT i.u %s ORDER BY i.u LIMIT 1)", "(SELECT max(i.u) %s HAVING count(*) > 1)",
		"(SELECT count(DISTINCT i.g) %s)", "(SELECT min(i.u) FILTER (WHERE i.f) %s)", "cardinality(ARRAY(SELECT i.x %s))", "(SELECT sum(i.x + o.x) %s)",
		"(SELECT count(*) FROM (SELECT i.g %s GROUP BY i.g) y)",
	}
	// subConds lists subquery predicates.
	subConds = []string{
		"EXISTS (SELECT 1 %s)", "NOT EXISTS (SELECT * %s)", "o.x IN (SELECT i.x %s)", "o.x NOT IN (SELECT i.x %s)",
		"o.x > ALL (SELECT i.x %s)", "o.x <= ANY (SELECT i.x %s)",
		"o.x <> ANY (SELECT i.x %s)", "o.x = ALL (SELECT i.x %s)", "o.g IN (SELECT i.g %s GROUP BY i.g HAVING count(*) > 1)",
		"EXISTS (SELECT i.g %s GROUP BY i.g HAVING sum(i.x) > 2)",
		"(o.x, o.g) IN (SELECT i.x, i.g %s)", "o.x IN (SELECT max(i.x) %s)", "EXISTS (SELECT 1 %s LIMIT 1)",
	}
)

// subquery instantiates a random template with a random correlation predicate.
func subquery(r *rand.Rand, templates, keys []string) string {
	from := "FROM " + pick(r, subInner...) + " i"
	if r.IntN(5) == 0 {
		from += " JOIN i w ON w.id = i.id"
	}
	return strings.Replace(pick(r, templates...), "%s", from+" WHERE "+pick(r, keys...), 1)
}

// subqueryStatement returns a valid statement. If mayRaise is a SQLSTATE, the statement may contain
// subqueries that raise this error for some rows. It cannot raise any other error.
func subqueryStatement(r *rand.Rand, mayRaise string) string {
	values, keys := subValues, subKeys
	switch mayRaise {
	case sqlerr.DivisionByZero:
		values = slices.Concat(values, slices.Repeat([]string{"(SELECT sum(12 / i.x) %s)"}, 5))
		keys = slices.Concat(keys, slices.Repeat([]string{"i.k = o.k AND 6 / i.x > 1"}, 5))
	case sqlerr.CardinalityViolation:
		values = slices.Concat(values, slices.Repeat([]string{"(SELECT i.u %s)"}, 10))
	}
	value := func() string { return subquery(r, values, keys) }
	cond := func() string { return subquery(r, subConds, keys) }
	where := pick(r, "", " WHERE "+cond(), " WHERE "+cond(), " WHERE o.x >= "+value(), " WHERE o.x = 1 OR "+cond(), " WHERE NOT ("+cond()+" AND o.f)",
		" WHERE "+value()+" > 1 AND "+cond(), " WHERE o.k = 4 AND o.x < "+value(), " WHERE CASE WHEN o.f THEN "+cond()+" ELSE o.x = 2 END")
	from := pick(r, " FROM o", " FROM o", " FROM o", " FROM o LEFT JOIN i j ON j.u = o.u",
		" FROM o JOIN o j ON j.k = o.k", " FROM (SELECT * FROM o OFFSET 0) o")
	switch r.IntN(7) {
	case 6:
		left := pick(r, "o.k", "o.k, o.g", "o.id")
		return "SELECT " + left + ", " + strings.Join(someOf(r, []string{
			"count(i.x)", "sum(i.x)", "sum(i.u)", "min(i.g)", "max(i.d)", "sum(i.d)", "sum(i.x + 1)",
		}, 1+r.IntN(3)), ", ") +
			" FROM o LEFT JOIN i ON " + pick(r, "i.k = o.k", "i.k = o.k AND i.g = o.g", "o.k = i.k AND i.x > 1", "i.k = o.k + 1 AND i.f", "i.k = o.k AND o.f") +
			pick(r, "", " WHERE o.x > 1", " WHERE i.x IS NULL") + " GROUP BY " + left +
			pick(r, "", " HAVING count(i.x) > 1", " HAVING count(i.x) = 0", " HAVING sum(i.u) > 9")
	case 0:
		return "SELECT " + value() + ", count(*), sum(o.x)" + from + where + " GROUP BY 1"
	case 1:
		return "SELECT o.k, o.x, o.g, sum(o.id), " + value() + from + where +
			" GROUP BY o.k, o.x, o.g, o.u, o.d, o.f HAVING " + pick(r, "count(*) > 0", cond(), "sum(o.x) > "+value())
	case 2:
		return "SELECT max(" + value() + "), count(*) FILTER (WHERE " + cond() + ")" + from + where
	}
	return "SELECT o.id, " + value() + ", " + cond() + from + where
}

// TestSubqueriesAsJoins compares decorrelated subqueries with per-row evaluation.
func TestSubqueriesAsJoins(t *testing.T) {
	raised, spared := map[string]int{}, 0
	for seed := range testutil.Scale[uint64](1, 12) {
		r := rand.New(rand.NewPCG(seed, 10))
		c := New(t)
		subqueryTables(t, r, c)
		s, err := c.Engine(session.Config{}).Open(session.Options{User: "admin", Database: Database})
		if err != nil {
			t.Fatal(err)
		}
		ask := func(joins, sql string) (string, error) {
			if _, err := run(s, "SET subquery_joins = "+joins); err != nil {
				t.Fatal(err)
			}
			rows, err := run(s, sql)
			slices.Sort(rows)
			return strings.Join(rows, "\n"), err
		}
		for range 120 {
			mayRaise := pick(r, "", "", "", "", sqlerr.DivisionByZero, sqlerr.CardinalityViolation)
			unexpected := func(err error) bool { return err != nil && (mayRaise == "" || sqlerr.Code(err) != mayRaise) }
			sql := subqueryStatement(r, mayRaise)
			want, wantErr := ask("off", sql)
			got, gotErr := ask("on", sql)
			switch {
			case unexpected(wantErr), unexpected(gotErr), gotErr != nil && wantErr == nil:
				t.Errorf("seed %d: %s\nerror with joins: %v\nerror per row: %v", seed, sql, gotErr, wantErr)
			case gotErr != nil:
				raised[mayRaise]++
			case wantErr != nil:
				spared++ // allowed: the decorrelated plan never evaluated the row that causes the error
			case got != want:
				t.Errorf("seed %d: %s\n%s\nwant\n%s", seed, sql, got, want)
			}
		}
		s.Close()
	}
	divisions, cardinalities := raised[sqlerr.DivisionByZero], raised[sqlerr.CardinalityViolation]
	if divisions == 0 || cardinalities == 0 || spared > (divisions+cardinalities)/10 {
		t.Errorf("statements that fail with both plans: %v; only with per-row evaluation: %d", raised, spared)
	}
}

// TestErrorsOfSubqueries checks that a subquery raises an error only if an outer row needs the
// failing value.
func TestErrorsOfSubqueries(t *testing.T) {
	c := New(t)
	fields := []schema.Field{{ID: 1, Name: "k", Type: schema.Int64}, {ID: 2, Name: "x", Type: schema.Int64}}
	c.Put(t, "o", fields, []string{"1", "1"}, []string{"2", "2"}, []string{"3", "3"})
	c.Put(t, "i", fields, []string{"1", "5"}, []string{"2", "0"}, []string{"2", "7"}, []string{"9", "0"})
	s, err := c.Engine(session.Config{}).Open(session.Options{User: "admin", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	f := func(sql, want string) {
		t.Helper()
		rows, err := run(s, sql)
		got := strings.Join(rows, " ")
		if err != nil {
			got = sqlerr.Code(err)
		}
		if got != want {
			t.Errorf("%s: %s, want %s", sql, got, want)
		}
	}
	f("SELECT k, (SELECT x FROM i WHERE i.k = o.k) FROM o WHERE k <> 2 ORDER BY k", "1,5 3,")
	f("SELECT k, (SELECT x FROM i WHERE i.k = o.k) FROM o ORDER BY k", "21000")
	f("SELECT k, (SELECT sum(10 / x) FROM i WHERE i.k = o.k) FROM o WHERE k <> 2 ORDER BY k", "1,2 3,")
	f("SELECT k, (SELECT sum(10 / x) FROM i WHERE i.k = o.k) FROM o ORDER BY k", "22012")
	f("SELECT k, CASE WHEN k = 2 THEN 0 ELSE (SELECT sum(10 / x) FROM i WHERE i.k = o.k) END FROM o ORDER BY k", "1,2 2,0 3,")
	f("SELECT k FROM o WHERE k > 5 AND x = (SELECT x FROM i)", "")
	f("SELECT k FROM o WHERE k > 2 AND x = (SELECT x FROM i)", "21000")
	f("SELECT k FROM o WHERE k > 5 AND x > (SELECT max(1 / x) FROM i WHERE i.k = o.k)", "")

	// The first branch returns a row before the subquery runs.
	f("SELECT 0 UNION ALL SELECT (SELECT sum(10 / x) FROM i WHERE i.k = o.k) FROM o WHERE k = 1", "0 2")
	for _, sub := range []string{
		"EXISTS (SELECT FROM i WHERE i.k = o.k AND 10 / i.x = 2)",
		"o.x + 1 IN (SELECT 10 / i.x FROM i WHERE i.k = o.k)",
		"o.x < ANY (SELECT 10 / i.x FROM i WHERE i.k = o.k)",
		"(SELECT count(*) FROM i WHERE i.k = o.k AND 10 / i.x = 2) = 1",
		"(SELECT count(*) FROM i WHERE i.k = o.k AND 5 / i.x = o.x) = 1",
		"(SELECT max(x) FILTER (WHERE 10 / x > 0) FROM i WHERE i.k = o.k) = 5",
		"(SELECT 10 / x FROM i WHERE i.k = o.k ORDER BY x LIMIT 1) = 2",
		"(SELECT x FROM i WHERE i.k = o.k ORDER BY 10 / x LIMIT 1) = 5",
		"ARRAY(SELECT 10 / x FROM i WHERE i.k = o.k ORDER BY 10 / x) = '{2}'",
	} {
		f("SELECT k FROM o WHERE k <> 2 AND "+sub, "1")
		f("SELECT k FROM o WHERE CASE WHEN k <> 2 THEN "+sub+" END", "1")
		f("SELECT "+sub+" FROM o WHERE k = 2", "22012")
	}
}

// TestGuardsPrecedeFallibleConditions checks that a condition never fails on a row that another
// condition removes. Bad rows are rare, so ordering by selectivity would run each guard last.
func TestGuardsPrecedeFallibleConditions(t *testing.T) {
	RunScript(t, `
		CREATE TABLE ads (id int, views int, clicks int, code text)
		INSERT INTO ads SELECT i, CASE i WHEN 7 THEN 0 ELSE i END, 100, CASE i WHEN 8 THEN 'n/a' ELSE i::text END FROM generate_series(1, 5000) i
		CREATE TABLE approved (id int)
		INSERT INTO approved VALUES (1), (2), (200)
		SELECT count(*) FROM ads WHERE clicks / views > 0 => 22012
		SELECT count(*) FROM ads WHERE views > 0 AND clicks / views > 0 => 99
		SELECT count(*) FROM ads WHERE clicks / views > 0 AND views > 0 => 99
		SELECT count(*) FROM ads WHERE views + clicks > 100 AND clicks / views > 0 => 99
		SELECT count(*) FROM ads WHERE nullif(views, 0) > 0 AND clicks / views > 0 OR id = 5000 => 100
		SELECT count(*) FROM ads WHERE code ~ '^\d+$' AND code::int <= 100 => 99
		SELECT count(*) FILTER (WHERE nullif(views, 0) > 0 AND clicks / views > 0) FROM ads => 99
		WITH r AS (SELECT clicks / views AS rate FROM ads WHERE views + clicks > 100) SELECT count(*) FROM r WHERE rate > 0 => 99
		SELECT count(*) FROM (SELECT views FROM ads GROUP BY views HAVING min(id) <> 7) g WHERE 100 / views > 0 => 99
		SELECT count(*) FROM (SELECT views FROM ads EXCEPT SELECT 0) e WHERE 100 / views > 0 => 99
		SELECT count(*) FROM ads WHERE id IN (SELECT id FROM approved) AND clicks / views > 0 => 2
		SELECT count(*) FROM ads a JOIN approved b ON a.id = b.id WHERE b.id = 1 AND 100 / a.views > 0 OR b.id = 2 AND 100 / a.views > 1 => 2
		SELECT count(*) FROM ads JOIN LATERAL (SELECT clicks / views AS rate WHERE views > 0) r ON rate > 0 AND random() < 2 => 99
		SELECT count(*) FROM ads JOIN LATERAL (SELECT clicks / views AS rate FROM approved WHERE views > 0) r ON random() < 2 WHERE rate > 0 => 297
	`)
}
