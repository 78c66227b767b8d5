package catalog

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestKeyLookupMatchesScan compares a lookup on each key column with a filtered full scan.
func TestKeyLookupMatchesScan(t *testing.T) {
	c := New(newSourceWithDefinitions())
	for key := range keyColumns {
		name, col, _ := strings.Cut(key, ".")
		i := slices.IndexFunc(relationDefs(), func(d *relationDef) bool { return d.Name == name && d.Schema != "system" })
		d := relationDefs()[i]
		full := d.Schema + "." + d.Name
		if tableRelations[full] == nil {
			continue // this catalog relation is always empty
		}
		if c.find(d, d.Index[col], column.New(d.Cols[d.Index[col]].Type, 0)) == nil {
			t.Errorf("%s does not find rows by %s", full, col)
		}
		found := 0
		for _, v := range mustQuery(t, c, fmt.Sprintf("select distinct %s::text from %s where %s::text <> '' order by 1 desc limit 40", col, full, col)) {
			byKey := mustQuery(t, c, fmt.Sprintf("select * from %s where %s = '%s'", full, col, v))
			all := mustQuery(t, c, fmt.Sprintf("select * from %s where %s::text = '%s'", full, col, v))
			slices.Sort(byKey)
			slices.Sort(all)
			if found += len(byKey); !slices.Equal(byKey, all) {
				t.Errorf("%s where %s = %s: %d rows by key, %d of all", full, col, v, len(byKey), len(all))
			}
		}
		if found == 0 {
			t.Errorf("%s has no rows", full)
		}
	}
	if d := defsByOID()[oidPgClass]; c.find(d, d.Index["relkind"], column.New(schema.Text, 0)) != nil {
		t.Error("key lookup succeeded on a non-key column")
	}
}

// TestJoinsFindRows joins catalog relations in both join orders and with different join types.
func TestJoinsFindRows(t *testing.T) {
	c := New(newFakeSource())
	want := mustQuery(t, c, "select count(*) from pg_attribute where attrelid = 16392 and attnum > 0")[0]
	for _, from := range []string{
		"pg_class c join pg_attribute a on a.attrelid = c.oid", "pg_attribute a join pg_class c on a.attrelid = c.oid",
		"pg_class c left join pg_attribute a on a.attrelid = c.oid", "pg_attribute a right join pg_class c on a.attrelid = c.oid",
		"pg_namespace n join pg_class c on c.relnamespace = n.oid join pg_attribute a on a.attrelid = c.oid join pg_type t on t.oid = a.atttypid",
		"pg_attribute a join pg_type t on t.oid = a.atttypid join pg_class c on a.attrelid = c.oid",
	} {
		if got := mustQuery(t, c, "select count(*) from "+from+" where c.relname = 'events' and a.attnum > 0")[0]; got != want {
			t.Errorf("%s: %s rows, want %s", from, got, want)
		}
	}
	if got := mustQuery(t, c,
		"select count(*) from pg_class c where not exists (select from pg_attribute a where a.attrelid = c.oid) and c.oid = 16392")[0]; got != "0" {
		t.Errorf("%s tables without columns", got)
	}
}
