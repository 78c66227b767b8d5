package catalog

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
)

// TestSingleTableQueriesAvoidFullScans runs clients' queries for one table among 10,000. No
// per-table relation may be scanned in full, whatever the join order.
func TestSingleTableQueriesAvoidFullScans(t *testing.T) {
	c := manyTables()
	whole := map[string]bool{}
	for _, d := range relationDefs() {
		if hasRowsPerObject(d) {
			v := c.builtin(d)
			scan, batches := v.Scan, v.Batches
			v.Scan = func(ctx *fn.Context, need []int) (*column.Batch, error) {
				whole[v.Name] = true
				return scan(ctx, need)
			}
			if batches != nil {
				v.Batches = func(ctx *fn.Context, need []int) func() (*column.Batch, error) {
					whole[v.Name] = true
					return batches(ctx, need)
				}
			}
		}
	}
	name := regexp.MustCompile(`\bevents\b`)
	for _, pattern := range []string{"clients/jdbc", "clients/other", "clients/sqlalchemy", "psql/d_events"} {
		file := filepath.Join("testdata", pattern+".sql")
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		text := strings.NewReplacer("$EVENTS$", "16800", "$INDEX$", "16801").Replace(string(data))
		for i, s := range strings.Split(text, "\n----\n") {
			if !name.MatchString(s) && !strings.Contains(s, "16800") {
				continue
			}
			clear(whole)
			mustQuery(t, c, name.ReplaceAllString(s, "table_00041"))
			if len(whole) > 0 {
				var names []string
				for n := range whole {
					names = append(names, n)
				}
				slices.Sort(names)
				t.Errorf("%s, statement %d reads all rows of %s: %.150s", file, i+1, names, s)
			}
		}
	}
}

// TestKeyLookupStopsAtAsOfJoin checks that an enclosing join's keys do not restrict the candidates
// of an ASOF join.
func TestKeyLookupStopsAtAsOfJoin(t *testing.T) {
	const nearest = "SELECT c.oid FROM (VALUES (2000000000::oid)) x(most) ASOF JOIN pg_class c ON x.most >= c.oid"
	c := manyTables()
	if n := len(mustQuery(t, c, nearest)); n != 1 {
		t.Fatalf("got %d nearest rows, want 1", n)
	}
	if rows := mustQuery(t, c, "SELECT * FROM (VALUES (16800::oid)) v(o) JOIN ("+nearest+") n ON n.oid = v.o"); len(rows) != 0 {
		t.Errorf("%v is not the nearest row", rows)
	}
}
