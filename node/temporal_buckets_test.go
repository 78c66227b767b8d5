package node

import (
	"regexp"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestTemporalPagesWithBuckets checks that buckets do not change the results of temporal SQL.
func TestTemporalPagesWithBuckets(t *testing.T) {
	testutil.SlowUnlessRace(t)
	t.Parallel()
	create := regexp.MustCompile(`(CREATE TABLE [^;]*(SYSTEM VERSIONING|WITHOUT OVERLAPS)[^;]*);`)
	for _, pages := range [][]string{{readBitemporalPages(t), readPage(t, "testdata/temporal.md")}, {readPage(t, "testdata/sql2011.md")}} {
		n := start(t, testConfig(t))
		for _, page := range pages {
			runText(t, connect(t, n), create.ReplaceAllString(page, "$1 WITH (buckets = 3);"))
		}
	}
}

func TestAsOfJoinWithBuckets(t *testing.T) {
	t.Parallel()
	checkAsOfJoins(t, start(t, testConfig(t)), 3)
}
