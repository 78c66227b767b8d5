//go:build unix

package compiler_test

import (
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
	"github.com/alluviumdb/alluvium/query/sql"
)

// scaleShapes are the kinds of long statements that programs generate.
var scaleShapes = []struct {
	name string
	n    int
	text func(n int) string
}{
	{"in", 10000, func(n int) string { return "SELECT count(*) FROM events WHERE id IN (" + list(n, "%d") + ")" }},
	{"notin", 10000, func(n int) string { return "SELECT count(*) FROM events WHERE id NOT IN (" + list(n, "%d") + ")" }},
	{"intext", 10000, func(n int) string { return "SELECT count(*) FROM users WHERE name IN (" + list(n, "'v%d'") + ")" }},
	{"and", 5000, func(n int) string {
		return "SELECT count(*) FROM events WHERE " + strings.TrimSuffix(rep(n, "id <> %d AND "), " AND ")
	}},
	{"or", 5000, func(n int) string {
		return "SELECT count(*) FROM events WHERE " + strings.TrimSuffix(rep(n, "id = %d OR "), " OR ")
	}},
	{"or2", 5000, func(n int) string {
		return "SELECT count(*) FROM events WHERE " + strings.TrimSuffix(rep(n, "id > %d OR "), " OR ")
	}},
	{"values", 5000, func(n int) string { return "VALUES " + list(n, "(%d,'a')") }},
	{"valuesfrom", 5000, func(n int) string { return "SELECT * FROM (VALUES " + list(n, "(%d,'a')") + ") v(a,b)" }},
	{"case", 2500, func(n int) string { return "SELECT CASE id " + rep(n, "WHEN %d THEN 'x' ") + "END FROM events" }},
	{"items", 400, func(n int) string { return "SELECT " + list(n, "id+%d") + " FROM events" }},
	{"itemscol", 400, func(n int) string { return "SELECT " + list(n, "id AS c%d") + " FROM events" }},
	{"union", 125, func(n int) string { return strings.TrimSuffix(rep(n, "SELECT %d UNION ALL "), " UNION ALL ") }},
	{"concat", 225, func(n int) string { return "SELECT name" + rep(n, "||'%d'") + " FROM users" }},
	{"plus", 225, func(n int) string { return "SELECT id" + rep(n, "+%d") + " FROM events" }},
	{"orderby", 250, func(n int) string { return "SELECT id FROM events ORDER BY " + list(n, "id+%d") }},
	{"groupby", 250, func(n int) string { return "SELECT count(*) FROM events GROUP BY " + list(n, "id+%d") }},
	{"sets", 125, func(n int) string {
		return "SELECT count(*) FROM events GROUP BY GROUPING SETS (" + list(n, "(id+%d)") + ")"
	}},
	{"cte", 75, func(n int) string {
		return "WITH c0 AS (SELECT 1 x) " + rep(n, ", c1%[1]d AS (SELECT * FROM c0)") + " SELECT 1"
	}},
	{"cteref", 50, func(n int) string { return "WITH c AS (SELECT 1 x) SELECT 1 FROM " + list(n, "c AS a%d") }},
	{"aggs", 250, func(n int) string { return "SELECT " + list(n, "sum(id+%d)") + " FROM events" }},
	{"array", 5000, func(n int) string { return "SELECT count(*) FROM events WHERE id = ANY(ARRAY[" + list(n, "%d") + "])" }},
	{"arraytext", 5000, func(n int) string { return "SELECT count(*) FROM events WHERE id = ANY('{" + list(n, "%d") + "}')" }},
	{"params", 2500, func(n int) string { return "SELECT count(*) FROM events WHERE id IN (" + list(n, "$%d") + ")" }},
	{"stmts", 1250, func(n int) string { return rep(n, "SELECT %d;") }},
	{"coalesce", 1250, func(n int) string { return "SELECT coalesce(" + list(n, "id+%d") + ") FROM events" }},
	{"rows", 1250, func(n int) string { return "SELECT count(*) FROM events WHERE (id, id) IN (" + list(n, "(%d,1)") + ")" }},
	{"subqueries", 75, func(n int) string { return "SELECT " + list(n, "(SELECT %d)") }},
}

