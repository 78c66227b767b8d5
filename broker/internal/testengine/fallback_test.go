package testengine

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// The first plan of each statement has an operator that cannot spill, and needs more than the memory limit.
var statementsWithFallbacks = []string{
	// Build sides of joins in leaves.
	"SELECT count(*), count(b.k) FROM wide a LEFT JOIN wide b ON a.k = b.k + 1 AND a.s > b.s",
	"SELECT count(*) FROM wide a WHERE NOT EXISTS (SELECT FROM wide b WHERE b.s = a.s AND b.k > 9)",
	"SELECT sum(length((SELECT s FROM wide b WHERE b.k = a.k))) FROM wide a",
	// Groups that all exist early, and then grow.
	"SELECT g, length(string_agg(s, ',')), count(DISTINCT k) FROM wide GROUP BY g ORDER BY g",
	"SELECT g, md5(array_agg(s ORDER BY k DESC)::text) FROM wide GROUP BY g ORDER BY g",
	"SELECT k % 777, length(json_agg(s) FILTER (WHERE k % 5 > 0)::text) FROM wide GROUP BY 1 ORDER BY 1",
	"SELECT g, md5(string_agg(s, '')) FROM (SELECT * FROM wide ORDER BY k DESC) sorted GROUP BY g ORDER BY g",
	"SELECT b.g, cardinality(array_agg(a.s)) FROM wide a JOIN wide b ON a.k = b.k + 1 GROUP BY 1 ORDER BY 1",
	"SELECT g, length(string_agg(s, '')) FROM (SELECT g, s FROM wide UNION ALL SELECT g + 1, s FROM wide) both_ GROUP BY g ORDER BY g",
	// Grouping sets over a leaf.
	"SELECT count(*), sum(n), sum(length(s)) FROM (SELECT s, count(*) n FROM wide GROUP BY ROLLUP (g, s)) sets",
	// Grouping sets whose groups grow, and which no single order clusters.
	"SELECT g, k % 301, grouping(g), md5(array_agg(s ORDER BY k DESC) FILTER (WHERE g > 0)::text) FROM wide GROUP BY GROUPING SETS ((1), (2)) ORDER BY 1, 2, 3",
	"SELECT g, k % 301, grouping(g), md5(string_agg(s, '')) FROM (SELECT * FROM wide ORDER BY k DESC) sorted GROUP BY GROUPING SETS ((1), (2)) ORDER BY 1, 2, 3",
	// The top rows of a leaf.
	"SELECT k FROM wide ORDER BY reverse(s) OFFSET 90000 LIMIT 3",
	"SELECT sum(k), sum(length(s)) FROM (SELECT * FROM wide ORDER BY s LIMIT 90000) top",
}

func TestFallbacksSpillAndPreserveResults(t *testing.T) {
	testutil.Slow(t)
	const rows, textBytes = 100_000, 300
	c := New(t)
	parts := make([][][]string, 20)
	for i := range rows {
		row := []string{fmt.Sprint(i), fmt.Sprint(i % 499), fmt.Sprintf("%0*d", textBytes, i)}
		if i%499 == 7 {
			row[1] = Null
		}
		parts[i%len(parts)] = append(parts[i%len(parts)], row)
	}
	fields := []schema.Field{{ID: 1, Name: "k", Type: schema.Int64}, {ID: 2, Name: "g", Type: schema.Int32}, {ID: 3, Name: "s", Type: schema.Text}}
	c.PutParts(t, "wide", schema.TableConfig{}, fields, parts...)
	spill, err := resource.OpenSpill(vfs.NewMem(), "spill", 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	unlimited := connectAs(t, c, "u")
	unlimited("SET exchange = off")
	for _, sql := range statementsWithFallbacks {
		want := unlimited(sql)
		for exchange, servers := range map[string]int{"off": 0, "auto": 1, "on": 2} {
			t.Run(exchange, func(t *testing.T) {
				c.Spread(servers, spill)
				limited := connectWith(t, c, session.Config{Spill: spill}, "u")
				limited("SET memory_limit = '24MB'")
				limited("SET exchange = " + exchange)
				if got := limited(sql); got != want {
					t.Errorf("%s: got\n%.200s\nwant\n%.200s", sql, got, want)
				}
			})
		}
	}
}

// A full batch of these rows would exceed the memory limit.
func TestWideStoredValuesAreReadInSmallBatches(t *testing.T) {
	testutil.Slow(t)
	const rows, valueBytes = 5000, 8000
	c := New(t)
	var values [][]string
	for i := range rows {
		values = append(values, []string{fmt.Sprint(i), fmt.Sprintf("%0*d", valueBytes, i), fmt.Sprintf("{%0*d}", valueBytes, i)})
	}
	fields := []schema.Field{{ID: 1, Name: "k", Type: schema.Int64}, {ID: 2, Name: "s", Type: schema.Text}, {ID: 3, Name: "a", Type: schema.Text.AsList()}}
	c.PutParts(t, "wide", schema.TableConfig{}, fields, values)
	spill, err := resource.OpenSpill(vfs.NewMem(), "spill", 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	ask := connectWith(t, c, session.Config{Spill: spill}, "u")
	ask("SET memory_limit = '32MB'")
	for _, sql := range []string{
		"SELECT sum(length(s)) FROM (SELECT s FROM wide OFFSET 0) scanned",
		"SELECT sum(length(a[1])) FROM (SELECT a FROM wide OFFSET 0) scanned",
		"SELECT sum(length(s)) FROM (SELECT s FROM wide ORDER BY -k OFFSET 0) sorted",
		"SELECT sum(length(s)) FROM (SELECT s FROM wide ORDER BY k DESC LIMIT 5000) top",
		"SELECT sum(length(s)) FROM wide WHERE s || k <> a[1]",
		"SELECT 5 * sum(length(s)) / 2 FROM wide WHERE k % 5 < 2 AND s || k <> a[1]",
	} {
		if got := ask(sql); got != fmt.Sprint(rows*valueBytes) {
			t.Errorf("%s: got %s", sql, got)
		}
	}
}
