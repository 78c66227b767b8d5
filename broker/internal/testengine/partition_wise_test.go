package testengine

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestSortedTablesOnServers groups and joins tables that are sorted by the key, so that only keys
// at segment boundaries span servers. The results must match those of one server.
func TestSortedTablesOnServers(t *testing.T) {
	c := New(t)
	fields := []schema.Field{
		{ID: 1, Name: "k", Type: schema.Int64},
		{ID: 2, Name: "s", Type: schema.Text},
		{ID: 3, Name: "day", Type: schema.Date},
		{ID: 4, Name: "n", Type: schema.Int32},
	}
	const rows, segments = 3000, 6
	parts, nulls := make([][][]string, segments), make([][][]string, segments)
	for i := range rows {
		row := []string{fmt.Sprint(i/7 - 100), fmt.Sprint("text", i%50), fmt.Sprintf("2024-%02d-%02d", 1+i/300, 1+i/11%28), fmt.Sprint(i % 13)}
		at := i * segments / rows
		parts[at] = append(parts[at], row)
		if i%900 == 5 {
			row = slices.Clone(row)
			row[0] = Null
		}
		nulls[at] = append(nulls[at], row)
	}
	c.PutParts(t, "sorted", schema.TableConfig{}, fields, parts...)
	c.PutParts(t, "nulls", schema.TableConfig{}, fields, nulls...)
	s, err := c.Engine(session.Config{}).Open(session.Options{User: "u", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	var want [][]string
	for _, servers := range []int{0, 2, 3} {
		c.Spread(servers, nil)
		for i, sql := range []string{
			"SELECT k, count(*), sum(n), min(s), count(DISTINCT n) FROM %s GROUP BY k",
			"SELECT k, s, count(*) FROM %s WHERE n <> 3 GROUP BY k, s",
			"SELECT k, sum(n) FROM %s GROUP BY k HAVING sum(n) > 40 ORDER BY 2 DESC, 1 LIMIT 9",
			"SELECT count(*) FROM (SELECT k FROM %s GROUP BY k LIMIT 200) x",
			"SELECT day, avg(n) FROM %s GROUP BY day ORDER BY day LIMIT 30 OFFSET 5",
			"SELECT a.k, count(*), max(b.s) FROM %s a JOIN nulls b ON a.k = b.k GROUP BY a.k",
			"SELECT a.k, b.s FROM %s a LEFT JOIN nulls b ON a.k = b.k + 1 AND a.n = b.n",
			"SELECT count(*), sum(k) FROM %s WHERE k NOT IN (SELECT k FROM sorted WHERE n > 2)",
			"SELECT count(*) FROM sorted WHERE k NOT IN (SELECT k FROM %s WHERE n > 2)",
		} {
			for k, table := range []string{"sorted", "nulls"} {
				text := fmt.Sprintf(sql, table)
				got, err := run(s, text)
				if err != nil {
					t.Fatalf("%s: %v", text, err)
				}
				if slices.Sort(got); servers == 0 {
					want = append(want, got)
				} else if !slices.Equal(got, want[2*i+k]) {
					t.Errorf("%d servers: %s: %d rows, want %d", servers, text, len(got), len(want[2*i+k]))
				}
			}
		}
	}
}