// rep formats a string once for each number from 1 to n and concatenates the results.
func rep(n int, f string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, f, i+1)
	}
	return b.String()
}

// list is like rep, but separates the results with commas.
func list(n int, f string) string { return strings.TrimSuffix(rep(n, f+","), ",") }

// TestPlanningGrowsWithTheStatement detects quadratic planning time: a statement four times as long
// must take about four times as long, not sixteen.
func TestPlanningGrowsWithTheStatement(t *testing.T) {
	testutil.Slow(t)
	for _, s := range scaleShapes {
		t.Run(s.name, func(t *testing.T) {
			small, large := s.text(s.n), s.text(4*s.n)
			ratio := math.Inf(1)
			for try := 0; try < 5 && ratio > 9; try++ {
				// Some milliseconds are added because the clock is coarse.
				ratio = min(ratio, float64(planTime(t, large))/float64(planTime(t, small)+2*time.Millisecond))
			}
			if ratio > 9 {
				t.Errorf("four times the text takes %.1f times as long", ratio)
			}
		})
	}
}

// planTime returns the CPU time needed to parse and plan a statement.
func planTime(t *testing.T, text string) time.Duration {
	t.Helper()
	runtime.GC()
	start := testutil.CPUTime()
	stmts, err := sql.Parse(text, false)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := compiler.Prepare(plantest.NewContext(), &stmts[0], plan.Options{Catalog: plantest.NewCatalog()}); err != nil {
		t.Fatal(err)
	}
	return testutil.CPUTime() - start
}

// BenchmarkLongStatement parses and plans statements of several megabytes.
func BenchmarkLongStatement(b *testing.B) {
	f := func(name, text string) {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(text)))
			b.ReportAllocs()
			for b.Loop() {
				stmts, err := sql.Parse(text, false)
				if err != nil {
					b.Fatal(err)
				}
				if _, err := compiler.Prepare(plantest.NewContext(), &stmts[0], plan.Options{Catalog: plantest.NewCatalog()}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	const count = "SELECT count(*) FROM events WHERE "
	f("in", count+"id IN ("+list(150_000, "%d")+")")
	f("and", count+strings.TrimSuffix(rep(270_000, "id<>%d AND "), " AND "))
	f("or", count+strings.TrimSuffix(rep(270_000, "id=%d OR "), " OR "))
	f("ranges", count+strings.TrimSuffix(rep(270_000, "id>%d AND "), " AND "))
	f("mixed", count+strings.TrimSuffix(rep(120_000, "id+1<>%d AND "), " AND "))
}

// TestLongListsOfNumbers covers a parser optimization that collapses a long IN list of numbers into
// a compact form. The plan must be the same as without the optimization.
func TestLongListsOfNumbers(t *testing.T) {
	f := func(column, extra string) {
		t.Helper()
		long := "SELECT 1 FROM events WHERE " + column + " IN (" + list(100, "%d") + extra + ")"
		// Parentheses around one item keep the parser from collapsing the list.
		short := strings.Replace(long, "IN (1,", "IN ((1),", 1)
		a, err := plantest.PrepareSQL(t, long, plan.Options{})
		if err != nil {
			t.Fatal(err)
		}
		b, err := plantest.PrepareSQL(t, short, plan.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if x, y := plantest.ExplainText(a.Root), plantest.ExplainText(b.Root); x != y {
			t.Errorf("%s\n%s\n%s", long, x, y)
		}
	}
	for _, c := range []string{"id", "qty", "small", "price", "amount", "id + 1", "price::numeric"} {
		f(c, "")
		f(c, ",7,7")
	}
	f("id", ",3000000000")
	f("price", ",3000000000")
}
