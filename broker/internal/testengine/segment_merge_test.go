package testengine

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestMergePreservesResults runs random queries before and after merging segments with different
// schemas.
func TestMergePreservesResults(t *testing.T) {
	for seed := range testutil.Scale[uint64](1, 8) {
		r := rand.New(rand.NewPCG(seed, 82))
		c := New(t)
		mixedTable(t, r, c)
		s, err := c.Engine(session.Config{}).Open(session.Options{User: "admin", Database: Database})
		if err != nil {
			t.Fatal(err)
		}
		ask := func(sql string) string {
			rows, err := run(s, strings.Replace(sql, "%s", "t", 1))
			if err != nil {
				return "error"
			}
			for i, row := range rows {
				rows[i] = strings.ReplaceAll(","+row+",", ",-0,", ",0,") // normalize -0, which equals 0
			}
			slices.Sort(rows)
			return strings.Join(rows, "\n")
		}
		queries := make([]string, testutil.Scale(25, 60))
		before := make([]string, len(queries))
		for i := range queries {
			queries[i] = pick(r, mixedQuery, mixedQuery, rowsQuery)(r)
			before[i] = ask(queries[i])
		}
		c.MergeSealed(t, "t")
		for i, sql := range queries {
			if got := ask(sql); got != before[i] {
				t.Errorf("seed %d, %s:\n%s\nbefore the merge\n%s", seed, sql, got, before[i])
			}
		}
		s.Close()
	}
}
