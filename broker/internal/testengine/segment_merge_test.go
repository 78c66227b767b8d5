package testengine

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/startree"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// mergeSealed merges a table's sealed segments into one, as a merge task does.
func (c *Cluster) mergeSealed(t *testing.T, name string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	def := c.tables[len(c.tables)-1]
	if def.Name != name {
		t.Fatalf("the latest table is %s", def.Name)
	}
	var pieces []build.MergeInput
	for _, seg := range c.sealed[def.ID] {
		pieces = append(pieces, build.MergeInput{Segment: seg})
	}
	fsys := vfs.NewMem()
	cfg := build.Config{Table: def, Meta: &segment.Metadata{Name: "merged", Table: name, TableID: def.ID}, StarTrees: startree.Compiler{}}
	if _, err := build.Merge(context.Background(), fsys, "merged", pieces, cfg); err != nil {
		t.Fatal(err)
	}
	merged, err := immutable.Open(fsys, "merged", immutable.Options{VerifyAll: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(merged.Release)
	c.sealed[def.ID] = []segment.Segment{merged}
}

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
				rows[i] = strings.ReplaceAll(","+row+",", ",-0,", ",0,") // equal values may look different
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
		c.mergeSealed(t, "t")
		for i, sql := range queries {
			if got := ask(sql); got != before[i] {
				t.Errorf("seed %d, %s:\n%s\nbefore the merge\n%s", seed, sql, got, before[i])
			}
		}
		s.Close()
	}
}
