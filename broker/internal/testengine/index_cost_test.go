package testengine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestValueIndexesByCost checks that a text or JSON index is scanned only if that is cheaper than
// evaluating the remaining rows.
func TestValueIndexesByCost(t *testing.T) {
	fields := []schema.Field{{ID: 1, Name: "id", Type: schema.Int64}, {ID: 2, Name: "note", Type: schema.Text}, {ID: 3, Name: "doc", Type: schema.JSON}}
	var rows [][]string
	for i := range 2000 {
		rows = append(rows, []string{fmt.Sprint(i), fmt.Sprintf("word%d other%d", i, i), fmt.Sprintf(`{"name":"word%d"}`, i)})
	}
	v := newVariants(t, fields, schema.IndexingConfig{
		NoDictionary: []string{"note", "doc"}, Text: []string{"note"}, JSON: map[string]schema.JSONIndexConfig{"doc": {}},
	}, rows...)
	const words, paths = "TEXT_MATCH(note, 'word*7*')", `JSON_MATCH(doc, 'REGEXP_LIKE("$.name", ''word.*7'')')`
	plan := func(where string) string {
		t.Helper()
		lines, err := run(v.sessions["postgres"], "EXPLAIN ANALYZE SELECT id FROM indexed WHERE "+where)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(lines, "\n")
	}
	for _, s := range []struct{ cond, index string }{{words, "text index"}, {paths, "json index"}} {
		v.ids(t, s.cond+" AND id < 20", "7 17", "")
		v.ids(t, s.cond+" AND id = 17", "17", "")
		if p := plan(s.cond); !strings.Contains(p, s.index) {
			t.Errorf("%s for all rows does not use the %s:\n%s", s.cond, s.index, p)
		}
		if p := plan(s.cond + " AND id = 17"); strings.Contains(p, s.index) {
			t.Errorf("%s for one row uses the %s:\n%s", s.cond, s.index, p)
		}
	}
	v.ids(t, "TEXT_MATCH(note, 'word17') AND id < 20", "17", "text index")
}

// Each level of a nested condition holds bitmaps over all rows of the segment.
func TestValueIndexesWithinTheMemoryLimit(t *testing.T) {
	testutil.Slow(t)
	fields := []schema.Field{{ID: 1, Name: "id", Type: schema.Int64}, {ID: 2, Name: "note", Type: schema.Text}, {ID: 3, Name: "doc", Type: schema.JSON}}
	rows := make([][]string, 100_000)
	for i := range rows {
		rows[i] = []string{fmt.Sprint(i), "a", `{"a":[` + strings.Repeat("1,", 9) + `1]}`}
	}
	v := newVariants(t, fields, schema.IndexingConfig{
		NoDictionary: []string{"note", "doc"}, Text: []string{"note"}, JSON: map[string]schema.JSONIndexConfig{"doc": {}},
	}, rows...)
	for index, cond := range map[string]string{
		"text index": "TEXT_MATCH(note, '" + strings.Repeat("+a -b a (", 190) + "a" + strings.Repeat(")", 190) + "')",
		"json index": "JSON_MATCH(doc, '" + strings.Repeat(`"$.a[*]" = 1 OR NOT (`, 40) + `"$.a[*]" = 2` + strings.Repeat(")", 40) + "')",
	} {
		for limit, fits := range map[string]bool{"64MB": true, "6MB": false} {
			session := v.sessions["postgres"]
			if _, err := run(session, "SET memory_limit = '"+limit+"'"); err != nil {
				t.Fatal(err)
			}
			plan, err := run(session, "EXPLAIN ANALYZE SELECT count(*) FROM indexed WHERE "+cond)
			if used := strings.Contains(strings.Join(plan, "\n"), index); err != nil || used != fits {
				t.Errorf("within %s, the %s is used: %t, error %v", limit, index, used, err)
			}
		}
	}
}

// Filters are planned by all queries at once, so whatever grows with the rows of a segment must be charged.
func TestFilterPlansAreCharged(t *testing.T) {
	testutil.Slow(t)
	fields := []schema.Field{{ID: 1, Name: "id", Type: schema.Int64}, {ID: 2, Name: "note", Type: schema.Text}, {ID: 3, Name: "v", Type: schema.Float32.AsList()}}
	rows := make([][]string, 100_000)
	for i := range rows {
		rows[i] = []string{fmt.Sprint(i), []string{"b a", "c"}[i%2], "{1}"}
	}
	v := newVariants(t, fields, schema.IndexingConfig{NoDictionary: []string{"note"}, Text: []string{"note"}}, rows...)
	var phrases []string
	for i := range 600 {
		phrases = append(phrases, fmt.Sprintf(`TEXT_MATCH(note, '"b a" x%d')`, i))
	}
	v.expect(t, "postgres", "SET memory_limit = '5MB'", "[]")
	for where, want := range map[string]string{
		"VECTOR_SIMILARITY(v, '{0}', 10)":     "[10]",
		"VECTOR_SIMILARITY(v, '{0}', 100000)": "out of memory",
		strings.Join(phrases[:20], " OR "):    "[50000]",
		strings.Join(phrases, " OR "):         "out of memory",
	} {
		v.expect(t, "postgres", "SELECT count(*) FROM indexed WHERE "+where, want)
	}
}
